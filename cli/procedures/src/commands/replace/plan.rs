//! The plan of `replace`, from the state of both machines. Nothing is recorded: after an interruption the next plan has
//! the steps that are left.

use two_node_ha_config::{Config, PATH};
use two_node_ha_health::doctor::{DATASTORE, Lack, SNAP};
use two_node_ha_host::snap::installed::minor;
use two_node_ha_host::snap::membership;

use crate::joining::versions_fit;
use crate::tasks::{
    Candidate, Cluster, Configuration, Demands, NodeState, Overwrite, find_obstacle,
};

/// A step on the way to two nodes. "There" is the machine that becomes the spare.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Give the new machine the voter's revision of the snap.
    Version,
    /// Remove the old machine from Kubernetes.
    Leave,
    /// Give the new machine the configuration, and take away its own cluster.
    Files,
    /// Make an empty copy of the volume there.
    Volume { overwrite: bool },
    /// Make an empty copy of the storage there.
    Storage { overwrite: bool },
    /// Wait until DRBD has copied the storage.
    CopyStorage,
    /// Give the new machine Corosync's key. From then on it counts as one of the pair, so this follows `Volume`.
    Key,
    /// Exchange the agents' keys, and start the cluster there.
    Start,
    /// Wait until DRBD has copied the volume.
    Copy,
    /// Join the new machine to Kubernetes.
    Join,
}

/// What the plan is made from.
pub struct Seen<'a> {
    /// The version in the file of the snap, if one is named.
    pub offered: Option<&'a str>,
    /// The voter.
    pub here: &'a NodeState,
    pub there: &'a NodeState,
    /// Whether the voter's Pacemaker has a member with the other node's name.
    pub is_online: bool,
    /// Whether DRBD has both copies equal.
    pub is_copied: bool,
    pub volume: Demands,
}

/// The steps with their texts. The error lists every obstacle with its remedy.
pub fn plan(
    seen: &Seen<'_>,
    config: &Config,
    typed: &[Overwrite],
) -> Result<Vec<(Step, String)>, String> {
    let Seen { here, there, .. } = *seen;
    let (name, path) = (&there.node, config.volume.backing.path());
    let overwrite = typed
        .iter()
        .any(|one| one.node == *name && one.path == path);
    let is_ours = there.key.is_some() && there.key == here.key;
    let mut refused = machine_obstacles(seen, config, is_ours);
    refused.extend(disk_obstacle(seen, config, is_ours, overwrite));
    if !refused.is_empty() {
        return Err(refused.join("\n"));
    }
    let mut steps = Vec::new();
    if !there.member && !versions_fit(here, there, config) {
        let [from, to] = [there, here].map(|node| node.snap.as_deref().unwrap_or_default());
        let words = match seen.offered {
            Some(version) => format!("{name}: install the snap {version} from the file"),
            None => format!(
                "{name}: refresh the snap from {from} to {to}, as no other patch version may join"
            ),
        };
        steps.push((Step::Version, words));
    }
    if !there.member {
        steps.push((
            Step::Leave,
            format!(
                "remove the old {name} from Kubernetes, with the labels and taints of its Node"
            ),
        ));
    }
    // `remove` leaves the key, so that says nothing about the files.
    let lacks_files =
        !is_ours || there.configuration != Configuration::Same || !there.moved && !seen.is_online;
    if lacks_files {
        steps.push((
            Step::Files,
            format!(
                "{name}: stop Corosync and Pacemaker, and write {PATH} and the files made from it"
            ),
        ));
    }
    let has_copy = there.backing.as_ref().is_some_and(|one| one.drbd.is_some());
    if !has_copy || overwrite && !seen.is_copied {
        let verb = if overwrite { "OVERWRITE" } else { "prepare" };
        let words = format!(
            "{name}: {verb} {}, for its copy of the volume",
            path.display()
        );
        steps.push((Step::Volume { overwrite }, words));
    }
    if !is_ours {
        steps.push((
            Step::Key,
            format!("{name}: take Corosync's key of {}", here.node),
        ));
    }
    if lacks_files || !there.moved || there.cluster == Cluster::Apart {
        let words = format!(
            "{name}: exchange the agents' ssh keys; start Corosync, Pacemaker and the agent"
        );
        steps.push((Step::Start, words));
    }
    if !seen.is_copied || !steps.is_empty() {
        steps.push((
            Step::Copy,
            format!("put {name} into service, and copy the volume to it"),
        ));
    }
    if !there.member {
        let caveat = membership::of(config).caveat(config);
        let risk = caveat.map_or_else(String::new, |caveat| format!("; {caveat}"));
        steps.push((
            Step::Join,
            format!("{name}: join Kubernetes, and become the spare{risk}"),
        ));
    }
    Ok(steps)
}

