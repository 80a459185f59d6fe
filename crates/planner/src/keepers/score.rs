//! Has Pacemaker write a promotion score again that its CIB has lost.
//!
//! After trouble in the membership, a controller may delete its node's attributes from the CIB late. The attribute manager
//! still has the values, and so sees no reason to write them when DRBD's resource agent sets the same score again.

use std::time::Duration;

use super::{Next, take};

/// No event tells of that deletion.
pub const INTERVAL: Duration = Duration::from_secs(20);

/// The resources that have a current copy on this spare, and no score.
pub type View = Vec<String>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WriteAttributes;

impl super::Step for WriteAttributes {
    fn describe(&self) -> String {
        "have Pacemaker write the nodes' attributes again".into()
    }
}

#[must_use]
pub fn decide(view: &View) -> Next<WriteAttributes> {
    match view.first() {
        Some(resource) => take(
            WriteAttributes,
            &format!("this node has no promotion score for {resource}"),
        ),
        None => Next::Wait("no promotion score is known to be missing".into(), INTERVAL),
    }
}
