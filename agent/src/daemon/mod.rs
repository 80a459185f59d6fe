//! The agent: observes the node, plans, acts, and sleeps until something happens.
//!
//! Each source of messages is a thread that blocks on its own descriptor and sends into one channel. The loop below
//! passes the messages to the planner's machine and carries out the machine's actions: observations and steps on one
//! worker thread, everything else inline. So the loop stays responsive while a step runs. An idle agent wakes only for
//! systemd's watchdog and for periodic checks, such as those of the datastore.

mod configuration;
mod datastore_monitor;
mod failures;
mod housekeeping;
mod instance_lock;
mod last_read;
mod notify;
mod observer;
mod peer_copy;
#[cfg(test)]
mod peer_files;
mod peer_orders;
pub mod ports;
pub mod questions;
mod reporting;
mod returning_peer;
mod serve;
pub mod shared;
mod sickness;
#[cfg(test)]
mod socket_tests;
mod sources;
mod split_brain;
mod standing;
mod takeover_history;
#[cfg(test)]
mod tests;
mod thrashing;
mod turn;
pub mod worker;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant, SystemTime};

use two_node_ha_command::{Interrupt, System};
use two_node_ha_config::{ChosenConfig, Config, Database};
use two_node_ha_datastore as datastore;
use two_node_ha_drbd::CopyEvent;
use two_node_ha_events::Pending;
use two_node_ha_host::snap::gated_units;
use two_node_ha_host::store::{clear_unfinished, journal_or_new};
use two_node_ha_host::systemd::{BusEvent, Systemd};
use two_node_ha_host::{disk_health, systemctl};
use two_node_ha_node::{FAILOVER_UNIT, FORWARDER_UNIT, Paths};
use two_node_ha_peer::client::Client;
use two_node_ha_planner::keepers::{corosync, quorum};
use two_node_ha_planner::machine::{Input, Machine, Moment, Ticket};
use two_node_ha_planner::record::Resolution;
use two_node_ha_planner::split_brain::plan::Step as Resolving;
use two_node_ha_protocol::control::Response;

use crate::act::Actor;
use crate::keepers;
use crate::thread::spawn;
use crate::trust::CopyTrust;
use crate::view::{Follower, Source};
use configuration::ConfigSource;
use datastore_monitor::DatastoreMonitor;
use housekeeping::Housekeeping;
use instance_lock::InstanceLock;
use notify::Notify;
use ports::Ports;
use questions::{QuestionThreads, Questions};
use reporting::Reporting;
use shared::Shared;
use worker::{Job, JobResult, Jobs, Worker};

/// A message to the loop.
#[derive(Debug)]
pub enum Message {
    /// An input for the planner's machine.
    Input(Input),
    /// The peer is about to become the voter and asks this node to stop its databases. The answer goes back through
    /// `reply`.
    StopSpare {
        /// The peer's name, as the request gives it.
        node: String,
        /// The epoch of the volume there.
        epoch: u64,
        reply: Sender<Result<(), String>>,
    },
    /// A command asks for one step of a split brain's resolution. The answer goes back through `reply`.
    Resolve {
        step: Resolving,
        /// The resolution as the command has read it.
        resolution: Box<Resolution>,
        reply: Sender<Result<(), String>>,
    },
    /// An operator accepts this node's copy of the volume as it is. The answer goes back through `reply`.
    SettleDoubt { reply: Sender<Result<(), String>> },
    /// An operator wants the blocks that differ copied to the peer. The answer goes back through `reply`.
    MendCopy { reply: Sender<Result<(), String>> },
    /// A DRBD event that shows whether the two copies are in sync.
    CopyNews(CopyEvent),
    /// A DRBD handler has left an event file. The file stays until the event is dealt with.
    Handler(Box<Pending>),
    /// The worker reports what it does, which also shows that it is alive.
    Progress(String),
    /// The worker has finished a job.
    JobDone(JobResult),
    /// The worker thread has ended: this node can neither be observed nor changed.
    WorkerLost,
    /// SIGTERM or SIGINT.
    Terminate,
    /// The D-Bus connection is lost: units can neither be observed nor started.
    BusLost,
}

impl From<Input> for Message {
    fn from(input: Input) -> Self {
        Self::Input(input)
    }
}

const NO_NODE: &str = "this host is neither of the two nodes";

/// The interfaces through which the loop reaches the outside world, replaced in tests.
pub struct Interfaces {
    pub questions: Box<dyn Questions>,
    pub jobs: Box<dyn Jobs>,
    pub ports: Box<dyn Ports>,
    pub interrupt: Interrupt,
    pub clock: Clock,
}

/// Returns the time since the agent started.
type Clock = Box<dyn Fn() -> Moment>;