/// Adds the steps for the storage. `seen` and `config` are about that.
pub fn add_storage(
    steps: &mut Vec<(Step, String)>,
    seen: &Seen<'_>,
    config: &Config,
    typed: &[Overwrite],
) -> Result<(), String> {
    let (there, path) = (seen.there, config.volume.backing.path());
    let name = &there.node;
    let overwrite = typed
        .iter()
        .any(|one| one.node == *name && one.path == path);
    if let Some(why) = disk_obstacle(
        seen,
        config,
        there.key.is_some() && there.key == seen.here.key,
        overwrite,
    ) {
        return Err(why);
    }
    let verb = if overwrite { "OVERWRITE" } else { "prepare" };
    let words = format!(
        "{name}: {verb} {}, for its copy of the storage",
        path.display()
    );
    let before = steps
        .iter()
        .take_while(|(step, _)| {
            matches!(
                step,
                Step::Version | Step::Leave | Step::Files | Step::Volume { .. }
            )
        })
        .count();
    steps.insert(before, (Step::Storage { overwrite }, words));
    steps.push((Step::CopyStorage, format!("copy the storage to {name}")));
    Ok(())
}

fn machine_obstacles(seen: &Seen<'_>, config: &Config, is_ours: bool) -> Vec<String> {
    let Seen { here, there, .. } = *seen;
    let (name, snap) = (&there.node, &config.k8s.snap);
    // The snap is checked below, and sets its datastore up when it joins.
    let is_early = |lack: &Lack| lack.check == SNAP || !there.member && lack.check == DATASTORE;
    let lacks = there.lacks.iter().filter(|lack| !is_early(lack));
    let mut all: Vec<_> = lacks.map(|lack| lack.words.clone()).collect();
    if here.restoring.is_some() {
        all.push(
            "would serve half a restore: finish that first; see two-node-ha-runbook(7), \"A restore has not finished\""
                .into(),
        );
    }
    // A machine that has the key is the new one, whose Pacemaker may still be starting.
    if seen.is_online && !there.moved && !is_ours {
        all.push(format!(
            "the old machine is still in the cluster: `two-node-ha maintenance on {name}`, and switch it off"
        ));
    }
    if there.moved && !is_ours {
        all.push(
            "is set up with other keys. If it is in no other pair: `two-node-ha rotate`".into(),
        );
    }
    if !there.moved && (there.voter == Some(true) || there.is_in_another_cluster_than(here)) {
        all.push(format!(
            "is in a Kubernetes cluster of its own. If that is not needed: `snap remove --purge {snap}`, and install it \
             again without forming a cluster"
        ));
    }
    if there.configuration == Configuration::Other {
        all.push(format!("has a different {PATH}; remove it there"));
    }
    for address in &there.missing_addresses {
        all.push(format!(
            "has not got the address {address}, which the configuration gives it"
        ));
    }
    if here.snap.is_none() {
        all.push(format!(
            "needs the same Kubernetes as {}, whose snapd does not answer: run this again once `snap list {snap}` works",
            here.node
        ));
    }
    let version = |node: &NodeState| node.snap.as_deref().and_then(minor);
    if let Some((own, offered)) = here
        .snap
        .as_deref()
        .zip(seen.offered)
        .filter(|_| !there.member)
    {
        if minor(own) != minor(offered) || !membership::of(config).accepts_versions(own, offered) {
            all.push(format!(
                "needs {own}, as {} has, and the file has {offered}: see two-node-ha-runbook(7), \"A node cannot leave or join Kubernetes\"",
                here.node
            ));
        }
    } else if let Some(wanted) = version(here).filter(|wanted| version(there) != Some(*wanted)) {
        let verb = there
            .snap
            .as_ref()
            .map_or("install --classic", |_| "refresh");
        all.push(format!(
            "needs Kubernetes 1.{wanted}, as {} has: `snap {verb} {snap} --channel={}`, or name its file by --file",
            here.node,
            config.k8s.distribution.channel(wanted)
        ));
    }
    all.iter().map(|what| format!("{name}: {what}")).collect()
}

