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
//! thread then only meets those that fail at their start. It stops no unit, so sbd stays as it is.

use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use two_node_ha_command::{Call, Runner, System, succeed};
use two_node_ha_host::holder;
use two_node_ha_node::Paths;

/// The units of both, in the order in which they start.
pub(super) const UNITS: [&str; 2] = ["corosync.service", "pacemaker.service"];

/// How long a unit must be down before it is started, and the retry interval. This leaves the peer time to fence a node
/// that has dropped out of the cluster.
const GRACE: Duration = Duration::from_secs(60);

/// How Pacemaker ends after a fatal error. systemd does not restart it then, because it may have left the voter running.
const GAVE_UP: &str = "ExecMainStatus=100";

/// Timeout of systemctl.
const COMMAND: Duration = Duration::from_secs(30);

/// Starts the monitor thread. `changes` must already be subscribed to the units' state changes; the thread exits when
/// that channel closes. It does not poll while both units run.
pub(super) fn start(paths: &Paths, peer: &str, changes: Receiver<()>) -> Result<(), String> {
    let (paths, peer) = (paths.clone(), peer.to_owned());
    thread::Builder::new()
        .name("corosync".into())
        .spawn(move || {
            let mut checks = UnitChecks::default();
            loop {
                // If the lock cannot be checked, assume that this node runs the voter.
                let is_voter = holder::is_held(&paths).unwrap_or(true);
                let change = match checks.check(&System::new(), is_voter, &peer, Instant::now()) {
                    Some(left) => changes.recv_timeout(left),
                    None => changes.recv().map_err(|_| RecvTimeoutError::Disconnected),
                };
                if change == Err(RecvTimeoutError::Disconnected) {
                    return;
                }
                // The next check covers all changes until now.
                while changes.try_recv().is_ok() {}
            }
        })
        .map(drop)
        .map_err(|error| format!("starting the thread that monitors Corosync: {error}"))
}

/// State of the checks.
#[derive(Debug, Default)]
struct UnitChecks {
    /// Since when a unit has been down, or when it was last started.
    down: Option<Instant>,
    /// Whether the outage has been logged.
    logged: bool,
}

impl UnitChecks {
    /// Starts the units that have been down for long enough. Returns when to check again even if nothing changes;
    /// `None` if both run.
    fn check(
        &mut self,
        runner: &dyn Runner,
        is_voter: bool,
        peer: &str,
        now: Instant,
    ) -> Option<Duration> {
        let down = down(runner);
        if down.is_empty() {
            *self = Self::default();
            return None;
        }
        let since = *self.down.get_or_insert(now);
        let left = GRACE.saturating_sub(now.saturating_duration_since(since));
        if !left.is_zero() {
            return Some(left);
        }
        self.down = Some(now);
        self.start_units(runner, &down, is_voter, peer);
        Some(GRACE)
    }

    fn start_units(&mut self, runner: &dyn Runner, down: &[&str], is_voter: bool, peer: &str) {
        let logged = std::mem::replace(&mut self.logged, true);
        let units = down.join(" ");
        if is_voter {
            if !logged {
                tracing::warn!(
                    "{units} ended on this node, and systemd does not start it again. The voter keeps running here, \
                     and {peer} cannot take over. Switch {peer} on first, and then type `systemctl restart corosync \
                     pacemaker`: alone this node has no quorum, and Pacemaker would stop the voter"
                );
            }
            return;
        }
        if down == UNITS {
            kill_leftover_daemons(runner);
        }
        let start = Call::new("systemctl", COMMAND).args(["start", "--no-block"]);
        match succeed(runner, &start.args(down)) {
            Ok(_) if logged => {}
            Ok(_) => tracing::warn!(
                "{units} had ended on this node, and is started again, each minute until it stays up: `journalctl -b \
                 -u corosync -u pacemaker` has the reason"
            ),
            Err(why) => tracing::warn!("{units} has ended and cannot be started again: {why}"),
        }
    }
}

/// Pacemaker's unit leaves the daemons behind when pacemakerd ends, and those that were just starting outlive Corosync
/// too. Beside them a new Pacemaker answers no probe, and the cluster then stops the voter on the other node.
///
/// While Corosync runs they still do their work, and killing them would have this node fenced.
fn kill_leftover_daemons(runner: &dyn Runner) {
    let kill = Call::new("systemctl", COMMAND).args(["kill", "--signal=KILL", UNITS[1]]);
    // Some versions of systemd fail if there is nothing to kill.
    if let Err(why) = succeed(runner, &kill) {
        tracing::debug!("{why}");
    }
}

