//! The state between the two machines, as plain values: disks, logs, roles, Pacemaker's view, and the executors' tasks.

use two_node_ha_planner::Database;
use two_node_ha_planner::machine::PeerPorts;

use super::handler::Handler;
use super::pods::Evidence;
use super::witness::{Wait, Witness};

pub use super::effect::Effect;

/// One of the two nodes: 0 is haone, 1 is hatwo.
pub type N = usize;

pub const NAMES: [&str; 2] = ["haone", "hatwo"];

/// The peer of a node.
pub fn other(n: N) -> N {
    1 - n
}

/// A log of k8s-dqlite, with one byte for each entry and 0 after the last one. A byte encodes kind, author and epoch,
/// so that entries of different histories have different bytes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Log([u8; 16]);

/// The kind of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Entry {
    /// A client's write, accepted on that node.
    Write,
    /// A recovery, after which that node is the only voter.
    Recovered,
    /// The first half of a handover by that node, after which both nodes vote.
    BothVote,
    /// The second half, after which only that node votes.
    AloneVotes,
}

impl Log {
    pub fn len(&self) -> usize {
        self.0.iter().position(|b| *b == 0).unwrap_or(self.0.len())
    }

    pub fn push(&mut self, entry: Entry, n: N, epoch: u8) {
        let kind = match entry {
            Entry::Write => 1,
            Entry::Recovered => 2,
            Entry::BothVote => 3,
            Entry::AloneVotes => 4,
        };
        let at = self.len();
        assert!(at < self.0.len() && epoch < 16, "the model's log is full");
        self.0[at] = kind << 5 | u8::from(n == 1) << 4 | epoch;
    }

    /// Makes the node the only voter, unless the last entry says so already.
    pub fn recover(&mut self, n: N, epoch: u8) {
        let last = self.0.iter().rev().find(|b| **b != 0);
        if !last.is_some_and(|b| b >> 5 == 2 && usize::from(b >> 4 & 1) == n) {
            self.push(Entry::Recovered, n, epoch);
        }
    }

    /// The nodes that vote by the last configuration.
    pub fn votes(&self) -> [bool; 2] {
        let last = self.0.iter().rev().find(|b| **b >> 5 >= 2);
        match last {
            None => [false, false],
            Some(b) if b >> 5 == 3 => [true, true],
            Some(b) => [b >> 4 & 1 == 0, b >> 4 & 1 == 1],
        }
    }

    pub fn starts_with(&self, with: &Self) -> bool {
        self.0[..with.len()] == with.0[..with.len()]
    }

    /// The number of entries that both logs begin with.
    pub fn common(&self, with: &Self) -> usize {
        (0..self.len().min(with.len()))
            .find(|i| self.0[*i] != with.0[*i])
            .unwrap_or(self.len().min(with.len()))
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Keeps only the first entries.
    pub fn cut(&mut self, length: usize) {
        self.0[length..].fill(0);
    }

    /// The number of client writes in the log.
    pub fn writes(&self) -> usize {
        self.0.iter().filter(|b| **b >> 5 == 1).count()
    }
}

impl std::fmt::Debug for Log {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Log({})", self.len())
    }
}

/// Entries that were taken from a node's own log, by first and last index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Taken {
    pub node: N,
    pub first: u8,
    pub last: u8,
}

/// One copy of the volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Volume {
    pub log: Log,
    pub epoch: u8,
    pub owner: N,
    /// The node whose identity each database has until its recovery is done.
    pub carries: [N; 2],
    pub done: [bool; 2],
    /// The datastore's newest snapshot is damaged, without loss. A datastore that has loaded it already does not
    /// notice.
    pub damaged: bool,
    /// A recovery of the datastore was tried in this epoch, so the next one checks the snapshot as well.
    pub tried: bool,
    pub confirmed: u8,
    pub stray: Option<Taken>,
    pub taken: Option<Taken>,
    /// The log that was fetched from the other node.
    pub fetched: Option<Log>,
}

/// The fencing constraint: the node that it allows, and its mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Constraint {
    pub allows: N,
    pub mark: u8,
}