fn disk_obstacle(
    seen: &Seen<'_>,
    config: &Config,
    is_ours: bool,
    overwrite: bool,
) -> Option<String> {
    let there = seen.there;
    let disk = Candidate {
        node: &there.node,
        found: there.backing.as_ref(),
        free: there.free,
        sector: there.sector,
    };
    let why = find_obstacle(&config.volume, disk, seen.volume, is_ours, overwrite)?;
    Some(format!("{}: {why}", there.node))
}

#[cfg(test)]
mod tests {
    use two_node_ha_copies::Generation;
    use two_node_ha_planner::world::config;

    use super::Step::{Copy, Files, Join, Key, Leave, Start, Volume};
    use super::*;
    use crate::tasks::fresh;
    use crate::tasks::{BackingDevice, Content};

    const EMPTY: Step = Volume { overwrite: false };

    fn disk(content: Content, just_created: Option<bool>) -> Option<BackingDevice> {
        Some(BackingDevice {
            size: 2 << 30,
            drbd: just_created.map(|just_created| Generation {
                drbd: "8.4".into(),
                current: "4".into(),
                others: Vec::new(),
                device: "0".into(),
                consistent: !just_created,
                up_to_date: !just_created,
                just_created,
            }),
            content,
        })
    }

    fn working(name: &str) -> NodeState {
        NodeState {
            moved: true,
            cluster: Cluster::Loaded,
            key: Some("ours".into()),
            backing: disk(Content::FileSystem("ext4".into()), Some(false)),
            ..fresh(name, false)
        }
    }

    fn new_machine() -> NodeState {
        NodeState {
            member: false,
            voter: None,
            configuration: Configuration::Missing,
            key: Some("of the package".into()),
            ..fresh("hatwo", false)
        }
    }

    fn planned(
        there: &NodeState,
        [is_online, is_copied]: [bool; 2],
        overwrite: bool,
    ) -> Result<Vec<Step>, String> {
        let seen = Seen {
            offered: None,
            here: &working("haone"),
            there,
            is_online,
            is_copied,
            volume: Demands {
                size: 1 << 30,
                smallest_write: 0,
            },
        };
        let typed = Vec::from_iter(overwrite.then(|| Overwrite {
            node: "hatwo".into(),
            path: config().volume.backing.path().into(),
        }));
        let steps = plan(&seen, &config(), &typed)?;
        Ok(steps.into_iter().map(|(step, _)| step).collect())
    }

    #[test]
    fn after_each_step_the_plan_has_what_is_left_and_in_the_end_nothing() {
        let (mut there, mut cluster) = (new_machine(), [false; 2]);
        let all = [Leave, Files, EMPTY, Key, Start, Copy, Join];
        assert_eq!(planned(&there, cluster, false).unwrap(), all);
        for (done, step) in all.iter().enumerate() {
            let left = planned(&there, cluster, false).unwrap();
            assert!(left.ends_with(&all[done..]), "before {step:?}: {left:?}");
            assert_eq!(left.contains(&EMPTY), done <= 2);
            match step {
                Step::Version | Leave | Step::Storage { .. } | Step::CopyStorage => {}
                Files => there.configuration = Configuration::Same,
                Volume { .. } => there.backing = disk(Content::Zero, Some(true)),
                Key => there.key = Some("ours".into()),
                Start => (there.cluster, cluster[0]) = (Cluster::Loaded, true),
                Copy => (there.backing, cluster[1]) = (working("").backing, true),
                Join => (there.member, there.moved) = (true, true),
            }
        }
        for overwrite in [false, true] {
            assert_eq!(planned(&there, cluster, overwrite).unwrap(), []);
        }
    }

    #[test]
    fn a_new_machine_whose_pacemaker_is_starting_is_not_taken_for_the_old_one() {
        let there = NodeState {
            key: Some("ours".into()),
            configuration: Configuration::Same,
            backing: disk(Content::Zero, Some(true)),
            ..new_machine()
        };
        let left = planned(&there, [true, false], false);
        assert_eq!(left.unwrap(), [Leave, Start, Copy, Join]);
    }

    #[test]
    fn a_new_disk_needs_only_its_copy() {
        let there = NodeState {
            backing: None,
            ..working("hatwo")
        };
        assert_eq!(
            planned(&there, [true, false], false).unwrap(),
            [EMPTY, Copy]
        );
    }

