//! Which node deletes a constraint once both copies are the same.

use two_node_ha_pacemaker::FencingConstraint;

use crate::disks::Disks;
use crate::view::Subject;

/// Whether this node leaves the deletion to its peer, which the constraint allows.
///
/// A primary relies on its constraint as soon as *it* loses the link. This node may notice the loss seconds later, and
/// until then still sees both copies connected and in sync.
///
/// With a witness a secondary relies on it, too: its metadata may still say that this node is outdated, and it could
/// boot alone with that after this node has taken over.
pub fn is_left_to_peer(subject: &Subject, disks: &Disks, constraint: &FencingConstraint) -> bool {
    constraint.forbids(&subject.me) && (disks.peer_primary || subject.witness)
}
