//! A database with the same members and certificates, and a log that has nothing but those members.

use std::path::Path;

use two_node_ha_dqlite::recovery::sole_voter;
use two_node_ha_dqlite::{NodeInfo, Server, begin_log, read_cluster};
use two_node_ha_host::store::Record as _;
use two_node_ha_node::database::raft_directory;
use two_node_ha_planner::Database;
use two_node_ha_planner::record::Epoch;

use super::identity::{copy_identity_files, replace_cluster, replace_info};
use crate::effect::{Error, StepContext};

impl StepContext<'_> {
    pub(super) fn create_empty_log(&self, database: Database, to: &Path) -> Result<(), Error> {
        let (volume, spare) = (
            self.paths.on_volume(self.config, database),
            self.paths.spare(database),
        );
        // What is whole on the volume is the newer.
        copy_identity_files(&spare, to)?;
        if volume.is_dir() {
            copy_identity_files(&volume, to)?;
        }
        let listed = |state: &Path| {
            read_cluster(&raft_directory(database, state))
                .ok()?
                .filter(|all| all.len() > 1)
        };
        let members = listed(&volume).or_else(|| listed(&spare)).ok_or_else(|| {
            Error::guard(format!(
                "neither {} nor {} has a cluster.yaml with both nodes: copy that of the other node",
                volume.display(),
                spare.display()
            ))
        })?;
        let members: Vec<_> = members
            .into_iter()
            .map(|NodeInfo { id, address, role }| Server { id, address, role })
            .collect();
        let (me, raft) = (self.identity(database)?, raft_directory(database, to));
        let members = sole_voter(&members, &me)?;
        replace_info(&raft, &me)?;
        replace_cluster(
            &raft,
            &members.iter().map(NodeInfo::from).collect::<Vec<_>>(),
        )?;
        begin_log(&raft, &members).map_err(Error::io("writing a log to", &raft))
    }

    /// Afterwards the next voter recovers whatever is in the directory, and expects this node as its voter.
    pub(super) fn forget_log(&self, database: Database, epoch: &mut Epoch) -> Result<(), Error> {
        self.end_attempt(database, epoch.epoch)?;
        self.remove_recovered(database, epoch)?;
        epoch.mark_pending(database);
        epoch.carries.insert(database, self.node.name.clone());
        epoch.confirmed.remove(&database);
        epoch.stray.remove(&database);
        Ok(epoch.write(&self.paths.epoch(self.config))?)
    }
}
