//! What the agents, Kubernetes and the network answer.

use std::path::Path;
use std::time::Duration;

use two_node_ha_config::{Config, Node};
use two_node_ha_health::situations::agents;
use two_node_ha_host::live;
use two_node_ha_kube::{Api, ApiError};
use two_node_ha_node::Paths;
use two_node_ha_peer::client::{Error, Peer};
use two_node_ha_planner::fitness::VOTER_UNFIT;
use two_node_ha_planner::observation::Asked;
use two_node_ha_planner::{State, world};
use two_node_ha_protocol::control::{Request, Response, Status};
use two_node_ha_protocol::peer;
use two_node_ha_site::Outside;
use two_node_ha_site::failure::Failure;

use super::world::{NAMES, On, Trouble, World};

impl World {
    fn status(&self, node: usize) -> Option<Status> {
        let m = Some(&self.machines[node]).filter(|m| m.agent)?;
        let ([_, spare], journal) = (agents(), m.journal());
        // A spare goes on running while it waits for its voter.
        let state = match self.voter {
            Some(voter) if voter == node => State::PrimaryRunning,
            _ if m.member.is_none() => State::Blocked,
            _ if journal
                .spare_epoch
                .values()
                .any(|epoch| *epoch == journal.highest_epoch) =>
            {
                State::SecondaryRunning
            }
            _ if m.services && !m.has_moved(&self.config) => State::SecondaryRunning,
            _ => State::SecondaryWait,
        };
        let drbd = two_node_ha_drbd::parse_events2(&self.events(node)).unwrap();
        let is_unfit =
            state == State::PrimaryRunning && self.troubles.contains(&Trouble::UnfitVoter);
        Some(Status {
            conditions: Vec::from_iter(
                is_unfit.then(|| VOTER_UNFIT.raise("its kubelet does not run")),
            ),
            node: m.name.into(),
            state,
            epoch: journal.highest_epoch,
            drbd: live::drbd_of(Ok(drbd), &self.config),
            locked: two_node_ha_host::lock::is_held(&m.paths.pair_lock()).unwrap(),
            ..spare
        })
    }
}

impl Outside for On {
    fn ask_agent(
        &self,
        _: &Paths,
        request: &Request,
        _: Option<Duration>,
    ) -> Result<Response, Failure> {
        let status = self
            .world()
            .status(self.node)
            .ok_or("the agent does not run")?;
        if matches!(request, Request::Status) {
            return Ok(Response::Status(status.into()));
        }
        let mut seen = world::booted();
        let mut decision = two_node_ha_planner::plan(&seen, &self.world().config);
        (seen.node, decision.state, decision.settled) = (status.node, status.state, true);
        if let Some(theirs) = self.world().status(1 - self.node) {
            let mut report = world::report(theirs.state, theirs.epoch);
            report.node = theirs.node;
            seen.peer_report = Asked::Answer(report);
        }
        Ok(Response::Plan {
            observation: seen.into(),
            decision: decision.into(),
            keepers: Vec::new(),
        })
    }

    fn peer(&self, _: &Paths, _: &Config, _: &Node) -> Box<dyn Peer> {
        Box::new(self.at(1 - self.node))
    }

    fn kube(&self, _: &Paths, _: &Config) -> Result<Box<dyn Api>, String> {
        Ok(Box::new(self.clone()))
    }

    fn read_datastore(&self, _: &Paths, _: &Config, node: &Node) -> Result<(), String> {
        let world = self.world();
        let runs = world.machines[usize::from(node.name == NAMES[1])].services;
        runs.then(|| world.require_service()).ok_or("refused")?
    }
}

impl Peer for On {
    fn ask(&self, request: &peer::Request, _: Duration) -> Result<peer::Response, Error> {
        let world = self.world();
        let status = world
            .status(self.node)
            .filter(|_| !world.has(Trouble::NoChannel));
        let silent = Error::Ssh {
            host: NAMES[self.node].into(),
            complaint: "timed out".into(),
        };
        let status = status.ok_or(silent)?;
        if let peer::Request::Order {
            order: peer::Order::Apply { task },
            ..
        } = request
        {
            let paths = world.machines[self.node].paths.clone();
            drop(world);
            let answer =
                two_node_ha_procedures::tasks::answer_peer(task, NAMES[self.node], &paths, self);
            let answer = serde_json::json!(answer).to_string();
            return Ok(peer::Response::Applied { answer });
        }
        let peer::Request::Order {
            order: peer::Order::Encryption(request),
            ..
        } = request
        else {
            return Ok(peer::Response::Status(status.into()));
        };
        Ok(match world.machines[self.node].encrypt(Some(request)) {
            Ok(answer) => peer::Response::Encryption { answer },
            Err(reason) => peer::Response::Refused { reason },
        })
    }

    fn fetch(&self, _: &peer::Request, _: &Path, _: Duration) -> Result<peer::Response, Error> {
        panic!("no command fetches");
    }
}

impl Api for On {
    fn get(&self, path: &str, _: &[(&str, &str)]) -> Result<Vec<u8>, ApiError> {
        let world = self.world();
        if world.has(Trouble::NoApi) || world.machines[self.node].member.is_none() {
            return Err(ApiError {
                request: path.into(),
                status: None,
                why: "refused".into(),
            });
        }
        let upgrade = r#"{"metadata": {"name": "it"}, "status": {"phase": "NodeUpgrade"}}"#;
        let items = if path.ends_with("upgrades") && world.has(Trouble::Upgrade) {
            upgrade
        } else if path.ends_with("nodes") && world.has(Trouble::OlderWorker) {
            r#"{"metadata": {"name": "haone"}, "status": {"nodeInfo": {"kubeletVersion": "v1.34.0"}}},
                {"metadata": {"name": "edge"}, "status": {"nodeInfo": {"kubeletVersion": "v1.32.0"}}}"#
        } else {
            ""
        };
        Ok(format!(r#"{{"metadata": {{}}, "items": [{items}]}}"#).into())
    }

    fn change(&self, _: http::Method, path: &str, _: &serde_json::Value) -> Result<(), ApiError> {
        panic!("there is no {path}");
    }
}
