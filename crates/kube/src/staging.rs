//! The claim by which an export gets a volume of another class, and the pod that has that volume mounted on the voter.

use http::Method;
use serde_json::{Value, json};
use two_node_ha_planner::claims::Claim;

use super::api::{self, Api, ApiError};
use super::metadata::text;
use super::quantity;

const PREFIX: &str = "exporting-";
/// The annotation with the reclaim policy that the volume came with. It is set once the volume was found empty.
const POLICY: &str = "two-node-ha/export-policy";
const ATTACHMENTS: &str = "/apis/storage.k8s.io/v1/volumeattachments";
/// The user of the image `pause`.
const NOBODY: u32 = 65535;

/// The uid of the claim for whose export this one was made.
pub fn find_exported_uid(staging: &Claim) -> Option<&str> {
    staging.name.strip_prefix(PREFIX)
}

/// Both objects, which have the same name, and are in the namespace of the claim that is exported.
#[derive(Clone, Copy)]
pub struct Staging<'a> {
    pub api: &'a dyn Api,
    pub claim: &'a Claim,
}

impl Staging<'_> {
    pub fn name(self) -> String {
        format!("{PREFIX}{}", self.claim.uid)
    }

    pub fn full_name(self) -> String {
        format!("{}/{}", self.claim.namespace, self.name())
    }

    /// Where the pod's container has the volume.
    pub fn mount_path(self) -> String {
        format!("/{}", self.name())
    }

    fn locate(self, kind: &str) -> String {
        format!("/api/v1/namespaces/{}/{kind}", self.claim.namespace)
    }

    fn locate_own(self, kind: &str) -> String {
        format!("{}/{}", self.locate(kind), self.name())
    }

    pub fn create_claim(self, class: &str, size: u64) -> Result<(), ApiError> {
        let claim = json!({"metadata": {"name": self.name()}, "spec": {
            "storageClassName": class,
            "accessModes": self.claim.modes,
            "resources": {"requests": {"storage": quantity::format(size)}},
        }});
        (self.api).change(Method::POST, &self.locate("persistentvolumeclaims"), &claim)
    }

    /// The pod meets the Pod Security Standard `restricted`, and a namespace's quota. It names its node by an affinity,
    /// because some classes make a volume only for the scheduler.
    pub fn create_pod(self, node: &str, image: &str) -> Result<(), ApiError> {
        let here = json!({"key": "metadata.name", "operator": "In", "values": [node]});
        let pod = json!({"metadata": {"name": self.name()}, "spec": {
            "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [{"matchFields": [here]}]}}},
            "tolerations": [{"operator": "Exists", "effect": "NoSchedule"}],
            "automountServiceAccountToken": false,
            "dnsPolicy": "Default",
            "terminationGracePeriodSeconds": 1,
            "securityContext": {"runAsNonRoot": true, "runAsUser": NOBODY, "seccompProfile": {"type": "RuntimeDefault"}},
            "volumes": [{"name": "copy", "persistentVolumeClaim": {"claimName": self.name()}}],
            "containers": [{
                "name": "pause", "image": image, "imagePullPolicy": "IfNotPresent",
                "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
                "resources": {"requests": {"cpu": "1m", "memory": "1Mi"}, "limits": {"cpu": "250m", "memory": "64Mi"}},
                "volumeMounts": [{"name": "copy", "mountPath": self.mount_path()}],
            }],
        }});
        self.api.change(Method::POST, &self.locate("pods"), &pod)
    }

    /// What [`Self::note_policy`] was given.
    pub fn read_policy(self) -> Result<Option<String>, ApiError> {
        let claim: Value = api::read(self.api, &self.locate_own("persistentvolumeclaims"), &[])?;
        Ok(claim["metadata"]["annotations"][POLICY]
            .as_str()
            .map(Into::into))
    }

    pub fn note_policy(self, policy: &str) -> Result<(), ApiError> {
        let patch = json!({"metadata": {"annotations": {POLICY: policy}}});
        let path = self.locate_own("persistentvolumeclaims");
        self.api.change(Method::PATCH, &path, &patch)
    }

    pub fn delete_pod(self) -> Result<(), ApiError> {
        self.delete("pods")
    }

    pub fn delete_claim(self) -> Result<(), ApiError> {
        self.delete("persistentvolumeclaims")
    }

    fn delete(self, kind: &str) -> Result<(), ApiError> {
        match (self.api).change(Method::DELETE, &self.locate_own(kind), &json!({})) {
            Err(error) if error.status == Some(404) => Ok(()),
            done => done,
        }
    }
}

/// Whether a node has the volume of this name attached. Its driver needs the PersistentVolume to detach it.
pub fn is_attached(api: &dyn Api, volume: &str) -> Result<bool, ApiError> {
    let all: Vec<Value> = api::list(api, ATTACHMENTS)?;
    Ok((all.iter()).any(|one| text(&one["spec"]["source"]["persistentVolumeName"]) == volume))
}
