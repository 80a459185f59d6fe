//! The machine's reactions to its inputs, in their order.

mod down;
mod handlers;
mod observation;
mod orders;
mod pacemaker;
mod ports;
mod reads;
mod reporting;
mod resolution;
mod starts;
mod watches;

use std::time::Duration;

use crate::world::first_epoch;
use two_node_ha_config::facts;

use super::*;
use crate::Database;
use crate::observation::*;
use crate::record::Phase;
use crate::world::{booted, config, each, given_the_volume, observed, report};

const NOW: Moment = Duration::ZERO;

fn machine() -> Machine {
    Machine::new("haone", "hatwo", facts(&config()))
}

/// All actions up to the next one for the observer or the executor, which comes last, if there is one.
fn actions(machine: &mut Machine, now: Moment) -> Vec<Action> {
    let mut all = Vec::new();
    while let Some(action) = machine.poll(now) {
        let ends = matches!(action, Action::Observe | Action::Execute(_));
        all.push(action);
        if ends {
            break;
        }
    }
    all
}

/// Observes the node until there is a task, or nothing to do.
fn observe(machine: &mut Machine, o: &Observation, now: Moment) -> Vec<Action> {
    let mut all = actions(machine, now);
    assert_eq!(all.last(), Some(&Action::Observe), "{all:?}");
    machine.observed(observed(o), &config(), now);
    all.pop();
    all.extend(actions(machine, now));
    // The machine may want another observation of the same world.
    while all.last() == Some(&Action::Observe) {
        machine.observed(observed(o), &config(), now);
        all.pop();
        all.extend(actions(machine, now));
    }
    all
}

fn failure(kind: FailureKind) -> Failure {
    Failure {
        kind,
        shutting_down: false,
        error: "no".into(),
        why: "could not: no".into(),
    }
}

/// haone runs the voter of epoch 2.
fn voter() -> Observation {
    let mut o = booted();
    given_the_volume(
        &mut o,
        Known::Present(first_epoch("hatwo").taken_over_by("haone")),
    );
    if let Known::Present(epoch) = &mut o.epoch {
        for database in Database::DQLITE {
            epoch.databases.insert(database, Phase::Done);
        }
    }
    each(&mut o, |d| d.leads = LinkTarget::ToVolume);
    (o.services, o.token) = (Services::Running, true);
    o
}

/// haone as the settled spare of hatwo's voter.
fn spare() -> (Machine, Observation) {
    let mut o = booted();
    (o.services, o.token) = (Services::Running, true);
    let mut machine = machine();
    let asked = observe(&mut machine, &o, NOW);
    assert!(asked.contains(&Action::AskPeer), "{asked:?}");
    let answer = Box::new(report(State::PrimaryRunning, 2));
    machine.handle(Input::PeerAnswered(Ok(answer)), NOW);
    let asked = observe(&mut machine, &o, NOW);
    let round = asked.iter().find_map(|action| match action {
        Action::AskPromotion { round } => Some(*round),
        _ => None,
    });
    let answer = Ok(Promotion::Allowed);
    let round = round.unwrap_or_else(|| panic!("{asked:?}"));
    machine.handle(Input::PromotionAnswered { round, answer }, NOW);
    observe(&mut machine, &o, NOW);
    assert_eq!(machine.wakes_at(), None, "it has arrived");
    (machine, o)
}

/// The round and the reported answers of reads that begin to count.
fn watches(actions: &[Action]) -> Option<(u64, ReportedAnswers)> {
    actions.iter().find_map(|action| match action {
        Action::ReadDatastore(ReadPolicy::Running {
            round, reported, ..
        }) => Some((*round, *reported)),
        _ => None,
    })
}

fn begun_task(actions: &[Action]) -> Option<&Task> {
    match actions.last() {
        Some(Action::Execute(task)) => Some(task),
        _ => None,
    }
}

fn snapshots(actions: &[Action]) -> Vec<super::Snapshot> {
    let snapshot = |action: &Action| match action {
        Action::Publish(snapshot) => Some(super::Snapshot::clone(snapshot)),
        _ => None,
    };
    actions.iter().filter_map(snapshot).collect()
}

fn answers(actions: &[Action]) -> Vec<(Ticket, Result<(), String>)> {
    let answer = |action: &Action| match action {
        Action::Answer(ticket, answer) => Some((*ticket, answer.clone())),
        _ => None,
    };
    actions.iter().filter_map(answer).collect()
}

fn stop_for(node: &str, epoch: u64) -> Input {
    Input::StopSpare {
        ticket: 7,
        node: node.into(),
        epoch,
    }
}

