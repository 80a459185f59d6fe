//! Nodes whose configurations differ, and a node whose own configuration cannot be used.

use two_node_ha_config::Difference;

use super::observations::every_observation;
use crate::condition::expect_raised;
use crate::observation::*;
use crate::world::*;
use crate::{Decision, State, Step, Target, plan};

fn difference(key: &str, matters: bool) -> Difference {
    Difference {
        key: key.into(),
        mine: "A".into(),
        theirs: "B".into(),
        matters,
    }
}

/// The peer has reported another mount point.
fn change_mount_point(o: &mut Observation) {
    o.differences = vec![difference("volume.mount_point", true)];
}

fn blocked(o: &Observation) -> Decision {
    let decision = decide(o);
    assert_eq!(decision.state, State::Blocked, "{decision:?}");
    let reason = decision.reasons.join("; ");
    assert!(
        reason.contains("volume.mount_point is A here and B on hatwo"),
        "{reason}"
    );
    let remedy = decision.remedy.clone().unwrap();
    assert!(remedy.contains("/etc/two-node-ha.toml"), "{remedy}");
    decision
}

/// haone, to which Pacemaker has given hatwo's volume.
fn taking_over() -> Observation {
    let mut o = booted();
    given_the_volume(&mut o, Known::Present(first_epoch("hatwo")));
    o.journal.highest_epoch = 1;
    o.peer_report = Asked::Answer(report(State::SecondaryRunning, 1));
    o
}

#[test]
fn no_role_is_taken_over_from_a_node_that_lives_with_another_configuration() {
    let mut o = taking_over();
    assert_eq!(decide(&o).steps, [Step::StopPeer]);
    change_mount_point(&mut o);
    // The peer's databases are not stopped either, and Pacemaker learns of the block, since the owner of the volume can
    // go on.
    assert!(blocked(&o).only_here);
}

#[test]
fn the_owner_of_the_databases_goes_on_whatever_the_peer_says() {
    let mut o = taking_over();
    o.epoch = Known::Present(first_epoch("haone"));
    let before = decide(&o);
    assert!(before.steps.contains(&Step::StartServices));
    change_mount_point(&mut o);
    let after = decide(&o);
    assert_eq!((before.state, before.steps), (after.state, after.steps));
}

#[test]
fn a_takeover_that_was_begun_goes_on() {
    let mut o = taking_over();
    o.journal.highest_epoch = 2;
    o.epoch = Known::Present(first_epoch("hatwo").taken_over_by("haone"));
    o.peer_stopped = true;
    let before = decide(&o);
    assert!(!before.steps.is_empty());
    change_mount_point(&mut o);
    assert_eq!(decide(&o).steps, before.steps);
}

#[test]
fn a_node_that_has_died_is_taken_over_from_whatever_it_had_reported() {
    let mut o = taking_over();
    o.peer_report = Asked::Silent("no route to host".into());
    o.peer_node = Asked::Answer(PeerNode::Down);
    change_mount_point(&mut o);
    assert!(decide(&o).steps.contains(&Step::BeginEpoch));
}

#[test]
fn neither_voter_nor_spare_starts_for_the_first_time_beside_another_configuration() {
    let mut voter = new_member(true);
    given_the_volume(&mut voter, Known::Absent);
    let mut peer = report(State::SecondaryWait, 0);
    peer.original_voter = Some(false);
    voter.peer_report = Asked::Answer(peer);
    assert!(decide(&voter).steps.contains(&Step::MoveOntoVolume));
    change_mount_point(&mut voter);
    // The peer is not the voter either, so Pacemaker need not try it.
    assert!(!blocked(&voter).only_here);

    let mut spare = new_member(false);
    spare.journal.highest_epoch = 1;
    spare.peer_report = Asked::Answer(report(State::PrimaryRunning, 1));
    assert!(!decide(&spare).steps.is_empty());
    change_mount_point(&mut spare);
    blocked(&spare);
}

