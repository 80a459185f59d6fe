//! The initial set-up of both nodes from one of them: files, keys, the volume, the start.
//!
//! A plan is made from the state of both nodes, and `init` records nothing itself. After an interruption the next
//! `init` plans and takes the steps that are left.

mod again;
mod plan;
mod transfer;

use two_node_ha_config::Config;

pub use plan::{InitStep, Plan};

use crate::tasks::{Answer, Cluster, Content, NodeState, Nodes, Overwrite, Task};

pub fn is_set_up(node: &NodeState) -> bool {
    node.moved || node.cluster == Cluster::Loaded
}

/// The state of both nodes, and what a copy of the volume holds that would be adopted.
pub fn look(nodes: &Nodes<'_>) -> Result<[NodeState; 2], String> {
    let mut seen = nodes.look()?;
    if seen.iter().any(is_set_up) {
        return Ok(seen);
    }
    for (which, node) in seen.iter_mut().enumerate() {
        // The other node's copy is overwritten unless it is whole, and half a copy cannot be mounted.
        let is_adopted = node.backing.as_ref().is_some_and(|backing| {
            matches!(backing.content, Content::FileSystem(_))
                && backing
                    .drbd
                    .as_ref()
                    .is_some_and(|copy| copy.consistent || node.voter == Some(true))
        });
        node.leftover =
            is_adopted && nodes.ask(which, &Task::HasDatabases)? != Answer::Whether(false);
    }
    Ok(seen)
}

/// Plans the set-up of both nodes. Returns `None` if nothing is left to do. The error lists every obstacle with its
/// remedy.
pub fn plan(
    nodes: [&NodeState; 2],
    config: &Config,
    typed: &[Overwrite],
    start: bool,
) -> Result<Option<Plan>, String> {
    match nodes.into_iter().any(is_set_up) {
        true => again::plan(nodes, config),
        false => plan::plan(nodes, config, typed, start).map(Some),
    }
}
