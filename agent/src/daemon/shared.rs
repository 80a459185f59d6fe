//! State that the loop shares with the threads that serve the sockets.

use std::io::Write;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

use two_node_ha_command::System;
use two_node_ha_conditions as conditions;
use two_node_ha_config::{Config, Node};
use two_node_ha_datastore::dqlite::is_file;
use two_node_ha_datastore::etcd::version::InstalledVersion;
use two_node_ha_datastore::{engine, room};
use two_node_ha_host::lock;
use two_node_ha_host::store::history::with_past;
use two_node_ha_node::Paths;
use two_node_ha_node::clock;
use two_node_ha_node::database::{is_raft_file, raft_directory};
use two_node_ha_peer::client::Client;
use two_node_ha_peer::server::OfferedFile;
use two_node_ha_peer::sessions::Sessions;
use two_node_ha_planner::condition::Condition;
use two_node_ha_planner::machine::Input;
use two_node_ha_planner::observation::{Mount, Observation, Request};
use two_node_ha_planner::report::Report;
use two_node_ha_planner::{Database, Decision, Step};
use two_node_ha_protocol::control::{Response, Status};

use super::Message;
use super::last_read::LastRead;
use super::sickness::Sickness;
use super::standing::StandingMonitor;
use crate::keepers::health::Duty;
use crate::keepers::{Board, Name, confirmation, images, lead, resync};
use crate::observe::volume_access::VolumeAccess;
use crate::storage::StorageState;
use crate::thread::locked;
use crate::workloads::{Situation, WorkloadState};

/// How long a release waits for threads that read the volume. They stop at their next file.
const READERS_END: Duration = Duration::from_secs(2);

/// Timeout of an operator's request, which may have to wait for the worker's current job.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(110);

/// The failover unit's connection, by which it holds the role.
#[derive(Debug)]
struct Hold {
    id: u64,
    releasing: bool,
    sent_working: bool,
    stream: UnixStream,
}

#[derive(Debug, Default)]
struct Inner {
    hold: Option<Hold>,
    next_hold: u64,
    status: Option<Status>,
    /// Incremented at each change of `status`.
    generation: u64,
    last: Option<(Observation, Decision)>,
    report: Option<Report>,
}

/// State shared by the loop and the threads of the sockets.
#[derive(Debug)]
pub struct Shared {
    pub config: Arc<Config>,
    pub paths: Paths,
    pub node: Node,
    pub volume: VolumeAccess,
    pub workloads: WorkloadState,
    pub storage: Option<Arc<StorageState>>,
    pub keepers: Arc<Board>,
    pub standing: StandingMonitor,
    /// The standing connection, which the commands use, too.
    pub(super) peer: Option<Client>,
    pub(super) sessions: Sessions,
    etcd: InstalledVersion,
    pub(super) sickness: Sickness,
    pub(super) last_read: LastRead,
    messages: Sender<Message>,
    inner: Mutex<Inner>,
    changed: Condvar,
}

impl Shared {
    pub fn new(config: Arc<Config>, paths: Paths, node: Node, messages: Sender<Message>) -> Self {
        Self {
            workloads: WorkloadState::new(paths.clone()),
            keepers: Arc::new(Board::new(&config)),
            config,
            paths,
            node,
            volume: VolumeAccess::default(),
            storage: None,
            standing: StandingMonitor::default(),
            peer: None,
            sessions: Sessions::default(),
            etcd: InstalledVersion::default(),
            sickness: Sickness::default(),
            last_read: LastRead::default(),
            messages,
            inner: Mutex::default(),
            changed: Condvar::new(),
        }
    }

    /// Sends a message to the loop. It is dropped if the agent is ending.
    pub fn send(&self, message: Message) {
        let _ = self.messages.send(message);
    }

    /// Copies the blocks that differ to the peer, as an operator wants. An error says why that has not begun.
    pub(super) fn mend_copy(&self) -> Result<(), String> {
        self.ask_loop(REQUEST_TIMEOUT, |reply| Message::MendCopy { reply })
    }