    #[test]
    fn data_on_a_new_machine_is_overwritten_only_if_it_is_named() {
        for backing in [
            disk(Content::Data("a partition table".into()), None),
            working("").backing,
        ] {
            let there = NodeState {
                backing,
                ..new_machine()
            };
            let why = planned(&there, [false; 2], false).unwrap_err();
            assert!(why.contains("--overwrite hatwo:/"), "{why}");
            let steps = planned(&there, [false; 2], true).unwrap();
            assert!(steps.contains(&Volume { overwrite: true }));
        }
    }

    #[test]
    fn a_silent_snapd_on_the_voter_does_not_let_any_version_in() {
        let seen = Seen {
            offered: None,
            here: &NodeState {
                snap: None,
                ..working("haone")
            },
            there: &new_machine(),
            is_online: false,
            is_copied: false,
            volume: Demands {
                size: 1 << 30,
                smallest_write: 0,
            },
        };
        let why = machine_obstacles(&seen, &config(), false).concat();
        assert!(why.contains("snapd does not answer"), "{why}");
    }

    #[test]
    fn a_machine_that_does_not_fit_is_refused_with_what_to_do() {
        let why = planned(&new_machine(), [true; 2], false).unwrap_err();
        assert!(why.contains("still in the cluster"), "{why}");
        type Fault = fn(&mut NodeState);
        let faults: [(Fault, &str); 8] = [
            (
                |node| {
                    node.lacks.push(Lack {
                        check: "corosync".into(),
                        words: "no corosync".into(),
                    })
                },
                "hatwo: no corosync",
            ),
            (|node| node.moved = true, "other keys"),
            (|node| node.voter = Some(true), "cluster of its own"),
            (
                |node| node.configuration = Configuration::Other,
                "a different /etc",
            ),
            (
                |node| node.missing_addresses.push([192, 0, 2, 2].into()),
                "192.0.2.2",
            ),
            (
                |node| node.snap = Some("v1.36.0".into()),
                "--channel=1.35-classic",
            ),
            (|node| node.free = 0, "make room"),
            (
                |node| {
                    node.backing = disk(Content::Blank, None).map(|disk| BackingDevice {
                        size: 1 << 30,
                        ..disk
                    })
                },
                "larger disk",
            ),
        ];
        for (fault, words) in faults {
            let mut there = new_machine();
            fault(&mut there);
            let why = planned(&there, [false; 2], false).unwrap_err();
            assert!(why.contains(words), "{words}: {why}");
        }
    }

    #[test]
    fn a_new_machine_has_its_copy_of_the_storage_before_pacemaker_starts_there() {
        let own = Config {
            storage: two_node_ha_planner::world::storage(),
            ..config()
        }
        .for_storage()
        .unwrap();
        let add = |there: &NodeState| {
            let seen = Seen {
                offered: None,
                here: &working("haone"),
                there,
                is_online: false,
                is_copied: false,
                volume: Demands {
                    size: 1 << 29,
                    smallest_write: 0,
                },
            };
            let mut steps = Vec::from([Files, Key, Start].map(|step| (step, String::new())));
            add_storage(&mut steps, &seen, &own, &[])
                .map(|()| Vec::from_iter(steps.iter().map(|one| one.0)))
        };
        assert_eq!(
            add(&new_machine()).unwrap(),
            [
                Files,
                Step::Storage { overwrite: false },
                Key,
                Start,
                Step::CopyStorage
            ]
        );
        let used = NodeState {
            backing: working("hatwo").backing,
            ..new_machine()
        };
        assert!(
            add(&used)
                .unwrap_err()
                .contains("--overwrite hatwo:/opt/drbd1-backstore")
        );
    }

    #[test]
    fn a_file_with_the_voters_version_is_installed_on_a_machine_without_the_snap() {
        let (here, there) = (
            working("haone"),
            NodeState {
                snap: None,
                ..new_machine()
            },
        );
        let plan = |offered| {
            let seen = Seen {
                offered,
                here: &here,
                there: &there,
                is_online: false,
                is_copied: false,
                volume: Demands::default(),
            };
            plan(&seen, &config(), &[]).map(|steps| steps[0].0)
        };
        assert_eq!(plan(here.snap.as_deref()), Ok(Step::Version));
        assert!(
            plan(Some("v1.30.9"))
                .unwrap_err()
                .contains("the file has v1.30.9")
        );
        assert!(plan(None).unwrap_err().contains("--file"));
    }
}
