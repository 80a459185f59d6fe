//! Planned work waits until a node has the images of the pods that are to move there, and refuses if it does not get them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use two_node_ha_config::Node;
use two_node_ha_host::containerd::Containerd;
use two_node_ha_host::wait::Lasting;
use two_node_ha_kube::claim_user::ClaimUser;
use two_node_ha_kube::survey::Survey;
use two_node_ha_planner::condition::Condition;
use two_node_ha_planner::images::{Digest, IMAGE_MISSING, IMAGE_TRANSFER, Name, is_kept_as_newer};

use crate::Site;
use crate::waiting::waiting_for;

const PAUSE: Duration = Duration::from_secs(2);
/// How long the agents may take to begin a transfer. A new voter looks at its pods only after 45 s.
const NOTICING: Duration = Duration::from_secs(60);
/// How long a transfer is waited for. It is a part of the command's own time limit.
const COPYING: Duration = Duration::from_secs(150);
const ANSWER: Duration = Duration::from_secs(30);

type Digests = BTreeMap<Name, Digest>;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("pods could not start on {node} without a registry: {why}. {remedy}")]
pub struct Missing {
    node: String,
    why: String,
    remedy: String,
}

impl Missing {
    fn from_condition(condition: &Condition, node: &str) -> Self {
        Self {
            node: node.into(),
            why: condition.what.clone(),
            remedy: condition.advice(),
        }
    }
}

/// Before a drain: waits until the other node has the images of this node's pods with claims, of any storage class. With
/// `is_leaving` those of all its pods that move, because the node is about to leave Kubernetes.
pub fn wait_before_drain(site: &Site, node: &Node, is_leaving: bool) -> Result<(), Missing> {
    let other = if node.name == site.me.name {
        &site.peer
    } else {
        &site.me
    };
    // The drain reports an API that does not answer.
    let Ok(survey) = site
        .kube()
        .and_then(|api| Ok(Survey::read_with_pods(&*api)?))
    else {
        return Ok(());
    };
    Images::of_drained(&survey, node, other, is_leaving).wait_until_on(site, other)
}

/// The images of some pods, each with one of those pods, and whether that runs.
#[derive(Debug, Default)]
pub struct Images(BTreeMap<Name, (bool, String)>);

/// The two nodes, as far as the wait asks them.
trait Nodes {
    fn read_digests(&self, of_target: bool, names: &[Name]) -> Result<Digests, String>;
    fn read_conditions(&self) -> Vec<Condition>;
    /// Returns the time since the wait began.
    fn sleep(&self) -> Duration;
}

struct Pair<'a> {
    site: &'a Site,
    is_target_here: bool,
    began: Instant,
}

impl Nodes for Pair<'_> {
    fn read_digests(&self, of_target: bool, names: &[Name]) -> Result<Digests, String> {
        let Site {
            runner,
            config,
            paths,
            ..
        } = self.site;
        match of_target == self.is_target_here {
            true => Containerd::find(runner, config, paths)
                .and_then(|containerd| containerd.find_digests(names))
                .map_err(|error| error.to_string()),
            false => self
                .site
                .peer_agent()
                .find_digests(names, ANSWER)
                .map_err(|error| error.to_string()),
        }
    }

    fn read_conditions(&self) -> Vec<Condition> {
        match self.is_target_here {
            true => self
                .site
                .agent()
                .status()
                .map(|status| status.conditions)
                .unwrap_or_default(),
            false => self
                .site
                .peer_agent()
                .status(ANSWER)
                .map(|status| status.conditions)
                .unwrap_or_default(),
        }
    }

    fn sleep(&self) -> Duration {
        std::thread::sleep(PAUSE);
        self.began.elapsed()
    }
}

