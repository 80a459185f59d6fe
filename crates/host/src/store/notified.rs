//! What this node has reported since its boot, and whether another message is due. Times are seconds since the boot.

use std::collections::BTreeSet;
use std::io;

use serde::{Deserialize, Serialize};
use two_node_ha_config::Notify;
use two_node_ha_disk::{atomic, private_directory};
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::{Condition, Kind};

/// By this condition the peer learns that it has to report in this node's place.
pub const UNDELIVERED: Kind =
    Kind::warning("notification-failed", "A notification could not be sent");

/// What is wrong.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trouble {
    /// Whether a person has to act.
    pub urgent: bool,
    /// A text for each problem that stays the same while the problem lasts.
    pub topics: BTreeSet<String>,
}

/// The record. One that cannot be read counts as none, which costs one message too many.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Memory {
    /// Since when something has been wrong.
    since: Option<u64>,
    /// When the last message was sent.
    sent: Option<u64>,
    /// What was reported since all was last reported to be well.
    told: Option<Trouble>,
    /// Why the last message has not arrived everywhere.
    pub failure: Option<String>,
}

impl Memory {
    pub fn of(paths: &Paths) -> Self {
        let bytes = std::fs::read(paths.notified()).unwrap_or_default();
        serde_json::from_slice(&bytes).unwrap_or_default()
    }

    pub fn keep(&self, paths: &Paths) -> io::Result<()> {
        private_directory(&paths.run())?;
        atomic::replace(&paths.notified(), &serde_json::to_vec(self)?)
    }

    pub fn condition(&self) -> Option<Condition> {
        let why = self.failure.as_ref()?;
        Some(UNDELIVERED.raise(format!("a notification could not be sent: {why}")))
    }

    /// Notes the state, and returns whether to report it. A node that is not `in_charge` reports only the end of what
    /// it has reported itself.
    pub fn is_due(
        &mut self,
        trouble: Option<&Trouble>,
        in_charge: bool,
        now: u64,
        settings: &Notify,
    ) -> bool {
        let has_passed = |since: Option<u64>, time: std::time::Duration| {
            since.is_none_or(|since| now.saturating_sub(since) >= time.as_secs())
        };
        let rested = has_passed(self.sent, settings.interval);
        self.since = trouble.map(|_| self.since.unwrap_or(now));
        let Some(trouble) = trouble else {
            return self.told.is_some() && rested;
        };
        if !in_charge || !has_passed(self.since, settings.after) {
            return false;
        }
        let Some(told) = &self.told else {
            return rested || trouble.urgent;
        };
        let again = !settings.repeat.is_zero() && has_passed(self.sent, settings.repeat);
        trouble.urgent && !told.urgent
            || rested && (again || !trouble.topics.is_subset(&told.topics))
    }

    /// Notes that a message has arrived.
    pub fn note_sent(&mut self, trouble: Option<Trouble>, now: u64) {
        let was_urgent = self.told.as_ref().is_some_and(|told| told.urgent);
        self.sent = Some(now);
        self.told = trouble.map(|trouble| Trouble {
            urgent: trouble.urgent || was_urgent,
            ..trouble
        });
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::world::config;

    use super::*;

    /// The minutes of two days in which a message is sent, with the default times. A state is a text of topics, in which
    /// `!` is urgent; an empty one is well.
    fn sent(in_charge: impl Fn(u64) -> bool, state: impl Fn(u64) -> &'static str) -> Vec<u64> {
        let (mut memory, settings) = (Memory::default(), config().notify);
        let due = |minute: &u64| {
            let trouble = Some(state(*minute)).filter(|state| !state.is_empty());
            let trouble = trouble.map(|state| Trouble {
                urgent: state.contains('!'),
                topics: state.chars().map(String::from).collect(),
            });
            let due = memory.is_due(trouble.as_ref(), in_charge(*minute), minute * 60, &settings);
            if due {
                memory.note_sent(trouble, minute * 60);
            }
            due
        };
        (0..2 * 1440).filter(due).collect()
    }

    #[test]
    fn a_problem_is_reported_once_it_has_lasted_then_daily_and_so_is_its_end() {
        let until = |end| move |minute| if (10..end).contains(&minute) { "a" } else { "" };
        assert_eq!(sent(|_| true, until(14)), [0_u64; 0]);
        assert_eq!(sent(|_| true, until(100)), [15, 100]);
        assert_eq!(sent(|_| true, until(2000)), [15, 1455, 2000]);
    }

    #[test]
    fn a_new_problem_waits_for_the_interval_unless_a_person_has_to_act() {
        let then = |later| move |minute| if minute < 7 { "a" } else { later };
        assert_eq!(sent(|_| true, then("ab"))[..2], [5, 20]);
        assert_eq!(sent(|_| true, then("a!"))[..2], [5, 7]);
        let fewer = |minute| if minute < 7 { "ab" } else { "a" };
        assert_eq!(sent(|_| true, fewer), [5, 1445]);
    }

    #[test]
    fn a_state_that_changes_each_minute_floods_nobody() {
        let states = ["a", "b!", "c", "d!", "e", "f!", "g", "h!", ""];
        let all = sent(|_| true, |minute| states[minute as usize % states.len()]);
        assert!(all.len() > 10, "{all:?}");
        assert!(
            all.windows(3).all(|three| three[2] - three[0] >= 15),
            "{all:?}"
        );
    }

    #[test]
    fn a_node_that_is_not_in_charge_reports_only_the_end_of_what_it_has_reported() {
        let state = |minute| if minute < 2000 { "a" } else { "" };
        assert_eq!(sent(|_| false, state), [0_u64; 0]);
        assert_eq!(sent(|minute| minute < 9, state), [5, 2000]);
    }
}
