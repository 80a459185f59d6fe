//! The state of this node's copy of the volume while the peer is unreachable.
//!
//! At start-up DRBD derives the disk state from flags in its metadata, and keeps that state until it reaches the peer.
//! `Consistent` means that this copy is complete but the peer's may be newer. Pacemaker does not promote such a copy,
//! and `drbdadm primary` needs `--force`.

use std::time::Duration;

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_drbd::{DiskState, Resource, query};

const COMMAND: Duration = Duration::from_secs(15);

/// How current a copy is, the best first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Freshness {
    /// The peer's copy is known to be older: Pacemaker may promote this copy.
    Newest,
    /// The copy is consistent, but the peer's copy may be newer.
    Whole,
    /// The copy is consistent, but known to be older than the peer's copy.
    Older,
    /// Partly overwritten with the peer's copy: neither the old state nor the new one.
    Partial,
    /// No copy, or one that cannot be read.
    None,
}

/// What this node knows about its own copy of the volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Copy {
    pub worth: Freshness,
    /// Whether this node was writing to the copy when the node lost power.
    pub written_here: bool,
}

/// The flags (0 or 1) that `drbdadm get-gi` prints after the generation identifiers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Marks {
    consistent: bool,
    up_to_date: bool,
    primary: bool,
    peer_outdated: bool,
    crashed_primary: bool,
}

impl Marks {
    fn parse(text: &str) -> Option<Self> {
        let line = text.lines().rev().find(|line| line.contains(':'))?;
        let marks: Vec<bool> = line
            .trim()
            .split(':')
            // Skip the generation identifiers, which have sixteen digits.
            .filter(|field| field.len() == 1)
            .map(|field| field == "1")
            .collect();
        let [
            consistent,
            up_to_date,
            primary,
            _,
            _,
            peer_outdated,
            crashed_primary,
            ..,
        ] = marks[..]
        else {
            return None;
        };
        Some(Self {
            consistent,
            up_to_date,
            primary,
            peer_outdated,
            crashed_primary,
        })
    }

    /// Interprets the flags as DRBD does when it attaches the disk.
    fn worth(self) -> Freshness {
        match self {
            Self {
                consistent: false, ..
            } => Freshness::Partial,
            Self {
                up_to_date: false, ..
            } => Freshness::Older,
            Self {
                peer_outdated: true,
                ..
            } => Freshness::Newest,
            Self { .. } => Freshness::Whole,
        }
    }
}

/// DRBD's resource, if it is up and the state of its disk is known.
pub fn attached(runner: &dyn Runner, name: &str) -> Result<Option<Resource>, String> {
    let state = query::now(runner).map_err(|error| two_node_ha_command::describe_error(&error))?;
    let resource = state.resource(name).filter(|resource| {
        let on_its_way =
            |disk: &DiskState| matches!(disk, DiskState::Attaching | DiskState::Negotiating);
        !resource.volumes.is_empty() && !resource.volumes.iter().any(|v| on_its_way(&v.disk))
    });
    Ok(resource.cloned())
}

/// The state of this node's copy. `None` if DRBD is not up and its metadata cannot be read.
pub fn look(runner: &dyn Runner, resource: &str) -> Result<Option<Copy>, String> {
    let call = Call::new("drbdadm", COMMAND).args(["get-gi", resource]);
    let marks = succeed(runner, &call)
        .ok()
        .and_then(|output| Marks::parse(&String::from_utf8_lossy(&output.stdout)));
    let written_here = marks.is_some_and(|marks| marks.primary || marks.crashed_primary);
    let worth = match attached(runner, resource)? {
        Some(resource) => Some(worth(&resource)),
        None => marks.map(Marks::worth),
    };
    Ok(worth.map(|worth| Copy {
        worth,
        written_here,
    }))
}

/// The freshness of the resource's least current volume.
pub fn worth(resource: &Resource) -> Freshness {
    let of = |disk: &DiskState| match disk {
        DiskState::UpToDate => Freshness::Newest,
        DiskState::Consistent => Freshness::Whole,
        DiskState::Outdated => Freshness::Older,
        DiskState::Inconsistent => Freshness::Partial,
        DiskState::Diskless
        | DiskState::Attaching
        | DiskState::Detaching
        | DiskState::Failed
        | DiskState::Negotiating
        | DiskState::DUnknown
        | DiskState::Unrecognised(_) => Freshness::None,
    };
    let worths = resource.volumes.iter().map(|volume| of(&volume.disk));
    worths.max().unwrap_or(Freshness::None)
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;

    use super::*;

    const IDS: &str = "F3B46A7A1BD7DC24:0000000000000000:16E12A6F5FBF6C36:0000000000000004";

    #[test]
    fn before_drbd_is_up_its_metadata_say_what_the_copy_will_be() {
        for (marks, worth, written_here) in [
            // Cut while it was connected: as the voter, and as the spare.
            ("1:1:1:1:0:0:0", Freshness::Whole, true),
            ("1:1:0:1:0:0:0", Freshness::Whole, false),
            // It had seen its peer fenced.
            ("1:1:1:0:0:1:0", Freshness::Newest, true),
            ("1:0:0:0:0:0:0", Freshness::Older, false),
            ("0:0:0:1:0:0:0", Freshness::Partial, false),
            // It has started since, and has not seen its peer.
            ("1:1:0:0:0:0:1", Freshness::Whole, true),
        ] {
            let runner = Scripted::new().answer("drbdadm get-gi r0", 0, format!("{IDS}:{marks}\n"));
            let copy = look(&runner, "r0").unwrap().unwrap();
            assert_eq!(
                (copy.worth, copy.written_here),
                (worth, written_here),
                "{marks}"
            );
        }
        let down = Scripted::new().answer("drbdadm get-gi r0", 1, "");
        assert_eq!(look(&down, "r0"), Ok(None));
        assert_eq!(Marks::parse("1:1:0"), None);
        assert_eq!(Marks::parse(""), None);
    }

    #[test]
    fn once_drbd_is_up_it_says_itself_what_the_copy_is() {
        for (disk, worth) in [
            ("UpToDate", Freshness::Newest),
            ("Consistent", Freshness::Whole),
            ("Outdated", Freshness::Older),
            ("Inconsistent", Freshness::Partial),
            ("Diskless", Freshness::None),
        ] {
            let state = two_node_ha_drbd::parse_events2(&format!(
                "exists resource name:r0 role:Secondary suspended:no\n\
                 exists device name:r0 volume:0 minor:0 disk:{disk}\nexists -\n"
            ));
            assert_eq!(super::worth(&state.unwrap().resources[0]), worth, "{disk}");
        }
    }
}
