//! The initial set-up of both nodes from one of them: files, keys, the volume, the start.
//!
//! A plan is made from the state of both nodes, and `init` records nothing itself. After an interruption the next
//! `init` plans and takes the steps that are left.

mod again;
mod plan;
mod transfer;

use two_node_ha_config::Config;

pub use plan::Plan;
pub use transfer::carry_out;

use crate::tasks::{Cluster, NodeState, Overwrite};

/// Plans the set-up of both nodes. Returns `None` if nothing is left to do. The error lists every obstacle with its
/// remedy.
pub fn plan(
    nodes: [&NodeState; 2],
    config: &Config,
    typed: &[Overwrite],
    start: bool,
) -> Result<Option<Plan>, String> {
    let set_up = |node: &&NodeState| node.moved || node.cluster == Cluster::Loaded;
    match nodes.iter().any(set_up) {
        true => again::plan(nodes, config),
        false => plan::plan(nodes, config, typed, start).map(Some),
    }
}
