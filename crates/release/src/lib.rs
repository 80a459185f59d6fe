//! Releases the volume: makes it safe to unmount, however broken the rest of the node is (invariant I11).
//!
//! A release needs no configuration, journal, agent, D-Bus, free space or writable disk. It removes the token and kills
//! every process that writes a database. It uses SIGKILL, because on SIGTERM k8s-dqlite hands its role over.
//!
//! [`run`] returns only once two consecutive scans of `/proc` find no process using the volume, and no mount of it
//! except Pacemaker's ([`private_mounts`], [`second_mounts`]). Until then the failover unit stays *deactivating*; if
//! Pacemaker's stop times out, the node is fenced. The unit must not become *failed* earlier, because Pacemaker treats
//! that as stopped.
//!
//! A release waits neither for a log line to be written nor for a scan that hangs: see [`log_thread`] and
//! [`ProcScanner`].

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod cgroup;
pub mod containers;
mod holders;
mod log_thread;
mod marks;
mod private_mounts;
pub mod replacements;
mod second_mounts;
pub mod storage;
mod sys;
#[cfg(test)]
mod tests;
mod unmount;
pub mod volume;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, TryRecvError, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use holders::{Findings, Holder, HolderKind};
use private_mounts::PrivateMount;
use second_mounts::SEE;
use two_node_ha_config::times;
use two_node_ha_host::mounts;
use two_node_ha_host::process::Process;
use two_node_ha_node::Paths;
use unmount::{Device, Failed};

pub use log_thread::LogThread;
pub use second_mounts::SecondMount;

/// The timeouts and intervals of a release.
#[derive(Debug, Clone, Copy)]
struct Patience {
    /// Grace period for the agent, which may be executing a step. Killing the agent is safe at any point of a step.
    agent: Duration,
    /// Grace period for any other process on the volume, such as a person's shell. Pacemaker's own resource agent would
    /// wait as long.
    other: Duration,
    /// Delay between scans while a process has to be killed, and between the two clean scans.
    between: Duration,
    /// Time after which a scan counts as hung.
    scan: Duration,
    /// How often to log again that the same processes or mounts still block the release.
    again: Duration,
}

const PATIENCE: Patience = Patience {
    agent: Duration::from_secs(3),
    other: Duration::from_secs(5),
    // Long enough for a service that has just passed its gate to show up in the next scan.
    between: Duration::from_millis(200),
    scan: Duration::from_secs(5),
    again: Duration::from_secs(10),
};

/// Whether there was a release before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EarlierRelease {
    /// No earlier release is known to have completed.
    Unknown,
    /// The unit's main process has completed a release, moments ago.
    Done,
}

impl EarlierRelease {
    /// Reads the main process's exit status from the environment of `ExecStopPost=` (systemd.exec(5)). Only status 0
    /// proves a completed release: it rules out a panic, a kill, and a process that never ran.
    pub fn as_systemd_tells() -> Self {
        let read = |name: &str| std::env::var(name).ok();
        Self::of(read("EXIT_CODE").as_deref(), read("EXIT_STATUS").as_deref())
    }

    fn of(code: Option<&str>, status: Option<&str>) -> Self {
        match (code, status) {
            (Some("exited"), Some("0")) => Self::Done,
            _ => Self::Unknown,
        }
    }

    /// How many scans in a row have to find nothing.
    fn scans(self) -> u32 {
        match self {
            Self::Unknown => 2,
            Self::Done => 1,
        }
    }
}

/// Releases the volume. Returns once nothing is on it, however long that takes.
pub fn run(paths: &Paths, before: EarlierRelease, log: &LogThread) {
    release_volume(paths, before, log, PATIENCE, mounts::DRBD_MAJOR);
}

/// Describes a container from which a release would have to take the volume, and which a running kubelet would start on it
/// again. A scan that fails or hangs may have missed one, and is described in its place.
///
/// The datastore still serves during this scan, so a busy node may take its time, short of looking like a hung agent.
#[must_use]
pub fn find_container(paths: &Paths) -> Option<String> {
    let mut scanner = ProcScanner::new(paths.clone(), mounts::DRBD_MAJOR);
    let seen = match scanner.scan(times::AGENT_SILENT / 2) {
        Ok(seen) => seen,
        Err(why) => return Some(why),
    };
    let is_in_pod = |one: &&Holder| {
        let group = one.proc.join(format!("{}/cgroup", one.process.pid));
        std::fs::read_to_string(group).is_ok_and(|group| group.contains("kubepods"))
    };
    let holder = seen.holders.iter().find(is_in_pod).map(ToString::to_string);
    holder
        .or_else(|| seen.private.first().map(ToString::to_string))
        .or_else(|| seen.second.as_ref().map(ToString::to_string))
}

