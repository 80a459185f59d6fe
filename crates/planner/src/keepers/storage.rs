//! Does for the storage's DRBD resource what the machine's steps do for the datastore's.

use std::time::Duration;

use super::{Next, take};
use crate::observation::{Drbd, PeerNode, Suspended};

/// The pause between two looks while the copies are not the same, and between two calls of fence-peer.
pub const AGAIN: Duration = Duration::from_secs(15);

#[derive(Debug, Clone)]
pub struct View {
    pub drbd: Drbd,
    pub has_split_mark: bool,
    /// Whether this agent has disconnected DRBD, and not connected it again.
    pub has_disconnect_mark: bool,
    pub is_resolving: bool,
    pub is_handler_running: bool,
    /// Whether fence-peer was asked within [`AGAIN`].
    pub has_just_asked: bool,
    /// Pacemaker is asked only if [`Self::waits_for_fencing`].
    pub peer: Option<PeerNode>,
    /// Whether a ban has failed within [`AGAIN`]. The steps that do not need it then come first.
    pub has_ban_failed: bool,
    /// Whether DRBD has reported something that may yet become a doubt. It is read after `drbd`, and before `doubted`.
    pub has_news: bool,
    /// The node whose copy this agent doubts.
    pub doubted: Option<String>,
    pub constraints: Result<Constraints, String>,
}

#[derive(Debug, Clone, Default)]
pub struct Constraints {
    /// The nodes that this agent has banned for its doubt.
    pub own_bans: Vec<String>,
    /// Whether the peer's doubt, a split brain's resolution or fence-peer keeps this node's copy from being promoted.
    pub is_excluded: bool,
    /// The ids of those by which fence-peer has let this node go on alone.
    pub own_fencing: Vec<String>,
}

impl View {
    fn may_reconnect(&self) -> bool {
        !(self.drbd.connected
            || self.has_split_mark
            || self.is_resolving
            || self.is_handler_running
            || self.has_just_asked)
    }

    /// DRBD calls fence-peer once, and the peer may be fenced only after that has given up.
    #[must_use]
    pub fn waits_for_fencing(&self) -> bool {
        self.may_reconnect() && !self.drbd.alone && self.drbd.suspended == Some(Suspended::Fencing)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    ClearMarks,
    AskFencePeer,
    /// Keeps this node's copy, which may lack writes, from being promoted (V3).
    Ban(String),
    Unban(String),
    RemoveConstraint(String),
}

impl super::Step for Step {
    fn describe(&self) -> String {
        match self {
            Self::ClearMarks => "forget why DRBD was disconnected".into(),
            Self::AskFencePeer => "connect DRBD anew, so that it asks fence-peer again".into(),
            Self::Ban(node) => format!("keep Pacemaker from promoting the copy on {node}"),
            Self::Unban(node) => format!("let Pacemaker promote the copy on {node} again"),
            Self::RemoveConstraint(id) => format!("remove the constraint {id}"),
        }
    }

    /// A mend sets its mark while DRBD is still connected.
    fn uses_drbd(&self) -> bool {
        matches!(self, Self::ClearMarks | Self::AskFencePeer)
    }
}

#[must_use]
pub fn decide(view: &View) -> Next<Step> {
    let wait = |why: &str| Next::Wait(why.into(), AGAIN);
    let (drbd, all) = (&view.drbd, view.constraints.as_ref());
    let lacks_ban = |node: &&String| all.is_ok_and(|all| !all.own_bans.contains(node));
    let unbanned = view.doubted.as_ref().filter(lacks_ban);
    if let Some(node) = unbanned.filter(|_| !view.has_ban_failed) {
        return take(Step::Ban(node.clone()), "it may lack writes");
    }
    if view.may_reconnect() && drbd.alone && view.has_disconnect_mark {
        return take(Step::AskFencePeer, "the agent has left it disconnected");
    }
    if view.waits_for_fencing() && matches!(view.peer, Some(PeerNode::Down | PeerNode::Online)) {
        return take(
            Step::AskFencePeer,
            "writes are suspended, and Pacemaker knows the peer's state by now",
        );
    }
    if drbd.connected && (view.has_split_mark || view.has_disconnect_mark) {
        return take(Step::ClearMarks, "it is connected again");
    }
    let all = match all {
        Ok(_) if view.has_news || unbanned.is_some() => {
            return wait("a doubt has yet to get its ban");
        }
        Ok(all) => all,
        Err(why) => return wait(why),
    };
    let needless = all
        .own_bans
        .iter()
        .find(|node| view.doubted.as_ref() != Some(node));
    match (needless, all.own_fencing.first()) {
        (Some(node), _) => take(Step::Unban(node.clone()), "it is no longer in doubt"),
        _ if !drbd.equal => wait("the two copies are not the same"),
        (None, Some(id)) => take(
            Step::RemoveConstraint(id.clone()),
            "both copies are the same again",
        ),
        _ if all.is_excluded => wait("a constraint keeps this node's copy from being promoted"),
        (None, None) => Next::Rest("both copies are the same"),
    }
}