    /// Accepts this node's copy of the volume as it is, as an operator wants. An error says why that was not recorded.
    pub(super) fn trust_copy(&self) -> Result<(), String> {
        self.ask_loop(REQUEST_TIMEOUT, |reply| Message::SettleDoubt { reply })
    }

    /// Has the loop do something and waits for the answer. An error says why it was not done.
    pub(super) fn ask_loop(
        &self,
        within: Duration,
        message: impl FnOnce(Sender<Result<(), String>>) -> Message,
    ) -> Result<(), String> {
        let (reply, done) = channel();
        self.send(message(reply));
        match done.recv_timeout(within) {
            Ok(answer) => answer,
            Err(RecvTimeoutError::Disconnected) => {
                Err(format!("the agent on {} is ending", self.node.name))
            }
            Err(RecvTimeoutError::Timeout) => {
                let doing = self.status().and_then(|status| status.doing);
                Err(format!(
                    "the agent on {} is still busy after {} s{}",
                    self.node.name,
                    within.as_secs(),
                    doing.map_or_else(String::new, |doing| format!(
                        ": its current step is to {doing}"
                    ))
                ))
            }
        }
    }

    /// Pacemaker's request to this node, derived from the current hold.
    pub fn request(&self) -> Request {
        self.request_and_hold().0
    }

    /// Like [`Self::request`], but also returns the ID of the failover unit's connection.
    pub fn request_and_hold(&self) -> (Request, Option<u64>) {
        match &locked(&self.inner).hold {
            None => (Request::None, None),
            Some(hold) => (request_for(hold.releasing), Some(hold.id)),
        }
    }

    /// Registers a connection of the failover unit. It replaces an earlier hold, whose process was restarted.
    pub fn hold(&self, stream: UnixStream, releasing: bool) -> u64 {
        let mut inner = locked(&self.inner);
        inner.next_hold += 1;
        let id = inner.next_hold;
        self.volume.set_leaving(releasing);
        inner.hold = Some(Hold {
            id,
            releasing,
            sent_working: false,
            stream,
        });
        drop(inner);
        self.send(Input::RequestChanged(request_for(releasing)).into());
        id
    }

    /// The failover unit asks this node to leave the volume.
    pub fn release(&self, id: u64) {
        let mut inner = locked(&self.inner);
        let hold = inner.hold.as_mut().filter(|hold| hold.id == id);
        let is_current = hold.is_some_and(|hold| {
            hold.releasing = true;
            true
        });
        if is_current {
            self.volume.set_leaving(true);
        }
        drop(inner);
        self.send(match is_current {
            true => Input::RequestChanged(Request::Release).into(),
            false => Input::Changed.into(),
        });
    }

    /// The failover unit's connection has ended.
    pub fn drop_hold(&self, id: u64) {
        let was_current = locked(&self.inner)
            .hold
            .take_if(|hold| hold.id == id)
            .is_some();
        self.send(match was_current {
            true => Input::RequestChanged(Request::None).into(),
            false => Input::Changed.into(),
        });
    }

    /// Sends a response to the failover unit. A broken connection is noticed by the thread that reads from it.
    pub fn tell_holder(&self, response: &Response) {
        let mut inner = locked(&self.inner);
        if let Some(hold) = &mut inner.hold {
            if *response == Response::Working && std::mem::replace(&mut hold.sent_working, true) {
                return;
            }
            write_line(&mut hold.stream, response);
        }
    }

    /// Reports that the volume is free, and ends the hold.
    pub fn report_released(&self) {
        if !self.volume.wait_until_unused(READERS_END) {
            tracing::warn!("a read of the volume has not ended, so the unmount may kill the agent");
        }
        self.tell_holder(&Response::Released);
        locked(&self.inner).hold = None;
    }

