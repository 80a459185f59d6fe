//! Commands for a node's snapd, the real one or its stand-in.

use crate::client::Lab;
use crate::cluster::Node;
use crate::progress;
use crate::wait::{self, Seen};
use anyhow::{Result, ensure};
use std::time::Duration;

/// A change, in which several services may take 30 s to stop.
const CHANGE: Duration = Duration::from_secs(600);

/// Gives the real snapd the lab's programs as a new revision. `snap refresh` would need a store.
pub const TRY: &str = "snap try --classic /usr/lib/two-node-ha-lab/snap";

/// Types a command that makes a change, and again only while snapd refuses to begin it because of another one: k8sd
/// makes some after each of its starts. Returns the output.
pub fn change(lab: &Lab, node: Node, command: &str) -> Result<String> {
    progress::step(&format!("{node}# {command}"), || {
        wait::quietly("snapd to accept a change", CHANGE, || {
            let said = lab.try_run(node, &["sh", "-c", command], CHANGE)?;
            if said.err.starts_with("error: snap ") && said.err.contains("change in progress") {
                return Ok(Seen::NotYet(said.err));
            }
            ensure!(said.code == 0, "`{command}` on {node}: {said:?}");
            Ok(Seen::Ready(said.out))
        })
    })
}
