//! Makes a link that loses packets a dead one, with which the pair can cope, until it has recovered.
//!
//! On such a link DRBD connects and breaks again and again, and Corosync keeps a member that answers nothing in time. So
//! nobody is fenced, and nothing is written. Once one node keeps Corosync off the link, both count it as down: the
//! [detour](super::detour) goes around it, or the witness votes for the voter.
//!
//! The peer's kernel answers the echo requests that measure a link, so a busy peer does not look like loss. Neither does
//! a firewall: a link counts as lossy only if it answers some requests, and has once answered all.

use core::net::IpAddr;
use std::collections::VecDeque;
use std::time::Duration;

use super::Next;
use super::quorum::Votes;
use crate::condition::{Condition, Kind};

/// The echo requests of one sample.
pub const REQUESTS: u8 = 16;
/// A sample that lacks so many answers is lossy.
const LOSSY_FROM: u8 = 3;
/// A link is lossy if so many of its last [`SAMPLES`] are.
const LOSSY_SAMPLES: usize = 3;
const SAMPLES: usize = 5;
const INTERVAL: Duration = Duration::from_secs(2);
const INTERVAL_AFTER_LOSS: Duration = Duration::from_millis(300);
/// A link has recovered once it has lost at most one request of each sample for so long.
const RECOVERY: Duration = Duration::from_secs(20);
/// A link is opened after this time whatever the samples say: a new firewall may drop the requests.
pub const LONGEST_SHUT: Duration = Duration::from_secs(3600);
/// A stall counts for so long, so that a spare that was reset does not return over the same link.
pub const STALL_MEMORY: Duration = Duration::from_secs(600);

/// Why this node cannot go on without its peer, in words.
pub type Obstacle = &'static str;

/// What the samples say about a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Quality {
    /// It has been well for [`RECOVERY`].
    Sound,
    /// So many percent of the requests get no answer.
    Lossy(usize),
    Unknown,
}

/// The samples of one link.
#[derive(Debug, Clone, Default)]
pub struct Samples {
    /// How many requests of each were lost.
    lost: VecDeque<u8>,
    has_answered_all: bool,
    well_since: Option<Duration>,
}

impl Samples {
    pub fn add(&mut self, answers: u8, now: Duration) {
        let lost = REQUESTS.saturating_sub(answers);
        self.lost.truncate(SAMPLES - 1);
        self.lost.push_front(lost);
        self.has_answered_all |= lost == 0;
        self.well_since = (lost <= 1).then(|| self.well_since.unwrap_or(now));
    }

    fn list_lossy(&self) -> impl Iterator<Item = usize> {
        let is_lossy = |lost: &&u8| self.has_answered_all && is_partly_lost(**lost);
        self.lost.iter().filter(is_lossy).map(|lost| (*lost).into())
    }

    /// Whether the next sample should come soon.
    #[must_use]
    pub fn is_suspect(&self) -> bool {
        self.list_lossy().next().is_some()
    }

    #[must_use]
    pub fn judge(&self, now: Duration) -> Quality {
        let count = self.list_lossy().count();
        if count >= LOSSY_SAMPLES {
            Quality::Lossy(100 * self.list_lossy().sum::<usize>() / (count * usize::from(REQUESTS)))
        } else if self.well_since.is_some_and(|since| now >= since + RECOVERY) {
            Quality::Sound
        } else {
            Quality::Unknown
        }
    }
}

