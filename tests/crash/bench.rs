//! Two nodes on the bench: their disks below a scratch directory, the volume, which is mounted on one of them at a
//! time, and the services that run on them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::Duration;

use two_node_ha_agent::act::Actor;
use two_node_ha_agent::daemon::shared::Shared;
use two_node_ha_agent::daemon::worker::{Job, Jobs, Worker};
use two_node_ha_agent::daemon::{Daemon, Interfaces, Message};
use two_node_ha_agent::trust::CopyTrust;
use two_node_ha_command::Interrupt;
use two_node_ha_config::{Config, Distribution, Host, parse};
use two_node_ha_disk::power;
use two_node_ha_dqlite::{BOOTSTRAP_ID, NodeInfo, Role, write_cluster, write_info};
use two_node_ha_host::store::journal_or_new;
use two_node_ha_node::Paths;
use two_node_ha_node::database::raft_directory;
use two_node_ha_planner::Database;

use super::outside::Outside;
use super::refuse::Refusing;
use super::{etcd, raft};

const TOML: &str = r#"
node = [{ name = "haone", address = "10.0.0.1" }, { name = "hatwo", address = "10.0.0.2" }]
volume.backing_file = "/opt/drbd0-backstore"
fencing.device = [{ node = "haone", agent = "fence_lab" }, { node = "hatwo", agent = "fence_lab" }]
agent.keep_backups = 2
"#;

pub const NAMES: [&str; 2] = ["haone", "hatwo"];
const IDS: [u64; 2] = [BOOTSTRAP_ID, 7_213_556_120_004_377_911];

/// The cluster's members, as `cluster.yaml` has them.
pub fn members(database: Database) -> [NodeInfo; 2] {
    let port = match database {
        Database::K8sd => 6400,
        Database::K8sDqlite => 9000,
        Database::Etcd => unreachable!("etcd has no cluster.yaml"),
    };
    [0, 1].map(|of| NodeInfo {
        id: IDS[of],
        address: format!("10.0.0.{}:{port}", of + 1),
        role: if of == 0 { Role::Voter } else { Role::Spare },
    })
}

/// A running service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Running {
    /// The directory that it has opened, by device and inode.
    pub opened: Option<(u64, u64)>,
    /// Whether it accepts writes.
    pub voter: bool,
}

pub struct Node {
    pub name: &'static str,
    pub config: Arc<Config>,
    pub paths: Paths,
    pub on: Cell<bool>,
    /// The running services, by name.
    pub running: RefCell<BTreeMap<String, Running>>,
    pub daemon: RefCell<Option<Daemon>>,
    /// The worker, which is borrowed while it runs a job, and its queue.
    pub worker: RefCell<Option<Worker>>,
    pub jobs: Rc<RefCell<VecDeque<Job>>>,
    /// The agent's clock. It advances to the next planned observation only if nothing happens before.
    pub clock: Rc<Cell<Duration>>,
    pub shared: RefCell<Option<Arc<Shared>>>,
    pub messages: RefCell<Option<Sender<Message>>>,
    /// Whether DRBD suspends writes until fence-peer answers, and whether it was disconnected (StandAlone).
    pub suspended: Cell<bool>,
    pub alone: Cell<bool>,
    /// The failover unit: the number of its hold, and its end of the connection.
    pub held: RefCell<Option<(u64, UnixStream)>>,
}

pub struct Bench {
    pub nodes: [Node; 2],
    pub volume_on: Cell<Option<usize>>,
    /// Acknowledged writes.
    pub acknowledged: RefCell<BTreeMap<Database, u64>>,
    /// How often k8s-dqlite was asked to stop while it was the voter.
    pub handovers: Cell<u64>,
    /// Whether Pacemaker waits between the mount and the start of the failover unit.
    pub slow: Cell<bool>,
    /// Whether the gates let every service start. The bench must then notice what they prevent.
    pub gates_open: Cell<bool>,
    /// Whether an agent that pins the volume is not killed for it, and wakes.
    pub pins_fail: Cell<bool>,
    /// The file systems that accept no changes.
    pub refusing: RefCell<Option<Rc<Refusing>>>,
    pub dir: PathBuf,
}

