//! What all commands work with: this node and its peer ([`Site`]), the configuration, the files that it implies, and the output.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

#[macro_use]
pub mod output;

mod agent;
pub mod backup;
pub mod config_file;
pub mod confirm;
pub mod exit;
pub mod failure;
mod outside;
mod peer;
pub mod setup;
pub mod table;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod token_keys;
mod unit_variables;
mod volume;
pub mod waiting;
pub mod witness;
pub mod workloads;

pub use agent::{Agent, changes};
pub use outside::{Outside, SharedOutside};
pub use peer::{NoAnswer, PeerAgent};
pub use volume::{VolumeSite, VolumeStatus};

use two_node_ha_command::System;
use two_node_ha_config::{Config, Database, Node};
use two_node_ha_datastore::etcd::version::{Skew, is_known};
use two_node_ha_kube::Api;
use two_node_ha_network::encryption::Encryption;
use two_node_ha_node::Paths;

/// A pair of nodes, seen from one of them.
#[derive(Debug, Clone)]
pub struct Site {
    pub paths: Paths,
    pub config: Config,
    /// This node.
    pub me: Node,
    pub peer: Node,
    /// Runs programs on this node, and reaches everything else.
    pub runner: SharedOutside,
}

impl Site {
    /// Fails if the configuration does not identify this host as one of the two nodes.
    pub fn new(paths: Paths, config: Config) -> Result<Self, String> {
        let nodes = config.this_node().zip(config.peer_node());
        let (me, peer) = nodes.ok_or("this host is neither of the two nodes")?;
        Ok(Self {
            me: me.clone(),
            peer: peer.clone(),
            runner: SharedOutside(std::sync::Arc::new(System::rooted(paths.root()))),
            config,
            paths,
        })
    }

    /// Returns the named node. Fails if `name` is neither of the two nodes.
    pub fn node(&self, name: &str) -> Result<&Node, String> {
        self.other(&self.other(name)?.name)
    }

    /// Returns the peer of the named node. Fails if `name` is neither of the two nodes.
    pub fn other(&self, name: &str) -> Result<&Node, String> {
        let [first, second] = &self.config.nodes;
        match name {
            name if name == first.name => Ok(second),
            name if name == second.name => Ok(first),
            name => Err(format!(
                "{name} is neither of the two nodes, {} and {}",
                first.name, second.name
            )),
        }
    }

    /// The agent of this node.
    pub fn agent(&self) -> Agent<'_> {
        Agent::new(&self.paths).through(&*self.runner)
    }

    /// The difference between the nodes' versions of etcd. Fails if one of them is not known.
    pub fn etcd_skew(&self) -> Result<Option<Skew>, String> {
        if self.config.k8s.datastore() != Database::Etcd {
            return Ok(None);
        }
        let within = self.config.peer.connect_timeout.saturating_mul(2);
        let here = self.agent().status().map_err(|why| why.to_string())?;
        let there = self.peer_agent().status(within);
        let there = there.map_err(|why| why.to_string())?;
        match [&here, &there].into_iter().find(|status| !is_known(status)) {
            Some(status) => Err(format!("etcd on {} does not say its version", status.node)),
            None => Ok(Skew::between(&here, &there)),
        }
    }

    pub fn encryption(&self) -> Encryption<'_> {
        Encryption {
            config: &self.config,
            paths: &self.paths,
            runner: &self.runner,
        }
    }

    /// The API of Kubernetes.
    pub fn kube(&self) -> Result<Box<dyn Api>, String> {
        self.runner.kube(&self.paths, &self.config)
    }

    /// Reads the datastore through that node.
    pub fn read_datastore(&self, node: &Node) -> Result<(), String> {
        self.runner.read_datastore(&self.paths, &self.config, node)
    }

    /// The same site with another configuration.
    pub fn with_config(&self, config: Config) -> Result<Self, String> {
        Ok(Self {
            runner: self.runner.clone(),
            ..Self::new(self.paths.clone(), config)?
        })
    }

    /// The agent of the peer, over the channel that the agents use.
    pub fn peer_agent(&self) -> PeerAgent {
        PeerAgent::with(
            &self.peer,
            self.runner.peer(&self.paths, &self.config, &self.peer),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use two_node_ha_planner::world;

    #[test]
    fn versions_of_etcd_that_nobody_has_said_do_not_count_as_equal() {
        let mut site = Site::new(Paths::rooted("/nowhere".into()), world::config()).unwrap();
        assert!(site.etcd_skew().unwrap().is_none());
        site.config.k8s.distribution = two_node_ha_config::Distribution::K8S_ETCD;
        assert!(site.etcd_skew().is_err());
    }

    #[test]
    fn a_site_knows_both_nodes_and_refuses_every_other_name() {
        let paths = || Paths::rooted("/nowhere".into());
        let mut config = world::config();
        config.this = Some(1);
        let site = Site::new(paths(), config.clone()).unwrap();
        assert_eq!((&*site.me.name, &*site.peer.name), ("hatwo", "haone"));
        assert_eq!(site.other("haone").unwrap().name, "hatwo");
        assert_eq!(site.other("hatwo").unwrap().name, "haone");
        let why = site.other("gamma").unwrap_err();
        assert_eq!(why, "gamma is neither of the two nodes, haone and hatwo");
        config.this = None;
        assert!(Site::new(paths(), config).is_err());
    }
}
