//! The steps of a refresh of both nodes.

use two_node_ha_config::Distribution;
use two_node_ha_host::snap::installed::{Installed, Offered, minor};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RefreshStep {
    /// Refresh the snap of this node, which is the spare by then.
    Refresh(String),
    /// Move the voter role to this node.
    Move(String),
}

impl RefreshStep {
    pub fn words(&self) -> String {
        match self {
            Self::Refresh(node) => format!(
                "refresh the snap on {node}, which is the spare then, and wait until it can take over again"
            ),
            Self::Move(node) => {
                format!(
                    "move the voter's role to {node}: the API is unavailable meanwhile, usually for 15 to 35 s"
                )
            }
        }
    }
}

/// A node, and its snap.
pub type On<'a> = (&'a str, &'a Installed);

/// The channel that both are refreshed from.
pub fn channel<'a>(
    voter: On<'a>,
    spare: On<'a>,
    named: Option<&'a str>,
) -> Result<&'a str, String> {
    match named {
        Some(named) => Ok(named),
        None if voter.1.channel == spare.1.channel => Ok(&voter.1.channel),
        None => Err(format!(
            "{} follows {}, and {} follows {}: choose one with --channel",
            voter.0, voter.1.channel, spare.0, spare.1.channel
        )),
    }
}

/// The minor version of Kubernetes in a channel.
pub fn target(
    distribution: &Distribution,
    channel: &str,
    offered: Option<&Offered>,
) -> Result<u32, String> {
    let version = offered.and_then(|offered| minor(&offered.version));
    version.or_else(|| minor(channel)).ok_or_else(|| {
        format!(
            "the Kubernetes version of {channel} is not known; name a track, such as {}",
            distribution.newest_channel()
        )
    })
}

/// The steps to one channel, in order. There are none if both nodes have the revision that the channel offers.
pub fn steps(
    distribution: &Distribution,
    voter: On<'_>,
    spare: On<'_>,
    channel: &str,
    offered: Option<&Offered>,
) -> Result<Vec<RefreshStep>, String> {
    let to = target(distribution, channel, offered)?;
    for (node, installed) in [voter, spare] {
        allowed(distribution, node, installed, to)?;
    }
    let needs = |installed: &Installed| {
        installed.channel != channel
            || offered.is_none_or(|offered| offered.revision != installed.revision)
    };
    Ok(order_steps(voter, spare, needs))
}

/// The steps for the nodes that need a refresh.
pub fn order_steps(
    voter: On<'_>,
    spare: On<'_>,
    needs: impl Fn(&Installed) -> bool,
) -> Vec<RefreshStep> {
    let mut steps = Vec::new();
    if needs(spare.1) {
        steps.push(RefreshStep::Refresh(spare.0.to_owned()));
    }
    if needs(voter.1) {
        steps.push(RefreshStep::Move(spare.0.to_owned()));
        steps.push(RefreshStep::Refresh(voter.0.to_owned()));
    }
    steps
}

