//! Pacemaker, DRBD, the failover unit and the messages, as far as they matter to the two agents.

use two_node_ha_planner::State;
use two_node_ha_planner::machine::PeerPorts;

use super::agents::{Driver, ModelInput, Mutant};
use super::handler::Handler;
use super::model::*;
use super::observer::NodeView;
use super::step::{Broken, Did, Next};
use super::witness::{self, ClusterServices};

impl Driver<'_> {
    /// The events that may happen next.
    pub fn successors(&mut self, world: &World, faults: &[Did]) -> Vec<Next> {
        let mut next = Vec::with_capacity(32);
        for n in [0, 1] {
            self.executor(world, n, &mut next);
            self.messages(world, n, &mut next);
            self.unit(world, n, &mut next);
            // A node that is reset at once may not know yet that it has lost its quorum. One that lives on does.
            let knows = self.agents.mutant == Mutant::OutlivesQuorum
                && world.nodes[n].peer_status != PeerStatus::Online;
            if !(knows && world.watched(n).doomed) {
                pacemaker(world, n, &mut next);
            }
            self.handler(world, n, &mut next);
            self.node(world, n, &mut next);
        }
        drbd(world, &mut next);
        witness::events(self, world, &mut next);
        if world.faults > 0 {
            for fault in faults {
                next.extend(self.fault(world, *fault));
            }
        }
        for next in &mut next {
            witness::follow(self, world, next);
            queue_inputs(world, &mut next.world);
            next.broken = next.broken.or(next.world.broken());
            next.world = next.world.canonical();
        }
        next
    }

    fn messages(&mut self, world: &World, n: N, next: &mut Vec<Next>) {
        let node = &world.nodes[n];
        if !node.is_alive() {
            return;
        }
        if node.ask_peer == Question::Asked {
            let mut then = *world;
            let peer = &world.nodes[other(n)];
            if world.reaches() && peer.is_alive() && peer.report != 0 {
                then.nodes[n].ask_peer = Question::Report(peer.report);
                then.nodes[other(n)].answered = true;
                let spends = self.agents.mutant != Mutant::FencingLasts;
                if spends && self.agents.reports.get(peer.report).voter {
                    then.nodes[other(n)].evidence = peer.evidence.after_contact();
                }
                self.deliver(&mut then, other(n), ModelInput::PeerAlive);
                next.push(Next::of(Did::QuestionArrives(n), then));
            } else {
                then.nodes[n].ask_peer = Question::Silence;
                next.push(Next::of(Did::QuestionIsLost(n), then));
            }
        }
        let mut arrives = |did, change: fn(&mut Node), input: ModelInput, driver: &mut Self| {
            let mut then = *world;
            change(&mut then.nodes[n]);
            driver.deliver(&mut then, n, input);
            next.push(Next::of(did, then));
        };
        // Inputs arrive one after the other. A change of Pacemaker's request does not wait for the others.
        if node.pending_inputs & REQUEST != 0 {
            let asks = ModelInput::RequestChanged(NodeView::of(world, n).request());
            arrives(
                Did::InputArrives(n),
                |node| node.pending_inputs &= !REQUEST,
                asks,
                self,
            );
        } else if node.pending_inputs & LINK != 0 {
            let link = match node.suspended {
                true => ModelInput::Suspended,
                false => ModelInput::LinkChanged,
            };
            arrives(
                Did::InputArrives(n),
                |node| node.pending_inputs = 0,
                link,
                self,
            );
        } else if node.pending_inputs != 0 {
            let changed = ModelInput::Changed;
            arrives(
                Did::InputArrives(n),
                |node| node.pending_inputs = 0,
                changed,
                self,
            );
        }
        if node.handler_event == HandlerEvent::Unread {
            let mark_read = |node: &mut Node| node.handler_event = HandlerEvent::Read;
            arrives(
                Did::HandlerEventRead(n),
                mark_read,
                ModelInput::HandlerCalled,
                self,
            );
        }
        if node.woken {
            arrives(
                Did::Woken(n),
                |node| node.woken = false,
                ModelInput::WokenByPeer,
                self,
            );
        }
        match node.ask_peer {
            Question::None | Question::Asked => {}
            Question::Report(id) => arrives(
                Did::ReportArrives(n),
                |node| node.ask_peer = Question::None,
                ModelInput::Report(id),
                self,
            ),
            Question::Silence => arrives(
                Did::NoReportArrives(n),
                |node| node.ask_peer = Question::None,
                ModelInput::Silence,
                self,
            ),
        }
        if node.ask_pacemaker {
            arrives(
                Did::PacemakerAnswers(n),
                |node| node.ask_pacemaker = false,
                ModelInput::Pacemaker(node.peer_status),
                self,
            );
        }
        if let Some(old) = node.ask_promotion {
            let allows = node.constraint.map(|c| c.allows);
            arrives(
                Did::PromotionAnswered(n),
                |node| node.ask_promotion = None,
                ModelInput::Promotion(allows, old),
                self,
            );
        }
        let waits = self.waits(world, n);
        if waits.idle && waits.wakes {
            let wake = |long| ModelInput::Wake { long };
            arrives(Did::ObservesAgain(n), |_| {}, wake(false), self);
            if waits.counts && self.agents.mutant != Mutant::NoEscalation {
                arrives(Did::SilenceTimesOut(n), |_| {}, wake(true), self);
            }
        }
    }

    /// The next possible events of the failover unit's process.
    fn unit(&mut self, world: &World, n: N, next: &mut Vec<Next>) {
        let node = &world.nodes[n];
        if !node.on || node.stage < Stage::Starting {
            return;
        }
        let mut then = *world;
        let now = &mut then.nodes[n];
        if node.is_held() && !node.connected {
            match node.agent {
                Agent::Runs => {
                    now.connected = true;
                    now.hold = now.hold % 3 + 1;
                    next.push(Next::of(Did::Connects(n), then));
                }
                Agent::Gone => {
                    now.failed = true;
                    now.stage = Stage::Stopping;
                    next.push(Next::of(Did::UnitFails(n), then));
                }
                // The agent is back before the unit gives up.
                Agent::Dead | Agent::Paused => {}
            }
            return;
        }
        if node.stage == Stage::Starting {
            let blocked = || {
                self.agents.state(world, n) == Some(State::Blocked)
                    && node.execution == Execution::Idle
            };
            // A start that waits for a suspended volume lasts until its time-out, because the stop would wait as well.
            if node.agent == Agent::Paused || node.hangs() || blocked() {
                let mut then = *world;
                let now = &mut then.nodes[n];
                now.failed = true;
                now.stage = Stage::Stopping;
                next.push(Next::of(Did::StartTimesOut(n), then));
            }
        }
        if node.stage == Stage::Stopping {
            let relies = self.agents.mutant == Mutant::JournalFirst;
            let stuck = node.hangs() || node.suspended && node.services && node.leads[DQLITE];
            if relies {
                if !node.connected {
                    now.stage = Stage::Mounted;
                    next.push(Next::of(Did::WayDown(n), then));
                }
            } else if !stuck {
                now.token = false;
                now.services = false;
                now.stuck = false;
                now.connected = false;
                now.stage = Stage::Mounted;
                next.push(Next::of(Did::WayDown(n), then));
            }
        }
    }

    fn node(&mut self, world: &World, n: N, next: &mut Vec<Next>) {
        let node = &world.nodes[n];
        let mut then = *world;
        if !node.on {
            then.nodes[n].on = true;
            next.extend(world.may_boot(n).then(|| Next::of(Did::Boots(n), then)));
            return;
        }
        match node.agent {
            Agent::Runs | Agent::Gone => {}
            Agent::Dead => {
                then.nodes[n].agent = Agent::Runs;
                then.nodes[n].ports = PeerPorts::Open;
                self.deliver(&mut then, n, ModelInput::Start(n));
                next.push(Next::of(Did::AgentStarts(n), then));
            }
            Agent::Paused => {
                then.nodes[n].agent = Agent::Runs;
                next.push(Next::of(Did::Resumes(n), then));
            }
        }
        if node.full {
            let mut then = *world;
            then.nodes[n].full = false;
            next.push(Next::of(Did::DiskFreed(n), then));
        }
        if world.writes > 0 && world.serves(n).is_some() {
            let mut then = *world;
            then.writes -= 1;
            if node.leads[DQLITE] {
                then.write(n, |v| v.log.push(Entry::Write, n, v.epoch));
                then.acknowledged = then.nodes[n].volume.log;
            } else {
                let log = &mut then.nodes[n].spare_log;
                log.push(Entry::Write, n, node.spare_epoch[DQLITE]);
                then.acknowledged = *log;
            }
            next.push(Next::of(Did::Writes(n), then));
        }
    }
}

