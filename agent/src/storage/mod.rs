//! The storage for applications. Its threads work beside the planner's machine, which never hears of it (V2).

mod claims_thread;
mod directories;
mod placement;
mod provisioner;
mod quota;
mod replica;
mod split_brain;
mod status;
#[cfg(test)]
mod tests;

use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use two_node_ha_config::{Config, Node, Storage};
use two_node_ha_drbd::{CopyTracker, Event, Handler};
use two_node_ha_host::peer::client::Client;
use two_node_ha_host::store::clear_unfinished;
use two_node_ha_host::{mounts, volume_size};
use two_node_ha_kube::claim::{CLAIMS, VOLUMES};
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::printable::printable;
use two_node_ha_planner::record::Trust;
use two_node_ha_protocol::storage::{Order, Usage};

use crate::daemon::thread::spawn;
use crate::daemon::trust::CopyTrust;
use crate::daemon::{confirmation, disk};
use crate::workloads::cached_client::CachedClient;
use claims_thread::ClaimsMessage;
use replica::ReplicaMessage;

/// How many names a condition lists.
const NAMED: usize = 5;

type Reply = Sender<Result<(), String>>;

/// What a look at the claims has found.
#[derive(Debug, Default)]
struct Report {
    usage: Option<Usage>,
    conditions: Vec<Condition>,
    failure: Option<String>,
    /// Whether it has changed something.
    is_busy: bool,
    /// Whether pods have yet to end.
    is_waiting: bool,
}

/// What the storage's threads share with each other, and with the rest of the agent.
#[derive(Debug)]
pub struct StorageState {
    storage: Storage,
    /// With the storage as its volume.
    config: Arc<Config>,
    paths: Paths,
    node: Node,
    peer: String,
    client: CachedClient,
    claims: Sender<ClaimsMessage>,
    replica: Sender<ReplicaMessage>,
    disk: Option<disk::Wake>,
    is_voter: Mutex<bool>,
    became_voter: Condvar,
    is_excluded: AtomicBool,
    trust: Mutex<Trust>,
    report: Mutex<Report>,
    /// Held during a step of a split brain's resolution.
    resolving: Mutex<()>,
}

/// All that is locked here is plain values.
fn locked<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A condition with the first of these names, if there are any.
fn raise_for(kind: Kind, what: &str, names: &[String], remedy: &str) -> Option<Condition> {
    let more = if names.len() > NAMED {
        format!(" and {} more", names.len() - NAMED)
    } else {
        String::new()
    };
    let first = names.chunks(NAMED).next()?.join(", ");
    Some(
        kind.raise(format!("{what}: {}{more}", printable(&first)))
            .with_remedy(remedy),
    )
}

/// Starts the threads, if there is a storage.
pub fn start(
    config: &Config,
    paths: &Paths,
    peer: &Client,
) -> Result<Option<Arc<StorageState>>, String> {
    let Some((mut state, claims, replica)) = StorageState::new(config, paths) else {
        return Ok(None);
    };
    let (config, paths) = (&state.config, &state.paths);
    // A node that has never had the storage may get a pod with a claim all the same. Pacemaker's start insists on this.
    if let Err(why) = mounts::seal(&paths.mount_point(config)) {
        tracing::error!("{why}");
    }
    if let Some(peer) = config.peer_node() {
        volume_size::prepare_attach(paths, &config.volume, peer.id);
    }
    clear_unfinished(&paths.trust());
    clear_unfinished(&paths.resolution());
    confirmation::start(paths, config, peer.clone())?;
    let trust = CopyTrust::read_or_doubt(paths);
    state.disk = Some(disk::start(paths, &config.volume)?);
    state.trust = trust.trust().clone().into();

    let state = Arc::new(state);
    let [one, two, three, four] = [&state; 4].map(Arc::clone);
    spawn("storage", move || one.tend_replica(trust, &replica))?;
    spawn("claims", move || two.serve_claims(&claims))?;
    spawn("watch-claims", move || three.watch(CLAIMS))?;
    spawn("watch-volumes", move || four.watch(VOLUMES))?;
    Ok(Some(state))
}

