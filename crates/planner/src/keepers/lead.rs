//! Keeps an older copy of a volume from being served when the disk with the newer one fails (I16).
//!
//! The node records its [`Lead`]. While it lacks its copy, it lets DRBD reach the peer only if that record says that the
//! peer has every write, and the peer confirms that. If the lost copy was ahead, it also bans the peer's promotion. That
//! lasts until the peer has those writes, or a person gives them up.

use std::time::Duration;

use serde::{Deserialize, Serialize};
pub use two_node_ha_drbd::lead::Lead;
use two_node_ha_drbd::lead::needs_isolation;

use super::{Next, take};

/// The pause between two looks while this node lacks its copy. No event tells of the peer's agent, or of a disk.
pub const AGAIN: Duration = Duration::from_secs(3);
/// The same while DRBD is down, and nothing is known against the disk.
const LATER: Duration = Duration::from_secs(15);

/// A node's own copy of a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OwnCopy {
    /// DRBD has it, and it is consistent.
    Attached,
    /// DRBD is down, or on its way up or down. Nothing is known against the disk.
    Idle,
    /// It is in the middle of a resync.
    Partial,
    /// The disk has new metadata, and no data.
    Empty,
    /// DRBD has dropped the disk, or cannot attach it.
    Failed,
}

impl OwnCopy {
    /// Whether the node has no data that could be served.
    #[must_use]
    pub fn is_lacking(self) -> bool {
        matches!(self, Self::Partial | Self::Empty | Self::Failed)
    }
}

/// What a node tells its peer about its copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Holding {
    pub copy: OwnCopy,
    /// With what DRBD says now. `None` until both copies have been compared under this version.
    pub lead: Option<Lead>,
}

impl Holding {
    /// Whether DRBD must not reach the peer, which may lack writes of the copy that this node has lost. `is_confirmed`
    /// is that of [`needs_isolation`].
    #[must_use]
    pub fn lacks_needed_copy(self, is_confirmed: bool) -> bool {
        // before-resync-target has recorded "behind" before it let the copy be overwritten.
        let is_confirmed = is_confirmed || self.copy == OwnCopy::Partial;
        self.copy.is_lacking() && needs_isolation(self.lead, is_confirmed)
    }

    /// The record that is due before Pacemaker starts or stops DRBD. Only the disk may know it then, and the disk may fail at
    /// any time.
    #[must_use]
    pub fn find_urgent_record(self, recorded: Option<Lead>) -> Option<Lead> {
        (self.lead).filter(|lead| *lead != Lead::Even && Some(*lead) != recorded)
    }
}

/// What Pacemaker says about the volume's resource.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Cluster {
    /// Whether the ban that this node places on the peer's promotion is there.
    pub has_ban: bool,
    pub is_peer_promoted: bool,
    /// Whether it has stopped trying to start DRBD on this node, which is in service.
    pub has_given_up: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct View {
    pub own: Holding,
    /// What the file says.
    pub recorded: Option<Lead>,
    /// Whether writing the file has just failed. The steps that do not need it then come first.
    pub has_record_failed: bool,
    pub is_drbd_up: bool,
    /// Whether DRBD calls this copy UpToDate on a secondary that is not connected, which Pacemaker may promote.
    pub is_promotable_alone: bool,
    /// `None` if the routing rules may be there or not, as for a new agent.
    pub is_isolated: Option<bool>,
    /// Whether nothing else keeps the peer from being promoted while this node is ahead, as with `fencing.mode = "none"`.
    pub is_unfenced: bool,
    /// `None` if Pacemaker does not answer, or was not asked. See [`Self::needs_cluster`].
    pub cluster: Option<Cluster>,
    /// Whether the ban may be in the CIB.
    pub may_have_ban: bool,
    /// The peer's last answer, asked while [`Self::needs_peer`].
    pub peer: Option<Holding>,
    /// Whether an attach is due: DRBD was started without its disk, which can be read again. A failed attach is repeated
    /// only after a pause.
    pub may_attach: bool,
}

impl View {
    fn is_ahead(&self) -> bool {
        self.own.lead.is_some_and(Lead::is_ahead)
    }

