//! `two-node-ha shutdown`: what two units do when systemd stops them at a reboot or a power-off.
//!
//! systemd has queued the stop of every unit by then, and starts none. So the role is not moved from here: Pacemaker's own
//! stop does that, after the drain. Neither command needs this node's agent.

mod drain;
mod halt;
#[cfg(test)]
mod tests;

use std::time::Duration;

use two_node_ha_command::Runner;
use two_node_ha_health::gather::never_set_up;
use two_node_ha_host::systemctl;
use two_node_ha_site::config_file::{Selection, site};
use two_node_ha_site::failure::Failure;

/// The time limit of a question to systemd or Pacemaker.
const COMMAND: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, clap::Subcommand)]
pub enum Command {
    /// End this node's pods while Kubernetes still works
    Drain(Selection),
    /// End the remaining containers, and tell the peer
    Halt(Selection),
}

pub fn run(command: &Command) -> Result<(), Failure> {
    let (Command::Drain(selection) | Command::Halt(selection)) = command;
    let site = site(selection)?;
    if never_set_up(&site.paths) || !is_shutting_down(&site.runner) {
        return Ok(());
    }
    match command {
        Command::Drain(_) => drain::run(&site),
        Command::Halt(_) => halt::run(&site),
    }
}

/// The units are also stopped by hand, and by `remove`.
fn is_shutting_down(runner: &dyn Runner) -> bool {
    let answer = runner.run(&systemctl::prepare(["is-system-running"], COMMAND));
    answer.is_ok_and(|output| output.stdout.trim_ascii() == b"stopping")
}
