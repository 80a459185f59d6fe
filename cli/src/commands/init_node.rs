//! `two-node-ha init-node`: does on this node what a command for both nodes asks.

use std::io::{self, Read as _};

use two_node_ha_command::System;
use two_node_ha_node::Paths;

use crate::config_file::hostname;
use crate::failure::Failure;
use crate::output::{self};
use crate::pair::{self, worker};
use crate::tasks::{Ask, answer};

#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// Lock this node, and take tasks until the input ends. Older versions send a single one
    #[arg(long)]
    worker: bool,
}

pub fn run(args: &Args) -> Result<(), Failure> {
    let paths = Paths::from_env();
    let hostname = hostname(&paths).map_err(Failure::of)?;
    if args.worker {
        worker::serve(&hostname, &paths);
        return Ok(());
    }
    let ask: Ask = serde_json::from_reader(io::stdin().lock().take(worker::LONGEST))
        .map_err(|error| format!("this is for `two-node-ha init` on the other node: {error}"))?;
    let answered =
        pair::lock(&paths).and_then(|_lock| answer(&ask, &hostname, &paths, &System::new()));
    out!("{}", output::json(&answered)?);
    Ok(())
}
