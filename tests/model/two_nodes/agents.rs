//! The two real machines in the model, with their inputs and actions.
//!
//! A machine is a plain value, and there are far fewer machines than worlds. So each machine is kept once, and its
//! reaction to each input is computed once.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use two_node_ha_planner::State;
use two_node_ha_planner::machine::timeless::{NOW, RETRY};
use two_node_ha_planner::machine::{
    Action, Failure, FailureKind, FollowUp, HoldReply, Input, Machine, Outcome, PeerPorts, Task,
    Ticket,
};
use two_node_ha_planner::observation as seen;
use two_node_ha_planner::report::Report;

use super::handler;
use super::model::*;
use super::observer::NodeView;
use two_node_ha_config::Config;

/// A fault of an earlier version that is put back into the model, or a safeguard that is taken out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutant {
    None,
    /// Only the epoch's number decides, and raft's logs are ignored.
    EpochAlone,
    /// Every step waits for the journal, and a release relies on the agent.
    JournalFirst,
    /// A takeover waits forever for a peer that is online and silent.
    NoEscalation,
    /// A constraint is deleted by its name, whatever its mark is by then.
    DeletesByName,
    /// No recovery checks the snapshot, although the datastore cannot load it.
    AlwaysTrusts,
    /// fence-peer waits until a fenced node that is back has joined the cluster.
    WaitsForJoin,
    /// A start goes on although no copy of the volume can be reached.
    WaitsWithoutCopy,
    /// A fencing counts until the node has joined the cluster, although it has learnt that a voter runs.
    FencingLasts,
    /// With a witness: a node that loses its quorum is reset only if it has not got it back in time.
    OutlivesQuorum,
    /// With a witness: each fencing counts for the pods.
    EveryWaitCounts,
    /// With a witness: a constraint from before fence-peer's call proves that a Consistent copy is the newest.
    TrustsOldConstraint,
    /// With a witness: a Consistent copy may be promoted while the peer is in the cluster.
    TrustsOnlinePeer,
    /// With a witness: the target of a resync is not marked as unconfirmed.
    ResyncUnmarked,
    /// With a witness: the target of a resync removes its mark without asking the source.
    TargetConfirms,
    /// With a witness: a node that starts alone asks it, whatever its data. Older versions do.
    StaleAsks,
    /// With a witness: a node that is alone takes a second vote, whatever its data.
    StandsWithoutProof,
    /// With a witness: fence-peer takes the quorum in the CIB for the witness's vote.
    TrustsCibQuorum,
    /// With a witness: a new connection to it leaves the copy confirmed.
    ReconnectsUnmarked,
    /// With a witness: a node takes its second vote before its peer is fenced.
    StandsBeforeFencing,
}

/// An input of the machine, as a small value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ModelInput {
    Start(N),
    Wake {
        long: bool,
    },
    Changed,
    LinkChanged,
    /// A change of the link, with which DRBD began to suspend the volume's I/O.
    Suspended,
    RequestChanged(seen::Request),
    HandlerCalled,
    PeerAlive,
    WokenByPeer,
    Report(u64),
    Silence,
    Pacemaker(PeerStatus),
    /// The node that the constraint allows, and whether the question is from an older round.
    Promotion(Option<N>, bool),
    StopSpare(u8, u8),
    Observed(NodeView),
    Done(Outcome),
    Failed(FailureKind),
}

/// An action of the machine, as a small value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ModelAction {
    Observe,
    Execute(Effect),
    AskPeer,
    AskPacemaker,
    AskPromotion,
    WakePeer,
    Working,
    Unhealthy,
    Released,
    Note(u8, N),
    Publish(u64),
    Retract,
    Stopped,
    Answer(Ticket, bool),
    Interrupt,
    HandlerDone,
    Ports(PeerPorts),
}

/// A table of values by their fingerprints.
#[derive(Debug)]
pub struct Table<T>(Mutex<HashMap<u64, Arc<T>>>);

impl<T: Hash> Table<T> {
    fn new() -> Self {
        Self(Mutex::default())
    }

    fn keep(&self, value: T) -> u64 {
        let id = fingerprint(&value);
        self.0
            .lock()
            .unwrap()
            .entry(id)
            .or_insert_with(|| Arc::new(value));
        id
    }

    pub fn get(&self, id: u64) -> Arc<T> {
        Arc::clone(&self.0.lock().unwrap()[&id])
    }

    pub fn len(&self) -> usize {
        self.0.lock().unwrap().len()
    }
}

