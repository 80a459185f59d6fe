//! The client for this node's agent.

use std::sync::mpsc::{Receiver, channel};
use std::thread;
use std::time::Duration;

use two_node_ha_command::System;
use two_node_ha_config::VolumeKind;
use two_node_ha_host::connection::Connection;
use two_node_ha_node::Paths;
use two_node_ha_planner::Decision;
use two_node_ha_planner::claims::listing::Entry;
use two_node_ha_planner::keepers::Intent;
use two_node_ha_planner::observation::Observation;
use two_node_ha_planner::record::Resolution;
use two_node_ha_planner::split_brain::Side;
use two_node_ha_planner::split_brain::plan::Step;
use two_node_ha_protocol::control::{Request, Response, Status};
use two_node_ha_protocol::storage::{ClaimsOrder, Order};

use super::outside::Outside;
use crate::failure::Failure;
use crate::waiting::waiting_for;

/// Above the agent's own limit for an order, so that its reason arrives.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Delay between attempts to connect to an unreachable agent.
const RECONNECT: Duration = Duration::from_secs(1);

/// A client for this node's agent. Each call opens its own connection.
#[derive(Debug, Clone, Copy)]
pub struct Agent<'a> {
    paths: &'a Paths,
    within: Duration,
    outside: Option<&'a dyn Outside>,
}

impl<'a> Agent<'a> {
    /// Creates a client that waits for each answer for [`TIMEOUT`].
    pub fn new(paths: &'a Paths) -> Self {
        Self {
            paths,
            within: TIMEOUT,
            outside: None,
        }
    }

    pub(super) fn through(self, outside: &'a dyn Outside) -> Self {
        Self {
            outside: Some(outside),
            ..self
        }
    }

    /// Sets a timeout for each answer.
    pub fn within(self, within: Duration) -> Self {
        Self { within, ..self }
    }

    pub fn status(&self) -> Result<Status, Failure> {
        match self.ask(&Request::Status)? {
            Response::Status(status) => Ok(*status),
            other => Err(unexpected(&other)),
        }
    }

    /// The status as the agent last knew it, for a node that is too busy for [`Self::status`].
    pub fn last_status(&self) -> Result<Status, Failure> {
        match self.ask(&Request::LastStatus)? {
            Response::Status(status) => Ok(*status),
            other => Err(unexpected(&other)),
        }
    }

    /// The status now and, with `watch`, again at each change.
    pub fn statuses(&self, watch: bool) -> Result<Statuses, Failure> {
        let request = match watch {
            true => Request::Watch,
            false => Request::Status,
        };
        Ok(Statuses(Connection::open_within(
            self.paths,
            &request,
            (!watch).then_some(self.within),
        )?))
    }

    /// The last observation, the decision from it, and those of the keepers.
    pub fn plan(&self) -> Result<(Observation, Decision, Vec<Intent>), Failure> {
        match self.ask(&Request::Plan)? {
            Response::Plan {
                observation,
                decision,
                keepers,
            } => Ok((*observation, *decision, keepers)),
            other => Err(unexpected(&other)),
        }
    }

    /// This node as one side of a split brain, with the databases' logs if they are wanted.
    pub fn side(&self, volume: VolumeKind, logs: bool) -> Result<Side, Failure> {
        match self.ask(&Request::Side {
            logs,
            storage: volume == VolumeKind::Storage,
        })? {
            Response::Side(side) => Ok(*side),
            other => Err(unexpected(&other)),
        }
    }

    /// Has the agent take a step of a split brain's resolution.
    pub fn resolve(
        &self,
        volume: VolumeKind,
        step: &Step,
        resolution: &Resolution,
    ) -> Result<(), Failure> {
        self.order(&Request::Resolve {
            step: step.clone(),
            resolution: resolution.clone(),
            storage: volume == VolumeKind::Storage,
        })
    }

    /// Asks DRBD to copy the out-of-sync blocks from this node to the peer.
    pub fn mend_copy(&self, volume: VolumeKind) -> Result<(), Failure> {
        self.order_for_volume(volume, Request::MendCopy, Order::MendCopy)
    }

    /// Tells the agent to accept this node's copy as it is.
    pub fn trust_copy(&self, volume: VolumeKind) -> Result<(), Failure> {
        self.order_for_volume(volume, Request::TrustCopy, Order::TrustCopy)
    }

    /// Has the agent check at once whether the peer's pods may move.
    pub fn check_workloads(&self) -> Result<(), Failure> {
        self.order(&Request::CheckWorkloads)
    }

