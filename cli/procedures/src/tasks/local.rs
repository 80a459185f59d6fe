//! The node on which a task is carried out.

use std::path::{Path, PathBuf};
use std::time::Duration;

use two_node_ha_command::{Call, Interrupt, Runner, succeed};
use two_node_ha_config::{Config, Node as Configured};
use two_node_ha_datastore::effect::{Error, StepContext};
use two_node_ha_host::systemd::Systemd;
use two_node_ha_node::Paths;

pub(super) const COROSYNC_KEY: &str = "/etc/corosync/authkey";
/// Timeout for `create-md` to write its bitmap, and for `mkfs` to write its tables.
const WRITES: Duration = Duration::from_secs(20 * 60);

pub struct Node<'a> {
    pub config: &'a Config,
    /// The text of the configuration, which the node may not have yet.
    pub toml: &'a str,
    pub paths: &'a Paths,
    pub runner: &'a dyn Runner,
}

impl Node<'_> {
    pub fn run(&self, program: &str, arguments: &[&str]) -> Result<(), String> {
        let call = Call::new(program, WRITES).args(arguments.iter().copied());
        succeed(self.runner, &call).map(drop)
    }

    /// Works on the databases with the guards that the agent has.
    pub(super) fn take_step<T>(
        &self,
        step: impl FnOnce(StepContext<'_>) -> Result<T, Error>,
    ) -> Result<T, String> {
        let (node, peer) = self.nodes()?;
        let systemd = &Systemd::connect(&[], |_| {}).map_err(|error| error.to_string())?;
        let context = StepContext {
            config: self.config,
            paths: self.paths,
            node,
            peer,
            systemd,
            interrupt: &Interrupt::default(),
        };
        step(context).map_err(|error| error.to_string())
    }

    /// This node and the peer.
    pub(super) fn nodes(&self) -> Result<(&Configured, &Configured), String> {
        let both = self.config.this_node().zip(self.config.peer_node());
        both.ok_or_else(|| "this host is neither of the two nodes".into())
    }

    /// Their names.
    pub(super) fn names(&self) -> Result<(&str, &str), String> {
        self.nodes().map(|(node, peer)| (&*node.name, &*peer.name))
    }
}

/// The name of a file that is not complete yet.
pub(super) fn part(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".part");
    name.into()
}
