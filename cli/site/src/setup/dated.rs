//! The names of files that are put aside.

use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, io};

/// Appends the current Unix time to the path's name.
pub fn dated(path: &Path) -> PathBuf {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    with(path, &format!("-{}", now.map_or(0, |now| now.as_secs())))
}

/// Lists the siblings of `path` that have a timestamp suffix (`NAME-1795636861`), oldest first.
pub fn kept(path: &Path) -> Result<Vec<PathBuf>, String> {
    let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
        return Ok(Vec::new());
    };
    let name = format!("{}-", name.to_string_lossy());
    let entries = match fs::read_dir(parent) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(|error| format!("reading {}: {error}", parent.display()))?,
    };
    let entries = entries.flatten();
    let number = |entry: &fs::DirEntry| {
        let entry = entry.file_name();
        entry.to_str()?.strip_prefix(&name)?.parse::<u64>().ok()
    };
    let mut found: Vec<(u64, PathBuf)> = entries
        .filter_map(|entry| Some((number(&entry)?, entry.path())))
        .collect();
    found.sort();
    Ok(found.into_iter().map(|(_, path)| path).collect())
}

/// Appends `ending` to the path's name.
pub fn with(path: &Path, ending: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(ending);
    name.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_remove_has_dated_is_found_and_not_its_neighbours() {
        let dir = tempfile::tempdir().unwrap();
        for name in [
            "two-node-ha-1800000000",
            "two-node-ha-900",
            "two-node-ha-peer",
            "two-node-ha",
            "two-node-ha-9x",
        ] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        let found = kept(&dir.path().join("two-node-ha")).unwrap();
        assert_eq!(
            found,
            ["two-node-ha-900", "two-node-ha-1800000000"].map(|name| dir.path().join(name))
        );
    }
}
