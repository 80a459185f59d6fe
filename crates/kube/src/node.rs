//! Node objects. Each change names the version that was read, so the server refuses it if anything has changed since.

use std::collections::BTreeMap;

use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use two_node_ha_config::Node;
use two_node_ha_planner::printable::printable;
use two_node_ha_planner::workloads::{KubeNode, Taint};

use super::api::{self, Api, ApiError};
use super::metadata::{CORDONED, Condition, MARKED, Metadata, is_ready, text};

pub(super) const NODES: &str = "/api/v1/nodes";

/// Key and value of the label that the node with the storage has.
pub(super) const STORAGE: [&str; 2] = ["two-node-ha/storage", "mounted"];

/// The voter's label, which `kubectl get nodes` shows as a role.
const VOTER: &str = "node-role.kubernetes.io/voter";

/// The type of our condition. As with the node problem detector, `True` is the problem.
const CANNOT_TAKE_OVER: &str = "TwoNodeHaCannotTakeOver";

/// Begins the annotation of a node that has cordoned itself.
const SHUTDOWN: &str = "shutdown of boot ";
/// Key, value and effect of the taint.
pub(super) const TAINT: [&str; 3] = [
    "node.kubernetes.io/out-of-service",
    "nodeshutdown",
    "NoExecute",
];

/// The key of the taint that precedes that one, and only keeps new pods away.
const CLOSED: &str = "two-node-ha/fenced";

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeObject {
    pub(super) metadata: Metadata,
    pub(super) spec: NodeSpec,
    pub(super) status: NodeStatus,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct NodeSpec {
    /// Kept whole, because a patch replaces the list.
    pub(super) taints: Vec<Value>,
    pub(super) unschedulable: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct NodeStatus {
    pub(super) allocatable: BTreeMap<String, String>,
    volumes_in_use: Vec<String>,
    conditions: Vec<Condition>,
    node_info: Value,
}

/// The labels, annotations and taints of a Node, without those by which Kubernetes and the network tell of its state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Labelling {
    labels: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    annotations: BTreeMap<String, String>,
    taints: Vec<Value>,
}

/// The beginnings of the annotations that belong to one registration of a node.
const OF_A_REGISTRATION: [&str; 10] = [
    "alpha.kubernetes.io/",
    "csi.volume.kubernetes.io/",
    "flannel.alpha.coreos.com/",
    "io.cilium.network.",
    "k8sd.io/",
    "network.cilium.io/",
    "node.alpha.kubernetes.io/",
    "projectcalico.org/IP",
    "two-node-ha/",
    "volumes.kubernetes.io/",
];

pub fn list(api: &dyn Api) -> Result<Vec<NodeObject>, ApiError> {
    api::list(api, NODES)
}

/// The object of a configured node. A kubelet registers its name in lower case.
pub fn find<'a>(all: &'a [NodeObject], node: &Node) -> Option<&'a NodeObject> {
    let named = |name: &str| {
        all.iter()
            .find(|object| object.name().eq_ignore_ascii_case(name))
    };
    named(&node.name).or_else(|| named(&node.hostname))
}

pub(super) fn names_the_taint(tolerations: &[Value]) -> bool {
    tolerations.iter().any(|one| one["key"] == TAINT[0])
}

fn is_out_of_service(taint: &Value) -> bool {
    taint["key"] == TAINT[0] && taint["effect"] == TAINT[2]
}

impl NodeObject {
    pub fn name(&self) -> &str {
        &self.metadata.name
    }

    /// Such as `v1.34.3`; empty if no kubelet has reported yet.
    pub fn kubelet_version(&self) -> &str {
        self.status.node_info["kubeletVersion"]
            .as_str()
            .unwrap_or_default()
    }

    /// The kernel's identifier of the boot in which its kubelet has last reported.
    pub fn boot(&self) -> Option<&str> {
        self.status.node_info["bootID"]
            .as_str()
            .filter(|id| !id.is_empty())
    }

    pub fn is_voter(&self) -> bool {
        self.metadata.labels.contains_key(VOTER)
    }

    /// Gives the node the voter's label, or takes it away.
    pub fn set_voter(&self, api: &dyn Api, is: bool) -> Result<(), ApiError> {
        match self.is_voter() == is {
            true => Ok(()),
            false => self.patch(api, json!({"labels": {VOTER: is.then_some("")}}), json!({})),
        }
    }

    /// Says whether the pair's spare cannot take over, as of now. `None` is not known.
    pub fn set_verdict(
        &self,
        api: &dyn Api,
        cannot: Option<bool>,
        reason: &str,
        message: &str,
    ) -> Result<(), ApiError> {
        let (now, status) = (
            humantime::format_rfc3339_seconds(std::time::SystemTime::now()).to_string(),
            cannot.map_or("Unknown", |is| if is { "True" } else { "False" }),
        );
        let mut own = json!({"type": CANNOT_TAKE_OVER, "status": status, "reason": reason, "message": message, "lastHeartbeatTime": now});
        if self
            .find_verdict()
            .is_none_or(|before| before.status != status)
        {
            own["lastTransitionTime"] = now.into();
        }
        self.patch_condition(api, own)
    }

