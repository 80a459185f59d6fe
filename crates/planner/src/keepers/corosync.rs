//! Restarts Corosync and Pacemaker when systemd does not.
//!
//! Corosync ends when it cannot write: a file system that is read-only for a minute is enough. systemd does not start
//! it again. It would start Pacemaker again, but not without Corosync, and after one attempt it waits forever: the unit
//! stays `activating`. Such a node would be out of the cluster, and its voter without a spare, until an administrator
//! intervenes.
//!
//! Pacemaker also gives up by itself, as when the other node tells it to shut down and it has not asked for that. systemd
//! counts that as a success. If the other node is just rebooting, neither of them would be promoted afterwards.
//!
//! On the node that runs the voter the two units are not started. Resources keep running without Pacemaker. A Corosync
//! that has just started and sees no other node has no quorum, and Pacemaker would stop the voter.
//!
//! With a witness, sbd resets a node long before [`GRACE`] is over if one of them fails after both have run. This
//! keeper then only meets those that fail at their start. It stops no unit, so sbd stays as it is.

use std::time::Duration;

use super::Next;

/// The units of both, in the order in which they start.
pub const UNITS: [&str; 2] = ["corosync.service", "pacemaker.service"];

/// If its start fails, systemd drops the starts of both, and neither counts as failed.
pub const SBD: &str = "sbd.service";

/// How long a unit must be down before it is started, and the retry interval. This leaves the peer time to fence a node
/// that has dropped out of the cluster.
pub const GRACE: Duration = Duration::from_secs(60);

/// The properties of a unit that [`find_down`] reads.
pub const PROPERTIES: &str =
    "ActiveState,ExecMainStatus,UnitFileState,InactiveExitTimestampMonotonic";

/// How Pacemaker ends after a fatal error. systemd does not restart it then, because it may have left the voter running.
const GAVE_UP: &str = "ExecMainStatus=100";

#[derive(Debug, Clone)]
pub struct View {
    pub down: Vec<&'static str>,
    /// Since one of them went down, or was last started.
    pub down_for: Duration,
    pub is_voter: bool,
    pub peer: String,
}

/// Starts these units.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Start(pub Vec<&'static str>);

impl Start {
    /// Pacemaker's unit leaves the daemons behind when pacemakerd ends, and those that were just starting outlive Corosync
    /// too. Beside them a new Pacemaker answers no probe, and the cluster then stops the voter on the other node.
    ///
    /// While Corosync runs they still do their work, and killing them would have this node fenced.
    #[must_use]
    pub fn kills_daemons(&self) -> bool {
        self.0 == UNITS
    }
}

impl super::Step for Start {
    fn describe(&self) -> String {
        format!("start {}", self.0.join(" "))
    }
}

#[must_use]
pub fn decide(view: &View) -> Next<Start> {
    let (ended, peer) = (
        format!("{} ended on this node", view.down.join(" ")),
        &view.peer,
    );
    if view.down.is_empty() {
        Next::Rest("neither Corosync nor Pacemaker has failed")
    } else if view.down_for < GRACE {
        Next::Wait(
            format!("{} may yet come up", view.down.join(" ")),
            GRACE - view.down_for,
        )
    } else if view.is_voter {
        Next::Blocked(
            format!(
                "{ended}, and systemd does not start it again. The voter keeps running here, and {peer} cannot take over. \
             Switch {peer} on first, and then type `systemctl restart corosync pacemaker`: alone this node has no \
             quorum, and Pacemaker would stop the voter"
            ),
            GRACE,
        )
    } else {
        Next::Take(
            Start(view.down.clone()),
            format!(
                "{ended}, and is started each minute until it stays up; `journalctl -b -u corosync -u pacemaker` has the reason"
            ),
        )
    }
}

/// The units that are `failed` or `activating`, have given up, or did not start at the boot for want of Corosync or sbd. Any
/// other `inactive` unit was stopped on purpose, and is left alone. `answer` is that of `systemctl show` for both and sbd.
#[must_use]
pub fn find_down(answer: &str) -> Vec<&'static str> {
    let one_has_failed = answer.contains("ActiveState=failed");
    let is_down = |properties: &str| {
        let has = |wanted| properties.lines().any(|line| line == wanted);
        has("ActiveState=failed")
            || has("ActiveState=activating")
            || has("ActiveState=inactive") && has(GAVE_UP)
            || one_has_failed
                && has("UnitFileState=enabled")
                && has("InactiveExitTimestampMonotonic=0")
    };
    UNITS
        .into_iter()
        .zip(answer.split("\n\n"))
        .filter(|(_, properties)| is_down(properties))
        .map(|(unit, _)| unit)
        .collect()
}
