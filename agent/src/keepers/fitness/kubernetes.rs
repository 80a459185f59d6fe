//! What this node's own API server says about the node.

use two_node_ha_config::Config;
use two_node_ha_kube::fit::Obstacle;
use two_node_ha_kube::node::NodeObject;
use two_node_ha_kube::survey::Survey;
use two_node_ha_kube::{Api, ApiError, node};
use two_node_ha_planner::fitness::{Flaw, Part};
use two_node_ha_planner::printable::printable;

use crate::keepers::health::{Duty, Sighting};

/// The reason in a kubelet's report while its network plugin starts.
const NO_NETWORK: &str = "NetworkPluginNotReady";
/// The taints of a node whose network plugin starts.
const NETWORK_TAINTS: [&str; 2] = [
    "node.cilium.io/agent-not-ready",
    "node.kubernetes.io/network-unavailable",
];

/// A server that refuses the credentials has answered. `boot` is the kernel's identifier of this boot. `evicted_before` are
/// the claims for whose evicted pods the role has come here.
pub fn examine(
    api: &dyn Api,
    config: &Config,
    duty: Duty,
    boot: &str,
    evicted_before: &[String],
) -> (Option<Flaw>, Sighting) {
    if let Some(error) = api.get("/readyz", &[]).err().filter(ApiError::is_silence) {
        let flaw = Flaw {
            part: Part::ApiServer,
            what: format!("its API server does not answer: {}", error.why),
            remedy: format!(
                "`journalctl -eu {}`",
                config.k8s.unit(config.k8s.distribution.api_server)
            ),
        };
        return (Some(flaw), Sighting::default());
    }
    // The server calls itself ready before all its connections to the datastore work. Its silence has ended the watches.
    let nodes = node::list(api);
    let mut seen = Sighting {
        api_answers: !nodes.as_ref().is_err_and(ApiError::is_silence),
        ..Sighting::default()
    };
    let all = nodes.unwrap_or_default();
    let flaw = match config.this_node().and_then(|own| node::find(&all, own)) {
        Some(object) => find_flaw(api, config, duty, object, (evicted_before, &mut seen)),
        None => {
            let own = all.iter().find(|one| one.boot() == Some(boot));
            seen.other_name = own.map(|own| printable(own.name()).into());
            explain_missing(config).filter(|_| own.is_none() && !all.is_empty())
        }
    };
    // A flaw may move the voter.
    match api.find_unwatched().filter(|_| flaw.is_some()) {
        Some(server) => examine(server, config, duty, boot, evicted_before),
        None => (flaw, seen),
    }
}

/// A kubelet registers its Node only when it starts.
fn explain_missing(config: &Config) -> Option<Flaw> {
    let (k8s, [kubelet, _]) = (&config.k8s, config.k8s.distribution.name_node_services());
    k8s.services.iter().any(|one| one == kubelet).then(|| Flaw {
        part: Part::Kubelet,
        what: "Kubernetes has no Node for it, so no pod can run there".into(),
        remedy: format!(
            "`snap restart {}.{kubelet}` there registers the Node again, without its labels and taints",
            k8s.snap
        ),
    })
}

/// Also notes in `seen` a pod that has brought the pressure along.
fn find_flaw(
    api: &dyn Api,
    config: &Config,
    duty: Duty,
    object: &NodeObject,
    (evicted_before, seen): (&[String], &mut Sighting),
) -> Option<Flaw> {
    let (own, peer) = config.this_node().zip(config.peer_node())?;
    if let Some(why) = object.explain_unready() {
        return Some(Flaw {
            part: match why.contains(NO_NETWORK) {
                true => Part::Network,
                false => Part::Kubelet,
            },
            what: format!("its Node is not ready: {why}"),
            remedy: Obstacle::NotReady.advise(object.name()),
        });
    }
    let storage = config.storage.as_ref()?;
    if duty != Duty::Voter || !object.may_repel() {
        return None;
    }
    let survey = Survey::read(api).ok()?;
    let displaced = survey.list_displaced(storage, own, peer);
    seen.greedy = displaced.iter().find_map(|(pod, why)| {
        let resource = why.find_pressure()?;
        pod.list_claims()
            .any(|claim| evicted_before.contains(&claim))
            .then(|| (printable(&pod.name()).into(), printable(resource).into()))
    });
    let (pod, why) = displaced.first().filter(|_| seen.greedy.is_none())?;
    let (part, what) = match (why, why.find_pressure()) {
        (_, Some(resource)) => (Part::Pressure, format!("it is under {resource} pressure")),
        (Obstacle::Taint { key, .. }, None) => (
            match NETWORK_TAINTS.contains(&&**key) {
                true => Part::Network,
                false => Part::Taint,
            },
            format!("it has the taint {key}"),
        ),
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