    /// Whether the peer has gone on with its own copy already. A ban never stops a running service.
    #[must_use]
    pub fn has_peer_gone_on(&self) -> bool {
        self.cluster.is_some_and(|cluster| cluster.is_peer_promoted)
            || self
                .peer
                .is_some_and(|peer| peer.lead == Some(Lead::Chosen))
    }

    /// Whether this node has lost writes that the peer may lack.
    #[must_use]
    pub fn has_lost_writes(&self) -> bool {
        self.is_ahead() && self.own.copy.is_lacking()
    }

    /// A disk that is ahead counts as lacking until DRBD has it: the attach may fail, and Pacemaker's resource agent
    /// connects DRBD all the same.
    #[must_use]
    pub fn wants_isolation(&self) -> bool {
        match self.own.copy {
            OwnCopy::Attached => false,
            OwnCopy::Idle => self.is_ahead(),
            // While DRBD is up, a handler or the resource agent has begun the isolation of a copy that is behind.
            OwnCopy::Partial | OwnCopy::Empty | OwnCopy::Failed => {
                self.own.lacks_needed_copy(self.is_drbd_up)
            }
        }
    }

    fn wants_ban(&self) -> bool {
        (self.has_lost_writes() || self.is_ahead() && self.is_unfenced) && !self.has_peer_gone_on()
    }

    /// Whether a decision depends on Pacemaker's answer.
    #[must_use]
    pub fn needs_cluster(&self) -> bool {
        !self.is_drbd_up
            || self.may_have_ban
            || self.needs_peer()
            || self.is_ahead() && self.is_unfenced
    }

    /// Whether a decision depends on the peer's answer.
    #[must_use]
    pub fn needs_peer(&self) -> bool {
        self.own.copy.is_lacking() && self.own.lead != Some(Lead::Behind) || self.is_in_doubt()
    }

    /// Whether a handler or the resource agent may have isolated DRBD, because nothing has confirmed the record "behind".
    fn is_in_doubt(&self) -> bool {
        self.is_drbd_up
            && self.own.lead == Some(Lead::Behind)
            && self.own.lacks_needed_copy(self.is_isolated == Some(false))
    }

    /// Whether such an isolation has to stay.
    fn awaits_confirmation(&self) -> bool {
        let confirms =
            |peer: Holding| peer.copy == OwnCopy::Attached && peer.lead != Some(Lead::Behind);
        self.is_in_doubt() && !self.peer.is_some_and(confirms)
    }

    /// Whether both nodes call their own copies the older one, so that the lost copy may be the newer one.
    #[must_use]
    pub fn is_contradicted(&self) -> bool {
        let behind = Holding {
            copy: OwnCopy::Attached,
            lead: Some(Lead::Behind),
        };
        self.is_in_doubt() && self.peer == Some(behind)
    }

    /// Whether the records of both nodes leave open which copy is the newer one. The metadata on the disks may still
    /// know.
    #[must_use]
    pub fn is_undecided(&self) -> bool {
        let is_silent =
            |peer: Holding| peer.copy == OwnCopy::Failed && peer.lead == Some(Lead::Even);
        self.own.lead == Some(Lead::Even) && self.peer.is_some_and(is_silent)
            || self.peer.is_some() && self.awaits_confirmation()
    }

