//! Nodes, volumes, claims and pods, read together, and which belong to which.

use std::collections::{BTreeMap, BTreeSet};

use two_node_ha_config::{Node, Storage};
use two_node_ha_node::claims_root;
use two_node_ha_planner::claims::{Claim, FsGroup, Volume};

use super::api::{Api, ApiError};
use super::claim;
use super::claim_user::{self, ClaimUser};
use super::fit::{self, Obstacle, Target};
use super::node::{self, NodeObject};
use super::staging::find_exported_uid;

pub struct Survey {
    pub nodes: Vec<NodeObject>,
    pub volumes: Vec<Volume>,
    pub claims: Vec<Claim>,
    /// Those that have not finished. None is read if there is no claim.
    pub pods: Vec<ClaimUser>,
}

impl Survey {
    pub fn read(api: &dyn Api) -> Result<Self, ApiError> {
        Self::read_beside(api, node::list(api)?)
    }

    /// For a caller that has the nodes, or needs none.
    pub fn read_beside(api: &dyn Api, nodes: Vec<NodeObject>) -> Result<Self, ApiError> {
        let (volumes, claims) = (claim::list_volumes(api)?, claim::list(api)?);
        let pods = if claims.is_empty() {
            Vec::new()
        } else {
            claim_user::list(api)?
        };
        Ok(Self {
            nodes,
            volumes,
            claims,
            pods,
        })
    }

    /// The same with the pods, also if there is no claim.
    pub fn read_with_pods(api: &dyn Api) -> Result<Self, ApiError> {
        let mut survey = Self::read(api)?;
        if survey.claims.is_empty() {
            survey.pods = claim_user::list(api)?;
        }
        Ok(survey)
    }

    /// The pods on `from` that their controllers would create again, and that no selector or local volume keeps off `to`.
    /// A pod with a claim that has no node may go to either.
    pub fn list_movable(&self, from: &Node, to: &Node) -> Vec<&ClaimUser> {
        let [from, to] = [from, to].map(|one| node::find(&self.nodes, one));
        let is_elsewhere = |volume: &Volume| {
            volume
                .host
                .as_ref()
                .zip(to)
                .is_some_and(|(host, to)| !to.is_host(host))
        };
        let local = self.list_bound().filter(|(_, volume)| is_elsewhere(volume));
        let tied = self.list_users(local.map(|(claim, _)| claim));
        let tied = BTreeSet::from_iter(tied.iter().map(|pod| pod.uid()));
        let is_here = |pod: &ClaimUser| match pod.node() {
            "" => pod.has_claim(),
            name => from.is_some_and(|from| from.name() == name),
        };
        let moves = |pod: &&ClaimUser| {
            is_here(pod)
                && pod.replaced_by().is_some()
                && !pod.has_finished()
                && !tied.contains(pod.uid())
                && to.is_none_or(|to| fit::selects(pod, to))
        };
        self.pods.iter().filter(moves).collect()
    }

    /// Each claim with its volume. A volume keeps the name of a claim that is gone, so the claim's word counts.
    fn list_bound(&self) -> impl Iterator<Item = (&Claim, &Volume)> {
        let volumes: BTreeMap<_, _> = self.volumes.iter().map(|one| (&one.name, one)).collect();
        let named = self
            .claims
            .iter()
            .filter_map(move |claim| Some((claim, *volumes.get(&claim.volume)?)));
        named.filter(|(claim, volume)| claim.uid == volume.claim_uid)
    }

    /// The claims whose data is on one node's own disk, with their volumes. `storage` has none such.
    pub fn list_local(&self, storage: Option<&Storage>) -> Vec<(&Claim, &Volume)> {
        let root = storage.map(|own| claims_root(&own.volume.mount_point).display().to_string());
        let is_local = |volume: &Volume| {
            (volume.host.is_some() || volume.path.is_some())
                && root
                    .as_ref()
                    .is_none_or(|root| volume.directory(root).is_none())
        };
        self.list_bound()
            .filter(|(claim, volume)| {
                !claim.is_scratch && find_exported_uid(claim).is_none() && is_local(volume)
            })
            .collect()
    }

    /// The staging claim of this one's unfinished export.
    pub fn find_staging(&self, claim: &Claim) -> Option<&Claim> {
        (self.claims.iter()).find(|one| {
            one.namespace == claim.namespace && find_exported_uid(one) == Some(&claim.uid)
        })
    }

    /// Each claim whose export is unfinished, with its staging claim.
    pub fn list_exporting(&self) -> Vec<(&Claim, &Claim)> {
        let by_uid: BTreeMap<_, _> = self.claims.iter().map(|one| (&*one.uid, one)).collect();
        let staging = self.claims.iter().filter(|one| !one.is_terminating);
        Vec::from_iter(staging.filter_map(|one| Some((*by_uid.get(find_exported_uid(one)?)?, one))))
    }