/// Queues inputs for each agent whose node has changed.
fn queue_inputs(before: &World, world: &mut World) {
    for n in [0, 1] {
        if !matches!(world.nodes[n].agent, Agent::Runs | Agent::Paused) || !world.nodes[n].on {
            continue;
        }
        let (was, is) = (NodeView::of(before, n), NodeView::of(world, n));
        // A machine that has just observed the node knows the change.
        if before.nodes[n].machine != world.nodes[n].machine {
            continue;
        }
        let node = &mut world.nodes[n];
        if is.request() != was.request() {
            node.pending_inputs |= REQUEST;
            node.answered = false;
        }
        if is.link_differs(&was) {
            node.pending_inputs = node.pending_inputs & REQUEST | LINK;
        } else if is != was && node.pending_inputs & LINK == 0 && is.request() == was.request() {
            node.pending_inputs |= CHANGED;
        }
    }
}

/// Whether Pacemaker could promote the node, apart from the peer's stage.
pub fn may_go_up(world: &World, n: N) -> bool {
    let node = &world.nodes[n];
    node.on
        && node.quorate
        && !node.failed
        && !node.partial
        && !node.diskless
        && !world.split
        && world.watched(n).cluster == ClusterServices::Run
        && node.constraint.is_none_or(|c| c.allows == n)
        && match node.peer_status {
            PeerStatus::Online | PeerStatus::Down | PeerStatus::Back => true,
            PeerStatus::Lost => !world.fencing,
        }
}

