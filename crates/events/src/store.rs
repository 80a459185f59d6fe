//! Writes and takes the event files.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, SystemTime};

use thiserror::Error;
use two_node_ha_disk::list_if_there;
use two_node_ha_disk::{self as disk, atomic};
use two_node_ha_disk::{FileError, io_error};
use two_node_ha_versioned::Versioned;

use crate::event::Event;

/// Maximum size of an event in bytes. The environment of a handler has a few hundred.
pub const SIZE_LIMIT: usize = 64 * 1024;

/// The subdirectory of the event directory to which unreadable files are moved.
pub const UNREADABLE: &str = "unreadable";

/// Maximum number of queued events per handler; the oldest are dropped first. While the agent is down, every connection
/// attempt by the peer adds events, and the agent needs only the newest.
const EACH_LIMIT: usize = 256;

/// Maximum number of unreadable files; the oldest are removed first.
const UNREADABLE_LIMIT: usize = 64;

/// A file that is older than this and still unfinished was left by a killed writer: every handler's deadline is far
/// shorter.
const STALE: Duration = Duration::from_secs(60 * 60);

pub(crate) const SUFFIX: &str = ".json";

/// Why an event could not be written or taken.
#[derive(Debug, Error)]
pub enum Error {
    /// An operation of the system failed.
    #[error(transparent)]
    Io(#[from] FileError),
    /// The event is larger than [`SIZE_LIMIT`], even without its environment.
    #[error("the event of `{handler}` has {size} bytes, more than {SIZE_LIMIT}")]
    TooLarge {
        /// The handler.
        handler: String,
        /// The event's size in bytes.
        size: usize,
    },
}

/// Writes an event for the agent. The event is durable when this returns. The directory is created if it is missing.
///
/// # Errors
///
/// If a system call fails, or if the event is larger than [`SIZE_LIMIT`] even without its environment (an environment
/// that is too large is left out).
pub fn write(dir: &Path, event: &Event) -> Result<PathBuf, Error> {
    create(dir)?;
    let content = serialise(event)?;
    // Ignore a failure: exceeding the limit is better than losing this event.
    let _ = make_room(dir, &handler(event));
    // Never overwrite an existing file. Names can collide if the clock was set back and a process id was reused.
    Ok(atomic::create(|| dir.join(name(event)), &content)
        .map_err(io_error("write an event to", dir))?)
}

/// Removes the unfinished files of hooks that were killed.
pub fn clear_unfinished(dir: &Path) -> Result<(), Error> {
    let lives = |pid: &str| {
        Path::new("/proc")
            .join(pid.trim_start_matches('0'))
            .exists()
    };
    Ok(atomic::clear_unfinished(dir, |name| {
        name.split('-').nth(1).is_some_and(|pid| !lives(pid))
    })
    .map_err(io_error("list", dir))?)
}

/// The file's name, `TIME-PID-SEQ-NAME.json`, which is different at each call.
fn name(event: &Event) -> String {
    static SEQUENCE: AtomicU32 = AtomicU32::new(0);
    let sequence = SEQUENCE.fetch_add(1, Ordering::Relaxed);
    format!(
        "{:020}-{:010}-{sequence:06}-{}{SUFFIX}",
        event.time,
        std::process::id(),
        handler(event)
    )
}

/// The handler's name as part of a file's name.
fn handler(event: &Event) -> String {
    let plain = |c: &char| c.is_ascii_alphanumeric() || *c == '-';
    let name = event.handler.as_str().chars();
    name.filter(plain).take(64).collect()
}

/// Removes the oldest events of this handler, so that there is room for another one.
fn make_room(dir: &Path, handler: &str) -> io::Result<()> {
    let mut same = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name();
        let name = name.to_str().and_then(|name| name.strip_suffix(SUFFIX));
        if name.and_then(|name| name.splitn(4, '-').nth(3)) == Some(handler) {
            same.push(entry.path());
        }
    }
    same.sort_unstable();
    let many = (same.len() + 1).saturating_sub(EACH_LIMIT);
    same.iter().take(many).try_for_each(fs::remove_file)
}

fn serialise(event: &Event) -> Result<Vec<u8>, Error> {
    let bytes = |event: &Event| {
        // All values are plain strings and numbers, so this cannot fail.
        let mut bytes = serde_json::to_vec(event).unwrap_or_default();
        bytes.push(b'\n');
        bytes
    };
    let whole = bytes(event);
    if whole.len() <= SIZE_LIMIT {
        return Ok(whole);
    }
    let bare = bytes(&Event {
        env: Default::default(),
        ..event.clone()
    });
    if bare.len() <= SIZE_LIMIT {
        return Ok(bare);
    }
    Err(Error::TooLarge {
        handler: event.handler.to_string(),
        size: bare.len(),
    })
}

pub(crate) fn create(dir: &Path) -> Result<(), Error> {
    Ok(disk::private_directory(dir).map_err(io_error("create the directory", dir))?)
}

