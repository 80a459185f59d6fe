//! Freezes pods by their control groups. Each is noted in `/run` first, so that the agent can thaw it (V6).

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
use std::{fs, io};

use two_node_ha_disk::{list_if_there, private_directory, remove_file_if_there};
use two_node_ha_node::Paths;

use crate::process::find_pod;

const SWITCH: &str = "cgroup.freeze";

/// The control group of each pod on this node, by its uid. Only version 2 counts: what version 1 freezes cannot be killed.
pub fn list_pods(paths: &Paths) -> BTreeMap<String, PathBuf> {
    let mut open = Vec::from(
        ["kubepods", "kubepods.slice"].map(|name| paths.at(Path::new("/sys/fs/cgroup")).join(name)),
    );
    let mut pods = BTreeMap::new();
    while let Some(parent) = open.pop() {
        for group in fs::read_dir(parent)
            .into_iter()
            .flatten()
            .flatten()
            .filter(|one| one.file_type().is_ok_and(|kind| kind.is_dir()))
        {
            match find_pod(&group.file_name().to_string_lossy()) {
                Some(uid) => drop(pods.insert(uid, group.path())),
                None => open.push(group.path()),
            }
        }
    }
    pods
}

/// Thaws when it is dropped.
#[derive(Debug)]
pub struct Freeze<'a> {
    groups: &'a [&'a Path],
    /// Those that it has frozen, with their notes. What somebody else has frozen stays so.
    own: Vec<(&'a Path, PathBuf)>,
}

impl<'a> Freeze<'a> {
    pub fn begin(paths: &Paths, groups: &'a [&'a Path]) -> io::Result<Self> {
        let mut freeze = Self {
            groups,
            own: Vec::new(),
        };
        let stamp = UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
        private_directory(&paths.frozen())?;
        for (number, group) in groups.iter().enumerate() {
            if !fs::read(group.join(SWITCH)).is_ok_and(|state| state.starts_with(b"1")) {
                let note = paths.frozen().join(format!("{stamp}-{number}"));
                std::os::unix::fs::symlink(group, &note)?;
                freeze.own.push((group, note));
                switch(group, b"1")?;
            }
        }
        Ok(freeze)
    }

    /// Whether all their processes stand still.
    pub fn holds(&self) -> bool {
        self.groups.iter().all(|group| {
            fs::read_to_string(group.join("cgroup.events"))
                .map_or_else(|_| !group.exists(), |events| events.contains("frozen 1"))
        })
    }
}

impl Drop for Freeze<'_> {
    fn drop(&mut self) {
        for (group, note) in &self.own {
            // After a failure the note stays, for the agent.
            let _ = switch(group, b"0").and_then(|()| fs::remove_file(note));
        }
    }
}

/// The notes of the frozen groups. Each freeze has other ones.
pub fn list_notes(paths: &Paths) -> io::Result<Vec<PathBuf>> {
    Ok(list_if_there(&paths.frozen())?
        .iter()
        .map(fs::DirEntry::path)
        .collect())
}

/// Thaws all that are noted, also beside one that fails.
pub fn thaw(paths: &Paths) -> io::Result<()> {
    let mut result = Ok(());
    for note in list_notes(paths)? {
        result = result.and(switch(&note, b"0").and_then(|()| remove_file_if_there(&note)));
    }
    result
}

/// A pod may end at any time.
fn switch(group: &Path, state: &[u8]) -> io::Result<()> {
    match fs::File::options()
        .write(true)
        .open(group.join(SWITCH))
        .and_then(|mut file| file.write_all(state))
    {
        Err(_) if !group.exists() => Ok(()),
        done => done,
    }
}