/// A value's fingerprint. It is the same in each thread and each run.
pub fn fingerprint(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish().max(1)
}

/// The state that both nodes' agents share in an exploration.
#[derive(Debug)]
pub struct Agents {
    pub config: Config,
    pub mutant: Mutant,
    pub machines: Table<Machine>,
    pub reports: Table<Report>,
    /// Each change of a node's state that was seen, from the old state to the new one.
    pub ways: Mutex<BTreeSet<(&'static str, &'static str)>>,
}

/// The reactions of machines that one thread has computed: the next machine, whether its round was incremented, and its
/// actions.
type Memo = HashMap<(u64, ModelInput), (u64, bool, Box<[ModelAction]>)>;

/// The state with which one thread drives the machines.
#[derive(Debug)]
pub struct Driver<'a> {
    pub agents: &'a Agents,
    memo: Memo,
    waits: HashMap<u64, Waits>,
    pub decisions: HashMap<handler::Case, handler::Operation>,
}

/// The inputs that an idle machine waits for.
#[derive(Debug, Clone, Copy)]
pub struct Waits {
    /// The machine has no task.
    pub idle: bool,
    /// The machine observes again by itself.
    pub wakes: bool,
    /// The machine measures how long its peer has been silent.
    pub counts: bool,
}

impl Agents {
    pub fn new(mut config: Config, mutant: Mutant) -> Self {
        if mutant == Mutant::NoEscalation {
            config.peer.silent_timeout = Duration::MAX;
        }
        Self {
            config,
            mutant,
            machines: Table::new(),
            reports: Table::new(),
            ways: Mutex::default(),
        }
    }

    fn silent_timeout(&self) -> Duration {
        self.config.peer.silent_timeout
    }
}

impl<'a> Driver<'a> {
    pub fn new(agents: &'a Agents) -> Self {
        Self {
            agents,
            memo: Memo::new(),
            waits: HashMap::new(),
            decisions: HashMap::new(),
        }
    }

    /// The inputs that a node's machine waits for.
    pub fn waits(&mut self, world: &World, n: N) -> Waits {
        let id = world.nodes[n].machine;
        let agents = self.agents;
        *self.waits.entry(id).or_insert_with(|| {
            let machine = agents.machines.get(id);
            Waits {
                idle: machine.is_idle(),
                wakes: machine.wakes_at().is_some(),
                counts: machine.counts_silence(),
            }
        })
    }

    /// Delivers an input to a node's machine, and carries out its actions up to the next task of the executor.
    pub fn deliver(&mut self, world: &mut World, n: N, input: ModelInput) {
        let mut input = input;
        loop {
            let key = (world.nodes[n].machine, input);
            if !self.memo.contains_key(&key) {
                let answer = self.agents.react(n, key.0, &input);
                self.memo.insert(key, answer);
            }
            let (machine, round, outputs) = &self.memo[&key];
            world.nodes[n].machine = *machine;
            if *round {
                let asked = &mut world.nodes[n].ask_promotion;
                *asked = asked.map(|_| true);
            }
            let mut observe = false;
            for output in outputs {
                match output {
                    ModelAction::Observe => observe = true,
                    output => self.agents.apply(world, n, *output),
                }
            }
            if !observe {
                return;
            }
            world.nodes[n].pending_inputs = 0;
            input = ModelInput::Observed(NodeView::of(world, n));
        }
    }
}

