//! One claim that is to be restored, and the reasons not to.

use std::path::Path;

use serde_json::json;
use sha2::{Digest as _, Sha256};
use two_node_ha_config::Storage;
use two_node_ha_kube::claim_template::NewClaim;
use two_node_ha_kube::survey::Survey;
use two_node_ha_kube::{Api, ApiError};
use two_node_ha_node::clock;
use two_node_ha_node::{claim_data, claims_root};
use two_node_ha_planner::claims::listing::{Entry, KEPT, RESTORING, State};
use two_node_ha_planner::claims::{Claim, Volume, volume_name};
use two_node_ha_repository::fill::Quota;
use two_node_ha_repository::manifest::Saved;

use super::error::Error;

/// The claim for which a directory from before a restore is recorded.
pub fn name_keeper(claim: &str) -> String {
    format!("{claim}-before-restore")
}

pub struct Wanted<'a> {
    pub saved: &'a Saved,
    /// While its files are fetched.
    pub quota: Quota,
    /// The claim that gets the files.
    pub name: String,
    must_be_new: bool,
    /// The same in each run of the same command.
    digest: String,
}

/// A claim as it is now.
pub struct Place<'a> {
    pub claim: &'a Claim,
    /// The directory that its volume has, or will have.
    pub directory: String,
    /// What that has.
    pub old: Option<&'a Entry>,
    pub has_volume: bool,
}

impl<'a> Wanted<'a> {
    /// `origin` tells the backup or the snapshot from any other.
    pub fn new(origin: &str, saved: &'a Saved, new_name: Option<&str>) -> Self {
        let name = new_name.unwrap_or(&saved.claim);
        let digest = format!(
            "{:.12x}",
            Sha256::digest([origin, &saved.claim, name].join(" "))
        );
        Self {
            saved,
            quota: Quota::default(),
            name: name.into(),
            must_be_new: new_name.is_some(),
            digest,
        }
    }

    /// The directory into which it is fetched.
    pub fn name_fetched(&self) -> String {
        format!("{RESTORING}{}", self.digest)
    }

    /// The directory for what the claim has now.
    pub fn name_kept(&self, entries: &[Entry]) -> String {
        let mut names = (clock::now()..).map(|at| self.name_dated(KEPT, at));
        names
            .find(|name| entries.iter().all(|one| one.volume != *name))
            .unwrap_or_default()
    }

    /// Whether the claim had this directory before this restore.
    pub fn has_left(&self, entry: &Entry) -> bool {
        entry.volume.starts_with(KEPT)
            && entry.volume.ends_with(&self.digest)
            && entry.state == State::NoVolume
    }

    fn name_dated(&self, kind: &str, at: u64) -> String {
        format!(
            "{kind}{}-{}",
            clock::compact(at).to_lowercase(),
            self.digest
        )
    }

    /// A copy under another name gets no labels, by which a controller would take it for its own.
    pub fn create_claim(
        &self,
        api: &dyn Api,
        storage: &Storage,
        dry_run: bool,
    ) -> Result<(), ApiError> {
        let bare = json!({"accessModes": self.saved.template["accessModes"]});
        let template = if self.must_be_new {
            &bare
        } else {
            &self.saved.template
        };
        NewClaim {
            name: &self.name,
            template,
            class: &storage.class,
            volume: &self.name_dated("restored-", clock::now()),
            size: self.saved.size,
        }
        .create(api, dry_run)
    }

    /// `None` if the claim does not exist.
    pub fn locate<'b>(
        &self,
        storage: &Storage,
        survey: &'b Survey,
        entries: &'b [Entry],
    ) -> Result<Option<Place<'b>>, Error> {
        let Some(claim) = survey
            .claims
            .iter()
            .find(|one| one.full_name() == self.name)
        else {
            return Ok(None);
        };
        let (point, name) = (
            &storage.volume.mount_point,
            if claim.waits {
                volume_name(&claim.uid)
            } else {
                claim.volume.clone()
            },
        );
        let (root, volume) = (
            claims_root(point).display().to_string(),
            survey.volumes.iter().find(|one| one.name == name),
        );
        let directory = volume
            .map_or(Some(&*name), |own| {
                own.directory(&root).filter(|_| own.claim_uid == claim.uid)
            })
            .unwrap_or_default()
            .to_owned();
        let old = entries
            .iter()
            .find(|one| one.volume == directory && one.content.is_some());
        // Such a volume would not come back as it was, or would keep its pods on the old files.
        let is_made_by_hand = |one: &Volume| {
            one.directory(&root) == Some(&directory)
                && (one.name != directory
                    || one.path.as_deref().map(Path::new) != Some(&claim_data(point, &directory)))
        };
        let why = if self.must_be_new && (old.is_some() || !directory.ends_with(&self.digest)) {
            "exists already. Give --as another name".into()
        } else if claim.is_terminating || claim.is_scratch {
            "is being deleted, or ends with its pod. Run this again once it is gone".into()
        } else if directory.is_empty()
            || old.is_some() && survey.volumes.iter().any(is_made_by_hand)
        {
            "has no volume of its own on the storage. Delete the claim first, or use --claim with --as".into()
        } else if old.is_some_and(|own| {
            !matches!(own.state, State::Bound | State::NoVolume)
                || own.claim != self.name
                || claim.waits
        }) {
            "is just getting a volume: see `two-node-ha claims list`".into()
        } else if let Some(pod) =
            old.and(survey.list_users([claim]).into_iter().find(|pod| {
                !pod.has_controller() && !pod.is_terminating() && !pod.node().is_empty()
            }))
        {
            format!(
                "has the pod {}, which no controller would create again. Delete that first",
                pod.name()
            )
        } else {
            return Ok(Some(Place {
                claim,
                old,
                has_volume: volume.is_some(),
                directory,
            }));
        };
        Err(Error::Refused(format!("the claim {} {why}", self.name)))
    }
}
