//! Epochs that the peer reports.

use crate::condition::expect_raised;
use crate::observation::*;
use crate::record::Epoch;
use crate::world::*;
use crate::{Database, Decision, State, Step};

/// haone knows epoch `known`, and its peer reports a voter of epoch `said`.
fn reported(known: u64, said: u64) -> Observation {
    let mut o = booted();
    o.journal.highest_epoch = known;
    o.journal.spare_epoch = Database::DQLITE.into_iter().map(|d| (d, known)).collect();
    o.peer_report = Asked::Answer(report(State::PrimaryRunning, said));
    o
}

fn remembers(d: &Decision) -> bool {
    d.steps
        .iter()
        .any(|step| matches!(step, Step::RememberEpoch(_)))
}

#[test]
fn an_epoch_that_a_peer_has_reported_is_remembered_one_step_ahead_and_no_further() {
    for known in [0, 1, 2, 7, u64::MAX - 1] {
        let d = decide(&reported(known, known + 1));
        assert_eq!(d.steps, [Step::RememberEpoch(known + 1)]);
    }
    for (known, said) in [(0, 2), (2, 4), (2, 1000), (2, u64::MAX), (0, u64::MAX)] {
        for equal in [true, false] {
            let mut o = reported(known, said);
            o.drbd.equal = equal;
            let d = decide(&o);
            assert!(!remembers(&d), "{d:?}");
            let words = format!("a voter of epoch {said}, and this node knows {known}");
            // A new node with an equal copy of the volume has nothing to warn of.
            let loud = d.warnings.iter().any(|warning| warning.contains(&words));
            assert_eq!(loud, !(known == 0 && equal), "{d:?}");
            if loud {
                expect_raised("epoch-not-trusted", &d.conditions);
            }
        }
    }
    // An epoch never exceeds the maximum.
    assert!(!remembers(&decide(&reported(u64::MAX, u64::MAX))));
}

#[test]
fn a_number_from_a_peer_keeps_no_node_from_taking_over_what_it_has_a_whole_copy_of() {
    let mut o = reported(2, u64::MAX);
    let voter = report(State::PrimaryRunning, u64::MAX);
    let (steps, _) = live(&mut o, &voter);
    assert!(steps.contains(&Step::StartServices), "{steps:?}");
    assert_eq!(o.journal.highest_epoch, 2, "it is not remembered");
    // The peer dies.
    o.peer_report = Asked::Silent("no route".into());
    o.peer_node = Asked::Answer(PeerNode::Down);
    given_the_volume(
        &mut o,
        Known::Present(first_epoch("haone").taken_over_by("hatwo")),
    );
    let d = decide(&o);
    assert_ne!(d.state, State::Blocked, "{d:?}");
    assert!(d.steps.contains(&Step::BeginEpoch), "{d:?}");
}

#[test]
fn after_missed_takeovers_a_node_becomes_the_spare_once_copies_are_equal() {
    for known in [0, 2] {
        let mut o = reported(known, 7);
        o.drbd.equal = false;
        let d = decide(&o);
        assert_eq!((d.state, d.steps), (State::SecondaryWait, Vec::new()));
        o.drbd.equal = true;
        assert_eq!(
            decide(&o).steps,
            [Step::Rejoin(7)],
            "its directories are of another epoch"
        );
        o.journal.spare_epoch = Database::DQLITE.into_iter().map(|d| (d, 7)).collect();
        assert_eq!(decide(&o).steps, [Step::StartServices]);
        (o.services, o.token) = (Services::Running, true);
        let d = decide(&o);
        assert!(d.settled && d.state == State::SecondaryRunning, "{d:?}");
        // And a service that is down is started beside it.
        o.rest.down = ["k8sd".to_owned()].into();
        o.rest.due = true;
        assert_eq!(decide(&o).steps, [Step::StartRest]);
        o.rest = MissingServices::default();
        // A running spare goes on while the copies are not equal.
        o.drbd.equal = false;
        let d = decide(&o);
        assert_eq!((d.state, d.steps), (State::SecondaryRunning, Vec::new()));
        // A takeover reads the real epoch from the volume.
        let mut volume = first_epoch("hatwo");
        volume.epoch = 7;
        given_the_volume(&mut o, Known::Present(volume));
        assert_eq!(decide(&o).steps, [Step::RememberEpoch(7)]);
    }
}