/// Queues the jobs. The bench runs them one after the other on its own thread, so that every run is the same. The
/// agent's loop is free meanwhile, as it is beside the real worker.
struct Inline(Rc<RefCell<VecDeque<Job>>>);

impl Jobs for Inline {
    fn add(&mut self, job: Job) {
        self.0.borrow_mut().push_back(job);
    }
}

/// A bench that is taken apart on drop. Its parts refer to each other, and would stay otherwise.
pub struct BenchGuard {
    bench: Rc<Bench>,
    _dir: tempfile::TempDir,
}

impl std::ops::Deref for BenchGuard {
    type Target = Rc<Bench>;

    fn deref(&self) -> &Rc<Bench> {
        &self.bench
    }
}

impl Drop for BenchGuard {
    fn drop(&mut self) {
        for node in &self.bench.nodes {
            // The agent is still borrowed if a test has failed.
            if let Ok(mut daemon) = node.daemon.try_borrow_mut() {
                *daemon = None;
            }
            if let Ok(mut worker) = node.worker.try_borrow_mut() {
                *worker = None;
            }
        }
    }
}

impl Bench {
    /// Two members of a running cluster before the initial set-up, haone the voter.
    pub fn before_setup(distribution: &Distribution) -> BenchGuard {
        // The disks are in memory if possible, because thousands of lives are played here.
        let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
        let dir = dir.unwrap();
        let node =
            |index: usize| Node::new(&dir.path().join(NAMES[index]), NAMES[index], distribution);
        let bench = Rc::new(Self {
            nodes: [node(0), node(1)],
            volume_on: Cell::new(None),
            acknowledged: RefCell::default(),
            handovers: Cell::new(0),
            slow: Cell::new(false),
            gates_open: Cell::new(false),
            pins_fail: Cell::new(false),
            refusing: RefCell::default(),
            dir: dir.path().to_path_buf(),
        });
        fs::create_dir(bench.volume()).unwrap();
        for (index, node) in bench.nodes.iter().enumerate() {
            node.found(index);
            node.on.set(true);
        }
        BenchGuard { bench, _dir: dir }
    }

    /// The volume's files while it is not mounted.
    pub fn volume(&self) -> PathBuf {
        self.dir.join("volume")
    }

    /// Whether a node runs. Its power may just have been cut.
    pub fn alive(&self, index: usize) -> bool {
        self.nodes[index].on.get() && power::off().is_none_or(|(hit, _)| hit != index)
    }

    pub fn other(index: usize) -> usize {
        1 - index
    }

    /// The node gets power: nothing runs, nothing is mounted, and `/run` is empty. Then the agent starts.
    pub fn boot(self: &Rc<Self>, index: usize) {
        let node = &self.nodes[index];
        node.running.borrow_mut().clear();
        let run = node.paths.run();
        let _ = fs::remove_dir_all(&run);
        fs::create_dir_all(&run).unwrap();
        let holding = node.paths.holding_socket();
        fs::create_dir_all(holding.parent().unwrap()).unwrap();
        fs::write(holding, "").unwrap();
        node.on.set(true);
        self.start_agent(index);
    }

    /// The agent starts, as after a restart of its unit.
    pub fn start_agent(self: &Rc<Self>, index: usize) {
        let node = &self.nodes[index];
        let (sender, messages) = channel();
        let shared = Arc::new(Shared::new(
            Arc::clone(&node.config),
            node.paths.clone(),
            node.config.this_node().unwrap().clone(),
            sender.clone(),
        ));
        let outside = || Box::new(Outside::new(self, index));
        let interrupt = Interrupt::default();
        let made = power::as_node(index, || {
            two_node_ha_disk::private_directory(&node.paths.state())?;
            Ok::<_, std::io::Error>(())
        });
        let Ok(()) = made else { return };
        let actor = Actor {
            config: Arc::clone(&node.config),
            paths: node.paths.clone(),
            node: node.config.this_node().unwrap().clone(),
            peer: node.config.peer_node().unwrap().clone(),
            systemd: outside(),
            runner: outside(),
            client: outside(),
            interrupt: interrupt.clone(),
            datastore: outside(),
            journal: journal_or_new(&node.paths.journal(), node.name).unwrap(),
        };
        let clock = Rc::clone(&node.clock);
        let clock = Box::new(move || clock.get());
        let interfaces = Interfaces {
            questions: outside(),
            jobs: Box::new(Inline(Rc::clone(&node.jobs))),
            ports: outside(),
            interrupt,
            clock,
        };
        node.jobs.borrow_mut().clear();
        let config = Arc::clone(&node.config);
        let daemon = Daemon::new(config, Arc::clone(&shared), interfaces, messages).unwrap();
        *node.daemon.borrow_mut() = Some(daemon);
        let trust = CopyTrust::read(&node.paths).unwrap();
        *node.worker.borrow_mut() = Some(Worker::new(actor, trust, Arc::clone(&shared)));
        *node.shared.borrow_mut() = Some(shared);
        *node.messages.borrow_mut() = Some(sender);
    }