impl Images {
    pub fn of<'a>(pods: impl IntoIterator<Item = &'a ClaimUser>) -> Self {
        let mut all = BTreeMap::new();
        for pod in pods.into_iter().filter(|pod| pod.replaced_by().is_some()) {
            for name in pod.list_images() {
                let own = (pod.is_running(), pod.name());
                let known = all.entry(name).or_insert_with(|| own.clone());
                *known = own.max(known.clone());
            }
        }
        Self(all)
    }

    fn of_drained(survey: &Survey, from: &Node, to: &Node, is_leaving: bool) -> Self {
        let movable = survey.list_movable(from, to).into_iter();
        Self::of(movable.filter(|pod| is_leaving || pod.list_claims().next().is_some()))
    }

    /// Asks both nodes' containerd itself, since an agent learns of a change only after some seconds.
    pub fn wait_until_on(&self, site: &Site, target: &Node) -> Result<(), Missing> {
        if self.0.is_empty() || !site.config.workloads.keep_images {
            return Ok(());
        }
        let _waiting = waiting_for(format!(
            "{} to have the images of the pods that move",
            target.name
        ));
        self.wait(
            &Pair {
                site,
                is_target_here: target.name == site.me.name,
                began: Instant::now(),
            },
            &target.name,
        )
    }

    fn wait(&self, nodes: &dyn Nodes, target: &str) -> Result<(), Missing> {
        let (names, mut lasting) = (Vec::from_iter(self.0.keys().cloned()), Lasting::default());
        let (mut waited, mut copied_at) = (Duration::ZERO, Duration::ZERO);
        loop {
            let there = match nodes.read_digests(true, &names) {
                Ok(there) => there,
                Err(why) => {
                    errln!(
                        "warning: it is NOT KNOWN whether {target} has the images of the pods that move: {why}"
                    );
                    return Ok(());
                }
            };
            // A move may be the cure for a voter whose containerd does not answer.
            let here = nodes.read_digests(false, &names).unwrap_or_default();
            let differing =
                Vec::from_iter(
                    self.0
                        .iter()
                        .filter(|(name, (runs, _))| match here.get(name) {
                            Some(digest) => there.get(name) != Some(digest),
                            None => *runs && !there.contains_key(name),
                        }),
                );
            if differing.is_empty() {
                return Ok(());
            }
            let conditions = nodes.read_conditions();
            let missing = differing.iter().find(|(name, _)| {
                !(there.contains_key(name) && is_kept_as_newer(name, &conditions))
            });
            let Some((name, (_, pod))) = missing else {
                for (name, (_, pod)) in differing {
                    outln!(
                        "  the pod {pod} will start with the image that {target} has as {name}, which is another one"
                    );
                }
                return Ok(());
            };
            let find = |kind| conditions.iter().find(|one| one.is(kind));
            let words = format!("it lacks the image of the pod {pod}: {name}");
            if let Some(transfer) = find(IMAGE_TRANSFER) {
                copied_at = waited;
                if waited >= COPYING {
                    let remedy =
                        "Run the command again once `two-node-ha status` no longer says so".into();
                    return Err(Missing {
                        node: target.into(),
                        why: transfer.what.clone(),
                        remedy,
                    });
                }
            } else if waited >= copied_at + NOTICING {
                return Err(find(IMAGE_MISSING).map_or_else(
                    || Missing {
                        node: target.into(),
                        why: words,
                        remedy: "`two-node-ha plan` there says why it is not copied".into(),
                    },
                    |one| Missing::from_condition(one, target),
                ));
            }
            if lasting.is_due(&words, false, Instant::now()) {
                outln!("  waiting for {target}: {words}");
            }
            waited = nodes.sleep();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use two_node_ha_kube::scripted::{ScriptedApi, node, pod};

    use super::*;

    /// The digit of the image's digest on each node, and from when the target has the voter's.
    struct Fake {
        voter: Result<Option<char>, ()>,
        target: Option<char>,
        arrives: u64,
        condition: Option<Condition>,
        now: Cell<u64>,
    }

    impl Nodes for Fake {
        fn read_digests(&self, of_target: bool, names: &[Name]) -> Result<Digests, String> {
            let digit = match of_target && self.now.get() < self.arrives {
                true => self.target,
                false => self.voter.map_err(|()| "containerd is down")?,
            };
            let digest = |digit| {
                format!("sha256:{}", String::from_iter([digit; 64]))
                    .try_into()
                    .unwrap()
            };
            Ok(digit
                .map(|digit| (names[0].clone(), digest(digit)))
                .into_iter()
                .collect())
        }

        fn read_conditions(&self) -> Vec<Condition> {
            Vec::from_iter(self.condition.clone())
        }

        fn sleep(&self) -> Duration {
            self.now.set(self.now.get() + 10);
            Duration::from_secs(self.now.get())
        }
    }

    /// The seconds of the wait, and the refusal.
    fn wait(
        voter: Result<Option<char>, ()>,
        target: Option<char>,
        runs: bool,
        arrives: u64,
        condition: Option<Condition>,
    ) -> (u64, String) {
        let images =
            Images([("shop".to_owned().try_into().unwrap(), (runs, "a/db".into()))].into());
        let nodes = Fake {
            voter,
            target,
            arrives,
            condition,
            now: Cell::new(0),
        };
        let refusal = images.wait(&nodes, "hatwo").err();
        (
            nodes.now.get(),
            refusal.map(|why| why.to_string()).unwrap_or_default(),
        )
    }

    #[test]
    fn only_an_image_with_the_voters_digest_ends_the_wait() {
        for (voter, target, runs, passes) in [
            (Ok(Some('a')), Some('a'), true, true),
            (Ok(Some('a')), Some('b'), true, false),
            (Ok(Some('a')), None, false, false),
            (Ok(None), None, true, false),
            (Ok(None), None, false, true),
            (Err(()), Some('b'), true, true),
            (Err(()), None, true, false),
        ] {
            let (_, refusal) = wait(voter, target, runs, u64::MAX, None);
            assert_eq!(
                refusal.is_empty(),
                passes,
                "{voter:?} {target:?} {runs}: {refusal}"
            );
        }
    }

    #[test]
    fn a_tag_that_the_target_keeps_as_newer_ends_the_wait() {
        for (kept, target, passes) in [
            ("docker.io/library/shop:latest", Some('b'), true),
            ("docker.io/library/shop:latest", None, false),
            ("docker.io/library/web:latest", Some('b'), false),
        ] {
            let warning = two_node_ha_planner::images::warn_of_newer(&[kept], "haone");
            let (_, refusal) = wait(Ok(Some('a')), target, true, u64::MAX, Some(warning));
            assert_eq!(refusal.is_empty(), passes, "{kept} {target:?}");
        }
    }

    #[test]
    fn a_transfer_is_waited_for_and_a_refusal_has_the_agents_reason() {
        let play = |arrives, condition| wait(Ok(Some('a')), None, true, arrives, Some(condition));
        let copying = || IMAGE_TRANSFER.raise("it is copying");
        assert_eq!(play(100, copying()), (100, String::new()));
        assert!(
            matches!(play(999, copying()), (150, why) if why.contains("Run the command again"))
        );
        let stuck = IMAGE_MISSING.raise("no room").with_remedy("make room");
        assert!(matches!(play(999, stuck), (60, why) if why.contains("no room. make room")));
    }

    #[test]
    fn a_drain_needs_the_images_of_pods_with_claims_and_a_removal_those_of_all() {
        let with_image = |name: &str| {
            let mut pod = pod(name, "haone", "ReplicaSet");
            pod["spec"]["containers"] = serde_json::json!([{"image": name}]);
            pod
        };
        let mut api = ScriptedApi {
            nodes: vec![node("haone"), node("hatwo")],
            pods: vec![with_image("web")],
            ..ScriptedApi::default()
        };
        api.add_with_volume(with_image("db"), serde_json::json!({"nfs": {}}));
        let (survey, [one, two]) = (
            Survey::read_with_pods(&api).unwrap(),
            two_node_ha_planner::world::config().nodes,
        );
        let count =
            |from, to, is_leaving| Images::of_drained(&survey, from, to, is_leaving).0.len();
        assert_eq!(
            [
                count(&one, &two, false),
                count(&one, &two, true),
                count(&two, &one, true)
            ],
            [1, 2, 0]
        );
    }
}