/// The state of the peer, as Pacemaker on a node knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum PeerStatus {
    Online,
    Lost,
    Down,
    /// The peer was fenced, runs again, and waits to rejoin the cluster.
    Back,
}

/// How far Pacemaker has started its resources on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stage {
    Secondary,
    Primary,
    Mounted,
    Starting,
    Up,
    Stopping,
}

/// The state of the agent's process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Agent {
    Runs,
    Paused,
    /// systemd is about to restart the agent.
    Dead,
    /// The agent does not come back.
    Gone,
}

/// A question whose answer takes time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Question {
    None,
    Asked,
    /// The answer is on its way: a report, by its id.
    Report(u64),
    /// The question has failed, and the agent is about to notice.
    Silence,
}

/// The index of a database in [`Database::DQLITE`].
pub fn index(database: Database) -> usize {
    match database {
        Database::K8sd => 0,
        Database::K8sDqlite | Database::Etcd => 1,
    }
}

/// The index of k8s-dqlite.
pub const DQLITE: usize = 1;

/// The state of a node's executor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Execution {
    Idle,
    /// The guard is about to be checked.
    Requested(Effect),
    /// The guard has passed, and the effect has not happened yet. With the mark that the guard read.
    Ready(Effect, u8),
    /// The peer was asked to stop, with this ticket.
    AwaitsPeer(u8),
    /// The peer has answered.
    PeerAnswered(bool),
    /// The task is to end early. It may still be done before the executor notices. With the mark, if the guard has
    /// passed.
    Interrupted(Effect, Option<u8>),
}

/// The kinds of inputs that wait for the machine: any change, a change of the link, and a change of Pacemaker's
/// request.
pub const CHANGED: u8 = 1;
pub const LINK: u8 = 2;
pub const REQUEST: u8 = 4;

/// The event file of a handler. It stays until the machine has dealt with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum HandlerEvent {
    None,
    Unread,
    /// The machine has received the event.
    Read,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Node {
    pub on: bool,
    pub agent: Agent,
    /// The id of the machine.
    pub machine: u64,
    pub execution: Execution,
    /// The inputs that wait for the machine: [`CHANGED`], [`LINK`] and [`REQUEST`], combined.
    pub pending_inputs: u8,
    /// The event file of a handler that wants this node demoted.
    pub handler_event: HandlerEvent,
    pub woken: bool,
    /// The id of the report that the peer may rely on; 0 if there is none yet.
    pub report: u64,
    pub ask_peer: Question,
    pub ask_pacemaker: bool,
    /// The question is under way, and is from an older round if `true`.
    pub ask_promotion: Option<bool>,
    /// How far Pacemaker has started its resources, and whether the failover unit's process is connected to the agent.
    pub stage: Stage,
    pub connected: bool,
    pub hold: u8,
    /// The voter was reported as unhealthy, or its start has failed.
    pub failed: bool,
    /// Pacemaker wants the voter here.
    pub wanted: bool,
    pub peer_status: PeerStatus,
    /// The node was in a cluster with its peer since the boot.
    pub quorate: bool,
    pub constraint: Option<Constraint>,
    pub handler: Handler,
    pub suspended: bool,
    /// The resync onto this copy has not ended.
    pub partial: bool,
    /// The disk of this copy has failed. While DRBD is connected, reads and writes go to the other copy.
    pub diskless: bool,
    /// DRBD reports this copy as up to date: it has known the other copy since the boot, or was informed that no better
    /// one exists.
    pub certain: bool,
    pub volume: Volume,
    /// This copy has writes that the other one lacks.
    pub ahead: bool,
    pub token: bool,
    pub services: bool,
    /// The services run, but the datastore cannot load the volume's snapshot.
    pub stuck: bool,
    /// Which databases' links lead onto the volume.
    pub leads: [bool; 2],
    /// The log in the node's own directory; empty until a role is handed over to it.
    pub spare_log: Log,
    /// Whether a database may start in the node's own directory, because a complete spare is there.
    pub spare_made: bool,
    pub spare_epoch: [u8; 2],
    pub highest: u8,
    pub volume_seen: (u8, N),
    /// Writes to this node's own disk fail.
    pub full: bool,
    /// The state of the databases' ports on the peer. It survives the end of the agent.
    pub ports: PeerPorts,
    /// The peer has sent this agent a request since the link was lost, since Pacemaker's request changed, and since
    /// either of them was off.
    pub answered: bool,
    /// Whether the peer's last fencing still counts for its pods. It survives the end of the agent.
    pub evidence: Evidence,
}

