//! The reasons for a missing status.

use std::fmt;

use two_node_ha_command::describe_error;
use two_node_ha_pacemaker::query;

/// Why there is no status of a node.
#[derive(Debug, Clone)]
pub enum Silence {
    /// The agent does not answer, and why.
    NoAnswer(String),
    /// This node has never been set up: there is no agent yet.
    NotSetUp,
    /// This node has just booted, and its agent starts once the peer has finished taking over.
    Returning,
    /// The answer has not come in time. The node is busy if DRBD and Pacemaker still see it.
    NotYet(String),
}

impl fmt::Display for Silence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoAnswer(why) | Self::NotYet(why) => f.write_str(why),
            Self::NotSetUp => f.write_str("two-node-ha has not been set up here yet"),
            Self::Returning => f.write_str(
                "it has just booted, and joins the cluster as soon as no takeover is under way",
            ),
        }
    }
}

impl From<String> for Silence {
    fn from(why: String) -> Self {
        Self::NoAnswer(why)
    }
}

impl From<&str> for Silence {
    fn from(why: &str) -> Self {
        Self::NoAnswer(why.to_owned())
    }
}

/// Why there is no status of Pacemaker.
#[derive(Debug, Clone, thiserror::Error)]
pub enum NoCluster {
    /// It does not run on this node.
    #[error("{0}")]
    Stopped(String),
    /// It may run, and its answer is late or cannot be read.
    #[error("{0}")]
    Silent(String),
}

impl From<query::Error> for NoCluster {
    fn from(error: query::Error) -> Self {
        let why = describe_error(&error);
        match error {
            query::Error::NotRunning(_) => Self::Stopped(why),
            query::Error::Call(_) | query::Error::Answer { .. } => Self::Silent(why),
        }
    }
}