/// The waiting events.
#[derive(Debug, Default)]
pub struct PendingEvents {
    /// The events, the oldest first. Each stays on the disk until it is acknowledged.
    pub events: Vec<Pending>,
    /// Files that could not be read, their current paths, and the reasons.
    pub unreadable: Vec<(PathBuf, String)>,
}

/// An event that waits to be processed.
#[derive(Debug)]
pub struct Pending {
    /// The event.
    pub event: Event,
    path: PathBuf,
}

impl Pending {
    /// The file that has the event.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Removes the event after its action is done. Succeeds if the file is already gone.
    pub fn ack(self) -> Result<(), Error> {
        match fs::remove_file(&self.path) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => {
                Err(io_error("remove the processed event", &self.path)(e).into())
            }
            _ => Ok(()),
        }
    }
}

/// Reads all waiting events, the oldest first. An unreadable file is moved to `unreadable/` and reported; the others
/// are still read. A missing directory means that there are no events.
///
/// # Errors
///
/// If the directory cannot be listed.
pub fn take_all(dir: &Path) -> Result<PendingEvents, Error> {
    let mut taken = PendingEvents::default();
    let mut paths = Vec::new();
    for entry in list_if_there(dir).map_err(io_error("list", dir))? {
        let name = entry.file_name();
        let name = name.to_string_lossy();
        if atomic::final_name(&name).is_some() {
            remove_stale(&entry.path());
        } else if name.ends_with(SUFFIX) {
            paths.push(entry.path());
        }
    }
    // The names begin with the time, in a fixed width.
    paths.sort_unstable();
    for path in paths {
        match read(&path) {
            Ok(event) => taken.events.push(Pending { event, path }),
            // Another reader has acknowledged it meanwhile.
            Err(Unreadable::Gone) => {}
            Err(Unreadable::Because(why)) => {
                // A file that cannot be moved stays, and is reported again the next time.
                let kept = set_aside(dir, &path).unwrap_or(path);
                taken.unreadable.push((kept, why));
            }
        }
    }
    Ok(taken)
}

enum Unreadable {
    Gone,
    Because(String),
}

fn read(path: &Path) -> Result<Event, Unreadable> {
    let mut content = Vec::new();
    // Only regular files are events: a FIFO, for instance, would block the agent.
    match fs::symlink_metadata(path) {
        Ok(meta) if meta.is_file() => {}
        Ok(_) => return Err(Unreadable::Because("it is not a regular file".to_owned())),
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Err(Unreadable::Gone),
        Err(e) => return Err(Unreadable::Because(e.to_string())),
    }
    match File::open(path)
        .and_then(|file| file.take(SIZE_LIMIT as u64 + 1).read_to_end(&mut content))
    {
        Ok(_) => {}
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Err(Unreadable::Gone),
        Err(e) => return Err(Unreadable::Because(e.to_string())),
    }
    if content.len() > SIZE_LIMIT {
        return Err(Unreadable::Because(format!(
            "it is larger than {SIZE_LIMIT} bytes"
        )));
    }
    Event::from_json(&content).map_err(|why| Unreadable::Because(why.clause()))
}

fn set_aside(dir: &Path, path: &Path) -> io::Result<PathBuf> {
    let unreadable = dir.join(UNREADABLE);
    disk::private_directory(&unreadable)?;
    let name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?;
    let kept = unreadable.join(name);
    disk::rename(path, &kept)?;
    let mut all = Vec::new();
    for entry in fs::read_dir(&unreadable)? {
        all.push(entry?.path());
    }
    all.sort_unstable();
    for oldest in all.iter().take(all.len().saturating_sub(UNREADABLE_LIMIT)) {
        let _ = fs::remove_file(oldest);
    }
    Ok(kept)
}

/// Removes a temporary file older than [`STALE`]. Errors are ignored, because the next scan retries.
fn remove_stale(path: &Path) {
    let age = fs::symlink_metadata(path)
        .and_then(|meta| meta.modified())
        .ok()
        .and_then(|modified| SystemTime::now().duration_since(modified).ok());
    if age.is_some_and(|age| age > STALE) {
        let _ = fs::remove_file(path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use two_node_ha_drbd::Handler;

    #[test]
    fn a_handler_that_is_called_without_end_leaves_so_many_events_and_takes_none_of_another() {
        let dir = tempfile::tempdir().unwrap();
        let event = |handler, time| Event {
            time,
            ..Event::new(handler)
        };
        write(dir.path(), &event(Handler::SplitBrain, 1)).unwrap();
        let many = EACH_LIMIT as u64 + 5;
        for time in 2..2 + many {
            write(dir.path(), &event(Handler::InitialSplitBrain, time)).unwrap();
        }
        let events = take_all(dir.path()).unwrap().events;
        assert_eq!(events.len(), 1 + EACH_LIMIT);
        assert_eq!(events[0].event.handler, Handler::SplitBrain);
        // The oldest events of the other handler are gone.
        assert_eq!(events[1].event.time, 2 + 5);
        assert_eq!(events.last().unwrap().event.time, 1 + many);
    }
}