    pub fn remove_verdict(&self, api: &dyn Api) -> Result<(), ApiError> {
        self.find_verdict().map_or(Ok(()), |_| {
            self.patch_condition(api, json!({"type": CANNOT_TAKE_OVER, "$patch": "delete"}))
        })
    }

    fn find_verdict(&self) -> Option<&Condition> {
        self.status
            .conditions
            .iter()
            .find(|one| one.kind == CANNOT_TAKE_OVER)
    }

    /// The server merges conditions by their type, so this needs no version.
    fn patch_condition(&self, api: &dyn Api, condition: Value) -> Result<(), ApiError> {
        api.change(
            Method::PATCH,
            &format!("{NODES}/{}/status", self.name()),
            &json!({"status": {"conditions": [condition]}}),
        )
    }

    /// Whether a volume that names this host is on this node.
    pub fn is_host(&self, host: &str) -> bool {
        self.name() == host
            || self
                .metadata
                .labels
                .get("kubernetes.io/hostname")
                .is_some_and(|own| own == host)
    }

    pub fn view(&self) -> KubeNode {
        let tainted = self.spec.taints.iter().any(is_out_of_service);
        let is_closed = self.spec.taints.iter().any(|taint| taint["key"] == CLOSED);
        KubeNode {
            name: self.name().to_owned(),
            ready: is_ready(&self.status.conditions),
            taint: match (tainted, self.metadata.annotations.marked.is_some()) {
                (false, _) | (true, false) if is_closed => Taint::Closed,
                (false, false) => Taint::Absent,
                (true, true) => Taint::Ours,
                (false, true) => Taint::Removed,
                (true, false) => Taint::Foreign,
            },
        }
    }

    /// Whether its kubelet has last reported an attached volume as mounted. Kubernetes detaches none of those.
    pub fn uses_volumes(&self) -> bool {
        !self.status.volumes_in_use.is_empty()
    }

    /// Why it is not ready, in the words of its kubelet or of the node controller.
    pub fn explain_unready(&self) -> Option<String> {
        let ready = self
            .status
            .conditions
            .iter()
            .find(|one| one.kind == "Ready")?;
        (ready.status != "True").then(|| {
            printable(ready.message.as_deref().unwrap_or("no reason is given"))
                .chars()
                .take(200)
                .collect()
        })
    }

    /// Whether a taint, or a cordon that is not ours, may keep a pod off it.
    pub fn may_repel(&self) -> bool {
        self.metadata.annotations.cordoned.is_none()
            && (self.spec.unschedulable
                || self
                    .spec
                    .taints
                    .iter()
                    .any(|taint| taint["effect"] != "PreferNoSchedule"))
    }

    pub fn takes_pods(&self) -> bool {
        !self.spec.unschedulable && is_ready(&self.status.conditions)
    }

    /// Whether it has a taint that the pods of `other` have had no need to tolerate.
    pub fn repels_pods_of(&self, other: &Self) -> bool {
        let mut taints = self.spec.taints.iter();
        taints.any(|taint| {
            taint["effect"] != "PreferNoSchedule" && !other.spec.taints.contains(taint)
        })
    }

    /// Keeps new pods off the node until the next [`Self::set_mark`].
    pub fn close(&self, api: &dyn Api) -> Result<(), ApiError> {
        let mut taints = self.spec.taints.clone();
        taints.push(json!({"key": CLOSED, "effect": "NoSchedule"}));
        self.patch(api, json!({}), json!({"taints": taints}))
    }

    /// Sets our taint and annotation in one write, or with `None` removes both. A taint of somebody else's stays theirs.
    pub fn set_mark(&self, api: &dyn Api, fencing: Option<&str>) -> Result<(), ApiError> {
        let mut taints = self.spec.taints.clone();
        taints.retain(|taint| taint["key"] != CLOSED);
        if self.metadata.annotations.marked.is_none() && taints.iter().any(is_out_of_service) {
            return self.patch(api, json!({}), json!({"taints": taints}));
        }
        taints.retain(|taint| !is_out_of_service(taint));
        taints.extend(
            fencing.map(|_| json!({"key": TAINT[0], "value": TAINT[1], "effect": TAINT[2]})),
        );
        self.patch(
            api,
            json!({"annotations": {MARKED: fencing}}),
            json!({"taints": taints}),
        )
    }

    /// Says that the node is not ready. Its kubelet reverses that when it returns.
    ///
    /// For a tainted Node this names no version: the controllers change that again and again, and the patch keeps their changes.
    pub fn set_unready(&self, api: &dyn Api) -> Result<(), ApiError> {
        let is_off = self.spec.taints.iter().any(is_out_of_service);
        let (reason, message) = match is_off {
            true => ("NodeFenced", "two-node-ha: the node is confirmed to be off"),
            false => (
                "NodeRebooted",
                "two-node-ha: the node has booted again, and its kubelet has not reported yet",
            ),
        };
        let ready =
            json!({"type": "Ready", "status": "Unknown", "reason": reason, "message": message});
        let mut patch = json!({"status": {"conditions": [ready]}});
        if !is_off {
            patch["metadata"] = json!({"resourceVersion": self.metadata.resource_version});
        }
        api.change(
            Method::PATCH,
            &format!("/api/v1/nodes/{}/status", self.name()),
            &patch,
        )
    }

