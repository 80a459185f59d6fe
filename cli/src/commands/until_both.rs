//! Waiting for a state of both nodes.

use std::time::Duration;

use two_node_ha_host::wait::{self, Printed};

use crate::failure::Failure;
use crate::health::picture::PairStatus;
use crate::health::picture_of;
use crate::site::Site;

/// Polling interval. Each poll queries both agents and Pacemaker.
const BETWEEN: Duration = Duration::from_secs(2);

/// Prints each change of the outlook until both nodes are as wanted.
pub fn until_both(
    site: &Site,
    within: Duration,
    wanted: impl Fn(&PairStatus) -> bool,
) -> Result<(), Failure> {
    let mut printed = Printed::default();
    let arrived = wait::until(wait::deadline(within), BETWEEN, || {
        let picture = picture_of(site);
        let (_, words) = picture.outlook();
        if printed.is_new(&words) {
            outln!("  {words}");
        }
        Ok::<_, Failure>(wanted(&picture).then_some(()))
    })?;
    arrived.ok_or_else(|| {
        format!(
            "the operation has not finished within {} s, and continues: `two-node-ha status --watch`",
            within.as_secs()
        )
        .into()
    })
}
