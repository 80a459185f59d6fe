//! Cached answers from the peer and Pacemaker, and the queries in flight.

use two_node_ha_config::{Difference, Facts, differences};

use super::input::Moment;
use crate::observation::{Asked, Drbd, PeerNode, Promotion};
use crate::printable::printable;
use crate::record::Journal;
use crate::report::{Report, digest};

/// The peer's configuration, compared with this node's.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct PeerConfiguration {
    /// The settings that differ.
    pub(super) differences: Vec<Difference>,
    /// The digest of the received configuration.
    pub(super) digest: Option<String>,
}

impl PeerConfiguration {
    /// Compares the peer's configuration with this node's. An older agent sends none.
    pub(super) fn compare(own: &Facts, theirs: &Facts) -> Self {
        if theirs.is_empty() {
            return Self::default();
        }
        Self {
            // Text from the peer is sanitised on receipt, so the local values are sanitised the same way before
            // comparing.
            differences: differences(&as_received(own), theirs),
            digest: Some(digest(theirs)),
        }
    }
}

fn as_received(facts: &Facts) -> Facts {
    facts
        .iter()
        .map(|(key, value)| (printable(key).into_owned(), printable(value).into_owned()))
        .collect()
}

/// Knowledge of the peer and of Pacemaker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Knowledge {
    pub(super) report: Asked<Report>,
    pub(super) node: Asked<PeerNode>,
    pub(super) promotion: Asked<Promotion>,
    /// Whether the peer's databases are stopped.
    pub(super) stopped: bool,
    /// Since when the peer has been silent, while this node is to become the voter.
    pub(super) silent_since: Option<Moment>,
    /// Whether the peer's logs were fetched after its databases had stopped.
    pub(super) logs_fetched: bool,
    /// The peer's last configuration. The value stays valid until the peer sends another one.
    pub(super) configuration: PeerConfiguration,
    /// Whether DRBD suspends writes until fence-peer answers.
    pub(super) suspended: bool,
    /// Whether DRBD has called fence-peer since this cache was last cleared.
    pub(super) fence_peer_asked: bool,
    pub(super) asking_peer: bool,
    pub(super) asking_pacemaker: bool,
    pub(super) asking_promotion: bool,
    /// Whether DRBD was primary here at the last observation before Pacemaker gave this node the role.
    primary: bool,
    /// Whether DRBD was primary here when the peer was last asked.
    asked_as_primary: bool,
    /// Whether DRBD was primary here when the most recently answered query was sent to the peer.
    answered_as_primary: bool,
    /// See [`Observation::unproven_epoch`](crate::observation::Observation::unproven_epoch).
    pub(super) unproven_epoch: Option<u64>,
    /// The sequence number of promotion queries. Incrementing it invalidates a query in flight.
    pub(super) round: u64,
}

impl Knowledge {
    /// Clears the cached answers. Replies still in flight are accepted when they arrive, except for a promotion query.
    pub(super) fn forget(&mut self) {
        self.report = Asked::NotYet;
        self.node = Asked::NotYet;
        self.stopped = false;
        self.logs_fetched = false;
        self.fence_peer_asked = false;
        self.forget_promotion();
    }

    /// Tracks an implausibly high epoch that the peer's voter reports while this node is, or waits to be, the spare.
    /// The value is dropped once both copies are in sync, because a takeover can then read the real epoch from the
    /// volume.
    pub(super) fn track_unproven_epoch(&mut self, journal: &Journal, drbd: &Drbd, spare: bool) {
        if let (true, Asked::Answer(report)) = (spare, &self.report) {
            if report.voter {
                self.unproven_epoch = Some(report.epoch);
            }
        }
        self.unproven_epoch = self
            .unproven_epoch
            .filter(|epoch| !drbd.equal && !journal.is_plausible(*epoch));
    }

    /// Discards Pacemaker's answer that the peer is down. The answer goes stale while DRBD is not primary here.
    pub(super) fn forget_peer_death(&mut self) {
        if self.node == Asked::Answer(PeerNode::Down) {
            self.node = Asked::NotYet;
        }
    }

    /// Records whether DRBD is primary here. A promotion drops the peer's cached report, which may date from when the
    /// peer was primary.
    pub(super) fn set_primary(&mut self, primary: bool) {
        if primary && !self.primary {
            self.report = Asked::NotYet;
        }
        if primary != self.primary {
            (self.asked_as_primary, self.answered_as_primary) = (false, false);
        }
        self.primary = primary;
    }

