//! What `status` and the journal say about the peer's pods.

use std::time::{Duration, Instant};

use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::workloads::{Progress, Summary, View, unmark};

use super::state::PodReport;

/// How long pods may take to move, and the API to answer, before that is a warning.
const PATIENCE: Duration = Duration::from_secs(120);

const STUCK: Kind = Kind::warning("pods-do-not-move", "Pods do not move");

/// What is known about the peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum PeerPower {
    /// It is in the cluster, or its pods are left to Kubernetes.
    On,
    /// It is not in the cluster, and may still run pods.
    Unconfirmed,
    /// Pacemaker has not answered.
    Unknown,
    /// It has run no pods since this fencing.
    Off(String),
}

impl PeerPower {
    pub(super) fn fencing(&self) -> Option<&str> {
        match self {
            Self::Off(fencing) => Some(fencing),
            Self::On | Self::Unconfirmed | Self::Unknown => None,
        }
    }
}

pub(super) struct Tracker<'a> {
    peer: &'a str,
    /// The fencing of the last move.
    fencing: String,
    /// That move and its beginning, until the last pod is ready.
    moving: Option<(Progress, Instant)>,
    /// Whether a pod of that move may still start by itself.
    expects_pods: bool,
    summary: Summary,
    warning: Option<Condition>,
    /// Whether a node had our mark in the last view.
    marked: bool,
    failing_since: Option<Instant>,
    /// The reason of the last failed turn, until one succeeds.
    failure: String,
}

impl<'a> Tracker<'a> {
    pub(super) fn new(peer: &'a str) -> Self {
        Self {
            peer,
            fencing: String::new(),
            moving: None,
            expects_pods: false,
            summary: Summary::default(),
            warning: None,
            marked: false,
            failing_since: None,
            failure: String::new(),
        }
    }

    /// Whether pods are expected to become ready at any moment.
    pub(super) fn is_moving(&self, now: Instant) -> bool {
        self.moving
            .as_ref()
            .is_some_and(|(_, began)| now - *began < PATIENCE)
    }

    pub(super) fn expects_pods(&self) -> bool {
        self.expects_pods
    }

    pub(super) fn is_failing(&self) -> bool {
        self.failing_since.is_some()
    }

    pub(super) fn report(&self) -> PodReport {
        PodReport {
            summary: Some(self.summary.clone()).filter(|summary| *summary != Summary::default()),
            warning: self.warning.clone(),
        }
    }

    pub(super) fn update(&mut self, view: &View, power: &PeerPower, now: Instant) {
        let peer = self.peer;
        self.marked = view
            .here
            .iter()
            .chain(&view.peer)
            .any(|node| unmark(node).is_some());
        match power.fencing() {
            Some(fencing) if fencing != self.fencing => {
                fencing.clone_into(&mut self.fencing);
                self.moving = Some((Progress::begin(view), now));
                self.summary = Summary::default();
            }
            None if *power != PeerPower::Unknown && !self.is_moving(now) => self.moving = None,
            Some(_) | None => {}
        }
        self.follow(view, now);
        let stranded = view.stranded().count();
        self.warning = if *power == PeerPower::Unknown && stranded > 0 {
            self.summary.waiting = stranded;
            let what = format!(
                "it is NOT KNOWN whether {peer} is off, since Pacemaker has not answered, so its pods are not moved yet"
            );
            Some(STUCK.raise(what).with_remedy(
                "the agent asks again; `journalctl -u two-node-ha-k8s` has the reason",
            ))
        } else if *power == PeerPower::Unconfirmed && stranded > 0 {
            self.summary.waiting = stranded;
            let what = format!(
                "{peer} is not in the cluster, and nothing confirms that it is off, so its pods are not moved"
            );
            Some(
                STUCK
                    .raise(what)
                    .with_remedy("if its power is off: `two-node-ha alone`"),
            )
        } else if self.summary.waiting > 0 && !self.is_moving(now) {
            Some(STUCK.raise(format!("not all pods of {peer} are ready again")))
        } else {
            None
        };
    }

    /// Updates the summary. `two-node-ha timeline` recognises the messages.
    fn follow(&mut self, view: &View, now: Instant) {
        let moved = self.summary.moved;
        let Some((progress, _)) = &self.moving else {
            self.summary = Summary {
                out_of_service: view.peer_is_tainted(),
                moved,
                ..Summary::default()
            };
            return;
        };
        self.expects_pods = progress.expects_pods(view);
        self.summary = progress.summary(view, self.is_moving(now));
        match (moved, self.summary.moved, self.summary.waiting) {
            (_, all @ 1.., 0) => tracing::info!(
                pods = all,
                "the last pod is ready: {all} moved away from {}",
                self.peer
            ),
            (0, 1.., _) => tracing::info!("the first pod is ready"),
            _ => {}
        }
        if self.summary.waiting == 0 {
            self.moving = None;
        }
    }

    pub(super) fn succeeded(&mut self) {
        self.failing_since = None;
        self.failure.clear();
    }

    /// Records a failed turn, and returns whether the failures have only just begun.
    pub(super) fn failed(&mut self, why: &str, peer_is_away: bool, now: Instant) -> bool {
        if std::mem::replace(&mut self.failure, why.to_owned()) != why && peer_is_away {
            tracing::info!("the pods of {} are not moved yet: {why}", self.peer);
        }
        if now - *self.failing_since.get_or_insert(now) < PATIENCE {
            return true;
        }
        self.warning = match (peer_is_away, self.marked) {
            (true, _) => {
                Some(STUCK.raise(format!("the pods of {} cannot be moved: {why}", self.peer)))
            }
            (false, true) => Some(STUCK.raise(format!(
                "a node is back, and its taint out-of-service cannot be removed: {why}"
            ))),
            (false, false) => None,
        };
        false
    }
}
