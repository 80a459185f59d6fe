//! When a backing device that has vanished and returned is attached again. [`Record`] judges the disk itself.

mod record;

use std::time::Duration;

use two_node_ha_config::Volume;

use super::Next;
pub use record::{Disk, Distrust, Place, Record, Seen};

/// The pause between two looks while something is waited for.
pub const AGAIN: Duration = Duration::from_secs(2);
/// udev or Pacemaker's monitor may be in the way of an attach for a moment.
pub const TRIES: usize = 3;

#[derive(Debug, Clone)]
pub struct View {
    pub volume: Volume,
    /// With what is seen now. `None` until DRBD has had a disk in this boot.
    pub record: Option<Record>,
    pub is_saved: bool,
    /// Whether DRBD has let go of the old device, and reaches the good copy.
    pub can_be_filled: bool,
    /// Whether this node's lost copy may be ahead of the peer's or is the only one, and DRBD is a secondary that has let
    /// go of it.
    pub is_missed: bool,
    /// Whether the disk's own metadata calls the peer's copy older.
    pub claims_newest: bool,
    /// Whether a command such as `replace` or `copies restore` may be working on the disk.
    pub is_pair_locked: bool,
    /// Why the last tries to attach it have failed.
    pub failures: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// For `status`, and for the next agent.
    Save,
    /// The whole volume is copied: a disk that has lost its power has lost its cache too, and no bitmap has those
    /// writes. Invalid data also cannot pass for current if the peer is lost right now.
    Attach,
    /// The disk has the newest data, which the peer then gets.
    AttachAsItIs,
    GiveUp(String),
}

impl super::Step for Step {
    fn describe(&self) -> String {
        match self {
            Self::Save => "record the state of the disk",
            Self::Attach => "attach the disk, which then gets the peer's whole copy",
            Self::AttachAsItIs => "attach the disk, which has the newest data",
            Self::GiveUp(_) => "leave the disk to a person",
        }
        .into()
    }

    fn uses_drbd(&self) -> bool {
        matches!(self, Self::Attach | Self::AttachAsItIs)
    }
}

#[must_use]
pub fn decide(view: &View) -> Next<Step> {
    let Some(record) = &view.record else {
        return Next::Rest("DRBD has not had its disk yet");
    };
    if !view.is_saved {
        return Next::Take(Step::Save, "it has changed".into());
    }
    if record.may_attach() && (view.can_be_filled || view.is_missed) && !view.is_pair_locked {
        let back = format!("it is back ({})", record.disk);
        return match view.failures.get(TRIES - 1) {
            Some(why) => Next::Take(
                Step::GiveUp(why.clone()),
                format!("{TRIES} tries to attach it have failed"),
            ),
            None if view.is_missed => Next::Take(Step::AttachAsItIs, back),
            None if view.claims_newest => Next::Take(
                Step::GiveUp(
                    "it has writes that the other copy lacks, which only `two-node-ha replace` with --overwrite discards"
                        .into(),
                ),
                back,
            ),
            None => Next::Take(Step::Attach, back),
        };
    }
    match (record.condition(&view.volume), record.is_waiting()) {
        (Some(condition), true) => Next::Wait(
            format!("{}; {}", condition.describe(), condition.advice()),
            AGAIN,
        ),
        (Some(condition), false) => Next::Blocked(condition.describe(), Duration::MAX),
        (None, true) => Next::Wait(
            "DRBD does not use its disk, which is still there".into(),
            AGAIN,
        ),
        (None, false) => Next::Rest("the disk is in its place"),
    }
}
