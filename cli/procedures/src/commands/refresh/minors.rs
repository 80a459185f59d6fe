//! The way to a channel through each minor version of Kubernetes, none of which may be skipped.

use two_node_ha_config::Distribution;
use two_node_ha_host::snap::installed::{Installed, Offered, minor};

use super::plan::{self, On, RefreshStep};
use crate::snap_file::SnapFile;

/// What a minor version needs beside the refresh, by the upgrade notes of the k8s snap.
const NEEDS: [(u32, &str); 3] = [
    (
        33,
        "with IPv4 and IPv6, --node-ip in /var/snap/k8s/common/args/kubelet has to name both addresses first, on both \
         nodes; otherwise Cilium does not start",
    ),
    (
        35,
        "containerd becomes version 2: check your own configuration of it, if you have one",
    ),
    (
        36,
        "Cilium, MetalLB and the Gateway API are upgraded; kube-proxy stays, unless you turn it off. Each start \
         of k8sd now restarts Cilium, so after a change of the voter k8sd waits for the pods",
    ),
];

/// The refresh of both nodes from one channel, or from a file of that name.
#[derive(Debug, PartialEq, Eq)]
pub struct Stage {
    pub channel: String,
    offered: Option<Offered>,
    /// The minor version, if neither node has it before.
    pub begins: Option<u32>,
    pub steps: Vec<RefreshStep>,
}

/// All stages up to `channel`. `info` is the output of `snap info`. If one stage is not allowed, none is.
pub fn stages(
    distribution: &Distribution,
    voter: On<'_>,
    spare: On<'_>,
    channel: &str,
    info: &str,
) -> Result<Vec<Stage>, String> {
    let to = plan::target(distribution, channel, Offered::of(info, channel).as_ref())?;
    let mut nodes = [voter, spare].map(|(name, snap)| (name, snap.clone()));
    let oldest = nodes
        .iter()
        .map(|(_, snap)| minor(&snap.version).unwrap_or(to))
        .min();
    let between = (oldest.unwrap_or(to) + 1..to).map(|minor| distribution.channel(minor));
    let mut stages = Vec::new();
    for channel in between.chain([channel.to_owned()]) {
        let offered = Offered::of(info, &channel);
        let to = plan::target(distribution, &channel, offered.as_ref())?;
        let [voter, spare] = nodes.each_ref().map(|(name, snap)| (*name, snap));
        let steps = plan::steps(distribution, voter, spare, &channel, offered.as_ref())?;
        let is_new = nodes
            .iter()
            .all(|(_, snap)| minor(&snap.version) < Some(to));
        if steps
            .iter()
            .any(|step| matches!(step, RefreshStep::Move(_)))
        {
            nodes.reverse();
        }
        for (_, snap) in &mut nodes {
            *snap = Installed {
                version: format!("v1.{to}"),
                revision: String::new(),
                channel: channel.clone(),
            };
        }
        stages.push(Stage {
            channel,
            offered,
            begins: is_new.then_some(to),
            steps,
        });
    }
    Ok(stages)
}

/// The only stage of a refresh from a file.
pub fn plan_file(
    distribution: &Distribution,
    voter: On<'_>,
    spare: On<'_>,
    file: &SnapFile,
) -> Result<Stage, String> {
    let to = plan::check_file(distribution, &[voter, spare], &file.offered)?;
    let is_new = [voter, spare]
        .iter()
        .all(|(_, snap)| minor(&snap.version) < Some(to));
    Ok(Stage {
        channel: file.snap.clone(),
        offered: Some(file.offered.clone()),
        begins: is_new.then_some(to),
        steps: plan::order_steps(voter, spare, |snap| snap.revision != file.offered.revision),
    })
}