/// The minor version in a file of the snap, if these nodes can go to it.
pub fn check_file(
    distribution: &Distribution,
    nodes: &[On<'_>],
    offered: &Offered,
) -> Result<u32, String> {
    let has = format!("the file has {}", offered.version);
    let to = minor(&offered.version)
        .ok_or_else(|| format!("nothing was done: {has}, which is no version of Kubernetes"))?;
    for (node, installed) in nodes {
        allowed(distribution, node, installed, to).map_err(|why| format!("{has}. {why}"))?;
    }
    Ok(to)
}

/// Fails if the node cannot go to that minor version.
pub fn allowed(
    distribution: &Distribution,
    node: &str,
    installed: &Installed,
    to: u32,
) -> Result<(), String> {
    let from = minor(&installed.version).ok_or_else(|| {
        format!(
            "{node} has {}, whose version is not known",
            installed.version
        )
    })?;
    let nothing = "nothing was done";
    let (last, datastore) = (*distribution.tracks.end(), distribution.datastore.database);
    if to > last {
        let why = match distribution == Distribution::K8S_DQLITE {
            true => format!("1.{to} has no {datastore}, which this cluster keeps its data in"),
            false => format!(
                "1.{to} may have a newer {datastore}, whose data the other node could not take over"
            ),
        };
        Err(format!(
            "{why}, and {nothing}. Stay on a track up to 1.{last}: --channel {}",
            distribution.newest_channel()
        ))
    } else if to > from + 1 {
        Err(format!(
            "{node} has 1.{from}, and Kubernetes is upgraded one minor version at a time; {nothing}. Next: --channel \
             {}",
            distribution.channel(from + 1)
        ))
    } else if to < from {
        Err(format!(
            "{node} has 1.{from}, and Kubernetes cannot be downgraded to 1.{to}; {nothing}"
        ))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn installed(minor: u32, revision: &str) -> Installed {
        Installed {
            version: format!("v1.{minor}.1"),
            revision: revision.into(),
            channel: format!("1.{minor}-classic/stable"),
        }
    }

    fn offered(minor: u32, revision: &str) -> Offered {
        Offered {
            version: format!("v1.{minor}.2"),
            revision: revision.into(),
        }
    }

    fn of(
        voter: &Installed,
        spare: &Installed,
        offered: &Offered,
    ) -> Result<Vec<RefreshStep>, String> {
        let minor = minor(&offered.version).unwrap();
        let channel = format!("1.{minor}-classic/stable");
        steps(
            Distribution::K8S_DQLITE,
            ("haone", voter),
            ("hatwo", spare),
            &channel,
            Some(offered),
        )
    }

    #[test]
    fn the_spare_is_refreshed_first_and_finished_steps_are_not_repeated() {
        let refresh = |node: &str| RefreshStep::Refresh(node.into());
        let (old, new) = (installed(35, "17"), installed(35, "18"));
        let to = offered(35, "18");
        let rest = [RefreshStep::Move("hatwo".into()), refresh("haone")];
        let all = [&[refresh("hatwo")], &rest[..]].concat();
        assert_eq!(of(&old, &old, &to).unwrap(), all);
        assert_eq!(of(&old, &new, &to).unwrap(), rest);
        // The role was moved.
        assert_eq!(of(&new, &old, &to).unwrap(), [refresh("hatwo")]);
        assert_eq!(of(&new, &new, &to).unwrap(), []);
        // What the channel has is not known: snapd does nothing where there is nothing to do.
        let unknown = steps(
            Distribution::K8S_DQLITE,
            ("haone", &new),
            ("hatwo", &new),
            &new.channel,
            None,
        );
        assert_eq!(unknown.unwrap(), all);
    }

    #[test]
    fn no_version_is_skipped_none_goes_back_and_none_without_the_datastore_is_gone_to() {
        let on = |minor| installed(minor, "17");
        for (from, to, words) in [
            (35, 36, "has no k8s-dqlite"),
            (33, 35, "--channel 1.34-classic/stable"),
            (34, 33, "cannot be downgraded"),
        ] {
            let why = of(&on(from), &on(from), &offered(to, "18")).unwrap_err();
            assert!(
                why.contains(words) && why.contains("nothing was done"),
                "{why}"
            );
        }
        assert_eq!(of(&on(34), &on(34), &offered(35, "18")).unwrap().len(), 3);
        // One node was refreshed before a cut.
        assert_eq!(
            of(&on(34), &installed(35, "18"), &offered(35, "18"))
                .unwrap()
                .len(),
            2
        );
    }

    #[test]
    fn two_nodes_that_follow_different_channels_are_refreshed_from_the_one_that_is_named() {
        let (one, other) = (installed(34, "1"), installed(35, "2"));
        let (voter, spare) = (("haone", &one), ("hatwo", &other));
        let why = channel(voter, spare, None).unwrap_err();
        assert!(why.contains("--channel"), "{why}");
        assert_eq!(channel(voter, spare, Some("x")), Ok("x"));
        assert_eq!(channel(voter, voter, None), Ok("1.34-classic/stable"));
    }

    #[test]
    fn etcd_goes_one_track_further_and_not_to_an_unknown_one() {
        let to = |minor| {
            allowed(
                Distribution::K8S_ETCD,
                "haone",
                &installed(minor - 1, "17"),
                minor,
            )
        };
        assert_eq!(to(36), Ok(()));
        assert!(to(37).unwrap_err().contains("may have a newer etcd"));
    }
}
