//! Marks that keep a node from going on alone, although DRBD calls its copy UpToDate.
//!
//! - The target of a resync is UpToDate before the source's metadata stops calling it outdated. Until then the source
//!   asks no handler: not when it loses the link, and not when it boots alone.
//! - With a witness: while Pacemaker is stopped, no watchdog resets a node that is cut off. If DRBD has stayed up, the
//!   peer may have written on. So it may while this node was [not connected to the witness](crate::witness_connection).
//!
//! fence-peer claims nothing while there is a mark. The agent removes it once the peer has confirmed that both copies are
//! the same. The marks are in `/run`: after a boot, DRBD itself calls such a copy only Consistent.

use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, io, process};

use two_node_ha_disk::remove_file_if_there;

use crate::metadata::{Generation, calls_outdated};
use crate::source::Source;

/// Version 0.5.0 leaves this file among the marks, where it stays until the next boot.
const NO_MARK: &str = ".for-older-versions";

/// The directory of the marks. It is missing under an agent that would remove none.
#[derive(Debug, Clone)]
pub struct Unconfirmed(PathBuf);

/// The marks at one moment. Each has a name of its own, so a confirmation removes none that is newer than its question.
#[derive(Debug)]
pub struct Marks(Vec<PathBuf>);

impl Unconfirmed {
    /// `run` is `/run/two-node-ha`.
    #[must_use]
    pub fn new(run: &Path) -> Self {
        Self(run.join("unconfirmed"))
    }

    /// Where the marks are.
    #[must_use]
    pub fn directory(&self) -> &Path {
        &self.0
    }

    /// Has marks kept from now on.
    ///
    /// # Errors
    ///
    /// If the directory cannot be made.
    pub fn enable(&self) -> Result<(), String> {
        fs::create_dir_all(&self.0).map_err(|error| self.describe("creating", &error))
    }

    /// Adds a mark, if marks are kept. The cause is part of its name, for people.
    ///
    /// # Errors
    ///
    /// If the file cannot be made.
    pub fn mark(&self, cause: &str) -> Result<(), String> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let name = format!(
            "{cause}-{}-{}",
            now.unwrap_or_default().as_nanos(),
            process::id()
        );
        match fs::File::create(self.0.join(name)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(self.describe("writing to", &error))
            }
            Ok(_) | Err(_) => Ok(()),
        }
    }

    /// Lists the marks.
    ///
    /// # Errors
    ///
    /// If the directory cannot be read.
    pub fn list(&self) -> Result<Marks, String> {
        let all = fs::read_dir(&self.0).and_then(|all| all.map(|one| Ok(one?.path())).collect());
        match all {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(self.describe("reading", &error))
            }
            all => {
                let mut all: Vec<PathBuf> = all.unwrap_or_default();
                all.retain(|mark| !mark.ends_with(NO_MARK));
                Ok(Marks(all))
            }
        }
    }

    /// Whether there is a mark, or may be one.
    #[must_use]
    pub fn is_marked(&self) -> bool {
        !self.list().is_ok_and(|marks| marks.0.is_empty())
    }

    fn describe(&self, doing: &str, error: &io::Error) -> String {
        format!("{doing} {}: {error}", self.0.display())
    }
}

impl Marks {
    /// Removes these marks.
    ///
    /// # Errors
    ///
    /// If one stays.
    pub fn remove(self) -> Result<(), String> {
        self.0.iter().try_for_each(|mark| {
            remove_file_if_there(mark)
                .map_err(|error| format!("removing {}: {error}", mark.display()))
        })
    }
}

/// Whether the metadata on this backing file or device calls its own data current, and the peer's outdated. DRBD boots
/// such a copy as UpToDate. At most one node has that, unless a person has given up the other's writes.
#[must_use]
pub fn is_only_current_copy(backing: &Path, peer: u32) -> bool {
    let judge = |block: &[u8]| {
        let own = Generation::parse(block)?;
        Some(own.consistent && own.up_to_date && calls_outdated(block, peer)?)
    };
    Source::open(backing).is_ok_and(|source| source.metadata(judge) == Some(true))
}

/// Whether the metadata on this backing file or device has stopped calling the peer outdated, durably. DRBD shows the
/// end of a resync before it has written that.
#[must_use]
pub fn has_recorded_resync(backing: &Path, peer: u32) -> bool {
    Source::open(backing).is_ok_and(|source| {
        source.metadata(|block| calls_outdated(block, peer)) == Some(false)
            && source.file.sync_data().is_ok()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_resync_is_not_recorded_while_drbdmeta_has_the_peer_outdated() {
        two_node_ha_sample::skip_without!(DRBD);
        for (format, create, outdate) in [
            ("v08", "create-md", "set-gi :::::::::1"),
            ("v09", "create-md 1", "set-gi --node-id=2 ::::::::::::1"),
        ] {
            let disk = tempfile::NamedTempFile::new().unwrap();
            disk.as_file().set_len(8 << 20).unwrap();
            let after = |words: &str| {
                let mut drbdmeta = process::Command::new("/usr/sbin/drbdmeta");
                drbdmeta
                    .args(["--force", "-", format])
                    .arg(disk.path())
                    .arg("internal");
                let said = drbdmeta
                    .args(words.split(' '))
                    .output()
                    .expect("install drbd-utils");
                assert!(said.status.success(), "{said:?}");
                has_recorded_resync(disk.path(), 2)
            };
            assert!(!has_recorded_resync(disk.path(), 2));
            assert_eq!((after(create), after(outdate)), (true, false), "{format}");
        }
    }

    #[test]
    fn the_file_that_the_last_release_has_left_is_no_mark() {
        let run = tempfile::tempdir().unwrap();
        let copy = Unconfirmed::new(run.path());
        copy.enable().unwrap();
        fs::write(copy.directory().join(".for-older-versions"), "").unwrap();
        assert!(!copy.is_marked());
        copy.mark("resync").unwrap();
        assert!(copy.is_marked());
    }
}
