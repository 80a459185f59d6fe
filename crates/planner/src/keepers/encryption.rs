//! When a node renews its key for the replication, and when it compares its keys with the peer's. What the two then do is in
//! [`crate::encryption`].

use std::time::Duration;

use super::{Next, take};
use crate::condition::{Condition, Kind};
use crate::encryption::Stage;

/// How long a node sends with one key, if the peer answers.
pub const KEY_LIFETIME: Duration = Duration::from_secs(24 * 3600);
/// The pause between two tries of a node that has no keys.
pub const RETRY_WITHOUT_KEYS: Duration = Duration::from_secs(5);
/// The pause between two tries of one that has. A peer that has booted asks by itself, and a takeover needs the processor.
pub const RETRY_WITH_KEYS: Duration = Duration::from_secs(60);
/// An agent that has just started refuses every request, so a shorter failure is no condition.
const FAILURE_GRACE: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct View {
    pub stage: Stage,
    /// `drbd.encrypt`
    pub is_wanted: bool,
    /// Whether the kernel has the policies of that stage.
    pub is_protected: bool,
    /// One for each direction.
    pub has_keys: bool,
    /// Of the key that this node sends with. `None` if it is older than the agent.
    pub key_age: Option<Duration>,
    /// For how long DRBD has been without its peer.
    pub apart_for: Option<Duration>,
    /// The time since the last exchange has begun.
    pub asked_ago: Option<Duration>,
    /// Whether that exchange has succeeded, and no probe has followed it.
    pub may_probe: bool,
    /// What has gone wrong other than the peer's silence, and the time from the first try to the last.
    pub failure: Option<(String, Duration)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Protect,
    Renew,
    Exchange,
    Probe,
}

impl super::Step for Step {
    fn describe(&self) -> String {
        match self {
            Self::Protect => "give the kernel the policies for DRBD's ports",
            Self::Renew => "renew the key of the replication",
            Self::Exchange => "compare the keys of the replication with the peer's",
            Self::Probe => "try whether ESP passes between the nodes",
        }
        .into()
    }
}

#[must_use]
pub fn decide(view: &View) -> Next<Step> {
    if view.stage == Stage::Clear {
        return Next::Rest("the replication is not encrypted");
    }
    let is_long_apart = view.apart_for.is_some_and(|time| time >= RETRY_WITH_KEYS);
    let (step, why) = match view.key_age {
        // With `drbd.encrypt = false`, an exchange is also the way out of a kernel that takes no policies.
        _ if !view.is_protected && (view.is_wanted || view.failure.is_none()) => {
            return take(Step::Protect, "it lacks some");
        }
        None => (Step::Renew, "the agent has started"),
        Some(age) if age >= KEY_LIFETIME => (Step::Renew, "it is a day old"),
        Some(_) if !view.has_keys => (Step::Exchange, "the kernel lacks a key"),
        Some(_) if !view.is_wanted || view.stage != Stage::Required => (
            Step::Exchange,
            "the encryption is not yet as drbd.encrypt has it",
        ),
        Some(_) if is_long_apart && view.may_probe => {
            return take(Step::Probe, "the keys agree, and DRBD is not connected");
        }
        Some(_) if is_long_apart => (Step::Exchange, "DRBD is not connected"),
        Some(_) if view.failure.is_some() => (Step::Exchange, "the last try has failed"),
        Some(age) => {
            let until_due = view
                .apart_for
                .map_or(KEY_LIFETIME - age, |time| RETRY_WITH_KEYS - time);
            return Next::Wait("the replication is encrypted".into(), until_due);
        }
    };
    let pause = match view.has_keys {
        true => RETRY_WITH_KEYS,
        false => RETRY_WITHOUT_KEYS,
    };
    match view.asked_ago.filter(|ago| *ago < pause) {
        Some(ago) => Next::Wait(format!("the peer is asked again soon: {why}"), pause - ago),
        None => take(step, why),
    }
}