/// The units that are `failed` or `activating`, have given up, or did not start at the boot for want of Corosync. Any
/// other `inactive` unit was stopped on purpose, and is left alone.
fn down(runner: &dyn Runner) -> Vec<&'static str> {
    let asks = Call::new("systemctl", COMMAND)
        .args([
            "show",
            "--property=ActiveState,ExecMainStatus,UnitFileState,InactiveExitTimestampMonotonic",
        ])
        .args(UNITS);
    let Ok(answer) = succeed(runner, &asks) else {
        return Vec::new();
    };
    let answer = String::from_utf8_lossy(&answer.stdout);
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

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;

    use super::*;

    /// The units that a check starts while both are in these states, and when the next check is due. An exit code may
    /// follow a state.
    fn look(
        checks: &mut UnitChecks,
        states: [&str; 2],
        is_voter: bool,
        now: Instant,
    ) -> (String, Option<Duration>) {
        let properties = states.map(|words| {
            let (state, code) = words.split_once(' ').unwrap_or((words, "0"));
            format!("ExecMainStatus={code}\nActiveState={state}\n")
        });
        let runner = Scripted::new().answer("systemctl", 0, properties.join("\n"));
        let next = checks.check(&runner, is_voter, "hatwo", now);
        let calls = runner.calls();
        let units = calls
            .iter()
            .find_map(|call| call.strip_prefix("systemctl start --no-block "));
        (units.unwrap_or_default().to_owned(), next)
    }

    #[test]
    fn cluster_units_that_stay_down_are_started_except_on_the_voter() {
        let both = "corosync.service pacemaker.service";
        let seen = [
            (["active", "active"], ""),
            (["failed", "active"], ""),
            (["failed", "active"], "corosync.service"),
            (["failed", "activating"], both),
            (["active", "activating"], "pacemaker.service"),
            (["active", "active"], ""),
            (["activating", "activating"], ""),
            (["active", "active"], ""),
            // An administrator has stopped them.
            (["inactive", "inactive"], ""),
            (["inactive", "inactive"], ""),
            // Pacemaker has given up, and has taken Corosync with it.
            (["failed", "inactive 100"], ""),
            (["failed", "inactive 100"], both),
            (["inactive", "inactive 100"], "pacemaker.service"),
            (["active", "deactivating 100"], ""),
        ];
        for is_voter in [false, true] {
            let (mut checks, mut now) = (UnitChecks::default(), Instant::now());
            for (states, expected) in seen {
                let (started, _) = look(&mut checks, states, is_voter, now);
                assert_eq!(started, if is_voter { "" } else { expected }, "{states:?}");
                now += GRACE;
            }
        }
    }

    #[test]
    fn a_pacemaker_that_a_failed_corosync_has_kept_from_starting_at_the_boot_is_down_too() {
        for (corosync, file, started, count) in [
            ("failed", "enabled", 0, 2),
            ("failed", "enabled", 7, 1),
            ("failed", "disabled", 0, 1),
            ("active", "enabled", 0, 0),
        ] {
            let said = format!(
                "ActiveState={corosync}\n\nActiveState=inactive\nUnitFileState={file}\nInactiveExitTimestampMonotonic={started}\n"
            );
            assert_eq!(
                down(&Scripted::new().answer("systemctl", 0, said)),
                UNITS[..count]
            );
        }
    }

    #[test]
    fn pacemakers_daemons_are_killed_first_but_only_on_a_spare_without_corosync() {
        let verbs = |down: &[&str], is_voter| {
            let runner = Scripted::new().answer("systemctl", 1, "");
            UnitChecks::default().start_units(&runner, down, is_voter, "hatwo");
            let calls = runner.calls();
            let verbs = calls.iter().filter_map(|call| call.split(' ').nth(1));
            verbs.collect::<Vec<_>>().join(" ")
        };
        assert_eq!(verbs(&UNITS, false), "kill start");
        assert_eq!(verbs(&UNITS[1..], false), "start");
        assert_eq!(verbs(&UNITS, true), "");
    }

    #[test]
    fn a_change_meanwhile_starts_nothing_and_while_both_run_there_is_no_next_check() {
        let (mut checks, began) = (UnitChecks::default(), Instant::now());
        let mut at = |seconds, states| {
            let now = began + Duration::from_secs(seconds);
            look(&mut checks, states, false, now)
        };
        let left = |seconds| (String::new(), Some(Duration::from_secs(seconds)));
        assert_eq!(at(0, ["activating", "inactive"]), left(60));
        assert_eq!(at(1, ["failed", "inactive"]), left(59));
        assert_eq!(at(59, ["failed", "activating"]), left(1));
        assert_eq!(at(59, ["active", "active"]), (String::new(), None));
        assert_eq!(at(61, ["failed", "active"]), left(60));
    }
}
