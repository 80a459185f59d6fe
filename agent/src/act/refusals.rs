//! What the guards of the steps refuse, without changing anything; and of which kind each failure is.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use two_node_ha_datastore::confirm::{self, Missing};
use two_node_ha_datastore::raft_repair;
use two_node_ha_disk as disk;
use two_node_ha_dqlite::Position;
use two_node_ha_host::systemd::{self, UnitState};
use two_node_ha_node::database::raft_directory;
use two_node_ha_peer::client;
use two_node_ha_peer::client::Peer;
use two_node_ha_planner::world::first_epoch;
use two_node_ha_planner::{Database, Step, Target};
use two_node_ha_protocol::peer::{Request, Response};

use super::tests::{FOREIGN, ID, NOTHING, Node, READ_ONLY, WRITABLE, drbd, write_log};
use super::{Actor, Error, FailureKind};

const EACH_THAT_NEEDS_STOPPED_SERVICES: [Step; 4] = [
    Step::Flip(Database::K8sd, Target::Volume),
    Step::Flip(Database::K8sd, Target::Spare),
    Step::RenewEpoch(2),
    Step::Recover(Database::K8sd),
];

#[test]
fn no_link_and_no_database_changes_while_the_services_are_still_allowed_to_start() {
    let mut node = Node::new(WRITABLE);
    node.record(&first_epoch("haone"));
    node.lead_all(Target::Volume);
    node.give_token();
    for step in EACH_THAT_NEEDS_STOPPED_SERVICES {
        let why = node.refused(&step);
        assert!(why.contains("still allowed to start"), "{step:?}: {why}");
    }
}

#[test]
fn no_link_or_database_changes_until_its_services_have_fully_stopped() {
    for state in [UnitState::Active, UnitState::Changing] {
        for service in ["k8sd", "k8s-dqlite"] {
            let mut node = Node::new(WRITABLE);
            node.record(&first_epoch("haone"));
            node.lead_all(Target::Volume);
            node.set(service, state);
            for step in EACH_THAT_NEEDS_STOPPED_SERVICES {
                let why = node.refused(&step);
                assert!(why.contains("still runs"), "{step:?} {service}: {why}");
            }
        }
    }
    let node = Node::new(WRITABLE);
    node.set("k8sd", UnitState::NotThere);
    node.set("k8s-dqlite", UnitState::Failed);
    // These services open nothing of the databases.
    node.set("kube-apiserver", UnitState::Active);
    node.set("kubelet", UnitState::Changing);
    assert!(node.actor.context().require_services_stopped().is_ok());
}

#[test]
fn nothing_is_written_to_a_volume_that_is_read_only_or_not_mounted_or_another() {
    for mounts in [READ_ONLY, FOREIGN, NOTHING] {
        let mut node = Node::new(mounts);
        node.record(&first_epoch("hatwo"));
        for step in [
            Step::BeginEpoch,
            Step::RenewEpoch(2),
            Step::Recover(Database::K8sd),
            Step::Flip(Database::K8sDqlite, Target::Volume),
        ] {
            let why = node.refused(&step);
            assert!(why.contains("not mounted read-write"), "{step:?}: {why}");
        }
    }
}

#[test]
fn the_mount_point_is_made_immutable_only_while_nothing_at_all_is_mounted_on_it() {
    for mounts in [WRITABLE, READ_ONLY, FOREIGN] {
        let why = Node::new(mounts).refused(&Step::ProtectMountPoint);
        assert!(why.contains("something is mounted"), "{why}");
    }
    assert!(
        Node::new(NOTHING)
            .actor
            .context()
            .require_nothing_mounted()
            .is_ok()
    );
}

#[test]
fn a_database_is_recovered_only_through_a_link_that_leads_onto_the_volume() {
    let mut node = Node::new(WRITABLE);
    node.record(&first_epoch("hatwo").taken_over_by("haone"));
    for database in Database::DQLITE {
        let why = node.refused(&Step::Recover(database));
        assert!(why.contains("does not lead onto the volume"), "{why}");
    }
}

#[test]
fn a_database_is_recovered_only_in_an_epoch_of_this_nodes_own() {
    let mut node = Node::new(WRITABLE);
    node.lead_all(Target::Volume);
    for epoch in [
        first_epoch("hatwo"),
        first_epoch("haone").taken_over_by("hatwo"),
    ] {
        node.record(&epoch);
        for database in Database::DQLITE {
            let why = node.refused(&Step::Recover(database));
            assert!(why.contains("the epoch belongs to hatwo"), "{why}");
        }
    }
}

