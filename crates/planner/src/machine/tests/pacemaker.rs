//! Changes of Pacemaker's request.

use super::*;
use crate::report::Report;
use crate::world::first_epoch;

fn at_work(machine: &mut Machine, work: Work) {
    machine.turn = Turn::Executing(work);
}

fn step(step: Step) -> Work {
    Work::Step {
        step,
        request: Request::Hold,
        reasons: Vec::new(),
    }
}

fn resolves(step: resolve::Step) -> Work {
    Work::Resolve {
        ticket: 1,
        step,
        resolution: Box::new(Resolution::new("hatwo", "haone", false)),
    }
}

/// Whether the input interrupts the work.
fn interrupts(work: Work, event: Input) -> bool {
    let mut machine = machine();
    at_work(&mut machine, work);
    machine.handle(event, NOW);
    actions(&mut machine, NOW).contains(&Action::Interrupt)
}

#[test]
fn a_long_step_yields_only_to_a_release_or_an_ended_hold() {
    for (work, release, hold) in [
        (step(Step::StartServices), true, false),
        (step(Step::Recover(Database::K8sd)), true, false),
        // Every release does this itself.
        (step(Step::StopServices), false, false),
        (step(Step::AskFencePeer), false, false),
        (Work::StopForPeer(1), false, false),
        (resolves(resolve::Step::Copy), true, true),
        (resolves(resolve::Step::Ban), true, false),
        (resolves(resolve::Step::Demote), false, false),
        (Work::Demote("pri-lost".into()), true, false),
    ] {
        let asks = |request| interrupts(work.clone(), Input::RequestChanged(request));
        assert_eq!(asks(Request::Release), release, "{work:?}");
        assert_eq!(asks(Request::Hold), hold, "{work:?}");
        let gone = release && !matches!(work, Work::Demote(_));
        assert_eq!(asks(Request::None), gone, "{work:?}");
        assert!(!interrupts(work.clone(), Input::Changed));
        let stop = interrupts(work.clone(), stop_for("hatwo", 2));
        assert_eq!(stop, work == resolves(resolve::Step::Copy), "{work:?}");
    }
}

#[test]
fn nothing_is_begun_for_a_hold_that_has_ended_during_the_observation() {
    for asks in [Request::Release, Request::None] {
        let mut machine = machine();
        let mut o = voter();
        assert_eq!(actions(&mut machine, NOW), [Action::Observe]);
        machine.handle(Input::RequestChanged(asks), NOW);
        machine.observed(observed(&o), &config(), NOW);
        assert_eq!(actions(&mut machine, NOW), [Action::Observe]);
        // The next observation shows the new request.
        o.request = asks;
        machine.observed(observed(&o), &config(), NOW);
        let then = actions(&mut machine, NOW);
        assert_ne!(begun_task(&then), Some(&Task::Take(Step::ConfirmVoter)));
        assert!(begun_task(&then).is_some(), "{then:?}");
    }
    // A request that the observation shows already is nothing new.
    let mut machine = machine();
    let o = voter();
    assert_eq!(actions(&mut machine, NOW), [Action::Observe]);
    machine.handle(Input::RequestChanged(Request::Hold), NOW);
    machine.observed(observed(&o), &config(), NOW);
    let then = actions(&mut machine, NOW);
    assert_eq!(begun_task(&then), Some(&Task::Take(Step::ConfirmVoter)));
}

#[test]
fn observations_and_tasks_never_overlap_whatever_happens_meanwhile() {
    let events = || {
        [
            Input::Changed,
            Input::RequestChanged(Request::Release),
            stop_for("hatwo", 2),
            Input::WokenByPeer,
        ]
    };
    let mut machine = machine();
    let o = voter();
    assert_eq!(actions(&mut machine, NOW), [Action::Observe]);
    let busy = |machine: &mut Machine| {
        for event in events() {
            machine.handle(event, NOW);
            let at = NOW + LONGEST_RETRY * 2;
            let both = |action: &Action| matches!(action, Action::Observe | Action::Execute(_));
            assert!(!actions(machine, at).iter().any(both), "two at a time");
        }
    };
    let mut looking = machine.clone();
    busy(&mut looking);
    machine.observed(observed(&o), &config(), NOW);
    assert!(begun_task(&actions(&mut machine, NOW)).is_some());
    busy(&mut machine);
    // A result without a task ends nothing either.
    machine.observed(observed(&o), &config(), NOW);
    busy(&mut machine);
}

#[test]
fn an_early_takeover_follows_the_mount_and_is_not_repeated_before_unmounting() {
    let mut o = booted();
    given_the_volume(&mut o, Known::Present(first_epoch("hatwo")));
    o.journal.highest_epoch = 1;
    (o.request, o.failover_unit) = (Request::None, false);
    (o.drbd.connected, o.drbd.equal) = (false, false);
    let begins = |machine: &mut Machine, o: &Observation| {
        let mut all = Vec::new();
        for event in [Input::Changed, Input::PacemakerAnswered(Ok(PeerNode::Down))] {
            machine.handle(event, NOW);
            let mut then = actions(machine, NOW);
            while then.last() == Some(&Action::Observe) {
                machine.observed(observed(o), &config(), NOW);
                then.extend(actions(machine, NOW));
            }
            all.extend(then);
        }
        if begun_task(&all).is_some() {
            machine.done(Ok(Outcome::Done), NOW);
        }
        begun_task(&all) == Some(&Task::Take(Step::BeginEpoch))
    };
    let mut unmounted = booted();
    unmounted.journal.highest_epoch = 1;
    // An agent that finds the volume mounted does not know why it is.
    let mut machine = machine();
    assert!(!begins(&mut machine, &o));
    assert!(!begins(&mut machine, &unmounted));
    assert!(begins(&mut machine, &o));
    for request in [Request::Hold, Request::Release] {
        let mut asked = o.clone();
        asked.request = request;
        machine.handle(Input::RequestChanged(request), NOW);
        begins(&mut machine, &asked);
    }
    machine.handle(Input::RequestChanged(Request::None), NOW);
    assert!(!begins(&mut machine, &o));
}

