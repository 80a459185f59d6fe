//! The backups in a repository, by the tags of its snapshots, and which of them are deleted.

use std::collections::BTreeMap;
use std::io::Read;

use serde::{Deserialize, Serialize};

#[derive(Debug, Deserialize)]
struct Snapshot {
    id: String,
    #[serde(default)]
    hostname: String,
    tags: Option<Vec<String>>,
}

impl Snapshot {
    /// What follows this in each tag that begins with it.
    fn find<'a>(&'a self, start: &'a str) -> impl Iterator<Item = &'a str> {
        self.tags
            .iter()
            .flatten()
            .filter_map(move |tag| tag.strip_prefix(start))
    }

    fn count(&self, start: &str) -> u64 {
        self.find(start)
            .filter_map(|number| number.parse().ok())
            .max()
            .unwrap_or(0)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Backup {
    /// Its time, such as `20270101T031500Z`.
    pub name: String,
    pub cluster: String,
    /// The cluster's own. A new cluster of the same name has another.
    pub uid: String,
    /// The id of the pair that has made it. It is empty for one of version 0.4.0.
    pub site: String,
    /// Its place among that pair's backups.
    #[serde(skip)]
    pub number: u64,
    /// How many claims it has.
    pub claims: u64,
    /// How many more it should have.
    pub missing: u64,
    /// The size of their files.
    pub bytes: u64,
    pub claims_snapshot: Option<String>,
    pub datastore_snapshot: Option<String>,
    #[serde(skip)]
    pub verified: Verified,
}

/// When a part of the repository was last read back, and how often. Each backup hands it on, so that both nodes know it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Verified {
    pub count: u64,
    pub at: u64,
}

impl Verified {
    pub(crate) fn spell(self) -> String {
        format!("verified={}:{}", self.count, self.at)
    }
}

/// Whether this has the form of a backup's name.
pub fn is_name(text: &str) -> bool {
    text.replace(|c: char| c.is_ascii_digit(), "0") == "00000000T000000Z"
}

impl Backup {
    /// The tags that select its snapshot of the `claims`, or of the `datastore`.
    pub(crate) fn spell_tags(&self, part: &str) -> String {
        let Self {
            name,
            uid,
            site,
            number,
            ..
        } = self;
        format!("two-node-ha,{part},backup={name},uid={uid},site={site},number={number}")
    }

    pub(crate) fn spell_summary(&self) -> String {
        format!(
            "has={},missing={},bytes={},{}",
            self.claims,
            self.missing,
            self.bytes,
            self.verified.spell()
        )
    }

    pub fn is_finished(&self) -> bool {
        self.datastore_snapshot.is_some()
    }

    pub fn is_whole(&self) -> bool {
        self.is_finished()
            && self.missing == 0
            && (self.claims == 0 || self.claims_snapshot.is_some())
    }
}

#[derive(Debug, Default)]
pub struct Catalog {
    /// The oldest first: those of one site in the order in which they were made, whatever its clock has said.
    pub backups: Vec<Backup>,
    /// What restic has said of snapshots that it has left out.
    pub warning: Option<String>,
}

impl Catalog {
    /// Reads what `restic snapshots --json` prints.
    pub fn parse(answer: impl Read) -> Result<Self, serde_json::Error> {
        let mut all = BTreeMap::new();
        for one in serde_json::from_reader::<_, Option<Vec<Snapshot>>>(answer)?
            .iter()
            .flatten()
        {
            let is_id = |text: &str| {
                text.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
                    && !text.starts_with('-')
                    && text.len() <= 64
            };
            let (Some(name), Some(uid), true) = (
                one.find("backup=").find(|name| is_name(name)),
                one.find("uid=").find(|uid| is_id(uid)),
                is_id(&one.id),
            ) else {
                continue;
            };
            let site = one
                .find("site=")
                .find(|site| is_id(site))
                .unwrap_or_default();
            let key = [name, &one.hostname, uid, site].map(String::from);
            let [name, cluster, uid, site] = key.clone();
            let own = all.entry(key).or_insert(Backup {
                name,
                cluster,
                uid,
                site,
                number: one.count("number="),
                ..Backup::default()
            });
            if one.find("datastore").any(str::is_empty) {
                own.datastore_snapshot = Some(one.id.clone());
                (own.claims, own.bytes) = (one.count("has="), one.count("bytes="));
                own.missing = own.missing.max(one.count("missing="));
                let times = one
                    .find("verified=")
                    .filter_map(|tag| tag.split_once(':'))
                    .filter_map(|(count, at)| count.parse().ok().zip(at.parse().ok()));
                let known = (own.verified.count, own.verified.at);
                (own.verified.count, own.verified.at) = times.fold(known, Ord::max);
            } else if one.find("claims").any(str::is_empty) {
                own.claims_snapshot = Some(one.id.clone());
            }
            // `restic repair snapshots` has taken files out.
            own.missing = own
                .missing
                .max(one.find("repaired").any(str::is_empty).into());
        }
        Ok(Self {
            backups: order_by_numbers(all.into_values().collect()),
            warning: None,
        })
    }
}

/// They come by their names. The backups of each site exchange their places among themselves.
fn order_by_numbers(mut all: Vec<Backup>) -> Vec<Backup> {
    let mut sites = BTreeMap::<_, Vec<_>>::new();
    for one in all.iter().filter(|one| !one.site.is_empty()) {
        sites.entry(one.site.clone()).or_default().push(one.clone());
    }
    for own in sites.values_mut() {
        own.sort_by_key(|one| std::cmp::Reverse(one.number));
    }
    for place in &mut all {
        if let Some(next) = sites.get_mut(&place.site).and_then(Vec::pop) {
            *place = next;
        }
    }
    all
}

/// What `new` makes needless of the earlier backups, which come the newest first. Only a whole backup pushes out a whole
/// one, or one with more claims.
pub fn list_expired<'a>(
    earlier: impl Iterator<Item = &'a Backup>,
    new: &Backup,
    keep: u32,
) -> Vec<&'a Backup> {
    let (mut newer, mut newer_whole) = (1, u32::from(new.missing == 0));
    let is_expired = |one: &&Backup| {
        let is = !one.is_finished() || keep <= if one.is_whole() { newer_whole } else { newer };
        newer += u32::from(one.is_finished());
        newer_whole += u32::from(one.is_whole());
        is && (new.missing == 0 || one.claims <= new.claims)
    };
    earlier.filter(is_expired).collect()
}
