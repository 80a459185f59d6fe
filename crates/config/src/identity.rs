//! Determines which of the two nodes this host is. Once an agent has run here, the host remains that node even if an
//! administrator or cloud-init renames it. Agent, commands, hooks and generator all use this module.

use crate::file::{ConfigFile, FileContent};
use crate::schema::{Config, Host, Node};

/// The known names of this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    hostname: String,
    /// The node name that an agent last used on this host.
    node: Option<String>,
}

impl Identity {
    /// Uses the output of `uname -n`, and the file at [`ACCEPTED_NODE`](crate::ACCEPTED_NODE). A file that cannot be
    /// read counts as none.
    #[must_use]
    pub fn new(hostname: &str, node: &ConfigFile) -> Self {
        let node = match &node.content {
            FileContent::Read { bytes, .. } => std::str::from_utf8(bytes).ok(),
            FileContent::Missing | FileContent::Unreadable(_) => None,
        };
        let node = node.map(str::trim).filter(|name| !name.is_empty());
        Self {
            hostname: hostname.trim_end().to_owned(),
            node: node.map(str::to_owned),
        }
    }

    /// The [`Host`] to pass to the parser so that it finds the local node.
    #[must_use]
    pub fn host(&self) -> Host<'_> {
        match &self.node {
            Some(node) => Host::Known {
                hostname: &self.hostname,
                node,
            },
            None => Host::Hostname(&self.hostname),
        }
    }
}

/// The remedy for a host that is called `hostname` and runs as `node`.
pub(crate) fn remedy(node: &Node, hostname: &str) -> String {
    format!(
        "DRBD finds no resource under this name, so Pacemaker cannot run the voter here. At once: `hostnamectl \
         set-hostname {}`, and with cloud-init preserve_hostname: true; or write hostname = \"{hostname}\" in the \
         [[node]] of `{}` on both nodes, then `two-node-ha apply`",
        node.hostname, node.name
    )
}

/// A warning with its remedy, if the current host name differs from the one configured for this node.
pub(crate) fn renamed(config: &Config, host: Host<'_>) -> Option<String> {
    let Host::Known { hostname, .. } = host else {
        return None;
    };
    let node = config
        .this_node()
        .filter(|node| node.hostname != hostname)?;
    Some(format!(
        "THIS HOST HAS ANOTHER NAME: it is called `{hostname}`, which is neither of the two nodes, and continues as \
         `{}`, as before. {}; see two-node-ha-runbook(7), \"This host has another name\"",
        node.name,
        remedy(node, hostname)
    ))
}