    /// Cordons the node, unless it is cordoned already.
    pub fn cordon(&self, api: &dyn Api) -> Result<(), ApiError> {
        self.cordon_for(api, "maintenance")
    }

    /// The same until the node has booted again. `boot` is the kernel's identifier.
    pub fn cordon_for_shutdown(&self, api: &dyn Api, boot: &str) -> Result<(), ApiError> {
        if self.is_cordoned_by_earlier_boot(boot) {
            return self.patch(
                api,
                json!({"annotations": {CORDONED: format!("{SHUTDOWN}{boot}")}}),
                json!({}),
            );
        }
        self.cordon_for(api, &format!("{SHUTDOWN}{boot}"))
    }

    pub fn is_cordoned_by_earlier_boot(&self, boot: &str) -> bool {
        let reason = self.metadata.annotations.cordoned.as_deref();
        reason
            .and_then(|reason| reason.strip_prefix(SHUTDOWN))
            .is_some_and(|then| then != boot)
    }

    fn cordon_for(&self, api: &dyn Api, reason: &str) -> Result<(), ApiError> {
        if self.spec.unschedulable {
            return Ok(());
        }
        self.patch(
            api,
            json!({"annotations": {CORDONED: reason}}),
            json!({"unschedulable": true}),
        )
    }

    /// Reverses [`Self::cordon`]. Returns whether the node stays cordoned, because somebody else has done that.
    pub fn uncordon(&self, api: &dyn Api) -> Result<bool, ApiError> {
        if self.metadata.annotations.cordoned.is_none() {
            return Ok(self.spec.unschedulable);
        }
        self.patch(
            api,
            json!({"annotations": {CORDONED: null}}),
            json!({"unschedulable": null}),
        )?;
        Ok(false)
    }

    /// Gives the node the label of the storage, or takes it away.
    pub fn set_storage(&self, api: &dyn Api, has: bool) -> Result<(), ApiError> {
        let [key, value] = STORAGE;
        let wanted = has.then_some(value);
        if self.metadata.labels.get(key).map(String::as_str) == wanted {
            return Ok(());
        }
        self.patch(api, json!({"labels": {key: wanted}}), json!({}))
    }

    /// The object itself has only our own.
    fn read_annotations(&self, api: &dyn Api) -> Result<BTreeMap<String, String>, ApiError> {
        let all: Vec<Value> = api::list(api, NODES)?;
        let own = all
            .iter()
            .find(|one| one["metadata"]["name"] == self.name());
        let notes = own.and_then(|own| own["metadata"]["annotations"].as_object());
        let notes = notes.into_iter().flatten();
        Ok(notes
            .map(|(key, value)| (key.clone(), text(value)))
            .collect())
    }

    pub fn read_labelling(&self, api: &dyn Api) -> Result<Labelling, ApiError> {
        let mut annotations = self.read_annotations(api)?;
        annotations.retain(|key, _| !OF_A_REGISTRATION.iter().any(|own| key.starts_with(own)));
        let mut taints = self.spec.taints.clone();
        taints.retain(|taint| {
            let key = taint["key"].as_str().unwrap_or_default();
            !["node.kubernetes.io/", "node.cilium.io/", CLOSED]
                .iter()
                .any(|own| key.starts_with(own))
        });
        Ok(Labelling {
            labels: self.metadata.labels.clone(),
            annotations,
            taints,
        })
    }

    /// Adds the labels, annotations and taints that the node lacks.
    pub fn label(&self, api: &dyn Api, saved: &Labelling) -> Result<(), ApiError> {
        let (mut labels, mut taints) = (saved.labels.clone(), self.spec.taints.clone());
        labels.retain(|key, _| {
            !self.metadata.labels.contains_key(key) && key != STORAGE[0] && key != VOTER
        });
        let lacks = |taint: &&Value| {
            let is_same =
                |own: &Value| own["key"] == taint["key"] && own["effect"] == taint["effect"];
            !self.spec.taints.iter().any(is_same)
        };
        taints.extend(saved.taints.iter().filter(lacks).cloned());
        let (mut annotations, present) = (saved.annotations.clone(), self.read_annotations(api)?);
        annotations.retain(|key, _| !present.contains_key(key));
        self.patch(
            api,
            json!({"labels": labels, "annotations": annotations}),
            json!({"taints": taints}),
        )
    }

    fn patch(&self, api: &dyn Api, mut metadata: Value, spec: Value) -> Result<(), ApiError> {
        metadata["resourceVersion"] = json!(self.metadata.resource_version);
        let path = format!("/api/v1/nodes/{}", self.name());
        api.change(
            Method::PATCH,
            &path,
            &json!({"metadata": metadata, "spec": spec}),
        )
    }
}
