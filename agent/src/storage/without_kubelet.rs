//! Ends the pods with claims on a node that gives the storage up or has lost it, and whose kubelet cannot do that.
//!
//! Such a pod would stay Terminating, and a StatefulSet would never replace it. This node's own word that its containers are dead
//! frees its name (I13), so nobody has to be fenced.

use std::path::Path;
use std::time::Duration;

use two_node_ha_command::{Runner, System};
use two_node_ha_host::release::containers;
use two_node_ha_host::snap::runs;
use two_node_ha_kube::survey::Survey;
use two_node_ha_kube::{Api, ApiError, node};

use super::placement::{Presence, place};
use super::{Report, StorageState, locked};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error("ending the kubelet: {0}")]
    Kubelet(#[from] runs::Error),
    #[error(transparent)]
    Containers(#[from] containers::Error),
}

impl StorageState {
    /// This node's API server may be what has failed, so the peer's is asked.
    pub(super) fn end_pods_without_kubelet(&self, is_voter: bool) -> Result<Report, String> {
        let peer = self.config.peer_node().ok_or("this host is neither node")?;
        let turn = self.take_turn_without_kubelet(
            &self.api()?.on(peer.address)?,
            &System::new(),
            is_voter,
        );
        Ok(Report {
            is_waiting: turn.map_err(|error| error.to_string())?,
            ..Report::default()
        })
    }

    /// Returns whether another turn is needed. A pod is touched only once the API has it as terminating, so that no kubelet
    /// that starts later runs it. The voter, old or new, deletes the pods.
    pub(super) fn take_turn_without_kubelet(
        &self,
        api: &dyn Api,
        runner: &dyn Runner,
        is_voter: bool,
    ) -> Result<bool, Error> {
        let (survey, ending) = match is_voter {
            true => place(api, &self.node, &self.storage, Presence::Leaving)
                .map(|placed| (placed.survey, placed.ending))?,
            false => (Survey::read(api)?, Vec::new()),
        };
        let own = node::find(&survey.nodes, &self.node).map(|own| own.name());
        let mut pods = survey.list_on_storage(&self.storage);
        pods.retain(|pod| Some(pod.node()) == own && pod.is_terminating());
        // A finalizer keeps a pod beyond its removal, and the kubelet is not killed for that again.
        let mut ended = locked(&self.ended_pods);
        ended.retain(|uid| pods.iter().any(|pod| pod.uid() == uid));
        let new = pods.iter().filter(|pod| !ended.contains(pod.uid()));
        if let Some(grace) = new.map(|pod| pod.grace()).max() {
            // One that runs without its API server would start the containers again.
            let k8s = &self.config.k8s;
            runs::end_kubelet(runner, &k8s.unit(k8s.distribution.name_node_services()[0]))?;
            // The other half of Pacemaker's time is for the API.
            let grace = Duration::from_secs(grace).min(self.storage.stop_timeout / 2);
            let uids = Vec::from_iter(pods.iter().map(|pod| pod.uid()));
            containers::end_pods(&self.paths.at(Path::new("/proc")), grace, &uids)?;
            ended.extend(uids.into_iter().map(String::from));
        }
        for pod in pods {
            pod.remove(api).or_else(|error| {
                if error.is_outdated() {
                    Ok(())
                } else {
                    Err(error)
                }
            })?;
            tracing::warn!(
                "the pod {} is ended without its kubelet, and its name is free",
                pod.name()
            );
        }
        Ok(!ending.is_empty())
    }
}
