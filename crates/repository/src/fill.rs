//! Fetches the files of one claim, and compares them with their description. It takes no lock either.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::ffi::OsStringExt as _;
use std::path::Path;

use two_node_ha_disk::{effects, io_error, list_if_there, tree};
use two_node_ha_host::lock;
use two_node_ha_trees::{
    Digests, Entry, Pair, Room, Walk, create_sparse, dig_holes, pair, write_sparse,
};

use crate::catalog::Backup;
use crate::descriptions::{self, watched};
use crate::error::Error;
use crate::manifest::{Saved, choose_size};
use crate::program::Output;
use crate::restic::Restic;

/// `restic restore` fills holes: 0.14 all, and later versions the small ones. So a file with this much of them is fetched
/// by a call of its own, and written here.
const LARGE_HOLES: u64 = 16 << 20;
/// The most such calls for one claim. The holes of further files are made afterwards, and need room until then.
const CALLS: usize = 200;

pub struct Filling<'a> {
    pub restic: &'a Restic<'a>,
    pub backup: &'a Backup,
    pub descriptions: Option<&'a File>,
}

/// The quota that a claim has while its files are fetched.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Quota {
    /// It is enough whatever restic does.
    pub ample: u64,
    /// It may be enough.
    pub least: u64,
}

impl Filling<'_> {
    pub fn measure(&self, saved: &Saved) -> Result<Quota, Error> {
        let ample = self.choose_sparse(saved)?.1;
        let least = match self.asks_for_holes(saved, ample)? {
            true => ample.min(saved.size).max(saved.needs),
            false => ample,
        };
        Ok(Quota { ample, least })
    }

    /// Only where that saves much room, since what a database has preallocated would become a hole, too.
    fn asks_for_holes(&self, saved: &Saved, ample: u64) -> Result<bool, Error> {
        let bearable = saved.description.map_or(0, |_| LARGE_HOLES);
        Ok(ample > saved.needs.saturating_add(bearable) && self.makes_holes()?)
    }

    /// Since restic 0.15.
    fn makes_holes(&self) -> Result<bool, Error> {
        let help = self.restic.ask(&["restore", "--help"], Restic::PATIENCE)?;
        Ok(io::read_to_string(help.out).is_ok_and(|help| help.contains("--sparse")))
    }

    /// All names of the files that are written here, and the quota in which restic may fill the holes of the others.
    fn choose_sparse(&self, saved: &Saved) -> Result<(Vec<Entry>, u64), Error> {
        if saved.description.is_none() {
            return Ok((Vec::new(), measure_filled(saved).max(saved.needs)));
        }
        let (mut large, mut room) = (Vec::new(), Room::default());
        for entry in descriptions::read(self.descriptions, saved)? {
            let entry = entry?;
            room.add(&entry);
            large.extend(Some(entry).filter(|one| one.is_file() && one.holes >= LARGE_HOLES));
        }
        let (mut chosen, links): (Vec<_>, Vec<_>) = large.into_iter().partition(Entry::has_content);
        chosen.sort_by_key(|one| std::cmp::Reverse(one.holes));
        chosen.truncate(CALLS);
        let filled = chosen
            .iter()
            .fold(room.holes, |left, one| left.saturating_sub(one.holes));
        let paths = BTreeSet::from_iter(chosen.iter().map(|one| one.path.clone()));
        chosen.extend(
            links
                .into_iter()
                .filter(|link| paths.contains(&link.first_name)),
        );
        Ok((
            chosen,
            saved
                .needs
                .saturating_add(filled)
                .saturating_add(filled / 16),
        ))
    }

    fn watch(&self) -> Result<(), Error> {
        match lock::is_held(&self.restic.paths.storage_leaving()) {
            Ok(true) => Err(Error::StorageLeft),
            Ok(false) | Err(_) => Ok(()),
        }
    }

    fn refuse(&self, saved: &Saved, why: String) -> Error {
        Error::Unsound(
            format!("copy of {} in {}", saved.claim, self.backup.name),
            why,
        )
    }

    /// Makes `data`, which no pod has, what the claim was. The files are compared and flushed when it returns.
    pub fn fill(&self, saved: &Saved, data: &Path) -> Result<(), Error> {
        let snapshot = self.backup.claims_snapshot.as_ref();
        let snapshot = snapshot
            .ok_or_else(|| self.refuse(saved, "the snapshot of the claims is gone".into()))?;
        let top = saved.locate(data);
        empty(data)?;

        let (inside, watch) = (saved.locate(Path::new("/")), &|| self.watch());
        let restore = [
            "restore",
            "--no-lock",
            snapshot,
            "--target",
            ".",
            "--include",
        ];
        let mut words = Vec::from(restore.map(OsString::from));
        words.push(inside.clone().into());
        let (sparse, ample) = self.choose_sparse(saved)?;
        let exclude = |one: &Entry| ["--include".into(), spell_exception(&one.locate(&inside))];
        words.extend(sparse.iter().flat_map(exclude));
        words.extend(saved.description.is_none().then(|| "--verify".into()));
        words.extend(
            self.asks_for_holes(saved, ample)?
                .then(|| "--sparse".into()),
        );
        self.restic.run(&words, data, watch)?;
        if !top.canonicalize().is_ok_and(|real| {
            real.is_dir()
                && data
                    .canonicalize()
                    .is_ok_and(|it| real == saved.locate(&it))
        }) {
            return Err(self.refuse(saved, "its directory is missing".into()));
        }
        for one in sparse.iter().filter(|one| one.has_content()) {
            self.fetch_sparse(snapshot, saved, one, &top)?;
        }
        match saved.description {
            Some(_) => self.compare(saved, &top)?,
            None => self.count(saved, &top)?,
        }
        put_in_place(&top, data)
    }

    fn fetch_sparse(
        &self,
        snapshot: &str,
        saved: &Saved,
        entry: &Entry,
        top: &Path,
    ) -> Result<(), Error> {
        let (at, inside) = (
            entry.locate(top),
            entry.locate(&saved.locate(Path::new("/"))),
        );
        let file = create_sparse(top, entry)?;
        let file = file.ok_or_else(|| {
            self.refuse(
                saved,
                format!("something is in the way of {}", entry.show()),
            )
        })?;
        (self.restic.say)(&format!("  fetching the sparse file {}", entry.show()));
        let mut write = |from: &mut dyn Read| {
            write_sparse(&file, from).map_err(io_error("write", &at))?;
            match from.read(&mut [0]) {
                Ok(0) => Ok(()),
                _ => Err(self.refuse(saved, format!("{} has another length", entry.show()))),
            }
        };
        let words = [
            "dump".as_ref(),
            "--quiet".as_ref(),
            "--no-lock".as_ref(),
            snapshot.as_ref(),
            inside.as_os_str(),
        ];
        let output = Output::Consumed(&mut write);
        self.restic
            .call(&words, Path::new("/"), &|| self.watch(), output)
            .map(drop)
    }

    /// Mends what restic does not keep, until a pass over all files finds no difference.
    fn compare(&self, saved: &Saved, top: &Path) -> Result<(), Error> {
        let (mut digests, watch) = (Digests::default(), &|| self.watch());
        let mut difference: Option<Pair> = None;
        // Links and holes are mended first, and the metadata of such a file in the second pass.
        for _ in 0..3 {
            let originals = descriptions::read(self.descriptions, saved)?;
            difference = watched(watch, |go_on| {
                let copies = Walk::flushing(top).map(|entry| digests.complete(top, entry?, go_on));
                let mut mended = None;
                for pair in pair(originals, copies) {
                    let pair = pair?;
                    if !go_on() {
                        return Err(two_node_ha_trees::Error::Interrupted.into());
                    } else if pair.mend(top, go_on)? {
                        mended = Some(pair);
                    } else if pair.find_difference().is_some() {
                        return Err(self.refuse(saved, pair.to_string()));
                    }
                }
                Ok(mended)
            })?;
            if difference.is_none() {
                break;
            }
        }
        difference.map_or(Ok(()), |pair| Err(self.refuse(saved, pair.to_string())))
    }

    /// For a backup without a description, of which restic has compared the content.
    fn count(&self, saved: &Saved, top: &Path) -> Result<(), Error> {
        let (mut files, mut bytes) = (0, 0_u64);
        let has_holes = measure_filled(saved) > saved.needs;
        watched(&|| self.watch(), |go_on| {
            for entry in Walk::new(top) {
                let entry = entry?;
                (files, bytes) = (
                    files + u64::from(entry.is_file()),
                    bytes.saturating_add(entry.length),
                );
                if has_holes && entry.has_content() {
                    dig_holes(top, &entry, go_on)?;
                    entry.restore_metadata(top)?;
                }
            }
            Ok(())
        })?;
        let why = || {
            format!(
                "it has {files} files with {bytes} bytes, and had {} with {}",
                saved.files, saved.bytes
            )
        };
        ((files, bytes) == (saved.files, saved.bytes))
            .then_some(())
            .ok_or_else(|| self.refuse(saved, why()))
    }
}