impl Agents {
    /// The reaction of a machine to an input, as [`Memo`] keeps it.
    fn react(&self, n: N, machine: u64, input: &ModelInput) -> (u64, bool, Box<[ModelAction]>) {
        let mut machine = match input {
            ModelInput::Start(n) => Machine::new(NAMES[*n], NAMES[other(*n)], BTreeMap::new()),
            _ => Machine::clone(&self.machines.get(machine)),
        };
        let now = match input {
            ModelInput::Wake { long: true } => {
                RETRY + self.silent_timeout().min(Duration::from_secs(9999))
            }
            ModelInput::Wake { long: false } => RETRY,
            _ => NOW,
        };
        let mut handle = |input| machine.handle(input, now);
        match *input {
            ModelInput::Start(_) | ModelInput::Wake { .. } => {}
            ModelInput::Changed => handle(Input::Changed),
            ModelInput::LinkChanged => handle(Input::LinkChanged),
            ModelInput::Suspended => {
                handle(Input::LinkChanged);
                handle(Input::Suspended);
            }
            ModelInput::RequestChanged(request) => handle(Input::RequestChanged(request)),
            ModelInput::HandlerCalled => handle(Input::HandlerCalled {
                ticket: 1,
                handler: "local-io-error".into(),
                follow_up: FollowUp::Demotion,
                age: Duration::ZERO,
            }),
            ModelInput::PeerAlive => handle(Input::PeerAlive),
            ModelInput::WokenByPeer => handle(Input::WokenByPeer),
            ModelInput::Report(id) => {
                let report = Report::clone(&self.reports.get(id));
                handle(Input::PeerAnswered(Ok(Box::new(report))));
            }
            ModelInput::Silence => handle(Input::PeerAnswered(Err("no answer".into()))),
            ModelInput::Pacemaker(peer_status) => {
                handle(Input::PacemakerAnswered(Ok(match peer_status {
                    PeerStatus::Online => seen::PeerNode::Online,
                    PeerStatus::Lost => seen::PeerNode::Lost,
                    PeerStatus::Down | PeerStatus::Back => seen::PeerNode::Down,
                })))
            }
            ModelInput::Promotion(allows, old) => {
                let id = || "drbd-fence".to_owned();
                let answer = Ok(match allows {
                    None => seen::Promotion::Allowed,
                    Some(allowed) if allowed == n => seen::Promotion::PeerForbidden(id()),
                    Some(_) => seen::Promotion::Forbidden(id()),
                });
                let round = if old { u64::MAX } else { 0 };
                handle(Input::PromotionAnswered { round, answer });
            }
            ModelInput::StopSpare(ticket, epoch) => handle(Input::StopSpare {
                ticket: ticket.into(),
                node: NAMES[other(n)].into(),
                epoch: epoch.into(),
            }),
            ModelInput::Observed(view) => {
                let mut observed = view.observed(self.mutant);
                if self.config.k8s.datastore() == two_node_ha_planner::Database::Etcd {
                    super::observer::with_etcd(&mut observed);
                }
                machine.observed(observed, &self.config, now)
            }
            ModelInput::Done(outcome) => machine.done(Ok(outcome), now),
            ModelInput::Failed(kind) => machine.done(
                Err(Failure {
                    kind,
                    shutting_down: false,
                    error: "it failed".into(),
                    why: format!("it failed ({kind:?})"),
                }),
                now,
            ),
        }
        let mut outputs = Vec::new();
        while let Some(action) = machine.poll(now) {
            let observe = action == Action::Observe;
            outputs.extend(self.output(action));
            if observe {
                break;
            }
        }
        let round = machine.timeless(now, self.silent_timeout());
        (self.machines.keep(machine), round, outputs.into())
    }

    fn output(&self, action: Action) -> Option<ModelAction> {
        Some(match action {
            Action::Observe => ModelAction::Observe,
            Action::Execute(Task::Take(step)) => ModelAction::Execute(Effect::of(&step)),
            Action::Execute(Task::StopForPeer) => ModelAction::Execute(Effect::StopForPeer),
            Action::Execute(Task::Resolve(..)) => panic!("nobody resolves anything"),
            Action::Execute(Task::Demote(_)) => ModelAction::Execute(Effect::Demote),
            Action::Interrupt => ModelAction::Interrupt,
            Action::HandlerDone(_) => ModelAction::HandlerDone,
            Action::CompleteEvidence | Action::ForgetOwnDisconnect => return None,
            Action::NoteDoubt(_) => panic!("no resync is skipped"),
            Action::AskPeer => ModelAction::AskPeer,
            Action::AskPacemaker => ModelAction::AskPacemaker,
            Action::AskPromotion { .. } => ModelAction::AskPromotion,
            Action::WakePeer => ModelAction::WakePeer,
            Action::ReplyToHold(HoldReply::Working) => ModelAction::Working,
            Action::ReplyToHold(HoldReply::Unhealthy(_)) => ModelAction::Unhealthy,
            Action::ReplyToHold(HoldReply::Released) => ModelAction::Released,
            Action::NoteVolume(owned) => ModelAction::Note(
                u8::try_from(owned.epoch).unwrap(),
                usize::from(owned.owner == NAMES[1]),
            ),
            Action::Publish(snapshot) => {
                let o = &snapshot.observation;
                if let (seen::Asked::Answer(report), Mutant::None) = (&o.peer_report, self.mutant) {
                    // A node can have missed one takeover, and no more. So no epoch that a live voter reports is ever
                    // doubted.
                    let believed = !report.voter || o.journal.is_plausible(report.epoch);
                    assert!(believed && o.unproven_epoch.is_none(), "{o:#?}");
                }
                let mut report = snapshot.report;
                if self.mutant == Mutant::EpochAlone {
                    report.logs.clear();
                }
                ModelAction::Publish(self.reports.keep(report))
            }
            Action::Retract => ModelAction::Retract,
            Action::DatabasesStopped => ModelAction::Stopped,
            Action::Answer(ticket, answer) => ModelAction::Answer(ticket, answer.is_ok()),
            Action::PeerPorts(ports) => ModelAction::Ports(ports),
            Action::ReadDatastore(_) | Action::Log(_) => return None,
        })
    }

