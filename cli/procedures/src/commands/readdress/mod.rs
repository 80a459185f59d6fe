//! `two-node-ha readdress`: moves the nodes to other addresses.
//!
//! The snap has a node's address in its certificates and its lists of members, and cannot change it there. So each node
//! leaves the Kubernetes cluster, and joins it again.

mod change;
mod network;
mod plan;

use std::time::Duration;

use two_node_ha_config::Node;
use two_node_ha_health::picture::PairStatus;
use two_node_ha_health::picture_of;
use two_node_ha_host::wait;
use two_node_ha_planner::printable::printable;
use two_node_ha_site::Site;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::workloads::{images, labelling};

use super::maintenance;
use crate::pair::{Pair, ThisNode};
use crate::serving::until_serving;
use crate::tasks::{HERE, KEPT_SETTINGS, NodeState, Nodes, Readdressing, Task};
use crate::until_both::{until_both, until_spare};
use crate::{joining, procedure};
use change::Change;
use plan::{Step, Turn};

/// Move the nodes to other addresses, one after the other, while the datastore goes on
///
/// First give both nodes their new addresses beside the old ones, and leave the configuration as it is. The command logs
/// in to the other node by ssh, shows its steps, and asks. One node after the other is drained, leaves Kubernetes, and
/// joins again. If it is interrupted, run it again. With NEW=OLD it goes back, also from half-way.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// An address, cable_address, drbd_address or one of the corosync_addresses of a node, and what it becomes
    #[arg(value_name = "OLD=NEW", required = true)]
    changes: Vec<Change>,
    #[command(flatten)]
    options: procedure::Options,
}

/// How long a node may take to reach the state that a step waits for.
const SETTLE: Duration = Duration::from_secs(900);
/// How long k8sd may take to reset a node after its removal, and DRBD to connect.
const SOON: Duration = Duration::from_secs(300);

pub fn run(args: &Args) -> Result<(), Failure> {
    go(args, &procedure::this_node()?)
}

pub fn go(args: &Args, this: &ThisNode) -> Result<(), Failure> {
    let site = &this.site;
    let refused = |why| format!("nothing was done: {why}");
    change::pending(&args.changes, &site.config, &site.me.name).map_err(refused)?;
    let pair = this.log_in(args.options.ssh.as_deref())?;
    errln!("checking both nodes …");
    let seen = pair.nodes().look()?;
    let turns =
        plan::plan(&seen, &picture_of(site), pair.toml(), &args.changes).map_err(refused)?;
    if turns.is_empty() {
        outln!("there is nothing to do: the nodes have these addresses");
        return Ok(());
    }
    let stages: Vec<_> = turns.iter().map(|turn| &turn.config).collect();
    network::check(site, &pair.nodes(), &stages).map_err(refused)?;
    check_joins(site, &pair.nodes(), &seen, &turns).map_err(refused)?;
    let mut steps = Vec::new();
    for turn in &turns {
        steps.extend(
            turn.steps
                .iter()
                .map(|(step, words)| ((turn, *step), words.clone())),
        );
    }
    let back = format!("two-node-ha readdress {}", change::reversed(&args.changes));
    outln!("While a node is moved, nobody can take over from the other one. The way back: {back}");
    if !args.options.approve(&steps)? {
        return Ok(());
    }
    let mut work = Work {
        site: site.with_config(site.config.clone())?,
        pair,
        record: seen.into_iter().find_map(|node| node.readdressing),
    };
    procedure::take(&steps, |(turn, step)| work.take(turn, *step)).map_err(|failure| {
        failure.with_help(&format!(
            "run the same command again; or, to go back: {back}"
        ))
    })?;
    outln!(
        "the old addresses can be removed now. Make the new ones permanent, correct /etc/hosts and DNS, and fetch the \
         kubeconfigs that name a node's address again"
    );
    joining::advise_on_workers(&work.site);
    Ok(())
}

/// Fails if a node that is to leave Kubernetes could not join again, and prints what it would lack then.
fn check_joins(
    site: &Site,
    nodes: &Nodes<'_>,
    seen: &[NodeState; 2],
    turns: &[Turn],
) -> Result<(), String> {
    for node in turns
        .iter()
        .filter(|turn| turn.leaves())
        .map(|turn| turn.node)
    {
        if !joining::versions_fit(&seen[0], &seen[1], &site.config) {
            let [one, other] = seen
                .each_ref()
                .map(|node| node.snap.as_deref().unwrap_or("no answer of snapd"));
            return Err(format!(
                "a node joins only with the other's version of the snap, and they have {one} and {other}. First: two-node-ha refresh"
            ));
        }
        // A node that has left has no API to ask, and has to come back in any case.
        if seen[HERE].member {
            joining::check_cluster(site, &seen[HERE], false)?;
        }
        let (settings, uncarried) = nodes.read_settings(node)?;
        // The record has the settings of a node that has left.
        if seen[node].member {
            settings.adapt_to(seen[node].snap.as_deref())?;
        }
        joining::warn_of_uncarried(nodes.names[node], &uncarried, KEPT_SETTINGS);
        for file in settings.list_files_with_addresses(&site.config) {
            outln!(
                "{} on {} names a node's address, and is kept as it is. Correct it before you remove the old addresses.",
                printable(&file.to_string_lossy()),
                nodes.names[node]
            );
        }
    }
    Ok(())
}

