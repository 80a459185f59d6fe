//! Pods. Each change names the uid or the version, because a StatefulSet's new pod has the old one's name.

use std::time::SystemTime;

use http::Method;
use serde_json::{Value, json};
use two_node_ha_config::Node;
use two_node_ha_planner::printable::printable;
use two_node_ha_planner::workloads::{Controller, Pod};

use super::api::{self, Api, ApiError};
use super::claim_user::{ClaimUser, PODS};
use super::fit::tolerates;
use super::metadata::{is_ready, text};
use super::node::{TAINT, names_the_taint};

/// The number of characters at which a pod's reason is cut.
const LONGEST_REASON: usize = 240;

/// The seconds of grace that [`terminate`] gives.
pub const TERMINATION: u64 = 30;

/// Why a container waits on its usual way. Each other reason of the kubelet's names a failure.
const STARTING: [&str; 2] = ["ContainerCreating", "PodInitializing"];

/// The taints of a node that is away, and the seconds for which Kubernetes has every pod tolerate them.
const AWAY: ([&str; 2], u64) = (
    [
        "node.kubernetes.io/not-ready",
        "node.kubernetes.io/unreachable",
    ],
    300,
);

/// A pod with a claim that the scheduler refuses, or whose container cannot be created, may only be waiting for the storage.
fn is_stuck(pod: &ClaimUser) -> bool {
    let has_claim = pod.has_claim();
    let mut reasons = pod
        .status
        .conditions
        .iter()
        .map(|one| one.reason.as_deref());
    let needs_other_node = !has_claim && reasons.any(|reason| reason == Some("Unschedulable"));
    let passes = |reason: &str| {
        STARTING.contains(&reason) || has_claim && reason.starts_with("CreateContainer")
    };
    needs_other_node || pod.list_waiting_reasons().any(|reason| !passes(reason))
}

impl From<ClaimUser> for Pod {
    fn from(pod: ClaimUser) -> Self {
        let (stuck, grace, finished) = (is_stuck(&pod), pod.grace(), pod.has_finished());
        let node = pod.node().to_owned();
        let ClaimUser {
            metadata,
            spec,
            status,
        } = pod;
        let owner = metadata
            .owner_references
            .into_iter()
            .find(|owner| owner.controller);
        let mut unmet = status
            .conditions
            .iter()
            .filter(|condition| condition.status == "False");
        let reason = unmet.find_map(|condition| condition.message.as_deref());
        let taint = json!({"key": TAINT[0], "value": TAINT[1], "effect": TAINT[2]});
        let mut covering = spec.tolerations.iter().filter(|one| tolerates(one, &taint));
        let tolerates = covering.clone().next().is_some();
        // Who names the taint has thought of a dead node.
        let lingers = tolerates
            && covering.all(|one| text(&one["key"]).is_empty())
            && owner
                .as_ref()
                .is_some_and(|owner| owner.kind == "ReplicaSet");
        Self {
            namespace: metadata.namespace,
            name: metadata.name,
            uid: metadata.uid,
            version: metadata.resource_version,
            node,
            keeps_name: owner
                .as_ref()
                .is_some_and(|owner| owner.kind == "StatefulSet"),
            controller: match owner {
                None => Controller::None,
                Some(owner) if ["DaemonSet", "Node"].contains(&&*owner.kind) => Controller::OfNode,
                Some(owner) => Controller::Replaces(owner.uid),
            },
            terminating: metadata.deletion_grace_period_seconds,
            grace,
            stays: tolerates && !lingers,
            lingers,
            stuck,
            ready: is_ready(&status.conditions),
            finished,
            reason: reason.map(|text| printable(text).chars().take(LONGEST_REASON).collect()),
        }
    }
}

/// The pods of all namespaces. Those with claims are first, since no other replica serves in their place.
pub fn list(api: &dyn Api) -> Result<Vec<Pod>, ApiError> {
    let (mut first, mut others) = (Vec::new(), Vec::new());
    api::visit(api, PODS, "", |pod: ClaimUser| match pod.has_claim() {
        true => first.push(pod.into()),
        false => others.push(pod.into()),
    })?;
    first.append(&mut others);
    Ok(first)
}

/// Whether a pod that was created after that time has yet to start its containers.
pub fn is_any_pending(api: &dyn Api, since: SystemTime) -> Result<bool, ApiError> {
    Ok(!list_pending(api, since)?.is_empty())
}

/// Whether such a pod may replace one of another node, is not stuck, and is on this node or may still get there.
pub fn is_any_coming(api: &dyn Api, since: SystemTime, node: &Node) -> Result<bool, ApiError> {
    let places = ["", &node.name, &node.hostname];
    Ok(list_pending(api, since)?.iter().any(|pod| {
        !pod.stuck
            && pod.replaced_by().is_some()
            && places.iter().any(|own| own.eq_ignore_ascii_case(&pod.node))
    }))
}

fn list_pending(api: &dyn Api, since: SystemTime) -> Result<Vec<Pod>, ApiError> {
    let all: Vec<ClaimUser> = api::select(api, PODS, "status.phase=Pending")?;
    let recent = all.into_iter().filter(|pod| {
        let created = pod.metadata.creation_timestamp.as_deref();
        humantime::parse_rfc3339(created.unwrap_or_default()).is_ok_and(|at| at > since)
    });
    Ok(recent.map(Pod::from).collect())
}

