//! `two-node-ha init`, and `init-node`, which it runs on the other node.

use std::io::{self, Read as _};
use std::process::ExitCode;

use two_node_ha_command::System;
use two_node_ha_config::{Config, Database, PATH};
use two_node_ha_node::Paths;

use super::config_file::hostname;
use super::{Selection, choose, confirmed, failed, pair};
use crate::failure::Failure;
use crate::init::{Plan, carry_out, plan};
use crate::site::Site;
use crate::tasks::{Answer, Ask, Here, NodeInterface, NodeState, Overwrite, Task, There};
use crate::tasks::{answer, configuration};
use crate::{exit, output};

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
    options: pair::Options,
    /// Prepare everything, but start neither the cluster nor the agents
    #[arg(long)]
    no_start: bool,
    /// Overwrite the volume's backing device or file there, even if it holds data
    #[arg(long, value_name = "NODE:PATH")]
    overwrite: Vec<Overwrite>,
}

/// Maximum size of a request, whose longest part is the configuration.
const LONGEST: u64 = 8 << 20;

pub fn run(args: &Args) -> ExitCode {
    match go(args) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => exit::PENDING.into(),
        Err(error) => failed(error),
    }
}

/// Runs `init`. Returns whether both nodes are set up afterwards.
fn go(args: &Args) -> Result<bool, Failure> {
    let paths = Paths::from_env();
    let chosen = choose(&Selection::default(), &paths)?;
    if let Some(fallback) = chosen.fallback {
        return Err(fallback.warning().into());
    }
    let toml = String::from_utf8(chosen.bytes).map_err(|error| format!("{PATH}: {error}"))?;
    let named = chosen.config.k8s.distribution;
    let (toml, config) = configuration::completed(&paths, toml, chosen.config)?;
    if config.k8s.distribution != named {
        let (what, line) = config.k8s.distribution.setting();
        outln!("this cluster runs {what}: {PATH} gets `{line}` in its table [k8s].");
    }
    let site = Site::new(paths, config)?;
    let Site {
        paths,
        config,
        peer,
        ..
    } = &site;
    let address = peer.address.to_string();
    let here = Here {
        hostname: hostname(paths).map_err(Failure::of)?,
        paths: paths.clone(),
        toml: toml.clone(),
    };
    let there = There::open(
        args.options.ssh.as_ref().unwrap_or(&address),
        peer,
        paths,
        &toml,
    )?;
    errln!("checking both nodes …");
    let seen = [
        look(&here)?,
        look(&there).map_err(|why| format!("{}: {why}", peer.name))?,
    ];
    if seen[1].node != peer.name {
        return Err(format!(
            "--ssh leads to {}, and the other node is {}",
            seen[1].node, peer.name
        )
        .into());
    }
    let Some(plan) = plan(
        [&seen[0], &seen[1]],
        config,
        &args.overwrite,
        !args.no_start,
    )?
    else {
        outln!(
            "both nodes are set up, or Pacemaker is about to: `two-node-ha status` shows the progress, and \
             `two-node-ha doctor` shows what is missing"
        );
        return Ok(true);
    };
    describe(&plan, &seen, config);
    if args.options.dry_run {
        return Ok(false);
    }
    confirmed(args.options.yes, "Do this?", "nothing was changed")?;
    let names = seen.each_ref().map(|node| node.node.as_str());
    carry_out(&plan, names, [&here, &there], &mut |words| {
        outln!("{words}")
    })
    .map_err(|why| format!("{why}\nRun `two-node-ha init` again to resume"))?;
    if args.no_start && !plan.is_set_up() {
        outln!("all is ready; `two-node-ha init` starts it");
        return Ok(false);
    }
    outln!("both nodes are set up. Run `two-node-ha doctor` on each");
    Ok(true)
}

fn look(node: &dyn NodeInterface) -> Result<NodeState, String> {
    match node.ask(&Task::Look)? {
        Answer::State(state) => Ok(*state),
        // The answer is not printed: it may be a secret.
        _ => Err("it sent an unexpected answer: install the same two-node-ha on both".into()),
    }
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
        if config.k8s.distribution.is_microk8s() {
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
    for (number, (_, words)) in plan.steps.iter().enumerate() {
        for (line, words) in words.iter().enumerate() {
            match line {
                0 => outln!("{:>3}  {words}", number + 1),
                _ => outln!("     {words}"),
            }
        }
    }
}

/// Does on this node what an `init` on the other one asks.
pub fn node() -> ExitCode {
    match asked().and_then(|answer| output::json(&answer)) {
        Ok(text) => {
            out!("{text}");
            ExitCode::SUCCESS
        }
        Err(error) => failed(error),
    }
}

fn asked() -> Result<Result<Answer, String>, Failure> {
    let mut text = String::new();
    io::stdin()
        .lock()
        .take(LONGEST)
        .read_to_string(&mut text)
        .map_err(|error| format!("reading standard input: {error}"))?;
    let ask: Ask = serde_json::from_str(&text)
        .map_err(|error| format!("this is for `two-node-ha init` on the other node: {error}"))?;
    let paths = Paths::from_env();
    let hostname = hostname(&paths).map_err(Failure::of)?;
    Ok(answer(&ask, &hostname, &paths, &System::new()))
}
