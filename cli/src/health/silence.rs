//! The reasons for a missing status, and what is known of the node nevertheless.

use std::fmt;

use two_node_ha_command::describe_error;
use two_node_ha_pacemaker::query;
use two_node_ha_planner::State;
use two_node_ha_planner::report::Report;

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
    /// The agent is too old to send a status, and offers only the shorter [`Report`]. `None` if fetching that failed
    /// too.
    Older(Option<Box<Report>>),
}

impl Silence {
    /// The node's state, if an older agent has reported it.
    pub fn state(&self) -> Option<State> {
        match self {
            Self::Older(Some(report)) => Some(report.state),
            Self::Older(None)
            | Self::NoAnswer(_)
            | Self::NotSetUp
            | Self::Returning
            | Self::NotYet(_) => None,
        }
    }

    /// The node's epoch, if an older agent has reported it.
    pub fn epoch(&self) -> Option<u64> {
        match self {
            Self::Older(Some(report)) => Some(report.epoch),
            Self::Older(None)
            | Self::NoAnswer(_)
            | Self::NotSetUp
            | Self::Returning
            | Self::NotYet(_) => None,
        }
    }

    /// Whether the agent has answered at all.
    pub fn answers(&self) -> bool {
        matches!(self, Self::Older(_))
    }
}

impl fmt::Display for Silence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoAnswer(why) | Self::NotYet(why) => f.write_str(why),
            Self::NotSetUp => f.write_str("two-node-ha has not been set up here yet"),
            Self::Returning => f.write_str(
                "it has just booted, and joins the cluster as soon as no takeover is under way",
            ),
            Self::Older(report) => {
                f.write_str(
                    "its two-node-ha is of an older version, which does not report its full status",
                )?;
                match report {
                    Some(report) => {
                        write!(f, "; it is {}, of epoch {}", report.state, report.epoch)
                    }
                    None => Ok(()),
                }
            }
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