    /// The node loses its power.
    pub fn power_off(&self, index: usize) {
        let node = &self.nodes[index];
        node.on.set(false);
        node.suspended.set(false);
        node.alone.set(false);
        node.running.borrow_mut().clear();
        *node.held.borrow_mut() = None;
        node.end_agent();
        *node.shared.borrow_mut() = None;
        *node.messages.borrow_mut() = None;
        if self.volume_on.get() == Some(index) {
            self.unmount(index);
        }
    }

    pub fn mount(&self, index: usize) {
        assert_eq!(self.volume_on.get(), None);
        let node = &self.nodes[index];
        let point = node.paths.mount_point(&node.config);
        // A rename replaces only an empty directory, so that no file is hidden.
        fs::rename(self.volume(), &point).unwrap();
        self.volume_on.set(Some(index));
        node.note_mounts(true);
    }

    pub fn unmount(&self, index: usize) {
        assert_eq!(self.volume_on.get(), Some(index));
        let node = &self.nodes[index];
        assert!(
            node.running.borrow().values().all(|r| r.opened.is_none()),
            "I1: a database runs on {} while the volume is unmounted",
            node.name
        );
        let point = node.paths.mount_point(&node.config);
        fs::rename(&point, self.volume()).unwrap();
        fs::create_dir(&point).unwrap();
        self.volume_on.set(None);
        node.note_mounts(false);
    }

    /// An administrator types `kill`. This node's k8s-dqlite, the voter, hands its role over to the other node's, and
    /// systemd starts it again, as a spare on the volume.
    pub fn hand_over(&self, index: usize) {
        let database = Database::K8sDqlite;
        let [from, to] = [index, Self::other(index)];
        let raft = |of: usize| raft_directory(database, &self.nodes[of].state(database));
        let ids = [IDS[from], IDS[to]];
        raft::hand_over(&raft(from), &raft(to), &members(database), ids);
        for (of, voter) in [(from, false), (to, true)] {
            let mut running = self.nodes[of].running.borrow_mut();
            running.get_mut(database.name()).unwrap().voter = voter;
        }
        self.handovers.set(self.handovers.get() + 1);
    }

    /// Every service that accepts writes accepts one more.
    pub fn write(&self) {
        etcd::write(self);
        for (index, node) in self.nodes.iter().enumerate() {
            if !self.alive(index) {
                continue;
            }
            for database in Database::DQLITE {
                let running = node.running.borrow().get(database.name()).cloned();
                let Some(Running {
                    opened,
                    voter: true,
                }) = running
                else {
                    continue;
                };
                let state = node.state(database);
                assert_eq!(
                    node.inode(database),
                    opened,
                    "I1: the directory of a running {database} on {} was exchanged",
                    node.name
                );
                if self.takes_changes(index, &state).is_err() {
                    // The service gets an error, and acknowledges nothing.
                    continue;
                }
                let mut acknowledged = self.acknowledged.borrow_mut();
                let number = acknowledged.entry(database).or_default();
                *number += 1;
                raft::append(&raft_directory(database, &state), *number);
            }
        }
    }

    pub fn acknowledged(&self, database: Database) -> u64 {
        self.acknowledged
            .borrow()
            .get(&database)
            .copied()
            .unwrap_or(0)
    }
}

