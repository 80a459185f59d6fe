//! Whether this node's copy of a volume may have writes that the peer's copy lacks.
//!
//! DRBD knows that only from the metadata on the disk, so it forgets it when that disk fails. DRBD 8.4 then calls the
//! peer's older copy UpToDate as soon as the nodes connect, and asks no handler. So each node also keeps a [`Lead`] on its
//! system's disk. The handlers, the resource agent and the agent bring it up to date with [`follow`] and [`follow_failure`].

use serde::{Deserialize, Serialize};

use crate::{ConnectionState, DiskState, ProcMinor, Resource, Role};

/// How this node's copy compares with the peer's, as far as this node has seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Lead {
    /// Both copies were the same at the last contact, and this node has not gone on alone since.
    Even,
    /// This copy may have writes that the peer's lacks.
    Ahead,
    /// The peer's copy has all that this one has, and may have more.
    Behind,
    /// As [`Self::Ahead`], and a person has accepted the loss of the writes that only the peer has.
    Chosen,
}

impl Lead {
    /// Whether this copy may have writes that the peer's lacks.
    #[must_use]
    pub fn is_ahead(self) -> bool {
        matches!(self, Self::Ahead | Self::Chosen)
    }
}

/// What DRBD says about both copies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sides {
    /// This node's disk.
    pub own: DiskState,
    /// The peer's disk, as DRBD knows it.
    pub peer: DiskState,
    /// Whether the nodes are connected.
    pub is_connected: bool,
    /// Whether this node is primary, and its I/O is not suspended.
    pub is_writing: bool,
}

impl Sides {
    /// Reads them from a resource with one volume.
    #[must_use]
    pub fn of(resource: &Resource) -> Self {
        let theirs = resource.peers.iter().flat_map(|peer| &peer.volumes).next();
        let own = resource.volumes.first();
        Self {
            own: own.map_or(DiskState::Diskless, |volume| volume.disk.clone()),
            peer: theirs.map_or(DiskState::DUnknown, |volume| volume.peer_disk.clone()),
            is_connected: resource.peer_connected(),
            is_writing: resource.is_primary() && !resource.suspended,
        }
    }

    /// Reads them from `/proc/drbd` of 8.4.
    #[must_use]
    pub fn of_minor(minor: &ProcMinor) -> Self {
        Self {
            own: minor.disk.clone(),
            peer: minor.peer_disk.clone(),
            is_connected: minor.connection == ConnectionState::Connected,
            is_writing: minor.role == Role::Primary && !minor.flags.starts_with('s'),
        }
    }

    fn reaches_current_peer(&self) -> bool {
        self.is_connected && self.peer == DiskState::UpToDate
    }

    fn calls_peer_worse(&self) -> bool {
        use DiskState::{Consistent, Diskless, Failed, Inconsistent, Outdated};
        matches!(
            self.peer,
            Outdated | Inconsistent | Consistent | Diskless | Failed
        )
    }

    /// Whether a write reaches this node's disk alone, or DRBD knows that one has.
    fn leaves_peer_behind(&self) -> bool {
        self.calls_peer_worse() || self.is_writing && !self.is_connected
    }
}

/// The lead after DRBD was seen in this state. `last` is `None` on a node that has no record yet.
#[must_use]
pub fn follow(last: Option<Lead>, sides: &Sides) -> Option<Lead> {
    let is_current = sides.own == DiskState::UpToDate;
    match last {
        _ if is_current && sides.reaches_current_peer() => Some(Lead::Even),
        // A peer beside a failed disk is called UpToDate whatever it has.
        Some(Lead::Ahead | Lead::Chosen) => last,
        _ if sides.reaches_current_peer() || sides.own == DiskState::Outdated => Some(Lead::Behind),
        // The metadata of a disk that was given up still calls the peer outdated.
        Some(Lead::Behind)
            if sides.peer == DiskState::Outdated && !sides.is_connected && !sides.is_writing =>
        {
            last
        }
        _ if is_current && sides.leaves_peer_behind() => Some(Lead::Ahead),
        _ => last,
    }
}

/// The lead at the moment in which this node's disk fails. DRBD no longer says what the disk had, and the agent may not
/// have recorded the last change.
#[must_use]
pub fn follow_failure(last: Option<Lead>, sides: &Sides) -> Option<Lead> {
    match last {
        // The agent may not have recorded yet that this copy had become current.
        Some(Lead::Behind) if sides.calls_peer_worse() => Some(Lead::Ahead),
        Some(Lead::Ahead | Lead::Chosen | Lead::Behind) => last,
        Some(Lead::Even) | None if sides.reaches_current_peer() => Some(Lead::Behind),
        Some(Lead::Even) | None if sides.leaves_peer_behind() => Some(Lead::Ahead),
        Some(Lead::Even) | None => last,
    }
}

