//! The records of a node and of the volume, as plain values with a version: the epoch, the journal, the trust in the
//! copies, and a split brain's resolution. Other crates read and write the files.

mod epoch;
mod journal;
mod journal_v1;
mod resolution;
mod stray_entries;
mod trust;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub use epoch::{Epoch, Phase};
pub use journal::{InProgress, Journal, VolumeOwner};
pub use resolution::{CopyMade, Resolution};
pub use stray_entries::StrayEntries;
pub use trust::{Doubt, Trust, Verified};

/// The time of a record, in seconds since 1970. A number from the peer or from a damaged file may be too large for a
/// clock, and gives 1970.
#[must_use]
pub fn time(seconds: u64) -> SystemTime {
    UNIX_EPOCH
        .checked_add(Duration::from_secs(seconds))
        .unwrap_or(UNIX_EPOCH)
}
