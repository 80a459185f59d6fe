//! How a node leaves and joins a Kubernetes cluster. Each distribution is a folder with a [`Membership`].

pub mod k8s;
pub mod microk8s;

use std::time::Duration;

use two_node_ha_command::Runner;
use two_node_ha_config::{Config, Node};
use two_node_ha_node::Paths;

pub use k8s::join_options::JoinSettings;

/// The snap waits for a member that is gone for minutes, and its own limit of a join is too short for a slow machine.
pub const SNAP: Duration = Duration::from_secs(600);

/// The node on which the snap is asked.
#[derive(Clone, Copy)]
pub struct Here<'a> {
    pub config: &'a Config,
    pub paths: &'a Paths,
    pub runner: &'a dyn Runner,
    pub node: &'a Node,
    pub peer: &'a Node,
}

/// What differs between the distributions when a node leaves or joins.
pub trait Membership {
    /// Waits until this node can change the members.
    fn wait_until_ready(&self, _here: Here<'_>, _at_most: Duration) -> Result<(), String> {
        Ok(())
    }

    /// What `remove-node` takes for this node.
    fn name_for_removal(&self, node: &Node) -> String;

    /// On a member: a new token, with which the peer joins.
    fn invite(&self, here: Here<'_>) -> Result<String, String>;

    /// On that member: makes the token invalid, whether or not it was used.
    fn revoke(&self, here: Here<'_>, token: &str) -> Result<(), String>;

    /// On the peer: joins, and succeeds only if it is a member at its configured address then. No error has the token.
    fn join(&self, here: Here<'_>, token: &str, settings: &JoinSettings) -> Result<(), String>;

    /// Before this node is removed: what brings its settings back at its next join, and which of them stay lost.
    fn read_own_settings(&self, _here: Here<'_>) -> Result<(JoinSettings, Vec<String>), String> {
        Ok(Default::default())
    }

    /// Whether a join can be told the node's address and settings.
    fn takes_options(&self) -> bool;

    /// Whether a node with one of these versions of the snap may join one with the other.
    fn accepts_versions(&self, one: &str, other: &str) -> bool;

    /// What a plan has to say of a join.
    fn caveat(&self, config: &Config) -> Option<&'static str>;
}

/// That of the configured distribution.
pub fn of(config: &Config) -> &'static dyn Membership {
    match config.k8s.distribution.manager {
        Some(_) => &k8s::K8sd,
        None => &microk8s::ClusterAgent,
    }
}