    /// What follows from the peer's state for a node that lacks its copy.
    fn conclude(&self) -> Option<(Lead, &'static str)> {
        let theirs = self.peer.and_then(|peer| peer.lead);
        match (self.own.lead, theirs) {
            _ if !self.needs_peer() || self.is_undecided() => None,
            (Some(Lead::Behind), _) => None,
            // A promoted peer proves nothing: it may have been primary on this node's disk.
            (Some(Lead::Ahead | Lead::Chosen), _) => {
                (self.own.copy == OwnCopy::Empty && theirs == Some(Lead::Chosen)).then_some((
                    Lead::Behind,
                    "it has a new disk, and a person has chosen the peer's copy",
                ))
            }
            (_, Some(Lead::Ahead | Lead::Chosen)) => Some((Lead::Behind, "the peer is ahead")),
            (Some(_), Some(Lead::Even)) => Some((Lead::Behind, "neither node has gone on alone")),
            (Some(_), _) if self.peer.is_some() => {
                Some((Lead::Ahead, "the peer may have missed writes"))
            }
            _ => None,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Step {
    Record(Lead),
    Isolate,
    EndIsolation,
    Ban,
    Unban,
    /// DRBD then calls the peer's copy UpToDate, and Pacemaker can promote either node.
    StartWithoutDisk,
    /// What Pacemaker's next start of DRBD would have done.
    Attach,
    Outdate,
}

impl super::Step for Step {
    fn describe(&self) -> String {
        match self {
            Self::Record(Lead::Even) => "record that both copies are the same",
            Self::Record(Lead::Ahead | Lead::Chosen) => {
                "record that the peer's copy may lack writes"
            }
            Self::Record(Lead::Behind) => "record that the peer's copy has every write",
            Self::Isolate => "keep DRBD from reaching the peer",
            Self::EndIsolation => "let DRBD reach the peer",
            Self::Ban => "keep Pacemaker from promoting the peer's copy",
            Self::Unban => "let Pacemaker promote the peer's copy again",
            Self::StartWithoutDisk => "start DRBD without its disk",
            Self::Attach => "attach the disk",
            Self::Outdate => "mark this node's copy as outdated",
        }
        .into()
    }

    /// fence-peer records a lead, which an older observation must not take back.
    fn uses_drbd(&self) -> bool {
        matches!(
            self,
            Self::Record(Lead::Even) | Self::StartWithoutDisk | Self::Attach | Self::Outdate
        )
    }
}

#[must_use]
pub fn decide(view: &View) -> Next<Step> {
    let (Holding { copy, lead }, wants_isolation) = (view.own, view.wants_isolation());
    if wants_isolation && view.is_isolated != Some(true) {
        return take(
            Step::Isolate,
            "without its disk, DRBD would call the peer's copy up to date, whatever that lacks",
        );
    }
    let changed = lead.filter(|_| lead != view.recorded);
    let changed = changed.map(|lead| (lead, "DRBD's state has changed"));
    let unrecorded = changed.or_else(|| view.conclude());
    if let Some((lead, why)) = unrecorded.filter(|_| !view.has_record_failed) {
        return take(Step::Record(lead), why);
    }
    match view.cluster.map(|cluster| cluster.has_ban) {
        Some(false) if view.wants_ban() => {
            return take(Step::Ban, "it may lack writes of this node's disk");
        }
        Some(true) if !view.is_ahead() || view.has_peer_gone_on() => {
            return take(Step::Unban, "it lacks no write that is still wanted");
        }
        Some(_) | None => {}
    }
    if !wants_isolation && !view.awaits_confirmation() && view.is_isolated != Some(false) {
        return take(Step::EndIsolation, "no newer copy is missing");
    }
    let is_behind = lead == Some(Lead::Behind);
    if is_behind && view.is_promotable_alone {
        return take(Step::Outdate, "the peer's copy has replaced it");
    }
    let has_given_up = view.cluster.is_some_and(|cluster| cluster.has_given_up);
    if is_behind && copy == OwnCopy::Failed && !view.is_drbd_up && has_given_up {
        return take(
            Step::StartWithoutDisk,
            "the disk has failed, and the peer's copy has every write",
        );
    }
    if view.may_attach {
        return take(Step::Attach, "it can be read");
    }
    let wait = |why: &str, pause| Next::Wait(why.into(), pause);
    match copy {
        _ if view.has_lost_writes() => Next::Blocked(
            "this node has lost a disk with writes that the peer may lack".into(),
            AGAIN,
        ),
        _ if view.needs_peer() && lead.is_some() => wait(
            "this node lacks its copy, and waits for the peer to say what its own has",
            AGAIN,
        ),
        _ if unrecorded.is_some() => wait("the record of the lead cannot be written", AGAIN),
        OwnCopy::Failed => wait("the disk has failed", AGAIN),
        _ if !view.is_drbd_up => wait("DRBD is down", LATER),
        _ if view.needs_cluster() && view.cluster.is_none() => {
            wait("Pacemaker does not answer", LATER)
        }
        // A CIB without the ban may replace this one when the peer joins.
        _ if view.wants_ban() => wait("the peer's copy may lack writes", AGAIN),
        OwnCopy::Attached | OwnCopy::Idle | OwnCopy::Partial | OwnCopy::Empty => {
            Next::Rest("no newer copy is missing")
        }
    }
}

#[cfg(test)]
mod tests;