    /// Publishes the status, the last observation and decision, and the report for the peer.
    pub fn publish(&self, status: Status, last: (Observation, Decision), report: Report) {
        let voter = report.voter && status.drbd.suspended.is_none();
        self.storage
            .iter()
            .for_each(|storage| storage.set_voter(voter));
        // The peer may have booted.
        let was_apart = locked(&self.inner)
            .status
            .as_ref()
            .is_some_and(|last| !last.drbd.connected);
        if was_apart && status.drbd.connected {
            self.keepers.images().forget_peer();
        }
        // Requests wait for a datastore that loads, and the pods' steps are to be among them.
        let is_loading = last.1.steps.first() == Some(&Step::ConfirmVoter);
        self.workloads.set_situation(Situation {
            voter: voter || is_loading && status.drbd.suspended.is_none(),
            connected: status.drbd.connected,
        });
        let duty = Duty::of(&last.0, &last.1);
        if std::mem::replace(&mut self.keepers.health().duty, duty) != duty {
            self.keepers.wake_each(Name::Floating);
            self.keepers.wake_each(Name::Images);
        }
        self.sickness.note(&last.0, status.state, &self.config);
        let mut inner = locked(&self.inner);
        if inner.status.as_ref() != Some(&status) {
            inner.status = Some(status);
            inner.generation += 1;
            self.changed.notify_all();
        }
        inner.last = Some(last);
        inner.report = Some(report);
    }

    pub fn storage(&self) -> Result<&StorageState, String> {
        self.storage.as_deref().ok_or_else(|| {
            format!(
                "the agent on {} runs without [storage]: `two-node-ha apply`",
                self.node.name
            )
        })
    }

    pub fn status(&self) -> Option<Status> {
        locked(&self.inner).status.clone()
    }

    /// Adds the parts of a status that are read only when a client asks for it.
    pub fn complete(&self, mut status: Status) -> Box<Status> {
        let published = status.conditions.len();
        self.workloads.complete(&mut status);
        for condition in self.find_conditions(&mut status) {
            status.raise(condition);
        }
        let api_answers = self.keepers.health().does_api_answer();
        let status = Box::new(Status {
            api_answers,
            etcd_version: self.etcd.get(&System::new(), &self.paths, &self.config),
            locked: lock::is_held(&self.paths.pair_lock()).unwrap_or(false),
            ..with_past(status, &self.paths)
        });
        self.last_read.keep(&status, published, Instant::now());
        status
    }

    /// The same from the last time, but for what may be the reason why they cannot be read.
    pub fn recall(&self, status: Status) -> Box<Status> {
        let mut status = self.last_read.complete(status, Instant::now());
        let disks = lead::conditions::find(&self.paths, &self.config, &self.keepers);
        for hung in disks
            .into_iter()
            .chain(two_node_ha_conditions::hung_drbd::check(&self.paths))
        {
            if !status.conditions.iter().any(|known| known.id == hung.id) {
                status.raise(hung);
            }
        }
        status
    }

    /// The conditions on which no decision depends. It also measures the room.
    fn find_conditions(&self, status: &mut Status) -> Vec<Condition> {
        // A look at a suspended volume may hang.
        let works = status.mount == Mount::ReadWrite && status.drbd.suspended.is_none();
        let permit = works.then(|| self.volume.permit()).flatten();
        let mut all = conditions::find(&self.paths, &self.config, permit.is_some(), clock::now());
        let files = permit
            .as_ref()
            .map(|_| super::sickness::Files::read(&self.paths, &self.config));
        status.room = permit
            .as_ref()
            .and_then(|_| room::measure(&self.paths, &self.config));
        status.backup = two_node_ha_host::store::last_backup::summarize(
            &self.paths,
            &self.config,
            permit.is_some(),
        );
        drop(permit);
        two_node_ha_quorum::note_connection(&System::new(), &self.paths, &self.config);
        if let Some(storage) = &self.storage {
            all.extend(
                storage.find_conditions(status.storage.insert(storage.status(&System::new()))),
            );
        }
        all.extend(lead::conditions::find(
            &self.paths,
            &self.config,
            &self.keepers,
        ));
        all.extend(self.keepers.health().find_conditions());
        all.extend(images::find_conditions(&self.keepers, &self.config));
        all.extend(resync::check(&self.paths));
        all.extend(confirmation::check(&self.paths, &self.config, &status.drbd));
        if let Some((files, (observation, _))) = files.zip(self.last()) {
            all.extend(
                self.sickness
                    .find(&self.paths, &self.config, status, &observation, &files),
            );
        }
        all
    }