/// The plan for a person.
pub fn describe(distribution: &Distribution, stages: &[Stage]) -> String {
    let (mut text, mut number) = (String::new(), 0);
    for stage in stages {
        let offers = stage.offered.as_ref().map_or_else(
            || "what it has now".to_owned(),
            |offered| format!("{} ({})", offered.version, offered.revision),
        );
        text += &format!("{} offers {offers}\n", stage.channel);
        for (minor, needs) in NEEDS
            .iter()
            .filter(|(minor, _)| stage.begins == Some(*minor) && distribution.manager.is_some())
        {
            text += &format!("note on 1.{minor}: {needs}\n");
        }
        for step in &stage.steps {
            number += 1;
            text += &format!("{number}. {}\n", step.words());
        }
    }
    if stages.iter().any(|stage| stage.begins.is_some()) {
        text += "Kubernetes cannot go back to an older minor version, and a new one may remove APIs that your manifests \
                 use. Before you go on: two-node-ha backup\n";
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn way([voter, spare]: [u32; 2], to: u32) -> Result<Vec<Stage>, String> {
        let distribution = Distribution::K8S_DQLITE;
        let [voter, spare] = [voter, spare].map(|minor| Installed {
            version: format!("v1.{minor}.1"),
            revision: minor.to_string(),
            channel: distribution.channel(minor),
        });
        let offer = |minor| {
            format!(
                "{}: v1.{minor}.1 2026-08-01 ({minor})\n",
                distribution.channel(minor)
            )
        };
        let info: String = (31..=36).map(offer).collect();
        stages(
            distribution,
            ("haone", &voter),
            ("hatwo", &spare),
            &distribution.channel(to),
            &info,
        )
    }

    #[test]
    fn each_minor_version_is_a_stage_that_begins_with_the_spare_of_its_time() {
        let all = way([32, 32], 35).unwrap();
        let first = |stage: &Stage| (stage.begins, stage.steps[0].clone());
        let wanted = [(33, "hatwo"), (34, "haone"), (35, "hatwo")];
        let wanted = wanted.map(|(minor, node)| (Some(minor), RefreshStep::Refresh(node.into())));
        assert_eq!(all.iter().map(first).collect::<Vec<_>>(), wanted);
        let text = describe(Distribution::K8S_ETCD, &all);
        for words in [
            "note on 1.33: with IPv4",
            "note on 1.35: containerd",
            "9. refresh",
            "two-node-ha backup",
        ] {
            assert!(text.contains(words), "{text}");
        }
    }

    #[test]
    fn microk8s_goes_through_its_own_channels_up_to_1_36_without_the_notes_of_the_k8s_snap() {
        let microk8s = Distribution::MICROK8S;
        let snap = Installed {
            version: "v1.34.1".into(),
            revision: "1".into(),
            channel: "1.34/stable".into(),
        };
        let to = |channel| stages(microk8s, ("haone", &snap), ("hatwo", &snap), channel, "");
        let text = describe(microk8s, &to("1.36/stable").unwrap());
        assert!(
            text.starts_with("1.35/stable offers") && !text.contains("note on"),
            "{text}"
        );
        assert!(
            to("1.37/stable")
                .unwrap_err()
                .ends_with("--channel 1.36/stable")
        );
    }

    #[test]
    fn an_interrupted_way_first_brings_both_nodes_to_one_version() {
        let all = way([32, 33], 34).unwrap();
        assert_eq!((all[0].begins, all[0].steps.len()), (None, 2));
        assert_eq!(all[1].steps[0], RefreshStep::Refresh("haone".into()));
        assert!(way([34, 34], 34).unwrap()[0].steps.is_empty());
    }

    #[test]
    fn a_way_that_cannot_reach_its_end_is_not_begun() {
        assert!(way([32, 32], 36).unwrap_err().contains("has no k8s-dqlite"));
        assert!(
            way([34, 34], 33)
                .unwrap_err()
                .contains("cannot be downgraded")
        );
    }

    #[test]
    fn a_file_resumes_by_revisions_and_skips_no_minor_version() {
        let snap = |version: &str, revision: &str| Installed {
            version: version.into(),
            revision: revision.into(),
            channel: "-".into(),
        };
        let file = SnapFile {
            snap: "/root/k8s.snap".into(),
            assertions: String::new(),
            offered: Offered {
                version: "v1.35.2".into(),
                revision: "44".into(),
            },
        };
        let plan = |voter: &Installed, spare: &Installed| {
            let stage = plan_file(
                Distribution::K8S_ETCD,
                ("haone", voter),
                ("hatwo", spare),
                &file,
            );
            stage.map(|stage| (stage.begins, stage.steps.len()))
        };
        let (old, new) = (snap("v1.34.1", "40"), snap("v1.35.2", "44"));
        assert_eq!(plan(&old, &old), Ok((Some(35), 3)));
        assert_eq!(plan(&old, &new), Ok((None, 2)));
        assert_eq!(plan(&new, &new), Ok((None, 0)));
        assert!(
            plan(&snap("v1.33.1", "30"), &old).is_err()
                && plan(&old, &snap("v1.36.0", "50")).is_err()
        );
    }
}
