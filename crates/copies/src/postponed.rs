//! A resync that waits for its protected copy while DRBD is disconnected.
//!
//! The primary's writes wait for `before-resync-target`. So that handler only asks the agent for the copy, and refuses the
//! resync, upon which DRBD disconnects. The agent makes the copy, leaves its result and connects. The handler's next call
//! takes that result. Without an agent, the handler makes the copy itself.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use two_node_ha_disk::effects::{self, Change};
use two_node_ha_disk::lock::{self, Kind, Lock};
use two_node_ha_disk::remove_file_if_there;

use crate::error::{Error, io_error};
use crate::store::take_lock;

/// Locked by the agent.
const OFFER: &str = "agent";
const WANTED: &str = "wanted";
/// Has the copy's name, or why there is none.
const RESULT: &str = "result";
const AT_ONCE: &str = "at-once";
/// How long that file counts: the resync that it was meant for may never come.
const EXEMPTION: Duration = Duration::from_secs(300);

/// When the copy before a resync is made, if one is needed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum When {
    /// In this call.
    Now,
    /// By the agent.
    Later,
    /// The agent has made the copy of this name, or says why it could not.
    Done(Result<String, String>),
}

/// The files between the handler and the agent.
#[derive(Debug, Clone)]
pub struct Postponed(PathBuf);

/// While this exists, resyncs are postponed.
#[derive(Debug)]
pub struct Offer {
    _lock: Lock,
}

impl Postponed {
    /// `run` is `/run/two-node-ha`.
    #[must_use]
    pub fn new(run: &Path) -> Self {
        Self(run.join("resync"))
    }

    /// Where the files are.
    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.0
    }

    /// Offers to make the copies. What an earlier agent has left is wanted again: nobody has watched the data since.
    pub fn offer(&self) -> Result<Offer, Error> {
        fs::create_dir_all(&self.0).map_err(io_error("create", &self.0))?;
        if self.has_result() {
            self.rename(RESULT, WANTED)?;
        }
        take_lock(self.0.join(OFFER), Duration::from_secs(10)).map(|lock| Offer { _lock: lock })
    }

    fn is_offered(&self) -> bool {
        lock::is_held(&self.0.join(OFFER), Kind::Flock).unwrap_or(false)
    }

    /// Whether an agent is making a copy, or is about to. No resync may begin then.
    #[must_use]
    pub fn is_under_way(&self) -> bool {
        self.0.join(WANTED).exists() && self.is_offered()
    }

    /// Whether the handler has yet to take the agent's result.
    #[must_use]
    pub fn has_result(&self) -> bool {
        self.0.join(RESULT).exists()
    }

    /// For the handler. A result counts for one call.
    #[must_use]
    pub fn take_turn(&self, may_postpone: bool) -> When {
        let result = fs::read(self.0.join(RESULT)).ok();
        let exempted = self
            .0
            .join(AT_ONCE)
            .metadata()
            .and_then(|file| file.modified());
        let is_urgent = exempted.is_ok_and(|at| at.elapsed().is_ok_and(|age| age < EXEMPTION));
        let _ = self.remove(AT_ONCE);
        if self.forget().is_err() || !self.is_offered() {
            return When::Now;
        }
        match result.and_then(|text| serde_json::from_slice(&text).ok()) {
            Some(result) => When::Done(result),
            None if may_postpone && !is_urgent => When::Later,
            None => When::Now,
        }
    }

    /// Asks the agent for a copy.
    pub fn ask(&self) -> Result<(), Error> {
        self.write(WANTED, b"")
    }

    /// Replaces the request by its result. Without one, the file only tells the next agent that DRBD is yet to be connected.
    pub fn answer(&self, result: Option<&Result<String, String>>) -> Result<(), Error> {
        self.write(WANTED, &serde_json::to_vec(&result).unwrap_or_default())?;
        self.rename(WANTED, RESULT)
    }

    /// Keeps the next resync from being postponed, for work that needs the connection.
    pub fn exempt_next(&self) -> Result<(), Error> {
        match self.write(AT_ONCE, b"") {
            Err(Error::Io(error)) if error.source.kind() == io::ErrorKind::NotFound => Ok(()),
            written => written,
        }
    }

    /// Removes the request and its result.
    fn forget(&self) -> Result<(), Error> {
        self.remove(WANTED).and(self.withdraw_result())
    }

    /// Removes a result that may no longer be true of the data.
    pub fn withdraw_result(&self) -> Result<(), Error> {
        self.remove(RESULT)
    }

    fn remove(&self, name: &str) -> Result<(), Error> {
        let path = self.0.join(name);
        remove_file_if_there(&path).map_err(io_error("remove", &path))
    }

    fn write(&self, name: &str, text: &[u8]) -> Result<(), Error> {
        let path = self.0.join(name);
        effects::apply(Change::Other("write", &path), || fs::write(&path, text))
            .map_err(io_error("write", &path))
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Error> {
        let from = self.0.join(from);
        effects::rename(&from, &self.0.join(to)).map_err(io_error("rename", &from))
    }
}
