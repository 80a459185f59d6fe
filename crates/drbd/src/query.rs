//! The interface to the running DRBD.
//!
//! This module calls `drbdsetup events2 --now` and reads `/proc/drbd`. Both are safe everywhere: they take neither
//! DRBD's global netlink lock nor a device lock, so they respond inside a handler too, while the kernel has the
//! resource locked. `role`, `cstate`, `dstate` and everything that changes state take these locks, and are not used
//! here.

use std::path::Path;
use std::time::Duration;

use thiserror::Error;
use two_node_ha_command::{Call, Runner};

use crate::proc::{add_counters, find_counter};
use crate::{
    ConnectionState, Generation, ParseError, PeerVolume, ProcMinor, ReplicationState, Resource,
    State, Version, parse_events2, parse_proc_drbd,
};

/// The timeout of [`now`]. Even a busy machine starts a process in about 0.1 s, so a call that takes this long is hung.
pub const DEADLINE: Duration = Duration::from_secs(10);

const SYS_VERSION: &str = "/sys/module/drbd/version";
const PROC_DRBD: &str = "/proc/drbd";

/// Why the state could not be read.
#[derive(Debug, Error)]
pub enum Error {
    /// drbdsetup could not be run, or did not end in time.
    #[error("cannot read DRBD's state")]
    Call(#[from] two_node_ha_command::Error),
    /// drbdsetup failed.
    #[error("cannot read DRBD's state: `{call}` ended with {exit}: {complaint}")]
    Refused {
        /// The command line.
        call: String,
        /// The exit status of drbdsetup.
        exit: two_node_ha_command::Exit,
        /// The error message.
        complaint: String,
    },
    /// The output of drbdsetup cannot be parsed.
    #[error("cannot read DRBD's state")]
    Parse(#[from] ParseError),
}

/// DRBD's current state. A module that is not loaded and a resource that is not up are not errors: the state does not
/// contain them.
///
/// # Errors
///
/// If drbdsetup is missing, fails, prints anything else, or has not ended after [`DEADLINE`].
pub fn now(runner: &dyn Runner) -> Result<State, Error> {
    now_within(runner, DEADLINE)
}

/// Like [`now`], with a custom time limit.
pub fn now_within(runner: &dyn Runner, deadline: Duration) -> Result<State, Error> {
    // drbdsetup would load a missing module in order to query it. Reading the state must not load the module, and
    // modprobe has no deadline.
    let Some(version) = version(runner) else {
        return Ok(State::default());
    };
    let call = Call::new("drbdsetup", deadline).args(["events2", "--now", "--statistics"]);
    let output = runner.run(&call)?;
    if !output.success() {
        return Err(Error::Refused {
            call: call.to_string(),
            exit: output.exit,
            complaint: output.first_error_line(),
        });
    }
    let mut state = parse_events2(&String::from_utf8_lossy(&output.stdout))?;
    state.version = Some(version);
    let moving = |resource: &Resource| resource.resyncing() || resource.verifying();
    if version.generation() == Generation::V84 && state.resources.iter().any(moving) {
        // The file adds only the progress. Without it the state is still complete.
        if let Ok(proc) = runner.read(Path::new(PROC_DRBD)) {
            state.merge_proc(&parse_proc_drbd(&String::from_utf8_lossy(&proc)));
        }
    }
    Ok(state)
}

/// Version of the loaded module; `None` when none is loaded.
#[must_use]
pub fn version(runner: &dyn Runner) -> Option<Version> {
    let of_sys = runner.read(Path::new(SYS_VERSION)).ok();
    let of_sys = of_sys.and_then(|text| Version::parse(&String::from_utf8_lossy(&text)));
    // A built-in DRBD may have no version in /sys.
    of_sys.or_else(|| {
        let proc = runner.read(Path::new(PROC_DRBD)).ok()?;
        parse_proc_drbd(&String::from_utf8_lossy(&proc)).version
    })
}

/// Generation of the loaded module; `None` when none is loaded.
#[must_use]
pub fn generation(runner: &dyn Runner) -> Option<Generation> {
    version(runner).map(|version| version.generation())
}

/// Returns a state that was built from DRBD's events if the kernel has that very state now, which takes no program to
/// find out. The events may lag behind, or have stopped.
///
/// Only `/proc/drbd` of 8.4 can confirm a state. It lacks the reasons of a suspension, and the events lack the progress of
/// a resync and a StandAlone connection, so none of those is confirmed. The state has no statistics.
#[must_use]
pub fn confirm(runner: &dyn Runner, state: State) -> Option<State> {
    let text = runner.read(Path::new(PROC_DRBD)).ok()?;
    let proc = parse_proc_drbd(&String::from_utf8_lossy(&text));
    let is_shown = |resource| proc.minors.iter().any(|minor| shows(minor, resource));
    let is_same = proc.version?.generation() == Generation::V84
        && proc.minors.len() == state.resources.len()
        && state.resources.iter().all(is_shown);
    (is_same && !state.stale && !state.resources.is_empty()).then_some(State {
        version: proc.version,
        ..state
    })
}

fn shows(minor: &ProcMinor, resource: &Resource) -> bool {
    let ([own], [peer]) = (&resource.volumes[..], &resource.peers[..]) else {
        return false;
    };
    let is_same = |theirs: &PeerVolume| {
        (&theirs.replication, &theirs.peer_disk) == (&minor.replication, &minor.peer_disk)
    };
    (own.minor, &own.disk, &resource.role) == (minor.minor, &minor.disk, &minor.role)
        && (&peer.connection, &peer.role) == (&minor.connection, &minor.peer_role)
        && matches!(&peer.volumes[..], [theirs] if is_same(theirs))
        && minor.connection != ConnectionState::StandAlone
        && [ReplicationState::Off, ReplicationState::Established].contains(&minor.replication)
        && !resource.suspended
        && minor.flags.starts_with('r')
}

/// A minor's lines of `/proc/drbd`, which needs no process. `None` with DRBD 9, and for a minor that is not up.
#[must_use]
pub fn read_minor(runner: &dyn Runner, minor: u32) -> Option<ProcMinor> {
    let text = runner.read(Path::new(PROC_DRBD)).ok()?;
    parse_proc_drbd(&String::from_utf8_lossy(&text))
        .minor(minor)
        .cloned()
}

/// How many requests wait for a minor's disk, and how many KiB that has read and written. It runs drbdsetup, so it also
/// works with DRBD 9. `None` if DRBD does not say.
#[must_use]
pub fn ask_disk_requests(runner: &dyn Runner, minor: u32) -> Option<(u64, u64)> {
    version(runner)?;
    let call = Call::new("drbdsetup", DEADLINE).args(["events2", "--now", "--statistics"]);
    let output = runner.run(&call).ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let line = (text.lines()).find(|line| find_counter(line, "minor:") == Some(minor.into()))?;
    find_counter(line, "lower-pending:").zip(add_counters(line, ["read:", "written:"]))
}
