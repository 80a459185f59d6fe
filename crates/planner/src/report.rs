//! What an agent reports to its peer.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use two_node_ha_config::Facts;

use crate::log::End;
use crate::printable::printable;
use crate::record::Doubt;
use crate::{Database, State};

/// The state of a node, as far as its peer may rely on it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Report {
    /// The name of the reporting node.
    pub node: String,
    /// The state of its agent.
    pub state: State,
    /// The highest epoch that the node knows.
    pub epoch: u64,
    /// Whether the node runs a voter of epoch `epoch` that was confirmed to work.
    pub voter: bool,
    /// Whether a service that writes a database runs there, or may start by itself.
    pub datastore_running: bool,
    /// Whether its failover unit requests the voter.
    pub wants_voter: bool,
    /// During the initial set-up: whether raft makes the node the voter of both databases. `None` once the state
    /// directories are links, or if the two databases disagree or cannot be read.
    pub original_voter: Option<bool>,
    /// Whether the node still has its own member of etcd.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub own_member: bool,
    /// The ends of the logs that its databases write to while the node is the spare.
    #[serde(default)]
    pub logs: BTreeMap<Database, SpareLog>,
    /// Why the node has had its peer fenced. The fenced node could not record that itself.
    #[serde(default)]
    pub fenced: Option<String>,
    /// Why the copies of the volume may differ although DRBD says that they are the same.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubt: Option<Doubt>,
    /// The configuration that the agent runs with, without secrets. Empty if the agent's version does not report it.
    #[serde(default)]
    pub config: Facts,
    /// The [`digest`] of the last configuration that the node has received from its peer.
    #[serde(default, rename = "heard")]
    pub peer_config_digest: Option<String>,
}

/// The log in a node's own spare directory.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SpareLog {
    /// The epoch that the directory was made for. Everything after the bundle's end was written in that epoch.
    pub epoch: u64,
    /// The end of the log, from that node's point of view.
    pub end: End,
}

/// A hexadecimal digest of the settings that the nodes compare. The peer echoes it to show which configuration it has
/// received. Texts are hashed in their [printable](crate::printable) form, which is what the peer sees.
#[must_use]
pub fn digest(facts: &Facts) -> String {
    let mut digest = Sha256::new();
    for (key, value) in facts {
        // Length prefixes keep ("ab", "c") and ("a", "bc") from hashing alike.
        for word in [printable(key), printable(value)] {
            digest.update((word.len() as u64).to_le_bytes());
            digest.update(word.as_bytes());
        }
    }
    hex(&digest.finalize())
}

/// The bytes in hexadecimal.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    use std::fmt::Write as _;
    bytes.iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_configurations_have_one_digest() {
        let facts = |key: &str, value: &str| Facts::from([(key.to_owned(), value.to_owned())]);
        assert_eq!(digest(&facts("a", "bc")), digest(&facts("a", "bc")));
        assert_ne!(digest(&facts("a", "bc")), digest(&facts("ab", "c")));
        assert_ne!(digest(&facts("a", "b")), digest(&facts("a", "c")));
        // The text as it is sent, and as it is received.
        assert_eq!(digest(&facts("a", "b\nc")), digest(&facts("a", "b\\nc")));
    }
}
