//! `two-node-ha rotate`: new keys for Corosync, DRBD and the agents.

use std::time::Duration;

use two_node_ha_config::{Config, PATH, Transport};
use two_node_ha_health::picture::PairStatus;
use two_node_ha_health::picture_of;
use two_node_ha_host::random;
use two_node_ha_network::encryption::Request;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::setup::rendered::secret;

use crate::pair::ThisNode;
use crate::procedure;
use crate::tasks::{Answer, Cluster, Configuration, NodeState, Nodes, Task};
use crate::until_both::until_spare;

/// Renew Corosync's key, DRBD's secret and keys, and the agents' ssh keys, without an interruption
///
/// It logs in to the other node by ssh, shows its steps, and asks. If it is interrupted, run it again. The certificates
/// of Kubernetes are the snap's: `k8s refresh-certs` renews those.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    #[command(flatten)]
    options: procedure::Options,
}

/// How long the nodes may take to be well again. After an interruption that includes a resync.
const SETTLE: Duration = Duration::from_secs(600);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Ssh,
    Drbd,
    /// If the nodes are `apart`, a reload does not reach the other one.
    Corosync {
        apart: bool,
    },
}

pub fn run(args: &Args) -> Result<(), Failure> {
    go(args, &procedure::this_node()?)
}

pub fn go(args: &Args, this: &ThisNode) -> Result<(), Failure> {
    let site = &this.site;
    let pair = this.log_in(args.options.ssh.as_deref())?;
    let nodes = pair.nodes();
    let steps = plan(&nodes.look()?, &picture_of(site), &site.config)
        .map_err(|why| format!("nothing was done: {why}"))?;
    if !args.options.approve(&steps)? {
        return Ok(());
    }
    nodes
        .both(|_| Task::Rotating(true))
        .and_then(|_| procedure::take(&steps, |step| take(&nodes, *step)))
        .and_then(|()| nodes.both(|_| Task::Rotating(false)))
        .map_err(|why| {
            format!("{why}\nThe nodes may have different keys now: run `two-node-ha rotate` again")
        })?;
    until_spare(site, SETTLE)?;
    outln!("all keys are new");
    Ok(())
}

fn plan(
    nodes: &[NodeState; 2],
    picture: &PairStatus,
    config: &Config,
) -> Result<Vec<(Step, String)>, String> {
    // Different keys may be why the pair is not well.
    let resumed = nodes.iter().any(|node| node.rotating);
    if !resumed && !picture.has_spare() {
        return Err(format!("{} See `two-node-ha status`", picture.outlook().1));
    }
    for node in nodes {
        if node.configuration != Configuration::Same {
            return Err(format!(
                "{} has another {PATH}: make it the same on both nodes",
                node.node
            ));
        }
        // Corosync and DRBD would take these changes along with the keys.
        if !resumed && node.asks && !node.files.is_empty() {
            let files = node.files.join(", ");
            return Err(format!(
                "first `two-node-ha apply` on {}, for {files}",
                node.node
            ));
        }
    }
    let step = |step, words: &str| (step, words.to_owned());
    let mut steps = vec![
        step(
            Step::Ssh,
            "give each agent a new ssh key, which the other node accepts before it is used",
        ),
        step(
            Step::Drbd,
            "give DRBD a new secret for its next connection, and an encrypted replication new keys",
        ),
    ];
    if config.corosync.transport == Transport::Knet {
        if let Some(old) = nodes.iter().find(|node| !node.reloads_key) {
            return Err(format!(
                "Corosync on {} has to be 3.1 or newer, to change its key while it runs",
                old.node
            ));
        }
        let apart = nodes.iter().any(|node| node.cluster == Cluster::Apart);
        let words = "give Corosync a new key, to which both nodes change together";
        steps.push(step(Step::Corosync { apart }, words));
    }
    Ok(steps)
}

fn take(nodes: &Nodes<'_>, step: Step) -> Result<(), String> {
    let failed = |error| format!("making a key: {error}");
    match step {
        Step::Ssh => {
            let [Answer::PublicKey(one), Answer::PublicKey(other)] =
                nodes.both(|_| Task::NextSshKey)?
            else {
                return Err(nodes.nonsense(1));
            };
            let theirs = [other, one];
            nodes.both(|which| Task::AdmitSshKey(theirs[which].clone()))?;
            nodes.both(|_| Task::UseNextSshKey)?;
            // This leaves the new key as the only one.
            nodes.exchange_keys()
        }
        Step::Drbd => {
            let secret = secret::make().map_err(failed)?;
            nodes.both(|_| Task::Secret(Some(secret.clone())))?;
            nodes.adjust()?;
            nodes.both(|_| Task::Encryption(Request::Renew))?;
            nodes.with_encryption(|pair| pair.exchange().map(drop))
        }
        Step::Corosync { apart } => {
            // As long as one of corosync-keygen.
            let key = random::draw::<256>().map_err(failed)?;
            nodes.both(|_| Task::Key(Some(key.to_vec())))?;
            (0..=usize::from(apart))
                .try_for_each(|which| nodes.ask(which, &Task::ReloadCorosync).map(drop))
        }
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_health::situations::{healthy, resyncing};
    use two_node_ha_planner::world::config;

    use super::*;
    use crate::tasks::fresh;

    fn planned(picture: &PairStatus, change: impl Fn(&mut NodeState)) -> Result<Vec<Step>, String> {
        let mut nodes = ["haone", "hatwo"].map(|name| NodeState {
            files: Vec::new(),
            cluster: Cluster::Loaded,
            asks: true,
            ..fresh(name, false)
        });
        change(&mut nodes[1]);
        let steps = plan(&nodes, picture, &config())?;
        Ok(steps.into_iter().map(|(step, _)| step).collect())
    }

    #[test]
    fn a_rotation_begins_only_on_a_pair_that_is_well_and_as_configured() {
        let all = [Step::Ssh, Step::Drbd, Step::Corosync { apart: false }];
        assert_eq!(planned(&healthy(), |_| {}).unwrap(), all);
        for (refused, words) in [
            (planned(&resyncing(), |_| {}), "CANNOT TAKE OVER"),
            (
                planned(&healthy(), |node| node.files.push("/x".into())),
                "apply` on hatwo",
            ),
            (
                planned(&healthy(), |node| node.configuration = Configuration::Other),
                "another /etc",
            ),
            (
                planned(&healthy(), |node| node.reloads_key = false),
                "3.1 or newer",
            ),
        ] {
            assert!(refused.unwrap_err().contains(words), "{words}");
        }
    }

    #[test]
    fn an_interrupted_rotation_goes_on_although_it_has_parted_the_nodes() {
        let steps = planned(&resyncing(), |node| {
            (node.rotating, node.cluster) = (true, Cluster::Apart);
            node.files.push("/etc/drbd.d/r0.res".into());
        });
        assert_eq!(steps.unwrap().last(), Some(&Step::Corosync { apart: true }));
    }
}
