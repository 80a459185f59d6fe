//! The plan of `readdress`. One node after the other is moved, and only while it is the spare.

use std::net::IpAddr;

use two_node_ha_config::{Config, Host, PATH, decode, parse, with_addresses};
use two_node_ha_health::picture::PairStatus;
use two_node_ha_host::snap::membership;

use super::change::{self, Change};
use crate::tasks::{Cluster, Configuration, NodeState};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Drain the node, and record what its removal would lose.
    Drain,
    /// Move the voter away, and have Pacemaker stop everything there.
    Standby,
    /// Remove it from Kubernetes.
    Leave,
    /// Give it the addresses in the configuration of both nodes, and in all that is made from that.
    Links,
    /// Join it to Kubernetes.
    Join,
    /// Give its Node the labels, annotations and taints back, wait for the spare, and remove the record.
    Finish,
}

/// The move of one node.
#[derive(Debug)]
pub struct Turn {
    /// 0 is the node where the command was typed.
    pub node: usize,
    /// The configuration of both nodes afterwards, as its text and as read on node 0.
    pub toml: String,
    pub config: Config,
    pub steps: Vec<(Step, String)>,
}

impl Turn {
    /// Whether the node leaves Kubernetes, and joins again.
    pub fn leaves(&self) -> bool {
        self.steps.iter().any(|(step, _)| *step == Step::Leave)
    }
}

/// The turns that are left. `nodes` have compared their configuration with `toml`.
pub fn plan(
    nodes: &[NodeState; 2],
    picture: &PairStatus,
    toml: &str,
    changes: &[Change],
) -> Result<Vec<Turn>, String> {
    let read = |toml: &str| {
        decode(toml.as_bytes(), PATH).and_then(|text| parse(text, PATH, Host::Node(&nodes[0].node))).map_err(|errors| {
            format!("while only one node has moved, or in the end, the configuration would be invalid:\n{errors}")
        })
    };
    let begun = begun(nodes);
    may_go_on(nodes, picture, begun)?;
    let first = begun.unwrap_or(usize::from(picture.is_voter_here()));
    let (mut turns, mut toml) = (Vec::new(), toml.to_owned());
    for node in [first, 1 - first] {
        let state = &nodes[node];
        let pending = change::pending(changes, &read(&toml)?, &state.node)?;
        if pending.is_empty() && begun != Some(node) {
            continue;
        }
        toml = with_addresses(&toml, &pending);
        let config = read(&toml)?;
        let target = [config.this_node(), config.peer_node()][node]
            .ok_or("this host is neither of the two nodes")?;
        if !membership::of(&config).takes_options() && state.member_address != Some(target.address)
        {
            return Err(
                "on MicroK8s this command changes only drbd_address, cable_address and corosync_addresses; see two-node-ha-microk8s(7), \
                 section LIMITS"
                    .into(),
            );
        }
        let steps = steps(
            state,
            target.address,
            &pending,
            begun == Some(node),
            &config,
        );
        turns.push(Turn {
            node,
            toml: toml.clone(),
            config,
            steps,
        });
    }
    Ok(turns)
}

/// The node whose move was interrupted.
pub fn begun(nodes: &[NodeState; 2]) -> Option<usize> {
    let record = nodes.iter().find_map(|node| node.readdressing.as_ref())?;
    nodes.iter().position(|node| node.node == record.node)
}

fn may_go_on(
    nodes: &[NodeState; 2],
    picture: &PairStatus,
    begun: Option<usize>,
) -> Result<(), String> {
    let works = |node: usize| {
        let voter = picture
            .voter()
            .filter(|voter| voter.name == nodes[node].node);
        voter.is_some() && picture.newest().is_on(node)
    };
    if !picture.has_spare() && !begun.is_some_and(|moving| works(1 - moving)) {
        return Err(format!("{} See `two-node-ha status`", picture.outlook().1));
    }
    for node in nodes {
        let name = &node.node;
        picture.require_safe_to_leave(name)?;
        if node.restoring.is_some() || node.rotating {
            return Err(format!(
                "a restore or a rotation has not finished on {name}; see `two-node-ha status`"
            ));
        }
        if node.configuration != Configuration::Same
            && !(begun.is_some() && node.only_addresses_differ)
        {
            return Err(format!(
                "{name} has another {PATH}: make it the same on both nodes, with the old addresses"
            ));
        }
        // Corosync and DRBD would take these changes along, also those of the voter's own addresses.
        if begun.is_none() && !node.files.is_empty() {
            return Err(format!(
                "on {name}, {} does not fit {PATH}. If you have changed addresses there, change them back; otherwise \
                 first `two-node-ha apply`",
                node.files.join(", ")
            ));
        }
    }
    Ok(())
}

