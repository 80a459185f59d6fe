//! The names of a node's own backups, and which of them are deleted.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use two_node_ha_disk::{list_if_there, remove_file_if_there};
use two_node_ha_node::clock;
use two_node_ha_repository::catalog::{Backup, is_name};
use two_node_ha_repository::retention::select_kept;

use crate::Site;

const EXTENSION: &str = ".tar.gz";

/// `CLUSTER-NODE-`, so that several nodes can share a directory.
fn prefix(site: &Site) -> String {
    format!("{}-{}-", site.config.cluster.name, site.me.name)
}

pub fn directory(site: &Site) -> PathBuf {
    site.paths.at(&site.config.backup.directory)
}

/// The file of a backup that counts towards `backup.keep`.
pub fn regular(site: &Site, now: u64) -> PathBuf {
    named(site, &clock::compact(now))
}

/// The file with the data that a restore replaces. It is never deleted.
pub fn before_restore(site: &Site, now: u64) -> PathBuf {
    named(site, &format!("{}-before-restore", clock::compact(now)))
}

/// The file with the data from before a compaction. It is never deleted, and pushes no other backup out.
pub fn before_compaction(site: &Site, now: u64) -> PathBuf {
    named(site, &format!("{}-before-compact", clock::compact(now)))
}

fn named(site: &Site, middle: &str) -> PathBuf {
    directory(site).join(format!("{}{middle}{EXTENSION}", prefix(site)))
}

/// This node's regular backups with the times in their names, the oldest first.
fn list_regular(site: &Site) -> io::Result<Vec<(PathBuf, String)>> {
    let prefix = prefix(site);
    let read_name = |entry: &std::fs::DirEntry| {
        let name = entry.file_name();
        let time = name
            .to_str()?
            .strip_prefix(&prefix)?
            .strip_suffix(EXTENSION)?;
        is_name(time).then(|| (entry.path(), time.to_owned()))
    };
    let mut all = Vec::from_iter(
        list_if_there(&directory(site))?
            .iter()
            .filter_map(read_name),
    );
    all.sort();
    Ok(all)
}

pub fn find_newest(site: &Site) -> io::Result<Option<PathBuf>> {
    Ok(list_regular(site)?.pop().map(|(path, _)| path))
}

fn read_uid(path: &Path) -> Option<String> {
    let read = two_node_ha_backup::read(File::open(path).ok()?, |_| Ok(()));
    read.ok()?.summary.uid
}

/// For a node that keeps no files any more: deletes its oldest regular backup, if the repository has a later one of that
/// cluster. So the files go at the pace at which new ones would have pushed them out.
pub fn delete_oldest(site: &Site, in_repository: &[Backup]) -> io::Result<Option<PathBuf>> {
    let is_replaced = |(path, time): &(PathBuf, String)| {
        let mut later = in_repository
            .iter()
            .filter(|one| one.is_finished() && one.name >= *time)
            .peekable();
        later.peek().is_some() && read_uid(path).is_some_and(|uid| later.any(|one| one.uid == uid))
    };
    let oldest = list_regular(site)?.into_iter().find(is_replaced);
    oldest
        .map(|(path, _)| remove_file_if_there(&path).map(|()| path))
        .transpose()
}

/// Deletes the oldest regular backups that no key of `[backup]` keeps, and returns them. The one that was just made stays, whatever
/// the clock says, and so do the newest by the datastore's revision. So do those of a cluster with another `uid`: it may have burnt down, and this one be its empty successor.
pub fn prune(site: &Site, made: &Path, uid: Option<&str>) -> io::Result<Vec<PathBuf>> {
    let all = list_regular(site)?;
    let kept = select_kept(
        all.iter().rev().map(|(_, time)| &**time),
        &site.config.backup,
    );
    let kept = BTreeSet::from_iter(kept.into_iter().map(|time| named(site, time)));
    let mut others = Vec::from_iter(all.into_iter().map(|(path, _)| path));
    others.retain(|path| path != made);
    let keep = usize::try_from(site.config.backup.keep).unwrap_or(usize::MAX);
    let expired = (others.len() + 1).saturating_sub(keep);
    let mut by_revision = others.clone();
    by_revision.sort_by_cached_key(|path| {
        let manifest = File::open(path)
            .ok()
            .and_then(|file| two_node_ha_backup::read_manifest(file).ok());
        manifest.map(|own| own.revision)
    });
    let old_by_revision: BTreeSet<_> = by_revision.into_iter().take(expired).collect();
    others.truncate(expired);
    others.retain(|path| old_by_revision.contains(path) && !kept.contains(path));
    others.retain(|path| {
        let is_foreign = read_uid(path).is_some_and(|old| Some(&*old) != uid);
        if is_foreign {
            errln!(
                "warning: {} is of another cluster, and is kept: restore it, or delete it",
                path.display()
            );
        }
        !is_foreign
    });
    for path in &others {
        remove_file_if_there(path)?;
    }
    Ok(others)
}

#[cfg(test)]
mod tests {
    use two_node_ha_node::Paths;
    use two_node_ha_planner::world::config;

    use super::*;

    #[test]
    fn only_the_oldest_regular_backups_of_this_node_are_deleted_and_never_the_new_one() {
        let root = tempfile::tempdir().unwrap();
        let mut site = Site::new(Paths::rooted(root.path().into()), config()).unwrap();
        site.config.backup.keep = 3;
        std::fs::create_dir_all(directory(&site)).unwrap();
        // The clock was set back before the last one.
        let own = [200, 300, 400, 500, 100].map(|time| regular(&site, time));
        let foreign = [
            before_restore(&site, 1),
            directory(&site).join("ha-hatwo-19700101T000001Z.tar.gz"),
            directory(&site).join("ha-haone-0-mine.tar.gz"),
        ];
        for path in own.iter().chain(&foreign) {
            std::fs::write(path, "").unwrap();
        }
        assert_eq!(prune(&site, &own[4], None).unwrap(), own[..2]);
        assert!(own[..2].iter().all(|path| !path.exists()));
        assert!(own[2..].iter().chain(&foreign).all(|path| path.exists()));
    }

    #[test]
    fn the_last_file_of_a_day_stays_for_keep_daily() {
        let root = tempfile::tempdir().unwrap();
        let mut site = Site::new(Paths::rooted(root.path().into()), config()).unwrap();
        (site.config.backup.keep, site.config.backup.keep_daily) = (1, 2);
        std::fs::create_dir_all(directory(&site)).unwrap();
        let own = [1, 25, 26, 49, 50].map(|hour| regular(&site, hour * 3600));
        own.iter()
            .for_each(|path| std::fs::write(path, "").unwrap());
        let deleted = prune(&site, &own[4], None).unwrap();
        assert_eq!(deleted, [0, 1, 3].map(|at| own[at].clone()));
    }
}
