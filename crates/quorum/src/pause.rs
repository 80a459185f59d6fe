//! Keeps the spare of a pair with a witness out of the cluster, during `two-node-ha maintenance on`.
//!
//! Pacemaker resets a node that loses its quorum, also in its maintenance mode. Only one of two nodes can have a quorum of
//! its own, so Pacemaker must not run on the other one. DRBD stays up there, and goes on replicating.

use std::path::Path;
use std::time::Duration;

use two_node_ha_command::{Runner, describe_error};
use two_node_ha_disk::{atomic, remove_file_if_there};
use two_node_ha_host::holder;
use two_node_ha_host::systemctl;
use two_node_ha_node::Paths;
use two_node_ha_pacemaker::query;
use two_node_ha_planner::condition::{Condition, Kind};

/// Pacemaker manages no resource.
pub const MAINTENANCE: Kind =
    Kind::degraded("maintenance", "A node is to be taken down for maintenance");
const COMMAND: Duration = Duration::from_secs(60);

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("it is the voter")]
    Voter,
    #[error("Pacemaker is not in its maintenance mode there")]
    Managed,
    #[error("{0}")]
    Program(String),
    #[error("changing {0}: {1}")]
    Mark(String, std::io::Error),
}

pub fn raise_maintenance() -> Condition {
    MAINTENANCE
        .raise("the cluster is in maintenance: nothing is started, moved or taken over")
        .with_remedy("two-node-ha maintenance off")
}

/// Has Corosync and Pacemaker stop, and stay so after a boot.
pub fn begin(paths: &Paths, runner: &dyn Runner) -> Result<(), Error> {
    let mark = paths.paused();
    if holder::is_held(paths).unwrap_or(true) {
        return Err(Error::Voter);
    }
    match query::status(runner) {
        Ok(status) if !status.maintenance_mode => return Err(Error::Managed),
        Ok(_) | Err(query::Error::NotRunning(_)) => {}
        Err(error) => return Err(Error::Program(describe_error(&error))),
    }
    forget_resume(paths)?;
    set_mark(&mark)?;
    systemctl(runner, "stop")
}

/// Has this node's agent pause the peer once that has joined.
pub fn defer(paths: &Paths) -> Result<(), Error> {
    set_mark(&paths.peer_to_pause())
}

/// Takes [`defer`] back.
pub fn forget_deferred(paths: &Paths) -> Result<(), Error> {
    remove_mark(&paths.peer_to_pause())
}

/// Has this node's agent resume the peer once that answers.
pub fn defer_resume(paths: &Paths) -> Result<(), Error> {
    set_mark(&paths.peer_to_resume())
}

/// Takes [`defer_resume`] back.
pub fn forget_resume(paths: &Paths) -> Result<(), Error> {
    remove_mark(&paths.peer_to_resume())
}

/// Has them start again, if [`begin`] has stopped them.
pub fn end(paths: &Paths, runner: &dyn Runner) -> Result<(), Error> {
    forget_deferred(paths)?;
    let mark = paths.paused();
    if !mark.exists() {
        return Ok(());
    }
    remove_mark(&mark)?;
    systemctl(runner, "start")
}

fn set_mark(mark: &Path) -> Result<(), Error> {
    atomic::replace(mark, b"").map_err(|error| Error::Mark(mark.display().to_string(), error))
}

fn remove_mark(mark: &Path) -> Result<(), Error> {
    remove_file_if_there(mark).map_err(|error| Error::Mark(mark.display().to_string(), error))
}

fn systemctl(runner: &dyn Runner, verb: &str) -> Result<(), Error> {
    let words = [verb, "--no-block", "corosync.service", "pacemaker.service"];
    systemctl::run(runner, words, COMMAND)
        .map(drop)
        .map_err(|error| Error::Program(error.into()))
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;

    use super::*;

    const MANAGED: &str = include_str!("../../pacemaker/tests/fixtures/healthy.3.0.0.xml");
    const UNMANAGED: &str = include_str!("../../pacemaker/tests/fixtures/maintenance.3.0.0.xml");

    #[test]
    fn only_a_spare_in_maintenance_is_stopped_and_only_what_was_stopped_is_started() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        for directory in [paths.run(), paths.state()] {
            std::fs::create_dir_all(directory).unwrap();
        }
        let cluster = |status| {
            Scripted::new()
                .answer("crm_mon", 0, status)
                .answer("systemctl", 0, "")
        };
        assert!(matches!(
            begin(&paths, &cluster(MANAGED)),
            Err(Error::Managed)
        ));
        let voter = holder::take(&paths).unwrap();
        assert!(matches!(
            begin(&paths, &cluster(UNMANAGED)),
            Err(Error::Voter)
        ));
        drop(voter);
        defer(&paths).unwrap();
        end(&paths, &Scripted::new()).unwrap();
        assert!(!paths.peer_to_pause().exists());

        let runner = cluster(UNMANAGED);
        defer_resume(&paths).unwrap();
        begin(&paths, &runner).unwrap();
        assert!(paths.paused().exists() && !paths.peer_to_resume().exists());
        end(&paths, &runner).unwrap();
        assert!(!paths.paused().exists());
        let units = "--no-block corosync.service pacemaker.service";
        assert_eq!(
            runner.calls()[1..],
            ["stop", "start"].map(|verb| format!("systemctl {verb} {units}"))
        );
    }
}