    /// Waits for a status newer than the generation `seen`.
    pub fn next_status(&self, seen: u64) -> (u64, Option<Status>) {
        let mut inner = locked(&self.inner);
        while inner.generation == seen {
            inner = self
                .changed
                .wait(inner)
                .unwrap_or_else(PoisonError::into_inner);
        }
        (inner.generation, inner.status.clone())
    }

    pub fn last(&self) -> Option<(Observation, Decision)> {
        locked(&self.inner).last.clone()
    }

    /// The last published report of this node's state, on which the peer bases its decisions.
    pub fn report(&self) -> Option<Report> {
        locked(&self.inner).report.clone()
    }

    /// Stops reporting this node as the voter, so that the peer cannot act on a stale claim before the loop publishes
    /// its next report.
    pub fn retract_voter(&self) {
        if let Some(report) = &mut locked(&self.inner).report {
            report.voter = false;
        }
    }

    /// Marks the databases as stopped without waiting for the loop's next report: the peer may ask for their logs at
    /// once.
    pub fn mark_databases_stopped(&self) {
        if let Some(report) = &mut locked(&self.inner).report {
            report.datastore_running = false;
        }
    }

    /// Lists the files of the bundle of `epoch`. An error says why this node cannot provide it.
    pub fn bundle(&self, epoch: u64) -> Result<Vec<OfferedFile>, String> {
        let report = self.report().ok_or("the agent has only just started")?;
        if !report.voter || report.epoch != epoch {
            return Err(format!(
                "{} is {} in epoch {}, and not the voter of epoch {epoch}",
                self.node.name, report.state, report.epoch
            ));
        }
        let _permit = self
            .volume
            .permit()
            .ok_or("the voter is leaving the volume")?;
        let mut files = Vec::new();
        let root = self.paths.mount_point(&self.config);
        let offered = |database, name: String, path: &Path| {
            let relative_path = path
                .strip_prefix(&root)
                .map_err(|_| format!("{} is not below {}", path.display(), root.display()))?;
            Ok::<_, String>(OfferedFile {
                database,
                name: format!("{database}.{name}"),
                root: root.clone(),
                relative_path: relative_path.to_owned(),
            })
        };
        for database in self.config.k8s.databases() {
            for (name, path) in engine(database).bundle(&self.paths, &self.config)? {
                files.push(offered(database, name, &path)?);
            }
        }
        Ok(files)
    }
}

impl Shared {
    /// Lists raft's files of a database for a peer that is about to become the voter. An error says why this node does
    /// not provide them.
    pub fn log(&self, database: Database) -> Result<Vec<OfferedFile>, String> {
        let report = self.report().ok_or("the agent has only just started")?;
        let node = &self.node.name;
        if report.voter || report.wants_voter {
            return Err(format!("{node} is {} itself", report.state));
        }
        // A running database could append entries after its files were sent.
        if report.datastore_running || self.paths.token().exists() {
            return Err(format!("{database} on {node} is not stopped"));
        }
        let directory = raft_directory(database, &self.paths.spare(database));
        let entries = match std::fs::read_dir(&directory) {
            Ok(entries) => entries,
            // This member has no log.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(format!("reading {}: {error}", directory.display())),
        };
        let mut files = Vec::new();
        for entry in entries {
            let entry =
                entry.map_err(|error| format!("reading {}: {error}", directory.display()))?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if is_raft_file(&name) && name != "dqlite-lock" && is_file(&entry) {
                files.push(OfferedFile {
                    database,
                    root: directory.clone(),
                    relative_path: name.clone().into(),
                    name,
                });
            }
        }
        files.sort();
        Ok(files)
    }
}

fn request_for(releasing: bool) -> Request {
    if releasing {
        Request::Release
    } else {
        Request::Hold
    }
}

/// Writes one line. A client that is gone is noticed by the thread that reads from it.
pub fn write_line(stream: &mut UnixStream, response: &Response) {
    let written = serde_json::to_vec(response)
        .map_err(std::io::Error::from)
        .and_then(|mut line| {
            line.push(b'\n');
            stream.write_all(&line)
        });
    if let Err(error) = written {
        tracing::debug!(%error, "a client is gone");
    }
}