fn pacemaker(world: &World, n: N, next: &mut Vec<Next>) {
    let p = other(n);
    let (node, peer) = (&world.nodes[n], &world.nodes[p]);
    if !node.on || world.watched(n).stalled {
        return;
    }
    let mut then = *world;
    if matches!(node.peer_status, PeerStatus::Online | PeerStatus::Back) && !world.together() {
        then.nodes[n].peer_status = PeerStatus::Lost;
        next.push(Next::of(Did::LosesPeer(n), then));
        return;
    }
    // Running operations go on, but nothing new begins before the peer has rejoined the cluster.
    if !node.quorate || node.peer_status == PeerStatus::Back {
        return;
    }
    if node.peer_status == PeerStatus::Down && world.together() && world.transition_runs() {
        then.nodes[n].peer_status = PeerStatus::Back;
        next.push(Next::of(Did::Returns(n), then));
    }
    let mut then = *world;
    if node.peer_status == PeerStatus::Lost && world.fencing {
        if world.witness.is_none_or(|witness| witness.devices) {
            then.fence_peer(n);
            next.push(Next::of(Did::Fences(n), then));
        }
        return;
    }
    // Pacemaker chooses the node on which it wants the voter.
    let alone = match node.peer_status {
        PeerStatus::Online => false,
        PeerStatus::Lost | PeerStatus::Down | PeerStatus::Back => true,
    };
    let cannot = peer.stage <= Stage::Mounted && !may_go_up(world, p);
    if !node.wanted && may_go_up(world, n) && (alone || (peer.wanted && cannot)) {
        then.nodes[n].wanted = true;
        if !alone || node.peer_status == PeerStatus::Down {
            then.nodes[p].wanted = false;
        }
        next.push(Next::of(Did::Wanted(n), then));
        return;
    }
    let elsewhere = !alone && may_go_up(world, p);
    if node.failed && node.stage <= Stage::Mounted && (!node.wanted || !elsewhere) {
        then.nodes[n].failed = false;
        next.push(Next::of(Did::FailureForgotten(n), then));
    }
    let mut then = *world;
    let hangs = node.hangs() || node.suspended && (node.stage == Stage::Mounted || node.services);
    let stops = node.stage == Stage::Stopping || node.stage == Stage::Mounted && !node.wanted;
    let is_last = world.witness.is_some() && node.peer_status == PeerStatus::Down;
    if is_last && stops && hangs && node.handler == Handler::Quiet {
        // fence-peer has given up before the fencing ended. The stop times out, and the watchdog resets this node.
        then.power_off(n);
        next.push(Next::of(Did::StopTimesOut(n), then));
        return;
    }
    let now = &mut then.nodes[n];
    match (node.stage, node.wanted) {
        (Stage::Secondary, true)
            if may_go_up(world, n) && (world.linked || world.cib_answers(n)) =>
        {
            if (node.peer_status == PeerStatus::Online && peer.stage != Stage::Secondary)
                || (world.linked && peer.is_primary())
            {
                return;
            }
            if world.linked || world.watched(n).peer_outdated {
                now.stage = Stage::Primary;
                next.push(Next::of(Did::Promoted(n), then));
            } else if node.handler == Handler::Quiet {
                // `drbdadm primary` waits for fence-peer's answer that the peer cannot be promoted.
                now.handler = Handler::called(true);
                next.push(Next::of(Did::Promotes(n), then));
            }
        }
        (Stage::Primary, true) => {
            now.stage = Stage::Mounted;
            next.push(Next::of(Did::Mounted(n), then));
        }
        (Stage::Mounted, true) if !node.failed => {
            now.stage = Stage::Starting;
            next.push(Next::of(Did::UnitStarts(n), then));
        }
        (Stage::Starting | Stage::Up, false) => {
            now.stage = Stage::Stopping;
            next.push(Next::of(Did::UnitStops(n), then));
        }
        (Stage::Mounted | Stage::Stopping, false) if hangs => {
            // The stop times out, and Pacemaker's DC has the node fenced.
            if world.reaches()
                && peer.peer_status == PeerStatus::Online
                && peer.quorate
                && world.fencing
            {
                then.fence_peer(p);
                next.push(Next::of(Did::StopTimesOut(n), then));
            }
        }
        (Stage::Mounted, false) => {
            let pinned = match node.execution {
                Execution::Ready(effect, _) => effect.pins(),
                Execution::Interrupted(effect, Some(_)) => effect.pins(),
                Execution::Interrupted(_, None) | Execution::Idle | Execution::Requested(_) => {
                    false
                }
                Execution::AwaitsPeer(_) | Execution::PeerAnswered(_) => false,
            };
            now.stage = Stage::Primary;
            let beneath = node.services && node.leads[DQLITE];
            if pinned {
                // The process that keeps the volume mounted is killed first.
                let agent = match node.agent {
                    Agent::Gone => Agent::Gone,
                    Agent::Runs | Agent::Paused | Agent::Dead => Agent::Dead,
                };
                then.agent_dies(n, agent);
            }
            next.push(Next {
                did: Did::Unmounted(n),
                world: then,
                broken: beneath.then_some(Broken::UnmountedBeneath(n)),
            });
        }
        (Stage::Primary, false) => {
            now.stage = Stage::Secondary;
            now.suspended = false;
            now.handler = now.handler.overtaken();
            next.push(Next::of(Did::Demoted(n), then));
        }
        (Stage::Secondary, _) | (Stage::Mounted | Stage::Starting | Stage::Up, true) => {}
        (Stage::Stopping, _) => {}
    }
}