#[test]
fn events_during_a_step_are_observed_only_after_it() {
    let mut machine = machine();
    let mut o = voter();
    let then = observe(&mut machine, &o, NOW);
    assert_eq!(begun_task(&then), Some(&Task::Take(Step::ConfirmVoter)));
    machine.handle(Input::Changed, NOW);
    machine.handle(stop_for("hatwo", 2), NOW);
    let meanwhile = actions(&mut machine, NOW);
    assert_eq!(meanwhile, [Action::Retract]);
    assert_eq!(machine.wakes_at(), None);
    machine.done(Ok(Outcome::VoterConfirmed), NOW);
    o.request = Request::Release;
    let then = observe(&mut machine, &o, NOW);
    assert_eq!(begun_task(&then), Some(&Task::StopForPeer));
}

#[test]
fn an_event_during_an_observation_causes_another_observation() {
    let (mut machine, o) = spare();
    machine.handle(Input::Changed, NOW);
    assert_eq!(actions(&mut machine, NOW), [Action::Observe]);
    machine.handle(Input::Changed, NOW);
    machine.observed(observed(&o), &config(), NOW);
    assert_eq!(actions(&mut machine, NOW).last(), Some(&Action::Observe));
    machine.observed(observed(&o), &config(), NOW);
    assert_ne!(actions(&mut machine, NOW).last(), Some(&Action::Observe));
    assert_eq!(machine.wakes_at(), None);
}

#[test]
fn a_mark_of_an_own_disconnecting_goes_once_drbd_looks_for_its_peer_and_means_nothing_then() {
    for (alone, seeking, forgotten) in [
        (true, false, false),
        (false, false, false),
        (false, true, true),
    ] {
        let mut machine = machine();
        let mut o = voter();
        (o.drbd.alone, o.drbd.seeking, o.own_disconnect) = (alone, seeking, true);
        let then = observe(&mut machine, &o, NOW);
        assert_eq!(then.contains(&Action::ForgetOwnDisconnect), forgotten);
        let shown = snapshots(&then).pop().unwrap().observation;
        assert_eq!(shown.own_disconnect, alone);
    }
}

#[test]
fn a_refused_step_backs_off_even_while_the_state_alternates() {
    let mut machine = machine();
    let (mut now, mut waits) = (NOW, Vec::new());
    let mut o = voter();
    for turn in 0..8 {
        // The state alternates between recovering and primary-prep.
        o.drbd.role = match turn % 2 {
            0 => Role::Primary,
            _ => Role::Unknown,
        };
        let then = observe(&mut machine, &o, now);
        if turn % 2 == 0 {
            assert_eq!(begun_task(&then), Some(&Task::Take(Step::ConfirmVoter)));
            machine.done(Err(failure(FailureKind::Guard)), now);
            observe(&mut machine, &o, now);
        }
        let at = machine.wakes_at().unwrap();
        waits.push((at - now).as_secs());
        now = at;
    }
    assert!(waits.is_sorted(), "{waits:?}");
    assert_eq!(waits.last(), Some(&LONGEST_RETRY.as_secs()), "{waits:?}");
    // A step that was taken, and that changed something observable, is progress.
    o.drbd.role = Role::Primary;
    observe(&mut machine, &o, now);
    machine.done(Ok(Outcome::VoterConfirmed), now);
    o.drbd.up_to_date = false;
    observe(&mut machine, &o, now);
    assert_eq!(machine.retry_delay, SHORTEST_RETRY);
}

#[test]
fn a_step_excuses_datastore_reads_until_the_next_observation() {
    let mut machine = machine();
    let mut o = voter();
    observe(&mut machine, &o, NOW);
    machine.done(Ok(Outcome::VoterConfirmed), NOW);
    let confirmed = observe(&mut machine, &o, NOW);
    assert!(watches(&confirmed).is_some(), "{confirmed:?}");
    // The handler's constraint is to be removed.
    let round = machine.knowledge.round;
    let answer = Ok(Promotion::PeerForbidden("x".into()));
    machine.handle(Input::PromotionAnswered { round, answer }, NOW);
    let step = observe(&mut machine, &o, NOW);
    assert_eq!(
        begun_task(&step),
        Some(&Task::Take(Step::RemoveConstraint("x".into())))
    );
    assert!(
        step.contains(&Action::ReadDatastore(ReadPolicy::Excused)),
        "{step:?}"
    );
    machine.done(Ok(Outcome::ConstraintRemoved), NOW);
    let then = observe(&mut machine, &o, NOW);
    assert!(watches(&then).is_some(), "{then:?}");
    // Without a voter nothing is read, and the count is reset.
    o.services = Services::Partly;
    machine.reads.health.misses = 3;
    machine.handle(Input::Changed, NOW);
    let then = observe(&mut machine, &o, NOW);
    assert!(
        then.contains(&Action::ReadDatastore(ReadPolicy::None)),
        "{then:?}"
    );
    assert_eq!(machine.reads.health, Health::default());
}

