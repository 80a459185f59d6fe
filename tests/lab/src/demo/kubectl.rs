//! A write by the real kubectl, beside those of the writer.

use super::writer::Ack;
use crate::client::Lab;
use crate::cluster::Node;
use crate::snap::ApiServer;
use anyhow::{Context, Result};
use std::time::{Duration, SystemTime};

/// Creates the ConfigMap that holds this key. `None` if the nodes have no real kubectl.
pub fn write(lab: &Lab, node: Node, key: &str) -> Result<Option<Ack>> {
    if lab.snap().api_server != ApiServer::Real {
        return Ok(None);
    }
    let command = format!(
        "{} kubectl create configmap kv.{key} --from-literal=value={node}",
        lab.datastore().snap()
    );
    eprintln!("{node}# {command}");
    let script = format!("/snap/bin/{command} --output=jsonpath={{.metadata.resourceVersion}}");
    let sent = SystemTime::now();
    let version = lab.sh(node, &script, Duration::from_secs(120))?;
    Ok(Some(Ack {
        key: key.to_owned(),
        value: node.to_string(),
        revision: version.trim().parse().context("no resource version")?,
        sent,
        acked: SystemTime::now(),
        by: node,
    }))
}
