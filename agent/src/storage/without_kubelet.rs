//! Ends the pods with claims on a node that gives the storage up or has lost it, and whose kubelet cannot do that.
//!
//! Such a pod would stay Terminating, and a StatefulSet would never replace it. The node's own word that the pod's containers
//! are dead frees the pod's name (I13), so nobody has to be fenced. The new voter asks for that word through the agents'
//! connection: the sick node may have no credentials that Kubernetes accepts.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::TryLockError;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use two_node_ha_command::{Runner, System};
use two_node_ha_config::Node;
use two_node_ha_host::snap::runs;
use two_node_ha_host::wait::Printed;
use two_node_ha_kube::claim_user::ClaimUser;
use two_node_ha_kube::survey::Survey;
use two_node_ha_kube::{Api, ApiError, node};
use two_node_ha_peer::client::Peer;
use two_node_ha_protocol::peer::{Order, Response};
use two_node_ha_quorum::order;
use two_node_ha_release::containers;

use super::placement::{Presence, place};
use super::{Report, StorageState, locked};

/// How long a kubelet may take beyond a pod's grace until it reports the pod's end. The kubelet may just be starting.
const REPORT_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error("ending the kubelet: {0}")]
    Kubelet(#[from] runs::Error),
    #[error(transparent)]
    Containers(#[from] containers::Error),
    #[error("the pods are still being ended")]
    Busy,
    #[error("the storage is mounted on that node")]
    Mounted,
    #[error("the kubelet may still end the pods")]
    KubeletWorks,
}

/// What the voter remembers of the pods that are terminating on its peer.
#[derive(Debug, Default)]
pub(super) struct PeerPods {
    /// When each was first seen as terminating, by its uid.
    pub terminating_since: BTreeMap<String, Instant>,
    /// Why the peer has not ended the overdue ones, as the journal was told last.
    logged: Printed,
}

impl StorageState {
    /// The turn of a voter that is about to lose the storage. Its API server may be what has failed, so the peer's is asked.
    pub(super) fn end_own_pods(&self) -> Result<Report, String> {
        let peer = self.config.peer_node().ok_or("this host is neither node")?;
        let turn = self.take_turn_without_kubelet(&self.api()?.on(peer.address)?, &System::new());
        Ok(Report {
            is_waiting: turn.map_err(|error| error.to_string())?,
            ..Report::default()
        })
    }

    /// Returns whether another turn is needed.
    pub(super) fn take_turn_without_kubelet(
        &self,
        api: &dyn Api,
        runner: &dyn Runner,
    ) -> Result<bool, Error> {
        let placed = place(api, &self.node, &self.storage, Presence::Leaving)?;
        let pods = self.list_terminating(&placed.survey, &self.node);
        if let Some(grace) = pods.iter().map(|pod| pod.grace()).max() {
            let uids = Vec::from_iter(pods.iter().map(|pod| pod.uid()));
            self.end_containers(runner, &uids, grace)?;
            free_names(api, &pods)?;
        }
        Ok(!placed.ending.is_empty())
    }

    /// The part of the node that has the storage: asks the peer to end the pods that are terminating there, and frees their
    /// names if it has. Returns whether the peer was asked.
    pub(super) fn end_peers_pods(
        &self,
        api: &dyn Api,
        peer: &dyn Peer,
        survey: &Survey,
        now: Instant,
    ) -> Result<bool, ApiError> {
        let node = self.config.peer_node();
        let pods = node.map_or_else(Vec::new, |node| self.list_terminating(survey, node));
        let mut known = locked(&self.peer_pods);
        let since = &mut known.terminating_since;
        since.retain(|uid, _| pods.iter().any(|pod| pod.uid() == uid));
        let mut overdue = false;
        for pod in &pods {
            let grace = Duration::from_secs(pod.grace()).min(self.storage.stop_timeout);
            overdue |=
                now >= *since.entry(pod.uid().into()).or_insert(now) + grace + REPORT_TIMEOUT;
        }
        if !overdue {
            known.logged = Printed::default();
        }
        // A question to a peer that is off would hold up the takeover, whose fencing frees the names.
        let may_ask = overdue || !self.keepers.is_drbd_apart.load(Ordering::SeqCst);
        let Some(grace) = pods.iter().map(|pod| pod.grace()).max().filter(|_| may_ask) else {
            return Ok(false);
        };
        let request = Order::EndPods {
            uids: pods.iter().map(|pod| pod.uid().into()).collect(),
            grace,
            overdue,
        };
        match order(peer, &self.config, request) {
            Ok(Response::Taken) => free_names(api, &pods)?,
            Err(error) if overdue && known.logged.is_new(&error.to_string()) => tracing::warn!(
                "the pods that stay Terminating on {} were not ended: {error}; see two-node-ha-runbook(7), \"Pods do not move\"",
                self.peer
            ),
            answer => tracing::debug!(?answer, "the peer has not ended its pods"),
        }
        Ok(true)
    }

    /// Carries [`Order::EndPods`] out. This may outlast the request, which the voter then repeats.
    pub fn end_pods_for_peer(
        &self,
        runner: &dyn Runner,
        uids: &[String],
        grace: u64,
        is_overdue: bool,
    ) -> Result<(), Error> {
        if self.presence() != Presence::Absent {
            return Err(Error::Mounted);
        }
        if !is_overdue && !self.keepers.health().lacks_kubelet {
            return Err(Error::KubeletWorks);
        }
        let uids = Vec::from_iter(uids.iter().map(String::as_str));
        self.end_containers(runner, &uids, grace)
    }

    /// A pod is touched only once the API has it as terminating, so that no kubelet that starts later runs it.
    fn list_terminating<'a>(&self, survey: &'a Survey, node: &Node) -> Vec<&'a ClaimUser> {
        let name = node::find(&survey.nodes, node).map(|object| object.name());
        let mut pods = survey.list_on_storage(&self.storage);
        pods.retain(|pod| Some(pod.node()) == name && pod.waits_for_kubelet());
        pods
    }

    /// Succeeds only if no process of these pods is left, and no kubelet would start one. `grace` is in seconds.
    fn end_containers(&self, runner: &dyn Runner, uids: &[&str], grace: u64) -> Result<(), Error> {
        let mut killed_for = match self.kubelet_killed_for.try_lock() {
            Ok(pods) => pods,
            Err(TryLockError::Poisoned(pods)) => pods.into_inner(),
            Err(TryLockError::WouldBlock) => return Err(Error::Busy),
        };
        if uids.iter().any(|uid| !killed_for.contains(*uid)) {
            // A kubelet that runs without its API server would start the containers again.
            let k8s = &self.config.k8s;
            let unit = k8s.unit(k8s.distribution.name_node_services()[0]);
            tracing::warn!(
                "{unit} has not ended the pods with claims, so the agent kills that service and the containers of those pods"
            );
            runs::end_kubelet(runner, &unit)?;
            *killed_for = uids.iter().map(|uid| (*uid).to_owned()).collect();
        }
        // The other half of Pacemaker's time is for the API.
        let grace = Duration::from_secs(grace).min(self.storage.stop_timeout / 2);
        let proc = self.paths.at(Path::new("/proc"));
        Ok(containers::end_pods(&proc, grace, uids)?)
    }
}

fn free_names(api: &dyn Api, pods: &[&ClaimUser]) -> Result<(), ApiError> {
    for pod in pods {
        match pod.remove(api) {
            Err(error) if !error.is_outdated() => return Err(error),
            _ => tracing::warn!(
                "the pod {} is ended without the kubelet of {}, and its name is free",
                pod.name(),
                pod.node()
            ),
        }
    }
    Ok(())
}
