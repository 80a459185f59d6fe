//! Makes one backup: a file that gets its name only after it was read again.

use std::fs::File;
use std::io::{self, BufWriter, Seek as _, Write};
use std::os::fd::AsRawFd as _;
use std::path::Path;

use rustix::fs::{AtFlags, CWD, Mode, OFlags};
use tempfile::NamedTempFile;
use two_node_ha_backup as backup;
use two_node_ha_backup::{Contents, Error, KeyStore, Origin};
use two_node_ha_disk::{space, sync_directory};
use two_node_ha_host::snap::installed::Installed;
use two_node_ha_node::clock;

use crate::Site;
use crate::token_keys;

/// A failover, or a compaction of the revision that is being read, ends an attempt.
const ATTEMPTS: u32 = 3;

/// A checked backup without a name yet.
#[derive(Debug)]
pub struct Made {
    pub contents: Contents,
    /// At its beginning.
    pub file: File,
    /// The temporary name, on a file system that has no files without one.
    temporary: Option<tempfile::TempPath>,
}

/// Writes and checks a backup in `directory`.
pub fn make(site: &Site, store: &dyn KeyStore, directory: &Path) -> Result<Made, String> {
    let origin = Origin {
        cluster: site.config.cluster.name.clone(),
        node: site.me.name.clone(),
        time: clock::now(),
        datastore: site.config.k8s.datastore().name().into(),
        kubernetes: Installed::here(&site.runner, &site.config).map(|snap| snap.version),
        token_keys: token_keys::read(&site.paths, &site.config).unwrap_or_else(|why| {
            errln!("warning: {why}, so a new cluster will not accept the tokens of this one's service accounts");
            Vec::new()
        }),
    };
    if origin.kubernetes.is_none() {
        errln!(
            "warning: snapd does not say the version of Kubernetes, so a restore of this backup cannot check it"
        );
    }
    // The backup is worth making without it.
    let configuration = std::fs::read(site.paths.accepted()).unwrap_or_default();
    let mut attempt = 1;
    loop {
        match once(store, origin.clone(), &configuration, directory) {
            Err(error @ Error::Datastore(_)) if attempt < ATTEMPTS => {
                errln!("warning: {error}; beginning again");
                attempt += 1;
            }
            Err(error @ Error::Datastore(_)) => {
                return Err(format!("{error}. See `two-node-ha status`"));
            }
            made => {
                return made
                    .map_err(|error| format!("a new file in {}: {error}", directory.display()));
            }
        }
    }
}

pub(super) fn once(
    store: &dyn KeyStore,
    origin: Origin,
    configuration: &[u8],
    directory: &Path,
) -> Result<Made, Error> {
    let (mut file, temporary) = unnamed(directory).map_err(Error::Writing)?;
    let limited = Limited::new(&file, directory).map_err(Error::Writing)?;
    backup::write(store, origin, configuration, BufWriter::new(limited))?;
    file.sync_all().map_err(Error::Writing)?;
    file.rewind().map_err(Error::Writing)?;
    let contents = backup::read(&file, |_| Ok(()))?;
    file.rewind().map_err(Error::Writing)?;
    Ok(Made {
        contents,
        file,
        temporary,
    })
}

/// A file of mode 0600 that is gone if this process is killed. NFS and FAT have no such files.
pub(super) fn unnamed(directory: &Path) -> io::Result<(File, Option<tempfile::TempPath>)> {
    let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
    match rustix::fs::open(directory, flags, Mode::RUSR | Mode::WUSR) {
        Ok(file) => Ok((file.into(), None)),
        Err(_) => {
            let (file, path) = NamedTempFile::with_prefix_in(".backup-", directory)?.into_parts();
            Ok((file, Some(path)))
        }
    }
}

impl Made {
    /// Gives the file a name in its directory, durably. An existing file is not replaced.
    pub fn keep_as(&mut self, path: &Path) -> Result<(), String> {
        let named = match self.temporary.take() {
            Some(temporary) => temporary.persist_noclobber(path).map_err(io::Error::from),
            None => {
                let open = format!("/proc/self/fd/{}", self.file.as_raw_fd());
                rustix::fs::linkat(CWD, open, CWD, path, AtFlags::SYMLINK_FOLLOW)
                    .map_err(Into::into)
            }
        };
        named
            .and_then(|()| sync_directory(path.parent().unwrap_or(Path::new("/"))))
            .map_err(|error| format!("creating {}: {error}", path.display()))
    }
}

/// A writer that takes only so many bytes.
pub(super) struct Limited<W> {
    to: W,
    left: u64,
}

impl<W> Limited<W> {
    /// For a file in this directory.
    pub(super) fn new(to: W, directory: &Path) -> io::Result<Self> {
        Ok(Self {
            to,
            left: space::measure_spare(directory)?,
        })
    }
}

impl<W: Write> Write for Limited<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if bytes.len() as u64 > self.left {
            return Err(io::Error::other(
                "it would fill the file system. Make room, or lower backup.keep",
            ));
        }
        let written = self.to.write(bytes)?;
        self.left -= written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::os::unix::fs::MetadataExt as _;

    use two_node_ha_backup::{Change, Page};
    use two_node_ha_node::Paths;
    use two_node_ha_planner::world::config;

    use super::*;

    /// An empty datastore that fails so many times.
    struct Failing(Cell<u32>);

    impl KeyStore for Failing {
        fn revision(&self) -> Result<i64, String> {
            Ok(1)
        }

        fn page(&self, _: &[u8], _: i64) -> Result<Page, String> {
            match self.0.replace(self.0.get().saturating_sub(1)) {
                0 => Ok(Page::default()),
                _ => Err("required revision has been compacted".into()),
            }
        }

        fn change(&self, _: Vec<Change>) -> Result<(), String> {
            panic!("a backup writes nothing");
        }
    }

    #[test]
    fn a_backup_is_tried_again_is_private_replaces_nothing_and_leaves_no_part_behind() {
        let dir = tempfile::tempdir().unwrap();
        let site = Site::new(Paths::rooted(dir.path().into()), config()).unwrap();
        let made = |failures| make(&site, &Failing(Cell::new(failures)), dir.path());
        assert!(made(ATTEMPTS).unwrap_err().contains("compacted"));
        assert_eq!(dir.path().read_dir().unwrap().count(), 0);
        let path = dir.path().join("backup");
        made(ATTEMPTS - 1).unwrap().keep_as(&path).unwrap();
        let first = path.metadata().unwrap();
        assert_eq!(first.mode() & 0o777, 0o600);
        assert!(made(0).unwrap().keep_as(&path).is_err());
        assert_eq!(path.metadata().unwrap().ino(), first.ino());
        assert_eq!(dir.path().read_dir().unwrap().count(), 1);
    }

    #[test]
    fn a_backup_stops_before_the_file_system_is_full() {
        let mut limited = Limited {
            to: Vec::new(),
            left: 5,
        };
        limited.write_all(b"abc").unwrap();
        let why = limited.write_all(b"def").unwrap_err().to_string();
        assert!(why.contains("would fill"), "{why}");
    }
}
