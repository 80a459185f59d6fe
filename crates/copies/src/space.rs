//! Free space for copies.

use std::path::Path;

use nix::sys::statvfs::{Statvfs, statvfs};
use two_node_ha_config::format_size;

use crate::error::{Error, Refused, io_error};

/// Percentage of the file system that stays free. The kubelet begins to evict pods when 10 % of its own file system or
/// 15 % of the images' file system are left, and the backing file often shares one of them.
const RESERVE_PERCENT: u64 = 15;

/// Free space of a file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Space {
    /// Free bytes.
    pub free: u64,
    /// Bytes that must stay free for other users.
    pub reserve: u64,
}

impl Space {
    /// The free space of a path's file system.
    pub fn of(path: &Path) -> Result<Self, Error> {
        let stat = statvfs(path)
            .map_err(|errno| io_error("ask for the free space of", path)(errno.into()))?;
        Ok(Self::from(&stat))
    }

    /// Bytes that a copy may use.
    pub fn usable(self) -> u64 {
        self.free.saturating_sub(self.reserve)
    }

    /// The error for a copy that may need more space than there is.
    pub fn refusal(self, needed: u64, path: &Path, key: Option<&'static str>) -> Refused {
        Refused::Space {
            key,
            needed: format_size(round(needed)),
            free: format_size(round(self.usable())),
            reserve: format_size(round(self.reserve)),
            path: path.to_owned(),
        }
    }
}

impl From<&Statvfs> for Space {
    fn from(stat: &Statvfs) -> Self {
        let bytes = |blocks: u64| blocks.saturating_mul(stat.fragment_size());
        Self {
            free: bytes(stat.blocks_available()),
            reserve: bytes(stat.blocks()) / 100 * RESERVE_PERCENT,
        }
    }
}

/// Rounds down to whole mebibytes, if there are any, for messages.
pub fn round(bytes: u64) -> u64 {
    const MIB: u64 = 1 << 20;
    if bytes < MIB {
        bytes
    } else {
        bytes / MIB * MIB
    }
}

/// A size as text.
pub fn words(bytes: u64) -> String {
    format_size(round(bytes))
}
