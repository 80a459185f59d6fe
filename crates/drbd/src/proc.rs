//! `/proc/drbd` of 8.4, the only place where 8.4 reports the progress of a resync.
//!
//! DRBD 9 prints only its version there.

use serde::{Deserialize, Serialize};

use crate::event::{is_reported, percent};
use crate::{ConnectionState, DiskState, ReplicationState, Role, Version};

/// The content of `/proc/drbd`, by minor: it names no resources.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ProcDrbd {
    /// The version in its first line.
    pub version: Option<Version>,
    /// The configured minors. An unconfigured one is left out.
    pub minors: Vec<ProcMinor>,
}

/// One minor.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ProcMinor {
    /// `N` of `/dev/drbdN`.
    pub minor: u32,
    /// From `cs:`, which on 8.4 combines the states of connection and replication.
    pub connection: ConnectionState,
    /// From `cs:` too.
    pub replication: ReplicationState,
    /// `ro:` before the slash.
    pub role: Role,
    /// `ro:` after the slash.
    pub peer_role: Role,
    /// `ds:` before the slash.
    pub disk: DiskState,
    /// `ds:` after the slash.
    pub peer_disk: DiskState,
    /// The column of flags, such as `r-----`: I/O suspension, resync suspensions.
    pub flags: String,
    /// `lo:`, the requests that wait for this node's disk.
    pub local_requests: Option<u64>,
    /// `dw:` plus `dr:`, the KiB that this node's disk has written and read for DRBD.
    pub completed_kib: Option<u64>,
    /// `oos:`, in KiB.
    pub out_of_sync_kib: Option<u64>,
    /// `sync'ed:` of a resync or `verified:` of an online verification, in percent; only while it runs.
    pub resync_done: Option<f32>,
}

impl ProcDrbd {
    /// The minor of that number; `None` when it is not configured.
    #[must_use]
    pub fn minor(&self, minor: u32) -> Option<&ProcMinor> {
        self.minors.iter().find(|m| m.minor == minor)
    }
}

/// Reads `/proc/drbd`. Unknown parts are left out: the file is meant for people.
#[must_use]
pub fn parse_proc_drbd(text: &str) -> ProcDrbd {
    let mut proc = ProcDrbd::default();
    let mut in_minor = false;
    for line in text.lines() {
        if let Some(rest) = line.strip_prefix("version:") {
            proc.version = rest
                .split_ascii_whitespace()
                .next()
                .and_then(Version::parse);
            continue;
        }
        if let Some((minor, rest)) = minor_line(line) {
            let parsed = parse_minor(minor, rest);
            in_minor = parsed.is_some();
            proc.minors.extend(parsed);
        } else if let Some(minor) = proc.minors.last_mut().filter(|_| in_minor) {
            read_details(minor, line);
        }
    }
    proc
}

/// ` 0: cs:…` → `(0, "cs:…")`
fn minor_line(line: &str) -> Option<(u32, &str)> {
    let (number, rest) = line.trim_start().split_once(':')?;
    Some((number.parse().ok()?, rest.trim()))
}

fn parse_minor(minor: u32, rest: &str) -> Option<ProcMinor> {
    let mut words = rest.split_ascii_whitespace();
    let cs = words.next()?.strip_prefix("cs:")?;
    if cs == "Unconfigured" {
        return None;
    }
    let (role, peer_role) = pair(words.next()?, "ro:")?;
    let (disk, peer_disk) = pair(words.next()?, "ds:")?;
    let (connection, replication) = split_state(cs);
    // The flags follow the one-letter protocol column, which is blank while disconnected.
    let flags = words
        .find(|word| word.len() > 1)
        .unwrap_or_default()
        .to_owned();
    Some(ProcMinor {
        minor,
        connection,
        replication,
        role: Role::parse(role),
        peer_role: Role::parse(peer_role),
        disk: DiskState::parse(disk),
        peer_disk: DiskState::parse(peer_disk),
        flags,
        local_requests: None,
        completed_kib: None,
        out_of_sync_kib: None,
        resync_done: None,
    })
}

fn pair<'a>(word: &'a str, prefix: &str) -> Option<(&'a str, &'a str)> {
    word.strip_prefix(prefix)?.split_once('/')
}

/// Splits DRBD 8.4's combined `cs:` field. A replication state such as `SyncSource` implies `Connected`.
fn split_state(cs: &str) -> (ConnectionState, ReplicationState) {
    match ConnectionState::parse(cs) {
        ConnectionState::Connected => (ConnectionState::Connected, ReplicationState::Established),
        ConnectionState::Unrecognised(_) => match ReplicationState::parse(cs) {
            ReplicationState::Unrecognised(_) => (
                ConnectionState::Unrecognised(cs.to_owned()),
                ReplicationState::Off,
            ),
            replication => (ConnectionState::Connected, replication),
        },
        connection => (connection, ReplicationState::Off),
    }
}

/// Strips the label of the percentage, as `drbd_syncer_progress` (drbd_proc.c) prints it.
fn strip_progress_label(word: &str) -> Option<&str> {
    word.strip_prefix("sync'ed:")
        .or_else(|| word.strip_prefix("verified:"))
}

/// The number after a label such as `lo:`.
pub(crate) fn find_counter(line: &str, label: &str) -> Option<u64> {
    line.split_ascii_whitespace()
        .find_map(|word| word.strip_prefix(label)?.parse().ok())
}

pub(crate) fn add_counters(line: &str, [one, other]: [&str; 2]) -> Option<u64> {
    Some(find_counter(line, one)?.wrapping_add(find_counter(line, other)?))
}

/// The counters (`ns:0 … oos:0`) and the progress bar of a resync.
fn read_details(minor: &mut ProcMinor, line: &str) {
    minor.local_requests = find_counter(line, "lo:").or(minor.local_requests);
    minor.completed_kib = add_counters(line, ["dw:", "dr:"]).or(minor.completed_kib);
    let mut words = line.split_ascii_whitespace();
    while let Some(word) = words.next() {
        if let Some(value) = word.strip_prefix("oos:") {
            minor.out_of_sync_kib = value.parse().ok().filter(is_reported);
        } else if let Some(value) = strip_progress_label(word) {
            // `sync'ed: 0.8%` has a blank, `sync'ed:100.0%` has none.
            let value = if value.is_empty() {
                words.next().unwrap_or_default()
            } else {
                value
            };
            minor.resync_done = value
                .trim_end_matches('%')
                .parse::<f32>()
                .ok()
                .and_then(percent);
        }
    }
}