/// The loop's state.
pub struct Daemon {
    pub machine: Machine,
    clock: Clock,
    config: Arc<Config>,
    /// The peer's name.
    peer: String,
    shared: Arc<Shared>,
    questions: Box<dyn Questions>,
    /// Queue of the worker's jobs. `busy` is set while the loop waits for the result of one.
    jobs: Box<dyn Jobs>,
    busy: bool,
    /// Refuses or opens connections to the databases' ports on the peer.
    ports: Box<dyn Ports>,
    /// Set when the current job should stop early. The machine decides that.
    interrupt: Interrupt,
    pub messages: Receiver<Message>,
    notify: Notify,
    /// Reads the voter's datastore at an interval.
    pub datastore_monitor: DatastoreMonitor,
    reporting: Reporting,
    /// Reply channels of waiting callers, keyed by the ID that the machine returns with its answer.
    replies: BTreeMap<Ticket, Sender<Result<(), String>>>,
    /// Events of DRBD's handlers that are not dealt with yet.
    handler_events: BTreeMap<Ticket, Pending>,
    last_ticket: Ticket,
    /// Epoch of the last takeover that was recorded in the history.
    recorded_takeover: Option<u64>,
    /// Whether the last published status showed this node as a running spare with nothing left to do.
    was_spare: bool,
    /// Set when the loop has to end: the agent's result.
    result: Option<Result<(), String>>,
}

/// Runs until SIGTERM. An error says why the agent could not start or had to end, and what to do.
pub fn run(chosen: ChosenConfig, paths: Paths) -> Result<(), String> {
    let config_source = ConfigSource::of(&chosen);
    let config = Arc::new(chosen.config);
    let (Some(node), Some(peer)) = (config.this_node().cloned(), config.peer_node().cloned())
    else {
        return Err(NO_NODE.into());
    };
    make_run_directory(&paths.run())
        .map_err(|why| disk_health::add_to(why, &paths, &config, false))?;
    // The lock is taken before anything is changed, and held until this process ends.
    let instance_lock = InstanceLock::take(&paths)?;
    two_node_ha_disk::private_directory(&paths.state())
        .map_err(|error| format!("creating {}: {error}", paths.state().display()))
        .map_err(|why| disk_health::add_to(why, &paths, &config, false))?;
    clear_unfinished_records(&paths);
    let journal = journal_or_new(&paths.journal(), &node.name).map_err(|e| e.to_string())?;
    if let Some(begun) = journal.in_progress() {
        let step = begun.describe();
        tracing::warn!(
            step,
            "the previous agent ended during or right after the step to {step}; checking the current state"
        );
    }
    two_node_ha_host::volume_size::prepare_attach(&paths, &config.volume, peer.id);
    let trust = CopyTrust::read(&paths).map_err(|e| e.to_string())?;
    let (sender, messages) = channel();
    sources::watch_signals(sender.clone())?;
    let wake = sender.clone();
    let mut watched = gated_units(&config);
    watched.push(FAILOVER_UNIT.into());
    watched.extend((config.k8s.datastore() == Database::Etcd).then(|| FORWARDER_UNIT.into()));
    watched.extend(corosync::UNITS.map(String::from));
    watched.extend([quorum::DEVICE, corosync::SBD].map(String::from));
    let mut shared = Shared::new(
        Arc::clone(&config),
        paths.clone(),
        node.clone(),
        sender.clone(),
    );
    let board = Arc::clone(&shared.keepers);
    let systemd = Systemd::connect(&watched, move |event| {
        // A closed channel means that the loop has ended.
        match event {
            BusEvent::UnitChanged(unit)
                if corosync::UNITS.contains(&unit)
                    || [quorum::DEVICE, corosync::SBD].contains(&unit) =>
            {
                board.note_change(Source::ClusterUnits);
            }
            BusEvent::UnitChanged(_) => {
                board.view.services.note_change();
                let _ = wake.send(Input::Changed.into());
            }
            BusEvent::ConnectionLost => {
                board.view.services.note_loss();
                let _ = wake.send(Message::BusLost);
            }
        }
    })
    .map_err(|error| error.to_string())?;
    shared.keepers.view.services.note_change();
    systemctl::show_over_bus().map_err(|error| format!("connecting to D-Bus: {error}"))?;
    let ports = ports::start(&config, &paths, (&node, &peer))?;
    let client = Client::new(&config, &peer, &paths).with_standing_connection();
    shared.peer = Some(client.clone());
    shared.storage = crate::storage::start(&config, &paths, &shared.keepers, client.clone())?;
    keepers::start(&config, &paths, &shared.keepers, &client)?;
    let shared = Arc::new(shared);
    start_workloads(Arc::clone(&shared), client.clone())?;
    serve::start(&shared, &instance_lock)?;
    sources::watch_mounts(shared.storage.clone(), sender.clone())?;
    let followers = [
        sources::watch_drbd(Arc::clone(&shared))?,
        sources::watch_corosync(Arc::clone(&shared), peer.id)?,
    ];
    sources::watch_hooks(Arc::clone(&shared), sender.clone())?;
    if config.k8s.distribution.begins_alone {
        sources::watch_members(&paths, sender.clone())?;
    }
    // Save the configuration as the last known good one only now that the agent has started with it.
    let trouble = config_source.accept(&paths);
    let names = (&node, &peer);
    let questions = QuestionThreads::new(&config, client.clone(), &shared, names, sender.clone());
    let datastore = datastore::Local::new(&config, &paths);
    sources::watch_standing(Arc::clone(&shared), client.clone(), datastore.clone())?;
    let interrupt = Interrupt::default();
    let began = Instant::now();
    let clock = Box::new(move || began.elapsed());
    let mut housekeeping = Housekeeping::new(&paths, &config, &node.name);
    let worker = {
        let (config, shared) = (Arc::clone(&config), Arc::clone(&shared));
        let (datastore, interrupt) = (datastore.clone(), interrupt.clone());
        move || {
            let actor = Actor {
                config,
                paths,
                node,
                peer,
                systemd: Box::new(systemd),
                runner: Box::new(System::new()),
                client: Box::new(client.interrupted_by(&interrupt)),
                interrupt,
                datastore: Box::new(datastore),
                journal,
            };
            Worker::new(actor, trust, shared)
        }
    };
    let interfaces = Interfaces {
        questions: Box::new(questions),
        jobs: Box::new(worker::start(worker, sender.clone())?),
        ports: Box::new(ports),
        interrupt,
        clock,
    };
    let mut daemon = Daemon::new(config, shared, interfaces, messages)?;
    daemon.machine.set_configuration_error(trouble);
    let send_input = move |input: Input| {
        // A closed channel means that the loop has ended.
        let _ = sender.send(input.into());
    };
    let shared = Arc::clone(&daemon.shared);
    let on_success = move |voter| {
        housekeeping.run(voter, &shared.volume);
        shared.sickness.writes.probe(&shared.paths, &shared.config);
    };
    daemon
        .datastore_monitor
        .start(Box::new(datastore), send_input, on_success)?;
    daemon.run_loop();
    daemon.notify.stopping();
    followers.iter().for_each(Follower::end);
    daemon.result.unwrap_or(Ok(()))
}