impl Node {
    fn new(root: &Path, name: &'static str, distribution: &Distribution) -> Self {
        let text = format!("{TOML}k8s.{}", distribution.setting().1);
        let mut config = parse(&text, "test.toml", Host::Node(name)).unwrap();
        // The bench answers at once or never.
        config.k8s.ready_timeout = Duration::ZERO;
        Self {
            name,
            config: Arc::new(config),
            paths: Paths::rooted(root.to_path_buf()),
            on: Cell::new(false),
            running: RefCell::default(),
            daemon: RefCell::default(),
            worker: RefCell::default(),
            jobs: Rc::default(),
            clock: Rc::default(),
            shared: RefCell::default(),
            messages: RefCell::default(),
            suspended: Cell::new(false),
            alone: Cell::new(false),
            held: RefCell::default(),
        }
    }

    /// The agent's process ends.
    pub fn end_agent(&self) {
        *self.daemon.borrow_mut() = None;
        *self.worker.borrow_mut() = None;
        self.jobs.borrow_mut().clear();
    }

    /// Whether the agent is in the middle of a job.
    pub fn is_working(&self) -> bool {
        self.worker.try_borrow_mut().is_err()
    }

    pub fn state(&self, database: Database) -> PathBuf {
        self.paths.state_directory(&self.config, database)
    }

    /// The directory to which the link of a database leads, by device and inode.
    pub fn inode(&self, database: Database) -> Option<(u64, u64)> {
        let meta = fs::metadata(self.state(database)).ok()?;
        Some((meta.dev(), meta.ino()))
    }

    pub fn note_mounts(&self, volume: bool) {
        let list = self.paths.at(Path::new("/proc/self/mountinfo"));
        fs::create_dir_all(list.parent().unwrap()).unwrap();
        let line = "40 21 147:0 / /mnt/drbd0 rw,relatime - ext4 /dev/drbd0 rw\n";
        fs::write(list, if volume { line } else { "" }).unwrap();
    }

    /// Makes the node a member of a cluster without this project: with real directories and running services.
    fn found(&self, index: usize) {
        self.note_mounts(false);
        for path in ["/mnt", "/run/two-node-ha", "/var/lib"] {
            fs::create_dir_all(self.paths.at(Path::new(path))).unwrap();
        }
        if self.config.k8s.datastore() == Database::Etcd {
            etcd::found(self);
        }
        let distribution = self.config.k8s.distribution;
        if distribution.is_microk8s() {
            let data = self.paths.at(&self.config.k8s.data());
            for directory in ["common", "1"] {
                fs::create_dir_all(data.join(directory)).unwrap();
            }
            std::os::unix::fs::symlink("1", data.join("current")).unwrap();
        }
        for database in self.config.k8s.dqlite_databases() {
            let state = self.state(database);
            let raft = raft_directory(database, &state);
            fs::create_dir_all(&raft).unwrap();
            let members = members(database);
            write_info(&raft, &members[index]).unwrap();
            write_cluster(&raft, &members).unwrap();
            for name in ["cluster.crt", "cluster.key"] {
                fs::write(state.join(name), "the cluster's").unwrap();
            }
            if index == 0 {
                // The founding is one entry.
                raft::found(&raft, &members);
                raft::start(&raft);
            }
        }
        if distribution.manager.is_some() {
            self.found_k8sd(index);
        }
        for service in &self.config.k8s.services {
            let service = service.trim_start_matches("daemon-");
            let database = Database::ALL.into_iter().find(|d| d.name() == service);
            let running = Running {
                opened: database.and_then(|d| self.inode(d)),
                voter: database.is_some() && index == 0,
            };
            self.running.borrow_mut().insert(service.into(), running);
        }
    }

    fn found_k8sd(&self, index: usize) {
        let k8sd = self.state(Database::K8sd);
        for name in ["server.crt", "server.key"] {
            fs::write(k8sd.join(name), format!("{}\n", self.name)).unwrap();
        }
        let address = &members(Database::K8sd)[index].address;
        let daemon = format!("name: {}\naddress: {address}\nservers: {{}}\n", self.name);
        fs::write(k8sd.join("daemon.yaml"), daemon).unwrap();
        fs::create_dir(k8sd.join("truststore")).unwrap();
        for name in NAMES {
            fs::write(k8sd.join("truststore").join(format!("{name}.yaml")), "x\n").unwrap();
        }
    }
}
