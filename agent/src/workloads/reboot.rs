//! Notices a peer that is back before the takeover has ended. It no longer counts as off, but Kubernetes still has the
//! Node and the pods of its last boot as ready. A peer that shuts down names that boot; one that was reset has to be asked.

use two_node_ha_config::Config;
use two_node_ha_kube::node::NodeObject;
use two_node_ha_peer::client::Peer;
use two_node_ha_protocol::peer::{Order, Response};
use two_node_ha_quorum::order;

use super::state::WorkloadState;

/// A peer that is older than the question never answers it.
const ATTEMPTS: u8 = 3;

pub(super) struct Reboot<'a> {
    peer: &'a dyn Peer,
    config: &'a Config,
    attempts_left: u8,
    /// A question to a dead peer would hold up its pods.
    is_back: bool,
}

impl<'a> Reboot<'a> {
    pub fn new(peer: &'a dyn Peer, config: &'a Config) -> Self {
        Self {
            peer,
            config,
            attempts_left: 0,
            is_back: false,
        }
    }

    /// Notes that the peer is away while this node cannot tell Kubernetes.
    pub fn suspect(&mut self) {
        (self.attempts_left, self.is_back) = (ATTEMPTS, false);
    }

    pub fn note_contact(&mut self) {
        self.is_back = true;
    }

    pub fn is_question_due(&self) -> bool {
        self.is_back && self.attempts_left > 0
    }

    /// Whether the peer's Node is ready by a report from a boot that has ended. The Node was read before the peer is asked,
    /// so another boot is a later one.
    pub fn has_outdated(&mut self, node: Option<&NodeObject>, state: &WorkloadState) -> bool {
        let Some(reported) = node
            .filter(|node| node.view().ready)
            .and_then(NodeObject::boot)
        else {
            self.attempts_left = 0;
            // Once is enough, and `systemctl soft-reboot` comes back with the same identifier.
            state.set_ended_boot(None);
            return false;
        };
        let has_ended = || state.ended_boot().as_deref() == Some(reported);
        if self.is_question_due() && !has_ended() {
            self.attempts_left -= 1;
            match order(self.peer, self.config, Order::AskBoot) {
                Ok(Response::Boot { id }) => {
                    self.attempts_left = 0;
                    if id != reported {
                        state.set_ended_boot(Some(reported.into()));
                    }
                }
                answer => tracing::debug!(?answer, "the peer's boot is not known"),
            }
        }
        has_ended()
    }
}