impl Daemon {
    pub fn new(
        config: Arc<Config>,
        shared: Arc<Shared>,
        interfaces: Interfaces,
        messages: Receiver<Message>,
    ) -> Result<Self, String> {
        let facts = two_node_ha_config::facts(&config);
        let (node, peer) = config.this_node().zip(config.peer_node()).ok_or(NO_NODE)?;
        Ok(Self {
            machine: Machine::new(&node.name, &peer.name, facts),
            clock: interfaces.clock,
            datastore_monitor: DatastoreMonitor::new(config.agent.health_interval),
            peer: peer.name.clone(),
            config,
            shared,
            questions: interfaces.questions,
            jobs: interfaces.jobs,
            busy: false,
            ports: interfaces.ports,
            interrupt: interfaces.interrupt,
            messages,
            notify: Notify::new(),
            reporting: Reporting::default(),
            replies: BTreeMap::new(),
            handler_events: BTreeMap::new(),
            last_ticket: 0,
            recorded_takeover: None,
            was_spare: false,
            result: None,
        })
    }

    /// Runs the loop. It ends only between two jobs: systemd kills an agent whose job takes too long.
    fn run_loop(&mut self) {
        let mut ready = false;
        // The previous agent may have exited before it added both nodes' states to a split-brain evidence file.
        self.questions.complete_evidence();
        self.turn();
        while self.result.is_none() || self.busy {
            if !ready && self.machine.is_idle() {
                ready = true;
                self.notify.ready();
            }
            let until_retry = self
                .machine
                .wakes_at()
                .map(|at| at.saturating_sub((self.clock)()));
            let sleep = [until_retry, self.notify.watchdog_interval()]
                .into_iter()
                .flatten()
                .min()
                // Without a watchdog and a retry there is nothing to wake for.
                .unwrap_or(Duration::from_secs(86_400));
            if !self.receive_one(sleep) {
                break;
            }
            self.turn();
        }
    }

    /// Waits for a message and handles it. Returns false once no message can come any more.
    fn receive_one(&mut self, within: Duration) -> bool {
        match self.messages.recv_timeout(within) {
            Ok(message) => self.handle(message),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return false,
        }
        // The loop itself does not hang, but the worker may. While a job runs, only its progress reports and its end
        // reset the watchdog: a job has to report at least once per `agent.watchdog`.
        if !self.busy {
            self.notify.alive();
        }
        true
    }

