//! What an import finds, and the reasons not to begin.

use std::collections::BTreeSet;
use std::path::Path;

use two_node_ha_config::{Node, Storage};
use two_node_ha_kube::node;
use two_node_ha_kube::source::{Place, Source};
use two_node_ha_planner::claims::import::{View, Way, decide};
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_site::Site;

use super::ImportArgs;
use super::error::{Error, refuse};
use super::exchange::{Exchange, Situation};

pub struct Import<'a> {
    pub exchange: Exchange<'a>,
    pub site: &'a Site,
    pub storage: &'a Storage,
    pub args: &'a ImportArgs,
    /// The path of two-node-ha on this node.
    pub program: std::path::PathBuf,
}

impl Import<'_> {
    pub fn decide(&self) -> Result<(Situation, Way), Error> {
        let Some(now) = self
            .exchange
            .look()?
            .filter(|now| !now.claim.is_terminating)
        else {
            return refuse(format!(
                "the claim {} does not exist, or is being deleted: see `kubectl get pvc -A`. For data that has lost its claim, \
                 install the application first: its new claim waits for this command",
                self.exchange.name_claim()
            ));
        };
        if now.survey.find_staging(&now.claim).is_some() {
            return refuse(format!(
                "an export of {} has not finished: see `two-node-ha status`",
                now.claim.full_name()
            ));
        }
        let way = decide(&View {
            claim: &now.claim,
            has_volume: now.volume.is_some(),
            has_saved_source: now.saved.is_some(),
            entries: &(self.exchange.order)(ClaimsOrder::Look)?,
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
        now.require_restartable()?;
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
            .map(|one| one.locate(self.exchange.api))
            .transpose()?
            .flatten()
        else {
            return refuse(format!(
                "{name} is no rawfile, hostPath or local volume with a file system. Make a new claim, and copy in a pod that has both"
            ));
        };
        let path = place.path();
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
                "neither the volume nor a pod says which node has the files. Name it with --from",
            ),
            Some(node) => Ok(node),
            None => refuse(format!(
                "the files have to be on one of the two nodes, but the volume, its pods and --from name {}. See `kubectl get pods -A -o wide`",
                Vec::from_iter(BTreeSet::from_iter(hosts)).join(" and ")
            )),
        }
    }
}
