//! A Deployment beside PostgreSQL, with a claim of its own, that misbehaves.

use super::IMAGE;
use super::api::{Api, is_ready, until};
use super::shop::{CLAIMS, claim};
use anyhow::{Result, ensure};
use serde_json::{Value, json};

const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";

#[derive(Debug, Clone, Copy)]
pub struct Tenant {
    pub name: &'static str,
    pub image: &'static str,
    /// A shell line. The claim is at `/claim`, and an `emptyDir` at `/scratch`.
    pub command: &'static str,
    /// The only host name on which the pod may run.
    pub tied_to: Option<&'static str>,
}

impl Tenant {
    /// One that does nothing wrong.
    #[must_use]
    pub const fn call(name: &'static str) -> Self {
        Self {
            name,
            image: IMAGE,
            command: "sleep inf",
            tied_to: None,
        }
    }

    pub fn create(self, api: Api) -> Result<()> {
        let (name, labels) = (self.name, json!({"tenant": self.name}));
        let selector: Value = (self.tied_to.into_iter())
            .map(|host| ("kubernetes.io/hostname", host))
            .collect();
        let pod = json!({
            "hostNetwork": true, "dnsPolicy": "Default", "automountServiceAccountToken": false,
            "terminationGracePeriodSeconds": 1, "nodeSelector": selector,
            "volumes": [{"name": "claim", "persistentVolumeClaim": {"claimName": name}}, {"name": "scratch", "emptyDir": {}}],
            "containers": [{
                "name": name, "image": self.image, "imagePullPolicy": "Never", "command": ["sh", "-c", self.command],
                "volumeMounts": [{"name": "claim", "mountPath": "/claim"}, {"name": "scratch", "mountPath": "/scratch"}],
            }],
        });
        let deployment = json!({"metadata": {"name": name}, "spec": {
            "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod},
        }});
        api.send("POST", CLAIMS, &claim(name, "8Mi"))?;
        api.send("POST", DEPLOYMENTS, &deployment).map(drop)
    }

    pub fn wait_until_ready(self, api: Api) -> Result<()> {
        until(&format!("a ready pod of {}", self.name), || {
            let pods = api.get(&format!(
                "{}?labelSelector=tenant%3D{}",
                super::api::PODS,
                self.name
            ))?;
            ensure!(super::api::each(&pods["items"]).any(is_ready), "none is");
            Ok(())
        })
    }

    /// Returns when its pods and its claim are gone.
    pub fn delete(self, api: Api) -> Result<()> {
        let claim = format!("{CLAIMS}/{}", self.name);
        api.delete(&format!("{DEPLOYMENTS}/{}", self.name))?;
        api.delete(&claim)?;
        until(&format!("{claim} to go"), || match api.get(&claim) {
            Err(error) if format!("{error:#}").contains("404 Not Found") => Ok(()),
            other => other.and_then(|_| anyhow::bail!("it is still there")),
        })
    }
}
