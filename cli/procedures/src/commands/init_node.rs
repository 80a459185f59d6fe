//! `two-node-ha init-node`: does on this node what a command for both nodes asks.

use std::io::{self, Read as _};

use two_node_ha_command::System;
use two_node_ha_node::Paths;
use two_node_ha_site::config_file::hostname;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output;

use crate::pair::worker;
use crate::tasks::answer_peer;

#[derive(Debug, Clone, clap::Args)]
#[group(required = true, multiple = false)]
pub struct Args {
    /// Lock this node, and take tasks until the input ends
    #[arg(long)]
    worker: bool,
    /// Take one task of the other node's `apply`
    #[arg(long)]
    for_peer: bool,
}

pub fn run(args: &Args) -> Result<(), Failure> {
    let paths = Paths::from_env();
    let hostname = hostname(&paths).map_err(Failure::of)?;
    if args.worker {
        worker::serve(&hostname, &paths);
        return Ok(());
    }
    let order = io::read_to_string(io::stdin().take(worker::LONGEST)).map_err(Failure::of)?;
    let answer = answer_peer(&order, &hostname, &paths, &System::new());
    out!("{}", output::json(&answer)?);
    Ok(())
}
