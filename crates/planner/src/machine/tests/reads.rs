//! The count of the datastore's missing answers.

use super::*;

/// A confirmed voter, with the round of its reads.
fn read() -> (Machine, Observation, u64) {
    let mut machine = machine();
    let o = voter();
    observe(&mut machine, &o, NOW);
    machine.done(Ok(Outcome::VoterConfirmed), NOW);
    let then = observe(&mut machine, &o, NOW);
    let (round, reported) = watches(&then).unwrap();
    assert_eq!(reported, ReportedAnswers::Misses, "an answer is no news");
    let round_of_promotion = machine.knowledge.round;
    let allowed = Input::PromotionAnswered {
        round: round_of_promotion,
        answer: Ok(Promotion::Allowed),
    };
    machine.handle(allowed, NOW);
    observe(&mut machine, &o, NOW);
    assert_eq!(machine.poll(NOW), None);
    (machine, o, round)
}

fn answered(round: u64, answer: Result<(), &str>) -> Input {
    Input::DatastoreAnswered {
        round,
        answer: answer.map_err(str::to_owned),
        elsewhere: false,
    }
}

#[test]
fn each_miss_is_observed_and_counted_until_an_answer_resets_the_count() {
    let (mut machine, o, round) = read();
    for misses in 1..=3 {
        machine.handle(answered(round, Err("nothing within 5.0 s")), NOW);
        let then = observe(&mut machine, &o, NOW);
        let seen = &snapshots(&then).pop().unwrap().observation.health;
        assert_eq!(seen.misses, misses);
        assert_eq!(seen.last.as_deref(), Some("nothing within 5.0 s"));
        // After the first missing answer, good answers are reported as well.
        let reported = watches(&then);
        assert_eq!(
            reported,
            (misses == 1).then_some((round, ReportedAnswers::Any))
        );
    }
    assert_eq!(machine.state, Some(State::Blocked));
    machine.handle(answered(round, Ok(())), NOW);
    let then = observe(&mut machine, &o, NOW);
    assert_eq!(watches(&then), Some((round, ReportedAnswers::Misses)));
    assert_eq!(machine.reads.health, Health::default());
}

#[test]
fn an_answer_that_changes_nothing_or_no_longer_counts_causes_no_observation() {
    let (mut machine, mut o, round) = read();
    for of in [round, round + 1] {
        machine.handle(answered(of, Ok(())), NOW);
        assert_eq!(machine.poll(NOW), None);
    }
    machine.handle(answered(round - 1, Err("late")), NOW);
    assert_eq!(machine.poll(NOW), None);
    // Writes are suspended. A read that is under way says nothing about k8s-dqlite, and the count stays.
    machine.handle(answered(round, Err("silent")), NOW);
    o.drbd.suspended = Some(Suspended::Other("by hand".into()));
    let then = observe(&mut machine, &o, NOW);
    assert!(
        then.contains(&Action::ReadDatastore(ReadPolicy::Excused)),
        "{then:?}"
    );
    machine.handle(answered(round, Err("suspended")), NOW);
    assert_eq!(machine.poll(NOW), None);
    machine.handle(Input::Changed, NOW);
    o.drbd.suspended = None;
    let then = observe(&mut machine, &o, NOW);
    let (later, reported) = watches(&then).unwrap();
    assert!(later > round);
    assert_eq!(
        (reported, machine.reads.health.misses),
        (ReportedAnswers::Any, 1)
    );
}

#[test]
fn a_datastore_that_answers_while_raft_names_another_voter_causes_an_observation() {
    let (mut machine, _, round) = read();
    let elsewhere = Input::DatastoreAnswered {
        round,
        answer: Ok(()),
        elsewhere: true,
    };
    machine.handle(elsewhere, NOW);
    assert_eq!(machine.poll(NOW), Some(Action::Observe));
}
