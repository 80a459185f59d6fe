//! Reports of a loss: of a disk, of the primary role, of quorum, or of equal copies.
//!
//! The loss is recorded, and left to DRBD's own policy and to Pacemaker unless `hooks.on_…` says otherwise. DRBD's
//! sample configuration reboots or powers off the node here, which would also end everything else that runs on it. A
//! handler cannot demote: the kernel thread that waits for the handler may be the one that the demotion would wait for.

use two_node_ha_config::{LossAction, VolumeKind};
use two_node_ha_drbd::lead::Lead;

use two_node_ha_fence::answer::{Answer, Level};

/// The backing device failed; DRBD's `on-io-error` decides whether it detaches.
pub fn local_io_error(action: LossAction, lead: Option<Lead>) -> Answer {
    let follows = match lead.is_some_and(Lead::is_ahead) {
        true => "it has writes that the peer's copy lacks, so that copy is not served",
        false => "DRBD continues with the peer's data if it can",
    };
    let what = format!(
        "the backing device failed: {follows}. `journalctl -k` has the cause, and `two-node-ha status` says what to type"
    );
    Answer::loss(Level::Critical, action, &what)
}

/// The handshake decided for the peer's data, and this node is primary.
pub fn primary_lost(action: LossAction) -> Answer {
    Answer::loss(
        Level::Critical,
        action,
        "the peer's data won, and this primary must become secondary before the nodes connect",
    )
}

/// An `after-sb` policy chose the peer's data, and this node is primary.
pub fn primary_lost_after_split_brain(action: LossAction) -> Answer {
    Answer::loss(
        Level::Critical,
        action,
        "after a split brain the peer's data won by policy, and this primary must become \
         secondary before its own changes are discarded",
    )
}

/// This node is primary with inconsistent data, and cannot access up-to-date data.
pub fn primary_without_data(action: LossAction) -> Answer {
    Answer::loss(
        Level::Critical,
        action,
        "this primary has lost the last good data in reach: its own is inconsistent. Bring the \
         peer back, or replace the disk",
    )
}

/// An online verification found differences.
pub fn out_of_sync(action: LossAction, volume: VolumeKind) -> Answer {
    let what = format!(
        "an online verification found blocks that differ between the nodes: `{} --mend` on the voter's node copies \
         them to the other",
        volume.command("verify")
    );
    Answer::loss(Level::Error, action, &what)
}

/// DRBD 9 lost its own quorum, which is not Corosync's.
pub fn quorum(action: LossAction) -> Answer {
    Answer::loss(
        Level::Error,
        action,
        "DRBD lost its quorum: its policy suspends or fails the I/O",
    )
}
