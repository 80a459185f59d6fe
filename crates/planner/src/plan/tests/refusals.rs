//! Cases in which the planner refuses to go on, because it could destroy data.

use crate::condition::expect_raised;
use crate::observation::*;
use crate::record::Epoch;
use crate::world::*;
use crate::{State, Step, plan};

fn blocked(o: &Observation, word: &str) {
    let decision = decide(o);
    assert_eq!(decision.state, State::Blocked, "{decision:?}");
    assert!(decision.steps.is_empty(), "{decision:?}");
    assert!(decision.remedy.is_some(), "{decision:?}");
    assert!(decision.reasons.join(" ").contains(word), "{decision:?}");
}

fn holding(epoch: Epoch) -> Observation {
    let mut o = booted();
    given_the_volume(&mut o, Known::Present(epoch));
    o.journal.highest_epoch = 1;
    o
}

#[test]
fn an_older_volume_is_not_started() {
    let mut o = holding(first_epoch("hatwo"));
    o.journal.highest_epoch = 2;
    blocked(&o, "older copy");
    assert!(decide(&o).only_here, "the newer data is on the other node");
}

#[test]
fn a_volume_that_the_peer_has_seen_newer_is_not_started() {
    let mut o = holding(first_epoch("hatwo"));
    o.peer_report = Asked::Answer(report(State::SecondaryWait, 2));
    blocked(&o, "knows epoch 2");
}

#[test]
fn an_unreadable_record_is_not_taken_for_an_empty_volume() {
    let mut o = new_member(true);
    given_the_volume(&mut o, Known::Unreadable("half a record".into()));
    blocked(&o, "half a record");
}

#[test]
fn a_lost_peer_that_nobody_fenced_keeps_the_voter_from_starting() {
    let mut o = holding(first_epoch("hatwo"));
    o.peer_report = Asked::Silent("no route to host".into());
    o.peer_node = Asked::Answer(PeerNode::Lost);
    blocked(&o, "has not fenced");
}

#[test]
fn a_lost_peer_is_passed_over_only_by_the_operators_policy_and_loudly() {
    let mut o = holding(first_epoch("hatwo"));
    o.peer_report = Asked::Silent("no route to host".into());
    o.peer_node = Asked::Answer(PeerNode::Lost);
    let mut config = config();
    // The policy only applies to clusters without a fence device.
    config.fencing.promote_without_fencing = true;
    assert_eq!(plan(&o, &config).state, State::Blocked);
    config.fencing.mode = two_node_ha_config::FencingMode::None;
    config.fencing.promote_without_fencing = false;
    assert_eq!(plan(&o, &config).state, State::Blocked);
    config.fencing.promote_without_fencing = true;
    let decision = plan(&o, &config);
    assert_eq!(decision.state, State::Recovering);
    assert!(decision.reasons.join(" ").contains("NOT SAFE"));
    expect_raised("promote-without-fencing", &decision.conditions);
}

#[test]
fn two_voters_at_once_are_a_split_brain_and_nothing_starts() {
    let mut o = holding(first_epoch("haone"));
    o.peer_report = Asked::Answer(report(State::PrimaryRunning, 1));
    blocked(&o, "says that it is the voter");
    // Each of the two claims is enough.
    for (voter, wants_voter) in [(true, false), (false, true)] {
        o.peer_report = Asked::Answer(crate::report::Report {
            voter,
            wants_voter,
            ..report(State::SecondaryRunning, 1)
        });
        blocked(&o, "says that it is the voter");
    }
}

#[test]
fn a_running_spare_is_stopped_before_the_voter_changes() {
    let mut o = holding(first_epoch("hatwo"));
    o.peer_report = Asked::Answer(report(State::SecondaryRunning, 1));
    assert_eq!(decide(&o).steps, [Step::StopPeer]);
    // A node whose takeover has begun, but not ended, stops the spare as well.
    let mut o = holding(first_epoch("hatwo").taken_over_by("haone"));
    o.journal.highest_epoch = 2;
    o.peer_report = Asked::Answer(report(State::SecondaryRunning, 1));
    assert_eq!(decide(&o).steps, [Step::StopPeer]);
    // A peer that has stopped its databases may not answer again.
    o.peer_report = Asked::Silent("connection refused".into());
    o.peer_node = Asked::Answer(PeerNode::Lost);
    assert_eq!(decide(&o).state, State::Blocked);
    o.peer_stopped = true;
    assert_ne!(decide(&o).state, State::Blocked);
}

#[test]
fn the_first_start_needs_the_peer() {
    let mut o = new_member(true);
    given_the_volume(&mut o, Known::Absent);
    o.peer_report = Asked::Silent("no key".into());
    blocked(&o, "needs both nodes");
}

#[test]
fn at_initial_setup_the_wrong_node_says_where_the_voter_is() {
    let mut o = new_member(false);
    // A member that has always been a spare has no raft files.
    each(&mut o, |d| d.original = Contents::Waiting);
    given_the_volume(&mut o, Known::Absent);
    blocked(&o, "the voter of");
    assert!(
        decide(&o)
            .remedy
            .unwrap()
            .contains("two-node-ha move hatwo")
    );
    assert!(
        decide(&o).only_here,
        "Pacemaker should try the voter's node"
    );
}

#[test]
fn at_initial_setup_two_nodes_that_both_claim_the_voter_are_left_alone() {
    let mut o = new_member(true);
    given_the_volume(&mut o, Known::Absent);
    let mut peer = report(State::SecondaryWait, 0);
    peer.original_voter = Some(true);
    o.peer_report = Asked::Answer(peer);
    blocked(&o, "claim to be the voter");
}

#[test]
fn an_empty_volume_is_not_begun_anew_by_a_node_that_has_seen_a_full_one() {
    let mut o = new_member(true);
    o.journal.highest_epoch = 4;
    given_the_volume(&mut o, Known::Absent);
    blocked(&o, "not the volume that held");
}

#[test]
fn nothing_is_recovered_from_an_empty_directory() {
    let mut o = holding(first_epoch("hatwo"));
    o.peer_node = Asked::Answer(PeerNode::Down);
    each(&mut o, |d| d.volume = Contents::Missing);
    blocked(&o, "no database in it");
}

#[test]
fn a_spare_does_not_follow_a_voter_of_an_older_epoch() {
    let mut o = booted();
    o.peer_report = Asked::Answer(report(State::PrimaryRunning, 1));
    blocked(&o, "already seen 2");
}

#[test]
fn something_else_on_the_mount_point_is_not_the_volume() {
    let mut o = holding(first_epoch("haone"));
    o.mount = Mount::Foreign("tmpfs".into());
    blocked(&o, "tmpfs");
}

#[test]
fn a_copied_disk_does_not_pass_for_its_original() {
    let mut o = booted();
    o.journal.node = "hatwo".into();
    blocked(&o, "was written by hatwo");
}

#[test]
fn files_under_the_mount_point_are_reported_and_left() {
    let mut o = booted();
    o.mount_point = MountPoint::HoldsFiles;
    let decision = decide(&o);
    assert!(
        expect_raised("mount-point-not-empty", &decision.conditions)
            .what
            .contains("/mnt/drbd0"),
        "{decision:?}"
    );
}
