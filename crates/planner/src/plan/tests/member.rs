//! A node that is removed from the Kubernetes cluster, and joined again.

use crate::condition::expect_raised;
use crate::observation::*;
use crate::world::*;
use crate::{Database, State, Step};

/// haone, the spare of hatwo's voter.
fn spare() -> Observation {
    let mut o = booted();
    (o.services, o.token) = (Services::Running, true);
    o.peer_report = Asked::Answer(report(State::PrimaryRunning, o.journal.highest_epoch));
    o.promotion = Asked::Answer(Promotion::Allowed);
    o
}

/// haone after `k8s remove-node`.
fn removed() -> Observation {
    let mut o = spare();
    for (database, d) in &mut o.databases {
        (d.leads, d.original) = match database {
            Database::K8sDqlite | Database::Etcd => (LinkTarget::Nowhere, Contents::Missing),
            Database::K8sd => (LinkTarget::Directory, Contents::NoMember),
        };
    }
    o.services = Services::Partly;
    o
}

#[test]
fn a_node_that_was_removed_keeps_a_k8sd_to_join_with_also_after_a_reboot() {
    let mut o = removed();
    let decision = decide(&o);
    assert_eq!((decision.state, decision.steps.len()), (State::Blocked, 0));
    let remedy = decision.remedy.unwrap_or_default();
    assert!(remedy.contains("`k8s get-join-token haone`"), "{remedy}");
    (o.services, o.token) = (Services::Stopped, false);
    assert_eq!(decide(&o).steps, [Step::StartServices]);
}

#[test]
fn nobody_is_told_to_join_while_snapd_still_stops_the_services() {
    let mut o = removed();
    o.snap.busy = true;
    let decision = decide(&o);
    assert_eq!((decision.remedy, decision.settled), (None, false));
}

#[test]
fn nobody_is_told_to_join_while_the_old_services_run() {
    let mut o = removed();
    o.services = Services::Running;
    assert_eq!(decide(&o).steps, [Step::StartServices]);
}

#[test]
fn k8sd_is_left_alone_only_while_a_removal_is_in_progress() {
    let mut o = spare();
    o.databases.get_mut(&Database::K8sDqlite).unwrap().leads = LinkTarget::Nowhere;
    for services in [Services::Running, Services::Partly] {
        o.services = services;
        let decision = decide(&o);
        assert_eq!((decision.steps.len(), decision.settled), (0, false));
        // It is not enough to stop k8sd: a k8s-dqlite that still runs keeps this node waiting, too.
        assert!(decision.reasons[0].contains("`snap stop k8s`"));
    }
    // The removal was interrupted there, or somebody has deleted the link. The database is still in its directory.
    (o.services, o.token) = (Services::Stopped, false);
    assert!(!decide(&o).steps.is_empty());
}

#[test]
fn a_spare_that_was_taken_out_while_it_was_off_says_so_and_does_not_pass_for_one() {
    let mut o = spare();
    assert_eq!(decide(&o).state, State::SecondaryRunning);
    o.databases
        .get_mut(&Database::K8sDqlite)
        .unwrap()
        .struck_off = true;
    let decision = decide(&o);
    assert_eq!((decision.state, decision.steps.len()), (State::Blocked, 0));
    // A stopped spare has an old list of members, and may still be one.
    (o.services, o.token) = (Services::Stopped, false);
    assert_eq!(decide(&o).steps, [Step::StartServices]);
}

#[test]
fn nothing_is_stopped_or_relinked_while_a_node_joins() {
    for services in [Services::Partly, Services::Running] {
        for first in [Contents::Joining, Contents::NoMember, Contents::Waiting] {
            let mut o = removed();
            o.services = services;
            each(&mut o, |d| d.leads = LinkTarget::Directory);
            o.databases.get_mut(&Database::K8sDqlite).unwrap().original = first;
            o.databases.get_mut(&Database::K8sd).unwrap().original = Contents::Joining;
            let decision = decide(&o);
            assert_eq!((decision.steps.len(), decision.settled), (0, false));
        }
    }
}

#[test]
fn a_node_that_was_joined_anew_becomes_the_spare_with_its_new_identity() {
    let mut o = removed();
    o.services = Services::Running;
    each(&mut o, |d| {
        d.leads = LinkTarget::Directory;
        (d.original, d.original_voter) = (Contents::Waiting, Some(false));
        d.spare = Contents::Former;
    });
    let peer = report(State::PrimaryRunning, o.journal.highest_epoch);
    let (taken, decision) = live(&mut o, &peer);
    let kept = |database| Step::KeepOriginal(database);
    for database in Database::DQLITE {
        assert!(taken.contains(&kept(database)), "{taken:?}");
    }
    assert_eq!(taken.first(), Some(&Step::StopServices));
    assert!(taken.contains(&Step::Rejoin(2)), "{taken:?}");
    assert_eq!(decision.state, State::SecondaryRunning, "{decision:#?}");
}

/// The decision of a spare of MicroK8s, whose one database was changed so.
fn on_microk8s(token: bool, change: impl Fn(&mut Directories)) -> crate::Decision {
    let mut o = spare();
    o.databases.remove(&Database::K8sd);
    o.databases.values_mut().for_each(change);
    (o.services, o.token) = (
        if token {
            Services::Running
        } else {
            Services::Stopped
        },
        token,
    );
    crate::plan::plan(&o, &microk8s_config())
}

#[test]
fn a_new_microk8s_and_one_that_was_removed_are_told_to_join() {
    let alone =
        |d: &mut Directories| (d.leads, d.original) = (LinkTarget::Directory, Contents::NoMember);
    assert_eq!(on_microk8s(false, alone).steps, [Step::StartServices]);
    for decision in [
        on_microk8s(true, alone),
        on_microk8s(true, |d| d.struck_off = true),
    ] {
        expect_raised("ready-to-join", &decision.conditions);
        assert!(
            decision
                .remedy
                .unwrap()
                .contains("on hatwo: `microk8s add-node`")
        );
    }
}

#[test]
fn the_datastore_that_microk8s_join_has_stopped_is_not_started_again() {
    assert_eq!(on_microk8s(false, |_| {}).steps, [Step::StartServices]);
    let decision = on_microk8s(false, |d| d.original = Contents::Joining);
    assert!(
        decision.steps.is_empty() && decision.reasons[0].contains("`microk8s join` is running")
    );
}

#[test]
fn no_service_is_started_or_restarted_during_a_join_or_a_removal() {
    let (mut joins, mut leaves) = (spare(), spare());
    each(&mut joins, |d| d.original = Contents::Joining);
    leaves
        .databases
        .get_mut(&Database::K8sDqlite)
        .unwrap()
        .leads = LinkTarget::Nowhere;
    for mut o in [joins, leaves] {
        (o.rest.down, o.rest.due) = (["kubelet".to_owned()].into(), true);
        o.snap.outdated = ["k8sd".to_owned()].into();
        assert_eq!(decide(&o).steps, []);
    }
}

#[test]
fn a_spare_with_sound_files_is_ready_only_once_the_voter_has_named_it_as_a_member() {
    let with = |standing| {
        decide(&Observation {
            standing,
            ..spare()
        })
    };
    let waits = with(Standing::Unconfirmed("no route".into()));
    assert_eq!((waits.state, waits.settled), (State::Syncing, false));
    let remedy = with(Standing::Removed).remedy.unwrap();
    assert!(remedy.contains("removed while it was off"), "{remedy}");
    let warns = with(Standing::WithoutK8sd("not open".into()));
    assert!(warns.settled);
    expect_raised("k8sd-not-ready", &warns.conditions);
}
