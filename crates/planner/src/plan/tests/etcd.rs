//! From two members of etcd to one.

use crate::Database::{Etcd, K8sDqlite, K8sd};
use crate::observation::{
    Asked, Contents, Known, LinkTarget, Observation, Services, original_voter,
};
use crate::record::Epoch;
use crate::world::{decide, given_the_volume, live, new_member, report};
use crate::{State, Step};

/// haone with its own running member, and with this role in k8sd's database.
fn member(voter: bool) -> Observation {
    let mut o = new_member(voter);
    let mut etcd = o.databases.remove(&K8sDqlite).unwrap();
    (etcd.own_member, etcd.original_voter) = (true, None);
    o.databases.insert(Etcd, etcd);
    assert_eq!(original_voter(o.databases.values()), Some(voter));
    o
}

#[test]
fn the_member_of_k8sds_voter_is_the_only_one_before_any_service_stops() {
    let all = [
        Step::StartMember,
        Step::MarkOnlyMember,
        Step::StopPeer,
        Step::StopServices,
        Step::MoveOntoVolume,
    ];
    let mut peer = report(State::SecondaryRunning, 0);
    peer.original_voter = Some(false);
    for (voter, services, first, end) in [
        (true, Services::Stopped, &all[..], State::PrimaryRunning),
        (true, Services::Running, &all[1..], State::PrimaryRunning),
        (false, Services::Running, &[], State::Blocked),
    ] {
        let mut o = member(voter);
        (o.services, o.peer_report) = (services, Asked::Answer(peer.clone()));
        given_the_volume(&mut o, Known::Absent);
        let (steps, last) = live(&mut o, &peer);
        assert!(
            steps.starts_with(first) && steps.is_empty() != voter,
            "{steps:?}"
        );
        assert_eq!(last.state, end);
    }
}

#[test]
fn a_new_spare_removes_its_member_before_it_stops_it() {
    let (steps, last) = live(&mut member(false), &report(State::PrimaryRunning, 1));
    assert_eq!(
        steps[..4],
        [
            Step::AskPeer,
            Step::RememberEpoch(1),
            Step::RemoveOwnMember,
            Step::StopServices
        ]
    );
    assert_eq!(last.state, State::SecondaryRunning);
}

#[test]
fn a_node_that_may_still_be_a_member_leaves_the_takeover_to_the_peer() {
    let mut o = member(false);
    o.journal.highest_epoch = 1;
    given_the_volume(&mut o, Known::Present(Epoch::first("hatwo", [K8sd, Etcd])));
    let decision = decide(&o);
    assert!(
        decision.state == State::Blocked && decision.only_here,
        "{decision:?}"
    );
    o.databases.get_mut(&Etcd).unwrap().own_member = false;
    assert_eq!(
        live(&mut o, &report(State::SecondaryWait, 1)).1.state,
        State::PrimaryRunning
    );
}

#[test]
fn a_removed_node_invites_the_join_only_once_its_forwarder_is_stopped() {
    let mut o = member(false);
    (o.token, o.journal.highest_epoch) = (true, 1);
    o.peer_report = Asked::Answer(report(State::PrimaryRunning, 1));
    o.databases.get_mut(&K8sd).unwrap().original = Contents::NoMember;
    let etcd = o.databases.get_mut(&Etcd).unwrap();
    (etcd.leads, etcd.original, etcd.own_member) = (LinkTarget::Nowhere, Contents::Missing, false);
    assert_eq!(decide(&o).steps, [Step::StartServices]);
    o.services = Services::Partly;
    assert_eq!(decide(&o).state, State::Blocked);
}

#[test]
fn the_first_voter_waits_until_the_peer_has_recorded_the_removal() {
    let mut peer = report(State::SecondaryRunning, 0);
    (peer.original_voter, peer.own_member) = (Some(false), true);
    let mut o = member(true);
    given_the_volume(&mut o, Known::Absent);
    let (steps, last) = live(&mut o, &peer);
    assert_eq!(
        (steps, last.state),
        (vec![Step::AskPeer], State::PrimaryPrep)
    );
}

#[test]
fn a_member_leaves_only_for_the_agreed_first_voter_and_starts_for_a_later_one() {
    for (wants_voter, own_member, (there, here), wanted) in [
        (
            true,
            true,
            (Some(true), false),
            &[Step::RemoveOwnMember][..],
        ),
        (false, true, (Some(true), false), &[]),
        (true, true, (Some(false), false), &[]),
        (true, true, (Some(true), true), &[]),
        (true, false, (None, false), &[Step::StartMember]),
    ] {
        let mut peer = report(State::PrimaryPrep, 0);
        (peer.wants_voter, peer.own_member, peer.original_voter) = (wants_voter, own_member, there);
        let mut o = member(here);
        o.services = Services::Stopped;
        assert_eq!(live(&mut o, &peer).0[1..], *wanted, "{peer:?}");
    }
}
