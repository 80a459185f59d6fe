//! The snap's programs on the bench, with the behaviour of k8s-dqlite and k8sd that matters to a program that changes
//! their files: what they refuse, what they write, and that they do not sync it.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};

use two_node_ha_agent::gate;
use two_node_ha_disk::effects;
use two_node_ha_dqlite::{format_info, identity_trap, inspect, read_info};
use two_node_ha_host::links::revision::Backend;
use two_node_ha_host::store::{Record, journal_or_new};
use two_node_ha_node::database::raft_directory;
use two_node_ha_planner::Database;
use two_node_ha_planner::observation::Request;
use two_node_ha_planner::record::Epoch;

use super::bench::{Bench, Node, Running};
use super::{etcd, raft};

/// The result of a program. The inner error is its refusal, the outer one a cut of the power.
type Said = io::Result<Result<(), String>>;

pub fn control_socket(node: &Node) -> PathBuf {
    node.state(Database::K8sd).join("control.socket")
}

/// systemd starts a gated service.
pub fn start(bench: &Bench, index: usize, service: &str) -> Said {
    let node = &bench.nodes[index];
    if service == Database::Etcd.name() {
        return Ok(etcd::start(bench, index));
    }
    if !node.paths.token().exists() || node.running.borrow().contains_key(service) {
        return Ok(Ok(()));
    }
    let mut running = Running {
        opened: None,
        voter: false,
    };
    if let Some(database) = Database::DQLITE.into_iter().find(|d| d.name() == service) {
        if !bench.gates_open.get() && !gate_opens(node, database) {
            return Ok(Ok(()));
        }
        check_place(bench, index, database);
        let state = node.state(database);
        // A database writes as soon as it starts.
        bench.takes_changes(index, &state)?;
        if database == Database::K8sd {
            if let Err(why) = consume_bundle(&state)? {
                return Ok(Err(why));
            }
            let socket = control_socket(node);
            let _ = fs::remove_file(&socket);
            drop(UnixListener::bind(socket).unwrap());
        }
        running.opened = node.inode(database);
        running.voter = match open(bench, index, database) {
            Ok(voter) => voter,
            Err(why) => return Ok(Err(why)),
        };
    }
    node.running.borrow_mut().insert(service.into(), running);
    if service == Database::K8sd.name() && node.config.k8s.datastore() == Database::Etcd {
        // k8sd starts etcd at each of its own starts, and fails with it.
        return Ok(etcd::start(bench, index));
    }
    Ok(Ok(()))
}

/// The gate's own check, at the very start of the service.
fn gate_opens(node: &Node, database: Database) -> bool {
    let state = node.config.k8s.role_link(database);
    let minor = Some(node.config.volume.minor);
    let mut view = gate::observe(&node.paths, Some(&state), minor).unwrap();
    view.held = is_held(node);
    match Backend::of(&node.paths, &node.config, database) {
        Some(backend) => gate::judge_in_revision(&view, &backend).is_ok(),
        None => view.judge().is_ok(),
    }
}

/// Checks the place where a database starts, whatever has started it.
fn check_place(bench: &Bench, index: usize, database: Database) {
    let node = &bench.nodes[index];
    let on_volume = fs::canonicalize(node.state(database))
        .is_ok_and(|state| state.starts_with(node.paths.mount_point(&node.config)));
    let held = is_held(node);
    if on_volume {
        assert!(
            held,
            "I8: {database} starts on the volume, and nobody holds the role on {}",
            node.name
        );
    } else {
        assert_ne!(
            bench.volume_on.get(),
            Some(index),
            "I2: {database} starts on {}'s own disk beside the volume, which is mounted there",
            node.name
        );
        assert!(
            !held,
            "I2: {database} starts on {0}'s own disk, and {0} holds the voter's role",
            node.name
        );
    }
}

/// Whether the failover unit's process has the lock, which it keeps until it is asked to stop.
pub fn is_held(node: &Node) -> bool {
    let shared = node.shared.borrow();
    shared
        .as_ref()
        .is_some_and(|s| s.request() == Request::Hold)
}

/// I8: a spare beside which a voter starts was made for the voter's epoch.
fn spare_of_this_epoch(bench: &Bench, index: usize, database: Database) {
    let [node, other] = [&bench.nodes[index], &bench.nodes[Bench::other(index)]];
    let runs = other.running.borrow().contains_key(database.name());
    if !runs || !bench.alive(Bench::other(index)) {
        return;
    }
    let epoch = Epoch::read(&node.paths.epoch(&node.config))
        .unwrap()
        .unwrap();
    let journal = journal_or_new(&other.paths.journal(), other.name).unwrap();
    assert_eq!(
        journal.spare_epoch.get(&database),
        Some(&epoch.epoch),
        "I8: the voter of {database} starts beside a spare of another epoch on {}",
        other.name
    );
}

