//! Releases the leases of a kubelite that has ended. With the times that let kubelite outlive a takeover, its successor
//! would otherwise wait for more than two minutes, and nothing would be scheduled meanwhile.

use std::time::Duration;

use two_node_ha_config::{Config, Node};
use two_node_ha_kube::{Api, lease};
use two_node_ha_planner::workloads::IdleLeases;

use super::state::{Situation, WorkloadState};
use crate::view::kubernetes::Kubernetes;

/// More than the 2 s after which a leader renews its lease.
const BETWEEN: Duration = Duration::from_secs(4);

/// Runs as long as the agent, on both nodes.
pub fn run(config: &Config, state: &WorkloadState, source: &Kubernetes) {
    let Some(nodes) = config.this_node().zip(config.peer_node()) else {
        return;
    };
    let (paths, mut idle) = (&state.paths, IdleLeases::default());
    loop {
        std::thread::sleep(BETWEEN);
        let looked = match paths.token().exists() {
            true => (source.watch(config, paths))
                .and_then(|api| look(&api, nodes, state.situation(), &mut idle)),
            false => Err("the services may not run".into()),
        };
        if let Err(why) = looked {
            tracing::debug!(why, "the leaders' leases cannot be looked after");
            idle = IdleLeases::default();
        }
    }
}

fn look(
    api: &dyn Api,
    (here, peer): (&Node, &Node),
    situation: Situation,
    idle: &mut IdleLeases,
) -> Result<(), String> {
    let (leases, others) = lease::list_with_others(api, here, peer)?;
    // Unlike a watch, a read fails while the datastore stalls, and so begins the count anew.
    let is_late = leases.iter().any(|lease| lease.idle_for >= BETWEEN);
    if let Some(server) = api.find_unwatched().filter(|_| is_late) {
        return look(server, (here, peer), situation, idle);
    }
    for lease in idle.look(&leases, others, situation.voter && !situation.connected) {
        lease::release(api, &lease)?;
        tracing::info!(
            "released the lease {}, which its holder no longer renews",
            lease.name
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use two_node_ha_kube::scripted::ScriptedApi;

    use super::*;

    #[test]
    fn only_the_voter_releases_the_idle_lease_of_a_peer_that_is_away() {
        let config = two_node_ha_planner::world::microk8s_config();
        let lease = |name: &str, version: u32| json!({"metadata": {"name": name, "resourceVersion": version.to_string()}, "spec": {"holderIdentity": "hatwo_1"}});
        for (voter, connected, releases) in [(true, false, 1), (true, true, 0), (false, false, 0)] {
            let (mut api, mut idle) = (ScriptedApi::default(), IdleLeases::default());
            for turn in 0..4 {
                api.leases = vec![
                    lease("kube-scheduler", 1),
                    lease("kube-controller-manager", turn),
                    lease("apiserver-a", turn),
                ];
                look(
                    &api,
                    (&config.nodes[0], &config.nodes[1]),
                    Situation { voter, connected },
                    &mut idle,
                )
                .unwrap();
            }
            let requests = api.requests();
            assert_eq!(requests.len(), releases, "{requests:?}");
            assert!(
                requests
                    .iter()
                    .all(|request| request.ends_with("/kube-scheduler"))
            );
        }
    }

    #[test]
    fn a_lease_that_only_a_watch_shows_as_idle_is_not_released() {
        let config = two_node_ha_planner::world::microk8s_config();
        let lease = |name: &str, version: u32| json!({"metadata": {"name": name, "resourceVersion": version.to_string()}, "spec": {"holderIdentity": "haone_1", "renewTime": "2002-01-01T00:00:00Z"}});
        for is_renewed_unseen in [true, false] {
            let cluster = crate::view::kubernetes::tests::Cluster::start(config.clone());
            let (nodes, mut idle) = ((&config.nodes[0], &config.nodes[1]), IdleLeases::default());
            (cluster.server.lock()).put("leases", &lease("kube-scheduler", 0));
            for turn in 1..5 {
                look(&cluster.watch(), nodes, Situation::default(), &mut idle).unwrap();
                cluster.wait_for_watches(1);
                if is_renewed_unseen {
                    cluster.put_unseen("leases", &lease("kube-scheduler", turn));
                }
                let other = lease(&format!("apiserver-{turn}"), turn);
                cluster.server.lock().put("leases", &other);
                cluster.wait_for_change();
            }
            let mut changes = cluster.server.lock().requests.clone();
            changes.retain(|one| !one.starts_with("GET"));
            assert_eq!(
                changes.len(),
                usize::from(!is_renewed_unseen),
                "{changes:?}"
            );
            assert!(changes.iter().all(|one| one.ends_with("/kube-scheduler")));
        }
    }
}