#[test]
fn an_unproven_newer_epoch_blocks_takeovers_and_moves_of_an_older_volume() {
    let second = first_epoch("haone").taken_over_by("hatwo");
    let volumes = [Known::Present(second), Known::Absent];
    for (volume, known) in volumes.into_iter().zip([2, 0]) {
        let mut o = reported(known, 7);
        given_the_volume(&mut o, volume);
        o.peer_report = Asked::Silent("no route".into());
        o.peer_node = Asked::Answer(PeerNode::Down);
        o.unproven_epoch = Some(7);
        let d = decide(&o);
        assert_eq!((d.state, d.steps.len()), (State::Blocked, 0));
        assert!(d.only_here, "the other node may have it");
        assert!(d.reasons[0].contains("voter of epoch 7"), "{d:?}");
        // No step is taken ahead of Pacemaker's request either.
        o.request = Request::None;
        o.just_mounted = true;
        assert_eq!(decide(&o).steps, []);
    }
}

#[test]
fn a_voter_that_runs_is_not_given_up_for_a_number() {
    let mut o = booted();
    given_the_volume(&mut o, Known::Present(first_epoch("haone")));
    o.journal.highest_epoch = 1;
    (o.services, o.token, o.confirmed) = (Services::Running, true, true);
    each(&mut o, |d| d.leads = LinkTarget::ToVolume);
    o.unproven_epoch = Some(u64::MAX);
    o.peer_report = Asked::Answer(report(State::PrimaryRunning, u64::MAX));
    let d = decide(&o);
    assert_eq!(d.state, State::PrimaryRunning, "{d:?}");
}

#[test]
fn a_record_that_names_other_databases_than_the_configuration_blocks() {
    for owner in ["haone", "hatwo"] {
        let mut o = booted();
        o.journal.highest_epoch = 1;
        given_the_volume(
            &mut o,
            Known::Present(Epoch::first(owner, [crate::Database::K8sd])),
        );
        let decision = decide(&o);
        assert_eq!(
            (decision.state, &decision.steps[..]),
            (State::Blocked, &[][..])
        );
        assert!(
            decision.reasons[0].contains("names the databases [k8sd]"),
            "{decision:?}"
        );
    }
}

#[test]
fn a_volume_from_before_a_removal_is_not_started() {
    let is_refused = |o: &Observation| {
        decide(o)
            .remedy
            .is_some_and(|remedy| remedy.contains("earlier set-up"))
    };
    let mut o = new_member(true);
    given_the_volume(&mut o, Known::Present(first_epoch("haone")));
    // With equal logs it is a first start that was interrupted.
    for (own, refused) in [(40, false), (41, true)] {
        each(&mut o, |d| {
            d.original_end = Some(own);
            d.volume_log = Log::Ends(End {
                last: two_node_ha_dqlite::Position { term: 1, index: 40 },
                voters: Voters {
                    here: true,
                    elsewhere: false,
                },
            });
        });
        assert_eq!(is_refused(&o), refused);
    }
    // Pacemaker then tries the other node.
    let mut o = new_member(false);
    given_the_volume(&mut o, Known::Present(first_epoch("hatwo")));
    for (known, refused) in [(1, false), (0, true)] {
        let mut peer = report(State::SecondaryWait, known);
        peer.original_voter = Some(true);
        o.peer_report = Asked::Answer(peer);
        assert_eq!(is_refused(&o), refused);
    }
}