    /// Notes that the peer is being asked.
    pub(super) fn peer_asked(&mut self) {
        self.asked_as_primary = self.primary;
    }

    /// Stores the peer's answer.
    pub(super) fn set_report(&mut self, report: Asked<Report>) {
        self.answered_as_primary = self.asked_as_primary;
        self.report = report;
    }

    /// Returns the peer's cached report if it will still be valid when Pacemaker gives this node the role.
    ///
    /// That requires a report that was requested while DRBD was primary here and shows the peer's databases stopped.
    /// DRBD must also be connected. Such a peer cannot become primary, and starts no database until this node reports a
    /// voter.
    pub(super) fn lasting_report(&self, connected: bool) -> Option<Report> {
        match &self.report {
            Asked::Answer(report) if self.answered_as_primary && connected => {
                let idle = !report.datastore_running && !report.voter && !report.wants_voter;
                idle.then(|| report.clone())
            }
            Asked::Answer(_) | Asked::NotYet | Asked::Silent(_) => None,
        }
    }

    /// Notes that the peer's databases are stopped. The rest of its report stays valid.
    pub(super) fn set_peer_stopped(&mut self) {
        self.stopped = true;
        self.logs_fetched = false;
        if let Asked::Answer(report) = &mut self.report {
            report.datastore_running = false;
        }
    }

    /// Resets the silence timer for a peer that is not in the cluster: the time-out applies to cluster members only. A
    /// fenced peer has the full time again after its boot, because its agent starts later than its Corosync, and a
    /// takeover may take longer than the boot.
    pub(super) fn end_silence_of_absent_peer(&mut self) {
        match &self.node {
            Asked::Answer(PeerNode::Down | PeerNode::Lost) => self.silent_since = None,
            Asked::Answer(PeerNode::Online | PeerNode::Unknown)
            | Asked::NotYet
            | Asked::Silent(_) => {}
        }
    }

    /// Sets whether DRBD suspends writes for fence-peer. When a suspension begins, DRBD has already called the handler,
    /// which is about to start, and Pacemaker's cached answer about the peer is stale.
    pub(super) fn set_suspended(&mut self, suspended: bool) {
        if suspended && !self.suspended {
            self.node = Asked::NotYet;
            self.fence_peer_asked = true;
        }
        self.suspended = suspended;
    }

    /// Drops the cached answer on which nodes may be promoted, and invalidates a query in flight: a handler may have
    /// placed a constraint since.
    pub(super) fn forget_promotion(&mut self) {
        self.promotion = Asked::NotYet;
        self.round += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn the_patience_with_a_silent_peer_begins_anew_once_it_was_away() {
        let since = Some(Duration::from_secs(1));
        let after = |node| {
            let mut knowledge = Knowledge {
                node,
                silent_since: since,
                ..Knowledge::default()
            };
            knowledge.end_silence_of_absent_peer();
            knowledge.silent_since
        };
        assert_eq!(after(Asked::Answer(PeerNode::Online)), since);
        assert_eq!(after(Asked::Answer(PeerNode::Unknown)), since);
        assert_eq!(after(Asked::Silent("no answer".into())), since);
        assert_eq!(after(Asked::Answer(PeerNode::Down)), None);
        assert_eq!(after(Asked::Answer(PeerNode::Lost)), None);
    }

    #[test]
    fn a_new_suspension_counts_as_a_fence_request_and_outdates_peer_knowledge() {
        let mut knowledge = Knowledge {
            node: Asked::Answer(PeerNode::Online),
            ..Knowledge::default()
        };
        knowledge.set_suspended(false);
        assert_eq!(knowledge.node, Asked::Answer(PeerNode::Online));
        assert!(!knowledge.fence_peer_asked);
        knowledge.set_suspended(true);
        assert_eq!(knowledge.node, Asked::NotYet);
        assert!(knowledge.fence_peer_asked);
        // The next round begins, and DRBD still waits.
        knowledge.forget();
        knowledge.node = Asked::Answer(PeerNode::Down);
        knowledge.set_suspended(true);
        assert_eq!(knowledge.node, Asked::Answer(PeerNode::Down));
        assert!(!knowledge.fence_peer_asked);
        // DRBD suspends writes a second time.
        knowledge.set_suspended(false);
        knowledge.set_suspended(true);
        assert!(knowledge.fence_peer_asked);
    }
}
