//! The directory of the protected copies: file names and contents.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use two_node_ha_disk::list_if_there;
use two_node_ha_disk::lock::{Kind, Lock};
use two_node_ha_disk::{self as disk, atomic};
use two_node_ha_node::clock;
use two_node_ha_versioned::{Unreadable, Versioned};

use crate::Copies;
use crate::error::{Error, io_error};
use crate::record::{Method, Record, VERSION};

/// Size limit for records, in bytes.
const RECORD_LIMIT: u64 = 64 * 1024;
/// Suffix of files that are being created or removed.
const PART: &str = ".part";
/// Length of a time in a name, such as `20261124T200000Z`.
const TIME: usize = 16;

/// A complete protected copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Copy {
    /// The copy's name for the commands: `RESOURCE-TIME`.
    pub name: String,
    /// The copy's description.
    pub record: Record,
    /// The image file, or the snapshot's device.
    pub path: PathBuf,
    /// Bytes that the image occupies on the disk, including those that a reflink shares with the backing file; `None`
    /// for a snapshot.
    pub stored: Option<u64>,
}

/// A resync that has started and whose end has not been observed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unfinished {
    /// The format version, [`VERSION`]. It is not checked: the file's mere existence marks an unfinished resync.
    pub format: u32,
    /// When the resync was allowed to begin, in seconds since 1970.
    pub since: u64,
    /// The copy from before the resync, if there is one.
    pub copy: Option<String>,
}

/// The content of the directory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Listing {
    /// The complete copies, the oldest first.
    pub copies: Vec<Copy>,
    /// The resync that has not ended.
    pub unfinished: Option<Unfinished>,
    /// Remains of interrupted operations. The next call that makes or removes a copy removes them.
    pub leftovers: Vec<PathBuf>,
    /// Records whose copy is missing or has the wrong size: name and reason.
    pub damaged: Vec<(String, String)>,
}

impl Listing {}

impl Copies {
    /// Lists the directory. Takes no lock, so a copy that is made or removed meanwhile may or may not be included. A
    /// missing directory is empty.
    pub fn list(&self) -> Result<Listing, Error> {
        let mut listing = Listing {
            unfinished: self.unfinished(),
            ..Listing::default()
        };
        let names = self.names()?;
        for name in &names {
            if let Some(copy) = name.strip_suffix(".json").filter(|copy| self.is_name(copy)) {
                match self.read(copy) {
                    Ok(copy) => listing.copies.push(copy),
                    Err(why) => listing.damaged.push((copy.to_owned(), why)),
                }
            } else if self.is_leftover(name, &names) {
                listing.leftovers.push(self.dir.join(name));
            }
        }
        listing
            .copies
            .sort_by(|a, b| (a.record.time, &a.name).cmp(&(b.record.time, &b.name)));
        Ok(listing)
    }

    /// The copy of this name.
    ///
    /// # Errors
    /// [`Error::NoSuchCopy`] or [`Error::Damaged`]
    pub fn get(&self, name: &str) -> Result<Copy, Error> {
        if !self.is_name(name) || !self.record_path(name).exists() {
            return Err(Error::NoSuchCopy {
                volume: self.volume,
                name: name.to_owned(),
                dir: self.dir.clone(),
            });
        }
        self.read(name).map_err(|what| Error::Damaged {
            name: name.to_owned(),
            what,
        })
    }

    /// All file names in the directory, sorted.
    fn names(&self) -> Result<Vec<String>, Error> {
        let mut names = Vec::new();
        for entry in list_if_there(&self.dir).map_err(io_error("list", &self.dir))? {
            let name = entry.file_name();
            names.extend(name.to_str().map(str::to_owned));
        }
        names.sort();
        Ok(names)
    }

    fn is_leftover(&self, name: &str, all: &[String]) -> bool {
        if let Some(final_name) = atomic::final_name(name) {
            let whose = final_name.strip_suffix(PART).unwrap_or(final_name);
            let copy = whose.strip_suffix(".json");
            return whose == self.unfinished_name() || copy.is_some_and(|copy| self.is_name(copy));
        }
        let (bare, part) = match name.strip_suffix(PART) {
            Some(bare) => (bare, true),
            None => (name, false),
        };
        let Some((copy, kind)) = bare.rsplit_once('.') else {
            return false;
        };
        let record = format!("{copy}.json");
        self.is_name(copy)
            && match (kind, part) {
                ("img" | "json", true) => true,
                ("img", false) => !all.contains(&record),
                _ => false,
            }
    }

    /// Whether a name is valid for a copy of this resource: `RESOURCE-TIME` or `RESOURCE-TIME-N`.
    fn is_name(&self, name: &str) -> bool {
        let rest = name
            .strip_prefix(&self.resource)
            .and_then(|rest| rest.strip_prefix('-'));
        let Some((time, rest)) = rest.and_then(|rest| rest.split_at_checked(TIME)) else {
            return false;
        };
        let is_time = time.bytes().enumerate().all(|(index, byte)| match index {
            8 => byte == b'T',
            15 => byte == b'Z',
            _ => byte.is_ascii_digit(),
        });
        let number = rest.strip_prefix('-').map(str::parse::<u32>);
        is_time && (rest.is_empty() || matches!(number, Some(Ok(_))))
    }

