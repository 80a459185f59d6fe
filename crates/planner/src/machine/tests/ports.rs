//! When this node refuses connections to the databases' ports on the peer.

use super::*;
use crate::world::first_epoch;

/// haone holds the role and waits for the mount. Its peer is away, and nothing is refused yet.
fn taking_over() -> (Machine, Observation) {
    let mut machine = machine();
    let mut o = alone();
    o.mount = Mount::None;
    let asked = observe(&mut machine, &o, NOW);
    assert_eq!(ports(&asked), []);
    (machine, o)
}

/// The volume belonged to hatwo, which DRBD has lost.
fn alone() -> Observation {
    let mut o = booted();
    let mut epoch = first_epoch("haone").taken_over_by("hatwo");
    for phase in epoch.databases.values_mut() {
        *phase = Phase::Done;
    }
    given_the_volume(&mut o, Known::Present(epoch));
    (o.drbd.connected, o.drbd.equal) = (false, false);
    o
}

/// The states that the ports were set to, in their order.
fn ports(actions: &[Action]) -> Vec<PeerPorts> {
    let set = |action: &Action| match action {
        Action::PeerPorts(ports) => Some(*ports),
        _ => None,
    };
    actions.iter().filter_map(set).collect()
}

/// The states that the ports are set to by an input, and by the observation after it.
fn happens(machine: &mut Machine, event: Input, o: &Observation) -> Vec<PeerPorts> {
    machine.handle(event, NOW);
    let mut all = actions(machine, NOW);
    if all.last() == Some(&Action::Observe) {
        machine.observed(observed(o), &config(), NOW);
        all.extend(actions(machine, NOW));
    }
    ports(&all)
}

fn pacemaker(node: PeerNode) -> Input {
    Input::PacemakerAnswered(Ok(node))
}

fn says(state: State) -> Input {
    Input::PeerAnswered(Ok(Box::new(report(state, 2))))
}

/// haone holds the role, and refuses the ports.
fn refusing() -> (Machine, Observation) {
    let (mut machine, o) = taking_over();
    let then = happens(&mut machine, pacemaker(PeerNode::Down), &o);
    assert_eq!(then, [PeerPorts::Refused]);
    (machine, o)
}

#[test]
fn the_peers_ports_are_refused_only_once_pacemaker_reports_it_down() {
    for answer in [
        Ok(PeerNode::Online),
        Ok(PeerNode::Lost),
        Ok(PeerNode::Unknown),
        Err("no answer".to_owned()),
    ] {
        let (mut machine, o) = taking_over();
        let event = Input::PacemakerAnswered(answer);
        assert_eq!(happens(&mut machine, event.clone(), &o), [], "{event:?}");
    }
    let (mut machine, o) = refusing();
    // The ports are set once, however often the peer is reported as down.
    let again = happens(&mut machine, pacemaker(PeerNode::Down), &o);
    assert_eq!(again, []);
}

#[test]
fn ports_are_refused_before_any_step_that_would_dial_the_peer() {
    let mut machine = machine();
    let o = alone();
    observe(&mut machine, &o, NOW);
    machine.handle(pacemaker(PeerNode::Down), NOW);
    let then = observe(&mut machine, &o, NOW);
    let refused = then
        .iter()
        .position(|action| *action == Action::PeerPorts(PeerPorts::Refused));
    let begins = then
        .iter()
        .position(|action| matches!(action, Action::Execute(_)));
    assert!(refused.is_some() && refused < begins, "{then:?}");
}

#[test]
fn a_peer_that_was_fenced_for_its_silence_is_refused_at_once() {
    let (mut machine, _) = taking_over();
    machine.turn = Turn::Executing(Work::Step {
        step: Step::FencePeer,
        request: Request::Hold,
        reasons: Vec::new(),
    });
    machine.done(Ok(Outcome::PeerFenced), NOW);
    assert_eq!(ports(&actions(&mut machine, NOW)), [PeerPorts::Refused]);
}