/// A spare whose copy of the volume was promoted. Nothing is mounted, and its databases are stopped.
fn promoted() -> Observation {
    let mut o = booted();
    (o.drbd.role, o.drbd.connected) = (Role::Primary, false);
    o
}

#[test]
fn a_peer_that_was_dead_once_drbd_was_primary_here_is_so_when_pacemaker_gives_the_role() {
    for (known, primary, kept) in [
        (PeerNode::Down, true, true),
        (PeerNode::Down, false, false),
        (PeerNode::Online, true, false),
        (PeerNode::Lost, true, false),
    ] {
        let mut machine = machine();
        let mut o = promoted();
        let asks = observe(&mut machine, &o, NOW);
        assert!(asks.contains(&Action::AskPacemaker), "{asks:?}");
        machine.handle(Input::PacemakerAnswered(Ok(known)), NOW);
        if !primary {
            o.drbd.role = Role::Secondary;
        }
        let mut actions = observe(&mut machine, &o, NOW);
        // A dead peer sends nothing, and time passes.
        let later = machine.wakes_at().unwrap_or(NOW);
        actions.extend(observe(&mut machine, &o, later));
        o.request = Request::Hold;
        machine.handle(Input::Changed, later);
        actions.extend(observe(&mut machine, &o, later));
        assert_eq!(
            machine.knowledge.node == Asked::Answer(PeerNode::Down),
            kept,
            "{known:?}, primary {primary}"
        );
        let ports = |action: &&Action| matches!(action, Action::PeerPorts(_));
        let last = actions.iter().rfind(ports);
        let refused = last == Some(&Action::PeerPorts(PeerPorts::Refused));
        assert_eq!(refused, kept, "{actions:?}");
    }
}

#[test]
fn a_peer_that_drbd_sees_again_is_not_taken_for_dead() {
    let mut machine = machine();
    let mut o = promoted();
    observe(&mut machine, &o, NOW);
    machine.handle(Input::PacemakerAnswered(Ok(PeerNode::Down)), NOW);
    observe(&mut machine, &o, NOW);
    (o.request, o.drbd.connected) = (Request::Hold, true);
    machine.handle(Input::Changed, NOW);
    observe(&mut machine, &o, NOW);
    assert_eq!(machine.knowledge.node, Asked::NotYet);
}

/// The peer's answer, with a change of its report.
fn tells(change: impl Fn(&mut Report)) -> Input {
    let mut report = report(State::SecondaryWait, 1);
    change(&mut report);
    Input::PeerAnswered(Ok(Box::new(report)))
}

/// A planned move: DRBD was promoted here, and the peer is alive.
fn moved() -> Observation {
    let mut o = promoted();
    o.drbd.connected = true;
    o
}

#[test]
fn a_peer_stopped_beside_a_primary_is_not_asked_again_at_the_hold() {
    type Change = fn(&mut Report);
    let cases: [(&str, Change, bool); 4] = [
        ("it runs nothing", |_| {}, true),
        ("a database runs", |r| r.datastore_running = true, false),
        ("it is the voter", |r| r.voter = true, false),
        ("it wants to be", |r| r.wants_voter = true, false),
    ];
    for (what, change, kept) in cases {
        let mut machine = machine();
        let mut o = moved();
        let asks = observe(&mut machine, &o, NOW);
        assert!(asks.contains(&Action::AskPeer), "{what}: {asks:?}");
        machine.handle(tells(change), NOW);
        observe(&mut machine, &o, NOW);
        o.request = Request::Hold;
        machine.handle(Input::Changed, NOW);
        observe(&mut machine, &o, NOW);
        let known = matches!(machine.knowledge.report, Asked::Answer(_));
        assert_eq!(known, kept, "{what}");
    }
}

#[test]
fn a_peer_report_is_outdated_by_promotion_or_a_broken_link() {
    // The peer answered while this node was its spare, and is asked again after the promotion.
    let mut machine = machine();
    let mut o = moved();
    o.drbd.role = Role::Secondary;
    observe(&mut machine, &o, NOW);
    machine.handle(tells(|_| {}), NOW);
    observe(&mut machine, &o, NOW);
    let told = machine.clone();
    o.drbd.role = Role::Primary;
    machine.handle(Input::Changed, NOW);
    let asks = observe(&mut machine, &o, NOW);
    assert_eq!(machine.knowledge.report, Asked::NotYet);
    assert!(asks.contains(&Action::AskPeer), "{asks:?}");

    // The question is from before the promotion, and the answer from after it.
    let mut machine = told;
    machine.ask_peer();
    machine.handle(Input::Changed, NOW);
    observe(&mut machine, &o, NOW);
    machine.handle(tells(|_| {}), NOW);
    observe(&mut machine, &o, NOW);
    o.request = Request::Hold;
    machine.handle(Input::Changed, NOW);
    observe(&mut machine, &o, NOW);
    assert_eq!(machine.knowledge.report, Asked::NotYet);

    // The link breaks.
    let mut machine = super::machine();
    let mut o = moved();
    observe(&mut machine, &o, NOW);
    machine.handle(tells(|_| {}), NOW);
    (o.request, o.drbd.connected) = (Request::Hold, false);
    observe(&mut machine, &o, NOW);
    assert_eq!(machine.knowledge.report, Asked::NotYet);
}
