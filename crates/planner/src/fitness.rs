//! Whether a node is fit to be the voter, by samples of its parts.
//!
//! A part's time of failure adds up, and wears off at half the speed while the part works. So a part that fails again and
//! again makes its node unfit, and a rare miss never does.

// An item whose name says all has no comment.
#![allow(missing_docs)]

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::condition::{Condition, Kind};

/// The pause between two samples.
pub const INTERVAL: Duration = Duration::from_secs(3);
/// The delay after which a node is called unfit while the automatic moves are off.
const USUAL_DELAY: Duration = Duration::from_secs(20);
/// No more is counted between two samples, so a machine that was paused has not failed meanwhile.
const LONGEST_GAP: Duration = Duration::from_secs(10);
/// How long a service may stay stopped, or take after its start until it works.
pub const STARTING: Duration = Duration::from_secs(120);
/// So many crashes within that time are a crash loop.
const LOOP: usize = 3;
/// A service has left its crash loop when it has run for so long.
const STEADY: Duration = Duration::from_secs(15);

pub const VOTER_UNFIT: Kind = Kind::blocked("voter-cannot-serve", "A node cannot serve");
pub const SPARE_CANNOT_SERVE: Kind = Kind::degraded("spare-cannot-serve", "A node cannot serve");

/// What a voter needs, each before the parts that depend on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Part {
    Uplink,
    /// The uplink has a carrier, and reaches nobody.
    Port,
    SystemDisk,
    ApiServer,
    Runtime,
    Kubelet,
    /// The network plugin is not ready. It has no unit, so it always gets the time of a service that starts.
    Network,
    /// A taint keeps a pod with a claim off the node.
    Taint,
    /// The kubelet has evicted such a pod. It has waited already, so this is not waited for.
    Pressure,
    /// A cordon keeps such a pod off the node. Somebody has decided that, so it is not waited for either.
    Drain,
}

/// What clients lack for certain while a part of the voter fails. Whether its pods serve is Kubernetes's to say.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Loss {
    Nothing,
    #[default]
    Api,
    /// The node can record nothing, and that does not end before a reboot.
    Disk,
    /// No client reaches the node.
    Everything,
}

impl Part {
    #[must_use]
    pub fn to_loss(self) -> Loss {
        match self {
            Self::Uplink | Self::Port => Loss::Everything,
            Self::SystemDisk => Loss::Disk,
            Self::ApiServer => Loss::Api,
            Self::Runtime
            | Self::Kubelet
            | Self::Network
            | Self::Taint
            | Self::Pressure
            | Self::Drain => Loss::Nothing,
        }
    }

    /// Whether the kubelet cannot be relied on to end a pod without this part.
    fn ends_pods(self) -> bool {
        matches!(
            self,
            Self::SystemDisk | Self::Runtime | Self::ApiServer | Self::Kubelet
        )
    }
}

/// A part that does not work.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Flaw {
    pub part: Part,
    /// "Its" is the node's.
    pub what: String,
    pub remedy: String,
}

/// The systemd unit of a part.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Service {
    pub part: Part,
    pub unit: String,
    /// systemd's identifier of the present run; `None` if the unit does not run.
    pub run: Option<String>,
    pub is_stopping: bool,
    /// Whether systemd has given the unit up.
    pub has_failed: bool,
    /// How often systemd has restarted the unit by itself, since somebody last started it.
    pub crashes: u32,
}