#[test]
fn any_message_from_the_peer_opens_its_ports_again() {
    for event in [
        Input::PeerAlive,
        Input::WokenByPeer,
        Input::PeerConfiguration(facts(&config())),
        says(State::SecondaryWait),
        stop_for("hatwo", 2),
    ] {
        let (mut machine, o) = refusing();
        let then = happens(&mut machine, event.clone(), &o);
        assert_eq!(then, [PeerPorts::Open], "{event:?}");
    }
    let (mut machine, _) = refusing();
    machine.turn = Turn::Executing(Work::Step {
        step: Step::StopPeer,
        request: Request::Hold,
        reasons: Vec::new(),
    });
    machine.done(Ok(Outcome::PeerStopped), NOW);
    assert_eq!(ports(&actions(&mut machine, NOW)), [PeerPorts::Open]);
}

#[test]
fn a_peer_that_joins_the_cluster_or_that_drbd_sees_is_refused_no_longer() {
    for node in [PeerNode::Online, PeerNode::Lost, PeerNode::Unknown] {
        let (mut machine, o) = refusing();
        let then = happens(&mut machine, pacemaker(node), &o);
        assert_eq!(then, [PeerPorts::Open], "{node:?}");
    }
    let (mut machine, mut o) = refusing();
    o.drbd.connected = true;
    assert_eq!(
        happens(&mut machine, Input::LinkChanged, &o),
        [PeerPorts::Open]
    );
    // Pacemaker's earlier answer about the peer is dropped as well.
    assert_eq!(machine.knowledge.node, Asked::NotYet);
}

#[test]
fn silence_and_a_pacemaker_that_does_not_answer_leave_the_ports_as_they_are() {
    for event in [
        Input::PeerAnswered(Err("no route to host".into())),
        Input::PacemakerAnswered(Err("no answer".into())),
        Input::Changed,
        Input::LinkChanged,
    ] {
        let (mut machine, o) = refusing();
        assert_eq!(happens(&mut machine, event.clone(), &o), [], "{event:?}");
    }
    // Another node at the peer's address is not the peer.
    let (mut machine, o) = refusing();
    let mut other = report(State::SecondaryWait, 2);
    other.node = "hathree".into();
    let event = Input::PeerAnswered(Ok(Box::new(other)));
    assert_eq!(happens(&mut machine, event, &o), []);
}

#[test]
fn a_node_that_leaves_the_volume_or_is_not_asked_to_be_the_voter_refuses_nothing() {
    for request in [Request::Release, Request::None] {
        let (mut machine, mut o) = refusing();
        o.request = request;
        if request == Request::None {
            o.drbd.role = Role::Secondary;
        }
        let then = happens(&mut machine, Input::RequestChanged(request), &o);
        assert_eq!(then, [PeerPorts::Open], "{request:?}");
        let down = pacemaker(PeerNode::Down);
        assert_eq!(happens(&mut machine, down, &o), [], "{request:?}");
        // The ports open at once, even while a long task runs.
        let (mut machine, _) = refusing();
        machine.turn = Turn::Executing(Work::Step {
            step: Step::Recover(Database::K8sd),
            request: Request::Hold,
            reasons: Vec::new(),
        });
        machine.handle(Input::RequestChanged(request), NOW);
        let then = actions(&mut machine, NOW);
        assert_eq!(ports(&then), [PeerPorts::Open], "{request:?}");
    }
}

#[test]
fn the_ports_of_a_dead_peer_are_refused_before_the_volume_is_mounted_and_not_if_it_never_is() {
    let (mut machine, mut o) = spare();
    (o.drbd.connected, o.drbd.equal) = (false, false);
    assert_eq!(happens(&mut machine, Input::LinkChanged, &o), []);
    let down = || pacemaker(PeerNode::Down);
    assert_eq!(
        happens(&mut machine, down(), &o),
        [],
        "a spare dials nobody"
    );
    o.drbd.role = Role::Primary;
    assert_eq!(happens(&mut machine, Input::Changed, &o), []);
    assert_eq!(happens(&mut machine, down(), &o), [PeerPorts::Refused]);
    assert_eq!(happens(&mut machine, Input::Changed, &o), []);
    let mut holds = machine.clone();
    assert_eq!(
        happens(&mut holds, Input::RequestChanged(Request::Hold), &o),
        []
    );
    // Pacemaker demotes this node again.
    o.drbd.role = Role::Secondary;
    machine.turn = Turn::Idle;
    let then = happens(&mut machine, Input::Changed, &o);
    assert_eq!(then, [PeerPorts::Open]);
}

