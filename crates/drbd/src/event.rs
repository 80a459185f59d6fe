//! One line of `drbdsetup events2`, typed.

use thiserror::Error;

use crate::{ConnectionState, DiskState, ReplicationState, Role, Suspension};

/// A line of drbdsetup's output that cannot be parsed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("line {line} of the output of drbdsetup events2: {problem} in `{text}`")]
pub struct ParseError {
    /// Line number, from 1; 1 if a single line was parsed.
    pub line: usize,
    /// The mistake in the line.
    pub problem: &'static str,
    /// The line, shortened.
    pub text: String,
}

/// An event that DRBD has reported.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// `exists`: part of the initial state.
    Exists(Target, Snapshot),
    /// `create`: a new object.
    Create(Target, Snapshot),
    /// `change`: 8.4 prints only the fields that changed, 9 some or all.
    Change(Target, Snapshot),
    /// `destroy`
    Destroy(Target),
    /// DRBD 9's `rename resource`.
    Rename {
        /// The old name.
        from: String,
        /// The new name.
        to: String,
    },
    /// `exists -`: the initial state is complete.
    InitialStateDone,
    /// `- skipped N`: 8.4 lost events; the state must be read again.
    Skipped(u64),
    /// An action or an object that changes no state, such as a handler's call, or that this crate does not know.
    Unrecognised(String),
}

/// The object that an event is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// A resource.
    Resource(Key),
    /// A volume on this node.
    Device(Key),
    /// A connection.
    Connection(Key),
    /// A peer's volume, as seen across a connection.
    PeerDevice(Key),
    /// A path of a connection.
    Path(Key),
}

/// The fields of an event that identify its object.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Key {
    /// `name:`, the resource's name.
    pub resource: String,
    /// `peer-node-id:`
    pub peer_node_id: Option<u32>,
    /// `conn-name:`
    pub conn_name: Option<String>,
    /// `volume:`
    pub volume: Option<u32>,
    /// `minor:`
    pub minor: Option<u32>,
    /// `local:`
    pub local: Option<String>,
    /// `peer:`
    pub peer: Option<String>,
}

/// The fields that an event has printed.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Snapshot {
    /// `role:`, of a resource or of a peer.
    pub role: Option<Role>,
    /// `suspended:`
    pub suspended: Option<Suspension>,
    /// `may_promote:`
    pub may_promote: Option<bool>,
    /// `promotion_score:`
    pub promotion_score: Option<i64>,
    /// `disk:`
    pub disk: Option<DiskState>,
    /// `size:`, in KiB.
    pub size_kib: Option<u64>,
    /// `backing_dev:`; the inner `None` is `none`.
    pub backing_dev: Option<Option<String>>,
    /// `client:`
    pub client: Option<bool>,
    /// `open:`
    pub open: Option<bool>,
    /// `quorum:`
    pub quorum: Option<bool>,
    /// `connection:`
    pub connection: Option<ConnectionState>,
    /// `congested:`
    pub congested: Option<bool>,
    /// `replication:`
    pub replication: Option<ReplicationState>,
    /// `peer-disk:`
    pub peer_disk: Option<DiskState>,
    /// `peer-client:`
    pub peer_client: Option<bool>,
    /// `resync-suspended:`; the inner `None` is `no`.
    pub resync_suspended: Option<Option<String>>,
    /// `done:`, in percent.
    pub resync_done: Option<f32>,
    /// `out-of-sync:`, in KiB. `Some(None)` means that the kernel module reports the amount as unknown, which must not
    /// be mistaken for 0 ("in sync"). If the line has statistics but not this field, the amount is 0: drbdsetup omits
    /// zeros.
    pub out_of_sync_kib: Option<Option<u64>>,
    /// `established:`
    pub established: Option<bool>,
}

impl Event {
    /// Reads one line, with or without a timestamp before it (`--timestamps`).
    ///
    /// # Errors
    ///
    /// The line is not an event. Unknown actions, objects and fields are accepted: see [`Event::Unrecognised`].
    pub fn parse(line: &str) -> Result<Self, ParseError> {
        parse(line.trim()).map_err(|problem| ParseError {
            line: 1,
            problem,
            text: shorten(line),
        })
    }
}

/// The beginning of a line, for an error message.
pub(crate) fn shorten(line: &str) -> String {
    line.trim().chars().take(200).collect()
}

