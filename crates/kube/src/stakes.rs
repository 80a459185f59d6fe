//! What the pods with claims serve on the voter, and what they would serve on the spare.

use std::collections::BTreeSet;

use two_node_ha_config::Config;
use two_node_ha_planner::fitness::Loss;
use two_node_ha_planner::keepers::relief::Stakes;
use two_node_ha_planner::printable::printable;

use super::claim_user::ClaimUser;
use super::fit::{Demand, Obstacle};
use super::node;
use super::survey::Survey;

fn collect_claims(pods: &[&ClaimUser]) -> BTreeSet<String> {
    pods.iter().flat_map(|pod| pod.list_claims()).collect()
}

/// `config` is the spare's. A pod that is down for a reason of its own counts on neither side.
pub fn weigh(survey: &Survey, config: &Config, loss: Loss) -> Stakes {
    let Some((spare, voter)) = config.this_node().zip(config.peer_node()) else {
        return Stakes::default();
    };
    let is_node_lost = node::find(&survey.nodes, voter).is_none_or(|node| !node.view().ready);
    let (mut ready, mut kept_down, mut evicted) = (Vec::new(), Vec::new(), Vec::new());
    let [on_voter, on_spare] = [voter, spare].map(|node| survey.prepare_target(node, None));
    let storage = config.storage.iter();
    for pod in storage.flat_map(|storage| survey.list_storage_users(storage)) {
        let repelled = (pod.waits_for_node())
            .then(|| on_voter.admit(&[pod], Demand::default()).err())
            .flatten();
        if pod.has_controller() && pod.replaced_by().is_none() {
            // A DaemonSet has a pod wherever the storage is.
        } else if pod.is_ready() {
            ready.push(pod);
        } else if is_node_lost
            || matches!(repelled, Some(Obstacle::Cordoned | Obstacle::Taint { .. }))
        {
            kept_down.push(pod);
            evicted.extend(
                repelled
                    .as_ref()
                    .and_then(Obstacle::find_pressure)
                    .map(|_| pod),
            );
        }
    }
    let (mut following, mut demand, mut stranded) = (Vec::new(), Demand::default(), None);
    for pod in ready.iter().chain(&kept_down) {
        let admitted = match pod.replaced_by() {
            None => Err("it has no controller".into()),
            Some(_) => on_spare
                .admit(&[pod], demand.clone())
                .map_err(|why| format!("{why}; {}", why.advise(&spare.name))),
        };
        match admitted {
            Ok(with_it) => {
                demand = with_it;
                following.push(*pod);
            }
            Err(why) if stranded.is_none() => {
                let what = format!("the pod {} cannot run on {}: {why}", pod.name(), spare.name);
                stranded = Some(printable(&what).into());
            }
            Err(_) => {}
        }
    }
    Stakes {
        served: match loss {
            Loss::Everything => 0,
            _ => collect_claims(&ready).len(),
        },
        served_after: collect_claims(&following).len(),
        is_node_lost,
        stranded,
        evicted: Vec::from_iter(collect_claims(&evicted)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use two_node_ha_planner::world;

    use super::*;
    use crate::scripted::{ScriptedApi, node, pod};

    /// The pods db and web serve on haone.
    fn create_cluster<'a>() -> ScriptedApi<'a> {
        let mut api = ScriptedApi {
            nodes: vec![node("haone"), node("hatwo")],
            ..ScriptedApi::default()
        };
        for name in ["db", "web"] {
            let path = format!("/mnt/drbd1/claims/{name}/data");
            api.add_with_volume(
                pod(name, "haone", "StatefulSet"),
                json!({"hostPath": {"path": path}}),
            );
        }
        api
    }

    fn weigh_on_hatwo(api: &ScriptedApi<'_>, loss: Loss) -> Stakes {
        let mut config = world::config();
        config.storage = world::storage();
        config.nodes.reverse();
        weigh(&Survey::read(api).unwrap(), &config, loss)
    }

    fn count(api: &ScriptedApi<'_>, loss: Loss) -> [usize; 2] {
        let stakes = weigh_on_hatwo(api, loss);
        [stakes.served, stakes.served_after]
    }

    #[test]
    fn a_pod_counts_for_the_spare_only_if_the_voter_keeps_it_down() {
        let mut api = create_cluster();
        assert_eq!(count(&api, Loss::Nothing), [2, 2]);
        assert_eq!(count(&api, Loss::Everything), [0, 2]);
        api.pods[1]["status"] = json!({});
        assert_eq!(count(&api, Loss::Nothing), [1, 1], "it crashes by itself");
        api.pods[1]["spec"]["nodeName"] = "".into();
        assert_eq!(
            count(&api, Loss::Nothing),
            [1, 1],
            "the voter would take it"
        );
        api.nodes[0]["spec"]["unschedulable"] = true.into();
        assert_eq!(count(&api, Loss::Nothing), [1, 2]);
        assert!(weigh_on_hatwo(&api, Loss::Nothing).evicted.is_empty());
        api.nodes[0]["spec"] = json!({"taints": [{"key": "node.kubernetes.io/disk-pressure", "effect": "NoSchedule"}]});
        assert_eq!(weigh_on_hatwo(&api, Loss::Nothing).evicted, ["shop/web"]);
    }

    #[test]
    fn the_pods_of_a_node_that_is_not_ready_serve_until_kubernetes_says_otherwise() {
        let mut api = create_cluster();
        api.nodes[0]["status"]["conditions"][0]["status"] = "Unknown".into();
        assert_eq!(count(&api, Loss::Nothing), [2, 2]);
        api.pods[0]["status"] = json!({});
        api.pods[1]["metadata"]["deletionGracePeriodSeconds"] = 30.into();
        assert_eq!(count(&api, Loss::Nothing), [0, 2]);
        assert!(weigh_on_hatwo(&api, Loss::Nothing).is_node_lost);
    }

    #[test]
    fn a_pod_that_cannot_follow_is_named_and_the_others_still_count() {
        let tie =
            |api: &mut ScriptedApi<'_>| api.pods[1]["spec"]["nodeSelector"] = json!({"usb": "yes"});
        let orphan =
            |api: &mut ScriptedApi<'_>| api.pods[1]["metadata"]["ownerReferences"] = json!([]);
        let crowd = |api: &mut ScriptedApi<'_>| {
            for pod in &mut api.pods {
                pod["spec"]["containers"] = json!([{"resources": {"requests": {"cpu": "600m"}}}]);
            }
        };
        for change in [tie, orphan, crowd] {
            let mut api = create_cluster();
            change(&mut api);
            assert_eq!(count(&api, Loss::Everything), [0, 1]);
            let named = weigh_on_hatwo(&api, Loss::Everything).stranded.unwrap();
            assert!(
                named.starts_with("the pod shop/web cannot run on hatwo"),
                "{named}"
            );
        }
    }
}