#[test]
fn a_peer_that_does_not_stop_is_silent_from_then_on_and_a_full_disk_of_this_node_is_not() {
    for (kind, silent) in [
        (FailureKind::Peer, true),
        (FailureKind::Disk, false),
        (FailureKind::Other, false),
        (FailureKind::Guard, false),
        (FailureKind::Interruption, false),
    ] {
        let mut machine = machine();
        machine.turn = Turn::Executing(Work::Step {
            step: Step::FetchLogs,
            request: Request::Hold,
            reasons: Vec::new(),
        });
        machine.done(Err(failure(kind)), NOW);
        let heard = matches!(machine.knowledge.report, Asked::Silent(_));
        assert_eq!(heard, silent, "{kind:?}");
        let blamed = matches!(kind, FailureKind::Disk | FailureKind::Other);
        assert_eq!(machine.failure.is_some(), blamed, "{kind:?}");
        assert_eq!(machine.last_failure.is_some(), blamed, "{kind:?}");
        let told = actions(&mut machine, NOW)
            .iter()
            .any(|action| matches!(action, Action::ReplyToHold(HoldReply::Unhealthy(_))));
        assert_eq!(told, blamed, "{kind:?}");
    }
}

#[test]
fn during_a_release_an_unwritable_disk_is_noted_once_and_stops_nothing() {
    for (request, kind, step, noted) in [
        (
            Request::Release,
            FailureKind::Disk,
            Step::StopServices,
            true,
        ),
        (Request::None, FailureKind::Disk, Step::StopServices, true),
        (Request::Hold, FailureKind::Disk, Step::StopServices, false),
        (
            Request::Release,
            FailureKind::Other,
            Step::StopServices,
            false,
        ),
        (Request::Release, FailureKind::Disk, Step::BeginEpoch, false),
    ] {
        let mut machine = machine();
        let work = Work::Step {
            step,
            request,
            reasons: Vec::new(),
        };
        machine.turn = Turn::Executing(work.clone());
        machine.done(Err(failure(kind)), NOW);
        assert_eq!(machine.own_disk.is_some(), noted, "{work:?} {kind:?}");
        assert_eq!(machine.step_failed, !noted, "{work:?} {kind:?}");
        // The same failure counts the second time.
        machine.turn = Turn::Executing(work);
        machine.done(Err(failure(kind)), NOW);
        assert!(machine.step_failed);
    }
}

#[test]
fn a_step_that_changes_nothing_that_can_be_seen_is_not_taken_for_ever() {
    let mut machine = machine();
    let o = voter();
    observe(&mut machine, &o, NOW);
    // The result is a success, but nothing has changed.
    machine.done(Ok(Outcome::Done), NOW);
    let then = observe(&mut machine, &o, NOW);
    assert_eq!(begun_task(&then), None);
    let steps = vec![Step::ConfirmVoter];
    assert!(then.contains(&Action::Log(Notice::NothingChanged(steps))));
    let at = machine.wakes_at().unwrap();
    assert_eq!(machine.poll(at - Duration::from_millis(1)), None);
    assert_eq!(machine.poll(at), Some(Action::Observe));
}

#[test]
fn a_spare_without_its_voter_backs_off_until_it_is_woken() {
    let mut machine = machine();
    let o = booted();
    let (mut now, mut waits) = (NOW, Vec::new());
    let next = |machine: &mut Machine, now: &mut Moment| {
        observe(machine, &o, *now);
        machine.handle(Input::PeerAnswered(Err("no route to host".into())), *now);
        observe(machine, &o, *now);
        let at = machine.wakes_at().unwrap();
        let wait = (at - *now).as_secs();
        *now = at;
        wait
    };
    for _ in 0..8 {
        waits.push(next(&mut machine, &mut now));
    }
    assert!(waits.is_sorted(), "{waits:?}");
    assert_eq!(waits[..3], [1, 2, 4]);
    assert_eq!(waits.last(), Some(&LONGEST_RETRY.as_secs()), "{waits:?}");
    // The next retry is due, and after an input from the peer the waits are short again.
    machine.handle(Input::WokenByPeer, now);
    assert_eq!(next(&mut machine, &mut now), 1);
}

