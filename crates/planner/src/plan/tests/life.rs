//! The four usual sequences: the initial set-up, a takeover after the peer's power loss, the return as the spare, and a
//! planned move. Each one completes, also after a crash at any step.

use crate::Database::{K8sDqlite, K8sd};
use crate::Target::{Spare, Volume};
use crate::condition::expect_raised;
use crate::observation::*;
use crate::world::*;
use crate::{State, Step};

#[test]
fn at_initial_setup_the_voter_moves_onto_the_volume_after_its_peer_has_stopped() {
    let mut o = new_member(true);
    given_the_volume(&mut o, Known::Absent);
    let mut peer = report(State::SecondaryWait, 0);
    peer.original_voter = Some(false);
    peer.datastore_running = true;
    let (taken, end) = live(&mut o, &peer);
    assert_eq!(
        taken,
        [
            Step::AskPeer,
            Step::StopPeer,
            Step::StopServices,
            Step::MoveOntoVolume,
            Step::KeepIdentity(K8sDqlite),
            Step::Flip(K8sDqlite, Volume),
            Step::KeepIdentity(K8sd),
            Step::Flip(K8sd, Volume),
            Step::StartServices,
            Step::ConfirmVoter,
        ]
    );
    assert_eq!(end.state, State::PrimaryRunning);
}

#[test]
fn at_initial_setup_the_spare_keeps_its_directories_and_leads_to_them() {
    let mut o = new_member(false);
    each(&mut o, |d| d.original = Contents::Waiting);
    let (taken, end) = live(&mut o, &report(State::PrimaryRunning, 1));
    assert_eq!(
        taken,
        [
            Step::AskPeer,
            Step::RememberEpoch(1),
            Step::StopServices,
            Step::KeepOriginal(K8sDqlite),
            Step::Flip(K8sDqlite, Spare),
            Step::KeepOriginal(K8sd),
            Step::Flip(K8sd, Spare),
            Step::StartServices,
        ]
    );
    assert_eq!(end.state, State::SecondaryRunning);
    assert!(end.settled);
}

#[test]
fn an_initial_copys_epoch_is_recorded_after_a_crash() {
    let mut o = new_member(false);
    o.services = Services::Stopped;
    each(&mut o, |d| d.spare = Contents::Waiting);
    let (taken, end) = live(&mut o, &report(State::PrimaryRunning, 1));
    assert!(taken.contains(&Step::KeepOriginal(K8sDqlite)), "{taken:?}");
    assert!(!taken.contains(&Step::Rejoin(1)), "{taken:?}");
    assert!(end.settled);
}

#[test]
fn after_the_peers_power_loss_the_spare_becomes_the_voter_of_the_next_epoch() {
    let mut o = booted();
    o.services = Services::Running;
    o.token = true;
    given_the_volume(
        &mut o,
        Known::Present(first_epoch("hatwo").taken_over_by("hatwo")),
    );
    o.epoch = match o.epoch {
        Known::Present(mut epoch) => {
            epoch
                .databases
                .values_mut()
                .for_each(|p| *p = crate::record::Phase::Done);
            Known::Present(epoch)
        }
        other => other,
    };
    o.peer_node = Asked::Answer(PeerNode::Down);
    let (taken, end) = live(&mut o, &report(State::Probing, 0));
    assert_eq!(
        taken,
        [
            Step::StopServices,
            Step::BeginEpoch,
            Step::Flip(K8sDqlite, Volume),
            Step::Flip(K8sd, Volume),
            Step::Recover(K8sd),
            Step::Recover(K8sDqlite),
            Step::StartServices,
            Step::ConfirmVoter,
        ]
    );
    assert_eq!(end.state, State::PrimaryRunning);
    assert_eq!(o.journal.highest_epoch, 3);
}

#[test]
fn a_returning_voter_leaves_the_mount_point_and_rejoins_as_spare() {
    let mut o = booted();
    each(&mut o, |d| d.leads = LinkTarget::ToVolume);
    let (taken, end) = live(&mut o, &report(State::PrimaryRunning, 3));
    assert_eq!(
        taken,
        [
            Step::Flip(K8sDqlite, Spare),
            Step::Flip(K8sd, Spare),
            Step::AskPeer,
            Step::RememberEpoch(3),
            Step::Rejoin(3),
            Step::StartServices,
        ]
    );
    assert_eq!(end.state, State::SecondaryRunning);
}

