//! The invariants that must hold after every single change, and at the end.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use two_node_ha_disk::effects::Change;
use two_node_ha_disk::link::{PathKind, inspect};
use two_node_ha_host::store::{Record, takeover_copy};
use two_node_ha_node::database::raft_directory;
use two_node_ha_planner::record::{Epoch, Phase};
use two_node_ha_planner::{Database, State};

use super::bench::{Bench, Node};
use super::{etcd, raft};

/// Checks the invariants after each change by a node that has power.
pub fn after(bench: &Bench, index: usize, change: &Change<'_>) {
    let node = &bench.nodes[index];
    let mounted = bench.volume_on.get() == Some(index);
    let changed: Vec<PathBuf> = match change {
        Change::Rename(from, to) => vec![real(from), real(to)],
        Change::Exchange(one, other) => vec![real(one), real(other)],
        Change::Make(path) | Change::Remove(path) => vec![real(path)],
        Change::RemoveTree(path) => vec![real(path)],
        Change::Sync(_) | Change::SyncDirectory(_) | Change::SyncAll(_) => return,
        Change::Write(_) | Change::Other(..) => Vec::new(),
    };
    if !changed.is_empty() {
        check_links(node, mounted);
    }
    for path in changed {
        check_not_running(node, &path);
        if mounted {
            check_copy(node, &path);
        }
        check_unreadable(node, &path);
    }
    // Each service that accepts writes accepts one after each change. If a directory were copied or exchanged beneath
    // it, a write would be missing.
    bench.write();
}

/// Checks I2, and that the empty mount point stays empty.
fn check_links(node: &Node, mounted: bool) {
    for database in node.config.k8s.databases() {
        let state = node.state(database);
        let volume = node.paths.on_volume(&node.config, database);
        let running = node.running.borrow().contains_key(database.name());
        let role_link = node.paths.role_link(&node.config, database);
        let state = state
            .read_link()
            .ok()
            .filter(|to| *to == role_link)
            .unwrap_or(state);
        match inspect(&state).unwrap() {
            PathKind::Directory => {}
            PathKind::Link(to) if to == node.paths.spare(database) => {}
            PathKind::Link(to) if to == volume => {
                assert!(
                    mounted || !running,
                    "I2: {database} runs on an unmounted volume"
                );
            }
            found => panic!("I2: {} is {found:?}", state.display()),
        }
    }
    if !mounted {
        let point = node.paths.mount_point(&node.config);
        let files = fs::read_dir(&point).map_or(0, Iterator::count);
        assert_eq!(
            files, 0,
            "I2: something was written into the empty mount point"
        );
    }
}

/// I1: a link, or a name in a database's directory, changes only while its service is stopped.
fn check_not_running(node: &Node, path: &Path) {
    for database in node.config.k8s.databases() {
        if !node.running.borrow().contains_key(database.name()) {
            continue;
        }
        let state = node.state(database);
        // etcd does not read the marks beside its `member` directory.
        if database == Database::Etcd && etcd::is_mark(path) {
            continue;
        }
        let opened = fs::canonicalize(&state).unwrap();
        assert!(
            path != real(&state) && !path.starts_with(&opened),
            "I1: {} changed while {database} runs there",
            path.display()
        );
    }
}

/// The copy exists before anything of a pending database changes.
fn check_copy(node: &Node, path: &Path) {
    // The socket, or the link in its place, holds no data.
    let socket = node.config.k8s.distribution.datastore.socket;
    if !path.starts_with(node.paths.mount_point(&node.config))
        || socket.is_some_and(|name| path.ends_with(name))
    {
        return;
    }
    let Ok(Some(epoch)) = Epoch::read(&node.paths.epoch(&node.config)) else {
        return;
    };
    for database in node.config.k8s.dqlite_databases() {
        let volume = node.paths.on_volume(&node.config, database);
        if epoch.phase(database) == Phase::Pending && path.starts_with(volume) {
            let copy = takeover_copy::directory(&node.paths, &node.config, epoch.epoch)
                .join(database.name());
            assert!(
                copy.exists(),
                "{} changed without a copy of {database}",
                path.display()
            );
        }
    }
}

