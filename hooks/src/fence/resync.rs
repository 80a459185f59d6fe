//! With a witness, the source of a resync holds the constraint until the resync has ended.
//!
//! During a resync the source's metadata says that the peer is outdated, and with that the source boots as UpToDate.
//! The target is UpToDate a moment before the source has taken that back. If the source lost its power then, the target
//! could take over, and the source could later boot alone and be promoted without those writes. DRBD asks no handler
//! for that promotion. The constraint keeps the target from taking over, and DRBD writes the metadata before it calls
//! the source's unfence-peer.
//!
//! fence-peer has usually placed the constraint already. There is none after a clean leave or a power cut of both.

use std::time::Duration;

use two_node_ha_command::Runner;
use two_node_ha_fence::{KnownNodes, Subject, View};
use two_node_ha_pacemaker::fence::{self, ChangeError};

use crate::call::chain;

/// The time limit of one program. The primary's writes wait meanwhile.
const LIMIT: Duration = Duration::from_secs(3);

/// How often the change is tried if another one comes in between.
const ATTEMPTS: usize = 3;

/// Lets only this node be promoted. An existing constraint gets a new mark, so that a deletion that is under way misses
/// it. One that allows the peer is replaced: DRBD has found the newer data here.
pub fn exclude_target(runner: &dyn Runner, subject: &Subject) -> Result<(), String> {
    let mut result = Ok(());
    for _ in 0..ATTEMPTS {
        let cib = fence::local_cib(runner, LIMIT).map_err(|error| chain(&error))?;
        let view = View::of(&cib, subject);
        let (Some(ours), KnownNodes::Both) = (&view.ours, view.knows) else {
            return Err("Pacemaker does not have this resource on both nodes".into());
        };
        result = match view.constraint.get() {
            None => fence::place(runner, &ours.marked(), view.role, LIMIT),
            Some(read) => fence::renew(runner, read, &ours.marked(), view.role, LIMIT),
        };
        if !matches!(
            result,
            Err(ChangeError::Exists | ChangeError::Changed | ChangeError::Stale)
        ) {
            break;
        }
    }
    result.map_err(|error| chain(&error))
}
