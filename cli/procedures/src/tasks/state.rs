//! What a node reports of itself, for a plan.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use two_node_ha_config::Config;
use two_node_ha_health::doctor::Lack;
use two_node_ha_site::setup::configuration::Configuration;

use super::BackingDevice;
use super::readdressing::Readdressing;

/// The state of a node, from which the plan is made.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NodeState {
    /// The node's name in the configuration.
    pub node: String,
    /// The problems of the machine, each with its remedy.
    pub lacks: Vec<Lack>,
    /// The node's own configuration file.
    pub configuration: Configuration,
    /// The files that are to be written.
    pub files: Vec<String>,
    /// Whether this node is the voter of both databases; `None` if that is not known.
    pub voter: Option<bool>,
    /// Whether a state directory has been replaced by a link, which means that the node is set up.
    pub moved: bool,
    /// The state of Pacemaker.
    pub cluster: Cluster,
    /// The backing file or device of the volume, if there is one.
    #[serde(rename = "ground")]
    pub backing: Option<BackingDevice>,
    /// Bytes that are free for a backing file.
    pub free: u64,
    /// The size of the sectors that DRBD has or would have on the backing file or device.
    #[serde(default)]
    pub sector: Option<u64>,
    /// A digest of Corosync's key.
    pub key: Option<String>,
    /// A digest of DRBD's shared secret.
    pub secret: Option<String>,
    /// Whether DRBD's resource file contains the shared secret.
    pub asks: bool,
    /// Whether the node is in a Kubernetes cluster, or is joining one.
    #[serde(default)]
    pub member: bool,
    /// The version of the snap, if it is installed.
    #[serde(default)]
    pub snap: Option<String>,
    /// The node's configured addresses that it has not got.
    #[serde(default)]
    pub missing_addresses: Vec<IpAddr>,
    /// Whether Corosync can change its key while it runs.
    #[serde(default)]
    pub reloads_key: bool,
    /// Whether a rotation of the keys has not finished.
    #[serde(default)]
    pub rotating: bool,
    /// Whether a change of the witness has not finished.
    #[serde(default)]
    pub changing_witness: bool,
    /// The text in the mark of a restore that has not finished.
    #[serde(default)]
    pub restoring: Option<String>,
    /// Whether the node's configuration file is the same, except for addresses of the nodes.
    #[serde(default)]
    pub only_addresses_differ: bool,
    /// The address under which the node is a member.
    #[serde(default)]
    pub member_address: Option<IpAddr>,
    /// The change of addresses that has not finished.
    #[serde(default)]
    pub readdressing: Option<Readdressing>,
    /// The addresses of the control plane's nodes, as far as this one knows.
    #[serde(default)]
    pub members: Vec<IpAddr>,
    /// A digest of the certificate that all members of one Kubernetes cluster have.
    #[serde(default)]
    pub cluster_certificate: Option<String>,
    /// Whether the copy of the volume has older databases. Only `init` asks, by a task of its own.
    #[serde(skip)]
    pub leftover: bool,
    /// The revision of the snap.
    #[serde(default)]
    pub revision: Option<String>,
    /// The certificate authorities whose key the cluster has not got.
    #[serde(default)]
    pub external_authorities: Vec<String>,
}

impl NodeState {
    /// Fails if the control plane has a third node, which no command can stop or ask.
    pub fn require_two_members(&self, config: &Config) -> Result<(), String> {
        if self.members.len() <= 2 {
            return Ok(());
        }
        let distribution = config.k8s.distribution;
        Err(format!(
            "the control plane has {} nodes, and two-node-ha knows two: `{}` lists them, and `{} remove-node` removes one",
            self.members.len(),
            distribution.members,
            distribution.snap
        ))
    }

    /// Whether both are members, of different Kubernetes clusters.
    pub fn is_in_another_cluster_than(&self, other: &Self) -> bool {
        let both = self
            .cluster_certificate
            .as_ref()
            .zip(other.cluster_certificate.as_ref());
        self.member && other.member && both.is_some_and(|(own, theirs)| own != theirs)
    }
}

/// The state of Pacemaker on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cluster {
    /// Pacemaker does not run, or not with both nodes.
    Apart,
    /// Both nodes are cluster members, and Pacemaker has none of this project's resources.
    Joined,
    /// Pacemaker has the resources.
    Loaded,
}

/// A member of a Kubernetes cluster on which nothing is set up yet.
#[cfg(test)]
pub fn fresh(node: &str, voter: bool) -> NodeState {
    NodeState {
        node: node.into(),
        lacks: Vec::new(),
        configuration: Configuration::Same,
        files: vec!["/etc/drbd.d/r0.res".into()],
        voter: Some(voter),
        moved: false,
        cluster: Cluster::Apart,
        backing: None,
        free: 1 << 40,
        sector: None,
        key: None,
        secret: None,
        asks: false,
        member: true,
        snap: Some("v1.35.1".into()),
        missing_addresses: Vec::new(),
        reloads_key: true,
        rotating: false,
        changing_witness: false,
        restoring: None,
        only_addresses_differ: false,
        member_address: None,
        readdressing: None,
        members: Vec::new(),
        leftover: false,
        cluster_certificate: None,
        revision: Some("4321".into()),
        external_authorities: Vec::new(),
    }
}