fn steps(
    state: &NodeState,
    address: IpAddr,
    pending: &[(IpAddr, IpAddr)],
    begun: bool,
    config: &Config,
) -> Vec<(Step, String)> {
    let mut steps = Vec::new();
    let mut step = |step, words: &str| steps.push((step, format!("{}: {words}", state.node)));
    let joins = state.member_address != Some(address);
    if !begun {
        step(
            Step::Drain,
            match config.workloads.drain_timeout.is_zero() {
                true => {
                    "record its settings; it is NOT drained, since workloads.drain_timeout is 0"
                }
                false => "drain it; its pods lose their emptyDir volumes",
            },
        );
    }
    // While one node is out of the cluster, both report that. The other one has its turn when they are together again.
    if !begun || state.cluster != Cluster::Apart {
        step(
            Step::Standby,
            "put it on standby; if it is the voter, the other node takes over first",
        );
    }
    if joins {
        step(
            Step::Leave,
            "remove it from Kubernetes; its container images stay",
        );
    }
    let changes: Vec<_> = pending
        .iter()
        .map(|(old, new)| format!("{old} to {new}"))
        .collect();
    let what = if changes.is_empty() {
        "its addresses".into()
    } else {
        changes.join(" and ")
    };
    step(
        Step::Links,
        &format!("change {what} in {PATH}, Corosync, DRBD and ssh, on both nodes"),
    );
    if joins {
        let risk = match config.k8s.datastore().is_dqlite() {
            true => "",
            false => "; for some seconds, every write needs both nodes",
        };
        step(
            Step::Join,
            &format!(
                "join Kubernetes as {address}, with new certificates and its old settings{risk}"
            ),
        );
    }
    step(
        Step::Finish,
        "see to its labels, annotations and taints, and wait until it can take over",
    );
    steps
}

#[cfg(test)]
mod tests {
    use two_node_ha_health::situations::{healthy, on, resyncing};
    use two_node_ha_planner::world::{TOML, config};

    use super::Step::{Drain, Finish, Join, Leave, Links, Standby};
    use super::*;
    use crate::tasks::{Readdressing, fresh};

    const WHOLE: [Step; 6] = [Drain, Standby, Leave, Links, Join, Finish];

    fn changes() -> [Change; 2] {
        [0, 1].map(|node| Change {
            old: config().nodes[node].address,
            new: [203, 0, 113, node as u8 + 1].into(),
        })
    }

    fn nodes() -> [NodeState; 2] {
        config().nodes.map(|node| NodeState {
            files: Vec::new(),
            cluster: Cluster::Loaded,
            member_address: Some(node.address),
            ..fresh(&node.name, false)
        })
    }

    fn outline(turns: Result<Vec<Turn>, String>) -> Vec<(usize, Vec<Step>)> {
        let steps = |turn: Turn| {
            (
                turn.node,
                turn.steps.iter().map(|(step, _)| *step).collect(),
            )
        };
        turns.unwrap().into_iter().map(steps).collect()
    }

    #[test]
    fn the_spare_moves_first_and_each_turn_changes_the_addresses_of_one_node() {
        let [one, two] = changes();
        let turns = plan(&nodes(), &on("haone", healthy()), TOML, &changes()).unwrap();
        let addresses = |turn: &Turn| turn.config.nodes.each_ref().map(|node| node.address);
        assert_eq!(
            turns.iter().map(addresses).collect::<Vec<_>>(),
            [[one.old, two.new], [one.new, two.new]]
        );
        let again = plan(
            &nodes(),
            &on("haone", healthy()),
            &turns[1].toml,
            &changes(),
        );
        assert_eq!(outline(again), []);
        assert_eq!(outline(Ok(turns)), [(1, WHOLE.into()), (0, WHOLE.into())]);
        let [haone, hatwo] = nodes();
        let on_the_spare = plan(&[hatwo, haone], &on("hatwo", healthy()), TOML, &changes());
        assert_eq!(
            outline(on_the_spare),
            [(0, WHOLE.into()), (1, WHOLE.into())]
        );
    }

