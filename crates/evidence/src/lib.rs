//! The evidence of a split brain: one file for each call of the `split-brain` and `initial-split-brain` handlers.
//!
//! The handler writes everything that is known without a lock of DRBD's ([`Evidence`]). The agent adds both nodes'
//! reports right afterwards ([`Evidence::sides`]) and later, how the split brain was resolved. A file is replaced as a
//! whole, is on the disk when the writer continues, and is private: it names hosts, and decides which writes are
//! discarded.
//!
//! The directory (`/var/lib/two-node-ha/evidence`, 0700) has the files `TIME-PID-HANDLER.json`, 0600: microseconds
//! since 1970, the handler's process, its name. Sorted by name, they are in the order of their time. A link that flaps
//! causes a split brain at each handshake, so the number of files is limited ([`KEEP`]). Pruning keeps the newest
//! files, plus the oldest unresolved one, which shows the earliest state.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Deserializer, Serialize};
use thiserror::Error;
use two_node_ha_disk::list_if_there;
use two_node_ha_disk::{self as disk, atomic};
use two_node_ha_disk::{FileError, io_error};
use two_node_ha_drbd::{Handler, State};
use two_node_ha_planner::printable::Printable;
use two_node_ha_planner::record::Journal;
use two_node_ha_planner::split_brain::Side;
use two_node_ha_versioned::{Unreadable, Versioned};

/// Version of [`Evidence`]'s format. Fields may be added without raising it. A newer file stays in its place and is
/// skipped; reading it by name reports that an upgrade is needed.
pub const VERSION: u32 = 1;

/// The number of files that are kept.
pub const KEEP: usize = 32;

/// Maximum number of bytes read from a file. Most of a file is the checksums of both nodes' raft log entries.
pub const SIZE_LIMIT: u64 = 4 * 1024 * 1024;

const SUFFIX: &str = ".json";

/// The evidence of one call of the handler, and the result of the split brain.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Evidence {
    /// The writer's [`VERSION`].
    pub format: u32,
    /// [`Handler::SplitBrain`] or [`Handler::InitialSplitBrain`].
    pub handler: Handler,
    /// When the handler was called, in microseconds since 1970.
    pub time: u64,
    /// This node's host name.
    #[serde(default)]
    pub host: String,
    /// DRBD's resource, if it is known.
    #[serde(default)]
    pub resource: Option<String>,
    /// The peer's host name or address, if either is known.
    #[serde(default)]
    pub peer: Option<String>,
    /// The minors concerned.
    #[serde(default)]
    pub minors: Vec<u32>,
    /// The `DRBD_*` variables as they were passed.
    #[serde(default)]
    pub env: BTreeMap<String, String>,
    /// DRBD's state during the call.
    #[serde(default)]
    pub drbd: Option<State>,
    /// The content of `/proc/drbd`, which gives extra detail on DRBD 8.4.
    #[serde(default)]
    pub proc_drbd: Option<String>,
    /// This node's `journal.json`: the highest epoch that it knows, and the epoch and the owner that were last seen on
    /// its volume. (A handler must not read the volume itself: its I/O may be suspended until the handler has
    /// answered.)
    #[serde(default)]
    pub journal: Option<AgentValue<Journal>>,
    /// The parts that could not be read, and why.
    #[serde(default)]
    pub problems: Vec<String>,
    /// The reports of both nodes' agents afterwards. If several files belong to one split brain, the newest has the
    /// reports, and the others have an empty list.
    #[serde(default, deserialize_with = "read_sides")]
    pub sides: Option<AgentValue<Vec<Side>>>,
    /// How the split brain was resolved, as text; `None` while it is not.
    #[serde(default)]
    pub resolved: Option<String>,
}

impl Versioned for Evidence {
    const VERSION: u32 = VERSION;
}

/// A value in one of the agent's formats. A value in an unknown format is still evidence, and is preserved when the
/// file is updated.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum AgentValue<T> {
    /// The format is known.
    Known(T),
    /// The format is unknown.
    Unknown(serde_json::Value),
}

/// Deserializes both nodes' reports and escapes unprintable text. One report came from the peer, and an older version
/// may have stored it unescaped.
fn read_sides<'de, D: Deserializer<'de>>(
    from: D,
) -> Result<Option<AgentValue<Vec<Side>>>, D::Error> {
    let said = Option::<Printable<AgentValue<Vec<Side>>>>::deserialize(from)?;
    Ok(said.map(|Printable(sides)| sides))
}

impl<T> AgentValue<T> {
    /// The value, if its format is known.
    #[must_use]
    pub fn known(self) -> Option<T> {
        match self {
            Self::Known(known) => Some(known),
            Self::Unknown(_) => None,
        }
    }
}

impl AgentValue<Journal> {
    /// Parses the agent's `journal.json`; returns the value and any parse error.
    #[must_use]
    pub fn journal(text: &[u8]) -> (Option<Self>, Option<Unreadable>) {
        match Journal::from_json(text) {
            Ok(journal) => (Some(Self::Known(journal)), None),
            Err(why) => {
                let as_it_is = serde_json::from_slice(text).ok();
                (as_it_is.map(Self::Unknown), Some(why))
            }
        }
    }
}

