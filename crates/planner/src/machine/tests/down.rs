//! Services beside the datastore that are down, as time passes.

use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn with(o: &Observation, down: &[&str]) -> Observation {
    let mut o = o.clone();
    o.rest.down = down.iter().map(|&name| name.to_owned()).collect();
    o
}

/// haone's confirmed voter.
fn confirmed() -> (Machine, Observation) {
    let (mut machine, o) = (machine(), voter());
    let then = observe(&mut machine, &o, NOW);
    assert_eq!(begun_task(&then), Some(&Task::Take(Step::ConfirmVoter)));
    machine.done(Ok(Outcome::VoterConfirmed), NOW);
    let asked = observe(&mut machine, &o, NOW);
    let round = asked.iter().find_map(|action| match action {
        Action::AskPromotion { round } => Some(*round),
        _ => None,
    });
    let (round, answer) = (round.unwrap(), Ok(Promotion::Allowed));
    machine.handle(Input::PromotionAnswered { round, answer }, NOW);
    observe(&mut machine, &o, NOW);
    assert_eq!(machine.wakes_at(), None, "it has arrived");
    (machine, o)
}

/// Goes on until the services are reported as down and first started again. Returns when that is.
fn said(machine: &mut Machine, broken: &Observation) -> Moment {
    machine.handle(Input::Changed, NOW);
    observe(machine, broken, NOW);
    let now = machine.wakes_at().unwrap();
    observe(machine, broken, now);
    now
}

#[test]
fn a_service_is_called_down_after_some_seconds_and_started_then_and_after_ever_longer_times() {
    let (mut machine, o) = confirmed();
    let broken = with(&o, &["k8sd"]);
    machine.handle(Input::Changed, NOW);
    let then = observe(&mut machine, &broken, NOW);
    assert_eq!(begun_task(&then), None, "it may be about to start");
    let (mut now, mut waits) = (NOW, Vec::new());
    while waits.len() < 6 {
        let at = machine.wakes_at().unwrap();
        waits.push((at - now).as_secs());
        now = at;
        assert_eq!(machine.poll(now - SECOND), None);
        let then = observe(&mut machine, &broken, now);
        assert_eq!(
            begun_task(&then),
            Some(&Task::Take(Step::StartRest)),
            "{waits:?}"
        );
        machine.done(Ok(Outcome::Done), now);
        // The service ends at once. That wakes the machine, but causes no try.
        let then = observe(&mut machine, &o, now);
        assert_eq!(begun_task(&then), None);
        machine.handle(Input::Changed, now);
        let then = observe(&mut machine, &broken, now);
        assert_eq!(begun_task(&then), None);
        assert!(
            machine.promised,
            "the peer may rely on the voter all the time"
        );
    }
    assert_eq!(waits, [5, 10, 20, 40, 60, 60]);
}

#[test]
fn a_recovered_service_counts_as_up_after_seconds_and_wakeups_end() {
    let (mut machine, o) = confirmed();
    let broken = with(&o, &["k8sd"]);
    let now = said(&mut machine, &broken);
    machine.done(Ok(Outcome::Done), now);
    observe(&mut machine, &o, now);
    assert_eq!(machine.wakes_at(), Some(now + 5 * SECOND));
    let now = now + 5 * SECOND;
    let then = observe(&mut machine, &o, now);
    let published = then.iter().rev().find_map(|action| match action {
        Action::Publish(snapshot) => Some(snapshot),
        _ => None,
    });
    assert!(published.unwrap().observation.rest.is_up());
    assert_eq!(machine.wakes_at(), None);
}

#[test]
fn a_start_of_the_rest_that_fails_fails_no_voter() {
    let (mut machine, o) = confirmed();
    let broken = with(&o, &["k8sd"]);
    let now = said(&mut machine, &broken);
    machine.done(Err(failure(FailureKind::Other)), now);
    let then = observe(&mut machine, &broken, now);
    let unhealthy =
        |action: &Action| matches!(action, Action::ReplyToHold(HoldReply::Unhealthy(_)));
    assert!(!then.iter().any(unhealthy), "{then:?}");
    assert_eq!(machine.state, Some(State::PrimaryRunning));
}

#[test]
fn where_the_datastore_does_not_run_no_other_service_is_said_to_be_down() {
    let (mut machine, o) = confirmed();
    let mut broken = with(&o, &["k8sd"]);
    machine.handle(Input::Changed, NOW);
    observe(&mut machine, &broken, NOW);
    broken.services = Services::Partly;
    let now = machine.wakes_at().unwrap();
    observe(&mut machine, &broken, now);
    assert_eq!(machine.down, DownServices::default());
}

#[test]
fn a_voter_whose_datastore_waits_for_snapd_does_not_back_off() {
    let (mut machine, mut o) = confirmed();
    (o.services, o.snap.busy) = (Services::Partly, true);
    machine.handle(Input::Changed, NOW);
    let mut now = NOW;
    for _ in 0..6 {
        observe(&mut machine, &o, now);
        let next = machine.wakes_at().unwrap();
        assert!(next - now <= SNAPD_RETRY);
        now = next;
    }
}
