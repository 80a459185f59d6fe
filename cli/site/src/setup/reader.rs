//! Which programs run with an earlier file than the one that `apply` has written.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use two_node_ha_disk::{atomic, remove_file_if_there};
use two_node_ha_node::Paths;

/// A program whose file has to be the same on both nodes before either reads it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reader {
    Corosync,
    Drbd,
}

impl fmt::Display for Reader {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Corosync => "Corosync",
            Self::Drbd => "DRBD",
        })
    }
}

impl Reader {
    /// The mark ends with the boot, at which the program reads its file anyway.
    fn locate_mark(self, paths: &Paths) -> PathBuf {
        paths.run().join(format!("unread-by-{self}").to_lowercase())
    }

    /// Those that run with an earlier file.
    pub fn list_unread(paths: &Paths) -> BTreeSet<Self> {
        [Self::Corosync, Self::Drbd]
            .into_iter()
            .filter(|reader| reader.locate_mark(paths).exists())
            .collect()
    }

    /// Call this before the file is written, so that an interruption loses no reload.
    pub fn mark_unread(self, paths: &Paths) -> Result<(), String> {
        let mark = self.locate_mark(paths);
        atomic::replace(&mark, b"").map_err(|error| format!("writing {}: {error}", mark.display()))
    }

    pub fn mark_read(self, paths: &Paths) -> Result<(), String> {
        let mark = self.locate_mark(paths);
        remove_file_if_there(&mark).map_err(|error| format!("removing {}: {error}", mark.display()))
    }
}
