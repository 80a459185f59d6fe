//! What an import finds, and the reasons not to begin.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use two_node_ha_config::{Node, Storage};
use two_node_ha_kube::source::{Place, Source, name_saved};
use two_node_ha_kube::survey::Survey;
use two_node_ha_kube::{Api, node};
use two_node_ha_planner::claims::Claim;
use two_node_ha_planner::claims::import::{View, Way, decide};
use two_node_ha_planner::claims::listing::Entry;
use two_node_ha_protocol::storage::ClaimsOrder;

use super::ImportArgs;
use super::error::Error;
use crate::site::Site;
use crate::workloads::drain::retried;

pub struct Import<'a> {
    pub site: &'a Site,
    pub storage: &'a Storage,
    pub args: &'a ImportArgs,
    /// The path of two-node-ha on this node.
    pub program: std::path::PathBuf,
    pub api: &'a dyn Api,
    /// Asks this node's agent.
    pub order: &'a dyn Fn(ClaimsOrder) -> Result<Vec<Entry>, Error>,
    pub within: Duration,
}

pub struct Situation {
    pub survey: Survey,
    pub claim: Claim,
    /// The volume that the claim names.
    pub volume: Option<Source>,
    /// Its old volume, as an earlier run has saved it.
    pub saved: Option<Source>,
}

fn refuse<T>(why: String) -> Result<T, Error> {
    Err(Error::Refused(why))
}

impl Import<'_> {
    pub fn name_claim(&self) -> String {
        let typed = &self.args.claim;
        if typed.contains('/') {
            typed.clone()
        } else {
            format!("default/{typed}")
        }
    }

    /// `None` if there is no such claim.
    pub fn look(&self) -> Result<Option<Situation>, Error> {
        let (survey, name) = (retried(|| Survey::read(self.api))?, self.name_claim());
        let Some(claim) = survey
            .claims
            .iter()
            .find(|one| one.full_name() == name)
            .cloned()
        else {
            return Ok(None);
        };
        let read = |name: &str| {
            if name.is_empty() {
                Ok(None)
            } else {
                retried(|| Source::read(self.api, name))
            }
        };
        Ok(Some(Situation {
            volume: read(&claim.volume)?,
            saved: read(&name_saved(&claim))?,
            claim,
            survey,
        }))
    }

    pub fn decide(&self) -> Result<(Situation, Way), Error> {
        let Some(now) = self.look()?.filter(|now| !now.claim.is_terminating) else {
            return refuse(format!(
                "the claim {} does not exist, or is being deleted: see `kubectl get pvc -A`. For data that has lost its claim, \
                 install the application first: its new claim waits for this command",
                self.name_claim()
            ));
        };
        let way = decide(&View {
            claim: &now.claim,
            has_volume: now.volume.is_some(),
            has_saved_source: now.saved.is_some(),
            entries: &(self.order)(ClaimsOrder::Look)?,
            adopt: self.args.adopt.as_deref(),
        })
        .map_err(Error::Refused)?;
        if matches!(way, Way::Copy | Way::Replace(_)) && now.volume.is_some() {
            self.check_pods(&now)?;
        }
        Ok((now, way))
    }

    pub fn needs_peer(&self) -> Result<bool, Error> {
        let (now, way) = self.decide()?;
        Ok(way == Way::Copy && self.locate(&now)?.0 != &self.site.me)
    }

    fn check_pods(&self, now: &Situation) -> Result<(), Error> {
        let Situation { survey, claim, .. } = now;
        let (pods, me) = (survey.list_users([claim]), &self.site.me);
        if claim.is_scratch {
            return refuse("the claim ends with its pod. Name the storage's class in the pod's template instead".into());
        } else if !survey
            .volumes
            .iter()
            .any(|one| one.name == claim.volume && one.claim_uid == claim.uid)
        {
            return refuse(format!(
                "{} is not bound to the claim: see `kubectl describe pvc`",
                claim.volume
            ));
        } else if let Some(pod) = pods
            .iter()
            .find(|pod| pod.replaced_by().is_none() && !pod.is_terminating())
        {
            return refuse(format!(
                "no controller would start the pod {} on the voter. Delete it first, and create it again afterwards",
                pod.name()
            ));
        }
        survey.find_obstacle(&pods, me, Some(&claim.volume)).map_or(Ok(()), |why| {
            refuse(format!("its pods could not run on {}: {why}. {}; or move the voter to their node first", me.name, why.advise(&me.name)))
        })
    }

    /// Where the files are.
    pub fn locate(&self, now: &Situation) -> Result<(&Node, Place), Error> {
        let (name, source) = (
            &now.claim.volume,
            now.volume.as_ref().or(now.saved.as_ref()),
        );
        let Some(place) = source
            .map(|one| one.locate(self.api))
            .transpose()?
            .flatten()
        else {
            return refuse(format!(
                "{name} is no rawfile, hostPath or local volume with a file system. Make a new claim, and copy in a pod that has both"
            ));
        };
        let (Place::Path(path) | Place::Image(path)) = &place;
        let overlaps = |other: &Path| other.starts_with(path) || Path::new(path).starts_with(other);
        if self
            .site
            .config
            .volumes()
            .any(|own| overlaps(&own.mount_point))
        {
            return refuse(format!(
                "{name} includes a replicated volume, or lies on one. Make a new claim, and copy in a pod that has both"
            ));
        }
        let node = self.find_node(now)?;
        let there = node::find(&now.survey.nodes, node).map(|one| one.name());
        let sharing = now.survey.list_placed(|other| {
            other.name != *name
                && other
                    .path
                    .as_ref()
                    .is_some_and(|path| overlaps(path.as_ref()))
        });
        match sharing.iter().find(|pod| Some(pod.node()) == there) {
            Some(pod) => refuse(format!(
                "the pod {} has the same files by another volume, and would stay on them. Scale its controller to 0 first",
                pod.name()
            )),
            None => Ok((node, place)),
        }
    }

    /// A `hostPath` without an affinity has other files on each node, so all signs have to agree.
    fn find_node(&self, now: &Situation) -> Result<&Node, Error> {
        let Situation { survey, claim, .. } = now;
        let mut hosts: Vec<_> = self.args.from.as_deref().into_iter().collect();
        if let Some(volume) = survey.volumes.iter().find(|one| one.name == claim.volume) {
            hosts.extend(volume.host.as_deref());
            hosts.extend(
                survey
                    .list_users([claim])
                    .iter()
                    .map(|pod| pod.node())
                    .filter(|name| !name.is_empty()),
            );
        } else {
            hosts.extend(now.saved.as_ref().and_then(Source::read_node));
        }
        let is_named = |one: &Node, host: &str| {
            one.name == host
                || node::find(&survey.nodes, one).is_some_and(|object| object.is_host(host))
        };
        match self
            .site
            .config
            .nodes
            .iter()
            .find(|one| hosts.iter().all(|host| is_named(one, host)))
        {
            _ if hosts.is_empty() => refuse(
                "neither the volume nor a pod says which node has the files. Name it with --from"
                    .into(),
            ),
            Some(node) => Ok(node),
            None => refuse(format!(
                "the files have to be on one of the two nodes, but the volume, its pods and --from name {}. See `kubectl get pods -A -o wide`",
                Vec::from_iter(BTreeSet::from_iter(hosts)).join(" and ")
            )),
        }
    }
}
