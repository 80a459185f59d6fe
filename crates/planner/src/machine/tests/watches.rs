//! The restart of a k8s-dqlite whose watches are dead.

use super::*;
use crate::condition::expect_raised;

const DEAD: &str = "a watch was told nothing";

/// How the watches are checked from then on: the round, and whether live watches are reported.
fn looked_at(actions: &[Action]) -> Option<(u64, bool)> {
    let looked_at = |action: &Action| match action {
        Action::ReadDatastore(
            ReadPolicy::Running { round, doubted, .. } | ReadPolicy::Spare { round, doubted },
        ) => Some((*round, *doubted)),
        _ => None,
    };
    actions.iter().rev().find_map(looked_at)
}

fn are(round: u64, answer: Result<(), &str>) -> Input {
    let answer = answer.map_err(str::to_owned);
    Input::WatchesAnswered { round, answer }
}

/// A working voter that may rely on its spare.
fn settled_voter() -> (Machine, Observation) {
    let mut machine = machine();
    let o = voter();
    observe(&mut machine, &o, NOW);
    let answer = Box::new(report(State::SecondaryRunning, 2));
    machine.handle(Input::PeerAnswered(Ok(answer)), NOW);
    machine.done(Ok(Outcome::VoterConfirmed), NOW);
    observe(&mut machine, &o, NOW);
    let allowed = Input::PromotionAnswered {
        round: machine.knowledge.round,
        answer: Ok(Promotion::Allowed),
    };
    machine.handle(allowed, NOW);
    observe(&mut machine, &o, NOW);
    assert_eq!(machine.poll(NOW), None);
    (machine, o)
}

#[test]
fn dead_watches_restart_k8s_dqlite_once_until_they_were_alive_again() {
    for (machine, o) in [spare(), settled_voter()] {
        let (mut machine, mut o) = (machine, o);
        let round = machine.reads.round;
        machine.handle(are(round, Ok(())), NOW);
        assert_eq!(machine.poll(NOW), None, "that is no news");
        for again in [false, true] {
            machine.handle(are(machine.reads.round, Err(DEAD)), NOW);
            let then = observe(&mut machine, &o, NOW);
            assert_eq!(
                begun_task(&then),
                Some(&Task::Take(Step::StopServices)),
                "{again}"
            );
            let reasons = snapshots(&then).pop().unwrap().decision.reasons.join(" ");
            assert!(reasons.contains(DEAD), "{reasons}");
            machine.done(Ok(Outcome::Done), NOW);
            (o.services, o.token) = (Services::Others, false);
            let then = observe(&mut machine, &o, NOW);
            assert_eq!(begun_task(&then), Some(&Task::Take(Step::StartServices)));
            machine.done(Ok(Outcome::Done), NOW);
            (o.services, o.token) = (Services::Running, true);
            let mut then = observe(&mut machine, &o, NOW);
            if o.request == Request::Hold {
                machine.done(Ok(Outcome::VoterConfirmed), NOW);
                then = observe(&mut machine, &o, NOW);
            }
            let (round, doubted) = looked_at(&then).unwrap();
            assert!(doubted, "that they are alive is news");
            if !again {
                machine.handle(are(round, Ok(())), NOW);
                assert!(!machine.reads.watches.restarted);
                assert_eq!(looked_at(&actions(&mut machine, NOW)), Some((round, false)));
                machine.observed(observed(&o), &config(), NOW);
                actions(&mut machine, NOW);
            }
        }
        // The restart has not helped.
        machine.handle(are(machine.reads.round, Err(DEAD)), NOW);
        let then = observe(&mut machine, &o, NOW);
        assert_eq!(begun_task(&then), None);
        let decision = &snapshots(&then).pop().unwrap().decision;
        let warnings = expect_raised("watches-dead", &decision.conditions).what;
        assert!(warnings.contains("which has not helped"), "{warnings}");
        machine.handle(are(machine.reads.round, Err(DEAD)), NOW);
        assert_eq!(machine.poll(NOW), None, "nor is it said again");
    }
}

#[test]
fn a_k8s_dqlite_that_would_not_be_started_again_is_not_stopped() {
    let (mut machine, o) = spare();
    // The voter may be gone.
    machine.handle(Input::PeerAnswered(Err("no answer".into())), NOW);
    observe(&mut machine, &o, NOW);
    machine.handle(are(machine.reads.round, Err(DEAD)), NOW);
    let then = observe(&mut machine, &o, NOW);
    assert_eq!(begun_task(&then), None);
    let warnings = snapshots(&then).pop().unwrap().decision.warnings.join(" ");
    assert!(
        warnings.contains("not possible at the moment"),
        "{warnings}"
    );
}

#[test]
fn the_state_of_watches_before_a_stop_does_not_count() {
    let (mut machine, mut o) = spare();
    let round = machine.reads.round;
    (o.services, o.token) = (Services::Others, false);
    machine.handle(Input::Changed, NOW);
    observe(&mut machine, &o, NOW);
    machine.done(Ok(Outcome::Done), NOW);
    (o.services, o.token) = (Services::Running, true);
    observe(&mut machine, &o, NOW);
    assert!(machine.reads.round > round);
    machine.handle(are(round, Err(DEAD)), NOW);
    assert_eq!(machine.poll(NOW), None);
}
