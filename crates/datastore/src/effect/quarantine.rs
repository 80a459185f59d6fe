//! Keeps replaced directories instead of deleting them.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use two_node_ha_config::Database;
use two_node_ha_disk as disk;

use super::{Error, StepContext, files};

impl StepContext<'_> {
    /// Moves a replaced directory into the quarantine, and removes the oldest ones beyond the configured number.
    pub fn quarantine(&self, directory: &Path, database: Database) -> Result<(), Error> {
        let quarantine = self.paths.quarantine();
        files::private_directory(&quarantine)?;
        set_aside(directory, &quarantine, database.name())
            .map_err(Error::io("quarantining", directory))?;
        drop_surplus(&quarantine, database.name(), self.config.agent.keep_backups)
    }
}

/// Removes the oldest directories that were [`set_aside`] under this name. The newest `keep` stay, and at least one.
pub fn drop_surplus(directory: &Path, name: &str, keep: u32) -> Result<(), Error> {
    let kept = list_set_aside(directory, name).map_err(Error::io("reading", directory))?;
    let keep = usize::try_from(keep).unwrap_or(usize::MAX);
    let surplus = kept.len().saturating_sub(keep.max(1));
    for (_, old) in kept.into_iter().take(surplus) {
        tracing::info!(directory = %old.display(), "dropping an old directory that was set aside");
        files::remove_tree(&old)?;
    }
    Ok(())
}

/// The directories that were [`set_aside`] under this name, the oldest first, with the number at the end of their
/// names.
fn list_set_aside(directory: &Path, name: &str) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut kept = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        if let Some(number) = parse_number(&path, name) {
            kept.push((number, path));
        }
    }
    kept.sort();
    Ok(kept)
}

/// The number in the name: `k8sd-1700000000` belongs to `k8sd`, and `k8sd-undone-1700000000` does not.
fn parse_number(path: &Path, name: &str) -> Option<u64> {
    let file = path.file_name()?.to_str()?;
    file.strip_prefix(name)?.strip_prefix('-')?.parse().ok()
}

/// Renames `from` to `NAME-SECONDS` in a directory. The seconds since 1970 tell people when that was. The oldest
/// directories are removed by this number, so it always grows: if the clock was set back, or two directories come
/// within a second, it is the last number plus one.
pub fn set_aside(from: &Path, directory: &Path, name: &str) -> io::Result<PathBuf> {
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_secs());
    let last = list_set_aside(directory, name)?.pop();
    let number = last.map_or(now, |(last, _)| now.max(last.saturating_add(1)));
    let to = directory.join(format!("{name}-{number}"));
    disk::rename_new(from, &to).map(|()| to)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{NOTHING, Node, contents, names};

    #[test]
    fn a_directory_set_aside_twice_in_a_second_gets_two_names() {
        let dir = tempfile::tempdir().unwrap();
        for nth in ["first", "second", "third"] {
            let from = dir.path().join("from");
            std::fs::create_dir(&from).unwrap();
            std::fs::write(from.join(nth), "").unwrap();
            set_aside(&from, dir.path(), "k8sd").unwrap();
        }
        let all: Vec<_> = contents(dir.path()).into_keys().collect();
        assert_eq!(all.len(), 3);
        for (path, nth) in all.iter().zip(["first", "second", "third"]) {
            assert!(path.ends_with(nth), "the order of the names: {all:?}");
        }
    }

    #[test]
    fn a_missing_directory_cannot_be_set_aside() {
        let dir = tempfile::tempdir().unwrap();
        let error = set_aside(&dir.path().join("from"), dir.path(), "k8sd").unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
    }

    #[test]
    fn a_replaced_directory_goes_into_the_quarantine_where_the_newest_stay() {
        let node = Node::new(NOTHING);
        let quarantine = node.paths.quarantine();
        for nth in 1..=5 {
            let replaced = node.paths.state().join("replaced");
            std::fs::create_dir(&replaced).unwrap();
            std::fs::write(replaced.join("nth"), format!("{nth}")).unwrap();
            node.context()
                .quarantine(&replaced, Database::K8sd)
                .unwrap();
            assert!(!replaced.exists());
        }
        assert_eq!(node.config.agent.keep_backups, 3);
        let kept: Vec<_> = contents(&quarantine).into_values().collect();
        assert_eq!(kept, ["3", "4", "5"]);
    }

    #[test]
    fn a_directory_set_aside_after_the_clock_was_set_back_is_not_dropped_as_the_oldest() {
        let dir = tempfile::tempdir().unwrap();
        let from = dir.path().join("from");
        // One from a node whose clock began in 1970, and one from a node whose clock was years ahead.
        for number in ["86400", "9999999999"] {
            std::fs::create_dir(dir.path().join(format!("k8sd-{number}"))).unwrap();
        }
        std::fs::create_dir(&from).unwrap();
        set_aside(&from, dir.path(), "k8sd").unwrap();
        drop_surplus(dir.path(), "k8sd", 2).unwrap();
        assert_eq!(names(dir.path()), ["k8sd-10000000000", "k8sd-9999999999"]);
    }

    #[test]
    fn a_directory_set_aside_is_counted_for_its_own_name_only() {
        let of = |path: &str, name| parse_number(Path::new(path), name);
        assert_eq!(of("/q/k8sd-1700000000", "k8sd"), Some(1_700_000_000));
        assert_eq!(of("/q/k8s-dqlite-1700000000", "k8sd"), None);
        assert_eq!(of("/q/k8sd-undone-1700000000", "k8sd"), None);
        assert_eq!(of("/q/k8s-dqlite-17", "k8s-dqlite"), Some(17));
    }

    #[test]
    fn however_often_something_is_set_aside_only_the_newest_stay() {
        let dir = tempfile::tempdir().unwrap();
        for seconds in 1_700_000_001..=1_700_000_009_u64 {
            for name in ["k8sd-undone", "k8sd"] {
                std::fs::create_dir(dir.path().join(format!("{name}-{seconds}"))).unwrap();
            }
        }
        drop_surplus(dir.path(), "k8sd-undone", 2).unwrap();
        assert!(dir.path().join("k8sd-undone-1700000009").exists());
        assert!(dir.path().join("k8sd-undone-1700000008").exists());
        assert!(!dir.path().join("k8sd-undone-1700000007").exists());
        assert!(dir.path().join("k8sd-1700000001").exists());
    }
}