/// Whether a sample that lacks so many answers shows loss. Silence may be a machine that is off, or a firewall.
#[must_use]
pub fn is_partly_lost(lost: u8) -> bool {
    (LOSSY_FROM..REQUESTS).contains(&lost)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Link {
    /// The peer's address on it.
    pub address: IpAddr,
    pub quality: Quality,
    /// Whether DRBD has no other way to the peer, except by a detour.
    pub carries_drbd: bool,
    /// Whether Corosync reaches the peer on it. `None` if Corosync has not said.
    pub is_connected: Option<bool>,
    /// Whether this node keeps Corosync off it.
    pub is_shut: bool,
}

impl Link {
    #[must_use]
    pub fn is_lossy(&self) -> bool {
        matches!(self.quality, Quality::Lossy(_))
    }
}

#[derive(Debug, Clone, Default)]
pub struct View {
    pub links: Vec<Link>,
    pub has_detour: bool,
    pub is_suspect: bool,
    /// Whether this node keeps DRBD from its peer.
    pub is_drbd_cut: bool,
    pub shut_for: Duration,
    /// Whether DRBD has stalled on a lossy link within [`STALL_MEMORY`].
    pub has_stalled: bool,
    /// Whether this node is DRBD's primary, with copies that it may write to alone. `None` if DRBD has not said.
    pub may_write_alone: Option<bool>,
    /// By [`check_quorum_alone`]. `None` if Corosync has not said.
    pub keeps_quorum: Option<Result<(), Obstacle>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Keeps Corosync off the link to this address.
    Shut(IpAddr),
    /// The same, and keeps DRBD from its peer.
    ShutWithDrbd(IpAddr),
    OpenAll,
}

impl super::Step for Step {
    fn describe(&self) -> String {
        match self {
            Self::Shut(address) => format!("stop using the link to {address}"),
            Self::ShutWithDrbd(address) => {
                format!("stop using the link to {address}, and write without the peer")
            }
            Self::OpenAll => "use all links to the peer again".into(),
        }
    }
}

/// `check_witness` is asked only if the peer is still a member.
///
/// # Errors
///
/// If this node may have no quorum after it has lost the peer.
pub fn check_quorum_alone(
    votes: &Votes,
    check_witness: impl FnOnce() -> Result<(), Obstacle>,
) -> Result<(), Obstacle> {
    if !votes.quorate {
        Err("this node has no quorum")
    } else if votes.peer().is_none() {
        Ok(())
    } else if !votes.are_even() || !votes.own().has_witness {
        Err("this node lacks the vote of a witness")
    } else {
        check_witness()
    }
}

impl View {
    fn list_others(&self, link: &Link) -> impl Iterator<Item = &Link> {
        let address = link.address;
        let is_usable =
            move |other: &&Link| other.address != address && !other.is_shut && !other.is_lossy();
        self.links.iter().filter(is_usable)
    }

    fn find_reason_to_open(&self) -> Option<&'static str> {
        let shut = || self.links.iter().filter(|link| link.is_shut);
        let is_last = |link: &Link| {
            self.list_others(link)
                .all(|other| other.is_connected == Some(false))
        };
        if shut().next().is_none() {
            self.is_drbd_cut.then_some("no link is shut")
        } else if shut().any(|link| link.quality == Quality::Sound) {
            Some("the link loses no packets any more")
        } else if self.shut_for >= LONGEST_SHUT {
            Some("it is time to try the link again")
        } else if self.is_drbd_cut {
            (self.may_write_alone == Some(false)).then_some("this node needs its peer")
        } else {
            shut().any(is_last).then_some("the other link is no better")
        }
    }

    fn find_step(&self, link: &Link) -> Option<Step> {
        let has_other = (self.list_others(link)).any(|other| other.is_connected == Some(true));
        if has_other && (self.has_detour || !link.carries_drbd) {
            return Some(Step::Shut(link.address));
        }
        let goes_on =
            self.may_write_alone == Some(true) && (has_other || self.keeps_quorum == Some(Ok(())));
        (self.has_stalled && goes_on).then_some(Step::ShutWithDrbd(link.address))
    }

    /// Why a lossy link stays in use.
    fn explain_its_use(&self) -> Obstacle {
        match (self.has_stalled, self.may_write_alone, self.keeps_quorum) {
            (false, ..) => "has stalled no write here",
            (_, None, _) => "DRBD does not say whether this node may write alone",
            (_, Some(false), _) => "this node may not write alone",
            (.., Some(Err(obstacle))) => obstacle,
            _ => "Corosync does not say whether this node would keep its quorum",
        }
    }

    #[must_use]
    pub fn find_conditions(&self) -> Vec<Condition> {
        let raise = |link: &Link| {
            let address = link.address;
            let loss = match link.quality {
                Quality::Lossy(percent) => {
                    format!("loses packets: {percent} % of the pings get no answer")
                }
                Quality::Sound | Quality::Unknown => "has lost packets".into(),
            };
            let effect = match (link.is_shut, self.is_drbd_cut) {
                (false, _) => "Writes may stall",
                (true, false) => "It is not used until it has recovered",
                (true, true) => {
                    "That has stalled the writes, so this node goes on alone until the link has recovered"
                }
            };
            Kind::warning("link-lossy", "A link loses packets")
                .raise(format!("its link to {address} {loss}. {effect}"))
                .with_remedy(format!("`ping -c 100 -i 0.1 {address}` and `ip -s link`; look at the cables and the ports"))
        };
        let troubled = self
            .links
            .iter()
            .filter(|link| link.is_shut || link.is_lossy());
        troubled.map(raise).collect()
    }
}

#[must_use]
pub fn decide(view: &View) -> Next<Step> {
    if let Some(why) = view.find_reason_to_open() {
        return Next::Take(Step::OpenAll, why.into());
    }
    let lossy = || (view.links.iter()).filter(|link| link.is_lossy() && !link.is_shut);
    match lossy().find_map(|link| view.find_step(link)) {
        Some(step @ Step::ShutWithDrbd(_)) => {
            Next::Take(step, "it loses packets, and has stalled the writes".into())
        }
        Some(step) => Next::Take(step, "it loses packets, and the other link works".into()),
        None if view.links.iter().any(|link| link.is_shut) && lossy().next().is_none() => {
            Next::Wait("a link is shut until it has recovered".into(), INTERVAL)
        }
        None if lossy().next().is_some() => Next::Wait(
            format!("a link loses packets, but {}", view.explain_its_use()),
            INTERVAL_AFTER_LOSS,
        ),
        None => Next::Wait(
            "no link is known to lose packets".into(),
            match view.is_suspect {
                true => INTERVAL_AFTER_LOSS,
                false => INTERVAL,
            },
        ),
    }
}

#[cfg(test)]
mod tests;
