//! After a backup: reads a part of the repository back, and deletes what is needless. Both need it for themselves.

use std::path::Path;

use two_node_ha_copies::time;

use crate::catalog::{Backup, Catalog, Verified};
use crate::error::Error;
use crate::program::Watch;
use crate::restic::Restic;

/// After so many checks all data has been read.
const PARTS: u64 = 12;
/// The timer's random delay must not put a check off by a whole backup. In seconds.
const EARLY: u64 = 3600;
/// A lock is a failure once it has kept more backups than this from being deleted, or has cost a whole period's check.
const BACKLOG: usize = 3;

pub fn run(
    restic: &Restic<'_>,
    settings: &two_node_ha_config::Backup,
    before: &Catalog,
    new: &mut Backup,
    watch: Watch<'_>,
) -> Result<(), Error> {
    let age = time::now().abs_diff(new.verified.at).saturating_add(EARLY);
    let periods = settings
        .verify
        .period()
        .map_or(0, |period| age / period.as_secs());
    let expired = before.list_expired(new, settings.keep);
    let is_late =
        expired.len() > BACKLOG || periods > 1 && before.list_beside(new).any(Backup::is_finished);
    let snapshots: Vec<_> = expired
        .iter()
        .flat_map(|one| [&one.datastore_snapshot, &one.claims_snapshot])
        .flatten()
        .cloned()
        .collect();
    let verified = if periods > 0 {
        verify(restic, new, watch)
    } else {
        Ok(())
    };
    match verified.and_then(|()| forget(restic, &snapshots, watch)) {
        Err(why @ Error::Locked(_)) if !is_late => {
            (restic.say)(&format!(
                "checks and deletions are left to the next backup, as {why}"
            ));
            Ok(())
        }
        done => done,
    }
}

/// A part that has failed is read again by each backup, until it passes.
fn verify(restic: &Restic<'_>, new: &mut Backup, watch: Watch<'_>) -> Result<(), Error> {
    let part = format!("{}/{PARTS}", new.verified.count % PARTS + 1);
    (restic.say)(&format!(
        "checking the repository, and reading part {part} of its data"
    ));
    call(restic, watch, &["check", "--read-data-subset", &part]).map_err(|why| match why {
        Error::Locked(_) | Error::StorageLeft => why,
        _ => Error::Unverified(why.into()),
    })?;
    new.verified = Verified {
        count: new.verified.count.saturating_add(1),
        at: time::now(),
    };
    call(
        restic,
        watch,
        &[
            "tag",
            "--quiet",
            "--tag",
            &new.spell_tags("datastore"),
            "--add",
            &new.verified.spell(),
        ],
    )
}

fn forget(restic: &Restic<'_>, snapshots: &[String], watch: Watch<'_>) -> Result<(), Error> {
    for some in snapshots.chunks(1000) {
        (restic.say)(&format!("deleting {} old snapshots", some.len()));
        call(
            restic,
            watch,
            &Vec::from_iter(
                ["forget", "--quiet", "--prune"]
                    .into_iter()
                    .chain(some.iter().map(String::as_str)),
            ),
        )?;
    }
    Ok(())
}

fn call(restic: &Restic<'_>, watch: Watch<'_>, words: &[&str]) -> Result<(), Error> {
    restic.run(words, Path::new("/"), watch)
}
