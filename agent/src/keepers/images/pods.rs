//! The images of this node's pods that would move to the peer.

use std::collections::BTreeMap;

use two_node_ha_config::Config;
use two_node_ha_kube::Api;
use two_node_ha_kube::survey::Survey;
use two_node_ha_planner::images::{MOST, Name, Needed, Rank};

use crate::keepers::health::Duty;
use crate::keepers::keeper::Context;

/// Their digests are left open.
pub fn read(cx: &Context<'_>, duty: Duty, sandbox: Option<Name>) -> Result<Vec<Needed>, String> {
    let api = cx.board.view.kubernetes.watch(cx.config, cx.paths)?;
    list(&api, cx.config, duty, sandbox.as_ref())
}

pub fn list(
    api: &dyn Api,
    config: &Config,
    duty: Duty,
    sandbox: Option<&Name>,
) -> Result<Vec<Needed>, String> {
    let (here, peer) = config
        .this_node()
        .zip(config.peer_node())
        .ok_or("this host is neither of the two nodes")?;
    let survey = match Survey::read_with_pods(api) {
        Err(error) if error.status == Some(404) => return Ok(Vec::new()),
        other => other?,
    };
    let mut all = BTreeMap::<Name, Needed>::new();
    for pod in survey.list_movable(here, peer) {
        let rank = match pod.list_claims().next() {
            None => Rank::WithoutClaim,
            Some(_) if duty == Duty::Voter && !pod.node().is_empty() => Rank::WithClaimOnVoter,
            Some(_) => Rank::WithClaim,
        };
        for name in pod.list_images().chain(sandbox.cloned()) {
            let runs = pod.is_running();
            if all
                .get(&name)
                .is_none_or(|known| (known.rank, known.runs) < (rank, runs))
            {
                all.insert(
                    name.clone(),
                    Needed {
                        name,
                        digest: None,
                        arrived: None,
                        rank,
                        pod: pod.name(),
                        runs,
                    },
                );
            }
        }
    }
    let mut all = Vec::from_iter(all.into_values());
    all.sort_by_key(|one| std::cmp::Reverse(one.rank));
    all.truncate(MOST);
    Ok(all)
}
