//! Disconnects and connects DRBD, so that it calls its fence-peer handler again.
//!
//! DRBD calls the handler whenever a connection ends, and also on `drbdadm disconnect` while it waits for a lost peer.
//! With no peer connected, the disconnect interrupts no replication, and `drbdadm connect` undoes it.
//!
//! If the agent died between the two commands, DRBD would stay disconnected, and the copies would diverge. So until
//! DRBD is reconnected, a marker file (the mark) records that it was the agent that disconnected it.
//!
//! - The mark is not in the journal, which records only the last step: other steps may follow before DRBD is connected.
//! - The mark is in `/run`: a boot starts DRBD's connection anew, and a later disconnect is not the agent's.
//! - The mark is removed as soon as an observation shows DRBD connecting, for the same reason.
//!
//! `two-node-ha verify --mend` uses the same commands while the peer is connected.

use std::time::Duration;

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_config::Config;
use two_node_ha_disk as disk;
use two_node_ha_host::live;
use two_node_ha_node::Paths;
use two_node_ha_pacemaker::lock;
use two_node_ha_planner::observation::{Drbd, Known, Role, Suspended};

use super::{Actor, Error, Outcome};
use crate::observe::node;

/// Timeout for the handlers' lock. It is short because the planner retries the step if a handler is running.
const LOCK: Duration = Duration::from_millis(500);

/// Timeout of drbdadm, which waits for the connection's kernel threads.
const CHANGE: Duration = Duration::from_secs(20);

impl Actor {
    pub(super) fn ask_fence_peer(&self) -> Result<Outcome, Error> {
        call_handler_again(&*self.runner, &self.paths, &self.config)
            .map(|()| Outcome::FencePeerAsked)
    }

    /// Has DRBD copy the blocks that differ to the peer. If this leaves DRBD disconnected, a later step connects it
    /// again.
    pub fn mend_peers_copy(&self) -> Result<(), Error> {
        resync_marked(&*self.runner, &self.paths, &self.config)
    }

    /// Removes the file that records a disconnect by the agent, once an observation has shown DRBD connecting. This
    /// cannot race with a new disconnect, because the worker runs one job at a time.
    pub fn forget_own_disconnect(&self) {
        remove_mark(&self.paths);
    }
}

/// Disconnects and reconnects DRBD, or only reconnects it if an earlier attempt left it disconnected. After a failure
/// in between, the marker file stays until DRBD is reconnected.
pub fn call_handler_again(
    runner: &dyn Runner,
    paths: &Paths,
    config: &Config,
) -> Result<(), Error> {
    // The lock is released at once, because the handler that DRBD is about to call needs it.
    drop(lock::take(&paths.run(), &config.volume.resource, LOCK).map_err(Error::guard)?);
    let drbd = live::drbd(runner, config);
    if drbd.alone {
        require_own_disconnect(paths, &drbd)?;
    } else {
        require_lost_peer(&drbd)?;
        return reconnect(runner, paths, config);
    }
    drbdadm(runner, config, "connect")?;
    remove_mark(paths);
    Ok(())
}

fn reconnect(runner: &dyn Runner, paths: &Paths, config: &Config) -> Result<(), Error> {
    set_mark(paths);
    drbdadm(runner, config, "disconnect")?;
    drbdadm(runner, config, "connect")?;
    remove_mark(paths);
    Ok(())
}

/// Resyncs the blocks that an online verification found out of sync. DRBD does that only on a reconnect.
pub fn resync_marked(runner: &dyn Runner, paths: &Paths, config: &Config) -> Result<(), Error> {
    let drbd = live::drbd(runner, config);
    // From a secondary the blocks would be copied in the wrong direction, and a running resync copies them anyway.
    if drbd.role != Role::Primary || !drbd.equal {
        return Err(Error::guard(format!(
            "this node does not have both {} and an intact local copy ({})",
            config.volume.kind(),
            drbd.summary
        )));
    }
    reconnect(runner, paths, config)
}

fn require_lost_peer(drbd: &Drbd) -> Result<(), Error> {
    if drbd.role != Role::Primary || drbd.connected {
        return Err(Error::guard(format!(
            "DRBD has no lost peer to ask about ({})",
            drbd.summary
        )));
    }
    if drbd.suspended != Some(Suspended::Fencing) {
        return Err(Error::guard(format!(
            "no write waits for it any more ({})",
            drbd.summary
        )));
    }
    Ok(())
}