const ASIDE: &str = "fetched";

/// Deletes what an earlier try has left in a claim's `data`.
pub(crate) fn empty(data: &Path) -> Result<(), Error> {
    let emptied = clear(data).and_then(|()| tree::remove_if_there(&data.with_file_name(ASIDE)));
    Ok(emptied.map_err(io_error("empty", data))?)
}

/// Makes `top` the claim's `data`, and flushes it. It was made below `data`, so it has that quota.
pub(crate) fn put_in_place(top: &Path, data: &Path) -> Result<(), Error> {
    let aside = data.with_file_name(ASIDE);
    effects::rename(top, &aside)
        .and_then(|()| clear(data))
        .and_then(|()| effects::rename(&aside, data))
        .and_then(|()| Ok(rustix::fs::syncfs(File::open(data)?)?))
        .map_err(|why| io_error("put the files into", data)(why).into())
}

fn measure_filled(saved: &Saved) -> u64 {
    choose_size(
        saved.files,
        saved.bytes.saturating_add(saved.files.saturating_mul(4096)),
    )
}

/// The pattern that takes this path, and no other, out of those that are included.
fn spell_exception(path: &Path) -> OsString {
    let mut pattern = vec![b'!'];
    for byte in path.as_os_str().as_encoded_bytes() {
        pattern.extend(b"\\*?[]".contains(byte).then_some(b'\\'));
        pattern.push(*byte);
    }
    OsString::from_vec(pattern)
}

fn clear(directory: &Path) -> io::Result<()> {
    list_if_there(directory)?.iter().try_for_each(|entry| {
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())
        } else {
            fs::remove_file(entry.path())
        }
    })
}
