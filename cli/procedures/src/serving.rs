//! Waiting for Kubernetes' API. An agent has its role as soon as it has started the API server, which answers only later.

use std::time::Duration;

use two_node_ha_host::wait;
use two_node_ha_planner::fitness::{SPARE_CANNOT_SERVE, VOTER_UNFIT};
use two_node_ha_protocol::control::Status;
use two_node_ha_site::Site;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::waiting::waiting_for;

/// How long an API server may take to start.
const START: Duration = Duration::from_secs(300);
const BETWEEN: Duration = Duration::from_secs(1);
const ANSWER: Duration = Duration::from_secs(15);

/// Waits until the API servers of both nodes answer.
pub fn until_both_serve(site: &Site) -> Result<(), Failure> {
    until_serving(site, &site.me.name)?;
    until_serving(site, &site.peer.name)
}

/// Waits until the API server of this node answers.
pub fn until_serving(site: &Site, node: &str) -> Result<(), Failure> {
    let _waiting = waiting_for("Kubernetes' API");
    let ask = || match node == site.me.name {
        true => site.agent().status().map_err(|why| why.to_string()),
        false => site
            .peer_agent()
            .status(ANSWER)
            .map_err(|why| why.to_string()),
    };
    let mut why = String::new();
    let verdict = wait::until(wait::deadline(START), BETWEEN, || {
        let verdict = ask().and_then(|status| judge(&status));
        Ok::<_, Failure>(verdict.map_err(|reason| why = reason).ok())
    })?;
    verdict.unwrap_or(Err(why)).map_err(|why| {
        format!("the change is made, but Kubernetes' API does not answer on {node}: {why}. See `two-node-ha status`").into()
    })
}

/// Whether the node serves. The outer error says why that is too early to tell. An older agent does not say it, and one
/// that cannot read the kubeconfig does not know.
fn judge(status: &Status) -> Result<Result<(), String>, String> {
    let mut all = status.conditions.iter();
    // A restore that has not finished keeps the API off, and the command may be a step towards its end.
    if all.clone().any(|one| one.id == "restoring") {
        return Ok(Ok(()));
    }
    let cause = all.find(|one| one.is(VOTER_UNFIT) || one.is(SPARE_CANNOT_SERVE));
    match (status.api_answers, cause) {
        (None | Some(true), _) => Ok(Ok(())),
        (Some(false), Some(cause)) => Ok(Err(cause.what.clone())),
        (Some(false), None) => Err(format!("it has not started within {} s", START.as_secs())),
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_health::situations::{healthy, on};

    use super::*;

    #[test]
    fn a_starting_api_server_is_waited_for_and_a_broken_one_is_named() {
        let judge_with = |api_answers, cause: Option<&str>| {
            let mut status = on("haone", healthy()).nodes[0].status.clone().unwrap();
            status.api_answers = api_answers;
            status
                .conditions
                .extend(cause.map(|what| SPARE_CANNOT_SERVE.raise(what)));
            judge(&status).ok()
        };
        assert_eq!(judge_with(Some(false), None), None);
        assert_eq!(
            judge_with(Some(false), Some("it ends")),
            Some(Err("it ends".into()))
        );
        assert_eq!(judge_with(Some(true), Some("no kubelet")), Some(Ok(())));
        assert_eq!(judge_with(None, None), Some(Ok(())));
    }
}