impl StorageState {
    fn new(
        config: &Config,
        paths: &Paths,
    ) -> Option<(Self, Receiver<ClaimsMessage>, Receiver<ReplicaMessage>)> {
        let storage = config.storage.clone()?;
        let ((claims, for_claims), (replica, for_replica)) = (channel(), channel());
        let state = Self {
            config: Arc::new(config.for_storage()?),
            paths: paths.for_volume(&storage.volume),
            node: config.this_node()?.clone(),
            peer: config.peer_node()?.name.clone(),
            storage,
            client: CachedClient::default(),
            claims,
            replica,
            disk: None,
            is_voter: Mutex::default(),
            became_voter: Condvar::new(),
            is_excluded: AtomicBool::default(),
            trust: Mutex::default(),
            report: Mutex::default(),
            resolving: Mutex::default(),
        };
        Some((state, for_claims, for_replica))
    }

    fn tell(&self, message: ClaimsMessage) {
        let _ = self.claims.send(message);
    }

    pub fn note_mounts(&self) {
        self.tell(ClaimsMessage::Mounts);
    }

    /// Notes whether a voter works on this node.
    pub fn set_voter(&self, is_voter: bool) {
        if std::mem::replace(&mut *locked(&self.is_voter), is_voter) != is_voter {
            self.became_voter.notify_all();
            self.tell(ClaimsMessage::Changed);
        }
    }

    /// Follows one run of `drbdsetup events2`. The result takes each line, and says whether it was about the storage.
    pub fn follow_drbd(&self) -> impl FnMut(&str) -> bool {
        let resource = &self.config.volume.resource;
        let (mut copies, name) = (CopyTracker::new(resource), format!("name:{resource}"));
        move |line| {
            for news in Event::parse(line)
                .map(|event| copies.observe(&event))
                .unwrap_or_default()
            {
                let _ = self.replica.send(ReplicaMessage::News(news));
            }
            let is_ours = line.split(' ').any(|word| word == name);
            if is_ours {
                let _ = self.replica.send(ReplicaMessage::Changed);
                self.wake_disk();
            }
            is_ours
        }
    }

    pub fn wake_disk(&self) {
        self.disk.iter().for_each(disk::Wake::wake);
    }

    /// Takes a handler's event if it is about the storage, and says whether it was.
    pub fn take_event(&self, event: &two_node_ha_events::Event) -> bool {
        let is_ours = event.resource.as_ref() == Some(&self.config.volume.resource);
        if is_ours && event.handler == Handler::SplitBrain {
            if let Err(error) = std::fs::write(self.paths.storage_split(), "") {
                tracing::error!("the split brain of the storage cannot be noted: {error}");
            }
            let _ = self.replica.send(ReplicaMessage::Changed);
        }
        is_ours
    }

    /// Carries an order out, and waits for its end.
    pub fn carry_out(&self, order: Order) -> Result<(), String> {
        let (reply, done) = channel();
        match order {
            Order::EndPods => self.tell(ClaimsMessage::EndPods(reply)),
            Order::MendCopy => drop(self.replica.send(ReplicaMessage::Mend(reply))),
            Order::TrustCopy => drop(self.replica.send(ReplicaMessage::Trust(reply))),
        }
        loop {
            match done.recv_timeout(Duration::from_millis(200)) {
                Ok(answer) => return answer,
                Err(RecvTimeoutError::Disconnected) => return Err("the agent is ending".into()),
                // The thread may be waiting for an API that is gone, and the takeover waits for this answer.
                Err(_) if order == Order::EndPods && !self.has_api() => {
                    return Err("no voter works on this node".into());
                }
                Err(_) => {}
            }
        }
    }
}