#[derive(Debug, Clone, Default)]
pub struct Sample {
    pub services: Vec<Service>,
    pub flaws: Vec<Flaw>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Fitness {
    /// No part has failed for the whole delay.
    Fit,
    /// Neither fit nor unfit yet. Contains the reason.
    Doubtful(String),
    Unfit(Flaw),
}

impl Default for Fitness {
    fn default() -> Self {
        Self::Doubtful("it has not been watched for long enough".into())
    }
}

impl Fitness {
    #[must_use]
    pub fn raise(&self, is_voter: bool) -> Option<Condition> {
        let Self::Unfit(flaw) = self else {
            return None;
        };
        let kind = if is_voter {
            VOTER_UNFIT
        } else {
            SPARE_CANNOT_SERVE
        };
        Some(kind.raise(&flaw.what).with_remedy(&flaw.remedy))
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct History {
    failed_for: Duration,
    /// Without an interruption.
    failing_since: Option<Duration>,
    is_excused: bool,
    run: Option<String>,
    is_down: bool,
    /// When the service's last run was first seen.
    started: Option<Duration>,
    /// [`Service::crashes`] in the last sample.
    counted: Option<u32>,
    crashes: Vec<Duration>,
}

impl History {
    /// Returns what is wrong with the service, and whether it is given time. Only systemd can tell a crash from a stop or a
    /// restart that somebody has asked for.
    fn follow(&mut self, service: &Service, now: Duration) -> (Option<&'static str>, bool) {
        let is_recent = |at: &Duration| now < *at + STARTING;
        self.crashes.retain(is_recent);
        let before = self.counted.replace(service.crashes);
        let new = before.map_or(0, |before| service.crashes.saturating_sub(before));
        self.crashes.extend((0..new).take(LOOP).map(|_| now));
        self.is_down = service.run.is_none();
        let is_new_run = !self.is_down && service.run != self.run;
        let has_restarted = is_new_run && self.run.is_some();
        if is_new_run {
            self.started = Some(now);
            self.run.clone_from(&service.run);
        }
        let loops = self.crashes.len() >= LOOP;
        let what = if loops && self.crashes.last().is_some_and(|at| now < *at + STEADY) {
            Some("ends again and again")
        } else if self.is_down {
            Some("does not run")
        } else {
            has_restarted.then_some("has restarted")
        };
        let is_changing = self.is_down || service.is_stopping || self.started.iter().any(is_recent);
        (what, is_changing && !loops && !service.has_failed)
    }
}

/// The samples of one node since it has got its role. Its services may be starting at the first one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Tracker {
    parts: BTreeMap<Part, History>,
    sampled: Option<Duration>,
    /// Since the last flaw.
    worked_for: Duration,
    last_flaw: Option<String>,
}

impl Tracker {
    /// Whether the kubelet cannot be relied on to end a pod. That begins sooner than a node is unfit: a drain or a person may
    /// move the role before.
    #[must_use]
    pub fn lacks_kubelet(&self) -> bool {
        self.parts.iter().any(|(part, history)| {
            part.ends_pods()
                && history.failing_since.is_some()
                && (history.is_down || !history.is_excused)
                && history.failed_for >= 2 * INTERVAL
        })
    }

    /// `move_after` is the key of that name.
    pub fn add(&mut self, sample: &Sample, now: Duration, move_after: Duration) -> Fitness {
        let delay = if move_after.is_zero() {
            USUAL_DELAY
        } else {
            move_after
        };
        let gap = (self.sampled.replace(now))
            .map_or(Duration::ZERO, |at| now.saturating_sub(at).min(LONGEST_GAP));
        let mut flaws: BTreeMap<_, _> = sample
            .flaws
            .iter()
            .map(|one| (one.part, one.clone()))
            .collect();
        let (mut excused, mut is_kubelet_up) = (Vec::new(), true);
        for service @ Service { part, unit, .. } in &sample.services {
            let (what, is_excused) = self.parts.entry(*part).or_default().follow(service, now);
            excused.extend(is_excused.then_some(*part));
            // A Node is not ready while the runtime or the API server starts.
            is_kubelet_up &= *part != Part::Kubelet || what.is_none();
            let name = match part {
                Part::ApiServer => "API server",
                Part::Runtime => "container runtime",
                _ => "kubelet",
            };
            flaws.extend(what.map(|what| {
                let (what, remedy) = (
                    format!("its {name} {what}"),
                    format!("`journalctl -eu {unit}`"),
                );
                (
                    *part,
                    Flaw {
                        part: *part,
                        what,
                        remedy,
                    },
                )
            }));
        }
        if is_kubelet_up && !excused.is_empty() {
            excused.push(Part::Kubelet);
        }
        excused.push(Part::Network);
        for part in flaws.keys() {
            self.parts.entry(*part).or_default();
        }
        for (part, history) in &mut self.parts {
            let fails = flaws.contains_key(part);
            history.failed_for = match (history.failing_since, fails) {
                (Some(_), true) => (history.failed_for + gap).min(delay),
                (None, true) => history.failed_for,
                (_, false) => history.failed_for.saturating_sub(gap / 2),
            };
            history.failing_since = fails.then(|| history.failing_since.unwrap_or(now));
            // Restarts that never lead anywhere do not renew the excuse.
            history.is_excused = excused.contains(part)
                && history
                    .failing_since
                    .is_some_and(|since| now < since + STARTING);
        }
        let is_due = |flaw: &&Flaw| {
            let has_lasted = |one: &History| one.failed_for >= delay && !one.is_excused;
            matches!(flaw.part, Part::Drain | Part::Pressure)
                || self.parts.get(&flaw.part).is_some_and(has_lasted)
        };
        let due = flaws.values().find(is_due).cloned();
        self.worked_for = (self.worked_for + gap).min(delay);
        if let Some(flaw) = flaws.into_values().next() {
            (self.worked_for, self.last_flaw) = (Duration::ZERO, Some(flaw.what));
        }
        match (due, &self.last_flaw) {
            (Some(flaw), _) => Fitness::Unfit(flaw),
            _ if self.worked_for >= delay => {
                self.last_flaw = None;
                Fitness::Fit
            }
            (None, Some(what)) => Fitness::Doubtful(format!("seconds ago, {what}")),
            (None, None) => Fitness::default(),
        }
    }
}

#[cfg(test)]
mod tests;
