//! A round's record: one file, used to make the reports and to resume an interrupted campaign.

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::{Path, PathBuf};

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Record {
    /// The round's number, from 1.
    pub round: u32,
    /// The campaign's seed.
    pub seed: u64,
    /// The kind of cluster.
    #[serde(default)]
    pub kind: super::kind::Kind,
    /// Digest of the package that the nodes had.
    pub package: String,
    /// The round's start, in seconds since 1970.
    pub began: f64,
    /// The faults, by name.
    pub faults: Vec<String>,
    /// The round's actions and observations.
    pub story: Vec<Moment>,
    /// Acknowledged writes in each second.
    pub writes: Vec<u32>,
    pub verdict: Verdict,
    /// Both agents at the end.
    pub agents: Vec<Agent>,
}

/// One event of a round.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Moment {
    /// Seconds since the round's beginning.
    pub at: f64,
    pub what: String,
}

/// The judge's findings. Every non-empty finding is a flaw.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Verdict {
    /// How many writes were acknowledged in this round.
    pub acknowledged: usize,
    /// How many changes of leases were acknowledged.
    #[serde(default)]
    pub changed: usize,
    /// Acknowledged writes that a node does not have.
    pub lost: Vec<String>,
    /// Two acknowledged writes of one revision: two voters have taken writes.
    pub forked: Vec<String>,
    /// Writes ordered before a write that was acknowledged before they were sent.
    pub disordered: Vec<String>,
    /// Writes that a node acknowledged while its peer was cut off, and not fenced.
    #[serde(default)]
    pub unfenced: Vec<String>,
    /// Two pods of one name that ran at once, or an address on both nodes.
    #[serde(default)]
    pub twice: Vec<String>,
    /// Watches that have missed an event, and leases that have outlived their time.
    #[serde(default)]
    pub stale: Vec<String>,
    /// The longest time without an answer of the application, in seconds, if there is one.
    #[serde(default)]
    pub application: Option<f64>,
    /// Why the cluster did not recover without an administrator.
    pub manual: Option<String>,
    /// What a harmless event has done to the voter.
    #[serde(default)]
    pub harmed: Vec<String>,
    /// The leftovers of faults that have ended.
    pub leftovers: Vec<String>,
    /// The longest time without an acknowledged write, in seconds.
    pub outage: f64,
    /// Seconds from the first fault until voter, spare and both copies were healthy.
    pub whole_after: f64,
    /// The round could not be played as it was drawn.
    pub broken: Option<String>,
}

/// An agent's resource use.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Agent {
    pub node: String,
    /// Memory, in KiB.
    pub memory: u64,
    /// Open files.
    pub files: u64,
    pub threads: u64,
    /// Used space on the node's disk, in KiB.
    pub disk: u64,
}

impl Verdict {
    /// Describes each flaw; empty for a good round.
    #[must_use]
    pub fn flaws(&self) -> Vec<String> {
        let some = |count: usize, what: &str, which: &[String]| {
            (count > 0).then(|| {
                let shown: Vec<_> = which.iter().take(3).cloned().collect();
                format!("{count} {what}: {}", shown.join("; "))
            })
        };
        let of = |which: &[String], what: &str| some(which.len(), what, which);
        let manual = self
            .manual
            .as_ref()
            .map(|why| format!("a person was needed: {why}"));
        let broken = self
            .broken
            .as_ref()
            .map(|why| format!("not played as drawn: {why}"));
        [
            of(&self.lost, "acknowledged writes lost"),
            of(&self.forked, "revisions given twice"),
            of(&self.disordered, "writes out of order"),
            of(&self.unfenced, "writes before the peer was fenced"),
            of(&self.twice, "there twice"),
            of(&self.stale, "stale"),
            manual,
            of(&self.harmed, "harm by a harmless event"),
            of(&self.leftovers, "left behind"),
            broken,
        ]
        .into_iter()
        .flatten()
        .collect()
    }
}

impl Record {
    /// The record's file in the campaign's directory.
    #[must_use]
    pub fn path(dir: &Path, round: u32) -> PathBuf {
        dir.join(format!("round-{round:04}.json"))
    }

    /// Writes the record into the campaign's directory.
    pub fn keep(&self, dir: &Path) -> Result<()> {
        let path = Self::path(dir, self.round);
        let new = path.with_extension("new");
        fs::create_dir_all(dir)
            .and_then(|()| fs::write(&new, serde_json::to_vec_pretty(self)?))
            .and_then(|()| fs::rename(&new, &path))
            .with_context(|| format!("write {}", path.display()))
    }

    /// All records in the directory, ordered by round.
    pub fn all(dir: &Path) -> Result<Vec<Self>> {
        let mut all = Vec::new();
        for entry in fs::read_dir(dir).into_iter().flatten() {
            let path = entry.context("read the directory of the campaign")?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if name.starts_with("round-") && name.ends_with(".json") {
                let text = fs::read(&path).with_context(|| format!("read {}", path.display()))?;
                let record: Self = serde_json::from_slice(&text)
                    .with_context(|| format!("{} is no record of a round", path.display()))?;
                all.push(record);
            }
        }
        all.sort_by_key(|record| record.round);
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_come_back_by_their_numbers_and_a_broken_one_is_named() {
        let dir = tempfile::tempdir().unwrap();
        for round in [12, 3] {
            let record = Record {
                round,
                ..Record::default()
            };
            record.keep(dir.path()).unwrap();
        }
        let rounds: Vec<u32> = Record::all(dir.path())
            .unwrap()
            .iter()
            .map(|r| r.round)
            .collect();
        assert_eq!(rounds, [3, 12]);
        fs::write(Record::path(dir.path(), 7), "{").unwrap();
        let error = Record::all(dir.path()).unwrap_err();
        assert!(error.to_string().contains("round-0007.json"), "{error}");
    }

    #[test]
    fn a_round_without_a_flaw_says_nothing_and_each_flaw_is_said() {
        assert!(
            Verdict {
                acknowledged: 5,
                outage: 3.0,
                ..Verdict::default()
            }
            .flaws()
            .is_empty()
        );
        let one = || vec!["x".to_owned()];
        let all = Verdict {
            lost: one(),
            forked: one(),
            disordered: one(),
            unfenced: one(),
            twice: one(),
            stale: one(),
            leftovers: one(),
            manual: Some("y".to_owned()),
            broken: Some("z".to_owned()),
            ..Verdict::default()
        };
        assert_eq!(all.flaws().len(), 9);
    }
}
