//! The API of Kubernetes, through the proxy in front of a node's real API server.

use crate::client::Lab;
use crate::cluster::Node;
use crate::demo::http;
use crate::net;
use crate::scenario::SETTLE;
use crate::wait::{self, Seen};
use anyhow::{Context, Result};
use serde_json::Value;
use std::time::Duration;

const REQUEST: Duration = Duration::from_secs(20);

pub const PODS: &str = "/api/v1/namespaces/default/pods";

/// The API server of one node.
#[derive(Clone, Copy)]
pub struct Api {
    supervisor: u32,
    node: Node,
}

/// A pod of the application.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pod {
    pub name: String,
    pub uid: String,
    /// Its label `app`.
    pub app: String,
    pub node: Option<Node>,
    /// Whether it is ready and not terminating.
    pub ready: bool,
}

impl Api {
    pub fn of(lab: &Lab, node: Node) -> Result<Self> {
        let supervisor = lab.status()?.supervisor;
        Ok(Self { supervisor, node })
    }

    /// Sends one request. A `PATCH` is a strategic merge patch.
    pub fn send(self, method: &str, path: &str, body: &Value) -> Result<Value> {
        let body = match body {
            Value::Null => String::new(),
            body => body.to_string(),
        };
        let text = net::inside(self.supervisor, || {
            http::request(self.node, method, path, &body, REQUEST)
        })?;
        serde_json::from_str(&text).with_context(|| format!("read the answer to {method} {path}"))
    }

    pub fn get(self, path: &str) -> Result<Value> {
        self.send("GET", path, &Value::Null)
    }

    /// Deletes an object, unless it is gone.
    pub fn delete(self, path: &str) -> Result<()> {
        until(&format!("{path} to be deleted"), || {
            match self.send("DELETE", path, &Value::Null) {
                Err(error) if !format!("{error:#}").contains("404 Not Found") => Err(error),
                _ => Ok(()),
            }
        })
    }

    pub fn node(self, node: Node) -> Result<Value> {
        self.get(&format!("/api/v1/nodes/{node}"))
    }

    /// Changes the `spec` of a Node as it is now, and again after a conflict.
    pub fn change_node(self, node: Node, spec: impl Fn(&Value) -> Value) -> Result<()> {
        until(&format!("a change of the Node {node}"), || {
            let before = self.node(node)?;
            let patch = serde_json::json!({
                "metadata": {"resourceVersion": before["metadata"]["resourceVersion"]},
                "spec": spec(&before["spec"]),
            });
            self.send("PATCH", &format!("/api/v1/nodes/{node}"), &patch)
                .map(drop)
        })
    }

    pub fn pods(self) -> Result<Vec<Pod>> {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let read = |pod: &Value| Pod {
            name: text(&pod["metadata"]["name"]),
            uid: text(&pod["metadata"]["uid"]),
            app: text(&pod["metadata"]["labels"]["app"]),
            node: Node::parse(&text(&pod["spec"]["nodeName"])).ok(),
            ready: is_ready(pod) && pod["metadata"]["deletionTimestamp"].is_null(),
        };
        Ok(each(&self.get(PODS)?["items"]).map(read).collect())
    }
}

/// The elements of a list that may be missing.
pub fn each(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Whether a Pod or a Node is ready.
pub fn is_ready(object: &Value) -> bool {
    each(&object["status"]["conditions"]).any(|c| c["type"] == "Ready" && c["status"] == "True")
}

/// Repeats an attempt until it succeeds: API servers come and go.
pub fn until<T>(what: &str, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    wait::quietly(what, SETTLE, || {
        Ok(attempt().map_or_else(|error| Seen::NotYet(format!("{error:#}")), Seen::Ready))
    })
}
