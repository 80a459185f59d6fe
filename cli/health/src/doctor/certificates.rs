//! Says until when the certificates are valid. One that expires soon is a condition.

use two_node_ha_host::certificates;
use two_node_ha_node::clock;

use super::{Finding, Node};

pub(super) fn examine(node: &Node<'_>) -> Option<Finding> {
    let all = certificates::all(node.paths, node.config);
    let valid = format!("all valid until {}", clock::text(all.first()?.at));
    let is_good = certificates::due(&all, clock::now()).is_empty();
    is_good.then(|| Finding::good("certificates", valid))
}
