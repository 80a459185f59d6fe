//! `journal.json` on each node: what a node must remember while the volume is mounted elsewhere.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};
use two_node_ha_versioned::Versioned;

use super::journal_v1;
use crate::{Database, Step};

/// The owner of the databases on a volume.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct VolumeOwner {
    /// The epoch on the volume.
    pub epoch: u64,
    /// The node that owns that epoch.
    pub owner: String,
}

/// The step that was in progress when the journal was written.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum InProgress {
    /// A step that this version knows.
    Step(Step),
    /// The original text of a step that this version does not know. The text is only displayed, so that an unknown step
    /// does not make the journal unreadable.
    Unknown(String),
}

impl InProgress {
    /// The step in words.
    #[must_use]
    pub fn describe(&self) -> String {
        match self {
            Self::Step(step) => step.describe(),
            Self::Unknown(what) => format!("do something that this version does not know: {what}"),
        }
    }
}

impl<'de> Deserialize<'de> for InProgress {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(rename_all = "kebab-case")]
        enum Known {
            Step(Step),
            Unknown(String),
        }
        let value = serde_json::Value::deserialize(from)?;
        Ok(match (&value, Known::deserialize(&value)) {
            (_, Ok(Known::Step(step))) => Self::Step(step),
            (_, Ok(Known::Unknown(what))) => Self::Unknown(what),
            // Version 1 stores the step as a sentence.
            (serde_json::Value::String(sentence), Err(_)) => match journal_v1::step(sentence) {
                Some(step) => Self::Step(step),
                None => Self::Unknown(sentence.clone()),
            },
            // A later version has the same form, with a step that is unknown here.
            (other, Err(_)) => Self::Unknown(other.to_string()),
        })
    }
}

/// The record in `journal.json`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(from = "Form")]
pub struct Journal {
    format: u32,
    /// The node that wrote the journal, so that a copied disk does not pass for its original.
    pub node: String,
    /// The highest epoch that this node has read on the volume, or that its peer has reported and that was
    /// [plausible](Journal::is_plausible). A volume with a lower epoch is stale.
    pub highest_epoch: u64,
    /// The epoch and the owner when the volume was last mounted here read-write. These values describe this node's copy
    /// while it is not mounted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume: Option<VolumeOwner>,
    /// The epoch that this node's own spare directory was made for, for each database.
    pub spare_epoch: BTreeMap<Database, u64>,
    /// The step in progress. After a crash it says where this node was interrupted.
    in_progress: Option<InProgress>,
}

/// The fields that every version has.
#[derive(Deserialize)]
struct Form {
    node: String,
    highest_epoch: u64,
    #[serde(default)]
    volume: Option<VolumeOwner>,
    spare_epoch: BTreeMap<Database, u64>,
    in_progress: Option<InProgress>,
}

impl From<Form> for Journal {
    fn from(form: Form) -> Self {
        Self {
            // The journal is always written in the current format, regardless of the format that was read.
            format: Self::VERSION,
            node: form.node,
            highest_epoch: form.highest_epoch,
            volume: form.volume,
            spare_epoch: form.spare_epoch,
            in_progress: form.in_progress,
        }
    }
}

impl Versioned for Journal {
    /// Version 2 stores the step in progress as a [`Step`], version 1 as a sentence.
    const VERSION: u32 = 2;
}

impl Journal {
    /// The journal of a node that has seen no epoch yet.
    #[must_use]
    pub fn new(node: &str) -> Self {
        Self {
            format: Self::VERSION,
            node: node.to_owned(),
            highest_epoch: 0,
            volume: None,
            spare_epoch: BTreeMap::new(),
            in_progress: None,
        }
    }

    /// The step that was begun and has not ended.
    #[must_use]
    pub fn in_progress(&self) -> Option<&InProgress> {
        self.in_progress.as_ref()
    }

    /// Sets the step in progress; `None` if there is none.
    pub fn note(&mut self, step: Option<&Step>) {
        self.in_progress = step.cloned().map(InProgress::Step);
    }

    /// Forgets every epoch above `epoch`, whose data an operator has given up.
    pub fn forget_above(&mut self, epoch: u64) {
        self.highest_epoch = self.highest_epoch.min(epoch);
        self.spare_epoch.retain(|_, of| *of <= epoch);
    }

    /// Whether an epoch that the peer reports is plausible: at most one above the highest epoch known here. An epoch
    /// begins when a node takes the volume over from the other and writes the new number there, and the other node
    /// rejoins as the spare before that voter can begin the next one. So a node that has kept its journal never misses
    /// more than one. A higher number means that the peer reports nonsense, or that this node has lost its journal.
    /// Such a number is not remembered: if no volume ever reached it, this node could never take over again.
    #[must_use]
    pub fn is_plausible(&self, epoch: u64) -> bool {
        epoch <= self.highest_epoch.saturating_add(1)
    }

    /// Remembers that `epoch` exists.
    pub fn remember_epoch(&mut self, epoch: u64) {
        self.highest_epoch = self.highest_epoch.max(epoch);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn epochs_that_are_given_up_are_forgotten_and_the_directories_made_for_them_with_them() {
        let mut journal = Journal::new("haone");
        journal.remember_epoch(4);
        journal.spare_epoch = [(Database::K8sd, 3), (Database::K8sDqlite, 4)].into();
        let before = journal.clone();
        journal.forget_above(4);
        assert_eq!(journal, before);
        journal.forget_above(3);
        assert_eq!(journal.highest_epoch, 3);
        assert_eq!(journal.spare_epoch, [(Database::K8sd, 3)].into());
        journal.forget_above(2);
        assert_eq!(journal.highest_epoch, 2);
        assert_eq!(journal.spare_epoch, [].into());
    }
}