    /// The full names of those that a pod has, and that nobody has accepted as such.
    pub fn list_unreplicated(&self, storage: Option<&Storage>) -> Vec<String> {
        let used: BTreeSet<_> = self.pods.iter().flat_map(ClaimUser::list_claims).collect();
        let all = self
            .list_local(storage)
            .into_iter()
            .filter(|(claim, _)| !claim.may_be_unreplicated);
        all.map(|(claim, _)| claim.full_name())
            .filter(|name| used.contains(name))
            .collect()
    }

    /// For each claim the `fsGroup` of the newest pod that has one, and may write there.
    pub fn list_groups(&self) -> BTreeMap<String, FsGroup> {
        let mut pods = Vec::from_iter(
            self.pods
                .iter()
                .filter_map(|pod| Some((pod, pod.read_group()?))),
        );
        pods.sort_by_key(|(pod, _)| (&pod.metadata.creation_timestamp, pod.uid()));
        let all = pods.iter().flat_map(|(pod, group)| {
            pod.list_written_claims()
                .map(|claim| (claim, group.clone()))
        });
        all.collect()
    }

    /// The pods with one of these claims, also those without a node.
    pub fn list_users<'a>(&self, claims: impl IntoIterator<Item = &'a Claim>) -> Vec<&ClaimUser> {
        let names: BTreeSet<_> = claims.into_iter().map(Claim::full_name).collect();
        self.pods
            .iter()
            .filter(|pod| pod.list_claims().any(|claim| names.contains(&claim)))
            .collect()
    }

    /// The pods with such a volume, also those without a node.
    fn list_having(&self, is_meant: impl Fn(&Volume) -> bool) -> Vec<&ClaimUser> {
        self.list_users(
            self.list_bound()
                .filter(|(_, volume)| is_meant(volume))
                .map(|(claim, _)| claim),
        )
    }

    /// The pods with a volume on the storage, also those without a node.
    pub(super) fn list_storage_users(&self, storage: &Storage) -> Vec<&ClaimUser> {
        let root = claims_root(&storage.volume.mount_point);
        self.list_having(|volume| volume.directory(&root.to_string_lossy()).is_some())
    }

    /// The pods that have a node, and such a volume.
    pub fn list_placed(&self, is_meant: impl Fn(&Volume) -> bool) -> Vec<&ClaimUser> {
        let mut pods = self.list_having(is_meant);
        pods.retain(|pod| !pod.node().is_empty());
        pods
    }

    /// The pods with a volume on the storage that are not ready, also those without a node.
    pub fn list_unready_on_storage(&self, storage: &Storage) -> Vec<&ClaimUser> {
        let mut pods = self.list_storage_users(storage);
        pods.retain(|pod| !pod.is_ready());
        pods
    }

    /// The pods that have a node, and a volume on the storage.
    pub fn list_on_storage(&self, storage: &Storage) -> Vec<&ClaimUser> {
        let root = claims_root(&storage.volume.mount_point);
        self.list_placed(|volume| volume.directory(&root.to_string_lossy()).is_some())
    }

    /// The pods with a volume on the storage that a cordon or a taint keeps off the voter, and that are not tied to it.
    pub fn list_displaced(
        &self,
        storage: &Storage,
        voter: &Node,
        spare: &Node,
    ) -> Vec<(&ClaimUser, Obstacle)> {
        let [voter, spare] = [voter, spare].map(|node| self.prepare_target(node, None));
        let displace = |pod| {
            let why = voter.find_obstacle(&[pod])?;
            let is_tied = matches!(
                spare.find_obstacle(&[pod]),
                Some(Obstacle::Selector(_) | Obstacle::LocalVolume(_))
            );
            (matches!(why, Obstacle::Cordoned | Obstacle::Taint { .. }) && !is_tied)
                .then_some((pod, why))
        };
        let unready = self.list_unready_on_storage(storage).into_iter();
        unready
            .filter(|pod| pod.waits_for_node())
            .filter_map(displace)
            .collect()
    }

    /// Why the successors of these pods would not be scheduled on `target`. `moved` is a volume that goes with them.
    pub fn find_obstacle(
        &self,
        pods: &[&ClaimUser],
        target: &Node,
        moved: Option<&str>,
    ) -> Option<Obstacle> {
        self.prepare_target(target, moved).find_obstacle(pods)
    }

    /// For many such questions about one node.
    pub fn prepare_target(&self, target: &Node, moved: Option<&str>) -> Target<'_> {
        let node = node::find(&self.nodes, target);
        let tied = self.list_having(|volume| {
            let host = volume.host.as_ref().zip(node);
            Some(&*volume.name) != moved && host.is_some_and(|(host, node)| !node.is_host(host))
        });
        Target::new(node, &self.pods, tied.iter().map(|pod| pod.uid()).collect())
    }
}
