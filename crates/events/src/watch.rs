//! Wakes the agent when an event arrives.

use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::{Path, PathBuf};

use inotify::{Inotify, WatchMask};

use two_node_ha_disk::io_error;

use crate::store::{Error, SUFFIX};

/// Watches the directory of the event files. The watcher's file descriptor ([`AsFd`]) becomes readable when an event
/// has arrived; the owner polls it with its other descriptors.
#[derive(Debug)]
pub struct Watcher {
    inotify: Inotify,
    dir: PathBuf,
}

impl Watcher {
    /// Watches a directory, which is created if it is missing. Existing events do not make the descriptor readable:
    /// take them once, *after* this call.
    ///
    /// # Errors
    ///
    /// If a system call fails.
    pub fn new(dir: &Path) -> Result<Self, Error> {
        crate::store::create(dir)?;
        let watch = || -> io::Result<Inotify> {
            let inotify = Inotify::init()?;
            // A file arrives by rename or, if it must not replace another one, by link: never half written. Removing a
            // file does not make the descriptor readable.
            let mask = WatchMask::MOVED_TO
                | WatchMask::CREATE
                | WatchMask::MOVE_SELF
                | WatchMask::DELETE_SELF
                | WatchMask::ONLYDIR;
            inotify.watches().add(dir, mask)?;
            Ok(inotify)
        };
        let inotify = watch().map_err(io_error("watch", dir))?;
        Ok(Self {
            inotify,
            dir: dir.to_owned(),
        })
    }

    /// Reads the pending notifications without blocking. Returns whether an event has arrived;
    /// [`take_all`](crate::take_all) reads it.
    ///
    /// # Errors
    ///
    /// If a system call fails, or if the directory was removed or moved. Then there are no further notifications, and a
    /// new watcher is needed.
    pub fn drain(&mut self) -> Result<bool, Error> {
        let mut buffer = [0; 4096];
        let mut woken = false;
        let failed = |error| Error::from(io_error("watch", &self.dir)(error));
        loop {
            match self.inotify.read_events(&mut buffer) {
                Ok(events) => {
                    for event in events {
                        let gone = inotify::EventMask::IGNORED
                            | inotify::EventMask::MOVE_SELF
                            | inotify::EventMask::DELETE_SELF;
                        if event.mask.intersects(gone) {
                            return Err(failed(io::ErrorKind::NotFound.into()));
                        }
                        // Ignore the temporary file to which each event is first written.
                        woken |= event
                            .name
                            .is_some_and(|name| name.to_string_lossy().ends_with(SUFFIX));
                    }
                }
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => return Ok(woken),
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) => return Err(failed(e)),
            }
        }
    }
}

impl AsFd for Watcher {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.inotify.as_fd()
    }
}
