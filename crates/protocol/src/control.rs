//! The messages between the agent and the commands on its node, over `agent.sock`: lines of JSON, one request per
//! connection. A hold lasts as long as its connection.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use two_node_ha_planner::Decision;
use two_node_ha_planner::claims::listing::Entry;
use two_node_ha_planner::keepers::Intent;
use two_node_ha_planner::observation::Observation;
use two_node_ha_planner::record::Resolution;
use two_node_ha_planner::split_brain::Side;
use two_node_ha_planner::split_brain::plan::Step as SplitStep;
use two_node_ha_versioned::{Unreadable, Versioned};

use crate::peer;
pub use crate::status::{LastBackups, Room, Status};
use crate::storage::{ClaimsOrder, Order};

/// The version of these messages. Version 1 requests omit the version field, for compatibility with older commands and
/// agents; later versions must include it. A version mismatch after an upgrade is reported as such.
pub const VERSION: u32 = 1;

/// A command's request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "request", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Request {
    /// Asks for the status once.
    Status,
    /// Asks for the status at once. What the agent would have to read for it is as it last was, and a condition has its age.
    LastStatus,
    /// Asks for the status now, and again at each change.
    Watch,
    /// Asks for the last observation and the decision for it.
    Plan,
    /// Asks for this node's report as one side of a split brain.
    Side {
        /// Whether the databases' logs have to be read, too.
        logs: bool,
        /// Whether the storage is meant, and not the datastore's volume.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        storage: bool,
    },
    /// Has the agent execute this step of the resolution of a split brain.
    Resolve {
        /// The step.
        step: SplitStep,
        /// The resolution that the operator has chosen.
        resolution: Resolution,
        /// Whether the storage is meant, and not the datastore's volume.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        storage: bool,
    },
    /// Overwrites the peer's blocks that are known to differ with this node's data.
    MendCopy,
    /// Accepts this node's copy of the volume despite any doubt, because the other copy is permanently lost.
    TrustCopy,
    /// Has the agent check at once whether the peer's pods may move.
    CheckWorkloads,
    /// Has the agent do something about the storage.
    Storage {
        /// What to do.
        order: Order,
    },
    /// Asks the voter for the claims on the storage.
    Claims {
        /// What to do first.
        order: ClaimsOrder,
    },
    /// Offers a request for the agent's connection to the peer. The response is [`Response::Taken`], or a refusal.
    AskPeer(Box<PeerQuestion>),
    /// On the same connection: has the agent send that request. Up to here the command may give up, and log in itself.
    Proceed,
    /// From the failover unit: the node has to be the voter while this connection lasts.
    Hold,
    /// From the failover unit, on the same connection or a new one: the node has to release the volume.
    Release,
}

/// A command's request to the peer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerQuestion {
    /// How the command would log in. An agent with another configuration refuses.
    pub ssh_arguments: Vec<String>,
    /// What to send.
    #[serde(rename = "question")]
    pub request: peer::Request,
    /// Whether the answer to the same request will do, if that is under way.
    pub may_share: bool,
    /// How long the command waits.
    pub within: Duration,
}

impl Versioned for Request {
    const VERSION: u32 = VERSION;
    const FIELD: &'static str = "version";
}

impl Request {
    /// Parses a request from a line.
    ///
    /// # Errors
    ///
    /// A text for the user of the command.
    pub fn read(line: &str) -> Result<Self, String> {
        let mut value = Self::value_from_json(line.as_bytes()).map_err(|why| match why {
            Unreadable::Malformed(why) => format!("this is no request: {why}"),
            Unreadable::Newer { found, known, .. } => format!(
                "the command uses protocol version {found} with the agent, which knows {known}: the agent is older \
                 than the command; restart it, `systemctl restart two-node-ha-k8s`"
            ),
        })?;
        // The type has no field for the version, and refuses unknown fields.
        if let Some(fields) = value.as_object_mut() {
            fields.remove(Self::FIELD);
        }
        serde_json::from_value(value).map_err(|error| format!("this is no request: {error}"))
    }
}

impl Response {
    /// Parses a response from a line.
    ///
    /// # Errors
    ///
    /// A text for the user of the command.
    pub fn read(line: &str) -> Result<Self, String> {
        serde_json::from_str(line).map_err(|error| {
            format!(
                "the agent's answer is invalid: {error}. If two-node-ha was upgraded after the agent started, \
                 restart the agent: `systemctl restart two-node-ha-k8s`"
            )
        })
    }
}

/// The agent's answers.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "response", rename_all = "kebab-case")]
pub enum Response {
    /// The response to [`Request::Status`], [`Request::LastStatus`] and [`Request::Watch`].
    Status(Box<Status>),
    /// The response to [`Request::Plan`].
    Plan {
        /// The agent's observation.
        observation: Box<Observation>,
        /// The decision for it.
        decision: Box<Decision>,
        /// What each keeper is about to do.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        keepers: Vec<Intent>,
    },
    /// The response to [`Request::Claims`].
    Claims {
        /// Sorted by their claims.
        entries: Vec<Entry>,
    },
    /// The response to [`Request::Side`].
    Side(Box<Side>),
    /// The response to the other requests of commands: the step is done.
    Taken,
    /// The response to [`Request::Proceed`].
    PeerAnswered {
        /// The peer's response.
        answer: Box<peer::Response>,
    },
    /// The response to [`Request::Proceed`], if the peer has given none.
    PeerSilent {
        /// Why not. `None` if the time is over.
        complaint: Option<String>,
    },
    /// The response to a hold: the current progress.
    Progress {
        /// The progress as text.
        text: String,
    },
    /// The response to a hold: the voter is running.
    Working,
    /// The response to a hold: this node cannot be the voter.
    Unhealthy {
        /// The reason.
        reason: String,
    },
    /// The response to a release: the volume is free.
    Released,
    /// The request is invalid, or was refused.
    Refused {
        /// The reason.
        reason: String,
    },
}