impl View {
    #[must_use]
    pub fn find_conditions(&self) -> Vec<Condition> {
        let clear = (self.is_wanted && self.stage != Stage::Required).then(|| {
            Kind::warning("clear-text", "The replication is not encrypted")
                .raise("the replication is not encrypted: every Secret and every claim crosses the network in clear text")
                .with_remedy("`two-node-ha apply` encrypts it without an interruption, once both nodes have this version")
        });
        let lasting = (self.failure.as_ref()).filter(|(_, time)| *time >= FAILURE_GRACE);
        let failed = lasting
            .filter(|_| self.stage != Stage::Clear)
            .map(|(why, _)| {
                Kind::warning(
                    "encryption-failed",
                    "The encrypted replication does not work",
                )
                .raise(format!(
                    "the encryption of the replication has failed: {why}"
                ))
            });
        clear.into_iter().chain(failed).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::condition::expect_raised;

    const MINUTE: Duration = Duration::from_secs(60);

    fn view(change: impl Fn(&mut View)) -> View {
        let mut view = View {
            stage: Stage::Required,
            is_wanted: true,
            is_protected: true,
            has_keys: true,
            key_age: Some(10 * MINUTE),
            apart_for: None,
            asked_ago: Some(10 * MINUTE),
            may_probe: false,
            failure: None,
        };
        change(&mut view);
        view
    }

    fn step(change: impl Fn(&mut View)) -> Option<Step> {
        match decide(&view(change)) {
            Next::Take(step, _) => Some(step),
            _ => None,
        }
    }

    #[test]
    fn a_key_is_renewed_at_the_agents_start_and_after_a_day() {
        assert!(
            matches!(decide(&view(|_| ())), Next::Wait(_, pause) if pause == KEY_LIFETIME - 10 * MINUTE)
        );
        assert_eq!(step(|view| view.key_age = None), Some(Step::Renew));
        assert_eq!(
            step(|view| view.key_age = Some(KEY_LIFETIME)),
            Some(Step::Renew)
        );
        assert_eq!(
            step(|view| (view.stage, view.key_age) = (Stage::Clear, None)),
            None
        );
    }

    #[test]
    fn lost_policies_and_keys_come_back_at_once_and_a_takeover_is_left_alone() {
        let just_asked = Some(RETRY_WITHOUT_KEYS);
        assert_eq!(
            step(|view| (view.is_protected, view.asked_ago) = (false, Some(Duration::ZERO))),
            Some(Step::Protect)
        );
        assert_eq!(
            step(|view| (view.has_keys, view.asked_ago) = (false, just_asked)),
            Some(Step::Exchange)
        );
        assert_eq!(
            step(|view| (view.key_age, view.asked_ago) = (None, just_asked)),
            None
        );
        assert_eq!(step(|view| view.apart_for = Some(MINUTE / 2)), None);
        assert_eq!(
            step(|view| view.apart_for = Some(MINUTE)),
            Some(Step::Exchange)
        );
        assert_eq!(
            step(|view| (view.apart_for, view.may_probe) = (Some(MINUTE), true)),
            Some(Step::Probe)
        );
    }

    #[test]
    fn a_failure_is_tried_again_although_drbd_is_connected() {
        assert_eq!(
            step(|view| view.failure = Some(("it was slow".into(), MINUTE))),
            Some(Step::Exchange)
        );
    }

    #[test]
    fn a_kernel_without_policies_does_not_keep_the_encryption_from_being_switched_off() {
        let failing = |view: &mut View| {
            (view.is_protected, view.is_wanted) = (false, false);
            view.failure = Some(("no such protocol".into(), MINUTE));
        };
        assert_eq!(step(failing), Some(Step::Exchange));
    }

    #[test]
    fn clear_text_is_a_condition_unless_it_is_asked_for() {
        assert_eq!(view(|_| ()).find_conditions(), []);
        expect_raised(
            "clear-text",
            &view(|view| view.stage = Stage::Sending).find_conditions(),
        );
        let off = view(|view| (view.stage, view.is_wanted) = (Stage::Clear, false));
        assert_eq!(off.find_conditions(), []);
        let failing = |time| {
            view(|view| view.failure = Some(("it is blocked".into(), time))).find_conditions()
        };
        assert_eq!(failing(Duration::ZERO), []);
        assert!(
            expect_raised("encryption-failed", &failing(MINUTE))
                .what
                .ends_with("it is blocked")
        );
    }
}