#[test]
fn a_node_whose_own_disk_is_unwritable_is_off_the_volume_once_nothing_runs_there() {
    let mut o = booted();
    given_the_volume(&mut o, Known::Present(first_epoch("haone")));
    o.services = Services::Running;
    o.token = true;
    each(&mut o, |d| d.leads = LinkTarget::ToVolume);
    o.request = Request::Release;
    o.own_disk = Some("could not lead it: the disk is full".into());
    assert_eq!(decide(&o).steps[0], Step::StopServices);
    o.services = Services::Stopped;
    // Neither a remaining token nor a link that cannot be changed delays the release.
    let decision = decide(&o);
    assert_eq!(decision.steps, [Step::ReportReleased]);
    assert!(
        expect_raised("released-without-disk", &decision.conditions)
            .what
            .contains("the disk is full")
    );
    o.request = Request::None;
    o.services = Services::Partly;
    assert_eq!(decide(&o).steps[0], Step::StopServices);
}

#[test]
fn a_release_stops_the_voter_and_leaves_the_volume_before_pacemaker_learns_of_it() {
    let mut o = booted();
    given_the_volume(&mut o, Known::Present(first_epoch("haone")));
    o.journal.highest_epoch = 1;
    o.services = Services::Running;
    o.token = true;
    o.confirmed = true;
    each(&mut o, |d| d.leads = LinkTarget::ToVolume);
    assert_eq!(decide(&o).state, State::PrimaryRunning);
    o.request = Request::Release;
    let mut taken = Vec::new();
    while o.request == Request::Release {
        let step = decide(&o).steps[0].clone();
        take(&mut o, &step, &report(State::SecondaryRunning, 1));
        taken.push(step);
        assert!(taken.len() < 20, "no end: {taken:?}");
    }
    assert_eq!(
        taken,
        [
            Step::StopServices,
            Step::Leave(K8sDqlite),
            Step::Leave(K8sd),
            Step::ReportReleased,
        ]
    );
}

#[test]
fn a_voter_whose_failover_unit_died_leaves_the_volume_at_once() {
    let mut o = booted();
    given_the_volume(&mut o, Known::Present(first_epoch("haone")));
    o.services = Services::Running;
    o.token = true;
    each(&mut o, |d| d.leads = LinkTarget::ToVolume);
    o.request = Request::None;
    let decision = decide(&o);
    assert_eq!(decision.state, State::Draining);
    assert_eq!(decision.steps[0], Step::StopServices);
}

#[test]
fn a_spare_has_not_settled_while_a_handlers_constraint_keeps_it_from_being_promoted() {
    let mut o = booted();
    o.promotion = Asked::NotYet;
    let (taken, _) = live(&mut o, &report(State::PrimaryRunning, 2));
    assert_eq!(taken.last(), Some(&Step::AskPromotion));
    for promotion in [
        Asked::Answer(Promotion::Forbidden("drbd-fence-by-handler-r0-x".into())),
        Asked::Silent("Pacemaker is not running here".into()),
    ] {
        o.promotion = promotion;
        let decision = decide(&o);
        assert!(!decision.settled && decision.steps.is_empty());
        assert_eq!(decision.state, State::Syncing);
    }
    o.promotion = Asked::Answer(Promotion::Allowed);
    assert!(decide(&o).settled);
}

#[test]
fn a_voter_takes_its_handlers_constraint_away_once_both_copies_are_the_same() {
    let mut o = booted();
    given_the_volume(&mut o, Known::Present(first_epoch("haone")));
    o.journal.highest_epoch = 1;
    (o.services, o.token, o.confirmed) = (Services::Running, true, true);
    each(&mut o, |d| d.leads = LinkTarget::ToVolume);
    let peer = report(State::SecondaryRunning, 1);
    // While the link is down the constraint is needed, and nobody asks for it.
    let constraint = Promotion::PeerForbidden("drbd-fence-by-handler-r0-x".into());
    (o.drbd.equal, o.drbd.connected) = (false, false);
    o.promotion = Asked::NotYet;
    assert!(decide(&o).settled);
    // The link is back, and there was nothing to resync.
    (o.drbd.equal, o.drbd.connected) = (true, true);
    assert_eq!(decide(&o).steps, [Step::AskPromotion]);
    assert_eq!(decide(&o).state, State::PrimaryRunning);
    o.promotion = Asked::Answer(constraint);
    let (taken, decision) = live(&mut o, &peer);
    assert!(
        matches!(taken[..], [Step::RemoveConstraint(_), Step::AskPromotion]),
        "{taken:?}"
    );
    assert!(decision.settled);
    // If Pacemaker does not answer, it is asked again.
    o.promotion = Asked::Silent("Pacemaker is not running here".into());
    let decision = decide(&o);
    assert!(!decision.settled && decision.steps.is_empty());
    assert_eq!(decision.state, State::PrimaryRunning);
}

