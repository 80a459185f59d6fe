//! `two-node-ha init`

use two_node_ha_config::{Config, Database, PATH};
use two_node_ha_health::picture_of;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::setup::configuration;

use super::apply::{Outcome, storage};
use super::remove::guards::require_plain_service;
use crate::first_setup::{InitStep, Plan, is_set_up, look, plan};
use crate::pair::ThisNode;
use crate::procedure;
use crate::tasks::{NodeState, Overwrite};

/// Make two nodes of a Kubernetes cluster a highly available pair: once, from one of them.
///
/// It logs in to the other node by ssh, checks both, shows what there is to do, asks, and does it: the configuration
/// and the files made from it, keys, the volume, the cluster, and the move of the databases. If it is interrupted,
/// run it again to resume. A device or file that holds data is overwritten only if --overwrite names it.
///
/// Exits with 0 when both are set up, with 3 when something is left to do.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    #[command(flatten)]
    options: procedure::Options,
    /// How ssh reaches the witness, as root or with sudo; its address by default
    #[arg(long, value_name = "DESTINATION")]
    witness_ssh: Option<String>,
    /// Prepare everything, but start neither the cluster nor the agents
    #[arg(long)]
    no_start: bool,
    /// Overwrite the volume's backing device or file there, even if it holds data
    #[arg(long, value_name = "NODE:PATH")]
    overwrite: Vec<Overwrite>,
}

/// Returns whether nothing is left to do.
pub fn run(args: &Args) -> Result<bool, Failure> {
    go(args, &this_node()?)
}

/// This node, with the distribution that it runs in its configuration.
fn this_node() -> Result<ThisNode, Failure> {
    let ThisNode { site, toml, .. } = procedure::this_node()?;
    let (toml, config) = configuration::completed(&site.paths, toml, site.config.clone())?;
    if config.k8s.distribution != site.config.k8s.distribution {
        let (what, line) = config.k8s.distribution.setting();
        outln!("this cluster runs {what}: {PATH} gets `{line}` in its table [k8s].");
    }
    Ok(ThisNode::new(site.with_config(config)?, toml))
}

/// Runs `init`. Returns whether both nodes are set up afterwards.
pub fn go(args: &Args, this: &ThisNode) -> Result<bool, Failure> {
    let storage = this.site.config.storage.as_ref();
    let (of_storage, overwrite): (Vec<_>, _) = args
        .overwrite
        .iter()
        .cloned()
        .partition(|one| storage.is_some_and(|own| one.path == own.volume.backing.path()));
    Ok(set_pair_up(
        &Args {
            overwrite,
            ..args.clone()
        },
        this,
    )? && storage::add(&args.options, this, &of_storage)? != Outcome::Left)
}

fn set_pair_up(args: &Args, this: &ThisNode) -> Result<bool, Failure> {
    let config = &this.site.config;
    let pair = this.meet(args.options.ssh.as_deref())?;
    let nodes = pair.nodes();
    errln!("checking both nodes …");
    let seen = look(&nodes)?;
    if is_set_up(&seen[1]) && is_set_up(&seen[0]) {
        pair.require_proof()?;
    }
    let Some(mut plan) = plan(
        [&seen[0], &seen[1]],
        config,
        &args.overwrite,
        !args.no_start,
    )?
    else {
        pair.require_proof()?;
        let have_moved =
            seen.iter().all(|node| node.moved) || picture_of(&this.site).voter().is_some();
        let state = if have_moved {
            "both nodes are set up"
        } else {
            "Pacemaker has its resources, and the first start has NOT finished"
        };
        outln!(
            "{state}: `two-node-ha status` shows the state, and `two-node-ha doctor` shows what is missing"
        );
        return Ok(have_moved);
    };
    let check_wipe = || {
        if !plan.wipe.contains(&true) {
            return Ok(());
        }
        require_plain_service(&this.site).map_err(|why| format!("nothing was changed: {why}"))
    };
    check_wipe()?;
    if plan
        .steps
        .iter()
        .any(|(step, _)| *step == InitStep::Encrypt)
    {
        nodes
            .probe_links(config)
            .map_err(|why| format!("nothing was changed: {why}"))?;
    }
    let witness = match plan.is_set_up() {
        true => None,
        false => this
            .meet_witness(args.witness_ssh.as_deref(), &nodes, &seen[0])
            .map_err(|why| format!("nothing was changed: {why}"))?,
    };
    if let Some(witness) = &witness {
        plan.steps
            .insert(0, (InitStep::Witness, vec![witness.describe()]));
        // A quorum device that runs has read another certificate.
        plan.cluster = true;
    }
    describe(&plan, &seen, config);
    let steps: Vec<_> = plan
        .steps
        .iter()
        .map(|(step, words)| (step, words.join("\n     ")))
        .collect();
    if !args.options.approve(&steps)? {
        return Ok(false);
    }
    // The question may have stood for hours.
    check_wipe()?;
    nodes
        .carry_out(&plan, witness.as_ref(), &mut |words| outln!("{words}"))
        .map_err(|why| format!("{why}\nRun the same command again to resume"))?;
    if args.no_start && !plan.is_set_up() {
        outln!("all is ready; `two-node-ha init` starts it");
        return Ok(false);
    }
    outln!("both nodes are set up. Run `two-node-ha doctor` on each");
    Ok(true)
}

fn describe(plan: &Plan, seen: &[NodeState; 2], config: &Config) {
    if plan.is_set_up() {
        outln!("both nodes are set up, but DRBD accepts any host that connects as the other node:");
    } else {
        outln!(
            "{} is the voter; its databases go onto {}, which DRBD keeps on both nodes.",
            seen[plan.voter].node,
            config.volume.mount_point.display()
        );
        for words in config.describe_pulled_plugs() {
            outln!("With this fencing, {words}.");
        }
        if config.k8s.distribution.has_kubelite {
            outln!(
                "kubelite gets longer leases on both nodes, and is restarted; see two-node-ha-microk8s(7)."
            );
        }
        if config.k8s.datastore() == Database::Etcd {
            outln!(
                "etcd keeps one member, which moves with the volume; the other node's member is removed."
            );
        }
    }
}
