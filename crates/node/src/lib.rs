//! The paths that this project uses on a node. Those needed to validate a configuration are defined in the crate
//! `config`.

pub mod boot;
pub mod clock;
pub mod database;
mod paths;

pub use paths::{
    ETCD_ENVIRONMENT, EVENTS, EVIDENCE, FORWARDER_UNIT, JOURNAL, PAUSED, PEER_LOG, Paths,
    RESTORING, ROOT_VARIABLE, RUN, TOKEN,
};

/// The arguments of `two-node-ha forwarder` on this node; `None` if they need the nodes' addresses (etcd) and the local
/// node is unknown.
#[must_use]
pub fn forwarder_arguments(config: &two_node_ha_config::Config) -> Option<Vec<String>> {
    let store = &config.k8s.distribution.datastore;
    if let Some(name) = store.socket {
        let socket = Paths::rooted("/".into())
            .state_directory(config, store.database)
            .join(name);
        return Some(vec![
            "hold".into(),
            format!("--socket={}", socket.display()),
        ]);
    }
    Some(vec![
        "run".into(),
        format!("--port={}", config.k8s.etcd_port),
        format!("--local={}", config.this_node()?.address),
        format!("--peer={}", config.peer_node()?.address),
    ])
}

/// The failover unit, by which Pacemaker starts and stops the voter.
pub const FAILOVER_UNIT: &str = "two-node-ha-k8s-failover.service";

/// The unit that ends this node's pods, before anything else stops at a shutdown.
pub const DRAIN_UNIT: &str = "two-node-ha-drain.service";
/// The unit that ends the remaining containers at a shutdown, and tells the peer.
pub const HALT_UNIT: &str = "two-node-ha-halt.service";
/// The unit that holds Corosync and the agent back at a boot, while the peer is taking over.
pub const RETURN_UNIT: &str = "two-node-ha-return.service";
/// The unit that hands this node's vote to the peer when Corosync stops.
pub const VOTE_UNIT: &str = "two-node-ha-vote.service";

/// The directory of all claims, on a storage that is mounted here.
#[must_use]
pub fn claims_root(mount_point: &std::path::Path) -> std::path::PathBuf {
    mount_point.join("claims")
}

/// What the pods get of the claim with this volume.
#[must_use]
pub fn claim_data(mount_point: &std::path::Path, volume: &str) -> std::path::PathBuf {
    claims_root(mount_point).join(volume).join("data")
}
