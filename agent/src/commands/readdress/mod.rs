//! `two-node-ha readdress`: moves the nodes to other addresses.
//!
//! The snap has a node's address in its certificates and its lists of members, and cannot change it there. So each node
//! leaves the Kubernetes cluster, and joins it again.

mod change;
mod network;
mod plan;

use std::process::ExitCode;
use std::time::Duration;

use two_node_ha_config::Node;

use super::pair::{self, Pair, ThisNode};
use super::status::picture::PairStatus;
use super::status::picture_of;
use super::until_both::until_both;
use super::{finished, maintenance};
use crate::failure::Failure;
use crate::site::Site;
use crate::tasks::{Readdressing, Task};
use crate::wait;
use crate::workloads::labelling;
use change::Change;
use plan::{Step, Turn};

/// Move the nodes to other addresses, one after the other, while the datastore goes on
///
/// First give both nodes their new addresses beside the old ones, and leave the configuration as it is. The command logs
/// in to the other node by ssh, shows its steps, and asks. One node after the other is drained, leaves Kubernetes, and
/// joins again. If it is interrupted, run it again. With NEW=OLD it goes back, also from half-way.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// An address, drbd_address or one of the corosync_addresses of a node, and what it becomes
    #[arg(value_name = "OLD=NEW", required = true)]
    changes: Vec<Change>,
    #[command(flatten)]
    options: pair::Options,
}

/// How long a node may take to reach the state that a step waits for.
const SETTLE: Duration = Duration::from_secs(900);
/// How long k8sd may take to reset a node after its removal, and DRBD to connect.
const SOON: Duration = Duration::from_secs(300);

pub fn run(args: &Args) -> ExitCode {
    finished(go(args))
}

fn go(args: &Args) -> Result<(), Failure> {
    let this = ThisNode::load()?;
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
    network::check(&pair.nodes(), &stages).map_err(refused)?;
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
        site: Site::new(site.paths.clone(), site.config.clone())?,
        pair,
        record: seen.into_iter().find_map(|node| node.readdressing),
    };
    pair::take(&steps, |(turn, step)| work.take(turn, *step)).map_err(|failure| {
        failure.with_help(&format!(
            "run the same command again; or, to go back: {back}"
        ))
    })?;
    outln!(
        "the old addresses can be removed now. Make the new ones permanent, correct /etc/hosts and DNS, and fetch the \
         kubeconfigs that name a node's address again"
    );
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
            Step::Drain => self.drain(turn.node, node)?,
            Step::Standby => maintenance::put_on_standby(&self.site, node, SETTLE)?,
            Step::Leave => self.leave(turn.node)?,
            Step::Links => self.change_links(turn, node)?,
            Step::Join => self
                .pair
                .nodes()
                .join(1 - turn.node, &self.record()?.options)?,
            Step::Finish => {
                if let Some(saved) = &self.record()?.labelling {
                    labelling::restore(&self.site.kube()?, node, saved, SETTLE)?;
                }
                maintenance::uncordon(&self.site, node);
                until_both(&self.site, SETTLE, PairStatus::is_well)?;
                let nodes = self.pair.nodes();
                nodes.both(|_| Task::RouteToPeer(false))?;
                nodes.both(|_| Task::Readdressing(None))?;
            }
        }
        Ok(())
    }

    fn record(&self) -> Result<&Readdressing, &'static str> {
        self.record
            .as_ref()
            .ok_or("the node's settings were not recorded")
    }

    /// Pods that stay would be deleted with their Node, so they end the command.
    fn drain(&mut self, which: usize, node: &Node) -> Result<(), String> {
        let (site, nodes) = (&self.site, self.pair.nodes());
        let options = nodes.text(which, &Task::OwnJoinOptions)?;
        let labelling = labelling::read(&site.kube()?, node)?;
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
        let record = Readdressing::new(&node.name, options, labelling);
        nodes.both(|_| Task::Readdressing(Some(Box::new(record.clone()))))?;
        self.record = Some(record);
        Ok(())
    }

    fn leave(&self, which: usize) -> Result<(), String> {
        let nodes = self.pair.nodes();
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
        self.site = Site::new(self.site.paths.clone(), turn.config.clone())?;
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
        nodes.wait_until_connected(voter, SOON, say)?;
        nodes.wait_until_equal(voter, say)
    }
}
