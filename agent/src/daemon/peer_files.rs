//! Which of this node's files the peer may fetch, and when. Other tests use the node that is made here.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};

use two_node_ha_node::Paths;
use two_node_ha_peer::server::OfferedFile;
use two_node_ha_planner::report::Report;
use two_node_ha_planner::{Database, State, world};
use two_node_ha_protocol::control::Status;

use super::Message;
use super::shared::Shared;

/// A report of haone.
pub(super) fn report(state: State, epoch: u64) -> Report {
    Report {
        node: "haone".into(),
        logs: BTreeMap::new(),
        ..world::report(state, epoch)
    }
}

/// haone, with the bundles of these epochs on the volume. Nobody receives its messages.
pub(super) fn node(bundles: &[u64]) -> (Shared, tempfile::TempDir) {
    node_with_messages(channel().0, bundles)
}

/// haone, with the bundles of these epochs on the volume. Its messages go to `messages`.
pub(super) fn node_with_messages(
    messages: Sender<Message>,
    bundles: &[u64],
) -> (Shared, tempfile::TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let config = Arc::new(world::config());
    let node = config.this_node().unwrap().clone();
    let paths = Paths::rooted(dir.path().to_path_buf());
    for epoch in bundles {
        let directory = paths.volume_bundle(&config, *epoch);
        fs::create_dir_all(&directory).unwrap();
        for database in Database::DQLITE {
            fs::write(directory.join(format!("{database}.tar.gz")), "bundle").unwrap();
            let volume = paths.on_volume(&config, database);
            let raft = two_node_ha_node::database::raft_directory(database, &volume);
            fs::create_dir_all(&raft).unwrap();
            fs::write(raft.join("cluster.yaml"), "bundle").unwrap();
        }
    }
    for database in Database::DQLITE {
        let spare = two_node_ha_node::database::raft_directory(database, &paths.spare(database));
        fs::create_dir_all(&spare).unwrap();
        for name in ["metadata1", "open-1", "dqlite-lock", "info.yaml"] {
            fs::write(spare.join(name), "").unwrap();
        }
    }
    fs::create_dir_all(paths.run()).unwrap();
    (Shared::new(config, paths, node, messages), dir)
}

/// Publishes a report of haone's agent.
pub(super) fn publish(shared: &Shared, report: Report) {
    let o = world::booted();
    let decision = world::decide(&o);
    let status = Status {
        format: 1,
        node: o.node.clone(),
        peer: o.peer.clone(),
        state: report.state,
        settled: true,
        reasons: Vec::new(),
        warnings: Vec::new(),
        conditions: Vec::new(),
        remedy: None,
        doing: None,
        epoch: report.epoch,
        owner: None,
        drbd: o.drbd.clone(),
        mount: o.mount.clone(),
        request: o.request,
        services: o.services,
        peer_state: String::new(),
        trust: o.trust.clone(),
        takeover: None,
        drills: Vec::new(),
        etcd_version: None,
        version: None,
        api_answers: None,
        room: None,
        backup: None,
        storage: None,
        locked: false,
        workloads: None,
    };
    shared.publish(status, (o, decision), report);
}

fn names(files: Result<Vec<OfferedFile>, String>) -> Vec<String> {
    files.unwrap().into_iter().map(|given| given.name).collect()
}

#[test]
fn a_bundle_is_given_only_by_the_voter_of_that_very_epoch() {
    let (shared, _dir) = node(&[1, 2, 3]);
    assert!(shared.bundle(2).is_err(), "nothing is known yet");
    publish(&shared, report(State::PrimaryRunning, 2));
    assert_eq!(
        names(shared.bundle(2)),
        ["k8sd.cluster.yaml", "k8s-dqlite.cluster.yaml"]
    );
    for other in [1, 3] {
        let why = shared.bundle(other).unwrap_err();
        assert!(
            why.contains(&format!("not the voter of epoch {other}")),
            "{why}"
        );
    }
    for state in [State::Recovering, State::SecondaryRunning, State::Draining] {
        publish(&shared, report(state, 2));
        let why = shared.bundle(2).unwrap_err();
        assert!(why.contains("not the voter of epoch 2"), "{state}: {why}");
    }
    publish(&shared, report(State::PrimaryRunning, 2));
    shared.volume.set_leaving(true);
    assert!(shared.bundle(2).unwrap_err().contains("leaving the volume"));
    shared.volume.set_leaving(false);
    shared.retract_voter();
    assert!(shared.bundle(2).is_err(), "it may be the voter no more");
}