/// Allows connecting only after a disconnect by the agent. A disconnected DRBD may also have reported a split brain,
/// which has to be resolved first.
fn require_own_disconnect(paths: &Paths, drbd: &Drbd) -> Result<(), Error> {
    if !paths.own_disconnect().exists() {
        return Err(Error::guard(format!(
            "it was not the agent that disconnected DRBD ({})",
            drbd.summary
        )));
    }
    let resolving = matches!(node::resolution(paths), Known::Present(_));
    if resolving || node::split_brain_reported(paths) {
        return Err(Error::guard("both nodes have written to their copies"));
    }
    Ok(())
}

/// Creates the file that records a disconnect by the agent. A failure is only logged: aborting would leave all writes
/// suspended, whereas the file matters only in the unlikely case of a crash before the reconnect.
fn set_mark(paths: &Paths) {
    let path = paths.own_disconnect();
    if let Err(error) = disk::atomic::replace(&path, b"") {
        tracing::warn!(
            "{}: {error}; should this agent end before DRBD is connected again, it stays disconnected \
             until `drbdadm connect RESOURCE`",
            path.display()
        );
    }
}

fn remove_mark(paths: &Paths) {
    let path = paths.own_disconnect();
    if let Err(error) = disk::remove_file_if_there(&path) {
        tracing::warn!("removing {}: {error}", path.display());
    }
}

