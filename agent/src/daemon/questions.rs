//! Queries to the peer and to Pacemaker. They can be slow, so each runs on its own thread and returns its result as a
//! message. The loop stays responsive to Pacemaker.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Sender;
use std::thread;
use std::time::Duration;

use two_node_ha_command::System;
use two_node_ha_config::{Config, Facts, Node};
use two_node_ha_host::live;
use two_node_ha_peer::client::{Client, Peer};
use two_node_ha_planner::machine::Input;
use two_node_ha_planner::report::{Report, digest};
use two_node_ha_protocol::peer::{Request, Response, VERSION};

use super::shared::Shared;
use super::{Message, failures, takeover_history};
use crate::observe::evidence;

/// Added to ssh's connect timeout, because a peer that is still booting answers slowly.
const ANSWER_MARGIN: Duration = Duration::from_secs(15);

/// Starts queries and other background work without blocking.
pub trait Questions {
    /// Asks the peer for its report. The answer arrives as [`Input::PeerAnswered`].
    fn ask_peer(&self);
    /// Asks Pacemaker for the peer's state. The answer arrives as [`Input::PacemakerAnswered`].
    fn ask_pacemaker(&self);
    /// Asks Pacemaker whether both nodes may be promoted. The answer arrives as [`Input::PromotionAnswered`] and echoes
    /// `round`, so that a stale answer can be ignored.
    fn ask_promotion(&self, round: u64);
    /// Tells the peer that something changed here. The peer asks for a report when it needs one.
    fn wake_peer(&self);
    /// Adds both nodes' states to the split-brain evidence file that a handler wrote, in the background.
    fn complete_evidence(&self);
    /// Reconstructs the timeline of the successful takeover of `epoch` and records it, in the background.
    fn record_takeover(&self, epoch: u64);
    /// Clears the failures that Pacemaker counts against this node as the voter, in the background.
    fn clear_failures(&self);
}

/// Runs each query on its own thread.
pub(super) struct QuestionThreads {
    client: Client,
    shared: Arc<Shared>,
    node: String,
    peer: String,
    resource: String,
    /// The resources that fail on this node when a takeover fails.
    resources: [String; 2],
    within: Duration,
    facts: Facts,
    has_asked: AtomicBool,
    sender: Sender<Message>,
}

impl QuestionThreads {
    pub(super) fn new(
        config: &Config,
        client: Client,
        shared: &Arc<Shared>,
        (node, peer): (&Node, &Node),
        sender: Sender<Message>,
    ) -> Self {
        Self {
            client,
            shared: Arc::clone(shared),
            node: node.name.clone(),
            peer: peer.name.clone(),
            resource: config.volume.resource.clone(),
            resources: [
                config.pacemaker.fs_resource.clone(),
                config.pacemaker.failover_resource.clone(),
            ],
            within: config.peer.connect_timeout + ANSWER_MARGIN,
            facts: two_node_ha_config::facts(config),
            has_asked: AtomicBool::default(),
            sender,
        }
    }
}

/// Whether this node's configuration must be pushed to the peer, which compares it with its own. An idle voter never
/// polls, so it would not fetch it.
pub fn lacks_configuration(answer: &Response, facts: &Facts) -> bool {
    match answer {
        Response::Report(report) => report.peer_config_digest.as_ref() != Some(&digest(facts)),
        Response::Stopped
        | Response::Bundle { .. }
        | Response::Side(_)
        | Response::Claims { .. }
        | Response::Taken
        | Response::Compared
        | Response::LastNode { .. }
        | Response::Ticket { .. }
        | Response::Boot { .. }
        | Response::Takeover { .. }
        | Response::Woken
        | Response::Status(_)
        | Response::Holding(_)
        | Response::Images { .. }
        | Response::Description(_)
        | Response::Digests { .. }
        | Response::Encryption { .. }
        | Response::Applied { .. }
        | Response::Refused { .. } => false,
    }
}

/// The pause between two tries to give the peer a new agent's configuration.
const RESEND: Duration = Duration::from_secs(60);

/// A configuration changes only with a start of the agent. So the first question `insists`: a settled pair may ask no further
/// one, and the peer would go on comparing the old configuration.
fn deliver(mut has_failed: bool, insists: bool, send: impl Fn() -> bool, pause: impl Fn()) {
    loop {
        if has_failed {
            pause();
        }
        has_failed = !send();
        if !has_failed || !insists {
            return;
        }
    }
}