/// I10: others can read none of this project's files.
fn check_unreadable(node: &Node, path: &Path) {
    let state = node.paths.state();
    let private = node.paths.private_on_volume(&node.config);
    for top in [state, private] {
        if !path.starts_with(&top) || !top.exists() {
            continue;
        }
        let mode = fs::metadata(&top).unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0, "I10: {} is open to others", top.display());
        let Ok(meta) = fs::symlink_metadata(path) else {
            continue;
        };
        // New directories among the copies are private themselves, too. Links share the mode of their original.
        let new = path.strip_prefix(&top).unwrap();
        if new.starts_with("before-epoch-") && meta.is_dir() {
            assert_eq!(
                meta.permissions().mode() & 0o077,
                0,
                "I10: {}",
                path.display()
            );
        }
    }
}

fn real(path: &Path) -> PathBuf {
    let parent = path
        .parent()
        .and_then(|parent| fs::canonicalize(parent).ok());
    match parent {
        Some(parent) => parent.join(path.file_name().unwrap()),
        None => path.to_path_buf(),
    }
}

/// Checks the invariants once both nodes have settled.
pub fn at_rest(bench: &Bench, holder: usize) {
    let node = &bench.nodes[holder];
    let epoch = Epoch::read(&node.paths.epoch(&node.config))
        .unwrap()
        .unwrap();
    assert!(epoch.is_complete() && epoch.owner == node.name);
    for database in node.config.k8s.dqlite_databases() {
        let raft_of = |state: &Path| raft::load(&raft_directory(database, state)).unwrap();
        let log = raft_of(&node.paths.on_volume(&node.config, database));
        // I9
        assert_eq!(
            log.writes(),
            bench.acknowledged(database),
            "I9: acknowledged writes of {database} are missing"
        );
        // I7: the founding, and at most one recovery for each epoch after the first.
        let changes = u64::try_from(log.changes()).unwrap();
        // A handover writes two configurations.
        assert!(
            changes <= epoch.epoch + 2 * bench.handovers.get(),
            "I7: {changes} configurations of {database} in epoch {}",
            epoch.epoch
        );
        // The copy is the database as it was when the epoch began. At first, nothing but a recovery follows it.
        let copy =
            takeover_copy::directory(&node.paths, &node.config, epoch.epoch).join(database.name());
        if epoch.epoch > 1 {
            let copy = raft_of(&copy);
            let next = copy.entries.len();
            assert_eq!(copy.entries[..], log.entries[..next]);
            // A log that was written off the volume may have come in between.
            assert!(bench.handovers.get() > 0 || log.entries[next].starts_with("change "));
        }
    }
    etcd::at_rest(bench, holder);
    let copies = takeover_copy::all(&node.paths, &node.config).unwrap().len();
    // A cut between the end of a takeover and the removal of old copies leaves one more copy until the next takeover.
    assert!(copies <= 3, "{copies} copies");
    for (index, node) in bench.nodes.iter().enumerate() {
        if !bench.alive(index) {
            continue;
        }
        let status = node.shared.borrow().as_ref().unwrap().status().unwrap();
        let wanted = if index == holder {
            State::PrimaryRunning
        } else {
            State::SecondaryRunning
        };
        assert_eq!(status.state, wanted, "{}: {status:#?}", node.name);
        for database in node.config.k8s.dqlite_databases() {
            let running = node.running.borrow().get(database.name()).cloned().unwrap();
            assert_eq!(
                running.voter,
                index == holder,
                "{database} on {}",
                node.name
            );
            let there = node.inode(database);
            assert_eq!(
                running.opened, there,
                "I1: {database} runs on a directory that is gone"
            );
        }
        check_private(&node.paths.state());
    }
    check_private(&node.paths.private_on_volume(&node.config));
    if node.config.k8s.distribution.is_microk8s() {
        check_private(&node.paths.mount_point(&node.config));
    }
}

/// I10: others cannot enter the top directory, and so reach nothing below it.
fn check_private(top: &Path) {
    let mode = fs::metadata(top).unwrap().permissions().mode();
    assert_eq!(mode & 0o077, 0, "I10: {} is open to others", top.display());
}