fn release_volume(
    paths: &Paths,
    before: EarlierRelease,
    log: &LogThread,
    patience: Patience,
    major: u32,
) {
    let mut scanner = ProcScanner::new(paths.clone(), major);
    let mut obstacles = Obstacles::default();
    let (mut clean, began) = (0, Instant::now());
    loop {
        remove_token(paths, log, &mut obstacles);
        let mut busy = cgroup::kill_all(
            paths,
            &marks::units(paths),
            began.elapsed() < 2 * patience.other,
        );
        match scanner.scan(patience.scan) {
            Ok(seen) => {
                for one in &seen.holders {
                    obstacles.end_holder(one, patience, log);
                }
                busy.extend(seen.holders.iter().map(|one| one.to_string()));
                // Unmount only once all processes are gone: never under a running database (invariant I1), and any open
                // file would make the unmount fail.
                if busy.is_empty() {
                    for private in &seen.private {
                        busy.push(obstacles.unmount(private, &seen.volumes, patience, log));
                    }
                    if let Some(second) = &seen.second {
                        busy.push(obstacles.unmount_second(second, patience, log));
                    }
                }
            }
            Err(why) => busy.push(why),
        }
        if busy.is_empty() {
            clean += 1;
            if clean == before.scans() {
                // Update the unit's status only to replace an earlier "not free yet".
                if obstacles.reported.is_some() {
                    log.status("the volume is free".into());
                }
                log.info("no database runs here, and no process uses the volume".into());
                return;
            }
        } else {
            clean = 0;
            obstacles.report(&busy, patience, log);
        }
        thread::sleep(patience.between);
    }
}