fn path(pod: &Pod) -> String {
    format!("/api/v1/namespaces/{}/pods/{}", pod.namespace, pod.name)
}

/// Deletes the object without waiting for a kubelet.
pub fn delete_by_force(api: &dyn Api, pod: &Pod) -> Result<(), ApiError> {
    let options = json!({"gracePeriodSeconds": 0, "preconditions": {"uid": pod.uid}});
    api.change(Method::DELETE, &path(pod), &options)
}

/// Has the pod terminate, unless it has changed since it was read. With a grace period, only its kubelet or [`delete_by_force`]
/// frees its name.
pub fn terminate(api: &dyn Api, pod: &Pod) -> Result<(), ApiError> {
    let unchanged = json!({"uid": pod.uid, "resourceVersion": pod.version});
    let options = json!({"gracePeriodSeconds": TERMINATION, "preconditions": unchanged});
    api.change(Method::DELETE, &path(pod), &options)
}

/// Has the pod terminate with its own grace. A grace of 0 would free its name while it may run (I13).
pub fn end(api: &dyn Api, pod: &Pod) -> Result<(), ApiError> {
    let options =
        json!({"gracePeriodSeconds": pod.grace.max(1), "preconditions": {"uid": pod.uid}});
    api.change(Method::DELETE, &path(pod), &options)
}

/// Has the pod tolerate that its node is off. A time that its author has chosen stays.
pub fn keep(api: &dyn Api, pod: &Pod) -> Result<(), ApiError> {
    let path = path(pod);
    let object: Value = serde_json::from_slice(&api.get(&path, &[])?)
        .map_err(|error| ApiError::new(&Method::GET, &path, None, error))?;
    let before = object["spec"]["tolerations"]
        .as_array()
        .map_or(&[][..], Vec::as_slice);
    let mut after = before.to_vec();
    for one in &mut after {
        if AWAY.0.iter().any(|key| one["key"] == *key) && one["tolerationSeconds"] == AWAY.1 {
            one["tolerationSeconds"] = Value::Null;
        }
    }
    if !names_the_taint(before) {
        after.push(json!({"key": TAINT[0], "operator": "Exists"}));
    }
    if after == before {
        return Ok(());
    }
    let patch = json!({"metadata": {"uid": pod.uid}, "spec": {"tolerations": after}});
    api.change(Method::PATCH, &path, &patch)
}

/// Has the pod terminate, if its disruption budget allows that.
pub fn evict(api: &dyn Api, pod: &Pod) -> Result<(), ApiError> {
    let eviction = json!({
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": {"namespace": pod.namespace, "name": pod.name},
        "deleteOptions": {"preconditions": {"uid": pod.uid}},
    });
    api.change(Method::POST, &format!("{}/eviction", path(pod)), &eviction)
}

/// Takes the pod out of its Services. Its kubelet reverses that when it returns.
pub fn set_unready(api: &dyn Api, pod: &Pod) -> Result<(), ApiError> {
    let patch = json!({
        "metadata": {"resourceVersion": pod.version},
        "status": {"conditions": [{"type": "Ready", "status": "False", "reason": "NodeFenced"}]},
    });
    api.change(Method::PATCH, &format!("{}/status", path(pod)), &patch)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scripted::ScriptedApi;

    #[test]
    fn a_pending_pod_is_coming_if_it_may_be_a_replacement_and_is_not_stuck() {
        let config = two_node_ha_planner::world::config();
        let here = json!({"nodeName": "haone"});
        let claim = json!({"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]});
        let refused = json!({"conditions": [{"reason": "Unschedulable"}]});
        let waits =
            |list: &str, reason| json!({list: [{"state": {"waiting": {"reason": reason}}}]});
        let (main, init) = ("containerStatuses", "initContainerStatuses");
        for (owner, spec, status, is_coming) in [
            ("ReplicaSet", &here, json!({}), true),
            ("", &here, json!({}), false),
            ("DaemonSet", &here, json!({}), false),
            ("Job", &json!({"nodeName": "hatwo"}), json!({}), false),
            ("Job", &json!({}), json!({}), true),
            ("Job", &json!({}), refused.clone(), false),
            ("Job", &claim, refused, true),
            ("Job", &here, waits(main, "ContainerCreating"), true),
            ("Job", &here, waits(main, "PodInitializing"), true),
            ("Job", &here, waits(main, "ImagePullBackOff"), false),
            ("Job", &here, waits(main, "CreateContainerError"), false),
            ("Job", &claim, waits(main, "CreateContainerError"), true),
            ("Job", &claim, waits(main, "ErrImagePull"), false),
            ("Job", &here, waits(init, "CrashLoopBackOff"), false),
        ] {
            let mut pod = crate::scripted::pod("db", "", owner);
            pod["metadata"]["creationTimestamp"] = json!("2002-01-01T00:00:00Z");
            (pod["spec"], pod["status"]) = (spec.clone(), status);
            let api = ScriptedApi {
                pods: vec![pod.clone()],
                ..ScriptedApi::default()
            };
            let found = is_any_coming(&api, SystemTime::UNIX_EPOCH, config.this_node().unwrap());
            assert_eq!(found.unwrap(), is_coming, "{pod}");
        }
    }
}
