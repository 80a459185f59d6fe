//! The pods with claims, which planned work restarts: whether they could run on the other node, and whether they do.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use two_node_ha_config::{Node, Storage};
use two_node_ha_host::wait::{self, Lasting};
use two_node_ha_kube::Api;
use two_node_ha_kube::claim_user::{self, ClaimUser};
use two_node_ha_kube::fit::Obstacle;
use two_node_ha_kube::survey::Survey;
use two_node_ha_planner::claims::Claim;

use super::drain::retried;
use super::images::{Images, Missing};
use crate::Site;
use crate::waiting::waiting_for;

const PAUSE: Duration = Duration::from_secs(2);
/// How long a node whose kubelet has just started may take until it is ready.
pub const STARTING: Duration = Duration::from_secs(60);

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("the pods with claims could not run on {0}: {1}. {advice}", advice = .1.advise(.0))]
    Unfit(String, Obstacle),
    #[error("pods with claims do NOT run: {0}. `kubectl describe pod` says more")]
    Down(String),
    #[error(transparent)]
    Image(#[from] Missing),
}

impl From<Error> for crate::failure::Failure {
    fn from(error: Error) -> Self {
        Self::of(error)
    }
}

#[derive(Debug, Default)]
pub struct Followers {
    /// The names of the pods that are expected back, by the uid of their controller.
    expected: BTreeMap<String, Vec<String>>,
    /// The pods from before, which are no successors. One may still be called ready though its node is off.
    old: BTreeSet<String>,
    /// The claim that a successor has, if other pods of its controller run on.
    claim: Option<String>,
    images: Images,
}

