//! `claims.json`: the claims of one backup.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use two_node_ha_planner::claims::listing::Content;
use two_node_ha_versioned::Versioned;

pub(crate) const MANIFEST: &str = "claims.json";
pub(crate) const DATASTORE: &str = "datastore.tar";
pub(crate) const DESCRIPTIONS: &str = "descriptions";
pub(crate) const CLAIMS: &str = "claims";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    format: u32,
    pub claims: Vec<Saved>,
    /// Why it lacks each of the claims that it should have.
    pub missing: BTreeMap<String, String>,
}

impl Versioned for Manifest {
    const VERSION: u32 = 1;
}

impl Manifest {
    pub(crate) fn lacking(wanted: &Self, why: &dyn ToString) -> Self {
        let missing = wanted
            .claims
            .iter()
            .map(|one| (one.claim.clone(), why.to_string()))
            .chain(wanted.missing.clone())
            .collect();
        Self {
            missing,
            ..Self::default()
        }
    }
}

impl Default for Manifest {
    fn default() -> Self {
        Self {
            format: Self::VERSION,
            claims: Vec::new(),
            missing: BTreeMap::new(),
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    /// `NAMESPACE/NAME`
    pub claim: String,
    /// Its directory on the storage.
    pub volume: String,
    /// Its quota.
    pub size: u64,
    /// The smallest quota that holds it.
    pub needs: u64,
    /// How many regular files it has.
    pub files: u64,
    /// The size of their content: each file once, without its holes. Without a `description`, the sum of the lengths of all names.
    pub bytes: u64,
    /// Whether its pods were frozen.
    pub frozen: bool,
    /// Labels, annotations and access modes of its object.
    pub template: Value,
    /// Where the description of its files begins in `descriptions`. Version 0.4.0 has made none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<u64>,
}

impl Saved {
    /// Where its files are in a clone, or in a snapshot.
    pub(crate) fn locate(&self, top: &Path) -> PathBuf {
        top.join(CLAIMS).join(&self.claim)
    }
}

pub(crate) fn choose_size(files: u64, bytes: u64) -> u64 {
    Content {
        files,
        bytes,
        ..Content::default()
    }
    .choose_size()
}

/// Whether this is a `NAMESPACE/NAME` of Kubernetes, and so is safe in a path, a pattern and a URL.
pub fn is_claim_name(text: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_name = |part: &str| {
        part.len() <= 253
            && part.starts_with(is_plain)
            && part.chars().all(|c| is_plain(c) || "-.".contains(c))
    };
    text.split_once('/')
        .is_some_and(|(namespace, name)| is_name(namespace) && is_name(name))
}
