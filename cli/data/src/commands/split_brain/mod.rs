//! `two-node-ha split-brain show` and `resolve`.

mod resolve;
mod show;

use std::process::ExitCode;
use std::time::Duration;

use two_node_ha_planner::split_brain::Side;
use two_node_ha_site::config_file::VolumeSelection;
use two_node_ha_site::output::failed;
use two_node_ha_site::{NoAnswer, VolumeSite};

/// What to do about it.
#[derive(Debug, Clone, clap::Subcommand)]
pub enum Command {
    /// Compare both sides, and say which node to keep, and why
    ///
    /// Exits with 0 when there is no split brain, with 3 when there is one, and with 4 when the other node cannot be
    /// asked.
    Show(show::Args),
    /// Keep one node's data, and overwrite the other node's data after saving a copy of it
    ///
    /// Exits with 0 when the split brain is over, or there was none, and with 4 when it is not over within the time of
    /// --timeout. The same command then resumes.
    Resolve(resolve::Args),
}

pub fn run(command: &Command) -> ExitCode {
    let result = match command {
        Command::Show(args) => show::run(args),
        Command::Resolve(args) => resolve::run(args),
    };
    result.unwrap_or_else(failed)
}

/// Timeout for the peer to report its side of the split brain, including reading its raft logs.
const SIDE: Duration = Duration::from_secs(60);

/// The peer as one side of the split brain.
fn peer_side(site: &VolumeSite, logs: bool) -> Result<Side, String> {
    let within = site.config.peer.connect_timeout + SIDE;
    match site.pair.peer_agent().side(site.kind, logs, within) {
        Ok(side) if side.node == site.peer.name => Ok(side),
        Ok(side) => Err(format!(
            "a node named {} answers instead of {}",
            side.node, site.peer.name
        )),
        Err(NoAnswer::Refused { peer, reason, .. }) => Err(format!("{peer}: {reason}")),
        Err(error) => Err(error.to_string()),
    }
}
