//! An etcd with an alarm answers reads, and refuses every write. Both nodes share its files, so no move cures that.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::printable::printable;

use super::client::Membership;

/// The voter's etcd has an alarm, such as NOSPACE.
pub const ALARM: Kind = Kind::blocked("etcd-alarm", "etcd refuses writes or does not start");

/// How long a status waits for etcd, of the three seconds that `status` gives the agent.
pub const LIMIT: Duration = Duration::from_secs(1);

/// The alarms of etcd's last answer.
#[derive(Debug, Default)]
pub struct Alarms(Mutex<Vec<String>>);

impl Alarms {
    /// Asks etcd. Without an answer the last one still counts.
    pub fn check(&self, etcd: &dyn Membership) -> Option<Condition> {
        let answer = etcd.status();
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Ok(status) = answer {
            *known = status.alarms;
        }
        describe(&known)
    }
}

/// The condition of an etcd with these alarms.
pub fn describe(alarms: &[String]) -> Option<Condition> {
    let text = alarms.join(", ");
    (!alarms.is_empty())
        .then(|| ALARM.raise(format!("etcd refuses writes: {}", printable(text.trim()))))
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::condition::expect_raised;

    use super::super::client::{Member, MemberChange, MemberStatus};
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
    fn an_alarm_lasts_until_etcd_answers_without_it() {
        let alarms = Alarms::default();
        assert_eq!(alarms.check(&Etcd(None)), None);
        let full = alarms.check(&Etcd(Some(&["alarm:NOSPACE"])));
        assert!(
            expect_raised("etcd-alarm", full.as_slice())
                .what
                .contains("NOSPACE")
        );
        assert_eq!(alarms.check(&Etcd(None)), full);
        assert_eq!(alarms.check(&Etcd(Some(&[]))), None);
    }
}