    /// Withdraws the promise that the node is a voter.
    pub fn retract(&self, world: &mut World, n: N) {
        self.change_report(world, n, |report| report.voter = false);
    }

    fn change_report(&self, world: &mut World, n: N, change: impl FnOnce(&mut Report)) {
        let id = &mut world.nodes[n].report;
        if *id != 0 {
            let mut report = Report::clone(&self.reports.get(*id));
            change(&mut report);
            *id = self.reports.keep(report);
        }
    }

    /// Carries out an action, or begins one that takes time.
    fn apply(&self, world: &mut World, n: N, output: ModelAction) {
        let node = &mut world.nodes[n];
        match output {
            ModelAction::Observe => {}
            ModelAction::Execute(effect) => node.execution = Execution::Requested(effect),
            ModelAction::Interrupt => {
                node.execution = match node.execution {
                    Execution::Requested(effect) => Execution::Interrupted(effect, None),
                    Execution::Ready(effect, mark) => Execution::Interrupted(effect, Some(mark)),
                    Execution::AwaitsPeer(_) => Execution::Interrupted(Effect::StopPeer, None),
                    // The task has ended, or is about to end.
                    execution @ (Execution::Idle
                    | Execution::PeerAnswered(_)
                    | Execution::Interrupted(..)) => execution,
                }
            }
            ModelAction::HandlerDone => node.handler_event = HandlerEvent::None,
            ModelAction::Ports(ports) => node.ports = ports,
            ModelAction::AskPeer => node.ask_peer = Question::Asked,
            ModelAction::AskPacemaker => node.ask_pacemaker = true,
            ModelAction::AskPromotion => node.ask_promotion = Some(false),
            ModelAction::WakePeer => {
                let reaches = world.reaches();
                let peer = &mut world.nodes[other(n)];
                peer.woken |= reaches && peer.agent == Agent::Runs && peer.report != 0;
            }
            ModelAction::Working => {
                if node.connected && node.stage == Stage::Starting {
                    node.stage = Stage::Up;
                }
            }
            ModelAction::Unhealthy => {
                if node.connected && node.is_held() {
                    node.connected = false;
                    node.failed = true;
                    node.stage = Stage::Stopping;
                    node.pending_inputs = REQUEST;
                }
            }
            ModelAction::Released => {
                if node.connected && node.stage == Stage::Stopping {
                    // The hold ends, and the failover unit's process completes the release by itself.
                    node.connected = false;
                }
            }
            ModelAction::Note(epoch, owner) => node.volume_seen = (epoch, owner),
            ModelAction::Publish(report) => {
                let before = std::mem::replace(&mut node.report, report);
                let state = |id: u64| match id {
                    0 => "boot",
                    id => self.reports.get(id).state.name(),
                };
                let way = (state(before), state(report));
                if way.0 != way.1 {
                    self.ways.lock().unwrap().insert(way);
                }
            }
            ModelAction::Retract => self.retract(world, n),
            ModelAction::Stopped => self.change_report(world, n, |r| r.datastore_running = false),
            ModelAction::Answer(ticket, yes) => {
                let reaches = world.reaches();
                let execution = &mut world.nodes[other(n)].execution;
                // A lost answer ends the connection.
                if matches!(*execution, Execution::AwaitsPeer(of) if Ticket::from(of) == ticket) {
                    *execution = Execution::PeerAnswered(yes && reaches);
                }
            }
        }
    }

    /// The report of a node's agent, as the peer gets it.
    pub fn report(&self, world: &World, n: N) -> Option<Arc<Report>> {
        let node = &world.nodes[n];
        (node.is_alive() && node.report != 0).then(|| self.reports.get(node.report))
    }

    /// The state that a node's agent has published.
    pub fn state(&self, world: &World, n: N) -> Option<State> {
        self.report(world, n).map(|report| report.state)
    }
}