fn drbd(world: &World, next: &mut Vec<Next>) {
    let [a, b] = &world.nodes;
    let mut then = *world;
    let away = |n: &Node| n.peer_status != PeerStatus::Online || !n.quorate;
    let doomed = world.watched(0).doomed || world.watched(1).doomed;
    if world.together() && (away(a) || away(b)) && !world.transition_runs() && !doomed {
        let from = world.newer.or(match (a.quorate, b.quorate) {
            (false, true) => Some(1),
            (true, false) => Some(0),
            (true, true) | (false, false) => None,
        });
        let from = from.unwrap_or(0);
        let constraint = world.nodes[from].constraint;
        for node in &mut then.nodes {
            node.constraint = constraint;
            node.peer_status = PeerStatus::Online;
            node.quorate = true;
        }
        then.newer = None;
        if a.wanted && b.wanted {
            then.nodes[1].wanted = false;
        }
        next.push(Next::of(Did::Joined, then));
        // With a witness either node may have been alone, so either CIB may have the higher number.
        let rival = world.nodes[other(from)].constraint;
        if world.witness.is_some() && rival != constraint {
            then.nodes
                .iter_mut()
                .for_each(|node| node.constraint = rival);
            next.push(Next::of(Did::Joined, then));
        }
    }
    if !(world.cable && world.network) {
        let mut then = *world;
        then.cable = true;
        then.network = true;
        next.push(Next::of(Did::CablesBack, then));
    }
    let mut then = *world;
    // Pacemaker starts DRBD on a node that has joined since its boot.
    let attached = |n| world.witness.is_none() || world.watched(n).attached;
    let started = a.on && b.on && a.quorate && b.quorate && attached(0) && attached(1);
    if world.cable && started && !world.linked && !world.split {
        let diverged = (a.ahead && (b.ahead || b.is_primary())) || (b.ahead && a.is_primary());
        if diverged || (a.is_primary() && b.is_primary()) {
            then.split = true;
        } else {
            then.linked = true;
            then.syncing = match (a.ahead, b.ahead) {
                (true, _) => Some(1),
                (false, true) => Some(0),
                (false, false) => None,
            };
            if let Some(target) = then.syncing.filter(|target| then.nodes[*target].diskless) {
                // A node without a disk has nothing to bring up to date.
                then.syncing = None;
                then.nodes[target].volume = then.nodes[other(target)].volume;
                then.nodes[other(target)].ahead = false;
            }
            if let Some(target) = then.syncing {
                then.nodes[target].partial = true;
            }
            for node in &mut then.nodes {
                node.suspended = false;
                node.certain = true;
                node.handler = node.handler.overtaken();
            }
        }
        next.push(Next::of(Did::Linked, then));
    }
    if let Some(target) = world.syncing {
        let source = other(target);
        let mut then = *world;
        then.syncing = None;
        then.nodes[target].partial = false;
        then.nodes[target].volume = world.nodes[source].volume;
        then.nodes[source].ahead = false;
        // The unfence-peer handler removes the constraint. With a witness, that is an event of its own.
        if world.witness.is_none()
            && world.nodes[source]
                .constraint
                .is_some_and(|c| c.allows == source)
        {
            then.constrain(source, None);
        }
        next.push(Next::of(Did::Synced, then));
    }
}
