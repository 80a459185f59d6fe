//! With a witness, a node that boots alone has a quorum, and Pacemaker starts DRBD. Only DRBD knows whether the copy is
//! the newest. fence-peer refuses the promotion of any other, so the plan only says why nothing happens.

use two_node_ha_config::Config;

use super::Decision;
use crate::condition::Kind;
use crate::observation::{Observation, Role};

/// The peer may have written more than this node has.
pub const COPY_MAY_BE_OLDER: Kind = Kind::degraded("copy-may-be-older", "A node has started alone");

/// Adds the reason to the decision of a node whose peer has not answered.
pub(super) fn explain(o: &Observation, config: &Config, waits: Decision) -> Decision {
    let is_unproven = o.drbd.role == Role::Secondary && !o.drbd.up_to_date && !o.drbd.connected;
    if config.witness.is_none() || !is_unproven {
        return waits;
    }
    let peer = &o.peer;
    let what = format!(
        "this node does not take over: its copy of the volume is not known to be the newest, and {peer} may have \
         written more"
    );
    let remedy = format!(
        "switch {peer} on, and the rest happens by itself. If that is impossible, make sure that it is off, then: \
         `two-node-ha alone`"
    );
    let kind = COPY_MAY_BE_OLDER;
    waits
        .because(format!("{what} ({})", o.drbd.summary))
        .warning(kind.raise(what).with_remedy(remedy))
}
