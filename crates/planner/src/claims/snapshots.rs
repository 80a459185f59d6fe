//! The room of snapshots, which of them give way, and when one is due.
//!
//! A snapshot never changes, so the blocks that it holds are known once it is taken. All of them count, also those that its
//! claim still has: a pod may overwrite them at any time. Snapshots get only room that no claim is promised (V7).

use std::cmp::Reverse;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// What each file of a snapshot takes beside its data. XFS limits its inodes to a quarter of its size, which this keeps free.
pub const ROOM_PER_FILE: u64 = 4096;

/// Some claims as they were.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// The name of its directory.
    pub name: String,
    /// Larger than that of each earlier snapshot, whatever the clock says.
    pub number: u64,
    /// Unix time.
    pub time: u64,
    /// Whether the schedule has taken it. Only such a snapshot is deleted unasked.
    pub scheduled: bool,
    /// How many files and directories it has.
    pub files: u64,
    /// The claims that it should have, and lacks.
    pub missing: Vec<String>,
    /// The bytes that no snapshot before it has, in the order of [`sort`].
    pub room: u64,
}

/// Those that give way first come last, so their deletion changes the room of no other. Of the schedule's, the newest that
/// lacks no claim comes first.
pub fn sort(all: &mut [Snapshot]) {
    let whole = all
        .iter()
        .filter(|one| one.scheduled && one.missing.is_empty());
    let whole = whole.map(|one| one.number).max();
    all.sort_by_key(|one| {
        (
            one.scheduled,
            Some(one.number) != whole,
            Reverse(one.number),
        )
    });
}

/// Those of the sorted snapshots that `keep` newer ones of the schedule replace. One that lacks a claim replaces no whole one.
#[must_use]
pub fn list_expired(all: &[Snapshot], keep: usize) -> Vec<&Snapshot> {
    let scheduled = all.iter().filter(|one| one.scheduled);
    let is_replaced = |old: &&Snapshot| {
        let newer = scheduled.clone().filter(|one| one.number > old.number);
        newer
            .filter(|one| one.missing.is_empty() || !old.missing.is_empty())
            .count()
            >= keep
    };
    scheduled.clone().filter(is_replaced).collect()
}

/// The room that they take together.
#[must_use]
pub fn sum(all: &[Snapshot]) -> u64 {
    all.iter().fold(0, |sum, one| sum.saturating_add(one.room))
}

/// The fewest of the sorted snapshots without which the others take at most `limit`. The first `spared` of the schedule
/// stay. `None` if no deletion would be enough.
#[must_use]
pub fn choose_victims(all: &[Snapshot], limit: u64, spared: usize) -> Option<&[Snapshot]> {
    let first = (all.partition_point(|one| !one.scheduled) + spared).min(all.len());
    let mut parts = (first..=all.len()).rev().map(|at| all.split_at(at));
    parts
        .find(|(kept, _)| sum(kept) <= limit)
        .map(|(_, victims)| victims)
}

/// The newest of the schedule.
#[must_use]
pub fn find_latest(all: &[Snapshot]) -> Option<&Snapshot> {
    all.iter()
        .filter(|one| one.scheduled)
        .max_by_key(|one| one.number)
}

/// Whether the present hour, day or week has no snapshot of the schedule yet.
#[must_use]
pub fn is_due(all: &[Snapshot], period: Duration, now: u64) -> bool {
    let count = |time: u64| time.checked_div(period.as_secs());
    find_latest(all).is_none_or(|last| count(last.time) != count(now))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(scheduled: &[bool]) -> Vec<Snapshot> {
        let mut all = Vec::from_iter((1..).zip(scheduled).map(|(number, scheduled)| Snapshot {
            number,
            time: 7200 / number,
            scheduled: *scheduled,
            room: 10,
            ..Snapshot::default()
        }));
        sort(&mut all);
        all
    }

    #[test]
    fn the_oldest_of_the_schedule_give_way_and_only_if_that_is_enough() {
        let all = take(&[false, true, true, false, true]);
        let choose = |limit, spared| {
            choose_victims(&all, limit, spared)
                .map(|all| Vec::from_iter(all.iter().map(|one| one.number)))
        };
        assert_eq!(choose(50, 0), Some(vec![]));
        assert_eq!(choose(49, 0), Some(vec![2]));
        assert_eq!(choose(20, 0), Some(vec![5, 3, 2]));
        assert_eq!([choose(19, 0), choose(29, 1)], [None, None]);
    }

    #[test]
    fn snapshots_that_lack_a_claim_expire_and_give_way_before_the_last_whole_one() {
        let mut all = take(&[true; 4]);
        all[..2]
            .iter_mut()
            .for_each(|one| one.missing.push("shop/db".into()));
        sort(&mut all);
        assert_eq!(
            Vec::from_iter(all.iter().map(|one| one.number)),
            [2, 4, 3, 1]
        );
        assert_eq!(
            Vec::from_iter(list_expired(&all, 1).iter().map(|one| one.number)),
            [3, 1]
        );
        assert_eq!(find_latest(&all).unwrap().number, 4);
    }

    #[test]
    fn one_is_due_in_each_period_also_after_the_clock_was_set_back() {
        let hour = Duration::from_secs(3600);
        assert!(is_due(&take(&[false]), hour, 7200));
        assert_eq!(
            [0, 3600, 7199, 7200].map(|now| is_due(&take(&[true, true]), hour, now)),
            [true, false, false, true]
        );
    }
}