impl Evidence {
    /// Creates empty evidence for a handler call at `time`, in microseconds since 1970.
    #[must_use]
    pub fn new(handler: Handler, time: u64) -> Self {
        Self {
            format: VERSION,
            handler,
            time,
            host: String::new(),
            resource: None,
            peer: None,
            minors: Vec::new(),
            env: BTreeMap::new(),
            drbd: None,
            proc_drbd: None,
            journal: None,
            problems: Vec::new(),
            sides: None,
            resolved: None,
        }
    }
}

/// Why a file could not be written or read.
#[derive(Debug, Error)]
pub enum Error {
    /// An operation of the system failed.
    #[error(transparent)]
    Io(#[from] FileError),
    /// The file is not an evidence file, or is from a newer version.
    #[error("{} cannot be read as evidence: {why}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The reason why the file is unreadable.
        why: String,
    },
}

/// Writes new evidence, and removes the files beyond [`KEEP`]. The file is on the disk when this returns. The directory
/// is created if it is missing.
///
/// # Errors
///
/// If a system call fails.
pub fn write(dir: &Path, evidence: &Evidence) -> Result<PathBuf, Error> {
    disk::private_directory(dir).map_err(io_error("create the directory", dir))?;
    let plain = |c: &char| c.is_ascii_alphanumeric() || *c == '-';
    let handler = evidence.handler.as_str().chars();
    let handler: String = handler.filter(plain).take(64).collect();
    let name = format!(
        "{:020}-{:010}-{handler}{SUFFIX}",
        evidence.time,
        std::process::id()
    );
    let path = dir.join(name);
    replace(&path, evidence)?;
    prune(dir);
    Ok(path)
}

/// Replaces a file as a whole.
///
/// # Errors
///
/// If a system call fails; the old file is then still whole.
pub fn replace(path: &Path, evidence: &Evidence) -> Result<(), Error> {
    let mut content =
        serde_json::to_vec(evidence).map_err(|e| io_error("write", path)(e.into()))?;
    content.push(b'\n');
    Ok(atomic::replace(path, &content).map_err(io_error("write", path))?)
}

/// Reads, modifies and rewrites a file under a process-wide lock. Two agent threads can race here: one adds both nodes'
/// reports, which take a minute to collect, and the other records how the split brain was resolved.
///
/// # Errors
///
/// As for [`read`] and [`replace`].
pub fn update(path: &Path, change: impl FnOnce(&mut Evidence)) -> Result<(), Error> {
    static ONE: Mutex<()> = Mutex::new(());
    let _one = ONE.lock().unwrap_or_else(PoisonError::into_inner);
    let mut evidence = read(path)?;
    change(&mut evidence);
    replace(path, &evidence)
}

/// All files, the oldest first. A missing directory means that there are none.
///
/// # Errors
///
/// If the directory cannot be listed.
pub fn list(dir: &Path) -> Result<Vec<PathBuf>, Error> {
    let mut paths = Vec::new();
    for entry in list_if_there(dir).map_err(io_error("list", dir))? {
        let name = entry.file_name();
        let name = name.to_string_lossy();
        if name.ends_with(SUFFIX) {
            paths.push(entry.path());
        }
    }
    paths.sort_unstable();
    Ok(paths)
}

/// Reads one file.
///
/// # Errors
///
/// If a system call fails, or if the file is not in an evidence format that this version supports.
pub fn read(path: &Path) -> Result<Evidence, Error> {
    let mut content = Vec::new();
    File::open(path)
        .and_then(|file| file.take(SIZE_LIMIT).read_to_end(&mut content))
        .map_err(io_error("read", path))?;
    Evidence::from_json(&content).map_err(|why| Error::Unreadable {
        path: path.to_owned(),
        why: why.clause(),
    })
}

/// All readable evidence of unresolved split brains, the oldest first.
///
/// # Errors
///
/// If the directory cannot be listed.
pub fn unresolved(dir: &Path) -> Result<Vec<(PathBuf, Evidence)>, Error> {
    Ok(list(dir)?
        .into_iter()
        .filter_map(|path| Some((read(&path).ok()?, path)))
        .filter(|(evidence, _)| evidence.resolved.is_none())
        .map(|(evidence, path)| (path, evidence))
        .collect())
}

/// Removes the files beyond [`KEEP`]. A failure is ignored: the removal is tried again the next time.
fn prune(dir: &Path) {
    let Ok(paths) = list(dir) else {
        return;
    };
    let mut over = paths.len().saturating_sub(KEEP);
    // The first unresolved file has the earliest state of the split brain.
    let first = paths
        .iter()
        .find(|path| read(path).is_ok_and(|evidence| evidence.resolved.is_none()));
    for path in &paths {
        if over == 0 {
            break;
        }
        if Some(path) != first {
            let _ = fs::remove_file(path);
            over -= 1;
        }
    }
}