fn parse(line: &str) -> Result<Event, &'static str> {
    let mut words = line.split_ascii_whitespace().peekable();
    // Skip a leading timestamp, such as 2024-01-31T12:00:00.000000+01:00.
    if words
        .peek()
        .is_some_and(|word| word.starts_with(|c: char| c.is_ascii_digit()))
    {
        words.next();
    }
    let action = words.next().ok_or("nothing")?;
    let object = words.next().ok_or("no object")?;
    if action == "-" {
        let count = words.next().and_then(|n| n.parse::<i64>().ok());
        return match (object, count) {
            // The count is negative if the sequence number has wrapped around. Events were lost either way.
            ("skipped", Some(n)) => Ok(Event::Skipped(n.unsigned_abs())),
            _ => Ok(Event::Unrecognised(line.to_owned())),
        };
    }
    if action == "exists" && object == "-" {
        return Ok(Event::InitialStateDone);
    }
    if !matches!(
        action,
        "exists" | "create" | "change" | "destroy" | "rename"
    ) {
        return Ok(Event::Unrecognised(line.to_owned()));
    }

    let fields = Fields::read(words)?;
    let key = fields.key()?;
    let target = match object {
        "resource" if action == "rename" => {
            let to = fields.get("new_name").ok_or("no new name")?.to_owned();
            return Ok(Event::Rename {
                from: key.resource,
                to,
            });
        }
        "resource" => Target::Resource(key),
        "device" => {
            key.volume.ok_or("no volume number")?;
            Target::Device(key)
        }
        "connection" | "peer-device" | "path" => {
            // Both DRBD versions identify the peer by `peer-node-id` and `conn-name`; in 8.4 they are constants.
            if key.peer_node_id.is_none() && key.conn_name.is_none() {
                return Err("no peer");
            }
            match object {
                "connection" => Target::Connection(key),
                "path" => Target::Path(key),
                _ => {
                    key.volume.ok_or("no volume number")?;
                    Target::PeerDevice(key)
                }
            }
        }
        _ => return Ok(Event::Unrecognised(line.to_owned())),
    };
    if action == "destroy" {
        return Ok(Event::Destroy(target));
    }
    let snapshot = fields.snapshot()?;
    Ok(match action {
        "exists" => Event::Exists(target, snapshot),
        "create" => Event::Create(target, snapshot),
        "change" => Event::Change(target, snapshot),
        _ => Event::Unrecognised(line.to_owned()),
    })
}

/// The `key:value` words of a line.
pub(crate) struct Fields<'a>(Vec<(&'a str, String)>);

impl<'a> Fields<'a> {
    pub(crate) fn read(words: impl Iterator<Item = &'a str>) -> Result<Self, &'static str> {
        let mut fields: Vec<(&str, String)> = Vec::new();
        for word in words {
            match (word.split_once(':'), fields.last_mut()) {
                (Some((key, value)), _) => fields.push((key, value.to_owned())),
                // A word without a key continues the previous value, a path that contains a space.
                (None, Some((_, value))) => {
                    value.push(' ');
                    value.push_str(word);
                }
                (None, None) => return Err("a word that is not a field"),
            }
        }
        Ok(Self(fields))
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0
            .iter()
            .find(|(key, _)| *key == name)
            .map(|(_, value)| value.as_str())
    }

    fn text(&self, name: &str) -> Option<String> {
        self.get(name).map(str::to_owned)
    }

    pub(crate) fn number<T: std::str::FromStr>(
        &self,
        name: &str,
    ) -> Result<Option<T>, &'static str> {
        match self.get(name).map(str::parse) {
            None => Ok(None),
            Some(Ok(number)) => Ok(Some(number)),
            Some(Err(_)) => Err("an invalid number"),
        }
    }

    /// Parses a `yes`/`no` field. Anything else is `None`: DRBD 9 prints `unknown` if the kernel module lacks the flag.
    fn flag(&self, name: &str) -> Option<bool> {
        match self.get(name) {
            Some("yes") => Some(true),
            Some("no") => Some(false),
            _ => None,
        }
    }

    fn key(&self) -> Result<Key, &'static str> {
        Ok(Key {
            resource: self.text("name").ok_or("no resource name")?,
            peer_node_id: self.number("peer-node-id")?,
            conn_name: self.text("conn-name"),
            volume: self.number("volume")?,
            minor: self.number("minor")?,
            local: self.text("local"),
            peer: self.text("peer"),
        })
    }

    pub(crate) fn snapshot(&self) -> Result<Snapshot, &'static str> {
        Ok(Snapshot {
            role: self.get("role").map(Role::parse),
            suspended: self.get("suspended").map(suspension),
            may_promote: self.flag("may_promote"),
            promotion_score: self.number("promotion_score")?,
            disk: self.get("disk").map(DiskState::parse),
            size_kib: self.number("size")?.filter(is_reported),
            backing_dev: self
                .get("backing_dev")
                .map(|v| (v != "none").then(|| v.to_owned())),
            client: self.flag("client"),
            open: self.flag("open"),
            quorum: self.flag("quorum"),
            connection: self.get("connection").map(ConnectionState::parse),
            congested: self.flag("congested"),
            replication: self.get("replication").map(ReplicationState::parse),
            peer_disk: self.get("peer-disk").map(DiskState::parse),
            peer_client: self.flag("peer-client"),
            resync_suspended: self
                .get("resync-suspended")
                .map(|v| (v != "no").then(|| v.to_owned())),
            resync_done: self.number("done")?.and_then(percent),
            out_of_sync_kib: match self.number("out-of-sync")? {
                Some(kib) => Some(Some(kib).filter(is_reported)),
                None => self.get("received").map(|_| Some(0)),
            },
            established: self.flag("established"),
        })
    }
}

/// Filters out impossible percentages. DRBD 9 uses unsigned subtraction: if more is out of sync than at the beginning
/// of the resync, it prints some 10^19.
pub(crate) fn percent(value: f32) -> Option<f32> {
    (0.0..=100.0).contains(&value).then_some(value)
}

/// Whether the value is a real amount in KiB. For an unknown amount the module reports a sector count with all bits
/// set, which drbdsetup halves.
pub(crate) fn is_reported(kib: &u64) -> bool {
    *kib < u64::MAX / 2
}

fn suspension(value: &str) -> Suspension {
    let has = |reason| value.split(',').any(|part| part == reason);
    let mut by = Suspension {
        user: has("user"),
        no_data: has("no-data"),
        fencing: has("fencing"),
        quorum: has("quorum"),
    };
    // An unknown reason, from a later DRBD version, still means that I/O is suspended.
    if !by.any() && value != "no" {
        by.user = true;
    }
    by
}