#[test]
fn a_release_does_not_refuse_a_booting_peer_that_made_contact() {
    let (mut machine, mut o) = refusing();
    let heard = happens(&mut machine, Input::PeerAlive, &o);
    assert_eq!(heard, [PeerPorts::Open]);
    o.request = Request::None;
    machine.handle(Input::RequestChanged(Request::None), NOW);
    observe(&mut machine, &o, NOW);
    let down = pacemaker(PeerNode::Down);
    assert_eq!(happens(&mut machine, down, &o), []);
}

#[test]
fn a_booting_peers_contact_keeps_its_ports_open_despite_pacemaker() {
    let (mut machine, o) = refusing();
    let heard = happens(&mut machine, Input::PeerAlive, &o);
    assert_eq!(heard, [PeerPorts::Open]);
    let down = || pacemaker(PeerNode::Down);
    assert_eq!(happens(&mut machine, down(), &o), []);
    // The peer has joined the cluster, and is gone again.
    assert_eq!(happens(&mut machine, pacemaker(PeerNode::Online), &o), []);
    assert_eq!(
        happens(&mut machine, down(), &o),
        [PeerPorts::Refused],
        "another death"
    );
}

#[test]
fn a_dead_voters_old_report_does_not_keep_its_ports_open() {
    let (mut machine, mut o) = spare();
    assert_eq!(happens(&mut machine, Input::PeerAlive, &o), []);
    let services = o.services;
    o = Observation {
        services,
        mount: Mount::None,
        ..alone()
    };
    machine.handle(Input::RequestChanged(Request::Hold), NOW);
    observe(&mut machine, &o, NOW);
    let then = happens(&mut machine, pacemaker(PeerNode::Down), &o);
    assert_eq!(then, [PeerPorts::Refused]);
}

#[test]
fn while_drbd_sees_the_peer_its_ports_are_open_whatever_pacemaker_says() {
    let mut machine = machine();
    let mut o = alone();
    (o.drbd.connected, o.mount) = (true, Mount::None);
    observe(&mut machine, &o, NOW);
    let down = || pacemaker(PeerNode::Down);
    assert_eq!(happens(&mut machine, down(), &o), []);
    // The peer was alive before the link was lost. That request may have been its last.
    assert_eq!(happens(&mut machine, Input::PeerAlive, &o), []);
    o.drbd.connected = false;
    assert_eq!(happens(&mut machine, Input::LinkChanged, &o), []);
    assert_eq!(happens(&mut machine, down(), &o), [PeerPorts::Refused]);
}

#[test]
fn only_the_first_of_a_peers_repeated_requests_causes_an_observation() {
    let (mut machine, o) = refusing();
    machine.handle(Input::PeerAlive, NOW);
    observe(&mut machine, &o, NOW);
    machine.handle(Input::PeerAlive, NOW);
    observe(&mut machine, &o, NOW);
    // Nothing else was observed meanwhile.
    machine.turn = Turn::Idle;
    machine.peer_is_alive();
    machine.handle(Input::PeerAlive, NOW);
    assert_eq!(actions(&mut machine, NOW), []);
    assert!(machine.is_idle());
}

