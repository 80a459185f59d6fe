//! Housekeeping on the voter, after each successful read of its datastore.
//!
//! No takeover depends on it, and nothing waits for it. A failure is logged, and the next run tries again.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use two_node_ha_command::{Call, Runner, System, describe_error, succeed};
use two_node_ha_config::Config;
use two_node_ha_disk as disk;
use two_node_ha_disk::tree;
use two_node_ha_dqlite::{StaleSegment, StaleSegments};
use two_node_ha_host::store::copies_give_way;
use two_node_ha_node::Paths;
use two_node_ha_node::database::raft_directory;
use two_node_ha_pacemaker::query;
use two_node_ha_planner::Database;

use crate::observe::volume_access::VolumeAccess;

/// Timeout of Pacemaker's commands: the next read of the datastore waits for them.
const COMMAND: Duration = Duration::from_secs(10);

/// Prefix of the directories for leftover segments, in this project's private directory on the volume. The database's
/// name follows.
const LEFTOVER_PREFIX: &str = "left-behind-";

pub(super) struct Housekeeping {
    paths: Paths,
    config: Arc<Config>,
    node: String,
    segments: BTreeMap<Database, StaleSegments>,
    /// The value of `voter` (see `run`) for which the cleanup of move constraints last succeeded.
    without_move: Option<u64>,
}

impl Housekeeping {
    pub(super) fn new(paths: &Paths, config: &Arc<Config>, node: &str) -> Self {
        Self {
            paths: paths.clone(),
            config: Arc::clone(config),
            node: node.to_owned(),
            segments: BTreeMap::new(),
            without_move: None,
        }
    }

    /// Runs all tasks. `voter` counts how often this node has become the voter.
    pub(super) fn run(&mut self, voter: u64, volume: &VolumeAccess) {
        let Some(permit) = volume.permit() else {
            return;
        };
        copies_give_way::give_way(&self.paths, &self.config);
        for database in self.config.k8s.dqlite_databases() {
            if let Err(why) = self.set_aside_leftover_segments(database) {
                tracing::warn!("{why}");
            }
        }
        drop(permit);
        if self.without_move != Some(voter) {
            match end_move(&System::new(), &self.config, &self.node) {
                Ok(()) => self.without_move = Some(voter),
                Err(why) => {
                    tracing::debug!(why, "cannot determine whether a move has left a constraint")
                }
            }
        }
    }

    /// Moves stale segments out of raft's directory. dqlite leaves them behind when writes to the volume fail for a
    /// while, and would mistake them for the end of the log at its next start.
    fn set_aside_leftover_segments(&mut self, database: Database) -> Result<(), String> {
        let raft = raft_directory(database, &self.paths.on_volume(&self.config, database));
        let seen = self.segments.entry(database).or_default();
        let all = seen.find(&raft).map_err(|error| error.to_string())?;
        if all.is_empty() {
            return Ok(());
        }
        let private = self.paths.private_on_volume(&self.config);
        let kept = private.join(format!("{LEFTOVER_PREFIX}{database}"));
        set_aside(&raft, &all, &kept).map_err(|error| {
            format!(
                "dqlite has left {} in {} behind, would mistake it for the end of the log when it starts again, and \
                 it cannot be moved aside: {error}; see two-node-ha-runbook(7), \"The volume is mounted read-only\"",
                names(&all),
                raft.display()
            )
        })?;
        tracing::warn!(
            database = database.name(),
            kept = %kept.display(),
            "dqlite has left {} of {database} behind when a write to the volume was refused. A snapshot now \
             contains all its entries: it is kept in {}, out of the way of the next start",
            names(&all),
            kept.display()
        );
        Ok(())
    }
}

fn names(all: &[StaleSegment]) -> String {
    let names: Vec<_> = all.iter().map(|left| left.file.as_str()).collect();
    names.join(", ")
}

/// Empties `kept`, moves the segments that contain entries there from `raft`, and deletes the empty segments.
fn set_aside(raft: &Path, all: &[StaleSegment], kept: &Path) -> io::Result<()> {
    tree::remove_if_there(kept)?;
    disk::private_directory(kept)?;
    for StaleSegment { file, used } in all {
        let path = raft.join(file);
        match used {
            true => disk::rename(&path, &kept.join(file))?,
            false => disk::remove_file_if_there(&path)?,
        }
    }
    disk::sync_directory(raft)
}