    /// Waits until the pods with claims have ended on this node.
    pub fn end_pods(&self) -> Result<(), Failure> {
        self.order(&Request::Storage {
            order: Order::EndPods,
        })
    }

    pub fn watch_backup(&self) -> Result<(), Failure> {
        self.order(&Request::Storage {
            order: Order::WatchBackup,
        })
    }

    pub fn list_claims(&self, order: ClaimsOrder) -> Result<Vec<Entry>, Failure> {
        match self.ask(&Request::Claims { order })? {
            Response::Claims { entries } => Ok(entries),
            other => Err(unexpected(&other)),
        }
    }

    fn order_for_volume(
        &self,
        volume: VolumeKind,
        request: Request,
        order: Order,
    ) -> Result<(), Failure> {
        self.order(&if volume == VolumeKind::Storage {
            Request::Storage { order }
        } else {
            request
        })
    }

    fn order(&self, request: &Request) -> Result<(), Failure> {
        match self.ask(request)? {
            Response::Taken => Ok(()),
            other => Err(unexpected(&other)),
        }
    }

    fn ask(&self, request: &Request) -> Result<Response, Failure> {
        let _waiting = waiting_for("this node's agent");
        self.outside
            .unwrap_or(&System::new())
            .ask_agent(self.paths, request, Some(self.within))
    }
}

fn unexpected(response: &Response) -> Failure {
    format!("the agent answered with {response:?}").into()
}

/// The statuses that an agent sends over one connection.
#[derive(Debug)]
pub struct Statuses(Connection);

impl Statuses {
    /// Waits for the next status.
    pub fn next(&mut self) -> Result<Status, Failure> {
        match self.0.answer()? {
            Response::Status(status) => Ok(*status),
            other => Err(unexpected(&other)),
        }
    }
}

/// Returns a channel that signals each change of the agent's status. Reconnects if the agent restarts.
pub fn changes(paths: &Paths) -> Receiver<()> {
    let (send, changes) = channel();
    let paths = paths.clone();
    thread::spawn(move || {
        loop {
            if let Ok(mut statuses) = Agent::new(&paths).statuses(true) {
                while statuses.next().is_ok() {
                    if send.send(()).is_err() {
                        return;
                    }
                }
            }
            thread::sleep(RECONNECT);
        }
    });
    changes
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::{BufRead as _, BufReader, Write as _};
    use std::os::unix::net::UnixListener;

    use super::*;

    /// An agent that answers one question after the other with these lines, and closes each connection.
    fn answering(answers: &'static [&'static str]) -> (tempfile::TempDir, Paths) {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        fs::create_dir_all(paths.run()).unwrap();
        let socket = UnixListener::bind(paths.agent_socket()).unwrap();
        thread::spawn(move || {
            for answer in answers {
                let (mut stream, _) = socket.accept().unwrap();
                let mut request = String::new();
                let mut reader = BufReader::new(stream.try_clone().unwrap());
                reader.read_line(&mut request).unwrap();
                stream.write_all(answer.as_bytes()).unwrap();
            }
        });
        (root, paths)
    }

    #[test]
    fn an_answer_to_another_question_and_a_refusal_are_failures_that_say_so() {
        let (_root, paths) = answering(&[
            "{\"response\":\"taken\"}\n",
            "{\"response\":\"taken\"}\n",
            "{\"response\":\"refused\",\"reason\":\"not now\"}\n",
            "",
        ]);
        let agent = Agent::new(&paths);
        assert_eq!(agent.mend_copy(VolumeKind::Datastore), Ok(()));
        let why = agent.status().unwrap_err().to_string();
        assert_eq!(why, "the agent answered with Taken");
        assert_eq!(
            agent.trust_copy(VolumeKind::Datastore),
            Err("not now".into())
        );
        let why = agent.plan().unwrap_err().to_string();
        assert!(
            why.starts_with("the agent ended without an answer"),
            "{why}"
        );
    }

    #[test]
    fn changes_go_on_with_the_agent_that_was_started_in_the_place_of_another() {
        const STATUS: &str = include_str!("../../../crates/protocol/tests/fixtures/v1/status.json");
        let status: serde_json::Value = serde_json::from_str(STATUS).unwrap();
        let mut answer = status;
        answer["response"] = "status".into();
        let line: &'static str = Box::leak(format!("{answer}\n").into_boxed_str());
        let (_root, paths) = answering(Box::leak(Box::new([line, line])));
        let changes = changes(&paths);
        for _ in 0..2 {
            changes.recv_timeout(Duration::from_secs(20)).unwrap();
        }
    }
}
