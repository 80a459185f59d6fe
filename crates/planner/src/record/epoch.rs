//! `epoch.json` on the volume: which node owns the databases, and how many owners there have been.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use two_node_ha_dqlite::Position;
use two_node_ha_versioned::Versioned;

use super::StrayEntries;
use crate::Database;

/// The progress of one database's recovery in an epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// The new owner's identity is not in place yet, or raft does not name the owner as the only voter.
    Pending,
    /// raft names the owner as the only voter.
    Done,
}

/// The record in `epoch.json`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Epoch {
    format: u32,
    /// The number of the epoch: 1 for the node that has moved the databases onto the volume, and one more for each
    /// takeover.
    pub epoch: u64,
    /// The node whose identity the databases carry once they are recovered.
    pub owner: String,
    /// The progress of each database's recovery in this epoch.
    pub databases: BTreeMap<Database, Phase>,
    /// The owner of the previous epoch, whose member identity a database keeps until it is recovered. Equals `owner` if
    /// that node began a new epoch to adopt its peer's log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// For each database whose recovery was left unfinished or has to be repeated: the node whose member identity it
    /// currently has. Takes precedence over `from`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub carries: BTreeMap<Database, String>,
    /// The end of each log when the voter was last confirmed to work. The volume's log never ends before it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub confirmed: BTreeMap<Database, Position>,
    /// The entries that were written off the volume, and that this epoch has adopted.
    #[serde(default, rename = "astray", skip_serializing_if = "BTreeMap::is_empty")]
    pub stray: BTreeMap<Database, StrayEntries>,
    /// The stray entries most recently adopted, in this or an earlier epoch; set after the recovery. Their source log
    /// may stay on its node's disk until that node rejoins. This field shows that the log was adopted, even after the
    /// volume's log is truncated too far for a comparison.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub taken: BTreeMap<Database, StrayEntries>,
}

impl Versioned for Epoch {
    /// Still 1: fields have been added, but every earlier release can read the current format.
    const VERSION: u32 = 1;
}

impl Epoch {
    /// The first epoch, in which `owner` has moved its databases onto the volume.
    #[must_use]
    pub fn first(owner: &str, databases: impl IntoIterator<Item = Database>) -> Self {
        Self::new(1, owner, databases, Phase::Done)
    }

    /// The next epoch, in which `owner` takes over and every database is pending.
    #[must_use]
    pub fn taken_over_by(&self, owner: &str) -> Self {
        Self {
            from: Some(self.owner.clone()),
            carries: self.carried_on(),
            confirmed: self.confirmed.clone(),
            taken: self.taken.clone(),
            // Real takeovers never reach the maximum, but a manipulated record may contain it.
            ..Self::new(
                self.epoch.saturating_add(1),
                owner,
                self.databases.keys().copied(),
                Phase::Pending,
            )
        }
    }

    /// For each database still pending in this epoch, the node whose identity the database carries.
    fn carried_on(&self) -> BTreeMap<Database, String> {
        let pending = |d: &Database| self.phase(*d) == Phase::Pending;
        let carried = |d| Some((d, self.expected_voter(d)?.to_owned()));
        let all = self.databases.keys().copied().filter(pending);
        all.filter_map(carried).collect()
    }

    fn new(
        epoch: u64,
        owner: &str,
        databases: impl IntoIterator<Item = Database>,
        phase: Phase,
    ) -> Self {
        Self {
            format: Self::VERSION,
            epoch,
            owner: owner.to_owned(),
            databases: databases.into_iter().map(|d| (d, phase)).collect(),
            from: None,
            carries: BTreeMap::new(),
            confirmed: BTreeMap::new(),
            stray: BTreeMap::new(),
            taken: BTreeMap::new(),
        }
    }

    /// The progress of `database`. A database that the record does not name is pending.
    #[must_use]
    pub fn phase(&self, database: Database) -> Phase {
        self.databases
            .get(&database)
            .copied()
            .unwrap_or(Phase::Pending)
    }