#[test]
fn the_next_epoch_follows_on_this_nodes_own_and_on_no_other() {
    let mut node = Node::new(WRITABLE);
    node.record(&first_epoch("hatwo"));
    let why = node.refused(&Step::RenewEpoch(2));
    assert!(why.contains("of hatwo, which 2 does not follow"), "{why}");
    node.record(&first_epoch("haone"));
    let why = node.refused(&Step::RenewEpoch(3));
    assert!(why.contains("which 3 does not follow"), "{why}");
    fs::write(node.actor.paths.epoch(&node.actor.config), "{").unwrap();
    for step in [Step::RenewEpoch(2), Step::BeginEpoch] {
        let why = node.refused(&step);
        assert!(why.contains("cannot be read: /"), "{why}");
    }
}

#[test]
fn a_spare_is_not_started_while_the_volume_is_mounted_here() {
    let mut node = Node::new(WRITABLE);
    let why = node.refused(&Step::StartServices);
    assert!(why.contains("while the volume is mounted here"), "{why}");
    assert!(!node.actor.paths.token().exists());
    node.mounted(NOTHING);
    node.actor.take(&Step::StartServices, &mut |_| {}).unwrap();
    assert!(node.actor.paths.token().exists());
    assert!(!node.systemd.started.borrow().is_empty());
}

#[test]
fn a_voter_is_not_started_before_both_databases_are_this_nodes_own() {
    let mut half = first_epoch("hatwo").taken_over_by("haone");
    half.mark_recovered(Database::K8sd);
    let mut node = Node::new(WRITABLE);
    node.lead_all(Target::Volume);
    for epoch in [first_epoch("hatwo"), half] {
        node.record(&epoch);
        let why = node.refused(&Step::StartServices);
        assert!(why.contains("not all this node's yet"), "{why}");
        assert!(!node.actor.paths.token().exists());
    }
    node.record(&first_epoch("haone"));
    node.actor.take(&Step::StartServices, &mut |_| {}).unwrap();
    assert!(node.actor.paths.token().exists());
}

#[test]
fn a_voter_is_not_started_on_a_volume_that_is_not_mounted_for_writing() {
    for mounts in [READ_ONLY, FOREIGN, NOTHING] {
        let mut node = Node::new(mounts);
        node.record(&first_epoch("haone"));
        node.lead_all(Target::Volume);
        let why = node.refused(&Step::StartServices);
        assert!(why.contains("not mounted read-write"), "{why}");
    }
}

#[test]
fn nothing_is_started_where_a_state_directory_is_no_link_of_ours_or_leads_to_no_database() {
    let mut node = Node::new(NOTHING);
    let Actor { paths, config, .. } = &node.actor;
    let link = paths.state_directory(config, Database::K8sd);
    fs::remove_file(&link).unwrap();
    let why = node.refused(&Step::StartServices);
    assert!(why.contains("not a link of ours"), "{why}");
    fs::create_dir(&link).unwrap();
    let why = node.refused(&Step::StartServices);
    assert!(why.contains("not a link of ours"), "{why}");

    let mut node = Node::new(NOTHING);
    fs::remove_dir_all(node.actor.paths.spare(Database::K8sd)).unwrap();
    let why = node.refused(&Step::StartServices);
    assert!(why.contains("there is no database of k8sd"), "{why}");
}

#[test]
fn where_the_logs_end_is_noted_in_a_complete_epoch_of_this_nodes_own_and_in_no_other() {
    let node = Node::new(WRITABLE);
    let raft = raft_directory(Database::K8sDqlite, &node.volume(Database::K8sDqlite));
    write_log(&raft, 3, ID);

    let mut half = first_epoch("hatwo").taken_over_by("haone");
    half.mark_recovered(Database::K8sd);
    for epoch in [first_epoch("hatwo"), half] {
        node.record(&epoch);
        let error = node.actor.context().note_confirmed().unwrap_err();
        assert!(error.to_string().contains("not this node's"), "{error}");
        assert_eq!(node.recorded(), epoch);
    }
    node.record(&first_epoch("haone"));
    node.actor.context().note_confirmed().unwrap();
    let end = Position { term: 3, index: 1 };
    let confirmed = node.recorded().confirmed;
    // k8sd has no log here.
    assert_eq!(confirmed, BTreeMap::from([(Database::K8sDqlite, end)]));
}

#[test]
fn a_mount_point_that_cannot_be_made_is_an_error_that_names_it() {
    let mut node = Node::new(NOTHING);
    let point = node.actor.paths.mount_point(&node.actor.config);
    let parent = point.parent().unwrap();
    fs::remove_dir_all(parent).unwrap();
    fs::write(parent, "a file in the way").unwrap();
    let error = node.actor.take(&Step::ProtectMountPoint, &mut |_| {});
    let said = format!("creating the mount point {}", point.display());
    let error = error.unwrap_err();
    assert!(error.to_string().contains(&said), "{error}");
}