#[test]
fn a_failure_belongs_to_the_hold_that_it_ended() {
    let mut machine = machine();
    let mut o = voter();
    o.confirmed = false;
    observe(&mut machine, &o, NOW);
    machine.done(Err(failure(FailureKind::Other)), NOW);
    let then = observe(&mut machine, &o, NOW);
    assert_eq!(machine.state, Some(State::Blocked), "{then:?}");
    // Pacemaker restarts the unit before the next observation.
    machine.handle(Input::Changed, NOW);
    let mut seen = observed(&o);
    seen.hold = Some(2);
    assert_eq!(actions(&mut machine, NOW), [Action::Observe]);
    machine.observed(seen, &config(), NOW);
    let then = actions(&mut machine, NOW);
    assert_eq!(
        begun_task(&then),
        Some(&Task::Take(Step::ConfirmVoter)),
        "{then:?}"
    );
}

#[test]
fn an_answer_about_promotion_that_was_asked_before_the_link_changed_is_old() {
    let (mut machine, o) = spare();
    let round = machine.knowledge.round;
    machine.handle(Input::LinkChanged, NOW);
    let answer = Ok(Promotion::PeerForbidden("x".into()));
    machine.handle(Input::PromotionAnswered { round, answer }, NOW);
    let then = observe(&mut machine, &o, NOW);
    assert_eq!(begun_task(&then), None, "{then:?}");
    assert_eq!(machine.knowledge.promotion, Asked::NotYet);
}

#[test]
fn a_node_of_another_name_does_not_answer_for_the_peer() {
    let (mut machine, o) = spare();
    let mut other = report(State::PrimaryRunning, 2);
    other.node = "hathree".into();
    machine.handle(Input::PeerAnswered(Ok(Box::new(other))), NOW);
    observe(&mut machine, &o, NOW);
    assert!(matches!(&machine.knowledge.report, Asked::Silent(why) if why.contains("hathree")));
}

/// Whether Pacemaker is informed that this node cannot have the role.
fn refuses(actions: &[Action]) -> bool {
    let refuses = |action: &Action| matches!(action, Action::ReplyToHold(HoldReply::Unhealthy(_)));
    actions.iter().any(refuses)
}

#[test]
fn a_role_without_its_volume_is_given_back_after_20_seconds_and_a_new_one_has_its_own() {
    let mut machine = machine();
    let mut o = voter();
    (o.mount, o.services, o.token) = (Mount::None, Services::Stopped, false);
    assert!(!refuses(&observe(&mut machine, &o, NOW)));
    let mut now = NOW;
    while now < NOW + Duration::from_secs(15) {
        now = machine.wakes_at().unwrap();
        let late = now >= NOW + Duration::from_secs(20);
        assert_eq!(
            refuses(&observe(&mut machine, &o, now)),
            late,
            "{:?}",
            now - NOW
        );
    }
    now = machine.wakes_at().unwrap();
    assert!(refuses(&observe(&mut machine, &o, now)));
    // The next start has its own time.
    let mut next = observed(&o);
    next.hold = Some(7);
    machine.handle(Input::Changed, now);
    assert_eq!(actions(&mut machine, now).last(), Some(&Action::Observe));
    machine.observed(next, &config(), now);
    assert!(!refuses(&actions(&mut machine, now)));
}

#[test]
fn a_voter_whose_volume_is_read_only_is_given_up_at_once() {
    let mut machine = machine();
    let mut o = voter();
    o.mount = Mount::ReadOnly;
    assert!(refuses(&observe(&mut machine, &o, NOW)));
}

#[test]
fn a_release_that_the_disk_refuses_is_retried_with_backoff() {
    let mut machine = machine();
    let mut o = voter();
    (o.request, o.mount, o.drbd.role) = (Request::None, Mount::None, Role::Secondary);
    (o.services, o.token, o.confirmed) = (Services::Stopped, false, false);
    let (mut now, mut waits) = (NOW, Vec::new());
    while waits.len() < 6 {
        let mut tried = observe(&mut machine, &o, now);
        while let Some(task) = begun_task(&tried) {
            let Task::Take(Step::Leave(_) | Step::Flip(..)) = task else {
                panic!("{task:?}");
            };
            machine.done(Err(failure(FailureKind::Disk)), now);
            tried = observe(&mut machine, &o, now);
        }
        let at = machine.wakes_at().unwrap();
        waits.push((at - now).as_secs());
        now = at;
    }
    assert_eq!(waits, [1, 2, 4, 8, 16, 20]);
}
