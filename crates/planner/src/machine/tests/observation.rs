//! The machine's additions to the observer's findings.

use two_node_ha_config::Facts;

use super::*;
use crate::record::VolumeOwner;

/// The snapshot that is published after the next observation.
fn shown(machine: &mut Machine, o: &Observation, now: Moment) -> crate::machine::Snapshot {
    machine.handle(Input::Changed, now);
    let then = observe(machine, o, now);
    snapshots(&then).pop().unwrap_or_else(|| panic!("{then:?}"))
}

/// The observation that the machine makes of these findings.
fn made_of(machine: &mut Machine, observed: Observed, now: Moment) -> Observation {
    machine.handle(Input::Changed, now);
    let due = actions(machine, now);
    assert_eq!(due.last(), Some(&Action::Observe), "{due:?}");
    machine.observed(observed, &config(), now);
    let then = actions(machine, now);
    snapshots(&then).swap_remove(0).observation
}

#[test]
fn every_observation_includes_the_configurations_errors() {
    let mut machine = machine();
    machine.set_configuration_error(Some("line 3".into()));
    let seen = shown(&mut machine, &booted(), NOW).observation;
    assert_eq!(seen.configuration.as_deref(), Some("line 3"));
    machine.set_configuration_error(None);
    let seen = shown(&mut machine, &booted(), NOW).observation;
    assert_eq!(seen.configuration, None);
}

#[test]
fn the_peers_configuration_is_compared_and_an_older_agent_reports_none() {
    let mut theirs = facts(&config());
    for value in theirs.values_mut() {
        value.push('x');
    }
    for (told, heard, differs) in [
        (Facts::new(), false, false),
        (facts(&config()), true, false),
        (theirs, true, true),
    ] {
        let by_itself = Input::PeerConfiguration(told.clone());
        let mut with_report = report(State::SecondaryRunning, 2);
        with_report.config = told.clone();
        let with_report = Input::PeerAnswered(Ok(Box::new(with_report)));
        for event in [by_itself, with_report] {
            let mut machine = machine();
            machine.handle(event, NOW);
            let snapshot = shown(&mut machine, &voter(), NOW);
            assert_eq!(
                snapshot.report.peer_config_digest.is_some(),
                heard,
                "{told:?}"
            );
            let differences = snapshot.observation.differences;
            assert_eq!(!differences.is_empty(), differs, "{differences:?}");
        }
    }
}

#[test]
fn a_peer_that_has_stopped_runs_nothing_whatever_it_has_said_before() {
    let mut machine = machine();
    let running = report(State::SecondaryRunning, 2);
    machine.handle(Input::PeerAnswered(Ok(Box::new(running))), NOW);
    machine.knowledge.logs_fetched = true;
    machine.turn = Turn::Executing(Work::Step {
        step: Step::StopPeer,
        request: Request::Hold,
        reasons: Vec::new(),
    });
    machine.done(Ok(Outcome::PeerStopped), NOW);
    assert!(machine.knowledge.stopped);
    assert!(
        !machine.knowledge.logs_fetched,
        "what it wrote since is not"
    );
    let Asked::Answer(report) = &machine.knowledge.report else {
        panic!("what else it has said holds");
    };
    assert!(!report.datastore_running);
}

#[test]
fn knowledge_about_promotion_holds_only_while_the_copies_are_equal_and_connected() {
    for (up_to_date, connected, holds) in [
        (true, true, true),
        (true, false, false),
        (false, true, false),
        (false, false, false),
    ] {
        let mut machine = machine();
        machine.knowledge.promotion = Asked::Answer(Promotion::Allowed);
        let mut o = booted();
        (o.drbd.up_to_date, o.drbd.connected) = (up_to_date, connected);
        let seen = shown(&mut machine, &o, NOW).observation;
        let kept = seen.promotion == Asked::Answer(Promotion::Allowed);
        assert_eq!(kept, holds, "{up_to_date} {connected}");
    }
}

#[test]
fn a_split_brain_is_one_only_while_drbd_is_not_connected() {
    for (reported, connected, split) in [
        (true, false, Some(SplitBrain::Reported)),
        (true, true, None),
        (false, false, None),
    ] {
        let mut machine = machine();
        let mut o = booted();
        o.drbd.connected = connected;
        let mut seen = observed(&o);
        seen.split_brain_reported = reported;
        let o = made_of(&mut machine, seen, NOW);
        assert_eq!(o.split_brain, split, "{reported} {connected}");
    }
}

#[test]
fn the_fence_peer_handler_is_of_account_only_while_drbd_waits_for_it() {
    let fencing = Some(Suspended::Fencing);
    let other = Some(Suspended::Other("by hand".into()));
    for (suspended, at_work, seen) in [
        (None, true, FencePeer::Idle),
        (other, true, FencePeer::Idle),
        (fencing.clone(), true, FencePeer::Running),
        // DRBD called the handler when it suspended the writes.
        (fencing, false, FencePeer::Requested),
    ] {
        let mut machine = machine();
        let mut o = voter();
        o.drbd.suspended = suspended.clone();
        let mut observed = observed(&o);
        observed.handler_running = at_work;
        let o = made_of(&mut machine, observed, NOW);
        assert_eq!(o.fence_peer, seen, "{suspended:?} {at_work}");
    }
}

