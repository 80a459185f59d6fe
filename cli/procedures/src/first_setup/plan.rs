//! The plan of `init`, from the state of both nodes.

use std::path::Path;

use two_node_ha_config::{Backing, Config};
use two_node_ha_site::setup::rendered::secret;

use crate::tasks::{BackingDevice, Cluster, Configuration, Content, NodeState, Overwrite};

/// A step of the set-up. Each one covers both nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum InitStep {
    /// The certificate by which the witness knows the pair.
    Witness,
    /// The secret that the two DRBDs share.
    Secret,
    /// The configuration, and the files made from it.
    Files,
    /// Corosync's key.
    Key,
    /// The channel between the agents.
    ExchangeKeys,
    /// The keys and policies by which the kernel encrypts the replication.
    Encrypt,
    /// The backing files or devices, DRBD, and the file system.
    Volume,
    /// The cluster and the agents.
    Start,
    /// Pacemaker's resources, and with them the move of the databases.
    Resources,
    /// Makes the running DRBD require the shared secret.
    Adjust,
}

/// The steps of `init`, and on which node each begins.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// The index of the node with the voter of the databases: 0 is the node where `init` was typed.
    pub voter: usize,
    /// The index of the node whose Corosync key both get.
    pub key: usize,
    /// The index of the node whose secret for DRBD both get.
    pub secret: usize,
    /// Whether the backing file or device of each node is overwritten.
    pub overwrite: [bool; 2],
    /// Whether each node's copy of the volume has older databases, and is emptied.
    pub wipe: [bool; 2],
    /// Whether Corosync and Pacemaker need a restart: the cluster is not formed yet, or its files or key will change.
    pub cluster: bool,
    /// The steps in their order, each in words.
    pub steps: Vec<(InitStep, Vec<String>)>,
}

impl Plan {
    /// Whether both nodes are already set up, so that the plan only adds DRBD's secret.
    pub fn is_set_up(&self) -> bool {
        self.steps.iter().any(|(step, _)| *step == InitStep::Adjust)
    }
}

/// Plans for two nodes that are not set up.
pub fn plan(
    nodes: [&NodeState; 2],
    config: &Config,
    typed: &[Overwrite],
    start: bool,
) -> Result<Plan, String> {
    let path = config.volume.backing.path();
    let allowed = |node: &NodeState| {
        let this = |typed: &Overwrite| typed.node == node.node && typed.path == path;
        typed.iter().any(this)
    };
    let mut refused = Vec::new();
    for node in nodes {
        refused.extend(
            node.lacks
                .iter()
                .map(|lack| format!("{}: {}", node.node, lack.words)),
        );
        refused.extend(in_the_way(node, config, path, allowed(node)));
    }
    let voter = voter(nodes, config).unwrap_or_else(|why| {
        refused.push(why);
        0
    });
    if nodes.iter().all(|node| node.key.is_some()) && nodes[0].key != nodes[1].key {
        refused.push(
            "each node has a key of its own for Corosync: remove /etc/corosync/authkey on the one that has \
             never been in a cluster"
                .into(),
        );
    }
    refused.extend(two_secrets(nodes, config));
    refused.extend(nodes[voter].require_two_members(config).err());
    if nodes[1].is_in_another_cluster_than(nodes[0]) {
        refused.push(format!(
            "{}: is in another Kubernetes cluster. Does --ssh lead to the right machine?",
            nodes[1].node
        ));
    }
    if !refused.is_empty() {
        return Err(refused.join("\n"));
    }
    let mut plan = Plan {
        voter,
        key: usize::from(nodes[0].key.is_none() && nodes[1].key.is_some()),
        secret: whose_secret(nodes),
        overwrite: nodes.map(|node| node.backing.as_ref().is_some_and(holds_data)),
        wipe: nodes.map(|node| node.leftover),
        cluster: nodes[0].key != nodes[1].key
            || nodes
                .iter()
                .any(|node| node.cluster != Cluster::Joined || !node.files.is_empty()),
        steps: Vec::new(),
    };
    plan.steps = steps(nodes, config, path, &plan, start);
    Ok(plan)
}

/// The index of the node whose secret both get.
pub(super) fn whose_secret(nodes: [&NodeState; 2]) -> usize {
    usize::from(nodes[0].secret.is_none() && nodes[1].secret.is_some())
}