#[test]
fn a_node_that_is_no_voter_takes_its_constraint_away_so_that_the_other_one_can_be_promoted() {
    let constraint = "drbd-fence-by-handler-r0-x";
    // Pacemaker has failed to make this node the voter.
    let mut failed = booted();
    given_the_volume(&mut failed, Known::Present(first_epoch("haone")));
    failed.failure = Some("its disk is full".into());
    // Pacemaker is between two attempts.
    let mut mounted = failed.clone();
    (mounted.failure, mounted.request) = (None, Request::None);
    // Pacemaker has given up, and promotes no node.
    let mut demoted = booted();
    demoted.peer_report = Asked::Answer(report(State::SecondaryWait, 2));
    for mut o in [failed, mounted, demoted] {
        let before = decide(&o);
        assert!(!before.settled && before.steps.is_empty(), "{before:?}");
        o.promotion = Asked::NotYet;
        assert_eq!(decide(&o).steps, [Step::AskPromotion]);
        o.promotion = Asked::Answer(Promotion::PeerForbidden(constraint.into()));
        let decision = decide(&o);
        assert_eq!(decision.steps, [Step::RemoveConstraint(constraint.into())]);
        assert_eq!(
            (decision.state, &decision.remedy),
            (before.state, &before.remedy)
        );
        // The constraint is still needed, or it is the peer's to remove.
        o.promotion = Asked::Answer(Promotion::Forbidden(constraint.into()));
        assert_eq!(decide(&o).steps, []);
        o.promotion = Asked::Answer(Promotion::PeerForbidden(constraint.into()));
        o.drbd.equal = false;
        assert_eq!(decide(&o).steps, []);
        // Nothing may delay a node that is shutting down.
        o.drbd.equal = true;
        o.shutting_down = true;
        assert_eq!(decide(&o).steps, []);
    }
}

#[test]
fn a_machine_that_shuts_down_starts_nothing_again_and_leaves_the_volume_only_when_asked() {
    let mut voter = booted();
    given_the_volume(&mut voter, Known::Present(first_epoch("haone")));
    voter.journal.highest_epoch = 1;
    voter.token = true;
    voter.services = Services::Partly;
    each(&mut voter, |d| d.leads = LinkTarget::ToVolume);
    let mut spare = booted();
    spare.peer_report = Asked::Answer(report(State::PrimaryRunning, 2));
    spare.services = Services::Partly;
    spare.token = true;
    for mut o in [voter.clone(), spare] {
        assert!(!decide(&o).steps.is_empty(), "it would start them: {o:?}");
        o.shutting_down = true;
        let decision = decide(&o);
        assert_eq!(decision.steps, []);
        assert!(!decision.settled);
    }
    voter.shutting_down = true;
    voter.request = Request::Release;
    assert_eq!(decide(&voter).steps[0], Step::StopServices);
}

#[test]
fn an_agent_that_was_restarted_leaves_the_running_voter_alone_until_the_holder_has_come_back() {
    let mut o = booted();
    given_the_volume(&mut o, Known::Present(first_epoch("haone")));
    o.journal.highest_epoch = 1;
    o.services = Services::Running;
    o.token = true;
    each(&mut o, |d| d.leads = LinkTarget::ToVolume);
    o.request = Request::None;
    o.failover_unit = true;
    assert!(decide(&o).steps.is_empty());
}

#[test]
fn the_volumes_owner_starts_again_without_a_recovery() {
    let mut o = booted();
    o.journal.highest_epoch = 1;
    given_the_volume(&mut o, Known::Present(first_epoch("haone")));
    o.peer_node = Asked::Answer(PeerNode::Down);
    let (taken, end) = live(&mut o, &report(State::Probing, 0));
    assert!(
        !taken
            .iter()
            .any(|s| matches!(s, Step::Recover(_) | Step::BeginEpoch)),
        "{taken:?}"
    );
    assert_eq!(end.state, State::PrimaryRunning);
}

