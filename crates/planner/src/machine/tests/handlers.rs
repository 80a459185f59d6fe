//! The machine's part after DRBD has called a handler.

use super::*;

fn called(ticket: Ticket, follow_up: FollowUp, age: u64) -> Input {
    Input::HandlerCalled {
        ticket,
        handler: "local-io-error".into(),
        follow_up,
        age: Duration::from_secs(age),
    }
}

fn demote() -> Task {
    Task::Demote("local-io-error".into())
}

fn closed(actions: &[Action]) -> Vec<Ticket> {
    let ticket = |action: &Action| match action {
        Action::HandlerDone(ticket) => Some(*ticket),
        _ => None,
    };
    actions.iter().filter_map(ticket).collect()
}

#[test]
fn a_primary_that_has_lost_something_is_demoted_and_only_then_that_is_done_with() {
    let mut machine = machine();
    let o = voter();
    machine.handle(called(3, FollowUp::Demotion, 0), NOW);
    machine.handle(called(4, FollowUp::Demotion, 0), NOW);
    let then = observe(&mut machine, &o, NOW);
    assert_eq!(begun_task(&then), Some(&demote()));
    assert_eq!(closed(&then), [0; 0], "before it is done");
    machine.done(Ok(Outcome::Done), NOW);
    let then = observe(&mut machine, &o, NOW);
    assert_eq!(closed(&then), [3, 4], "one is enough for both");
    assert_ne!(begun_task(&then), Some(&demote()));
}

#[test]
fn a_demotion_that_fails_comes_again_after_a_while_and_keeps_nothing_else_waiting() {
    let mut machine = machine();
    let o = voter();
    machine.handle(called(3, FollowUp::Demotion, 0), NOW);
    observe(&mut machine, &o, NOW);
    machine.done(Err(failure(FailureKind::Other)), NOW);
    let then = observe(&mut machine, &o, NOW);
    assert_eq!(
        begun_task(&then),
        Some(&Task::Take(Step::ConfirmVoter)),
        "{then:?}"
    );
    machine.done(Ok(Outcome::VoterConfirmed), NOW);
    let then = observe(&mut machine, &o, NOW);
    assert_eq!((begun_task(&then), closed(&then)), (None, Vec::new()));
    let round = machine.knowledge.round;
    let answer = Ok(Promotion::Allowed);
    machine.handle(Input::PromotionAnswered { round, answer }, NOW);
    let then = observe(&mut machine, &o, NOW);
    assert!(snapshots(&then).pop().unwrap().decision.settled);
    // The node is settled, and still observes again.
    let at = machine.wakes_at().unwrap();
    let then = observe(&mut machine, &o, at);
    assert_eq!(begun_task(&then), Some(&demote()));
    machine.done(Ok(Outcome::Done), at);
    assert_eq!(closed(&observe(&mut machine, &o, at)), [3]);
}

#[test]
fn an_expired_loss_never_demotes_a_primary() {
    let long = MAX_LOSS_AGE.as_secs() + 1;
    let mut machine = machine();
    let o = voter();
    machine.handle(called(3, FollowUp::Demotion, long), NOW);
    let then = observe(&mut machine, &o, NOW);
    assert_eq!(closed(&then), [3]);
    let late = Action::Log(Notice::TooLate("local-io-error".into()));
    assert!(then.contains(&late), "{then:?}");
    assert_eq!(begun_task(&then), Some(&Task::Take(Step::ConfirmVoter)));
    // A loss exactly at the limit is recent enough.
    let mut just = machine.clone();
    just.handle(called(4, FollowUp::Demotion, long - 1), NOW);
    just.done(Ok(Outcome::VoterConfirmed), NOW);
    assert_eq!(begun_task(&observe(&mut just, &o, NOW)), Some(&demote()));
    // The request expires while the executor is busy.
    machine.handle(called(4, FollowUp::Demotion, long - 2), NOW);
    let now = Duration::from_secs(2);
    machine.done(Ok(Outcome::VoterConfirmed), now);
    let then = observe(&mut machine, &o, now);
    assert_eq!(closed(&then), [4]);
    assert_ne!(begun_task(&then), Some(&demote()));
}

#[test]
fn a_node_that_is_not_primary_has_nothing_to_be_taken_away_and_one_that_is_not_known_waits() {
    for (role, done_with) in [(Role::Secondary, true), (Role::Unknown, false)] {
        let mut machine = machine();
        let mut o = voter();
        o.drbd.role = role;
        machine.handle(called(3, FollowUp::Demotion, 0), NOW);
        let then = observe(&mut machine, &o, NOW);
        assert_eq!(begun_task(&then), None);
        assert_eq!(closed(&then).len(), usize::from(done_with), "{role:?}");
    }
}

#[test]
fn a_volume_that_is_being_left_is_left_first() {
    let mut machine = machine();
    let mut o = voter();
    o.request = Request::Release;
    machine.handle(called(3, FollowUp::Demotion, 0), NOW);
    let then = observe(&mut machine, &o, NOW);
    assert_eq!(begun_task(&then), Some(&Task::Take(Step::StopServices)));
    assert_eq!(closed(&then), [0; 0]);
}

#[test]
fn evidence_is_completed_once_and_events_without_follow_up_are_only_closed() {
    let mut machine = machine();
    machine.handle(called(3, FollowUp::Evidence, 0), NOW);
    machine.handle(called(4, FollowUp::Nothing, 0), NOW);
    let then = actions(&mut machine, NOW);
    let evidence = |action: &&Action| **action == Action::CompleteEvidence;
    assert_eq!(then.iter().filter(evidence).count(), 1);
    assert_eq!(closed(&then), [3, 4]);
}
