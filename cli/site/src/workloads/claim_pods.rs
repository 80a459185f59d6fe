//! Ends and starts the pods of a claim whose volume is replaced.

use std::collections::BTreeSet;
use std::time::Duration;

use two_node_ha_host::wait;
use two_node_ha_kube::claim_user::{self, ClaimUser};
use two_node_ha_kube::survey::Survey;
use two_node_ha_kube::{Api, ApiError, claim};
use two_node_ha_planner::claims::Claim;

use super::drain::retried;
use super::followers::{self, Followers};
use crate::waiting::waiting_for;

const PAUSE: Duration = Duration::from_millis(500);

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error("{0} has taken longer than --timeout")]
    Late(&'static str),
    #[error("the claim has its volume, but {0}")]
    Down(#[from] followers::Error),
}

#[derive(Clone, Copy)]
pub struct ClaimPods<'a> {
    pub api: &'a dyn Api,
    /// For each wait.
    pub within: Duration,
}

impl ClaimPods<'_> {
    /// Deletes such pods with their grace, if they have a node, and waits for their end.
    pub fn end(self, is_meant: impl Fn(&ClaimUser) -> bool) -> Result<(), Error> {
        let mut pods = retried(|| claim_user::list(self.api))?;
        pods.retain(|pod| !pod.node().is_empty() && is_meant(pod));
        for pod in pods.iter().filter(|pod| !pod.is_terminating()) {
            retried(|| {
                pod.end(self.api).or_else(|error| {
                    if error.is_outdated() {
                        Ok(())
                    } else {
                        Err(error)
                    }
                })
            })?;
        }
        let uids: BTreeSet<_> = pods.iter().map(ClaimUser::uid).collect();
        self.wait("the end of the pods", || {
            Ok(claim_user::list(self.api)?
                .iter()
                .all(|pod| pod.has_finished() || !uids.contains(pod.uid())))
        })
    }

    /// Waits until the claim is bound, and the successors of these pods are ready.
    pub fn start(self, claim: &Claim, before: Vec<&ClaimUser>) -> Result<(), Error> {
        self.wait("the scheduling of the claim's pods", || {
            claim::touch(self.api, claim)?;
            let now = Survey::read_beside(self.api, Vec::new())?;
            let is_bound = now
                .claims
                .iter()
                .any(|one| one.uid == claim.uid && one.granted.is_some());
            Ok(is_bound
                && !now
                    .list_users([claim])
                    .iter()
                    .any(|pod| pod.waits_for_node()))
        })?;
        Ok(Followers::expect(before).among_users_of(claim).wait(
            self.api,
            wait::deadline(self.within),
            ClaimUser::is_ready,
        )?)
    }

    /// The same for the claim's pods in this survey. Those that are ending count only if there are no others.
    pub fn start_successors(self, claim: &Claim, before: &Survey) -> Result<(), Error> {
        let (ending, others): (Vec<_>, Vec<_>) = before
            .list_users([claim])
            .into_iter()
            .partition(|pod| pod.is_terminating());
        self.start(claim, if others.is_empty() { ending } else { others })
    }

    pub fn wait(
        self,
        what: &'static str,
        is_over: impl Fn() -> Result<bool, ApiError>,
    ) -> Result<(), Error> {
        (self.wait_for(what, || Ok(is_over()?.then_some(())))?).ok_or(Error::Late(what))
    }

    /// `None` if the time is over.
    pub fn wait_for<T>(
        self,
        what: &'static str,
        mut look: impl FnMut() -> Result<Option<T>, ApiError>,
    ) -> Result<Option<T>, ApiError> {
        let _waiting = waiting_for(what);
        wait::until(wait::deadline(self.within), PAUSE, || retried(&mut look))
    }
}
