//! Split brain: each side has changes that the other side lacks.

use two_node_ha_config::VolumeKind;
use two_node_ha_fence::answer::{Answer, Level};

/// DRBD could not resolve the split brain, and has closed the connection. Nothing is discarded here: only a person
/// knows which side's writes are worth more.
pub fn unresolved(volume: VolumeKind) -> Answer {
    let reason = format!(
        "SPLIT BRAIN: both nodes have written since they last saw each other, and DRBD has cut the connection. Neither \
         side is being discarded. `{}` compares both sides, and `{} --keep NODE` ends it, with a copy of the other \
         side's data first",
        volume.command("split-brain show"),
        volume.command("split-brain resolve")
    );
    Answer {
        alert: true,
        evidence: true,
        ..Answer::ignored(Level::Critical, reason)
    }
}

/// The handshake has found a split brain. DRBD's policies (`after-sb-0pri` and so on) decide next; if they cannot, DRBD
/// calls the handler of [`unresolved`]. The evidence is always kept: a policy that resolves the split brain leaves no
/// other trace of the side that it discards.
pub fn initial() -> Answer {
    Answer {
        evidence: true,
        ..Answer::ignored(
            Level::Warning,
            "split brain found in the handshake; DRBD's after-sb policies decide what happens next",
        )
    }
}