pub fn drbdadm(runner: &dyn Runner, config: &Config, command: &str) -> Result<(), Error> {
    let call = Call::new("drbdadm", CHANGE).args([command, config.volume.resource.as_str()]);
    tracing::info!("`{call}`");
    succeed(runner, &call).map(drop).map_err(Error::local)
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::Output;
    use two_node_ha_drbd::Handler;
    use two_node_ha_evidence::Evidence;
    use two_node_ha_host::store::Record;
    use two_node_ha_planner::record::Resolution;

    use super::*;
    use crate::act::FailureKind;
    use crate::act::tests::{config, drbd};

    /// The paths of a node, with or without the mark.
    struct Node {
        paths: Paths,
        _dir: tempfile::TempDir,
    }

    /// A drbdadm that succeeds, and requires the mark.
    fn noted(mark: &std::path::Path, _: &Call) -> Result<Output, two_node_ha_command::Error> {
        assert!(mark.exists(), "nothing says who disconnects");
        Ok(Output {
            exit: two_node_ha_command::Exit::Code(0),
            stdout: Vec::new(),
            stderr: Vec::new(),
        })
    }

    impl Node {
        fn new(own: bool) -> Self {
            let dir = tempfile::tempdir().unwrap();
            let paths = Paths::rooted(dir.path().to_path_buf());
            for path in [paths.run(), paths.state()] {
                std::fs::create_dir_all(path).unwrap();
            }
            if own {
                std::fs::write(paths.own_disconnect(), "").unwrap();
            }
            Self { paths, _dir: dir }
        }

        /// The calls of drbdadm, and the result of the step.
        fn ask(
            &self,
            role: &str,
            suspended: &str,
            connection: &str,
            connect: i32,
        ) -> (Vec<String>, Result<(), Error>) {
            let peer_disk = if connection == "Connected" {
                "UpToDate"
            } else {
                "DUnknown"
            };
            let mark = self.paths.own_disconnect();
            let runner = drbd(role, suspended, connection, "Off", peer_disk)
                .answer_with("drbdadm disconnect", move |call| noted(&mark, call))
                .answer("drbdadm connect", connect, "");
            let result = call_handler_again(&runner, &self.paths, &config());
            let calls = runner
                .calls()
                .into_iter()
                .filter(|call| call.starts_with("drbdadm"))
                .collect();
            (calls, result)
        }

        fn is_noted(&self) -> bool {
            self.paths.own_disconnect().exists()
        }
    }

    #[test]
    fn only_a_connected_primary_resyncs_differing_blocks() {
        let mend = |role: &str, connection: &str, replication: &str, peer_disk: &str| {
            let node = Node::new(false);
            let mark = node.paths.own_disconnect();
            let runner = drbd(role, "no", connection, replication, peer_disk)
                .answer_with("drbdadm disconnect", move |call| noted(&mark, call))
                .answer("drbdadm connect", 0, "");
            let done = resync_marked(&runner, &node.paths, &config()).is_ok();
            assert!(!node.is_noted());
            let calls = runner.calls();
            let changes = calls.iter().filter(|call| call.starts_with("drbdadm"));
            (done, changes.count())
        };
        let whole = ("Connected", "Established", "UpToDate");
        assert_eq!(mend("Primary", whole.0, whole.1, whole.2), (true, 2));
        assert_eq!(mend("Secondary", whole.0, whole.1, whole.2), (false, 0));
        for (connection, replication, disk) in [
            ("Connecting", "Off", "DUnknown"),
            ("Connected", "SyncSource", "Inconsistent"),
        ] {
            let refused = mend("Primary", connection, replication, disk);
            assert_eq!(refused, (false, 0), "{connection}, {replication}");
        }
    }

    #[test]
    fn a_suspended_primary_is_disconnected_and_connected_and_nothing_of_it_is_left() {
        let node = Node::new(false);
        let (calls, result) = node.ask("Primary", "fencing", "Connecting", 0);
        assert!(result.is_ok());
        assert_eq!(calls, ["drbdadm disconnect r0", "drbdadm connect r0"]);
        assert!(!node.is_noted());
    }

    #[test]
    fn an_interrupted_reconnect_is_completed_in_any_role_suspended_or_not() {
        let node = Node::new(false);
        let (_, result) = node.ask("Primary", "fencing", "Connecting", 1);
        let error = result.unwrap_err();
        assert!(
            error
                .to_string()
                .contains("`drbdadm connect r0` ended with")
        );
        assert!(node.is_noted(), "it is still to be connected");
        for (role, suspended) in [
            ("Primary", "fencing"),
            ("Primary", "no"),
            ("Secondary", "no"),
        ] {
            let node = Node::new(true);
            let (calls, result) = node.ask(role, suspended, "StandAlone", 0);
            assert!(result.is_ok());
            assert_eq!(calls, ["drbdadm connect r0"]);
            assert!(!node.is_noted());
        }
    }

    #[test]
    fn a_manual_disconnect_and_a_split_brain_stay_disconnected() {
        let refused = |node: &Node, why: &str| {
            let (calls, result) = node.ask("Primary", "fencing", "StandAlone", 0);
            let error = result.unwrap_err();
            assert_eq!(error.kind, FailureKind::Guard, "{error}");
            assert!(error.to_string().contains(why), "{error}");
            assert_eq!(calls, [""; 0]);
        };
        refused(&Node::new(false), "not the agent");
        let node = Node::new(true);
        let resolution = Resolution::new("haone", "hatwo", false);
        resolution.write(&node.paths.resolution()).unwrap();
        refused(&node, "both nodes have written");
        let node = Node::new(true);
        let reported = Evidence::new(Handler::SplitBrain, 1);
        two_node_ha_evidence::write(&node.paths.evidence(), &reported).unwrap();
        refused(&node, "both nodes have written");
    }

    #[test]
    fn nothing_is_touched_where_a_handler_runs_or_no_write_waits_for_a_lost_peer() {
        for (role, suspended, connection, busy) in [
            ("Primary", "fencing", "Connecting", true),
            ("Primary", "fencing", "StandAlone", true),
            ("Primary", "no", "Connecting", false),
            ("Primary", "quorum", "Connecting", false),
            ("Primary", "fencing", "Connected", false),
            ("Secondary", "fencing", "Connecting", false),
        ] {
            let node = Node::new(connection == "StandAlone");
            let held = busy.then(|| lock::take(&node.paths.run(), "r0", LOCK).unwrap());
            let (calls, result) = node.ask(role, suspended, connection, 0);
            drop(held);
            assert!(
                matches!(&result, Err(error) if error.kind == FailureKind::Guard),
                "{role} {suspended} {connection} {busy}"
            );
            assert_eq!(calls, [""; 0]);
        }
    }

    #[test]
    fn while_drbd_still_disconnects_or_does_not_say_it_does_not_look_for_its_peer() {
        for (connection, seeking) in [
            ("Disconnecting", false),
            ("StandAlone", false),
            ("Unconnected", false),
            ("Connecting", true),
            ("Connected", true),
        ] {
            let runner = drbd("Primary", "fencing", connection, "Off", "DUnknown");
            let seen = live::drbd(&runner, &config());
            assert_eq!(seen.seeking, seeking, "{connection}");
        }
        let silent = two_node_ha_command::scripted::Scripted::new();
        assert!(!live::drbd(&silent, &config()).seeking);
    }

    #[test]
    fn an_unwritable_run_directory_does_not_keep_writes_suspended() {
        let node = Node::new(false);
        // A directory, over which no file can be renamed.
        std::fs::create_dir_all(node.paths.own_disconnect().join("x")).unwrap();
        let (calls, result) = node.ask("Primary", "fencing", "Connecting", 0);
        assert!(result.is_ok());
        assert_eq!(calls, ["drbdadm disconnect r0", "drbdadm connect r0"]);
    }
}