/// I9 for the planner: a power cut removes the token, the services and all that was learnt of the peer. From every step
/// of the takeover, the next start completes it.
#[test]
fn after_a_power_cut_at_any_step_of_a_takeover_the_next_start_goes_on_by_itself() {
    let mut start = booted();
    start.services = Services::Running;
    start.token = true;
    given_the_volume(&mut start, Known::Present(first_epoch("hatwo")));
    start.journal.highest_epoch = 1;
    for cut_after in 0..12 {
        let mut o = start.clone();
        for _ in 0..cut_after {
            let Some(step) = decide(&o).steps.first().cloned() else {
                break;
            };
            take(&mut o, &step, &report(State::Probing, 1));
        }
        o.services = Services::Stopped;
        o.token = false;
        o.confirmed = false;
        o.peer_report = Asked::NotYet;
        o.peer_node = Asked::NotYet;
        o.peer_stopped = false;
        let (_, end) = live(&mut o, &report(State::Probing, 1));
        assert_eq!(
            end.state,
            State::PrimaryRunning,
            "cut after {cut_after} steps: {end:?}"
        );
        assert_eq!(
            o.journal.highest_epoch, 2,
            "one epoch, however often it is begun"
        );
    }
}

#[test]
fn a_spare_has_not_settled_before_its_copy_of_the_volume_is_up_to_date() {
    for (up_to_date, connected) in [(false, true), (true, false)] {
        let mut o = booted();
        o.drbd.up_to_date = up_to_date;
        o.drbd.connected = connected;
        let (taken, end) = live(&mut o, &report(State::PrimaryRunning, 2));
        assert_eq!(
            taken.last(),
            Some(&Step::StartServices),
            "it serves all the same"
        );
        assert_eq!(end.state, State::Syncing);
        assert!(!end.settled);
    }
}

/// haone, the voter of epoch 1, whose peer is gone. fence-peer has not confirmed that it may go on.
fn suspended_voter() -> Observation {
    let mut o = booted();
    given_the_volume(&mut o, Known::Present(first_epoch("haone")));
    o.journal.highest_epoch = 1;
    (o.services, o.token, o.confirmed) = (Services::Running, true, true);
    each(&mut o, |d| d.leads = LinkTarget::ToVolume);
    (o.drbd.equal, o.drbd.connected) = (false, false);
    (o.drbd.suspended, o.volume_silent) = (Some(Suspended::Fencing), true);
    o
}

#[test]
fn a_voter_whose_writes_are_suspended_says_so_and_goes_on_once_its_peer_is_down() {
    let mut o = suspended_voter();
    o.fence_peer = FencePeer::Running;
    let decision = decide(&o);
    assert_eq!(decision.state, State::PrimaryRunning);
    assert!(!decision.settled && decision.steps.is_empty());
    // There is nothing to warn of while the handler runs.
    assert_eq!(decision.warnings, [""; 0]);
    o.fence_peer = FencePeer::Idle;
    assert_eq!(decide(&o).steps, [Step::AskPacemaker]);
    o.peer_node = Asked::Answer(PeerNode::Lost);
    let decision = decide(&o);
    assert!(decision.steps.is_empty());
    assert!(
        expect_raised("suspension-lasts", &decision.conditions)
            .advice()
            .contains("`two-node-ha alone`"),
        "{decision:?}"
    );
    // The peer was fenced, or the operator has confirmed that it is off.
    o.peer_node = Asked::NotYet;
    let (taken, decision) = live(&mut o, &report(State::SecondaryRunning, 1));
    assert_eq!(taken, [Step::AskPacemaker, Step::AskFencePeer]);
    o.volume_silent = false;
    assert!(decide(&o).settled, "{decision:?}");
}

#[test]
fn a_connection_that_was_to_be_made_again_when_the_agent_ended_is_made_and_no_other() {
    let mut o = suspended_voter();
    (o.drbd.suspended, o.volume_silent, o.drbd.alone) = (None, false, true);
    assert!(decide(&o).settled);
    // The journal's step may be from an earlier boot, or be overwritten since.
    o.journal.note(Some(&Step::AskFencePeer));
    assert!(decide(&o).settled);
    o.journal.note(Some(&Step::StartServices));
    o.own_disconnect = true;
    assert_eq!(decide(&o).steps, [Step::AskFencePeer]);
    // This node may have lost the role in the meantime.
    let mut spare = booted();
    (spare.drbd.connected, spare.drbd.alone) = (false, true);
    assert_ne!(decide(&spare).steps, [Step::AskFencePeer]);
    spare.own_disconnect = true;
    assert_eq!(decide(&spare).steps, [Step::AskFencePeer]);
    for mut o in [o, spare] {
        let mut connected = o.clone();
        connected.drbd.alone = false;
        assert_ne!(decide(&connected).steps, [Step::AskFencePeer]);
        o.split_brain = Some(SplitBrain::Reported);
        assert_ne!(decide(&o).steps, [Step::AskFencePeer]);
    }
}
