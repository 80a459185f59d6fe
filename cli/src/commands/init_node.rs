//! `two-node-ha init-node`: does on this node what a command for both nodes asks.

use two_node_ha_node::Paths;

use crate::config_file::hostname;
use crate::failure::Failure;
use crate::pair::worker;

#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// Lock this node, and take tasks until the input ends
    #[arg(long, required = true)]
    worker: bool,
}

pub fn run(_: &Args) -> Result<(), Failure> {
    let paths = Paths::from_env();
    worker::serve(&hostname(&paths).map_err(Failure::of)?, &paths);
    Ok(())
}
