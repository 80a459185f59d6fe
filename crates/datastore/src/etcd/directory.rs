//! What a data directory of etcd contains, and the two marks that the agent leaves in one.

use std::io;
use std::path::Path;

use two_node_ha_disk::beneath;
use two_node_ha_planner::observation::Contents;

/// What has become of a node's own member. The mark is a file in its data directory, so that it goes with every copy of
/// that directory. etcd starts on a marked directory only on the volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mark {
    /// The member is the only one, and moves with the volume.
    Only,
    /// The member was removed from the cluster.
    Removed,
}

impl Mark {
    pub fn file(self) -> &'static str {
        match self {
            Self::Only => "two-node-ha-only-member",
            Self::Removed => "two-node-ha-removed-member",
        }
    }

    /// The mark in a data directory.
    pub fn of(directory: &Path) -> io::Result<Option<Self>> {
        for mark in [Self::Removed, Self::Only] {
            if directory.join(mark.file()).try_exists()? {
                return Ok(Some(mark));
            }
        }
        Ok(None)
    }
}

/// I6: only a directory with a log counts as a database. Without one etcd founds a new cluster, whatever else is there
/// (`bootstrap.go`, `haveWAL`).
pub fn contents(directory: &Path) -> Contents {
    let member = directory.join("member");
    let (log, snap) = (member.join("wal"), member.join("snap"));
    let database = snap.join("db");
    if let Some(link) = [directory, &member, &log, &snap, &database]
        .into_iter()
        .find(|path| beneath::is_link(path))
    {
        return Contents::Trap(format!(
            "{} is a link; a database needs a directory of its own",
            link.display()
        ));
    }
    let has_log = match log.read_dir() {
        Ok(entries) => entries
            .flatten()
            .any(|entry| entry.path().extension().is_some_and(|end| end == "wal")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => false,
        Err(error) => return Contents::Trap(format!("reading {}: {error}", log.display())),
    };
    match (has_log, database.is_file()) {
        (true, true) => Contents::Database,
        (false, false) => Contents::Missing,
        (true, false) => Contents::Trap(format!("{} is missing", database.display())),
        (false, true) => Contents::Trap(format!("{} has no log", log.display())),
    }
}

/// Whether a state directory is the real directory of a member as the snap has made it, without a mark.
pub fn is_own_member(state: &Path) -> bool {
    contents(state) == Contents::Database && matches!(Mark::of(state), Ok(None))
}
