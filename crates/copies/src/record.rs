//! The record that is stored beside each copy.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use two_node_ha_versioned::Versioned;

use crate::metadata::Generation;

/// Format version of [`Record`]. New fields do not raise it. A copy with a newer record is listed as damaged, with the
/// remedy.
pub const VERSION: u32 = 1;

/// Why a copy was made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CopyReason {
    /// A resync is about to overwrite the data. Only these copies are removed automatically.
    BeforeResync,
    /// This node's side of a split brain is about to be discarded.
    SplitBrain,
    /// Another copy is about to be restored.
    BeforeRestore,
    /// The administrator has requested the copy.
    Asked,
}

impl CopyReason {
    /// The reason as text.
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Self::BeforeResync => "before a resync",
            Self::SplitBrain => "split brain",
            Self::BeforeRestore => "before a restore",
            Self::Asked => "asked for",
        }
    }
}

/// How a copy was made.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Method {
    /// `FICLONE`: the copy shares its blocks with the backing file until they change.
    Reflink,
    /// A snapshot of the logical volume.
    LvmSnapshot,
    /// All blocks were read, and those that are not zero were written.
    Sparse,
}

impl Method {
    /// The method as text.
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Self::Reflink => "reflink",
            Self::LvmSnapshot => "LVM snapshot",
            Self::Sparse => "sparse copy",
        }
    }
}

/// The description of a copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// [`VERSION`] of the program that has written the record.
    pub format: u32,
    /// The DRBD resource.
    pub resource: String,
    /// When the copy was begun, in seconds since 1970.
    pub time: u64,
    /// The start time as text, in UTC.
    pub made: String,
    /// Why the copy was made.
    pub why: CopyReason,
    /// How the copy was made.
    pub method: Method,
    /// The path of the backing data.
    pub backing: PathBuf,
    /// Size of the backing data in bytes.
    pub size: u64,
    /// DRBD's name of the disk state just before the copy, if it could be read.
    #[serde(default)]
    pub disk_state: Option<String>,
    /// Whether DRBD considered the data consistent: false after an unfinished resync or `invalidate`, `None` if
    /// unknown.
    #[serde(default)]
    pub consistent: Option<bool>,
    /// DRBD's generation identifiers, as they were on the disk.
    #[serde(default)]
    pub generation: Option<Generation>,
    /// The snapshot as `VG/LV`, for [`Method::LvmSnapshot`].
    #[serde(default)]
    pub snapshot: Option<String>,
    /// [`Digest`](crate::Digest) of the data, for [`Method::Sparse`].
    #[serde(default)]
    pub checksum: Option<String>,
    /// How long the copy took, in milliseconds.
    #[serde(default)]
    pub took_ms: u64,
}

impl Versioned for Record {
    const VERSION: u32 = VERSION;
}
