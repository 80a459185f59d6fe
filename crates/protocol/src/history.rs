//! The past takeovers and drills that a status reports.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A takeover: a node became the voter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Takeover {
    /// The previous owner of the databases, if it is known.
    pub from: Option<String>,
    /// The epoch that began with it.
    pub epoch: u64,
    /// When the first event of the takeover occurred, in seconds since 1970.
    pub began: u64,
    /// The time from `began` until the voter ran, in milliseconds.
    pub took_ms: u64,
    /// For an automatic move: what did not work on the previous voter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

/// The kind of a drill.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// The fence device of a node was tried, while the other node was the voter.
    Fencing,
    /// The voter's node was fenced.
    Failover,
}

/// A drill that has ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drill {
    /// The kind of the drill.
    pub kind: Kind,
    /// The node that was fenced.
    pub node: String,
    /// When it ended, in seconds since 1970.
    pub ended: u64,
    /// The error, if there was one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Fencing => "fencing",
            Self::Failover => "failover",
        })
    }
}
