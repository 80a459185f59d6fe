//! An API with fixed objects, which records the changes that it is asked for. The lab has the real one.

use std::cell::RefCell;

use http::Method;
use serde_json::{Value, json};

use super::api::{Api, ApiError};

#[derive(Default)]
pub struct ScriptedApi<'a> {
    pub nodes: Vec<Value>,
    pub pods: Vec<Value>,
    pub secrets: Vec<Value>,
    pub leases: Vec<Value>,
    pub claims: Vec<Value>,
    pub volumes: Vec<Value>,
    pub classes: Vec<Value>,
    pub slices: Vec<Value>,
    pub attachments: Vec<Value>,
    pub events: Vec<Value>,
    pub services: Vec<Value>,
    pub namespaces: Vec<Value>,
    /// The validating ones.
    pub webhooks: Vec<Value>,
    /// Called with method and path of each request. It returns the status of a refusal.
    pub on_request: Option<Refusal<'a>>,
    pub changes: RefCell<Vec<(String, Value)>>,
}

type Refusal<'a> = &'a dyn Fn(&str) -> Option<u16>;

impl ScriptedApi<'_> {
    /// Method and path of the changes since the last call.
    pub fn requests(&self) -> Vec<String> {
        self.changes
            .take()
            .into_iter()
            .map(|(request, _)| request)
            .collect()
    }

    /// Adds a pod with a claim, which is bound to a volume with this `spec`. All three have the pod's name.
    pub fn add_with_volume(&mut self, mut pod: Value, mut spec: Value) {
        let name = pod["metadata"]["name"].clone();
        let claim = json!({"namespace": "shop", "name": name, "uid": name});
        pod["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": name}}]);
        spec["claimRef"] = claim.clone();
        self.pods.push(pod);
        self.volumes
            .push(json!({"metadata": {"name": name}, "spec": spec}));
        let size = json!({"storage": "1Mi"});
        self.claims.push(json!({"metadata": claim, "spec": {"volumeName": name, "resources": {"requests": size}}, "status": {"capacity": size}}));
    }

    fn admit(&self, method: &Method, path: &str) -> Result<String, ApiError> {
        let request = format!("{method} {path}");
        match self.on_request.and_then(|refusal| refusal(&request)) {
            None => Ok(request),
            status => Err(ApiError::new(method, path, status, "refused")),
        }
    }
}

impl Api for ScriptedApi<'_> {
    /// Answers with one object on each page.
    fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Vec<u8>, ApiError> {
        self.admit(&Method::GET, path)?;
        if let Some((_, name)) = path.split_once("/pods/") {
            let pod = self.pods.iter().find(|pod| pod["metadata"]["name"] == name);
            return Ok(json!(pod).to_string().into());
        }
        if query.is_empty() {
            return Ok(b"{}".into());
        }
        let all = match path.rsplit('/').next() {
            Some("nodes") => &self.nodes,
            Some("pods") => &self.pods,
            Some("secrets") => &self.secrets,
            Some("persistentvolumeclaims") => &self.claims,
            Some("persistentvolumes") => &self.volumes,
            Some("storageclasses") => &self.classes,
            Some("endpointslices") => &self.slices,
            Some("volumeattachments") => &self.attachments,
            Some("events") => &self.events,
            Some("services") => &self.services,
            Some("namespaces") => &self.namespaces,
            Some("validatingwebhookconfigurations") => &self.webhooks,
            _ => &self.leases,
        };
        let at: usize = query[1].1.parse().unwrap_or(0);
        let next = all
            .get(at + 1)
            .map(|_| (at + 1).to_string())
            .unwrap_or_default();
        Ok(
            json!({"metadata": {"continue": next}, "items": all.get(at..=at)})
                .to_string()
                .into(),
        )
    }

    fn change(&self, method: Method, path: &str, body: &Value) -> Result<(), ApiError> {
        let request = self.admit(&method, path)?;
        self.changes.borrow_mut().push((request, body.clone()));
        Ok(())
    }
}

/// A ready node with a taint of its administrator.
pub fn node(name: &str) -> Value {
    json!({
        "metadata": {"name": name, "resourceVersion": "7"},
        "spec": {"taints": [{"key": "theirs", "effect": "PreferNoSchedule"}]},
        "status": {"allocatable": {"cpu": "1", "pods": "110"}, "conditions": [{"type": "Ready", "status": "True"}]},
    })
}

/// A ready pod. An empty `kind` means that it has no controller.
pub fn pod(name: &str, node: &str, kind: &str) -> Value {
    json!({
        "metadata": {
            "namespace": "shop", "name": name, "uid": format!("{name}@{node}"), "resourceVersion": "8",
            "ownerReferences": [{"kind": kind, "uid": kind, "controller": !kind.is_empty()}],
        },
        "spec": {"nodeName": node, "tolerations": [{"key": "node.kubernetes.io/unreachable", "operator": "Exists"}]},
        "status": {"conditions": [{"type": "Ready", "status": "True"}]},
    })
}