struct Work<'a> {
    /// With the configuration that this node has now.
    site: Site,
    pair: Pair<'a>,
    record: Option<Readdressing>,
}

impl Work<'_> {
    fn take(&mut self, turn: &Turn, step: Step) -> Result<(), Failure> {
        let node = &[&self.site.me, &self.site.peer][turn.node].clone();
        match step {
            Step::Drain => {
                if turn.leaves() {
                    images::wait_before_drain(&self.site, node, true).map_err(Failure::of)?;
                    self.keep_before_leaving(turn.node)?;
                }
                self.drain(turn.node, node, turn.leaves())?;
            }
            Step::Standby => maintenance::put_on_standby(&self.site, node, SETTLE)?,
            Step::Leave => self.leave(turn.node)?,
            Step::Links => self.change_links(turn, node)?,
            Step::Join => {
                let nodes = self.pair.nodes();
                let version = nodes.state(turn.node)?.snap;
                nodes.join(
                    1 - turn.node,
                    self.record()?.settings.adapt_to(version.as_deref())?,
                )?;
            }
            Step::Finish => {
                let files = self.record()?.settings.files.clone();
                self.pair
                    .nodes()
                    .ask(turn.node, &Task::RestoreFiles(files))?;
                if let Some(saved) = &self.record()?.labelling {
                    labelling::restore(&*self.site.kube()?, node, saved, SETTLE)?;
                }
                maintenance::uncordon(&self.site, node);
                until_spare(&self.site, SETTLE)?;
                let nodes = self.pair.nodes();
                nodes.both(|_| Task::RouteToPeer(false))?;
                nodes.both(|_| Task::Readdressing(None))?;
                until_serving(&self.site, &node.name)?;
            }
        }
        Ok(())
    }

    fn record(&self) -> Result<&Readdressing, &'static str> {
        self.record
            .as_ref()
            .ok_or("the node's settings were not recorded")
    }

    /// Checks once more: the other node's turn has taken minutes.
    fn keep_before_leaving(&self, which: usize) -> Result<(), String> {
        let nodes = self.pair.nodes();
        let state = nodes.state(which)?;
        wait::until_ok(SOON, || joining::check_cluster(&self.site, &state, false))?;
        nodes.ask(which, &Task::KeepSettings).map(drop)
    }

    /// Pods that stay would be deleted with their Node, so they end the command.
    fn drain(&mut self, which: usize, node: &Node, leaves: bool) -> Result<(), String> {
        let (site, nodes) = (&self.site, self.pair.nodes());
        let settings = match nodes.read_settings(which) {
            Err(_) if !leaves => Default::default(),
            read => read?.0,
        };
        let labelling = labelling::read(&*site.kube()?, node)?;
        if let Some(why) = labelling
            .as_ref()
            .and_then(|_| maintenance::drain_node(site, node, SETTLE))
        {
            maintenance::uncordon(site, node);
            return Err(format!(
                "{} cannot be drained, and stays as it is: {why}\nMove or delete its pods",
                node.name
            ));
        }
        let record = Readdressing::new(&node.name, settings, labelling);
        nodes.both(|_| Task::Readdressing(Some(Box::new(record.clone()))))?;
        self.record = Some(record);
        Ok(())
    }

    fn leave(&self, which: usize) -> Result<(), String> {
        let nodes = self.pair.nodes();
        nodes.ask(which, &Task::AwaitSnap)?;
        nodes.ask(which, &Task::ShieldContainerd)?;
        nodes.ask(1 - which, &Task::RemovePeer)?;
        let left = wait::until(wait::deadline(SOON), Duration::from_secs(1), || {
            Ok::<_, String>((!nodes.state(which)?.member).then_some(()))
        })?;
        left.ok_or_else(|| {
            format!(
                "k8sd on {} has not learned of its removal; see two-node-ha-runbook(7), \"This node was removed while \
                 it was off\"",
                nodes.names[which]
            )
        })
    }

    fn change_links(&mut self, turn: &Turn, node: &Node) -> Result<(), String> {
        let (spare, voter) = (turn.node, 1 - turn.node);
        self.pair.nodes().ask(spare, &Task::StopCluster)?;
        self.pair.set_toml(&turn.toml);
        self.site = self.site.with_config(turn.config.clone())?;
        let nodes = self.pair.nodes();
        nodes.both(|_| Task::Addresses)?;
        nodes.ask(voter, &Task::ExpectPeer)?;
        nodes.both(|_| Task::RouteToPeer(true))?;
        nodes.exchange_keys()?;
        nodes.both(|_| Task::RestartAgent)?;
        nodes.ask(spare, &Task::Start { cluster: true })?;
        let name = &node.name;
        let is_online = |picture: &PairStatus| {
            picture
                .cluster
                .as_ref()
                .is_ok_and(|cluster| cluster.nodes.iter().all(|node| node.online))
        };
        until_both(&self.site, SOON, is_online).map_err(|_| {
            format!("{name} has not joined Pacemaker's cluster. Is corosync.port open for its new address?")
        })?;
        maintenance::take_in(&self.site, node)?;
        let say = &mut |words: &str| outln!("{words}");
        nodes.wait_until_connected(spare, SOON, say)?;
        nodes.wait_until_equal(voter, say)
    }
}
