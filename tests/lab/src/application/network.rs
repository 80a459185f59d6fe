//! The pod network: CoreDNS, and on each machine a pod that asks a Service by name, and the API.

use super::api::{Api, each, is_ready, until};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::http;
use crate::scenario::{COMMAND, SETTLE};
use crate::{net, progress};
use anyhow::{Result, bail, ensure};
use std::time::{Duration, SystemTime};

/// The NodePort that leads to the probe of any machine.
pub const ANY_PROBE: u16 = 30080;
/// The one that leads to a machine's own.
const OWN_PROBE: u16 = 30081;
/// The one of the StatefulSet `db`.
pub const DB: u16 = 30082;

/// So many answers in a row show that no dead endpoint is left: each attempt would choose it by half.
const STEADY: usize = 16;
/// An attempt that is younger may yet fail.
const PATIENCE: Duration = Duration::from_secs(5);

/// What a probe asks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    Service,
    Api,
}

/// A probe's attempts: what it asked, when it began, and whether it was answered.
pub struct Attempts(Vec<(Target, SystemTime, bool)>);

impl Attempts {
    /// Waits until the machine's probe is steadily answered after that moment.
    pub fn wait_until_steady(lab: &Lab, node: Node, after: SystemTime) -> Result<Self> {
        let at = format!("{}:{OWN_PROBE}", node.address()).parse()?;
        let supervisor = lab.status()?.supervisor;
        until(&format!("the probe on {node} to be answered"), || {
            let text = net::inside(supervisor, || {
                http::exchange(at, "GET", "/attempts", "", COMMAND)
            })?;
            let all = Self::parse(&text, SystemTime::now())?;
            for target in [Target::Service, Target::Api] {
                let since = all
                    .find_last_failure(target)
                    .map_or(after, |at| at.max(after));
                let count = all
                    .0
                    .iter()
                    .filter(|one| one.0 == target && one.1 > since)
                    .count();
                ensure!(
                    count >= STEADY,
                    "{target:?} has answered {count} times in a row"
                );
            }
            Ok(all)
        })
    }

    fn parse(text: &str, now: SystemTime) -> Result<Self> {
        let mut all = Vec::new();
        for line in text.lines() {
            let (target, age, is_answered) = match line.split(' ').collect::<Vec<_>>()[..] {
                ["service", age, is_answered] => (Target::Service, age, is_answered),
                ["api", age, is_answered] => (Target::Api, age, is_answered),
                _ => bail!("the probe has said {line:?}"),
            };
            let age = Duration::from_millis(age.parse()?);
            if age >= PATIENCE {
                all.push((target, now - age, is_answered.parse()?));
            }
        }
        Ok(Self(all))
    }

    /// When the last attempt began that got no answer.
    pub fn find_last_failure(&self, target: Target) -> Option<SystemTime> {
        self.0
            .iter()
            .filter(|one| one.0 == target && !one.2)
            .map(|one| one.1)
            .max()
    }
}

/// Installs CoreDNS and the probes, unless they are there, and waits until each node has one of both at work.
pub fn settle(lab: &Lab, voter: Node) -> Result<()> {
    let (api, began) = (Api::of(lab, voter)?, SystemTime::now());
    progress::step("waiting for the pod network", || {
        if api
            .get("/apis/apps/v1/namespaces/lab/daemonsets/probe")
            .is_err()
        {
            lab.write(voter, "/run/network.yaml", include_bytes!("network.yaml"))?;
            let apply = "/snap/bin/k8s kubectl apply --validate=false -f /run/network.yaml";
            until("the manifest", || lab.sh(voter, apply, SETTLE))?;
        }
        until("CoreDNS on each node", || {
            let pods =
                api.get("/api/v1/namespaces/kube-system/pods?labelSelector=k8s-app%3Dcoredns")?;
            let mut on: Vec<_> = each(&pods["items"])
                .map(|pod| (pod["spec"]["nodeName"].as_str(), is_ready(pod)))
                .collect();
            on.sort_unstable();
            // k8sd looks only when a Node changes, and may have seen the returning one before it took pods.
            if matches!(on[..], [one, other] if one == other && one.1) {
                let name = pods["items"][0]["metadata"]["name"]
                    .as_str()
                    .unwrap_or_default();
                api.delete(&format!("/api/v1/namespaces/kube-system/pods/{name}"))?;
            }
            ensure!(
                on == NODES.map(|node| (Some(node.name()), true)),
                "it is on {on:?}"
            );
            Ok(())
        })?;
        NODES
            .into_iter()
            .try_for_each(|node| Attempts::wait_until_steady(lab, node, began).map(drop))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_counts_from_its_beginning_and_an_answer_only_once_its_neighbours_have_ended() {
        let now = SystemTime::now();
        let all = Attempts::parse(
            "api 9000 false\nservice 8000 true\napi 9500 false\napi 100 true\n",
            now,
        )
        .unwrap();
        assert_eq!(
            all.find_last_failure(Target::Api),
            Some(now - Duration::from_secs(9))
        );
        assert_eq!(
            (all.find_last_failure(Target::Service), all.0.len()),
            (None, 3)
        );
        assert!(Attempts::parse("haone", now).is_err());
    }
}
