//! A peer that is about to become the voter asks for the databases to be stopped.

use super::*;

#[test]
fn a_spare_stops_for_the_peer_answers_when_it_has_and_forgets_what_the_peer_said_before() {
    let (mut machine, mut o) = spare();
    machine.handle(stop_for("hatwo", 2), NOW);
    let first = observe(&mut machine, &o, NOW);
    assert!(first.contains(&Action::Retract), "{first:?}");
    assert_eq!(begun_task(&first), Some(&Task::StopForPeer));
    assert!(answers(&first).is_empty(), "before it is done");
    machine.done(Ok(Outcome::Done), NOW);
    (o.services, o.token) = (Services::Stopped, false);
    let then = actions(&mut machine, NOW);
    let stopped = then.iter().position(|a| *a == Action::DatabasesStopped);
    let answered = then.iter().position(|a| *a == Action::Answer(7, Ok(())));
    assert!(stopped.is_some() && stopped < answered, "{then:?}");
    assert_eq!(then.last(), Some(&Action::Observe));
    machine.observed(observed(&o), &config(), NOW);
    // Only a new report may start the spare again.
    let then = actions(&mut machine, NOW);
    assert!(then.contains(&Action::AskPeer), "{then:?}");
    assert_eq!(begun_task(&then), None, "{then:?}");
}

#[test]
fn a_stop_order_is_refused_during_a_hold_or_for_an_older_volume() {
    for (held, epoch, words) in [(true, 2, "and not to hatwo"), (false, 1, "an older copy")] {
        let (mut machine, mut o) = spare();
        if held {
            o = voter();
        }
        machine.handle(stop_for("hatwo", epoch), NOW);
        let then = observe(&mut machine, &o, NOW);
        assert_ne!(begun_task(&then), Some(&Task::StopForPeer));
        let [(7, Err(why))] = &answers(&then)[..] else {
            panic!("{then:?}");
        };
        assert!(why.contains(words), "{why}");
    }
}

#[test]
fn the_databases_stop_for_no_node_but_the_peer() {
    for stranger in ["haone", "hathree", "", "hatwo\n"] {
        let (mut machine, o) = spare();
        machine.handle(stop_for(stranger, 2), NOW);
        let then = observe(&mut machine, &o, NOW);
        assert_ne!(begun_task(&then), Some(&Task::StopForPeer));
        let [(7, Err(why))] = &answers(&then)[..] else {
            panic!("{then:?}");
        };
        assert!(why.contains("is not the peer of haone"), "{why}");
    }
}

#[test]
fn a_stop_for_the_peer_that_fails_is_reported_to_the_peer_and_shown() {
    let (mut machine, o) = spare();
    machine.handle(stop_for("hatwo", 2), NOW);
    observe(&mut machine, &o, NOW);
    machine.done(Err(failure(FailureKind::Other)), NOW);
    let then = actions(&mut machine, NOW);
    assert_eq!(answers(&then), [(7, Err("could not: no".into()))]);
    assert!(!then.contains(&Action::DatabasesStopped));
    machine.observed(observed(&o), &config(), NOW);
    let shown = actions(&mut machine, NOW).into_iter().any(|action| {
        matches!(action, Action::Publish(snapshot)
            if snapshot.observation.last_failure.as_deref() == Some("could not: no"))
    });
    assert!(shown);
}

#[test]
fn two_orders_during_a_step_are_both_answered_at_the_next_observation() {
    let mut machine = machine();
    let o = voter();
    observe(&mut machine, &o, NOW);
    for ticket in [1, 2] {
        let order = Input::StopSpare {
            ticket,
            node: "hatwo".into(),
            epoch: 2,
        };
        machine.handle(order, NOW);
    }
    machine.done(Ok(Outcome::VoterConfirmed), NOW);
    let then = observe(&mut machine, &o, NOW);
    let answered: Vec<_> = answers(&then).into_iter().map(|(t, _)| t).collect();
    assert_eq!(answered, [1, 2]);
}