impl Node {
    pub fn is_mounted(&self) -> bool {
        self.on && self.stage >= Stage::Mounted
    }

    /// Whether the failover unit's process holds the role.
    pub fn is_held(&self) -> bool {
        matches!(self.stage, Stage::Starting | Stage::Up)
    }

    pub fn is_primary(&self) -> bool {
        self.on && self.stage >= Stage::Primary
    }

    /// Whether the current task waits for the volume, whose I/O is suspended. No signal ends that.
    pub fn hangs(&self) -> bool {
        let effect = match self.execution {
            Execution::Requested(effect)
            | Execution::Ready(effect, _)
            | Execution::Interrupted(effect, Some(_)) => effect,
            Execution::Idle
            | Execution::AwaitsPeer(_)
            | Execution::PeerAnswered(_)
            | Execution::Interrupted(_, None) => {
                return false;
            }
        };
        self.is_mounted() && self.suspended && effect.pins()
    }

    pub fn is_alive(&self) -> bool {
        self.on && self.agent == Agent::Runs
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct World {
    pub nodes: [Node; 2],
    /// Whether the cables work: DRBD's, and the one for Corosync and ssh.
    pub cable: bool,
    pub network: bool,
    /// Whether DRBD is connected.
    pub linked: bool,
    /// The node that a resync overwrites.
    pub syncing: Option<N>,
    /// Whether DRBD has found a split brain.
    pub split: bool,
    /// The log that ends with the last acknowledged write.
    pub acknowledged: Log,
    pub writes: u8,
    pub faults: u8,
    /// How many more times an event may happen out of the usual order.
    pub delays: u8,
    pub marks: u8,
    pub tickets: u8,
    /// The node whose CIB has changes that the other one lacks.
    pub newer: Option<N>,
    /// Whether Pacemaker can fence. If so, DRBD suspends writes until that is done.
    pub fencing: bool,
    pub witness: Option<Witness>,
}

/// The mark of constraints that exist no more.
pub const GONE: u8 = 9;

impl World {
    /// Whether the agent and Pacemaker of each node can reach the other node.
    pub fn reaches(&self) -> bool {
        self.network && self.nodes[0].on && self.nodes[1].on
    }

    /// The log to which k8s-dqlite on that node acknowledges writes, if it does.
    pub fn serves(&self, n: N) -> Option<Log> {
        let node = &self.nodes[n];
        if !node.on || !node.services {
            return None;
        }
        let log = match node.leads[DQLITE] {
            true if !node.is_mounted() || node.suspended || node.stuck => return None,
            true => node.volume.log,
            false => node.spare_log,
        };
        let mut only = [false, false];
        only[n] = true;
        (log.votes() == only).then_some(log)
    }

    /// Changes the volume on its primary. DRBD replicates the change to the other copy.
    pub fn write(&mut self, n: N, change: impl FnOnce(&mut Volume)) {
        change(&mut self.nodes[n].volume);
        if self.linked && self.syncing.is_none() {
            self.nodes[other(n)].volume = self.nodes[n].volume;
        } else {
            self.nodes[n].ahead = true;
        }
    }

    /// A mark that nothing has read yet.
    pub fn mark(&mut self) -> u8 {
        self.marks = self.marks % 7 + 1;
        self.marks
    }

    /// Whether a change of the CIB completes on that node. It does not while the node counts an unreachable peer as a
    /// member.
    pub fn cib_answers(&self, n: N) -> bool {
        let alone = matches!(
            self.nodes[n].peer_status,
            PeerStatus::Lost | PeerStatus::Down
        );
        alone || self.reaches()
    }

    /// Whether Pacemaker lets no node join, because a transition runs until its promotion, its start of the voter or
    /// its wait for a watchdog has ended.
    pub fn transition_runs(&self) -> bool {
        let promotes = |node: &Node| matches!(node.handler, Handler::Works(call) if call.promotes);
        let runs = |node: &Node| node.on && (node.stage == Stage::Starting || promotes(node));
        self.nodes.iter().any(runs) || (0..2).any(|n| self.watched(n).wait != Wait::None)
    }

    /// Writes the constraint into the CIB, on both nodes if the cluster is connected.
    pub fn constrain(&mut self, n: N, constraint: Option<Constraint>) {
        self.nodes[n].constraint = constraint;
        self.newer = Some(n);
        if self.reaches() && self.nodes[n].peer_status == PeerStatus::Online {
            self.nodes[other(n)].constraint = constraint;
            self.newer = None;
        }
    }

    /// The same world with its marks numbered in a fixed order, and without marks that nothing can match. Worlds that
    /// differ in nothing else are explored once.
    pub fn canonical(mut self) -> Self {
        let [a, b] = self.nodes.map(|n| n.constraint.map_or(0, |c| c.mark));
        let number = |mark: u8| match mark {
            0 => Some(0),
            mark if mark == a => Some(1),
            mark if mark == b => Some(2),
            _ => None,
        };
        let name = |mark: u8| number(mark).unwrap_or(GONE);
        for node in &mut self.nodes {
            if let Some(constraint) = &mut node.constraint {
                constraint.mark = name(constraint.mark);
            }
            node.handler.rename(number);
            if let Execution::Ready(_, mark) | Execution::Interrupted(_, Some(mark)) =
                &mut node.execution
            {
                *mark = name(*mark);
            }
        }
        self.marks = 2;
        self
    }

    /// Ends the agent. Whatever was on its way to it is lost.
    pub fn agent_dies(&mut self, n: N, agent: Agent) {
        let node = &mut self.nodes[n];
        node.agent = agent;
        node.machine = 0;
        node.execution = Execution::Idle;
        node.pending_inputs = 0;
        if node.handler_event == HandlerEvent::Read {
            // The next agent finds the event file.
            node.handler_event = HandlerEvent::Unread;
        }
        node.woken = false;
        node.report = 0;
        node.ask_peer = Question::None;
        node.ask_pacemaker = false;
        node.ask_promotion = None;
        node.connected = false;
        node.answered = false;
        // A peer that waits for the agent's answer notices that the connection has ended.
        let peer = &mut self.nodes[other(n)].execution;
        if matches!(peer, Execution::AwaitsPeer(_)) {
            *peer = Execution::PeerAnswered(false);
        }
    }

    pub fn power_off(&mut self, n: N) {
        let agent = match self.nodes[n].agent {
            Agent::Gone => Agent::Gone,
            Agent::Runs | Agent::Paused | Agent::Dead => Agent::Dead,
        };
        self.agent_dies(n, agent);
        let node = &mut self.nodes[n];
        node.on = false;
        node.stage = Stage::Secondary;
        node.failed = false;
        node.peer_status = PeerStatus::Lost;
        node.quorate = false;
        node.handler = Handler::Quiet;
        node.certain = false;
        node.suspended = false;
        node.token = false;
        node.services = false;
        node.stuck = false;
        node.ports = PeerPorts::Open;
        node.evidence = Evidence::Spent;
        self.nodes[other(n)].answered = false;
        self.unlink();
    }

    /// Ends DRBD's connection.
    pub fn unlink(&mut self) {
        if !std::mem::replace(&mut self.linked, false) {
            return;
        }
        self.syncing = None;
        for n in [0, 1] {
            let asks = !self.watched(n).peer_outdated;
            let node = &mut self.nodes[n];
            node.answered = false;
            if node.is_primary() && asks {
                node.suspended = self.fencing || node.diskless;
                node.handler = Handler::called(false);
            }
        }
    }
}