#[test]
fn step_errors_are_classified_as_interruption_peer_failure_or_local_failure() {
    let io = || io::Error::from(io::ErrorKind::StorageFull);
    let not_confirmed = |missing| {
        let within = Duration::from_secs(1);
        Error::from(confirm::NotConfirmed {
            service: "k8s-dqlite",
            within,
            missing,
        })
    };
    let host = || "10.0.0.2".to_owned();
    let unit = || "snap.k8s.kubelet.service".to_owned();
    let path = PathBuf::from("/var/lib");
    let within = Duration::from_secs(1);
    let action = "start";
    for (error, kind) in [
        (Error::guard(""), FailureKind::Guard),
        (Error::io("writing", &path)(io()), FailureKind::Disk),
        (
            systemd::Error::Interrupted {
                action,
                unit: unit(),
            }
            .into(),
            FailureKind::Interruption,
        ),
        (
            systemd::Error::Slow {
                action,
                unit: unit(),
                waited: within,
            }
            .into(),
            FailureKind::Other,
        ),
        (
            disk::Error::Interrupted { path: path.clone() }.into(),
            FailureKind::Interruption,
        ),
        (
            raft_repair::Error::Copy(disk::Error::Interrupted { path: path.clone() }).into(),
            FailureKind::Interruption,
        ),
        (not_confirmed(Missing::Role), FailureKind::Interruption),
        (
            not_confirmed(Missing::Elsewhere(Database::K8sd)),
            FailureKind::Other,
        ),
        (
            client::Error::Interrupted { host: host() }.into(),
            FailureKind::Interruption,
        ),
        (
            client::Error::Slow {
                host: host(),
                within,
            }
            .into(),
            FailureKind::Peer,
        ),
        (
            client::Error::Store { path, source: io() }.into(),
            FailureKind::Disk,
        ),
    ] {
        assert_eq!(error.kind, kind, "{error}");
        assert_eq!(error.is_interruption(), kind == FailureKind::Interruption);
    }
}

/// A peer that is taken for silent may be fenced.
#[test]
fn a_fault_of_this_node_is_never_taken_for_one_of_the_peer() {
    let database = Database::K8sDqlite;
    let nameless = Node::taking_over();
    let own = raft_directory(database, &nameless.spare(database));
    fs::remove_file(own.join("info.yaml")).unwrap();
    let diverged = Node::taking_over();
    let own = raft_directory(database, &diverged.spare(database));
    write_log(&own, 3, ID);
    write_log(
        &raft_directory(database, &diverged.volume(database)),
        1,
        ID + 1,
    );
    let mut stuck = Node::new(NOTHING);
    let suspended = drbd("Primary", "fencing", "Connecting", "Off", "DUnknown");
    stuck.actor.runner = Box::new(suspended.answer("drbdadm disconnect", 1, ""));
    for (mut node, step, why) in [
        (nameless, Step::Recover(database), "has no info.yaml"),
        (diverged, Step::Recover(database), "has diverged from"),
        (stuck, Step::AskFencePeer, "`drbdadm disconnect r0`"),
    ] {
        let error = node.actor.take(&step, &mut |_| {}).unwrap_err();
        assert!(error.to_string().contains(why), "{error}");
        assert_eq!(error.kind, FailureKind::Other, "{error}");
    }
}

/// A peer that gives the same answer to each request.
#[derive(Debug)]
struct Always(MakeResponse);

type MakeResponse = fn() -> Response;

impl Peer for Always {
    fn ask(&self, _: &Request, _: Duration) -> Result<Response, client::Error> {
        Ok((self.0)())
    }

    fn fetch(&self, _: &Request, _: &Path, _: Duration) -> Result<Response, client::Error> {
        Ok((self.0)())
    }
}

#[test]
fn a_refusal_and_an_answer_to_another_request_are_failures_of_the_peer() {
    let refuses = || Response::Refused {
        reason: "not now".into(),
    };
    let answers: [(MakeResponse, &str); 2] = [
        (refuses, "hatwo refuses: not now"),
        (|| Response::Woken, "Woken"),
    ];
    for (answer, why) in answers {
        for step in [Step::StopPeer, Step::FetchLogs, Step::Rejoin(2)] {
            let mut node = Node::new(WRITABLE);
            node.actor.client = Box::new(Always(answer));
            let error = node.actor.take(&step, &mut |_| {}).unwrap_err();
            assert!(error.to_string().contains(why), "{step:?}: {error}");
            assert_eq!(error.kind, FailureKind::Peer, "{step:?}: {error}");
        }
    }
}
