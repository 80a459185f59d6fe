//! The machine's reports to the peer, the failover unit and the journal.

use super::*;
use crate::report::SpareLog;
use two_node_ha_dqlite::Position;

fn told(machine: &mut Machine, o: &Observation) -> crate::machine::Snapshot {
    machine.handle(Input::Changed, NOW);
    let then = observe(machine, o, NOW);
    snapshots(&then).pop().unwrap_or_else(|| panic!("{then:?}"))
}

fn work(step: Step) -> Work {
    Work::Step {
        step,
        request: Request::Hold,
        reasons: Vec::new(),
    }
}

/// A [`machine`] that is doing this work.
fn at(work: Work) -> Machine {
    let mut machine = machine();
    machine.turn = Turn::Executing(work);
    machine
}

#[test]
fn the_peer_may_rely_on_a_voter_that_was_confirmed_and_is_notified_once() {
    let mut machine = machine();
    let o = voter();
    let then = observe(&mut machine, &o, NOW);
    assert!(
        !snapshots(&then)
            .iter()
            .any(|snapshot| snapshot.report.voter)
    );
    assert!(!then.contains(&Action::WakePeer));
    machine.done(Ok(Outcome::VoterConfirmed), NOW);
    let then = observe(&mut machine, &o, NOW);
    let report = &snapshots(&then)[0].report;
    assert!(report.voter && report.wants_voter && report.datastore_running);
    assert!(then.contains(&Action::WakePeer), "{then:?}");
    assert!(
        then.contains(&Action::ReplyToHold(HoldReply::Working)),
        "{then:?}"
    );
    machine.handle(Input::Changed, NOW);
    let then = observe(&mut machine, &o, NOW);
    assert!(!then.contains(&Action::WakePeer), "{then:?}");
}

#[test]
fn a_datastore_runs_for_the_peer_while_a_service_does_or_while_one_could_start_by_itself() {
    for (services, token, running) in [
        (Services::Stopped, false, false),
        (Services::Stopped, true, true),
        (Services::Partly, false, true),
        (Services::Running, false, true),
    ] {
        let mut o = booted();
        (o.services, o.token) = (services, token);
        let report = told(&mut machine(), &o).report;
        assert_eq!(report.datastore_running, running, "{services:?} {token}");
        assert!(!report.wants_voter && !report.voter);
    }
}

#[test]
fn a_node_was_the_first_voter_where_both_databases_say_the_same() {
    let (yes, no) = (Some(true), Some(false));
    for (k8sd, datastore, said) in [
        (yes, yes, yes),
        (no, no, no),
        (yes, no, None),
        (no, yes, None),
        (None, yes, None),
        (no, None, None),
        (None, None, None),
    ] {
        let mut o = booted();
        let answers = [k8sd, datastore];
        assert_eq!(o.databases.len(), answers.len());
        for (directories, answer) in o.databases.values_mut().zip(answers) {
            directories.original_voter = answer;
        }
        let report = told(&mut machine(), &o).report;
        assert_eq!(report.original_voter, said, "{answers:?}");
    }
}

#[test]
fn the_peer_learns_where_the_logs_of_the_spare_end_and_of_which_epoch_they_are() {
    let mut o = booted();
    let end = End {
        last: Position { term: 3, index: 40 },
        voters: Voters {
            here: false,
            elsewhere: true,
        },
    };
    let databases: Vec<_> = o.databases.keys().copied().collect();
    let (first, second) = (databases[0], databases[1]);
    each(&mut o, |d| d.spare_log = Log::Ends(end.clone()));
    // An operator gave up the epoch of the other log.
    o.journal.spare_epoch.remove(&second);
    let report = told(&mut machine(), &o).report;
    let log = SpareLog { epoch: 2, end };
    assert_eq!(report.logs.into_iter().collect::<Vec<_>>(), [(first, log)]);
}

#[test]
fn a_pending_hold_fails_only_where_the_other_node_may_help() {
    let newer_elsewhere = || {
        let mut o = voter();
        o.journal.highest_epoch = 3;
        o
    };
    let unhealthy = |o: &Observation| {
        observe(&mut machine(), o, NOW)
            .iter()
            .any(|action| matches!(action, Action::ReplyToHold(HoldReply::Unhealthy(_))))
    };
    assert!(unhealthy(&newer_elsewhere()));
    let mut unasked = newer_elsewhere();
    unasked.request = Request::None;
    assert!(!unhealthy(&unasked));
    assert!(!unhealthy(&voter()));
}

#[test]
fn a_node_learns_once_why_it_was_fenced_and_again_when_it_was_for_something_else() {
    let mut machine = machine();
    let hears = |machine: &mut Machine, why: Option<&str>| {
        let mut report = report(State::PrimaryRunning, 2);
        report.fenced = why.map(str::to_owned);
        machine.handle(Input::PeerAnswered(Ok(Box::new(report))), NOW);
        let said = |action: Action| match action {
            Action::Log(Notice::WasFenced(why)) => Some(why),
            _ => None,
        };
        let all = actions(machine, NOW);
        all.into_iter().filter_map(said).collect::<Vec<_>>()
    };
    assert!(hears(&mut machine, None).is_empty());
    assert_eq!(
        hears(&mut machine, Some("its agent was silent")),
        ["its agent was silent"]
    );
    assert!(hears(&mut machine, Some("its agent was silent")).is_empty());
    assert_eq!(hears(&mut machine, Some("another time")), ["another time"]);
}

