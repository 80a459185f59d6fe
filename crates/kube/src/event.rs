//! Events, which `kubectl events` and `kubectl describe` show for an hour.

use std::time::SystemTime;

use http::Method;
use serde_json::{Value, json};

use super::api::{self, Api, ApiError};
use super::metadata::text;

const SOURCE: &str = "two-node-ha";

pub struct Event<'a> {
    /// An event of the same name is not recorded again.
    pub name: String,
    pub is_warning: bool,
    pub reason: &'a str,
    pub message: &'a str,
}

impl Event<'_> {
    pub fn record_for_node(&self, api: &dyn Api, node: &str) -> Result<(), ApiError> {
        // The kubelet, too, gives a Node's name as its uid.
        self.record(
            api,
            "default",
            &json!({"apiVersion": "v1", "kind": "Node", "name": node, "uid": node}),
        )
    }

    pub(super) fn record(
        &self,
        api: &dyn Api,
        namespace: &str,
        object: &Value,
    ) -> Result<(), ApiError> {
        let now = humantime::format_rfc3339_seconds(SystemTime::now()).to_string();
        let event = json!({
            "metadata": {"name": self.name},
            "involvedObject": object,
            "type": if self.is_warning { "Warning" } else { "Normal" },
            "reason": self.reason,
            "message": self.message,
            "source": {"component": SOURCE},
            "firstTimestamp": now, "lastTimestamp": now, "count": 1,
        });
        match api.change(
            Method::POST,
            &format!("/api/v1/namespaces/{namespace}/events"),
            &event,
        ) {
            Err(error) if error.is_outdated() => Ok(()),
            done => done,
        }
    }
}

/// The reason and the message of our newest event about a Node that has one of these reasons.
pub fn find_newest(api: &dyn Api, reasons: &[&str]) -> Result<Option<[String; 2]>, ApiError> {
    let all: Vec<Value> = api::select(
        api,
        "/api/v1/namespaces/default/events",
        &format!("source={SOURCE}"),
    )?;
    let ours = all
        .iter()
        .filter(|one| reasons.iter().any(|reason| one["reason"] == *reason));
    // The nodes' clocks may differ.
    let newest = ours.max_by_key(|one| {
        text(&one["metadata"]["resourceVersion"])
            .parse::<u64>()
            .ok()
    });
    Ok(newest.map(|one| [text(&one["reason"]), text(&one["message"])]))
}