    /// An unused name for a new copy.
    pub(crate) fn new_name(&self, seconds: u64) -> String {
        let base = format!("{}-{}", self.resource, clock::compact(seconds));
        let taken = |name: &str| {
            let mut paths = vec![self.record_path(name), self.image_path(name)];
            paths.extend([part(&self.record_path(name)), part(&self.image_path(name))]);
            paths.iter().any(|path| path.exists())
        };
        let mut name = base.clone();
        let mut number = 2_u32;
        while taken(&name) {
            name = format!("{base}-{number}");
            number = number.saturating_add(1);
        }
        name
    }

    fn read(&self, name: &str) -> Result<Copy, String> {
        let path = self.record_path(name);
        let record = read_record(&path)?;
        if record.method == Method::LvmSnapshot {
            let snapshot = record.snapshot.as_deref().unwrap_or_default();
            let path = self.snapshot_path(snapshot);
            if !path.exists() {
                return Err(format!("the snapshot {} is gone", path.display()));
            }
            return Ok(Copy {
                name: name.to_owned(),
                record,
                path,
                stored: None,
            });
        }
        let path = self.image_path(name);
        let meta = path
            .metadata()
            .map_err(|error| format!("{}: {error}", path.display()))?;
        if meta.len() != record.size {
            return Err(format!(
                "{} has {} bytes and not {}",
                path.display(),
                meta.len(),
                record.size
            ));
        }
        Ok(Copy {
            name: name.to_owned(),
            record,
            path,
            stored: Some(meta.blocks().saturating_mul(512)),
        })
    }

    pub(crate) fn record_path(&self, name: &str) -> PathBuf {
        self.dir.join(format!("{name}.json"))
    }

    pub(crate) fn image_path(&self, name: &str) -> PathBuf {
        self.dir.join(format!("{name}.img"))
    }

    /// `/dev/VG/LV`
    pub(crate) fn snapshot_path(&self, snapshot: &str) -> PathBuf {
        self.root.join("dev").join(snapshot)
    }

    fn unfinished_name(&self) -> String {
        format!("{}.unfinished.json", self.resource)
    }

    fn unfinished_path(&self) -> PathBuf {
        self.dir.join(self.unfinished_name())
    }

    /// Creates the directory if necessary and takes the lock, waiting until `until`.
    pub(crate) fn lock(&self, until: Option<Instant>) -> Result<Lock, Error> {
        disk::private_directory(&self.dir).map_err(io_error("create", &self.dir))?;
        // Without a deadline, the holder has the time for the longest copy.
        let within = until.map_or(Duration::from_secs(24 * 3600), |until| {
            until.saturating_duration_since(Instant::now())
        });
        take_lock(self.dir.join(format!("{}.lock", self.resource)), within)
    }

    /// The resync that has begun and has not been seen to end. An unreadable record still counts as one, without
    /// details.
    pub(crate) fn unfinished(&self) -> Option<Unfinished> {
        let bytes = fs::read(self.unfinished_path()).ok()?;
        let unknown = Unfinished {
            format: VERSION,
            since: 0,
            copy: None,
        };
        Some(serde_json::from_slice(&bytes).unwrap_or(unknown))
    }

    pub(crate) fn set_unfinished(&self, copy: Option<&str>) -> Result<(), Error> {
        let record = Unfinished {
            format: VERSION,
            since: clock::now(),
            copy: copy.map(str::to_owned),
        };
        let path = self.unfinished_path();
        let content = serde_json::to_vec(&record).unwrap_or_default();
        atomic::replace(&path, &content).map_err(io_error("write", &path))
    }

    pub(crate) fn clear_unfinished(&self) -> Result<(), Error> {
        let path = self.unfinished_path();
        disk::remove_file_if_there(&path)
            .and_then(|()| disk::sync_directory(&self.dir))
            .map_err(io_error("remove", &path))
    }
}

/// Reads a record from any path.
pub fn read_record(path: &Path) -> Result<Record, String> {
    let of = |error: &dyn std::fmt::Display| format!("{}: {error}", path.display());
    let size = path.metadata().map_err(|error| of(&error))?.len();
    if size > RECORD_LIMIT {
        return Err(of(&"too large for a record"));
    }
    let bytes = fs::read(path).map_err(|error| of(&error))?;
    Record::from_json(&bytes).map_err(|why| match why {
        Unreadable::Malformed(_) => of(&why),
        Unreadable::Newer { .. } => format!("{} {why}", path.display()),
    })
}

/// The temporary name of an incomplete file.
pub fn part(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(PART);
    name.into()
}

pub(crate) fn take_lock(path: PathBuf, waited: Duration) -> Result<Lock, Error> {
    let lock = Lock::take(&path, Kind::Flock, waited).map_err(io_error("lock", &path))?;
    lock.ok_or(Error::Busy { path, waited })
}

#[cfg(test)]
mod tests {
    use super::*;
    use two_node_ha_sample::contract::fixtures;

    #[test]
    fn the_record_of_a_resync_that_has_not_ended_has_the_form_of_its_version_and_is_read() {
        let here = fixtures(env!("CARGO_MANIFEST_DIR"));
        let record = Unfinished {
            format: VERSION,
            since: 1_795_552_215,
            copy: Some("r0-20261124T203015Z".into()),
        };
        here.assert_current(
            VERSION,
            "unfinished.json",
            &serde_json::to_string(&record).unwrap(),
        );
        let read: Unfinished = serde_json::from_str(&here.read(1, "unfinished.json")).unwrap();
        assert_eq!(read, record);
    }
}
