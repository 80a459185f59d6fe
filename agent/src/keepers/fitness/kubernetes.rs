//! What this node's own API server says about the node.

use two_node_ha_config::Config;
use two_node_ha_kube::fit::Obstacle;
use two_node_ha_kube::survey::Survey;
use two_node_ha_kube::{Api, claim_user, node};
use two_node_ha_planner::fitness::{Flaw, Part};
use two_node_ha_planner::printable::printable;

use crate::keepers::health::Duty;

/// A server that refuses the credentials has answered.
pub fn find_flaw(api: &dyn Api, config: &Config, duty: Duty) -> Option<Flaw> {
    let (own, peer) = config.this_node().zip(config.peer_node())?;
    if let Some(error) = api
        .get("/readyz", &[])
        .err()
        .filter(|error| error.status.is_none_or(|status| status >= 500))
    {
        return Some(Flaw {
            part: Part::ApiServer,
            what: format!("its API server does not answer: {}", error.why),
            remedy: format!(
                "`journalctl -eu {}`",
                config.k8s.unit(config.k8s.distribution.api_server)
            ),
        });
    }
    let object = node::read(api, own).ok()??;
    if let Some(why) = object.explain_unready() {
        return Some(Flaw {
            part: Part::Kubelet,
            what: format!("its Node is not ready: {why}"),
            remedy: Obstacle::NotReady.advise(object.name()),
        });
    }
    let storage = config.storage.as_ref()?;
    if duty != Duty::Voter || !object.may_repel() || !claim_user::is_any_waiting(api).ok()? {
        return None;
    }
    let survey = Survey::read(api).ok()?;
    let (pod, why) = survey
        .list_displaced(storage, own, peer)
        .into_iter()
        .next()?;
    let (part, what) = match &why {
        Obstacle::Taint { key, .. } => match key
            .strip_prefix("node.kubernetes.io/")
            .and_then(|key| key.strip_suffix("-pressure"))
        {
            Some(resource) => (Part::Pressure, format!("it is under {resource} pressure")),
            None => (Part::Taint, format!("it has the taint {key}")),
        },
        _ => (Part::Drain, "it is cordoned".into()),
    };
    Some(Flaw {
        part,
        what: printable(&format!(
            "{what}: the pod {} has a claim, and cannot run there",
            pod.name()
        ))
        .into(),
        remedy: why.advise(object.name()),
    })
}