    /// Marks a database as recovered: it carries the owner's identity, and has all stray entries.
    pub fn mark_recovered(&mut self, database: Database) {
        self.databases.insert(database, Phase::Done);
        if let Some(stray) = self.stray.get(&database) {
            self.taken.insert(database, stray.clone());
        }
    }

    /// Marks a recovered database as pending, because it cannot be loaded as it is. The database is then recovered
    /// again. raft already names the owner as its voter.
    pub fn mark_pending(&mut self, database: Database) {
        self.databases.insert(database, Phase::Pending);
        self.carries.insert(database, self.owner.clone());
    }

    /// The node that raft's configuration on the volume should name as the only voter of `database`. After a handover,
    /// raft may name a different node.
    #[must_use]
    pub fn expected_voter(&self, database: Database) -> Option<&str> {
        match self.phase(database) {
            Phase::Done => Some(&self.owner),
            // Older records lack `carries`. The database then carries the identity of the previous owner.
            Phase::Pending => self
                .carries
                .get(&database)
                .or(self.from.as_ref())
                .map(String::as_str),
        }
    }

    /// Whether every database has been recovered by the owner.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        !self.databases.is_empty() && self.databases.values().all(|phase| *phase == Phase::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::first_epoch;

    #[test]
    fn a_takeover_raises_the_epoch_by_one_and_leaves_every_database_pending() {
        let second = first_epoch("haone").taken_over_by("hatwo");
        assert_eq!((second.epoch, second.owner.as_str()), (2, "hatwo"));
        assert!(
            Database::DQLITE
                .into_iter()
                .all(|d| second.phase(d) == Phase::Pending)
        );
        assert!(!second.is_complete());
    }

    #[test]
    fn a_database_that_an_epoch_never_recovered_carries_its_identity_into_the_next() {
        let mut second = first_epoch("haone").taken_over_by("hatwo");
        second.mark_recovered(Database::K8sd);
        let third = second.taken_over_by("haone");
        assert_eq!(third.expected_voter(Database::K8sd), Some("hatwo"));
        assert_eq!(third.expected_voter(Database::K8sDqlite), Some("haone"));
        let fourth = third.taken_over_by("hatwo");
        assert_eq!(fourth.expected_voter(Database::K8sd), Some("hatwo"));
        assert_eq!(fourth.expected_voter(Database::K8sDqlite), Some("haone"));
    }

    #[test]
    fn a_database_that_is_recovered_once_more_carries_its_owners_identity_already() {
        let mut second = first_epoch("haone").taken_over_by("hatwo");
        Database::DQLITE
            .into_iter()
            .for_each(|d| second.mark_recovered(d));
        second.mark_pending(Database::K8sDqlite);
        assert!(!second.is_complete());
        assert_eq!(second.expected_voter(Database::K8sDqlite), Some("hatwo"));
        let third = second.taken_over_by("haone");
        assert_eq!(third.expected_voter(Database::K8sDqlite), Some("hatwo"));
    }

    #[test]
    fn a_takeover_keeps_what_was_confirmed_and_what_has_become_a_base() {
        let mut first = first_epoch("haone");
        let end = Position { term: 3, index: 50 };
        first.confirmed.insert(Database::K8sd, end);
        let stray = StrayEntries {
            node: "hatwo".into(),
            first: 40,
            last: 45,
            since: 0,
            until: 9,
        };
        first.stray.insert(Database::K8sDqlite, stray.clone());
        first.mark_recovered(Database::K8sDqlite);
        let second = first.taken_over_by("hatwo");
        assert_eq!(second.confirmed.get(&Database::K8sd), Some(&end));
        assert_eq!(second.taken.get(&Database::K8sDqlite), Some(&stray));
        assert!(second.stray.is_empty(), "it has come onto the volume");
    }

    #[test]
    fn a_record_without_what_was_added_since_still_reads() {
        let second = first_epoch("haone").taken_over_by("hatwo");
        let text = serde_json::to_string(&second).unwrap();
        assert!(!text.contains("carries"), "{text}");
        assert_eq!(serde_json::from_str::<Epoch>(&text).unwrap(), second);
    }
}
