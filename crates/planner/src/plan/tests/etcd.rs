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
fn the_peers_member_is_removed_before_any_service_stops_and_only_by_k8sds_voter() {
    let all = [
        Step::StartMember,
        Step::RemovePeerMember,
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
fn a_stopped_member_starts_only_for_a_peer_that_needs_its_vote() {
    for (wants_voter, own_member, epoch, starts) in [
        (true, true, 0, true),
        (true, false, 3, true),
        (true, false, 0, false),
        (false, true, 3, false),
    ] {
        let mut peer = report(State::Recovering, epoch);
        (peer.wants_voter, peer.own_member) = (wants_voter, own_member);
        let mut o = member(false);
        (o.services, o.journal.highest_epoch) = (Services::Stopped, epoch);
        assert_eq!(
            live(&mut o, &peer).0.contains(&Step::StartMember),
            starts,
            "{peer:?}"
        );
    }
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