    /// Handles all queued messages without blocking.
    pub fn drain_messages(&mut self) {
        while let Ok(message) = self.messages.try_recv() {
            self.handle(message);
        }
    }

    pub fn handle(&mut self, message: Message) {
        let now = (self.clock)();
        match message {
            Message::Input(input) => self.machine.handle(input, now),
            Message::StopSpare { node, epoch, reply } => {
                let ticket = self.add_reply(reply);
                let input = Input::StopSpare {
                    ticket,
                    node,
                    epoch,
                };
                self.machine.handle(input, now);
            }
            Message::Resolve {
                step,
                resolution,
                reply,
            } => {
                let ticket = self.add_reply(reply);
                let input = Input::Resolve {
                    ticket,
                    step,
                    resolution,
                };
                self.machine.handle(input, now);
            }
            Message::SettleDoubt { reply } => {
                let ticket = self.add_reply(reply);
                self.jobs.add(Job::SettleDoubt(ticket));
            }
            Message::MendCopy { reply } => {
                let ticket = self.add_reply(reply);
                self.jobs.add(Job::MendCopy(ticket));
            }
            Message::CopyNews(news) => {
                self.jobs.add(Job::RecordCopyNews(news, SystemTime::now()));
            }
            Message::Handler(pending) => {
                let event = &pending.event;
                let input = Input::HandlerCalled {
                    ticket: self.next_ticket(),
                    handler: event.handler.to_string(),
                    follow_up: sources::wants(event),
                    // An event with a time in the future was written before the clock was set back.
                    age: SystemTime::now()
                        .duration_since(event.when())
                        .unwrap_or_default(),
                };
                self.handler_events.insert(self.last_ticket, *pending);
                self.machine.handle(input, now);
            }
            Message::Progress(text) => {
                self.notify.alive();
                self.notify.status(&text);
                self.shared.tell_holder(&Response::Progress { text });
            }
            Message::JobDone(result) => self.finish_job(result),
            Message::WorkerLost => {
                self.busy = false;
                self.result.get_or_insert(Err(
                    "the worker has ended; systemd starts the agent again".into(),
                ));
            }
            Message::Terminate => self.result = Some(Ok(())),
            Message::BusLost => {
                self.result.get_or_insert(Err(
                    "the connection to D-Bus was lost; systemd starts the agent again".into(),
                ));
            }
        }
    }

    /// Registers a reply that a caller waits for.
    fn add_reply(&mut self, reply: Sender<Result<(), String>>) -> Ticket {
        let ticket = self.next_ticket();
        self.replies.insert(ticket, reply);
        ticket
    }

    fn next_ticket(&mut self) -> Ticket {
        self.last_ticket += 1;
        self.last_ticket
    }
}

fn start_workloads(shared: Arc<Shared>, peer: Client) -> Result<(), String> {
    shared.workloads.load();
    if shared.config.k8s.distribution.has_kubelite {
        let shared = Arc::clone(&shared);
        let run = move || {
            crate::workloads::idle_leases::run(
                &shared.config,
                &shared.workloads,
                &shared.keepers.view.kubernetes,
            )
        };
        spawn("leases", run)?;
    }
    let own = Arc::clone(&shared);
    spawn("role-change", move || {
        crate::workloads::role_change::run(
            &own.config,
            &own.workloads,
            &own.keepers.view.kubernetes,
        )
    })?;
    let own = Arc::clone(&shared);
    (shared.keepers.view.kubernetes).subscribe(move |change| own.workloads.note_change(change));
    let run = move || {
        let source = &shared.keepers.view.kubernetes;
        crate::workloads::run(&shared.config, &shared.workloads, source, &peer);
    };
    spawn("workloads", run)
}

/// Removes half-written records: the previous agent may have died while it replaced one, or a hook while it wrote an
/// event.
fn clear_unfinished_records(paths: &Paths) {
    for record in [
        paths.journal(),
        paths.trust(),
        paths.takeover(),
        paths.resolution(),
        paths.accepted(),
    ] {
        clear_unfinished(&record);
    }
    if let Err(error) = two_node_ha_events::clear_unfinished(&paths.events()) {
        tracing::debug!("leftovers of dead hooks cannot be removed: {error}");
    }
}

fn make_run_directory(path: &Path) -> Result<(), String> {
    match std::fs::create_dir(path) {
        Err(error) if error.kind() != std::io::ErrorKind::AlreadyExists => {
            Err(format!("creating {}: {error}", path.display()))
        }
        _ => Ok(()),
    }
}