#[test]
fn pacemaker_is_asked_once_until_it_has_answered() {
    let mut machine = machine();
    let mut o = voter();
    (o.services, o.token) = (Services::Stopped, false);
    let mut asks = |event: Input| {
        machine.handle(event, NOW);
        let all = observe(&mut machine, &o, NOW);
        let asked = |action: &&Action| **action == Action::AskPacemaker;
        all.iter().filter(asked).count()
    };
    assert_eq!(asks(Input::Changed), 1);
    assert_eq!(asks(Input::Changed), 0);
    // The answer that is under way may be from before.
    assert_eq!(asks(Input::WokenByPeer), 0);
    assert_eq!(asks(Input::PacemakerAnswered(Ok(PeerNode::Online))), 0);
    assert_eq!(asks(Input::WokenByPeer), 1);
}

#[test]
fn a_failed_step_is_shown_until_it_succeeds() {
    let other = || Task::Take(Step::StartServices);
    for (work, task) in [
        (work(Step::ConfirmVoter), Task::Take(Step::ConfirmVoter)),
        (
            Work::Demote("pri-lost".into()),
            Task::Demote("pri-lost".into()),
        ),
    ] {
        let mut machine = at(work.clone());
        machine.last_failure = Some((task, "it failed".into()));
        machine.done(Ok(Outcome::Done), NOW);
        assert_eq!(machine.last_failure, None, "{work:?}");
        let mut machine = at(work.clone());
        machine.last_failure = Some((other(), "it failed".into()));
        machine.done(Ok(Outcome::Done), NOW);
        assert!(machine.last_failure.is_some(), "{work:?}");
    }
}

#[test]
fn a_demotion_that_gave_way_has_not_failed() {
    for (kind, failed) in [
        (FailureKind::Interruption, false),
        (FailureKind::Other, true),
    ] {
        let mut machine = at(Work::Demote("pri-lost".into()));
        machine.done(Err(failure(kind)), NOW);
        assert_eq!(machine.last_failure.is_some(), failed, "{kind:?}");
    }
}

#[test]
fn failures_of_fencing_or_during_shutdown_do_not_fail_the_voter() {
    let shutting_down = Failure {
        shutting_down: true,
        ..failure(FailureKind::Other)
    };
    for (step, failure, blamed) in [
        (Step::StartServices, failure(FailureKind::Other), true),
        (Step::StartServices, shutting_down, false),
        (Step::AskFencePeer, failure(FailureKind::Other), false),
        (Step::FencePeer, failure(FailureKind::Other), false),
    ] {
        let mut machine = at(work(step.clone()));
        machine.done(Err(failure), NOW);
        assert_eq!(machine.failure.is_some(), blamed, "{step:?}");
        assert_eq!(machine.last_failure.is_some(), blamed, "{step:?}");
        assert!(machine.retry_at.is_some(), "it is tried again: {step:?}");
    }
}

#[test]
fn a_step_that_failed_is_shown_although_nothing_that_can_be_seen_is_different() {
    let mut machine = machine();
    let o = voter();
    observe(&mut machine, &o, NOW);
    machine.done(Err(failure(FailureKind::Guard)), NOW);
    let then = observe(&mut machine, &o, NOW);
    let said = |action: &Action| matches!(action, Action::Log(Notice::NothingChanged(_)));
    assert!(!then.iter().any(said), "{then:?}");
    assert_eq!(snapshots(&then).len(), 1, "and nothing is being done");
    assert_eq!(begun_task(&then), None);
}

#[test]
fn a_step_that_is_named_again_is_taken_again_where_something_that_can_be_seen_is_different() {
    let mut machine = machine();
    let mut o = voter();
    observe(&mut machine, &o, NOW);
    machine.done(Ok(Outcome::Done), NOW);
    o.drbd.summary = "Primary UpToDate, hatwo connects".into();
    let then = observe(&mut machine, &o, NOW);
    assert_eq!(begun_task(&then), Some(&Task::Take(Step::ConfirmVoter)));
}

#[test]
fn the_machine_is_idle_only_while_it_waits_for_an_event() {
    let (mut machine, o) = spare();
    assert!(machine.is_idle());
    machine.handle(Input::Changed, NOW);
    assert!(!machine.is_idle(), "a look is due");
    assert_eq!(machine.poll(NOW), Some(Action::Observe));
    assert!(!machine.is_idle(), "it looks");
    machine.observed(observed(&o), &config(), NOW);
    actions(&mut machine, NOW);
    assert!(machine.is_idle());
}

#[test]
fn each_task_is_said_with_who_does_it_to_whom() {
    let resolution = || Box::new(Resolution::new("hatwo", "haone", false));
    for (task, said) in [
        (Task::Take(Step::StartServices), "start the k8s services"),
        (Task::StopForPeer, "stop the k8s services for the peer"),
        (
            Task::Resolve(resolve::Step::Ban, resolution()),
            "keep Pacemaker from promoting haone",
        ),
        (
            Task::Demote("pri-lost".into()),
            "have Pacemaker demote hatwo, as pri-lost requests",
        ),
    ] {
        assert_eq!(task.describe("hatwo"), said);
    }
}