#[test]
fn the_volumes_owner_is_recorded_when_it_changes() {
    let mut machine = machine();
    let mut o = voter();
    let owned = |node: &str| VolumeOwner {
        epoch: 2,
        owner: node.into(),
    };
    let notes = |machine: &mut Machine, o: &Observation| {
        machine.handle(Input::Changed, NOW);
        let then = observe(machine, o, NOW);
        let noted = Action::NoteVolume(owned("haone"));
        let seen = snapshots(&then).pop().unwrap().observation;
        assert_eq!(seen.journal.volume, Some(owned("haone")));
        then.contains(&noted)
    };
    assert!(notes(&mut machine.clone(), &o), "nothing was noted yet");
    o.journal.volume = Some(owned("hatwo"));
    assert!(notes(&mut machine.clone(), &o), "it was another's");
    o.journal.volume = Some(owned("haone"));
    assert!(!notes(&mut machine, &o));
}

#[test]
fn the_patience_with_a_silent_peer_is_over_after_the_configured_time_and_not_before() {
    let timeout = config().peer.silent_timeout;
    for (waited, over) in [
        (timeout - Duration::from_millis(1), false),
        (timeout, true),
        (timeout * 2, true),
    ] {
        let mut machine = machine();
        (machine.hold, machine.request) = (Some(1), Request::Hold);
        let mut held = observed(&voter());
        held.hold = Some(1);
        machine.handle(Input::PeerAnswered(Err("no route to host".into())), NOW);
        let o = made_of(&mut machine, held, NOW + waited);
        assert_eq!(o.peer_silent_too_long, over, "{waited:?}");
    }
}

#[test]
fn answers_expire_except_the_voters_report_to_a_spare() {
    let answered = || Asked::Answer(report(State::PrimaryRunning, 2));
    for (request, knows, keeps) in [
        (Request::None, answered(), true),
        (
            Request::None,
            Asked::Silent("no route to host".into()),
            false,
        ),
        (Request::Hold, answered(), false),
        (Request::Release, answered(), false),
    ] {
        let mut machine = machine();
        machine.turn = Turn::Idle;
        machine.retry_at = Some(NOW);
        machine.request = request;
        machine.own_disk = Some("it was full".into());
        machine.knowledge.report = knows.clone();
        machine.knowledge.node = Asked::Answer(PeerNode::Online);
        machine.knowledge.promotion = Asked::Answer(Promotion::Allowed);
        let then = actions(&mut machine, NOW);
        assert_eq!(then.last(), Some(&Action::Observe));
        // The peer is asked again, and its earlier answer stays valid until then.
        assert_eq!(then.contains(&Action::AskPeer), keeps, "{request:?}");
        assert_eq!(machine.knowledge.report == knows, keeps, "{request:?}");
        // Without its voter's report a spare asks Pacemaker again, in the same way.
        let node = &machine.knowledge.node;
        let unasked = request == Request::None;
        assert_eq!(*node != Asked::NotYet, unasked, "{request:?}");
        let asks = then.contains(&Action::AskPacemaker);
        assert_eq!(asks, unasked && !keeps, "{request:?}");
        assert_eq!(machine.knowledge.promotion, Asked::NotYet, "{request:?}");
        assert_eq!(machine.own_disk, None, "it may take changes again");
    }
}

#[test]
fn an_unproven_epoch_is_remembered_until_both_copies_are_equal() {
    let voter = || Input::PeerAnswered(Ok(Box::new(report(State::PrimaryRunning, u64::MAX))));
    let mut parted = booted();
    parted.drbd.equal = false;
    let after = |event: Input, o: &Observation| {
        let mut machine = machine();
        shown(&mut machine, o, NOW);
        machine.handle(event, NOW);
        let said = shown(&mut machine, o, NOW).observation.unproven_epoch;
        (machine, said)
    };
    let (mut machine, said) = after(voter(), &parted);
    assert_eq!(said, Some(u64::MAX));
    // A new round begins, and the peer falls silent.
    machine.handle(Input::WokenByPeer, NOW);
    machine.handle(Input::PeerAnswered(Err("no route".into())), NOW);
    let mut held = parted.clone();
    held.request = Request::Hold;
    let seen = shown(&mut machine, &held, NOW).observation;
    assert_eq!(seen.unproven_epoch, Some(u64::MAX));
    // Both copies are equal, so the peer's report was about this volume.
    assert_eq!(
        shown(&mut machine, &booted(), NOW)
            .observation
            .unproven_epoch,
        None
    );
    assert_eq!(
        shown(&mut machine, &parted, NOW).observation.unproven_epoch,
        None
    );
    // These leave nothing to prove: a credible epoch, a report of no voter, and equal copies.
    for (said, o) in [
        (report(State::PrimaryRunning, 3), &parted),
        (report(State::SecondaryWait, 9), &parted),
        (report(State::PrimaryRunning, 9), &booted()),
    ] {
        let event = Input::PeerAnswered(Ok(Box::new(said)));
        assert_eq!(after(event, o).1, None);
    }
    // A node that holds the volume does not rely on the peer's report.
    let mut machine = self::machine();
    shown(&mut machine, &held, NOW);
    machine.handle(voter(), NOW);
    assert_eq!(
        shown(&mut machine, &held, NOW).observation.unproven_epoch,
        None
    );
}
