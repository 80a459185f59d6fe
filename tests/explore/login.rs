//! ssh and the workers. The tasks are the real ones, but for those that need k8sd or this machine's interfaces.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::time::Duration;

use two_node_ha_command::scripted::Scripted;
use two_node_ha_command::{Call, Runner as _};
use two_node_ha_config::{Host, parse};
use two_node_ha_host::lock::Lock;
use two_node_ha_network::encryption::Request;
use two_node_ha_node::Paths;
use two_node_ha_procedures::pair;
use two_node_ha_procedures::pair::{Channel, Remote, Transport};
use two_node_ha_procedures::tasks::relocation::Relocation;
use two_node_ha_procedures::tasks::{Answer, Ask, Cluster, NodeState, Task, answer};

use super::witness;
use super::world::{On, STRANGER, Trouble, World};

struct Worker {
    on: On,
    answers: RefCell<VecDeque<Result<Answer, String>>>,
    is_remote: bool,
    _lock: Option<Lock>,
}

impl On {
    fn lock_for_worker(&self, is_remote: bool) -> Result<Box<dyn Channel>, String> {
        let lock = pair::lock(&self.world().machines[self.node].paths)?;
        Ok(Box::new(Worker {
            on: self.clone(),
            answers: RefCell::default(),
            is_remote,
            _lock: lock,
        }))
    }
}

impl Transport for On {
    fn start_worker(&self) -> Result<Box<dyn Channel>, String> {
        self.lock_for_worker(false)
    }

    fn log_in(&self, to: &str, _: &Paths) -> Result<Box<dyn Remote>, String> {
        if to == witness::ADDRESS {
            if self.world().has(Trouble::NoWitness) {
                return Err("no route to host".into());
            }
            return Ok(Box::new(witness::Login));
        }
        let remote = self.remote();
        if !self.world().machines[remote.node].is_on {
            return Err("no route to host".into());
        }
        Ok(Box::new(remote))
    }
}

impl Remote for On {
    fn host(&self) -> &str {
        self.world().machines[self.node].name
    }

    fn call(&self, words: &[&str], deadline: Duration) -> Call {
        Call::new("ssh", deadline).args(words)
    }

    fn start_worker(&self) -> Result<Box<dyn Channel>, String> {
        self.lock_for_worker(true)
    }
}

impl Channel for Worker {
    fn send(&self, ask: &Ask) -> Result<(), String> {
        let is_older = self.is_remote && self.on.world().has(Trouble::OlderPeer);
        let mut answer = match ask.task {
            Task::Run { .. } | Task::Command(_) => self.on.take(ask),
            _ if is_older => Err("install the same on both".into()),
            _ => self.on.take(ask),
        };
        let repeats = self.on.world().repeats_tasks;
        if repeats && answer.is_ok() && changes(&ask.task) {
            let before = self.on.world().changes;
            answer = self.on.take(ask);
            self.on.world().changes = before;
        }
        self.answers.borrow_mut().push_back(answer);
        Ok(())
    }

    fn receive(&self, _: Duration) -> Result<Answer, String> {
        self.answers.borrow_mut().pop_front().unwrap()
    }
}

/// A program counts its own change.
fn changes(task: &Task) -> bool {
    !matches!(
        task,
        Task::Run { .. }
            | Task::Look
            | Task::ReachWitness
            | Task::Replication
            | Task::HasDatabases
            | Task::OwnSettings
            | Task::LackingAddresses(_)
            | Task::LackingFiles(_)
            | Task::Relocate(Relocation::Look { .. })
            | Task::Encryption(
                Request::PrepareProbe { .. } | Request::Knock { .. } | Request::AskArrival(_)
            )
    )
}

impl On {
    fn take(&self, ask: &Ask) -> Result<Answer, String> {
        let (node, name) = (self.node, self.host());
        let paths = self.world().machines[node].paths.clone();
        if changes(&ask.task) {
            self.change(|_| {})?;
        }
        let answered = match &ask.task {
            Task::Look => {
                let listed = self.run(&Call::new("snap", Duration::MAX).args(["list", "k8s"]));
                let listed = listed.map(|output| output.stdout).unwrap_or_default();
                let runner = Scripted::new().answer("snap list", 0, listed).absent("");
                let Answer::State(state) = answer(ask, name, &paths, &runner)? else {
                    panic!("no state")
                };
                return Ok(Answer::State(self.world().completed(node, *state).into()));
            }
            Task::Command(words) if words[0] == "apply" => {
                self.world().loaded = true;
                Answer::Done
            }
            Task::Command(words) => (self.typed)(self, &words.join(" ")).map(|()| Answer::Done)?,
            Task::LackingAddresses(_) => Answer::Lacking(Vec::new()),
            Task::ReachWitness => Answer::Done,
            Task::JoinToken => Answer::Text("token".into()),
            Task::RemovePeer => self.world().remove_peer(node)?,
            Task::Join { .. } => {
                let config = parse(&ask.toml, "", Host::Any).unwrap();
                self.world().machines[node].member = Some(config.nodes[node].address);
                Answer::Done
            }
            task if task.runs_to_its_end() => {
                let left = self.world().left.take();
                let answered = answer(ask, name, &paths, self);
                self.world().left = left;
                answered?
            }
            _ => answer(ask, name, &paths, self)?,
        };
        self.world().advance();
        Ok(answered)
    }
}

impl World {
    /// Adds what a node finds out from its programs and from dqlite's files.
    fn completed(&self, node: usize, state: NodeState) -> NodeState {
        let m = &self.machines[node];
        let mut members: Vec<_> = self.machines[..2].iter().filter_map(|m| m.member).collect();
        members.extend(
            self.has(Trouble::ThirdNode)
                .then_some(std::net::IpAddr::from([10, 0, 0, 3])),
        );
        NodeState {
            lacks: Vec::new(),
            missing_addresses: Vec::new(),
            reloads_key: true,
            voter: (!state.moved && m.member.is_some())
                .then(|| m.plain_data(&self.config).is_some()),
            cluster: match self.machines[..2].iter().all(|m| m.pacemaker) {
                true if self.loaded => Cluster::Loaded,
                true => Cluster::Joined,
                false => Cluster::Apart,
            },
            member: m.member.is_some(),
            member_address: m.member,
            members,
            cluster_certificate: Some((node == STRANGER).to_string()),
            ..state
        }
    }

    fn remove_peer(&mut self, node: usize) -> Result<Answer, String> {
        if self.voter != Some(node) {
            return Err("it is not the voter".into());
        }
        let is_refused = self.machines[0].revision != self.machines[1].revision
            || self.has(Trouble::Upgrade)
            || self.machines[node]
                .at("/etc/kubernetes/pki/ca.crt")
                .exists();
        self.forbid(
            is_refused,
            "a node is removed, and k8sd will refuse the join",
        );
        self.machines[1 - node].member = None;
        Ok(Answer::Done)
    }
}
