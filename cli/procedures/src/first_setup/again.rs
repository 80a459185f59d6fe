//! The plan of `init` for nodes that are set up already.

use two_node_ha_config::Config;
use two_node_ha_site::setup::file;

use super::plan::{InitStep, Plan, secret_step, two_secrets, whose_secret};
use crate::tasks::{Cluster, NodeState};

/// Plans adding a DRBD shared secret, which clusters set up by older versions lack. Returns `None` if both nodes use
/// one already, or if the first start is still in progress.
pub(super) fn plan(nodes: [&NodeState; 2], config: &Config) -> Result<Option<Plan>, String> {
    let loaded = nodes.iter().any(|node| node.cluster == Cluster::Loaded);
    match nodes.map(|node| node.moved) {
        [true, true] => {}
        [true, false] if !loaded => return Err(one_is_new(nodes[0], nodes[1])),
        [false, true] if !loaded => return Err(one_is_new(nodes[1], nodes[0])),
        _ => return Ok(None),
    }
    if let Some(why) = two_secrets(nodes, config) {
        return Err(why);
    }
    let mut steps = Vec::new();
    steps.extend(secret_step(nodes));
    if steps.is_empty() && nodes.iter().all(|node| node.asks) {
        return Ok(None);
    }
    let file = file::resource(config, None).path;
    steps.push((
        InitStep::Adjust,
        vec![format!(
            "write {} on both, and have DRBD ask for the secret from its next connection on; nothing is interrupted",
            file.display()
        )],
    ));
    Ok(Some(Plan {
        voter: 0,
        key: 0,
        secret: whose_secret(nodes),
        overwrite: [false; 2],
        wipe: [false; 2],
        cluster: false,
        steps,
    }))
}

fn one_is_new(old: &NodeState, new: &NodeState) -> String {
    let (old, new) = (&old.node, &new.node);
    format!(
        "nothing was done: {old} is set up, and {new} is not. If {new} is a new machine in the place of one that is \
         gone, on {old}: `two-node-ha replace {new}`; see two-node-ha-runbook(7), \"A machine is replaced\""
    )
}

#[cfg(test)]
mod tests {
    use super::super::plan::tests::config;
    use super::*;
    use crate::tasks::fresh;

    fn set_up(node: &str, secret: Option<&str>) -> NodeState {
        NodeState {
            moved: true,
            cluster: Cluster::Loaded,
            secret: secret.map(str::to_owned),
            asks: secret.is_some(),
            ..fresh(node, node == "alpha")
        }
    }

    fn kinds(nodes: [&NodeState; 2]) -> Vec<InitStep> {
        let plan = super::super::plan(nodes, &config(), &[], true).unwrap();
        let steps = plan.map(|plan| plan.steps).unwrap_or_default();
        steps.into_iter().map(|(step, _)| step).collect()
    }

    #[test]
    fn a_pair_that_is_set_up_gets_a_secret_before_either_asks_for_it_and_then_nothing() {
        let (none, one) = (set_up("alpha", None), set_up("beta", None));
        assert_eq!(kinds([&none, &one]), [InitStep::Secret, InitStep::Adjust]);
        // One had it already, or an init was cut off between the two.
        let have = [set_up("alpha", Some("s")), set_up("beta", Some("s"))];
        assert_eq!(
            kinds([&none, &have[1]]),
            [InitStep::Secret, InitStep::Adjust]
        );
        let silent = NodeState {
            asks: false,
            ..have[1].clone()
        };
        assert_eq!(kinds([&have[0], &silent]), [InitStep::Adjust]);
        assert_eq!(kinds([&have[0], &have[1]]), []);
        let other = set_up("beta", Some("t"));
        let why = super::super::plan([&have[0], &other], &config(), &[], true).unwrap_err();
        assert!(why.contains("remove /etc/two-node-ha.drbd-secret"), "{why}");
    }

    #[test]
    fn a_replaced_machine_is_distinguished_from_a_pair_about_to_move() {
        let old = NodeState {
            cluster: Cluster::Apart,
            ..set_up("alpha", None)
        };
        let new = fresh("beta", false);
        for nodes in [[&old, &new], [&new, &old]] {
            let why = super::super::plan(nodes, &config(), &[], true).unwrap_err();
            assert!(why.contains("alpha is set up, and beta is not"), "{why}");
            assert!(why.contains("two-node-ha replace beta"), "{why}");
        }
        let loaded = NodeState {
            moved: false,
            ..set_up("beta", None)
        };
        assert_eq!(kinds([&set_up("alpha", None), &loaded]), []);
        assert_eq!(kinds([&loaded, &loaded]), []);
    }
}
