//! The start of the voter, during which Pacemaker does nothing else.

use super::*;

/// Observes the node under this hold. Returns the actions, and whether Pacemaker waits for a start.
fn under(machine: &mut Machine, o: &Observation, hold: u64) -> (Vec<Action>, bool) {
    machine.handle(Input::Changed, NOW);
    let mut seen = observed(o);
    seen.hold = Some(hold);
    assert_eq!(actions(machine, NOW).last(), Some(&Action::Observe));
    machine.observed(seen, &config(), NOW);
    let then = actions(machine, NOW);
    let starting = snapshots(&then)[0].observation.starting;
    (then, starting)
}

#[test]
fn a_start_ends_when_the_voter_has_worked_and_a_restarted_agent_finds_none_beside_its_voter() {
    let mut machine = machine();
    let runs = voter();
    let mut o = runs.clone();
    (o.services, o.token) = (Services::Stopped, false);
    o.peer_node = Asked::NotYet;
    assert!(under(&mut machine, &o, 1).1);
    machine.handle(Input::PacemakerAnswered(Ok(PeerNode::Down)), NOW);
    let (then, starting) = under(&mut machine, &o, 1);
    assert_eq!(begun_task(&then), Some(&Task::Take(Step::StartServices)));
    assert!(starting);
    machine.done(Ok(Outcome::Done), NOW);
    let (then, starting) = under(&mut machine, &runs, 1);
    assert_eq!(begun_task(&then), Some(&Task::Take(Step::ConfirmVoter)));
    assert!(starting, "it has not been confirmed");
    machine.done(Ok(Outcome::VoterConfirmed), NOW);
    let (then, _) = under(&mut machine, &runs, 1);
    assert!(then.contains(&Action::ReplyToHold(HoldReply::Working)));
    assert!(!under(&mut machine, &runs, 1).1);
    // The start has ended for this hold, whatever becomes of the voter. The next hold has its own.
    assert!(!under(&mut machine.clone(), &o, 1).1);
    assert!(under(&mut machine, &o, 2).1);
    assert!(!under(&mut super::machine(), &runs, 1).1);
}

/// How long a start lasts until it is given up, if DRBD and Pacemaker report this for some minutes.
fn given_up_after(o: &Observation, peer: PeerNode) -> Option<Duration> {
    let mut machine = machine();
    let mut now = NOW;
    while now < NOW + Duration::from_secs(240) {
        let mut then = observe(&mut machine, o, now);
        if then.contains(&Action::AskPacemaker) {
            machine.handle(Input::PacemakerAnswered(Ok(peer)), now);
            then.extend(observe(&mut machine, o, now));
        }
        if refuses(&then) {
            return Some(now - NOW);
        }
        if begun_task(&then).is_some() {
            machine.done(Err(failure(FailureKind::Guard)), now);
            observe(&mut machine, o, now);
        }
        now = machine.wakes_at().unwrap();
    }
    None
}

#[test]
fn a_start_is_given_up_where_the_peer_waits_for_its_end_or_drbd_does_not_say_how_it_stands() {
    let mut o = voter();
    (o.services, o.token) = (Services::Stopped, false);
    (o.drbd.connected, o.drbd.equal) = (false, false);
    o.drbd.suspended = Some(Suspended::Fencing);
    let after = given_up_after(&o, PeerNode::Unknown).unwrap();
    assert!(
        after >= START_TIMEOUT && after <= START_TIMEOUT * 2,
        "{after:?}"
    );
    // fence-peer is called again, and may help.
    for peer in [PeerNode::Down, PeerNode::Online, PeerNode::Lost] {
        assert_eq!(given_up_after(&o, peer), None, "{peer:?}");
    }
    let mut silent = o.clone();
    (silent.drbd.role, silent.drbd.suspended) = (Role::Unknown, None);
    let after = given_up_after(&silent, PeerNode::Online).unwrap();
    assert!(
        after >= DRBD_TIMEOUT && after <= DRBD_TIMEOUT + START_TIMEOUT,
        "{after:?}"
    );
    // A person has to help, and the other node must not go on with its own copy.
    let mut split = o.clone();
    split.split_brain = Some(SplitBrain::Reported);
    assert_eq!(given_up_after(&split, PeerNode::Unknown), None);
    // A running voter keeps no node out.
    for mut o in [o, silent] {
        (o.services, o.token) = (Services::Running, true);
        assert_eq!(given_up_after(&o, PeerNode::Unknown), None);
    }
}

#[test]
fn a_suspension_ends_the_wait_for_the_datastore_but_no_writing_step() {
    for (step, ends) in [
        (Step::ConfirmVoter, true),
        (Step::Recover(Database::K8sd), false),
        (Step::StartServices, false),
        (Step::FencePeer, false),
    ] {
        let mut machine = machine();
        machine.turn = Turn::Executing(Work::Step {
            step: step.clone(),
            request: Request::Hold,
            reasons: Vec::new(),
        });
        machine.handle(Input::LinkChanged, NOW);
        assert_eq!(actions(&mut machine, NOW), []);
        machine.handle(Input::Suspended, NOW);
        let interrupted = actions(&mut machine, NOW) == [Action::Interrupt];
        assert_eq!(interrupted, ends, "{step:?}");
    }
}

#[test]
fn nothing_is_begun_on_a_volume_suspended_since_the_observation() {
    let mut machine = machine();
    let o = voter();
    assert_eq!(actions(&mut machine, NOW), [Action::Observe]);
    machine.handle(Input::Suspended, NOW);
    machine.observed(observed(&o), &config(), NOW);
    assert_eq!(actions(&mut machine, NOW), [Action::Observe]);
    machine.observed(observed(&o), &config(), NOW);
    let then = actions(&mut machine, NOW);
    assert_eq!(begun_task(&then), Some(&Task::Take(Step::ConfirmVoter)));
}