/// The lead as the peer is told it. An outdated copy is not ahead: its lead has ended, and the record is late.
#[must_use]
pub fn report(lead: Option<Lead>, sides: &Sides) -> Option<Lead> {
    match lead {
        Some(Lead::Ahead) if sides.own == DiskState::Outdated => Some(Lead::Behind),
        _ => lead,
    }
}

/// The lead once fence-peer lets this node go on alone.
#[must_use]
pub fn go_alone(last: Option<Lead>) -> Lead {
    last.filter(|last| last.is_ahead()).unwrap_or(Lead::Ahead)
}

/// Whether a promotion would have fence-peer vouch for a copy that the peer's has replaced.
#[must_use]
pub fn forbids_promotion(lead: Option<Lead>, sides: &Sides) -> bool {
    lead == Some(Lead::Behind) && sides.peer == DiskState::DUnknown
}

/// Whether a node that lacks its copy must keep DRBD from reaching the peer. A copy can become current and go on alone
/// without any handler, so "behind" counts only where something else confirms it: a connection, or the peer's record.
#[must_use]
pub fn needs_isolation(lead: Option<Lead>, is_confirmed: bool) -> bool {
    lead.is_some_and(|lead| lead != Lead::Behind || !is_confirmed)
}

#[cfg(test)]
mod tests {
    use super::DiskState::{
        Consistent, DUnknown, Diskless, Failed, Inconsistent, Outdated, UpToDate,
    };
    use super::Lead::{Ahead, Behind, Chosen, Even};
    use super::*;

    /// `how` has `c` for connected, and `w` for writing.
    fn sides(own: DiskState, peer: DiskState, how: &str) -> Sides {
        Sides {
            own,
            peer,
            is_connected: how.contains('c'),
            is_writing: how.contains('w'),
        }
    }

    #[test]
    fn a_node_is_ahead_from_the_first_write_that_the_peer_may_miss_until_both_copies_are_the_same()
    {
        for (last, seen, next) in [
            (None, sides(UpToDate, UpToDate, "c"), Some(Even)),
            (None, sides(Inconsistent, Inconsistent, "c"), None),
            (Some(Even), sides(UpToDate, DUnknown, ""), Some(Even)),
            (Some(Even), sides(Consistent, DUnknown, ""), Some(Even)),
            (Some(Even), sides(UpToDate, DUnknown, "w"), Some(Ahead)),
            (Some(Even), sides(UpToDate, Outdated, ""), Some(Ahead)),
            (Some(Even), sides(UpToDate, Diskless, "c"), Some(Ahead)),
            (Some(Even), sides(Outdated, DUnknown, ""), Some(Behind)),
            (Some(Even), sides(Diskless, UpToDate, "cw"), Some(Behind)),
            (Some(Ahead), sides(Diskless, UpToDate, "c"), Some(Ahead)),
            (Some(Chosen), sides(UpToDate, Outdated, "w"), Some(Chosen)),
            (Some(Chosen), sides(UpToDate, UpToDate, "cw"), Some(Even)),
            (Some(Behind), sides(UpToDate, Outdated, ""), Some(Behind)),
            (Some(Behind), sides(UpToDate, Outdated, "w"), Some(Ahead)),
            (Some(Behind), sides(UpToDate, Inconsistent, ""), Some(Ahead)),
        ] {
            assert_eq!(follow(last, &seen), next, "{last:?} {seen:?}");
        }
    }

    #[test]
    fn a_failure_leaves_a_node_behind_only_beside_a_peer_that_has_had_every_write() {
        for (last, seen, next) in [
            (Some(Even), sides(Failed, UpToDate, "cw"), Some(Behind)),
            (Some(Ahead), sides(Failed, UpToDate, "cw"), Some(Ahead)),
            (Some(Even), sides(Failed, Outdated, ""), Some(Ahead)),
            (None, sides(Failed, Diskless, "cw"), Some(Ahead)),
            (Some(Even), sides(Failed, DUnknown, ""), Some(Even)),
            (Some(Behind), sides(Failed, Diskless, "c"), Some(Ahead)),
            (Some(Behind), sides(Failed, UpToDate, "c"), Some(Behind)),
            (Some(Behind), sides(Failed, Outdated, ""), Some(Ahead)),
            (Some(Behind), sides(Failed, DUnknown, "w"), Some(Behind)),
        ] {
            assert_eq!(follow_failure(last, &seen), next, "{last:?} {seen:?}");
        }
    }
}