/// Returns an error message if the nodes have different DRBD secrets.
pub(super) fn two_secrets(nodes: [&NodeState; 2], config: &Config) -> Option<String> {
    let all = nodes.iter().all(|node| node.secret.is_some());
    (all && nodes[0].secret != nodes[1].secret).then(|| {
        format!(
            "each node has a secret of its own for DRBD: remove {} on the one that DRBD does not run on, or on \
             either if it runs on both; init gives it the other's",
            secret::path(config).display()
        )
    })
}

/// The step that gives both nodes the same secret, if they do not have it.
pub(super) fn secret_step(nodes: [&NodeState; 2]) -> Option<(InitStep, Vec<String>)> {
    if nodes[0].secret.is_some() && nodes[0].secret == nodes[1].secret {
        return None;
    }
    let from = whose_secret(nodes);
    let words = match nodes[from].secret {
        Some(_) => format!(
            "give {} DRBD's secret of {}",
            nodes[1 - from].node,
            nodes[from].node
        ),
        None => "make a secret for DRBD, the same for both".to_owned(),
    };
    Some((InitStep::Secret, vec![words]))
}

/// Whether the device has data, and no metadata of DRBD.
fn holds_data(backing: &BackingDevice) -> bool {
    let data = matches!(backing.content, Content::Data(_) | Content::FileSystem(_));
    data && backing.drbd.is_none()
}

/// The obstacles on one node.
fn in_the_way(node: &NodeState, config: &Config, path: &Path, allowed: bool) -> Vec<String> {
    let mut all = Vec::new();
    let (name, shown) = (&node.node, path.display());
    if node.configuration == Configuration::Other {
        all.push(format!(
            "{name}: has a different /etc/two-node-ha.toml; remove it there, or copy it here, whichever is right"
        ));
    }
    match (&node.backing, &config.volume.backing) {
        (None, Backing::File { size, .. }) if node.free < *size => all.push(format!(
            "{name}: {} MiB are free for {shown}, which takes {}; make room, or set {}.size",
            node.free >> 20,
            size >> 20,
config.volume.kind().table()
        )),
        (None, Backing::Device(_)) => all.push(format!("{name}: there is no {shown}")),
        _ if node.leftover && !allowed => all.push(format!(
            "{name}: {shown} has the databases of an earlier set-up, or cannot be mounted. They would take the cluster \
             back to that day. To empty it, and go on with today's: --overwrite {name}:{shown}"
        )),
        (Some(backing), _) if holds_data(backing) && !allowed => {
            let (Content::FileSystem(what) | Content::Data(what)) = &backing.content else {
                return all;
            };
            all.push(format!(
                "{name}: {shown} holds {what}, which would be lost. If it is not needed: --overwrite {name}:{shown}"
            ));
        }
        _ => {}
    }
    all
}

fn voter(nodes: [&NodeState; 2], config: &Config) -> Result<usize, String> {
    let [here, there] = nodes;
    match (here.voter, there.voter) {
        (Some(true), Some(false)) => Ok(0),
        (Some(false), Some(true)) => Ok(1),
        (here_is, there_is) => {
            let says = |voter| match voter {
                Some(true) => "is the voter",
                Some(false) => "is not the voter",
                None => "cannot tell whether it is the voter",
            };
            Err(format!(
                "one node has to be the voter, and {} {}, {} {}. `{}` has to show \
                 two members; see two-node-ha(8), section FIRST START",
                here.node,
                says(here_is),
                there.node,
                says(there_is),
                config.k8s.distribution.members
            ))
        }
    }
}

/// Both copies are known to be the same, with a file system on them.
fn volume_is_made(nodes: [&NodeState; 2], voter: usize, config: &Config) -> bool {
    let generations = nodes.map(|node| node.backing.as_ref().and_then(|g| g.drbd.as_ref()));
    let [Some(one), Some(other)] = generations else {
        return false;
    };
    let current = |generation: &two_node_ha_copies::Generation| {
        generation.consistent && generation.up_to_date && !generation.just_created
    };
    // Ignore the lowest bit of the generation UUID, which only records whether the node was primary.
    let data = |text: &str| u64::from_str_radix(text, 16).map(|id| id >> 1);
    let content = nodes[voter]
        .backing
        .as_ref()
        .map(|backing| &backing.content);
    current(one)
        && current(other)
        && data(&one.current) == data(&other.current)
        && content == Some(&Content::FileSystem(config.volume.fstype.clone()))
}

