//! Reserved paths. Validation keeps configured directories from overlapping them.

/// The configuration file.
pub const PATH: &str = "/etc/two-node-ha.toml";

/// The directory for everything that a node keeps across boots. The mode is 0700, because the directory contains
/// certificates and passwords.
pub const STATE: &str = "/var/lib/two-node-ha";

/// The configuration that was accepted last. The mode is 0600, because the file may contain a fence device's password.
pub const ACCEPTED: &str = "/var/lib/two-node-ha/accepted.toml";

/// The file that records the node name of the agent that accepted the configuration. The name is stored separately,
/// because the configuration is the operator's file and is identical on both nodes.
pub const ACCEPTED_NODE: &str = "/var/lib/two-node-ha/accepted-node";

/// The default directory for protected copies if the backing storage is a block device rather than a file.
pub(crate) const COPIES: &str = "/var/lib/two-node-ha/copies";

/// The home directory of the restricted ssh account through which the peer reaches this node's agent.
pub const PEER_HOME: &str = "/var/lib/two-node-ha-peer";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_nodes_state_is_in_one_directory() {
        for path in [ACCEPTED, ACCEPTED_NODE, COPIES] {
            assert!(path.starts_with(&format!("{STATE}/")), "{path}");
        }
    }
}
