//! The storage for applications. Its threads work beside the planner's machine, which never hears of it (V2).

mod chores;
mod claims_thread;
mod conditions;
mod directories;
mod placement;
mod provisioner;
mod quota;
mod replica;
mod snapshots;
mod split_brain;
mod status;
#[cfg(test)]
mod tests;
mod without_kubelet;

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use two_node_ha_command::System;
use two_node_ha_config::{Config, Node, Storage, VolumeKind};
use two_node_ha_drbd::{CopyTracker, Event, Handler};
use two_node_ha_host::claim_snapshots::Listed;
use two_node_ha_host::store::clear_unfinished;
use two_node_ha_host::{mounts, volume_size};
use two_node_ha_kube::watch::{Change, Collection};
use two_node_ha_node::Paths;
use two_node_ha_peer::client::Client;
use two_node_ha_planner::claims::Chore;
use two_node_ha_planner::claims::listing::Entry;
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::observation::Mount;
use two_node_ha_planner::printable::printable;
use two_node_ha_protocol::storage::{ClaimsOrder, Order, Usage};

use crate::keepers::{Board, Name};
use crate::thread::{locked, spawn};
use crate::trust::CopyTrust;
use claims_thread::ClaimsMessage;
use replica::ReplicaMessage;

/// How many names a condition lists.
const NAMED: usize = 5;

/// How long an order is waited for, beyond the time that the pods have.
const ORDER_TIMEOUT: Duration = Duration::from_secs(50);

type Reply = Sender<Result<(), String>>;