/// dqlite opens its directory. Returns whether it is a voter.
fn open(bench: &Bench, index: usize, database: Database) -> Result<bool, String> {
    let node = &bench.nodes[index];
    let raft = raft_directory(database, &node.state(database));
    let found = inspect(&raft).map_err(|error| error.to_string())?;
    if let Some(trap) = identity_trap(&found) {
        panic!("I6: {database} starts on {}: {trap}", raft.display());
    }
    let log = raft::load(&raft)?;
    let me = read_info(&raft).unwrap().unwrap();
    if log.voter() != Some(me.id) {
        return Ok(false);
    }
    assert_eq!(
        log.writes(),
        bench.acknowledged(database),
        "I9: {database} starts on {} without some acknowledged writes",
        node.name
    );
    let other = &bench.nodes[Bench::other(index)];
    let second = other
        .running
        .borrow()
        .get(database.name())
        .is_some_and(|r| r.voter);
    assert!(
        !(second && bench.alive(Bench::other(index))),
        "I8: two voters of {database}"
    );
    assert_eq!(
        bench.volume_on.get(),
        Some(index),
        "I2: a voter of {database} starts off the volume"
    );
    spare_of_this_epoch(bench, index, database);
    raft::start(&raft);
    Ok(true)
}

/// k8sd's start on a directory with `recovery_db.tar.gz` (k8s-snap, cluster_recover.go). A crash can interrupt it at
/// the same points as the real one.
fn consume_bundle(state: &Path) -> Said {
    let bundle = state.join("recovery_db.tar.gz");
    let (fresh, database) = (state.join("recovery_db"), state.join("database"));
    if !bundle.exists() {
        return Ok(Ok(()));
    }
    if let Err(why) = unpack(&bundle, &fresh)? {
        return Ok(Err(why));
    }
    let Ok(Some(me)) = read_info(&database) else {
        return Ok(Err("database recovery failed: no info.yaml".into()));
    };
    let members = fs::read(fresh.join("recovery.yaml"));
    if members.is_err() {
        return Ok(Ok(()));
    }
    raft::write(&fresh.join("info.yaml"), format_info(&me).as_bytes())?;
    effects::remove_tree(&database)?;
    effects::remove_file(&fresh.join("recovery.yaml"))?;
    effects::rename(&fresh, &database)?;
    effects::remove_file(&bundle)?;
    Ok(Ok(()))
}

/// Whether a database runs here and answers. Only a voter does, because the other node may be away.
pub fn answers(node: &Node, database: Database) -> Result<(), String> {
    let running = node.running.borrow();
    if running.get(database.name()).is_some_and(|r| r.voter) {
        Ok(())
    } else {
        Err("connection refused".into())
    }
}

/// Whether this node is the only voter, by the log.
pub fn sole_voter(node: &Node, database: Database) -> Result<bool, String> {
    let raft = raft_directory(database, &node.state(database));
    let me = read_info(&raft).unwrap().unwrap();
    Ok(raft::load(&raft)?.voter() == Some(me.id))
}

/// Adds tarballs to the bundle of this node's epoch, as an agent of the version 9ec99dc does. Spares of any version are
/// made from them.
pub fn leave_tarballs(bench: &Bench, index: usize) {
    let Node { paths, config, .. } = &bench.nodes[index];
    let epoch = Epoch::read(&paths.epoch(config)).unwrap().unwrap();
    let bundle = paths.volume_bundle(config, epoch.epoch);
    for database in Database::DQLITE {
        let raft = raft_directory(database, &paths.on_volume(config, database));
        let tarball = File::create(bundle.join(format!("{database}.tar.gz"))).unwrap();
        let gz = flate2::write::GzEncoder::new(tarball, flate2::Compression::fast());
        let mut builder = tar::Builder::new(gz);
        let mut add = |path: &Path, name: &str| builder.append_path_with_name(path, name).unwrap();
        for entry in fs::read_dir(&raft).unwrap() {
            let entry = entry.unwrap();
            let name = entry.file_name().into_string().unwrap();
            if entry.file_type().unwrap().is_file() && name != "info.yaml" {
                add(&entry.path(), &name);
            }
        }
        if database == Database::K8sd {
            // Without this file k8sd keeps the database that it has.
            add(&raft.join("cluster.yaml"), "recovery.yaml");
        }
        builder.into_inner().unwrap().finish().unwrap();
    }
}

fn unpack(tarball: &Path, into: &Path) -> Said {
    if !into.exists() {
        effects::make_directory(into, 0o755)?;
    }
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(File::open(tarball)?));
    for entry in archive.entries()? {
        let Ok(mut entry) = entry else {
            return Ok(Err("database recovery failed: unexpected EOF".into()));
        };
        let mut content = Vec::new();
        if entry.read_to_end(&mut content).is_err() {
            return Ok(Err("database recovery failed: unexpected EOF".into()));
        }
        raft::write(&into.join(entry.path()?), &content)?;
    }
    Ok(Ok(()))
}