impl Followers {
    /// A Job's pod may end instead, and is not expected.
    pub fn expect<'a>(pods: impl IntoIterator<Item = &'a ClaimUser>) -> Self {
        let mut all = Self::default();
        for pod in pods {
            if let Some((_, uid)) = pod.replaced_by().filter(|(kind, _)| *kind != "Job") {
                all.expected.entry(uid.into()).or_default().push(pod.name());
            }
        }
        all
    }

    /// For pods that are gone: their names, by the uid of their controller.
    pub fn expect_named(expected: BTreeMap<String, Vec<String>>) -> Self {
        Self {
            expected,
            ..Self::default()
        }
    }

    /// Those that are ready now. Fails if they could not run on `target`. A move may be the cure for an API that does not
    /// answer, so that is only a warning.
    pub fn check(site: &Site, target: &Node) -> Result<Self, Error> {
        let Some(storage) = &site.config.storage else {
            return Ok(Self::default());
        };
        let read = site
            .kube()
            .and_then(|api| Self::read(&*api, storage, target, STARTING));
        let followers = read.unwrap_or_else(|why| Ok(Self::warn_of_unknown(&why)))?;
        followers.images.wait_until_on(site, target)?;
        Ok(followers)
    }

    /// For a move to this node that its agent has weighed already: waits only for the images of the pods that can follow.
    pub fn check_images(site: &Site, target: &Node) -> Result<Self, Error> {
        let survey = site
            .kube()
            .and_then(|api| Ok(retried(|| Survey::read(&*api))?));
        let (survey, storage) = match (survey, &site.config.storage) {
            (Ok(survey), Some(storage)) => (survey, storage),
            (Ok(_), None) => return Ok(Self::default()),
            (Err(why), _) => return Ok(Self::warn_of_unknown(&why)),
        };
        let mut pods = survey.list_on_storage(storage);
        let there = survey.prepare_target(target, None);
        pods.retain(|pod| there.find_obstacle(&[pod]).is_none());
        Images::of(pods).wait_until_on(site, target)?;
        Ok(Self::default())
    }

    /// Those that an earlier move has left on the former voter.
    pub fn find_left_on(site: &Site, former: &Node) -> Self {
        let Some(storage) = &site.config.storage else {
            return Self::default();
        };
        let read = site
            .kube()
            .and_then(|api| Self::read_left(&*api, storage, former));
        let (left, down) = read.unwrap_or_else(|why| (Self::warn_of_unknown(&why), Vec::new()));
        // Nothing tells whether these ran before that move, so they are not waited for.
        if !down.is_empty() {
            errln!("warning: {}", Error::Down(down.join(", ")));
        }
        left
    }

    fn warn_of_unknown(why: &str) -> Self {
        errln!(
            "warning: it is NOT KNOWN whether the pods with claims follow: {why}. Afterwards: `kubectl get pods -A`"
        );
        Self::default()
    }

    /// Also returns the other pods with claims that do not run, each with its reason.
    fn read_left(
        api: &dyn Api,
        storage: &Storage,
        former: &Node,
    ) -> Result<(Self, Vec<String>), String> {
        let survey = Survey::read(api)?;
        let mut pods = survey.list_on_storage(storage);
        let former = two_node_ha_kube::node::find(&survey.nodes, former);
        pods.retain(|pod| former.is_some_and(|node| node.name() == pod.node()));
        let old: BTreeSet<String> = pods.iter().map(|pod| pod.uid().into()).collect();
        // A StatefulSet's pod that has followed is no successor of one that has not.
        let sets: BTreeSet<_> = pods
            .iter()
            .filter_map(|pod| pod.replaced_by())
            .filter(|(kind, _)| *kind == "StatefulSet")
            .collect();
        pods.extend(survey.pods.iter().filter(|pod| {
            !old.contains(pod.uid()) && pod.replaced_by().is_some_and(|set| sets.contains(&set))
        }));
        let mut down = survey.list_unready_on_storage(storage);
        down.retain(|pod| !old.contains(pod.uid()));
        let left = Self {
            old,
            ..Self::expect(pods)
        };
        Ok((left, down.into_iter().map(ClaimUser::explain).collect()))
    }

    fn read(
        api: &dyn Api,
        storage: &Storage,
        target: &Node,
        patience: Duration,
    ) -> Result<Result<Self, Error>, String> {
        let (deadline, _waiting) = (
            wait::deadline(patience),
            waiting_for(format!("{} to take pods", target.name)),
        );
        loop {
            let survey = retried(|| Survey::read(api))?;
            let pods = survey.list_on_storage(storage);
            match survey.find_obstacle(&pods, target, None) {
                Some(why) if why.may_pass() && !wait::left(deadline).is_zero() => {
                    std::thread::sleep(PAUSE)
                }
                Some(why) => return Ok(Err(Error::Unfit(target.name.clone(), why))),
                None => {
                    for pod in pods
                        .iter()
                        .filter(|pod| pod.replaced_by().is_none() && pod.is_ready())
                    {
                        errln!(
                            "warning: the pod {} has a claim, and no controller moves it to {}",
                            pod.name(),
                            target.name
                        );
                    }
                    let old = survey
                        .pods
                        .iter()
                        .filter(|pod| !pod.node().is_empty())
                        .map(|pod| pod.uid().into())
                        .collect();
                    return Ok(Ok(Self {
                        old,
                        images: Images::of(pods.iter().copied()),
                        ..Self::expect(pods.into_iter().filter(|pod| pod.is_ready()))
                    }));
                }
            }
        }
    }

    pub fn among_users_of(self, claim: &Claim) -> Self {
        Self {
            claim: Some(claim.full_name()),
            ..self
        }
    }

    pub fn is_empty(&self) -> bool {
        self.expected.is_empty()
    }

    pub fn wait_until_scheduled(
        &self,
        site: &Site,
        deadline: Option<Instant>,
    ) -> Result<(), Error> {
        if self.is_empty() {
            return Ok(());
        }
        self.wait(&*site.kube().map_err(Error::Down)?, deadline, |pod| {
            !pod.node().is_empty()
        })
    }

    /// Waits until each has a successor that is ready.
    pub fn wait_until_running(&self, site: &Site, deadline: Option<Instant>) -> Result<(), Error> {
        if !self.is_empty() {
            self.wait(
                &*site.kube().map_err(Error::Down)?,
                deadline,
                ClaimUser::is_ready,
            )?;
            outln!("the pods with claims run");
        }
        Ok(())
    }

    /// Waits until each has such a successor.
    pub fn wait(
        &self,
        api: &dyn Api,
        deadline: Option<Instant>,
        is_there: fn(&ClaimUser) -> bool,
    ) -> Result<(), Error> {
        let (mut lasting, mut words, _waiting) = (
            Lasting::default(),
            String::new(),
            waiting_for("the pods with claims"),
        );
        let arrived = wait::until(deadline, PAUSE, || {
            words = claim_user::list(api).map_or_else(
                |why| why.to_string(),
                |pods| self.list_missing(&pods, is_there).join(", "),
            );
            if !words.is_empty() && lasting.is_due(&words, false, Instant::now()) {
                outln!("  not yet: {words}");
            }
            Ok::<_, Error>(words.is_empty().then_some(()))
        })?;
        arrived.ok_or(Error::Down(words))
    }

    fn list_missing(&self, pods: &[ClaimUser], is_there: fn(&ClaimUser) -> bool) -> Vec<String> {
        let mut new = BTreeMap::<_, Vec<_>>::new();
        let has_claim = |pod: &ClaimUser| {
            self.claim
                .as_ref()
                .is_none_or(|claim| pod.list_claims().any(|own| own == *claim))
        };
        for pod in pods
            .iter()
            .filter(|pod| !self.old.contains(pod.uid()) && has_claim(pod))
        {
            new.entry(pod.replaced_by().map(|(_, uid)| uid))
                .or_default()
                .push(pod);
        }
        let mut missing = Vec::new();
        for (controller, names) in &self.expected {
            let own = new.remove(&Some(controller)).unwrap_or_default();
            let (there, late): (Vec<_>, Vec<_>) = own.into_iter().partition(|pod| is_there(pod));
            if let Some(name) = names.get(there.len()) {
                missing.push(
                    late.first()
                        .map_or_else(|| format!("{name} (not replaced)"), |pod| pod.explain()),
                );
            }
        }
        missing
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use two_node_ha_kube::scripted::{ScriptedApi, node, pod};
    use two_node_ha_planner::world;

    use super::*;

    fn cluster<'a>() -> ScriptedApi<'a> {
        let mut api = ScriptedApi {
            nodes: vec![node("haone"), node("hatwo")],
            ..ScriptedApi::default()
        };
        for (name, kind) in [("db", "StatefulSet"), ("dump", "Job")] {
            api.add_with_volume(
                pod(name, "haone", kind),
                json!({"hostPath": {"path": "/mnt/drbd1/claims/one/data"}}),
            );
        }
        api
    }

    fn read(api: &dyn Api) -> Result<Followers, Error> {
        Followers::read(
            api,
            &world::storage().unwrap(),
            &world::config().nodes[1],
            Duration::ZERO,
        )
        .unwrap()
    }

    #[test]
    fn a_node_that_takes_no_pods_is_refused_unless_none_has_a_claim() {
        let mut api = cluster();
        api.nodes[1]["spec"]["unschedulable"] = true.into();
        assert!(
            read(&api)
                .unwrap_err()
                .to_string()
                .ends_with("hatwo: it is cordoned. `kubectl uncordon hatwo`")
        );
        api.nodes[1]["status"]["conditions"] = json!([]);
        assert!(matches!(
            read(&api),
            Err(Error::Unfit(_, Obstacle::NotReady))
        ));
        api.pods.clear();
        assert!(read(&api).unwrap().is_empty());
    }

    #[test]
    fn a_repeated_move_waits_for_a_pod_that_has_not_ended_on_the_former_voter() {
        let mut api = cluster();
        api.pods[0]["metadata"]["deletionGracePeriodSeconds"] = 30.into();
        let mut sibling = pod("db", "hatwo", "StatefulSet");
        sibling["metadata"]["uid"] = "another".into();
        api.pods.push(sibling);
        let [left, none] = world::config().nodes.map(|former| {
            Followers::read_left(&api, &world::storage().unwrap(), &former)
                .unwrap()
                .0
        });
        assert!(none.is_empty());
        let has_followed = |api: &dyn Api| {
            left.wait(api, Some(Instant::now()), ClaimUser::is_ready)
                .is_ok()
        };
        assert!(!has_followed(&api));
        api.pods[0] = pod("db", "hatwo", "StatefulSet");
        assert!(has_followed(&api));
    }

    #[test]
    fn a_repeated_move_names_a_successor_that_has_no_node() {
        let (mut api, storage) = (cluster(), world::storage().unwrap());
        let list_down = |api: &dyn Api| {
            Followers::read_left(api, &storage, &world::config().nodes[1])
                .unwrap()
                .1
        };
        assert!(list_down(&api).is_empty());
        api.pods[0]["spec"]["nodeName"] = "".into();
        api.pods[0]["status"]["conditions"] =
            json!([{"type": "PodScheduled", "status": "False", "message": "no free port"}]);
        assert_eq!(list_down(&api), ["shop/db (no free port)"]);
    }

    #[test]
    fn only_a_new_pod_that_is_ready_ends_the_wait() {
        let mut api = cluster();
        let followers = read(&api).unwrap();
        let wait = |api: &dyn Api| {
            followers
                .wait(api, Some(Instant::now()), ClaimUser::is_ready)
                .map_err(|why| why.to_string())
        };
        assert!(wait(&api).unwrap_err().contains("shop/db (not replaced)"));
        api.pods = vec![pod("db", "hatwo", "StatefulSet")];
        assert_eq!(wait(&api), Ok(()));
        api.pods[0]["status"]["conditions"] =
            json!([{"type": "PodScheduled", "status": "False", "message": "no free port"}]);
        assert!(wait(&api).unwrap_err().contains("shop/db (no free port)"));
    }
}