/// What a look at the claims has found.
#[derive(Debug, Default)]
struct Report {
    usage: Option<Usage>,
    entries: Vec<Entry>,
    spare_unfit: Option<(String, String)>,
    unscheduled: Vec<String>,
    conditions: Vec<Condition>,
    /// Those that are due.
    chores: Vec<Chore>,
    failure: Option<String>,
    /// Whether it has changed something.
    is_busy: bool,
    /// Whether pods have yet to end.
    is_waiting: bool,
    /// Whether the peer was asked to end pods.
    has_asked_peer: bool,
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
    claims: Sender<ClaimsMessage>,
    replica: Sender<ReplicaMessage>,
    keepers: Arc<Board>,
    is_voter: Mutex<bool>,
    report: Mutex<Report>,
    snapshots: Mutex<Listed>,
    unscheduled: Mutex<conditions::Unscheduled>,
    unready: Mutex<conditions::Unready>,
    peer_pods: Mutex<without_kubelet::PeerPods>,
    /// The uids of the pods for which the kubelet was killed last. Held while their containers are ended.
    kubelet_killed_for: Mutex<BTreeSet<String>>,
    /// Held while the directories are read or changed.
    provisioning: Mutex<()>,
    /// Held during a step of a split brain's resolution.
    resolving: Mutex<()>,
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

/// The names of the claims' directories that are no unfinished copies. It needs no API. Fails unless the storage is mounted here.
pub fn list_claim_directories(paths: &Paths, config: &Config) -> Result<Vec<String>, String> {
    let volume = config.storage.as_ref().map(|storage| &storage.volume);
    let volume =
        volume.filter(|own| mounts::of(paths, own).is_ok_and(|mount| mount == Mount::ReadWrite));
    let point = paths.at(&volume.ok_or("the storage is not mounted here")?.mount_point);
    let all = directories::Directories::read(&point, &quota::Xfs(&System::new()))?.describe();
    Ok(all
        .into_iter()
        .filter(|(_, own)| !own.is_importing)
        .map(|(name, _)| name)
        .collect())
}

/// Starts the threads, if there is a storage.
pub fn start(
    config: &Config,
    paths: &Paths,
    keepers: &Arc<Board>,
    client: Client,
) -> Result<Option<Arc<StorageState>>, String> {
    let Some((state, claims, replica)) = StorageState::new(config, paths, Arc::clone(keepers))
    else {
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
    let trust = CopyTrust::read_or_doubt(paths);
    keepers.storage_trust().clone_from(trust.trust());

    let state = Arc::new(state);
    let [one, two] = [&state; 2].map(Arc::clone);
    spawn("storage-trust", move || one.keep_trust(trust, &replica))?;
    spawn("claims", move || two.serve_claims(&claims, &client))?;
    let own = Arc::clone(&state);
    (keepers.view.kubernetes).subscribe(move |change| own.note_change(change));
    Ok(Some(state))
}

impl StorageState {
    fn new(
        config: &Config,
        paths: &Paths,
        keepers: Arc<Board>,
    ) -> Option<(Self, Receiver<ClaimsMessage>, Receiver<ReplicaMessage>)> {
        let storage = config.storage.clone()?;
        let ((claims, for_claims), (replica, for_replica)) = (channel(), channel());
        let state = Self {
            config: Arc::new(config.for_storage()?),
            paths: paths.for_volume(&storage.volume),
            node: config.this_node()?.clone(),
            peer: config.peer_node()?.name.clone(),
            storage,
            claims,
            replica,
            keepers,
            is_voter: Mutex::default(),
            report: Mutex::default(),
            snapshots: Mutex::default(),
            unscheduled: Mutex::default(),
            unready: Mutex::default(),
            peer_pods: Mutex::default(),
            kubelet_killed_for: Mutex::default(),
            provisioning: Mutex::default(),
            resolving: Mutex::default(),
        };
        Some((state, for_claims, for_replica))
    }

    fn tell(&self, message: ClaimsMessage) {
        let _ = self.claims.send(message);
    }

    fn note_change(&self, change: Change) {
        let is_read = change.concerns_claims && change.collection != Collection::Leases;
        if is_read && *locked(&self.is_voter) {
            self.tell(ClaimsMessage::Watched);
        }
    }

    pub fn note_mounts(&self) {
        self.tell(ClaimsMessage::Mounts);
        self.keepers.wake((VolumeKind::Storage, Name::Backup));
    }

    /// Notes whether a voter works on this node.
    pub fn set_voter(&self, is_voter: bool) {
        if std::mem::replace(&mut *locked(&self.is_voter), is_voter) != is_voter {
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
                self.keepers.storage_news.fetch_add(1, Ordering::SeqCst);
                let _ = self.replica.send(ReplicaMessage::News(news));
            }
            line.split(' ').any(|word| word == name)
        }
    }

    fn wake_keeper(&self) {
        self.keepers.wake((VolumeKind::Storage, Name::Storage));
    }

    /// Takes a handler's event if it is about the storage, and says whether it was.
    pub fn take_event(&self, event: &two_node_ha_events::Event) -> bool {
        let is_ours = event.resource.as_ref() == Some(&self.config.volume.resource);
        if is_ours && event.handler == Handler::SplitBrain {
            if let Err(error) = std::fs::write(self.paths.storage_split(), "") {
                tracing::error!("the split brain of the storage cannot be noted: {error}");
            }
            self.wake_keeper();
        }
        is_ours
    }

    pub fn list_claims(&self, order: ClaimsOrder) -> Result<Vec<Entry>, String> {
        if order == ClaimsOrder::Recall {
            return Ok(locked(&self.report).entries.clone());
        }
        let _turn = locked(&self.provisioning);
        let listed = self.provision(&self.api()?, |provisioner| provisioner.carry_out(&order));
        self.tell(ClaimsMessage::Changed);
        listed
    }

    /// Carries an order out, and waits for its end.
    pub fn carry_out(&self, order: Order) -> Result<(), String> {
        let (reply, done) = channel();
        match order {
            Order::EndPods => self.tell(ClaimsMessage::EndPods(reply)),
            Order::WatchBackup => {
                self.keepers.wake((VolumeKind::Storage, Name::Backup));
                return Ok(());
            }
            Order::MendCopy => drop(self.replica.send(ReplicaMessage::Mend(reply))),
            Order::TrustCopy => drop(self.replica.send(ReplicaMessage::Trust(reply))),
        }
        // Pacemaker's stop has its own limit for the pods, which is shorter.
        let deadline = Instant::now() + self.storage.stop_timeout + ORDER_TIMEOUT;
        while Instant::now() < deadline {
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
        Err("the agent is still busy with the storage: see `two-node-ha plan`".into())
    }
}
