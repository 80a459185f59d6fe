//! The client for the peer's agent.

use std::collections::BTreeMap;
use std::time::Duration;

use two_node_ha_config::{Config, Node, VolumeKind};
use two_node_ha_node::Paths;
use two_node_ha_peer::client::{Client, Error, Peer};
use two_node_ha_planner::claims::listing::Entry;
use two_node_ha_planner::images::{Digest, Name};
use two_node_ha_planner::record::Resolution;
use two_node_ha_planner::report::Report;
use two_node_ha_planner::split_brain::Side;
use two_node_ha_planner::split_brain::plan::Step;
use two_node_ha_protocol::control::Status;
use two_node_ha_protocol::peer::{Order, Refusal, Request, Response, VERSION};

use crate::waiting::waiting_for;

/// Why a call to the peer's agent failed.
#[derive(Debug, thiserror::Error)]
pub enum NoAnswer {
    #[error("{peer} answers: {reason}")]
    Refused {
        peer: String,
        kind: Refusal,
        reason: String,
    },
    /// The response has the wrong type for this call.
    #[error("{peer} answered with {response}")]
    Unexpected { peer: String, response: String },
    #[error(transparent)]
    Failed(#[from] Error),
}

/// The agent of the peer.
#[derive(Debug)]
pub struct PeerAgent {
    name: String,
    client: Box<dyn Peer>,
    may_share: bool,
}

impl PeerAgent {
    pub fn new(config: &Config, peer: &Node, paths: &Paths) -> Self {
        let client = Client::new(config, peer, paths).through_agent(paths);
        Self::with(peer, Box::new(client))
    }

    /// For a check of the channel: the standing connection does not show that the next login will work.
    pub fn with_own_login(config: &Config, peer: &Node, paths: &Paths) -> Self {
        Self::with(peer, Box::new(Client::new(config, peer, paths)))
    }

    /// Lets a request take the answer to the same one that is under way. Not for a guard.
    pub fn sharing_answers(self, may_share: bool) -> Self {
        Self { may_share, ..self }
    }

    pub(super) fn with(peer: &Node, client: Box<dyn Peer>) -> Self {
        Self {
            name: peer.name.clone(),
            client,
            may_share: false,
        }
    }

    pub fn status(&self, within: Duration) -> Result<Status, NoAnswer> {
        match self.ask(&Request::Status { version: VERSION }, within)? {
            Response::Status(status) => Ok(*status),
            other => Err(self.unexpected(&other)),
        }
    }

    pub fn report(&self, within: Duration) -> Result<Report, NoAnswer> {
        match self.ask(&Request::Report { version: VERSION }, within)? {
            Response::Report(report) => Ok(report),
            other => Err(self.unexpected(&other)),
        }
    }

    /// The peer as one side of a split brain, with the databases' logs if they are wanted.
    pub fn side(&self, volume: VolumeKind, logs: bool, within: Duration) -> Result<Side, NoAnswer> {
        let request = Request::Side {
            version: VERSION,
            logs,
            storage: volume == VolumeKind::Storage,
        };
        match self.ask(&request, within)? {
            Response::Side(side) => Ok(*side),
            other => Err(self.unexpected(&other)),
        }
    }

    /// Has the agent take a step of a split brain's resolution.
    pub fn resolve(
        &self,
        volume: VolumeKind,
        step: &Step,
        resolution: &Resolution,
        within: Duration,
    ) -> Result<(), NoAnswer> {
        let request = Request::Resolve {
            version: VERSION,
            step: step.clone(),
            resolution: resolution.clone(),
            storage: volume == VolumeKind::Storage,
        };
        match self.ask(&request, within)? {
            Response::Taken => Ok(()),
            other => Err(self.unexpected(&other)),
        }
    }

    pub fn list_claims(&self, within: Duration) -> Result<Vec<Entry>, NoAnswer> {
        match self.ask(&Request::Claims { version: VERSION }, within)? {
            Response::Claims { entries } => Ok(entries),
            other => Err(self.unexpected(&other)),
        }
    }

    /// What these names of images mean there.
    pub fn find_digests(
        &self,
        names: &[Name],
        within: Duration,
    ) -> Result<BTreeMap<Name, Digest>, NoAnswer> {
        let order = Order::AskDigests {
            names: names.into(),
        };
        match self.ask(
            &Request::Order {
                version: VERSION,
                order,
            },
            within,
        )? {
            Response::Digests { digests } => Ok(digests),
            other => Err(self.unexpected(&other)),
        }
    }

    /// Has the agent carry out a task of `apply`, and returns the answer.
    pub fn give_task(&self, task: String, within: Duration) -> Result<String, NoAnswer> {
        let request = Request::Order {
            version: VERSION,
            order: Order::Apply { task },
        };
        match self.ask(&request, within)? {
            Response::Applied { answer } => Ok(answer),
            other => Err(self.unexpected(&other)),
        }
    }

    fn ask(&self, request: &Request, within: Duration) -> Result<Response, NoAnswer> {
        let _waiting = waiting_for(format!("the agent on {}", self.name));
        let answer = match self.may_share {
            true => self.client.ask_or_share(request, within),
            false => self.client.ask(request, within),
        };
        match answer? {
            Response::Refused { reason } => Err(NoAnswer::Refused {
                kind: Refusal::read(&reason),
                peer: self.name.clone(),
                reason,
            }),
            response => Ok(response),
        }
    }

    fn unexpected(&self, response: &Response) -> NoAnswer {
        NoAnswer::Unexpected {
            peer: self.name.clone(),
            response: format!("{response:?}"),
        }
    }
}
