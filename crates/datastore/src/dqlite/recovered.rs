//! The file that a recovery writes to the volume as its last change. If it exists, the database belongs to this node,
//! even if the epoch's record does not say so yet.

use std::path::PathBuf;

use two_node_ha_config::Config;
use two_node_ha_node::Paths;
use two_node_ha_planner::Database;

/// The members after the recovery.
pub fn members(paths: &Paths, config: &Config, epoch: u64, database: Database) -> PathBuf {
    let bundle = paths.volume_bundle(config, epoch);
    bundle.join(format!("{database}.cluster.yaml"))
}

/// The tarball for the peer, which an older version of the agent wrote instead: 9ec99dc always, dae1d40 with
/// `k8s.recovery = "k8sd"`. An upgraded agent finds it in the epoch that the older one has begun.
pub fn tarball(paths: &Paths, config: &Config, epoch: u64, database: Database) -> PathBuf {
    let bundle = paths.volume_bundle(config, epoch);
    bundle.join(format!("{database}.tar.gz"))
}

/// Whether one of the two files exists.
pub fn is_whole(paths: &Paths, config: &Config, epoch: u64, database: Database) -> bool {
    let made = [members, tarball].map(|of| of(paths, config, epoch, database));
    made.iter().any(|path| path.exists())
}