    #[test]
    fn a_node_of_microk8s_is_not_given_another_address() {
        let toml = format!("k8s.distribution = \"microk8s\"\n{TOML}");
        let why = plan(&nodes(), &on("haone", healthy()), &toml, &changes()).unwrap_err();
        assert!(why.contains("only drbd_address"), "{why}");
    }

    #[test]
    fn a_node_whose_link_for_drbd_moves_stays_in_kubernetes() {
        let address = format!("\"{}\"", config().nodes[1].address);
        let separator = if TOML.contains("[[node]]") { '\n' } else { ',' };
        let toml = TOML.replacen(
            &address,
            &format!("{address}{separator}drbd_address = \"198.51.100.2\""),
            1,
        );
        let change = "198.51.100.2=203.0.113.2".parse().unwrap();
        let turns = plan(&nodes(), &on("haone", healthy()), &toml, &[change]);
        assert_eq!(outline(turns), [(1, vec![Drain, Standby, Links, Finish])]);
    }

    #[test]
    fn an_interrupted_move_goes_on_or_back_from_either_configuration_but_only_beside_a_voter() {
        let ([one, two], picture) = (changes(), on("haone", resyncing()));
        let mut nodes = nodes();
        nodes[0].readdressing = Some(Readdressing::new("hatwo", Default::default(), None));
        (nodes[1].cluster, nodes[1].member_address) = (Cluster::Apart, None);
        (nodes[1].configuration, nodes[1].only_addresses_differ) = (Configuration::Other, true);
        let back = [one, two].map(|Change { old, new }| Change { old: new, new: old });
        let rest = || (1, vec![Leave, Links, Join, Finish]);
        for toml in [TOML.to_owned(), with_addresses(TOML, &[(two.old, two.new)])] {
            assert_eq!(
                outline(plan(&nodes, &picture, &toml, &[one, two])),
                [rest(), (0, WHOLE.into())]
            );
            let turns = plan(&nodes, &picture, &toml, &back).unwrap();
            assert_eq!(turns[0].toml, TOML);
            assert_eq!(outline(Ok(turns)), [rest()]);
        }
        nodes[1].member_address = Some(two.new);
        assert_eq!(
            outline(plan(&nodes, &picture, TOML, &[two])),
            [(1, vec![Links, Finish])]
        );
        nodes[0].readdressing = Some(Readdressing::new("haone", Default::default(), None));
        assert!(plan(&nodes, &picture, TOML, &[one, two]).is_err());
    }

    #[test]
    fn nothing_begins_on_a_pair_that_is_not_well_or_not_as_configured() {
        assert!(plan(&nodes(), &on("haone", resyncing()), TOML, &changes()).is_err());
        type Fault = fn(&mut NodeState);
        let faults: [(Fault, &str); 4] = [
            (|node| node.rotating = true, "has not finished"),
            (
                |node| node.restoring = Some(String::new()),
                "has not finished",
            ),
            (
                |node| {
                    (node.configuration, node.only_addresses_differ) = (Configuration::Other, true)
                },
                "another /etc",
            ),
            (
                |node| node.files.push("/etc/drbd.d/r0.res".into()),
                "change them back",
            ),
        ];
        for (fault, words) in faults {
            let mut nodes = nodes();
            fault(&mut nodes[1]);
            let why = plan(&nodes, &on("haone", healthy()), TOML, &changes()).unwrap_err();
            assert!(why.contains(words), "{words}: {why}");
        }
    }

    #[test]
    fn changes_that_do_not_fit_the_configuration_are_refused() {
        let [one, two] = changes().map(|change| change.old);
        for (typed, words) in [
            (format!("{one}={two}"), "of hatwo already"),
            (format!("{one}={two} {two}={one}"), "named twice"),
            ("203.0.113.8=203.0.113.9".into(), "no [[node]]"),
            (
                format!("{one}=2001:db8::1 {two}=2001:db8::2"),
                "would be invalid",
            ),
        ] {
            let changes: Vec<Change> = typed.split(' ').map(|one| one.parse().unwrap()).collect();
            let why = plan(&nodes(), &on("haone", healthy()), TOML, &changes).unwrap_err();
            assert!(why.contains(words), "{words}: {why}");
        }
    }
}