fn steps(
    nodes: [&NodeState; 2],
    config: &Config,
    path: &Path,
    plan: &Plan,
    start: bool,
) -> Vec<(InitStep, Vec<String>)> {
    let mut steps = Vec::new();
    let name = |which: usize| nodes[which].node.as_str();
    let (voter, spare) = (name(plan.voter), name(1 - plan.voter));
    // The secret comes first: DRBD's file, which is written next, contains it.
    steps.extend(secret_step(nodes));
    let mut files = Vec::new();
    for node in nodes {
        let own = (node.configuration == Configuration::Missing)
            .then(|| two_node_ha_config::PATH.to_owned());
        let all: Vec<_> = own.iter().chain(&node.files).map(String::as_str).collect();
        if !all.is_empty() {
            files.push(format!("{}: write {}", node.node, all.join(", ")));
        }
    }
    if !files.is_empty() {
        steps.push((InitStep::Files, files));
    }
    if nodes[0].key.is_none() || nodes[0].key != nodes[1].key {
        let has = nodes[plan.key].key.is_some();
        let words = match has {
            true => format!(
                "give {} Corosync's key of {}",
                name(1 - plan.key),
                name(plan.key)
            ),
            false => "make a key for Corosync, the same for both".to_owned(),
        };
        steps.push((InitStep::Key, vec![words]));
    }
    let words = "let the two agents connect to each other, with ssh keys that allow nothing else";
    steps.push((InitStep::ExchangeKeys, vec![words.to_owned()]));
    if config.drbd.encrypt {
        let words = "encrypt the replication, with keys that change each day";
        steps.push((InitStep::Encrypt, vec![words.to_owned()]));
    }
    if plan.wipe.contains(&true) || !volume_is_made(nodes, plan.voter, config) {
        let mut words = Vec::new();
        for (node, overwrite) in nodes.iter().zip(plan.overwrite) {
            let (name, path) = (&node.node, path.display());
            words.extend(match (&node.backing, &config.volume.backing) {
                (None, Backing::File { size, .. }) => {
                    Some(format!("{name}: make {path}, {} MiB", size >> 20))
                }
                _ if overwrite || node.leftover => Some(format!("{name}: OVERWRITE {path}")),
                _ => None,
            });
        }
        words.push(format!(
            "make both copies of the volume the same, with an {} on it",
            config.volume.fstype
        ));
        steps.push((InitStep::Volume, words));
    }
    if start {
        let cluster = match plan.cluster {
            true => "Corosync, Pacemaker and ",
            false => "",
        };
        let words = format!("hold the snap's refreshes; start {cluster}the agents");
        steps.push((InitStep::Start, vec![words]));
        steps.push((
            InitStep::Resources,
            vec![format!(
                "give Pacemaker its resources: {voter}'s databases move onto the volume, and {spare} becomes the \
                 spare. The snap's services restart on both nodes, so Kubernetes' API is unavailable for about a minute plus the \
                 time to copy the databases. Pods keep running"
            )],
        ));
    }
    steps
}

#[cfg(test)]
pub(super) mod tests {
    use two_node_ha_config::{Host, parse};
    use two_node_ha_copies::Generation;
    use two_node_ha_sample::FENCED;

    use super::*;
    use crate::tasks::fresh;

    pub fn config() -> Config {
        parse(FENCED, "sample", Host::Node("alpha")).unwrap()
    }

    fn backing(content: Content, current: Option<&str>) -> Option<BackingDevice> {
        Some(BackingDevice {
            size: 1 << 30,
            drbd: current.map(|current| Generation {
                drbd: "8.4".into(),
                current: current.into(),
                others: Vec::new(),
                device: "0".into(),
                consistent: true,
                up_to_date: true,
                just_created: false,
            }),
            content,
        })
    }

    fn planned(one: &NodeState, two: &NodeState) -> Plan {
        plan([one, two], &config(), &[], true).unwrap()
    }

    fn kinds(plan: &Plan) -> Vec<InitStep> {
        plan.steps.iter().map(|(step, _)| *step).collect()
    }

