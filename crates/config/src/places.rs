//! The paths of this project that a configuration must not use for anything else.

/// The configuration file.
pub const PATH: &str = "/etc/two-node-ha.toml";

/// The directory for everything that a node keeps across boots. Its mode is 0700: it has certificates and passwords.
pub const STATE: &str = "/var/lib/two-node-ha";

/// The configuration that was accepted last. Its mode is 0600, since it may have a fence device's password.
pub const ACCEPTED: &str = "/var/lib/two-node-ha/accepted.toml";

/// The name of the node as which the accepting agent ran. It is a separate file, since the accepted configuration is
/// the operator's file, the same on both nodes.
pub const ACCEPTED_NODE: &str = "/var/lib/two-node-ha/accepted-node";

/// The copies of a backing device, which has no file system of the node around it.
pub(crate) const COPIES: &str = "/var/lib/two-node-ha/copies";

/// The home of the account whose only right is to connect the peer with the agent.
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