#[test]
fn peer_contact_between_link_loss_and_next_observation_keeps_the_ports_open() {
    let mut machine = machine();
    let mut o = alone();
    (o.drbd.connected, o.mount) = (true, Mount::None);
    observe(&mut machine, &o, NOW);
    machine.turn = Turn::Executing(Work::Step {
        step: Step::StopServices,
        request: Request::Hold,
        reasons: Vec::new(),
    });
    o.drbd.connected = false;
    machine.handle(Input::PeerAlive, NOW);
    machine.done(Ok(Outcome::Done), NOW);
    observe(&mut machine, &o, NOW);
    let down = || pacemaker(PeerNode::Down);
    assert_eq!(happens(&mut machine, down(), &o), []);
    // A peer that is alive after Pacemaker's request changed is not refused either.
    let mut machine = self::machine();
    machine.handle(Input::PeerAlive, NOW);
    observe(&mut machine, &o, NOW);
    assert_eq!(happens(&mut machine, down(), &o), []);
}

/// haone's confirmed voter.
fn running(o: &Observation) -> (Machine, Vec<Action>) {
    let mut machine = machine();
    let then = observe(&mut machine, o, NOW);
    assert_eq!(begun_task(&then), Some(&Task::Take(Step::ConfirmVoter)));
    machine.done(Ok(Outcome::VoterConfirmed), NOW);
    let then = observe(&mut machine, o, NOW);
    (machine, then)
}

fn asks(actions: &[Action]) -> (bool, bool) {
    let asks = |action| actions.contains(&action);
    (asks(Action::AskPacemaker), asks(Action::AskPeer))
}

#[test]
fn a_voter_without_its_peer_asks_once_whether_it_is_down() {
    let mut o = voter();
    let (mut machine, then) = running(&o);
    assert_eq!(asks(&then), (false, false), "it sees its peer");
    // DRBD asks first. Until DRBD has its answer, Pacemaker knows no more.
    (o.drbd.connected, o.drbd.equal) = (false, false);
    o.drbd.suspended = Some(Suspended::Fencing);
    o.fence_peer = FencePeer::Running;
    machine.handle(Input::LinkChanged, NOW);
    let before = ports(&observe(&mut machine, &o, NOW));
    assert_eq!(before, []);
    (o.drbd.suspended, o.fence_peer) = (None, FencePeer::Idle);
    machine.handle(Input::Changed, NOW);
    let then = observe(&mut machine, &o, NOW);
    assert_eq!(asks(&then), (true, true), "{then:?}");
    let then = happens(&mut machine, pacemaker(PeerNode::Down), &o);
    assert_eq!(then, [PeerPorts::Refused]);
    machine.handle(Input::Changed, NOW);
    assert_eq!(asks(&observe(&mut machine, &o, NOW)), (false, false));
    // The peer is back, and gone again.
    o.drbd.connected = true;
    assert_eq!(
        happens(&mut machine, Input::LinkChanged, &o),
        [PeerPorts::Open]
    );
    o.drbd.connected = false;
    machine.handle(Input::PeerAnswered(Err("no answer".into())), NOW);
    let then = observe(&mut machine, &o, NOW);
    assert_eq!(asks(&then), (true, true), "{then:?}");
}

#[test]
fn an_agent_that_is_started_anew_beside_a_lone_voter_learns_that_its_peer_is_down() {
    let mut o = voter();
    (o.drbd.connected, o.drbd.equal) = (false, false);
    let (mut machine, then) = running(&o);
    assert_eq!(asks(&then), (true, true), "{then:?}");
    let then = happens(&mut machine, pacemaker(PeerNode::Down), &o);
    assert_eq!(then, [PeerPorts::Refused]);
    // The peer runs without Pacemaker.
    let then = happens(&mut machine, says(State::SecondaryRunning), &o);
    assert_eq!(then, [PeerPorts::Open]);
}

#[test]
fn pacemaker_is_asked_only_once_when_drbd_contradicts_it_about_the_peer() {
    let (mut machine, mut o) = taking_over();
    o.drbd.connected = true;
    o.mount = Mount::ReadWrite;
    let mut asked = 0;
    for _ in 0..9 {
        machine.handle(pacemaker(PeerNode::Down), NOW);
        let then = observe(&mut machine, &o, NOW);
        asked += usize::from(asks(&then).0);
        if begun_task(&then).is_some() {
            break;
        }
    }
    assert!(asked <= 1, "{asked}");
}
