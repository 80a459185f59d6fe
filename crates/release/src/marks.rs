//! Reads from the gates which services write a database, and where. The gates exist even if the configuration is
//! missing or broken.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use two_node_ha_config::{Distribution, Store};
use two_node_ha_node::Paths;

/// The generator's drop-in in `NAME.service.d`.
const DROP_IN: &str = "50-two-node-ha.conf";
/// This project's section in the drop-in; systemd ignores sections that begin with `X-`. It has no format version,
/// because a mismatch must never block a release, and the installed generator rewrites it at every `daemon-reload`
/// anyway. Keys may be added, but must never change their meaning.
const SECTION: &str = "[X-TwoNodeHA]";

/// The units that write a database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Units {
    /// The units that the gates name.
    Gated(BTreeSet<String>),
    /// The fallback if no gate names a unit: match the snap's standard service names.
    Default,
}

impl Units {
    /// Whether a unit, or its control group, is one of them.
    pub fn has(&self, unit: &str) -> bool {
        match self {
            Self::Gated(units) => units.contains(unit),
            Self::Default => unit
                .strip_prefix("snap.")
                .and_then(|rest| rest.strip_suffix(".service"))
                .and_then(|rest| rest.split_once('.'))
                .is_some_and(|(snap, service)| {
                    // Other snaps have a service called etcd, too.
                    let is_ours = |store: &Store| {
                        store.database.is_dqlite() || snap.starts_with(Distribution::K8S_ETCD.snap)
                    };
                    known_stores().any(|store| store.service == service && is_ours(store))
                }),
        }
    }
}

/// The databases of all distributions.
fn known_stores() -> impl Iterator<Item = &'static Store> {
    Distribution::ALL
        .iter()
        .flat_map(|distribution| distribution.stores())
}

/// Reads the units from the gates.
pub fn units(paths: &Paths) -> Units {
    let units: BTreeSet<String> = gates(paths).into_iter().map(|(unit, _)| unit).collect();
    if units.is_empty() {
        Units::Default
    } else {
        Units::Gated(units)
    }
}

/// The state directories that the gates name, or the default ones of every snap that has them.
pub fn state_directories(paths: &Paths) -> Vec<PathBuf> {
    let marked: Vec<PathBuf> = gates(paths)
        .into_iter()
        .filter_map(|(_, directory)| directory)
        .map(|directory| paths.at(&directory))
        .collect();
    if !marked.is_empty() {
        return marked;
    }
    let mut found = Vec::new();
    for snap in names(&paths.at(Path::new("/var/snap"))) {
        found.extend(
            known_stores().map(|store| snap.join(store.role_link.unwrap_or(store.directory))),
        );
    }
    found.sort();
    found.dedup();
    found.retain(|path| path.symlink_metadata().is_ok());
    found
}

/// The minor number of the volume's device, from the gates. The node may have other DRBD devices, and processes on
/// those are not in the way.
pub fn minor(paths: &Paths) -> Option<u32> {
    drop_ins(paths)
        .iter()
        .find_map(|(_, text)| minor_of_gate(text))
}

/// Parses `--minor N` from a gate's `ExecCondition=` line.
fn minor_of_gate(gate: &str) -> Option<u32> {
    let question = gate
        .lines()
        .find(|line| line.starts_with("ExecCondition="))?;
    let mut words = question.split(' ').skip_while(|word| *word != "--minor");
    words.nth(1)?.parse().ok()
}

/// The gates of databases: the unit, and its state directory if the gate names one.
fn gates(paths: &Paths) -> Vec<(String, Option<PathBuf>)> {
    let marked = |(unit, text): (String, String)| Some((unit, mark(&text)?));
    drop_ins(paths).into_iter().filter_map(marked).collect()
}

/// The gates of all services of the snap: unit and text.
fn drop_ins(paths: &Paths) -> Vec<(String, String)> {
    let mut found = Vec::new();
    for directory in names(&paths.at(Path::new("/run/systemd/generator"))) {
        let unit = directory
            .file_name()
            .and_then(|name| name.to_str()?.strip_suffix(".d"))
            .filter(|unit| unit.starts_with("snap.") && unit.ends_with(".service"));
        let Some(unit) = unit else { continue };
        let Ok(text) = fs::read_to_string(directory.join(DROP_IN)) else {
            continue;
        };
        found.push((unit.to_owned(), text));
    }
    found
}