/// Removes the constraint of a completed `two-node-ha move`. The command normally does that itself, but cannot if its
/// node loses power, and the leftover would steer failovers until it expires. A constraint without an expiry was set on
/// purpose, and stays.
fn end_move(runner: &dyn Runner, config: &Config, node: &str) -> Result<(), String> {
    let resource = &config.pacemaker.fs_resource;
    let left = query::manual_constraints(runner).map_err(|error| describe_error(&error))?;
    let Some(left) = left.iter().find(|one| one.moves(resource, node)) else {
        return Ok(());
    };
    let call = Call::new("crm_resource", COMMAND).args([
        "--clear",
        "--resource",
        resource,
        "--node",
        node,
    ]);
    succeed(runner, &call)?;
    tracing::info!(
        id = left.id,
        "removed the constraint of the move: the voter is here"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_planner::world;

    fn moved_to(node: &str, end: &str) -> Scripted {
        let cib = format!(
            "<constraints><rsc_location id=\"cli-prefer-fs_res\" rsc=\"fs_res\"><rule id=\"r\" \
             score=\"INFINITY\"><expression id=\"e\" attribute=\"#uname\" operation=\"eq\" value=\"{node}\"/>{end}\
             </rule></rsc_location></constraints>"
        );
        Scripted::new()
            .answer("cibadmin", 0, cib)
            .answer("crm_resource", 0, "")
    }

    #[test]
    fn the_constraint_of_a_move_goes_where_it_has_led_to_and_no_other_does() {
        const END: &str =
            "<date_expression id=\"d\" operation=\"lt\" end=\"2026-12-20 23:59:59Z\"/>";
        let config = world::config();
        assert_eq!(config.pacemaker.fs_resource, "fs_res");
        let here = moved_to("haone", END);
        end_move(&here, &config, "haone").unwrap();
        let calls = here.calls();
        assert_eq!(
            calls.last().unwrap(),
            "crm_resource --clear --resource fs_res --node haone"
        );
        for other in [moved_to("hatwo", END), moved_to("haone", "")] {
            end_move(&other, &config, "haone").unwrap();
            assert_eq!(other.calls().len(), 1);
        }
    }

    #[test]
    fn a_segment_that_dqlite_left_behind_is_out_of_its_way_and_kept() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        let config = Arc::new(world::config());
        let database = Database::K8sDqlite;
        let raft = raft_directory(database, &paths.on_volume(&config, database));
        let private = paths.private_on_volume(&config);
        for directory in [&raft, &private] {
            fs::create_dir_all(directory).unwrap();
        }
        let entry = (2, two_node_ha_dqlite::EntryType::Barrier, &[0_u8; 8][..]);
        let batch = two_node_ha_dqlite::encode_batch(&[entry]);
        fs::write(
            raft.join("open-7"),
            [&1_u64.to_le_bytes()[..], &batch].concat(),
        )
        .unwrap();
        // One segment that cannot be read, and one that was allocated in advance.
        fs::write(raft.join("open-5"), "damaged from its first byte on").unwrap();
        fs::write(raft.join("open-6"), [0; 4096]).unwrap();
        for file in ["snapshot-2-90-1", "snapshot-2-90-1.meta", "81-85", "open-8"] {
            fs::write(raft.join(file), "x").unwrap();
        }
        let mut housekeeping = Housekeeping::new(&paths, &config, "haone");
        housekeeping.set_aside_leftover_segments(database).unwrap();
        fs::rename(raft.join("open-8"), raft.join("87-95")).unwrap();
        housekeeping.set_aside_leftover_segments(database).unwrap();
        let kept = private.join("left-behind-k8s-dqlite");
        for (file, is_kept) in [("open-5", true), ("open-6", false), ("open-7", true)] {
            assert!(!raft.join(file).exists(), "{file}");
            assert_eq!(kept.join(file).exists(), is_kept, "{file}");
        }
    }
}