/// Removes the token, so that no service restarts. A failure is only logged: the databases' gates also check that this
/// node holds the role.
fn remove_token(paths: &Paths, log: &LogThread, obstacles: &mut Obstacles) {
    let token = paths.token();
    match std::fs::remove_file(&token) {
        Ok(()) => log.warn(format!("the token {} was still there", token.display())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => {
            if !std::mem::replace(&mut obstacles.token_logged, true) {
                log.error(format!(
                    "the token {} cannot be removed ({error}); the databases are killed anyway, and their gates \
                     stay shut while nobody holds the voter's role",
                    token.display()
                ));
            }
        }
    }
}

/// Processes and mounts that the release waits for, and since when.
#[derive(Debug, Default)]
struct Obstacles {
    /// For each process: when it was first seen, and whether it was killed.
    since: BTreeMap<Process, (Instant, bool)>,
    /// The state of the unmount in each mount namespace.
    private: BTreeMap<PathBuf, Unmount>,
    /// Whether the unmount of a second mount on the host hangs.
    second_hangs: bool,
    reported: Option<(Instant, Vec<String>)>,
    token_logged: bool,
}

/// The unmount of the volume in another mount namespace.
#[derive(Debug)]
struct Unmount {
    since: Instant,
    hangs: bool,
    killed: bool,
}

impl Obstacles {
    /// Unmounts the volume in another mount namespace, and leaves its processes running. If that still fails after the
    /// grace period, kills them, which does less harm than having the whole node fenced. Those that would take the
    /// directory beneath for the volume are killed at once. Returns a description of the mount for the status.
    fn unmount(
        &mut self,
        private: &PrivateMount,
        volumes: &BTreeSet<Device>,
        patience: Patience,
        log: &LogThread,
    ) -> String {
        let begun = Unmount {
            since: Instant::now(),
            hangs: false,
            killed: false,
        };
        let namespace = private.namespace.clone();
        let state = self.private.entry(namespace).or_insert(begun);
        let done = if private.binds_volume {
            Err(Failed::Refused(
                "it would go on writing into the directory beneath".into(),
            ))
        } else if state.hangs {
            Err(Failed::Hangs)
        } else {
            private.unmount(volumes, patience.scan)
        };
        let why = match done {
            // The namespace's processes have ended by themselves.
            Ok(0) => return private.to_string(),
            Ok(_) => {
                log.warn_with(describe(
                    private,
                    "It is unmounted there, and the process keeps running",
                ));
                return private.to_string();
            }
            Err(Failed::Hangs) => {
                state.hangs = true;
                "the unmount hangs".to_owned()
            }
            Err(Failed::Refused(why)) => why,
        };
        if private.binds_volume || state.since.elapsed() >= patience.other {
            let killed = private.kill();
            if !std::mem::replace(&mut state.killed, true) {
                let then = match killed {
                    Ok(()) => "so its processes were killed".to_owned(),
                    Err(error) => format!("nor can its processes be killed: {error}"),
                };
                let then = format!("It cannot be unmounted there ({why}), {then}");
                log.warn_with(describe(private, &then));
            }
        }
        format!("{private}, where it cannot be unmounted: {why}")
    }

    /// Unmounts additional mounts of the volume on the host, such as bind mounts. Killing processes cannot remove
    /// these, so a failure is just reported until the mount is gone or the node is fenced.
    fn unmount_second(
        &mut self,
        second: &SecondMount,
        patience: Patience,
        log: &LogThread,
    ) -> String {
        let done = match self.second_hangs {
            true => Err(Failed::Hangs),
            false => second.unmount(patience.scan),
        };
        let why = match done {
            Ok(_) => {
                log.warn(format!(
                    "{second}: DRBD could not be demoted. It is unmounted there; {SEE}"
                ));
                return second.to_string();
            }
            Err(Failed::Hangs) => {
                self.second_hangs = true;
                "the unmount hangs".to_owned()
            }
            Err(Failed::Refused(why)) => why,
        };
        format!("{second}, where it cannot be unmounted: {why}; {SEE}")
    }

    fn end_holder(&mut self, one: &Holder, patience: Patience, log: &LogThread) {
        let now = Instant::now();
        let grace = match one.kind {
            HolderKind::Writer => Duration::ZERO,
            HolderKind::Agent => patience.agent,
            HolderKind::Other => patience.other,
        };
        let (since, killed) = self.since.entry(one.process).or_insert((now, false));
        if now.duration_since(*since) < grace {
            return;
        }
        match one.process.kill(&one.proc) {
            Ok(()) if *killed => {}
            Ok(()) => log.warn(format!("killed {one}")),
            Err(error) if !*killed => log.error(format!("{one} cannot be killed: {error}")),
            Err(_) => {}
        }
        *killed = true;
    }

    /// Reports the obstacles, at each change and at an interval.
    fn report(&mut self, busy: &[String], patience: Patience, log: &LogThread) {
        if let Some((at, reported)) = &self.reported {
            if reported == busy && at.elapsed() < patience.again {
                return;
            }
        }
        let first = self.reported.is_none();
        self.reported = Some((Instant::now(), busy.to_vec()));
        let who = busy.join("; ");
        log.status(format!("the volume is not free yet: {who}"));
        // Do not warn about processes that exit at the first kill.
        if !first {
            log.warn(format!(
                "the volume is not free yet: {who}. Retrying until it is; if it is still busy when Pacemaker's stop \
                 of the resource times out, this node is fenced"
            ));
        }
    }
}

/// Describes a private mount, with the pod's name if the kubelet's logs have it. Those are on a disk, so the log thread
/// reads them.
fn describe(private: &PrivateMount, then: &str) -> impl FnOnce() -> String + Send + use<> {
    let (uid, text) = (private.pod.clone(), private.to_string());
    let then = then.to_owned();
    move || {
        let name = uid.and_then(|uid| private_mounts::name_of(Path::new("/var/log/pods"), &uid));
        let name = name
            .map(|name| format!(" (pod {name})"))
            .unwrap_or_default();
        format!(
            "{text}{name}, which the host's unmount does not reach: DRBD could not be demoted. {then}; see \
             two-node-ha-runbook(7), \"A pod has a private mount of the volume\""
        )
    }
}

/// Scans `/proc`, each time on a thread of its own. Reading a process whose memory the kernel holds locked may hang,
/// and the databases must be killed meanwhile.
#[derive(Debug)]
struct ProcScanner {
    paths: Paths,
    /// Major number of the driver whose devices are volumes.
    major: u32,
    pending: Option<Receiver<io::Result<Findings>>>,
}

impl ProcScanner {
    fn new(paths: Paths, major: u32) -> Self {
        Self {
            paths,
            major,
            pending: None,
        }
    }

    fn scan(&mut self, patience: Duration) -> Result<Findings, String> {
        if let Some(receiver) = &self.pending {
            // Discard the stale result of a scan that timed out.
            match receiver.try_recv() {
                Err(TryRecvError::Empty) => {
                    return Err("the scan of /proc is blocked by a hung process".into());
                }
                Ok(_) | Err(TryRecvError::Disconnected) => self.pending = None,
            }
        }
        let (sender, receiver) = sync_channel(1);
        let (paths, major) = (self.paths.clone(), self.major);
        let scan = move || {
            // Nobody receives the result of a late scan.
            let _ = sender.send(holders::scan(&paths, major));
        };
        if let Err(error) = thread::Builder::new().name("proc".into()).spawn(scan) {
            // No thread could be spawned (out of memory or PIDs), so scan on the current one.
            let found = holders::scan(&self.paths, major);
            return found.map_err(|why| format!("{why}, without a thread ({error})"));
        }
        match receiver.recv_timeout(patience) {
            Ok(found) => found.map_err(|why| why.to_string()),
            Err(RecvTimeoutError::Timeout) => {
                self.pending = Some(receiver);
                Err("the scan of /proc is blocked by a hung process".into())
            }
            Err(RecvTimeoutError::Disconnected) => Err("the scan of /proc has failed".into()),
        }
    }
}
