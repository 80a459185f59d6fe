//! Describes a claim's files before cp clones them, compares the clone with that, and reads its digests.

use std::fs::File;
use std::path::Path;

use two_node_ha_trees::{Aspect, Entry, GoOn, Room, Walk, digest, is_unchanged, pair};

use crate::descriptions::{self, append, watched};
use crate::error::Error;
use crate::inventory::Inventory;
use crate::manifest::{Saved, choose_size};
use crate::program::Watch;

fn require(go_on: GoOn<'_>) -> Result<(), Error> {
    go_on()
        .then_some(())
        .ok_or(two_node_ha_trees::Error::Interrupted.into())
}

/// Returns the offset of the description.
pub fn describe(top: &Path, spool: &File, watch: Watch<'_>) -> Result<u64, Error> {
    let (offset, mut writer) = append(spool)?;
    watched(watch, |go_on| {
        Walk::new(top).try_for_each(|entry| require(go_on).and_then(|()| Ok(writer.add(&entry?)?)))
    })?;
    writer.finish()?;
    Ok(offset)
}

/// One claim and its clone.
pub struct Judge<'a> {
    pub source: &'a Path,
    pub clone: &'a Path,
    pub spool: &'a File,
    pub last: &'a Inventory,
    pub watch: Watch<'a>,
}

/// What a clone has.
pub struct Judged {
    /// Its description is the clone's, in the spool, with the stamps of the claim's files and without digests.
    pub saved: Saved,
    pub hides_changes: bool,
    /// The first thing that no backup has.
    pub unkept: Option<String>,
}

impl Judge<'_> {
    /// `saved` has the description of the claim itself.
    pub fn run(&self, saved: &Saved) -> Result<Judged, Error> {
        watched(self.watch, |go_on| {
            let mut passes_left = 3;
            loop {
                passes_left -= 1;
                if let Some(judged) = self.pass(saved, passes_left > 0, go_on)? {
                    return Ok(judged);
                }
            }
        })
    }

    /// `None` if it has mended something.
    fn pass(
        &self,
        saved: &Saved,
        may_mend: bool,
        go_on: GoOn<'_>,
    ) -> Result<Option<Judged>, Error> {
        let originals = descriptions::read(Some(self.spool), saved)?;
        let (offset, mut writer) = append(self.spool)?;
        let (mut has_mended, mut room) = (false, Room::default());
        let mut judged = Judged {
            saved: Saved {
                description: Some(offset),
                ..saved.clone()
            },
            hides_changes: false,
            unkept: None,
        };
        for pair in pair(originals, Walk::new(self.clone)) {
            let pair = require(go_on).and(pair.map_err(Error::from))?;
            let difference = pair.find_difference();
            // A writer that was not frozen explains any difference. It need not have changed the stamp to move a directory
            // and back, to change another name of the file, or to finish a write into a hole.
            let is_resting = |original: &Entry| is_unchanged(self.source, original);
            if let (Some(aspect), Some(original)) = (difference, &pair.original) {
                let is_resting = is_resting(original);
                if may_mend && (saved.frozen || is_resting) && pair.mend(self.clone, go_on)? {
                    has_mended = true;
                } else if is_resting
                    && (saved.frozen
                        || !matches!(aspect, Aspect::Missing | Aspect::Links | Aspect::Holes))
                {
                    return Err(Error::BadClone(pair.to_string()));
                }
            }
            let Some(mut entry) = pair.copy else { continue };
            entry.stamp.clear();
            if let Some(original) = pair.original.filter(|_| difference.is_none()) {
                judged.unkept = judged.unkept.or(original.show_unkept());
                // A clone has a hole where its source has only allocated ahead.
                (entry.holes, entry.stamp) = (entry.holes.min(original.holes), original.stamp);
            }
            if entry.is_file() {
                judged.saved.files += 1;
                if entry.has_content() {
                    let used = entry.length.saturating_sub(entry.holes);
                    judged.saved.bytes = judged.saved.bytes.saturating_add(used);
                }
                if let Some((last, false)) = self.last.recall(&saved.claim, &entry) {
                    judged.hides_changes =
                        judged.hides_changes || last != Some(digest(self.clone, &entry, go_on)?);
                }
            }
            room.add(&entry);
            writer.add(&entry)?;
        }
        writer.finish()?;
        judged.saved.needs = saved.needs.max(choose_size(room.inodes, room.bytes));
        Ok((!has_mended).then_some(judged))
    }
}

/// Writes the descriptions of the clones as the backup has them, and gives the claims their offsets.
pub fn complete(
    (clone, spool): (&Path, &File),
    claims: &mut [Saved],
    (last, to): (&Inventory, &File),
    go_on: GoOn<'_>,
) -> Result<Inventory, Error> {
    let mut inventory = Inventory::default();
    for saved in claims {
        let (top, (offset, mut writer)) = (saved.locate(clone), append(to)?);
        for entry in descriptions::read(Some(spool), saved)? {
            let mut entry = require(go_on).and(entry.map_err(Error::from))?;
            if entry.has_content() {
                let known = last.recall(&saved.claim, &entry);
                let known =
                    known.and_then(|(digest, is_untouched)| digest.filter(|_| is_untouched));
                entry.digest = known.map_or_else(|| digest(&top, &entry, go_on), Ok)?;
                if entry.digest.is_empty() {
                    return Err(Error::Discarded);
                }
            }
            if entry.is_file() {
                inventory.add(&saved.claim, &entry);
            }
            // It would only keep restic from finding what it has already.
            entry.stamp.clear();
            writer.add(&entry)?;
        }
        writer.finish()?;
        saved.description = Some(offset);
    }
    Ok(inventory)
}