/// Parses a drop-in's `[X-TwoNodeHA]` section. Returns `None` if the service writes no database, and otherwise its
/// optional state directory.
fn mark(text: &str) -> Option<Option<PathBuf>> {
    let mut ours = false;
    let (mut writes, mut state) = (false, None);
    for line in text.lines() {
        if line.starts_with('[') {
            ours = line == SECTION;
        } else if ours {
            match line.split_once('=') {
                Some(("WritesDatabase", "yes")) => writes = true,
                // The generator escapes `%` as `%%`, as in every other value.
                Some(("StateDirectory", path)) => state = Some(path.replace("%%", "%").into()),
                Some(_) | None => {}
            }
        }
    }
    writes.then_some(state)
}

fn names(directory: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(directory) else {
        return Vec::new();
    };
    entries.flatten().map(|entry| entry.path()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paths(dir: &tempfile::TempDir) -> Paths {
        Paths::rooted(dir.path().to_path_buf())
    }

    fn gate(dir: &tempfile::TempDir, unit: &str, text: &str) {
        let gate = dir
            .path()
            .join("run/systemd/generator")
            .join(format!("{unit}.d"));
        fs::create_dir_all(&gate).unwrap();
        fs::write(gate.join(DROP_IN), text).unwrap();
    }

    #[test]
    fn without_gates_the_services_are_known_by_their_names() {
        let dir = tempfile::tempdir().unwrap();
        let units = units(&paths(&dir));
        for name in ["snap.k8s.k8sd.service", "snap.k8s-edge.k8s-dqlite.service"] {
            assert!(units.has(name), "{name}");
        }
        for name in [
            "snap.k8s.kubelet.service",
            "k8sd.service",
            "snap.k8s.k8sd.service.d",
            "snap.k8s.x.k8sd.service",
        ] {
            assert!(!units.has(name), "{name}");
        }
    }

    #[test]
    fn a_gate_that_says_so_writes_a_database_and_others_do_not() {
        let dir = tempfile::tempdir().unwrap();
        let marked = "[Unit]\nAfter=x\n\n[X-TwoNodeHA]\nWritesDatabase=yes\n\
                      StateDirectory=/var/snap/edge/a 100%% b\n";
        gate(&dir, "snap.edge.mystore.service", marked);
        gate(&dir, "snap.edge.kubelet.service", "[Unit]\nAfter=x\n");
        gate(&dir, "other.service", marked);
        gate(&dir, "snap.edge.mystore.timer", marked);
        let paths = paths(&dir);
        let units = units(&paths);
        assert_eq!(
            units,
            Units::Gated(["snap.edge.mystore.service".to_owned()].into())
        );
        assert!(!units.has("snap.k8s.k8sd.service"));
        assert_eq!(
            state_directories(&paths),
            [dir.path().join("var/snap/edge/a 100% b")]
        );
    }

    #[test]
    fn the_gates_of_every_version_are_understood_and_so_is_what_is_added_to_them() {
        let here = two_node_ha_sample::contract::fixtures(env!("CARGO_MANIFEST_DIR"));
        let gate = here.read(1, "gate.conf");
        let state = PathBuf::from("/var/snap/k8s/common/var/lib/k8s-dqlite");
        assert_eq!(mark(&gate), Some(Some(state.clone())));
        assert_eq!(minor_of_gate(&gate), Some(0));
        let more = gate.replace(SECTION, "[X-TwoNodeHA]\nShape=round");
        assert_eq!(mark(&more), Some(Some(state)));
    }

    #[test]
    fn a_mark_in_another_section_is_none() {
        assert_eq!(mark("[Service]\nWritesDatabase=yes\n"), None);
        assert_eq!(
            mark("[X-TwoNodeHA]\nWritesDatabase=yes\n[Service]\nStateDirectory=/x\n"),
            Some(None)
        );
    }

    #[test]
    fn without_gates_the_default_state_directories_of_each_snap_count() {
        let dir = tempfile::tempdir().unwrap();
        let lib = dir.path().join("var/snap/k8s/common/var/lib");
        fs::create_dir_all(lib.join("k8sd/state")).unwrap();
        // A link that leads nowhere counts, too.
        std::os::unix::fs::symlink("/nowhere", lib.join("k8s-dqlite")).unwrap();
        fs::create_dir_all(dir.path().join("var/snap/firefox/common")).unwrap();
        let mut found = state_directories(&paths(&dir));
        found.sort();
        assert_eq!(found, [lib.join("k8s-dqlite"), lib.join("k8sd/state")]);
    }

    #[test]
    fn without_gates_only_the_etcd_of_the_k8s_snap_counts() {
        assert!(Units::Default.has("snap.k8s.etcd.service"));
        assert!(!Units::Default.has("snap.etcd.etcd.service"));
    }
}
