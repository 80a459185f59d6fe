//! An etcd with an alarm answers reads, and refuses every write. Both nodes share its files, so no move cures that.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use two_node_ha_config::rounded_size;
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::printable::printable;

use super::client::{MemberStatus, Membership};
use crate::failures::RESTORE;

/// The voter's etcd has an alarm, such as NOSPACE.
pub const ALARM: Kind = Kind::blocked("etcd-alarm", "etcd is full");

/// How long a status waits for etcd, of the three seconds that `status` gives the agent.
pub const LIMIT: Duration = Duration::from_secs(1);

const COMPACT: &str = "on the voter: `two-node-ha compact`";

/// etcd's last answer.
#[derive(Debug, Default)]
pub struct Alarms(Mutex<MemberStatus>);

impl Alarms {
    /// Asks etcd. Without an answer the last one still counts. `quota` counts if etcd does not say its own.
    pub fn check(&self, etcd: &dyn Membership, quota: u64) -> Option<Condition> {
        let answer = etcd.status();
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Ok(status) = answer {
            *known = status;
        }
        describe(&known.alarms).or_else(|| check_quota(&known, quota))
    }
}

impl MemberStatus {
    /// The quota that this etcd runs with.
    pub fn quota_or(&self, configured: u64) -> u64 {
        self.quota
            .try_into()
            .ok()
            .filter(|&quota| quota > 0)
            .unwrap_or(configured)
    }
}

/// Warns from four fifths of the quota on.
pub fn check_quota(status: &MemberStatus, configured: u64) -> Option<Condition> {
    let (size, quota) = (
        status.database_size.unsigned_abs(),
        status.quota_or(configured),
    );
    let what = format!(
        "etcd is nearly full: its database has {}, and at {} it refuses writes",
        rounded_size(size),
        rounded_size(quota)
    );
    (size >= quota - quota / 5).then(|| {
        Kind::warning("etcd-nearly-full", "etcd is full")
            .raise(what)
            .with_remedy(COMPACT)
    })
}

/// The condition of an etcd with these alarms.
pub fn describe(alarms: &[String]) -> Option<Condition> {
    let text = alarms.join(", ");
    let remedy = if text.contains("CORRUPT") {
        format!("{RESTORE}; see two-node-ha-runbook(7), \"A database is damaged\"")
    } else if text.contains("NOSPACE") {
        COMPACT.to_owned()
    } else {
        "see two-node-ha-runbook(7), \"The datastore takes no writes\"".to_owned()
    };
    (!alarms.is_empty()).then(|| {
        ALARM
            .raise(format!("etcd refuses writes: {}", printable(text.trim())))
            .with_remedy(remedy)
    })
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::condition::expect_raised;

    use super::super::client::{Member, MemberChange};
    use super::*;

    /// An etcd with these alarms, or a silent one.
    struct Etcd(Option<&'static [&'static str]>);

    impl Membership for Etcd {
        fn status(&self) -> Result<MemberStatus, String> {
            Ok(MemberStatus {
                alarms: self.0.ok_or("late")?.iter().map(|&a| a.into()).collect(),
                ..MemberStatus::default()
            })
        }

        fn members(&self) -> Result<Vec<Member>, String> {
            unreachable!()
        }

        fn change(&self, _: MemberChange) -> Result<(), String> {
            unreachable!()
        }
    }

    #[test]
    fn the_warning_begins_at_four_fifths_of_the_quota_that_etcd_runs_with() {
        let at = |database_size, quota| {
            check_quota(
                &MemberStatus {
                    database_size,
                    quota,
                    ..MemberStatus::default()
                },
                100,
            )
        };
        assert_eq!((at(79, 0), at(80, 200)), (None, None));
        assert!(
            expect_raised("etcd-nearly-full", at(80, 0).as_slice())
                .advice()
                .contains("two-node-ha compact")
        );
    }

    #[test]
    fn an_alarm_lasts_until_etcd_answers_without_it() {
        let alarms = Alarms::default();
        assert_eq!(alarms.check(&Etcd(None), 100), None);
        let full = alarms.check(&Etcd(Some(&["alarm:NOSPACE"])), 100);
        assert!(
            expect_raised("etcd-alarm", full.as_slice())
                .what
                .contains("NOSPACE")
        );
        assert_eq!(alarms.check(&Etcd(None), 100), full);
        assert_eq!(alarms.check(&Etcd(Some(&[])), 100), None);
    }
}
