//! Executes the steps of a plan, on both nodes in parallel where they are independent.

use std::time::Duration;

use super::plan::{InitStep, Plan};
use crate::tasks::{Answer, Content, Nodes, Task};
use crate::witness::host::WitnessHost;

/// How long DRBD may take to find the other node.
const CONNECT: Duration = Duration::from_secs(60);
/// How long Pacemaker may take to have both nodes online.
const JOIN: Duration = Duration::from_secs(300);

impl Nodes<'_> {
    /// Runs the plan's steps, and reports progress through `say`. After a failure, planning again yields the remaining
    /// steps.
    pub fn carry_out(
        &self,
        plan: &Plan,
        witness: Option<&WitnessHost<'_>>,
        say: &mut dyn FnMut(&str),
    ) -> Result<(), String> {
        for (number, (step, words)) in plan.steps.iter().enumerate() {
            say(&format!(
                "[{}/{}] {}",
                number + 1,
                plan.steps.len(),
                words.join("; ")
            ));
            match step {
                InitStep::Witness => witness.iter().try_for_each(|host| host.admit(self))?,
                InitStep::Secret => self.share_secret(plan.secret)?,
                InitStep::Adjust => self.adjust()?,
                InitStep::Files => self.both(|_| Task::Files).map(drop)?,
                InitStep::Key => self.share_key(plan.key)?,
                InitStep::ExchangeKeys => self.exchange_keys()?,
                InitStep::Encrypt => self.with_encryption(|pair| pair.begin().map(drop))?,
                InitStep::Volume => self.volume(plan, say)?,
                InitStep::Start => {
                    let cluster = plan.cluster;
                    self.both(|_| Task::Start { cluster })?;
                    self.wait_until_joined(plan.voter, JOIN)?;
                }
                InitStep::Resources => self.command(plan.voter, &["apply", "--yes"])?,
            }
        }
        Ok(())
    }

    fn volume(&self, plan: &Plan, say: &mut dyn FnMut(&str)) -> Result<(), String> {
        let below = self.both(|which| Task::Backing {
            overwrite: plan.overwrite[which],
        })?;
        for which in (0..2).filter(|which| plan.wipe[*which]) {
            self.ask(which, &Task::Wipe)?;
        }
        let empty = |answer: &Answer| {
            matches!(answer, Answer::Backing(backing) if backing.content == Content::Zero
                && backing.drbd.as_ref().is_some_and(|drbd| drbd.just_created))
        };
        let nothing_to_copy = below.iter().all(empty);
        self.both(|_| Task::Up)?;
        self.wait_until_connected(plan.voter, CONNECT, say)?;
        self.ask(plan.voter, &Task::Equal { nothing_to_copy })?;
        self.ask(plan.voter, &Task::FileSystem)?;
        self.wait_until_equal(plan.voter, say)?;
        // Take DRBD down on one node at a time: if both disconnect at once, each rejects the other's state change.
        self.ask(1 - plan.voter, &Task::Down)?;
        self.ask(plan.voter, &Task::Down).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Mutex, MutexGuard};

    use two_node_ha_config::{Config, Host, parse};
    use two_node_ha_copies::Generation;
    use two_node_ha_peer::keys::KeyExchange;
    use two_node_ha_sample::FENCED;

    use super::super::plan;
    use two_node_ha_planner::encryption::{self, Link, Offer, Request};

    use super::*;
    use crate::tasks::{BackingDevice, Cluster, Configuration, NodeInterface, NodeState, fresh};

    /// Two nodes on which every task works at once, until the power fails.
    #[derive(Default)]
    struct World {
        nodes: [Node; 2],
        /// So many effects happen before it does.
        left: Option<usize>,
        effects: usize,
    }

    #[derive(Default, Clone)]
    struct Node {
        files: bool,
        secret: Option<String>,
        asks: bool,
        key: Option<Vec<u8>>,
        knows: bool,
        encrypts: bool,
        backing: Option<BackingDevice>,
        up: bool,
        started: bool,
        /// After its start, the peer looks so many times before it sees this node online.
        joining: usize,
        loaded: bool,
        formatted: usize,
    }

    struct Side<'a>(usize, &'a Mutex<World>);

    impl Side<'_> {
        fn world(&self) -> MutexGuard<'_, World> {
            self.1
                .lock()
                .unwrap_or_else(std::sync::PoisonError::into_inner)
        }
    }

    fn created(current: &str) -> BackingDevice {
        BackingDevice {
            size: 1 << 30,
            drbd: Some(Generation {
                drbd: "8.4".into(),
                current: current.into(),
                others: Vec::new(),
                device: "0".into(),
                consistent: current != "4",
                up_to_date: current != "4",
                just_created: current == "4",
            }),
            content: Content::Zero,
        }
    }

    impl World {
        /// Something is about to change on a disk: here the power may fail.
        fn effect(&mut self) -> Result<(), String> {
            if self.left == Some(0) {
                return Err("the power failed".into());
            }
            self.left = self.left.map(|left| left - 1);
            self.effects += 1;
            Ok(())
        }

        /// What a power cut leaves.
        fn back(&mut self) {
            self.left = None;
            for node in &mut self.nodes {
                node.up = false;
            }
        }
    }

    impl NodeInterface for Side<'_> {
        fn ask(&self, task: &Task) -> Result<Answer, String> {
            if let Task::Command(_) = task {
                return self.resources().map(|()| Answer::Done);
            }
            let mut world = self.world();
            let (me, other) = (self.0, 1 - self.0);
            if !matches!(task, Task::Look | Task::Replication | Task::Export) {
                world.effect()?;
            }
            let both_up = world.nodes.iter().all(|node| node.up);
            match task {
                Task::Look => {
                    let peer = &mut world.nodes[other];
                    let has_joined = peer.started && peer.joining == 0;
                    peer.joining = peer.joining.saturating_sub(1);
                    let node = &world.nodes[me];
                    return Ok(Answer::State(Box::new(NodeState {
                        node: ["alpha", "beta"][me].into(),
                        lacks: Vec::new(),
                        configuration: match node.files {
                            true => Configuration::Same,
                            false => Configuration::Missing,
                        },
                        files: Vec::new(),
                        voter: Some(me == 1),
                        moved: node.loaded,
                        cluster: match node.loaded {
                            true => Cluster::Loaded,
                            false if has_joined && node.started => Cluster::Joined,
                            false => Cluster::Apart,
                        },
                        backing: node.backing.clone(),
                        free: 1 << 40,
                        key: node.key.as_ref().map(|key| format!("{key:?}")),
                        secret: node.secret.clone(),
                        asks: node.asks,
                        ..fresh("", false)
                    })));
                }
                Task::Secret(secret) => {
                    let own = &mut world.nodes[me].secret;
                    let secret = secret.clone().or(own.clone()).unwrap_or(format!("of {me}"));
                    *own = Some(secret.clone());
                    return Ok(Answer::Secret(secret));
                }
                Task::Adjust => {
                    assert!(
                        world.nodes[other].secret.is_some(),
                        "{other} would be shut out"
                    );
                    assert_eq!(world.nodes[0].secret, world.nodes[1].secret);
                    world.nodes[me].asks = true;
                }
                Task::Files => {
                    assert!(world.nodes[me].secret.is_some(), "DRBD's file has it");
                    (world.nodes[me].files, world.nodes[me].asks) = (true, true);
                }
                Task::Key(key) => {
                    let own = &mut world.nodes[me].key;
                    let key = key.clone().or(own.clone()).unwrap_or(vec![me as u8]);
                    *own = Some(key.clone());
                    return Ok(Answer::Key(key));
                }
                Task::Export => {
                    return Ok(Answer::Bundle(Box::new(KeyExchange {
                        format: 1,
                        node: ["alpha", "beta"][me].into(),
                        public_key: String::new(),
                        host_keys: Vec::new(),
                    })));
                }
                Task::Import(bundle) => {
                    assert_eq!(bundle.node, ["alpha", "beta"][other]);
                    world.nodes[me].knows = true;
                }
                Task::Backing { overwrite } => {
                    assert!(!overwrite && world.nodes[me].files);
                    let backing = world.nodes[me].backing.get_or_insert(created("4"));
                    return Ok(Answer::Backing(backing.clone()));
                }
                Task::Encryption(request) => {
                    world.nodes[me].encrypts = true;
                    let link = Link {
                        own: [0; 4].into(),
                        peer: [0; 4].into(),
                    };
                    return Ok(Answer::Encryption(match request {
                        Request::Meet(_) => {
                            encryption::Answer::Offer(Offer::of_older_version(link))
                        }
                        _ => encryption::Answer::Done,
                    }));
                }
                Task::Up => {
                    assert!(world.nodes.iter().all(|node| node.encrypts));
                    world.nodes[me].up = true;
                }
                Task::Replication => {
                    let current = |node: &Node| node.backing.as_ref()?.drbd.clone();
                    let [one, two] = [0, 1].map(|which| current(&world.nodes[which]));
                    return Ok(Answer::Replication {
                        connected: both_up,
                        equal: both_up && one == two && one.is_some_and(|one| one.up_to_date),
                        lacks_disk: false,
                        done: None,
                        summary: String::new(),
                    });
                }
                Task::Equal { nothing_to_copy } => {
                    assert!(both_up);
                    let made = world.nodes[me].backing.clone().unwrap();
                    if made.drbd.unwrap().just_created {
                        assert!(nothing_to_copy, "both are empty");
                        for node in &mut world.nodes {
                            node.backing = Some(created("AB0"));
                        }
                    }
                }
                Task::FileSystem => {
                    let there = world.nodes[me].backing.clone().unwrap();
                    if there.content == Content::Zero {
                        world.nodes[me].formatted += 1;
                    }
                    for node in &mut world.nodes {
                        if let Some(backing) = &mut node.backing {
                            backing.content = Content::FileSystem("ext4".into());
                        }
                    }
                }
                Task::Down => world.nodes[me].up = false,
                Task::Start { cluster } => {
                    assert!(*cluster || world.nodes[me].started, "it was never formed");
                    world.nodes[me].joining = if *cluster { 3 } else { 0 };
                    assert!(!both_up, "the volume is Pacemaker's");
                    world.nodes[me].started = true;
                }
                other => panic!("{other:?} is no task of init"),
            }
            Ok(Answer::Done)
        }
    }

    impl Side<'_> {
        fn resources(&self) -> Result<(), String> {
            let mut world = self.world();
            world.effect()?;
            assert!(
                world
                    .nodes
                    .iter()
                    .all(|node| node.started && node.knows && !node.up)
            );
            assert_eq!(world.nodes[0].joining, 0, "the spare is not online yet");
            assert_eq!(world.nodes[0].key, world.nodes[1].key);
            assert_eq!(world.nodes[0].secret, world.nodes[1].secret);
            for node in &mut world.nodes {
                node.loaded = true;
            }
            Ok(())
        }
    }

    /// One `init`, from the look to its end. Whether there was anything to do.
    fn init(world: &Mutex<World>, config: &Config) -> Result<bool, String> {
        let sides = [Side(0, world), Side(1, world)];
        let look = |side: &Side<'_>| match side.ask(&Task::Look) {
            Ok(Answer::State(standing)) => *standing,
            other => panic!("{other:?}"),
        };
        let seen = sides.each_ref().map(look);
        let Some(plan) = plan([&seen[0], &seen[1]], config, &[], true)? else {
            return Ok(false);
        };
        let nodes = Nodes {
            names: ["alpha", "beta"],
            interfaces: [&sides[0], &sides[1]],
            pause: Duration::ZERO,
            volume: two_node_ha_config::VolumeKind::Datastore,
        };
        nodes.carry_out(&plan, None, &mut |_| {}).map(|()| true)
    }

    #[test]
    fn init_resumes_to_the_same_result_after_any_power_cut() {
        let config = parse(FENCED, "sample", Host::Node("alpha")).unwrap();
        let whole = Mutex::new(World::default());
        assert_eq!(init(&whole, &config), Ok(true));
        let effects = whole.into_inner().unwrap().effects;
        assert!(effects > 12, "{effects}");
        for cut in 0..effects {
            let world = Mutex::new(World {
                left: Some(cut),
                ..World::default()
            });
            let why = init(&world, &config).unwrap_err();
            assert!(why.contains("the power failed"), "{cut}: {why}");
            world.lock().unwrap().back();
            assert_eq!(init(&world, &config), Ok(true), "{cut}");
            assert_eq!(init(&world, &config), Ok(false), "{cut}");
            let formatted = world.into_inner().unwrap().nodes.map(|node| node.formatted);
            assert_eq!(formatted, [0, 1], "{cut}: once, and on the voter");
        }
    }

    #[test]
    fn a_cluster_of_before_gets_its_secret_wherever_the_power_fails_meanwhile() {
        let config = parse(FENCED, "sample", Host::Node("alpha")).unwrap();
        let before = |left| {
            let node = Node {
                loaded: true,
                ..Node::default()
            };
            Mutex::new(World {
                nodes: [node.clone(), node],
                left,
                effects: 0,
            })
        };
        for cut in 0..6 {
            let world = before(Some(cut));
            init(&world, &config).unwrap_err();
            world.lock().unwrap().back();
            while init(&world, &config).unwrap() {}
            let nodes = world.into_inner().unwrap().nodes;
            assert!(nodes.iter().all(|node| node.asks), "{cut}");
        }
        assert_eq!(init(&before(Some(6)), &config), Ok(true));
    }
}
