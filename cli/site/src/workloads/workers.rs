//! The Nodes beside the pair. two-node-ha changes nothing on them, but k8sd counts their versions in a join and in an upgrade.

use two_node_ha_config::Config;
use two_node_ha_host::snap::installed::minor;
use two_node_ha_kube::node::{self, NodeObject};
use two_node_ha_planner::printable::printable;

/// So many minor versions a kubelet may be older than its API server.
const SKEW: u32 = 3;
/// So many workers are named.
const NAMED: usize = 10;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error(
        "the snap lets a node join only while all Nodes have one version. The pair has {pair}, and {workers}. First, on each \
         of those: `snap refresh k8s --revision=N`, with the revision of `snap list k8s` here; or, for one that is gone, \
         `k8s remove-node --force NAME`"
    )]
    Differ { pair: String, workers: String },
    #[error(
        "1.{to} is too far ahead of the workers: {workers}. Go one minor version at a time, with --channel, and refresh the \
         snap on each worker after each"
    )]
    TooOld { to: u32, workers: String },
}

pub struct Workers<'a> {
    config: &'a Config,
    /// The version of this node's kubelet.
    pair: &'a str,
    all: Vec<&'a NodeObject>,
}

impl<'a> Workers<'a> {
    /// There are none if Kubernetes knows neither node by its name.
    pub fn among(nodes: &'a [NodeObject], config: &'a Config) -> Self {
        let pair: Vec<_> = config
            .this_node()
            .into_iter()
            .chain(&config.nodes)
            .filter_map(|one| node::find(nodes, one))
            .collect();
        let is_worker =
            |one: &&NodeObject| !pair.is_empty() && pair.iter().all(|own| own.name() != one.name());
        Self {
            config,
            pair: pair.first().map_or("", |own| own.kubelet_version()),
            all: nodes.iter().filter(is_worker).collect(),
        }
    }

    /// Those whose version is wanted, such as "edge has v1.34.1", if there are any.
    pub fn describe(&self, is_wanted: impl Fn(&str) -> bool) -> Option<String> {
        let all = self
            .all
            .iter()
            .filter(|one| is_wanted(one.kubelet_version()));
        let all: Vec<_> = all
            .map(|one| format!("{} has {}", one.name(), one.kubelet_version()))
            .collect();
        let more = if all.len() > NAMED {
            format!(", and {} more", all.len() - NAMED)
        } else {
            String::new()
        };
        Some(printable(&all.chunks(NAMED).next()?.join(", ")).into_owned() + &more)
    }

    fn has_k8sd(&self) -> bool {
        self.config.k8s.distribution.manager.is_some()
    }

    /// Fails if k8sd would refuse a node of the pair, in the last step of its join.
    pub fn check_join(&self) -> Result<(), Error> {
        match self.describe(|version| self.has_k8sd() && version != self.pair) {
            Some(workers) => Err(Error::Differ {
                pair: printable(self.pair).into(),
                workers,
            }),
            None => Ok(()),
        }
    }

    /// Fails if the pair must not reach that minor version before the workers have followed. k8sd's upgrade to each one
    /// waits for all Nodes.
    pub fn check_refresh(&self, to: u32) -> Result<(), Error> {
        let lead = if self.has_k8sd() { 1 } else { SKEW };
        let behind = self
            .describe(|version| minor(version).is_some_and(|own| own.saturating_add(lead) < to));
        behind.map_or(Ok(()), |workers| Err(Error::TooOld { to, workers }))
    }

    /// What a person has to do once the pair has that version, which `command` installs. A kubelet does not tell the snap's revision.
    pub fn describe_refresh(&self, command: &str, version: &str) -> Option<String> {
        let (snap, workers) = (&self.config.k8s.snap, self.describe(|_| true)?);
        let until = if self.has_k8sd() {
            " Until then k8sd upgrades no feature, and lets no node join."
        } else {
            ""
        };
        Some(format!(
            "The workers are left to you: {workers}. On each that lacks {version}, one at a time: `{command}` \
             and `snap refresh --hold {snap}`.{until}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use two_node_ha_planner::world;

    use super::*;

    fn list(worker: &str) -> Vec<NodeObject> {
        let node = |(name, version)| json!({"metadata": {"name": name}, "status": {"nodeInfo": {"kubeletVersion": version}}});
        serde_json::from_value(json!(
            [("edge", worker), ("haone", "v1.34.3"), ("hatwo", "v1.34.3")].map(node)
        ))
        .unwrap()
    }

    #[test]
    fn k8sd_lets_no_node_join_beside_a_worker_of_another_patch_version() {
        let check = |worker, config| Workers::among(&list(worker), &config).check_join();
        assert_eq!(check("v1.34.3", world::config()), Ok(()));
        assert_eq!(check("v1.34.4", world::microk8s_config()), Ok(()));
        let why = check("v1.34.4\x1b", world::config())
            .unwrap_err()
            .to_string();
        assert!(
            why.contains("has v1.34.3, and edge has v1.34.4") && !why.contains('\x1b'),
            "{why}"
        );
    }

    #[test]
    fn a_refresh_leaves_no_worker_further_behind_than_the_snap_allows_and_names_them() {
        let nodes = list("v1.32.1");
        for (config, furthest) in [(world::config(), 33), (world::microk8s_config(), 35)] {
            let workers = Workers::among(&nodes, &config);
            assert!(
                workers.check_refresh(furthest).is_ok()
                    && workers.check_refresh(furthest + 1).is_err()
            );
            assert!(
                workers
                    .describe_refresh("1.33", "v1.33.0")
                    .unwrap()
                    .contains("you: edge has v1.32.1.")
            );
            assert_eq!(
                Workers::among(&nodes[1..], &config).describe_refresh("1.33", "v1.33.0"),
                None
            );
        }
    }
}