#[test]
fn a_voter_and_a_spare_that_run_go_on_and_both_warn() {
    let mut spare = booted();
    spare.peer_report = Asked::Answer(report(State::PrimaryRunning, 2));
    live(&mut spare, &report(State::PrimaryRunning, 2));
    let mut voter = taking_over();
    voter.epoch = Known::Present(first_epoch("haone"));
    each(&mut voter, |d| d.leads = LinkTarget::ToVolume);
    (voter.services, voter.token, voter.confirmed) = (Services::Running, true, true);
    for mut o in [spare, voter] {
        let before = decide(&o);
        assert!(before.settled && before.warnings.is_empty(), "{before:?}");
        change_mount_point(&mut o);
        o.differences.push(difference("agent.log_level", false));
        let after = decide(&o);
        assert!(after.settled, "{after:?}");
        let [warning] = &after.warnings[..] else {
            panic!("{after:?}")
        };
        for part in [
            "volume.mount_point is A here and B on hatwo",
            "agent.log_level",
            "not taken over",
        ] {
            assert!(warning.contains(part), "{warning}");
        }
    }
}

#[test]
fn a_difference_that_cannot_lead_to_two_voters_is_a_warning_and_no_more() {
    let mut o = taking_over();
    let before = decide(&o);
    o.differences = vec![difference("agent.log_level", false)];
    let after = decide(&o);
    assert_eq!(before.steps, after.steps);
    assert_eq!(after.warnings.len(), 1);
    assert!(
        !expect_raised("configurations-differ", &after.conditions)
            .what
            .contains("not taken over")
    );
}

#[test]
fn many_differences_are_a_number() {
    let mut o = taking_over();
    o.differences = (0..10)
        .map(|i| difference(&format!("k8s.{i}"), false))
        .collect();
    o.differences.push(difference("drbd.port", true));
    let warning = &decide(&o).warnings[0];
    assert!(warning.contains("differ, and"), "{warning}");
    assert!(warning.contains("drbd.port is A here"), "{warning}");
    assert!(warning.contains("and 7 more"), "{warning}");
}

#[test]
fn every_decision_reports_the_configurations_errors() {
    for request in [Request::None, Request::Hold, Request::Release] {
        let mut o = taking_over();
        o.request = request;
        o.configuration = Some("it is broken".into());
        assert_eq!(
            expect_raised("configuration-unusable", &decide(&o).conditions).what,
            "it is broken"
        );
    }
}

/// Whether a decision makes this node a voter, or a spare for the first time.
fn makes(decision: &Decision, o: &Observation) -> bool {
    decision.steps.iter().any(|step| match step {
        Step::MoveOntoVolume | Step::BeginEpoch => true,
        Step::KeepOriginal(_) | Step::Flip(_, Target::Spare) => {
            o.request == Request::None
                && o.databases
                    .values()
                    .any(|d| d.leads == LinkTarget::Directory)
        }
        _ => false,
    })
}

#[test]
fn a_difference_keeps_a_node_from_becoming_what_it_is_not_and_changes_nothing_else() {
    let config = config();
    let (mut kept, mut left) = (0, 0);
    every_observation(|o| {
        let one = o.peer_node == Asked::Answer(PeerNode::Online) && !o.peer_stopped;
        if !one || o.journal.highest_epoch > 1 {
            return;
        }
        let without = plan(o, &config);
        let mut o = o.clone();
        change_mount_point(&mut o);
        let mut with = plan(&o, &config);
        let lives = matches!(o.peer_report, Asked::Answer(_));
        assert!(!(lives && makes(&with, &o)), "{o:#?}\n{with:#?}");
        assert_eq!(with.warnings.len(), without.warnings.len() + 1);
        with.conditions.clone_from(&without.conditions);
        with.warnings.clone_from(&without.warnings);
        if with == without {
            left += 1;
            return;
        }
        assert!(lives, "{o:#?}\n{with:#?}");
        // Steps ahead of Pacemaker's request are left out without a message, which comes with the request.
        let ahead = o.request == Request::None && o.mount == Mount::ReadWrite;
        let state = if ahead {
            State::PrimaryPrep
        } else {
            State::Blocked
        };
        assert_eq!(with.state, state, "{o:#?}\n{with:#?}");
        assert!(!without.settled, "what runs is stopped\n{o:#?}\n{with:#?}");
        kept += 1;
    });
    // The test proves nothing unless both cases have occurred.
    assert!(kept > 100 && left > 100, "{kept} {left}");
}