    #[test]
    fn two_fresh_nodes_get_everything_and_the_voter_is_found_wherever_it_is_typed() {
        let (one, two) = (fresh("alpha", true), fresh("beta", false));
        let there = planned(&two, &one);
        assert_eq!((planned(&one, &two).voter, there.voter), (0, 1));
        use InitStep::{Encrypt, ExchangeKeys, Files, Key, Resources, Secret, Start, Volume};
        let all = [
            Secret,
            Files,
            Key,
            ExchangeKeys,
            Encrypt,
            Volume,
            Start,
            Resources,
        ];
        assert_eq!(kinds(&there), all);
        let last = &there.steps[7].1[0];
        assert!(
            last.contains("alpha's databases") && last.contains("beta becomes"),
            "{last}"
        );
        let ready = plan([&one, &two], &config(), &[], false).unwrap();
        assert_eq!(kinds(&ready), all[..6]);
    }

    #[test]
    fn finished_steps_are_not_repeated() {
        let mut nodes = [fresh("alpha", true), fresh("beta", false)];
        let file_system = || Content::FileSystem("ext4".into());
        for (node, current) in nodes.iter_mut().zip(["AB0", "AB1"]) {
            node.files.clear();
            node.key = Some("k".into());
            node.secret = Some("s".into());
            node.backing = backing(file_system(), Some(current));
        }
        let [one, two] = &nodes;
        let rest = [
            InitStep::ExchangeKeys,
            InitStep::Encrypt,
            InitStep::Start,
            InitStep::Resources,
        ];
        assert_eq!(kinds(&planned(one, two)), rest);
        assert!(planned(one, two).cluster);
        let joined = [one, two].map(|node| NodeState {
            cluster: Cluster::Joined,
            ..node.clone()
        });
        assert!(!planned(&joined[0], &joined[1]).cluster);
        // Of another generation: not the same data.
        let other = NodeState {
            backing: backing(file_system(), Some("CD0")),
            ..two.clone()
        };
        assert!(kinds(&planned(one, &other)).contains(&InitStep::Volume));
    }

    #[test]
    fn data_is_overwritten_only_where_its_node_and_path_were_typed() {
        let one = fresh("alpha", true);
        let two = NodeState {
            backing: backing(Content::Data("a partition table".into()), None),
            ..fresh("beta", false)
        };
        let with = |typed: &[&str]| {
            let typed: Vec<_> = typed.iter().map(|text| text.parse().unwrap()).collect();
            plan([&one, &two], &config(), &typed, true)
        };
        for wrong in [&[][..], &["alpha:/srv/drbd0"], &["beta:/srv/drbd"]] {
            let why = with(wrong).unwrap_err();
            assert!(why.contains("--overwrite beta:/srv/drbd0"), "{why}");
        }
        let plan = with(&["beta:/srv/drbd0"]).unwrap();
        assert_eq!(plan.overwrite, [false, true]);
        let said = plan.steps.iter().flat_map(|(_, words)| words);
        assert!(
            said.into_iter()
                .any(|words| words == "beta: OVERWRITE /srv/drbd0")
        );
        for wrong in ["beta", ":/dev/sdb", "beta:sdb"] {
            assert!(wrong.parse::<Overwrite>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn all_obstacles_are_reported_at_once() {
        let one = NodeState {
            lacks: vec![two_node_ha_health::doctor::Lack {
                check: "corosync".into(),
                words: "corosync is not installed: apt-get install corosync".into(),
            }],
            free: 1 << 20,
            key: Some("one".into()),
            secret: Some("one".into()),
            voter: None,
            ..fresh("alpha", true)
        };
        let two = NodeState {
            configuration: Configuration::Other,
            key: Some("two".into()),
            secret: Some("two".into()),
            ..fresh("beta", false)
        };
        let why = plan([&one, &two], &config(), &[], true).unwrap_err();
        for words in [
            "alpha: corosync is not installed",
            "alpha: 1 MiB are free for /srv/drbd0, which takes 2000",
            "beta: has a different /etc/two-node-ha.toml",
            "alpha cannot tell whether it is the voter, beta is not",
            "remove /etc/corosync/authkey",
            "remove /etc/two-node-ha.drbd-secret",
        ] {
            assert!(why.contains(words), "{words}: {why}");
        }
    }
}