#[test]
fn a_spare_is_given_the_members_the_trust_store_and_the_certificate_of_now() {
    let (shared, _dir) = node(&[]);
    publish(&shared, report(State::PrimaryRunning, 1));
    let why = shared.bundle(1).unwrap_err();
    assert!(why.starts_with("there is no /"), "{why}");
    assert!(why.ends_with("/k8sd/database/cluster.yaml"), "{why}");
    for database in Database::DQLITE {
        let volume = shared.paths.on_volume(&shared.config, database);
        let raft = two_node_ha_node::database::raft_directory(database, &volume);
        fs::create_dir_all(&raft).unwrap();
        // Raft's files and the voter's own files are not offered.
        for name in [
            "cluster.yaml",
            "info.yaml",
            "open-1",
            "metadata1",
            "recovery.yaml",
        ] {
            fs::write(raft.join(name), "").unwrap();
        }
        fs::write(volume.join("cluster.crt"), "").unwrap();
    }
    let k8sd = shared.paths.on_volume(&shared.config, Database::K8sd);
    fs::create_dir_all(k8sd.join("truststore/older")).unwrap();
    for name in ["haone.yaml", "hatwo.yaml", "notes.txt"] {
        fs::write(k8sd.join("truststore").join(name), "").unwrap();
    }
    assert_eq!(
        names(shared.bundle(1)),
        [
            "k8sd.cluster.yaml",
            "k8sd.truststore.haone.yaml",
            "k8sd.truststore.hatwo.yaml",
            "k8sd.cluster.crt",
            "k8s-dqlite.cluster.yaml",
            "k8s-dqlite.cluster.crt",
        ]
    );
}

#[test]
fn rafts_files_are_given_only_by_a_node_that_is_no_voter_and_whose_databases_are_stopped() {
    let (shared, _dir) = node(&[]);
    assert!(shared.log(Database::K8sd).is_err(), "nothing is known yet");
    let waits = report(State::SecondaryWait, 2);
    publish(&shared, waits.clone());
    assert_eq!(names(shared.log(Database::K8sd)), ["metadata1", "open-1"]);
    for (voter, wants_voter) in [(true, false), (false, true)] {
        publish(
            &shared,
            Report {
                voter,
                wants_voter,
                ..waits.clone()
            },
        );
        let why = shared.log(Database::K8sd).unwrap_err();
        assert!(why.contains("itself"), "{why}");
    }
    publish(
        &shared,
        Report {
            datastore_running: true,
            ..waits.clone()
        },
    );
    let why = shared.log(Database::K8sd).unwrap_err();
    assert!(why.contains("is not stopped"), "{why}");
    publish(&shared, waits);
    fs::write(shared.paths.token(), "").unwrap();
    let why = shared.log(Database::K8sd).unwrap_err();
    assert!(why.contains("is not stopped"), "it may start: {why}");
}

#[test]
fn a_log_may_be_fetched_at_once_when_its_database_has_been_stopped_for_it() {
    let (shared, _dir) = node(&[]);
    let running = Report {
        datastore_running: true,
        ..report(State::SecondaryWait, 2)
    };
    publish(&shared, running);
    shared.log(Database::K8sd).unwrap_err();
    // The next turn publishes it later.
    shared.mark_databases_stopped();
    assert_eq!(names(shared.log(Database::K8sd)), ["metadata1", "open-1"]);
}

#[test]
fn a_member_that_never_had_a_log_gives_none_and_one_whose_log_cannot_be_read_says_so() {
    let (shared, _dir) = node(&[]);
    publish(&shared, report(State::SecondaryWait, 2));
    let spare = shared.paths.spare(Database::K8sd);
    let raft = two_node_ha_node::database::raft_directory(Database::K8sd, &spare);
    fs::remove_dir_all(&raft).unwrap();
    assert_eq!(shared.log(Database::K8sd), Ok(Vec::new()));
    fs::write(&raft, "no directory").unwrap();
    let why = shared.log(Database::K8sd).unwrap_err();
    assert!(
        why.starts_with(&format!("reading {}: ", raft.display())),
        "{why}"
    );
}

#[test]
fn only_a_report_that_lets_the_peer_start_its_kubelet_spends_the_fencings() {
    use two_node_ha_protocol::peer::{Request, VERSION};
    let (shared, _dir) = node(&[]);
    for (state, spends) in [(State::Recovering, false), (State::PrimaryRunning, true)] {
        publish(&shared, report(state, 2));
        shared.workloads.load();
        two_node_ha_peer::server::Agent::answer(&shared, Request::Report { version: VERSION });
        assert_eq!(shared.workloads.had_contact(), spends, "{state}");
    }
}