impl Questions for QuestionThreads {
    fn ask_peer(&self) {
        let (client, within, sender) = (self.client.clone(), self.within, self.sender.clone());
        let (facts, is_first) = (
            self.facts.clone(),
            !self.has_asked.swap(true, Ordering::Relaxed),
        );
        thread::spawn(move || {
            let answer = client.ask(&Request::Report { version: VERSION }, within);
            let send_configuration = answer
                .as_ref()
                .map_or(is_first, |answer| lacks_configuration(answer, &facts));
            let has_failed = answer.is_err();
            // The loop may have ended.
            let answer = read_report(answer.map_err(|error| error.to_string()));
            let _ = sender.send(Input::PeerAnswered(answer).into());
            if send_configuration {
                let request = Request::Configuration {
                    version: VERSION,
                    config: facts,
                };
                let send = || {
                    client.ask(&request, within).inspect_err(|error| tracing::debug!(%error, "the peer did not receive this node's configuration")).is_ok()
                };
                deliver(has_failed, is_first, send, || thread::sleep(RESEND));
            }
        });
    }

    fn ask_pacemaker(&self) {
        let (peer, sender) = (self.peer.clone(), self.sender.clone());
        thread::spawn(move || {
            let answer = live::peer_node(&System::new(), &peer);
            let _ = sender.send(Input::PacemakerAnswered(answer).into());
        });
    }

    fn ask_promotion(&self, round: u64) {
        let (resource, node) = (self.resource.clone(), self.node.clone());
        let peer = self.peer.clone();
        let sender = self.sender.clone();
        thread::spawn(move || {
            let answer = live::promotion(&System::new(), &resource, &node, &peer);
            let _ = sender.send(Input::PromotionAnswered { round, answer }.into());
        });
    }

    fn wake_peer(&self) {
        let (client, within) = (self.client.clone(), self.within);
        thread::spawn(move || {
            if let Err(error) = client.ask(&Request::Wake { version: VERSION }, within) {
                tracing::debug!(%error, "the peer could not be woken; it will ask by itself");
            }
        });
    }

    fn complete_evidence(&self) {
        let (client, shared) = (self.client.clone(), Arc::clone(&self.shared));
        let thread = thread::Builder::new().name("evidence".into());
        let complete = move || {
            let directory = shared.paths.evidence();
            evidence::complete(&directory, || shared.side(true, false), &client);
        };
        if let Err(error) = thread.spawn(complete) {
            tracing::error!("no thread for the evidence: {error}");
        }
    }

    fn record_takeover(&self, epoch: u64) {
        let paths = self.shared.paths.clone();
        if takeover_history::is_recorded(&paths, epoch) {
            return;
        }
        thread::spawn(move || {
            thread::sleep(takeover_history::DELAY);
            if let Err(why) = takeover_history::record(&System::new(), &paths, epoch) {
                tracing::debug!(
                    "`two-node-ha status` will not show how long the takeover took: {why}"
                );
            }
        });
    }

    fn clear_failures(&self) {
        let (resources, node) = (self.resources.clone(), self.node.clone());
        thread::spawn(move || {
            if let Err(why) = failures::reset_unit(&System::new()) {
                tracing::debug!(
                    why,
                    "cannot determine whether the role's unit has failed here"
                );
            }
            for resource in resources {
                if let Err(why) = failures::clear(&System::new(), &resource, &node) {
                    tracing::debug!(
                        why,
                        "cannot determine whether Pacemaker counts failures here"
                    );
                }
            }
        });
    }
}

/// Reads the peer's report from its answer.
pub fn read_report(answer: Result<Response, String>) -> Result<Box<Report>, String> {
    match answer? {
        Response::Report(report) => Ok(Box::new(report)),
        Response::Refused { reason } => Err(reason),
        other => Err(format!("it answered with {other:?}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use two_node_ha_planner::State;
    use two_node_ha_planner::world::{config, report};

    #[test]
    fn a_new_agents_configuration_is_sent_until_it_arrives() {
        let count = |insists| {
            let (tries, pauses) = (std::cell::Cell::new(0), std::cell::Cell::new(0));
            deliver(
                false,
                insists,
                || tries.replace(tries.get() + 1) == 2,
                || pauses.set(pauses.get() + 1),
            );
            (tries.get(), pauses.get())
        };
        assert_eq!([true, false].map(count), [(3, 2), (1, 0)]);
    }

    #[test]
    fn the_configuration_is_sent_once() {
        let facts = two_node_ha_config::facts(&config());
        let mut report = report(State::PrimaryRunning, 1);
        let asks = |report: &two_node_ha_planner::report::Report| {
            lacks_configuration(&Response::Report(report.clone()), &facts)
        };
        assert!(asks(&report));
        report.peer_config_digest = Some("another, of before a restart".into());
        assert!(asks(&report));
        report.peer_config_digest = Some(digest(&facts));
        assert!(!asks(&report));
        assert!(!lacks_configuration(&Response::Woken, &facts));
    }
}
