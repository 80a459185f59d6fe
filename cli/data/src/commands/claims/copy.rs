//! Makes a directory here the same as a volume of either node. rsync copies, and [`two_node_ha_trees`] judges.
//!
//! Every file is read while the pods run. Once they have ended, all files are compared again, but only those are read
//! that have changed since, so the pause does not grow with the data that rests.

use std::collections::BTreeSet;
use std::path::PathBuf;

use two_node_ha_trees::{
    Aspect, Digests, Entry, Pair, Reader, Room, Walk, Writer, create_sparse, pair,
};

use super::error::Error;
use super::rsync;
use super::source::Source;

/// How often the copy is compared before it is given up.
const PASSES: usize = 5;

pub struct Copy<'a> {
    pub source: Source<'a>,
    pub target: PathBuf,
    /// The files whose holes are worth keeping from the start.
    sparse: Vec<Entry>,
    has_holes: bool,
    of_source: Digests,
    of_target: Digests,
}

/// What a volume has.
pub struct Measure {
    pub room: Room,
    /// The first thing that the storage cannot have, and how many files have such a thing.
    pub unkept: Option<(String, u64)>,
}

/// What a comparison has found.
#[derive(Default)]
struct Findings {
    first: Option<String>,
    needs_rsync: bool,
}

impl<'a> Copy<'a> {
    pub fn new(source: Source<'a>, target: PathBuf) -> Self {
        Self {
            source,
            target,
            sparse: Vec::new(),
            has_holes: false,
            of_source: Digests::default(),
            of_target: Digests::default(),
        }
    }

    /// `None` if the source can be read only once its pods are kept from starting.
    pub fn measure(&mut self) -> Result<Option<Measure>, Error> {
        rsync::require_installed(&self.source)?;
        let Some(description) = self.source.describe(None)? else {
            return Ok(None);
        };
        let (mut room, mut unkept) = (Room::default(), None);
        for entry in Reader::new(&description[..])? {
            let entry = entry?;
            room.add(&entry);
            if let Some(what) = entry.show_unkept() {
                unkept.get_or_insert((what, 0)).1 += 1;
            }
            self.sparse
                .extend(Some(entry).filter(|one| one.holes > one.length / 16));
        }
        self.has_holes = room.holes > room.bytes / 16;
        Ok(Some(Measure { room, unkept }))
    }

    /// Copies what differs in size, time or attributes.
    pub fn transfer(&mut self) -> Result<(), Error> {
        let sparse = std::mem::take(&mut self.sparse);
        if self.has_holes && !sparse.is_empty() {
            rsync::outwait_earlier(&self.source, &self.target)?;
            for original in sparse {
                if original.has_content() {
                    create_sparse(&self.target, &original)?;
                } else if original.locate(&self.target).symlink_metadata().is_err() {
                    let original = Some(original);
                    Pair {
                        original,
                        copy: None,
                    }
                    .mend(&self.target, &|| true)?;
                }
            }
        }
        rsync::copy(&self.source, &self.target, self.has_holes)
    }

    /// Reads all files, and leaves as little as it can to [`Self::finish`].
    pub fn catch_up(&mut self) -> Result<(), Error> {
        if self.compare()?.first.is_some() {
            self.transfer()?;
            self.compare()?;
        }
        Ok(())
    }

    /// Ends when a pass over all files has found no difference. The copy is durable then.
    pub fn finish(&mut self) -> Result<(), Error> {
        let mut found = Findings {
            first: None,
            needs_rsync: true,
        };
        for _ in 0..PASSES {
            if found.needs_rsync {
                self.transfer()?;
            }
            found = self.compare()?;
            if found.first.is_none() {
                return Ok(());
            }
        }
        Err(Error::Differs(found.first.unwrap_or_default()))
    }

    /// Mends what it can, and deletes what rsync would wrongly take for the same.
    fn compare(&mut self) -> Result<Findings, Error> {
        let (top, known) = (&self.target, self.of_source.list_stamps());
        let (mut copies, of_target) = (Vec::new(), &mut self.of_target);
        let mut read_target = || {
            let mut writer = Writer::new(&mut copies)?;
            for entry in Walk::flushing(top) {
                writer.add(&of_target.complete(top, entry?, &|| true)?)?;
            }
            writer.finish()
        };
        // Both sides are read at once.
        let description = std::thread::scope(|scope| {
            let reading = std::thread::Builder::new().spawn_scoped(scope, &mut read_target);
            let reading = reading.map_err(two_node_ha_trees::Error::Stream)?;
            let description = self.source.describe(Some(known));
            let read = reading
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            read.map_err(Error::from).and(description)
        })?;
        let description = description.ok_or(Error::Unmounted)?;
        let originals = Reader::new(&description[..])?.map(|entry| {
            let mut entry = entry?;
            self.of_source.exchange(&mut entry);
            Ok(entry)
        });
        let (mut found, mut discarded) = (Findings::default(), BTreeSet::new());
        for pair in pair(originals, Reader::new(&copies[..])?) {
            let pair = pair?;
            // rsync would link the new file to such a name, and get the old content back.
            if pair
                .copy
                .as_ref()
                .is_some_and(|copy| discarded.contains(&copy.first_name))
            {
                pair.discard(top)?;
                continue;
            }
            let is_unread = |entry: &Entry| entry.has_content() && entry.digest.is_empty();
            let aspect = pair.find_difference();
            if aspect.is_none() && !pair.original.iter().chain(&pair.copy).any(is_unread) {
                continue;
            }
            found
                .first
                .get_or_insert_with(|| match (aspect, &pair.original) {
                    (None, Some(entry)) => {
                        format!("{} has changed while it was read", entry.show())
                    }
                    _ => pair.to_string(),
                });
            if aspect.is_some() && !pair.mend(top, &|| true)? {
                found.needs_rsync = true;
                if aspect == Some(Aspect::Links) || pair.looks_same() {
                    pair.discard(top)?;
                    discarded.extend(
                        pair.copy
                            .map(|copy| copy.path)
                            .filter(|path| !path.is_empty()),
                    );
                }
            }
        }
        Ok(found)
    }
}
