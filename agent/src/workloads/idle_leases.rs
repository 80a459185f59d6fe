//! Releases the leases of a kubelite that has ended. With the times that let kubelite outlive a takeover, its successor
//! would otherwise wait for more than two minutes, and nothing would be scheduled meanwhile.

use std::time::Duration;

use two_node_ha_command::System;
use two_node_ha_config::{Config, Node};
use two_node_ha_kube::{Api, lease};
use two_node_ha_node::Paths;
use two_node_ha_planner::workloads::IdleLeases;

use super::state::{Situation, WorkloadState};

/// More than the 2 s after which a leader renews its lease.
const BETWEEN: Duration = Duration::from_secs(4);

/// Each attempt to read the credentials starts kubectl, which takes a small machine more than a second.
const WITHOUT_CREDENTIALS: Duration = Duration::from_secs(30);

/// Runs as long as the agent, on both nodes.
pub fn run(config: &Config, paths: &Paths, state: &WorkloadState) {
    let Some(nodes) = config.this_node().zip(config.peer_node()) else {
        return;
    };
    let (client, mut idle) = (&state.client, IdleLeases::default());
    let get_client = || client.get(&System::new(), config, paths);
    loop {
        std::thread::sleep(BETWEEN);
        let looked = match paths.token().exists().then(get_client) {
            Some(Ok(api)) => look(&api, nodes, state.situation(), &mut idle),
            Some(Err(why)) => {
                std::thread::sleep(WITHOUT_CREDENTIALS);
                Err(why)
            }
            None => Err("the services may not run".into()),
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
}
