//! `two-node-ha`: the agent and the operator's commands.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
// The standard print macros panic on a closed pipe: see `two_node_ha_site::output`.
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

#[macro_use]
extern crate two_node_ha_site;

pub mod commands;
mod examples;
mod help;
mod internal;
pub mod units;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use two_node_ha_config::VolumeKind;
use two_node_ha_data::commands as data;
use two_node_ha_health::commands as health;
use two_node_ha_node::Paths;
use two_node_ha_procedures::commands as procedures;
use two_node_ha_raft as raft;
use two_node_ha_site::config_file::Selection;
use two_node_ha_site::output::{failed, finished};
use two_node_ha_site::{exit, output};

use crate::internal::{Caller, offers};

/// High availability for Canonical Kubernetes and MicroK8s on two nodes.
#[derive(Debug, Parser)]
#[command(name = "two-node-ha", version)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Check(health::check::Args),
    Render(commands::render::Args),
    Init(procedures::init::Args),
    Apply(procedures::apply::Args),
    Doctor(health::doctor::Args),
    Status(health::status::Args),
    /// Show what the agent is about to do, and why
    Plan(health::plan::Args),
    /// Move the voter to a node (a switchover), without losing a write
    Move(procedures::r#move::Args),
    /// Take a node out of service for a while, or suspend all failovers
    #[command(subcommand)]
    Maintenance(procedures::maintenance::Command),
    Refresh(procedures::refresh::Args),
    Backup(data::backup::Args),
    Restore(data::restore::Args),
    /// List the PersistentVolumeClaims on the replicated storage, or move a claim onto that storage
    #[command(subcommand)]
    Claims(data::claims::Command),
    /// Take snapshots of PersistentVolumeClaims, and roll claims back to them
    #[command(subcommand)]
    Snapshots(data::snapshots::Command),
    Compact(data::compact::Args),
    Replace(procedures::replace::Args),
    Readdress(procedures::readdress::Args),
    Rotate(procedures::rotate::Args),
    /// Test the fencing or a failover, by really cutting a node off
    #[command(subcommand)]
    Drill(procedures::drill::Command),
    Alone(procedures::alone::Args),
    Timeline(commands::timeline::Args),
    Verify(data::verify::Args),
    Clear(commands::clear::Args),
    Clean(data::clean::Args),
    Remove(procedures::remove::Args),
    Purge(procedures::remove::purge::Args),
    Metrics(health::metrics::Args),
    Notify(health::notify::Args),
    /// Set up the channel between the two agents
    #[command(subcommand)]
    Peer(commands::peer::Command),
    /// Inspect, verify and repair a dqlite state directory
    #[command(subcommand)]
    Raft(raft::Command),
    /// Show and resolve a split brain
    #[command(subcommand)]
    SplitBrain(data::split_brain::Command),
    /// List, mount and restore copies of the volume from before a resync
    #[command(subcommand)]
    Copies(data::copies::Command),
    #[command(hide = true)]
    Loop(units::loopdev::Args),
    /// Run the agent (two-node-ha-k8s.service)
    #[command(hide = true)]
    Agent(Selection),
    /// Hold the voter role for Pacemaker (two-node-ha-k8s-failover.service); to move the voter, type `two-node-ha move NODE`
    #[command(hide = true)]
    Failover(units::failover::Args),
    /// Do on this node what a command for both nodes asks, by standard input
    #[command(hide = true)]
    InitNode(procedures::init_node::Args),
    /// Whether a service that writes a database may start now (its gate's ExecCondition=)
    #[command(hide = true)]
    Gate(units::gate::Args),
    /// The forwarder in front of the datastore (two-node-ha-forwarder.service)
    #[command(hide = true, subcommand)]
    Forwarder(units::forwarder::Command),
    /// What sbd and the quorum device call on a node with a witness
    #[command(hide = true, subcommand)]
    Witness(units::witness::Command),
    /// What this node does when it shuts down (two-node-ha-drain.service, two-node-ha-halt.service)
    #[command(hide = true, subcommand)]
    Shutdown(units::shutdown::Command),
    /// Move the voter here, because it cannot serve (the agent)
    #[command(hide = true)]
    Relieve(units::relieve::Args),
    /// Print completions for a shell
    #[command(hide = true)]
    Completions(commands::completions::Args),
}

/// Runs what the arguments, or the name by which the program was called, ask for.
pub fn main() -> ExitCode {
    output::enable();
    // Pacemaker runs the program under another name, and clap does not know its arguments.
    if let Some(action) = units::voter::called("voter", std::env::args_os()) {
        return units::voter::run(action.as_ref());
    }
    if let Some(action) = units::voter::called("drbd", std::env::args_os()) {
        return units::drbd::run(action.as_ref());
    }
    for (name, kind) in [
        ("volume", VolumeKind::Datastore),
        ("storage", VolumeKind::Storage),
    ] {
        if let Some(action) = units::voter::called(name, std::env::args_os()) {
            return units::mount::run(kind, action.as_ref());
        }
    }
    let line = in_order(std::env::args_os());
    let words = line.get(1..).unwrap_or_default();
    if let Some(refusal) = internal::find_refusal(words, || Caller::observe(&Paths::from_env())) {
        errln!("error: {refusal}");
        return exit::FAILURE.into();
    }
    let matches = help::grouped(examples::add(Cli::command()))
        .try_get_matches_from(&line)
        .unwrap_or_else(|error| offers::mend_suggestions(error, &Cli::command(), words).exit());
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    output::ended(run(&cli.command))
}

/// Moves `--config` and `--node` behind the command that they are options of. They may be typed before it, as in the
/// manual.
fn in_order(words: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut words = words.into_iter();
    let mut line: Vec<OsString> = words.next().into_iter().collect();
    let mut before = Vec::new();
    while let Some(word) = words.next() {
        let text = word.to_string_lossy().into_owned();
        match text.as_str() {
            "--config" | "--node" => {
                before.push(word);
                before.extend(words.next());
            }
            _ if text.starts_with("--config=") || text.starts_with("--node=") => before.push(word),
            _ => {
                line.push(word);
                break;
            }
        }
    }
    line.extend(words);
    let end = line
        .iter()
        .position(|word| word == "--")
        .unwrap_or(line.len());
    line.splice(end..end, before);
    line
}

fn run(command: &Command) -> ExitCode {
    let pending_unless = |is_done| ExitCode::from(if is_done { 0 } else { exit::PENDING });
    match command {
        Command::Check(args) => health::check::run(args),
        Command::Render(args) => commands::render::run(args),
        Command::Init(args) => procedures::init::run(args).map_or_else(failed, pending_unless),
        Command::InitNode(args) => finished(procedures::init_node::run(args)),
        Command::Apply(args) => procedures::apply::run(args).map_or_else(failed, pending_unless),
        Command::Doctor(args) => health::doctor::run(args).unwrap_or_else(failed),
        Command::Status(args) => health::status::run(args),
        Command::Plan(args) => health::plan::run(args).unwrap_or_else(failed),
        Command::Move(args) => finished(procedures::r#move::run(args)),
        Command::Maintenance(command) => finished(procedures::maintenance::run(command)),
        Command::Refresh(args) => finished(procedures::refresh::run(args)),
        Command::Backup(args) => finished(data::backup::run(args)),
        Command::Claims(command) => finished(data::claims::run(command)),
        Command::Snapshots(command) => finished(data::snapshots::run(command)),
        Command::Compact(args) => finished(data::compact::run(args)),
        Command::Restore(args) => finished(data::restore::run(args)),
        Command::Replace(args) => finished(procedures::replace::run(args)),
        Command::Readdress(args) => finished(procedures::readdress::run(args)),
        Command::Rotate(args) => finished(procedures::rotate::run(args)),
        Command::Drill(command) => finished(procedures::drill::run(command)),
        Command::Alone(args) => finished(procedures::alone::run(args)),
        Command::Timeline(args) => finished(commands::timeline::run(args)),
        Command::Verify(args) => data::verify::run(args),
        Command::Clear(args) => finished(commands::clear::run(args)),
        Command::Clean(args) => finished(data::clean::run(args)),
        Command::Remove(args) => procedures::remove::run(args),
        Command::Purge(args) => finished(procedures::remove::purge::run(args)),
        Command::Metrics(args) => health::metrics::run(args),
        Command::Notify(args) => finished(health::notify::run(args)),
        Command::Peer(command) => commands::peer::run(command),
        Command::Raft(command) => raft::run(command),
        Command::SplitBrain(command) => data::split_brain::run(command),
        Command::Copies(command) => data::copies::run(command),
        Command::Loop(args) => units::loopdev::run(args),
        Command::Agent(selection) => units::agent::run(selection),
        Command::Failover(args) => units::failover::run(args),
        Command::Forwarder(command) => units::forwarder::run(command),
        Command::Relieve(args) => finished(units::relieve::run(args)),
        Command::Shutdown(command) => finished(units::shutdown::run(command)),
        Command::Gate(args) => units::gate::run(args),
        Command::Witness(command) => units::witness::run(command),
        Command::Completions(args) => {
            commands::completions::run(args, &mut offers::keep_shown(&Cli::command()))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_makes_sense_to_clap() {
        Cli::command().debug_assert();
    }

    #[test]
    fn the_configuration_may_be_named_before_the_command_and_behind_it() {
        for (typed, meant) in [
            ("ha --config F status --json", "ha status --json --config F"),
            (
                "ha --node=one --config=F plan",
                "ha plan --node=one --config=F",
            ),
            ("ha status --config F", "ha status --config F"),
            ("ha --version", "ha --version"),
            ("ha --config", "ha --config"),
            ("ha --config F move -- two", "ha move --config F -- two"),
        ] {
            let line = in_order(typed.split(' ').map(OsString::from));
            assert_eq!(line.join("".as_ref()), *meant.replace(' ', ""), "{typed}");
        }
        let line = "two-node-ha --config /f status --here";
        Cli::try_parse_from(in_order(line.split(' ').map(OsString::from))).unwrap();
    }
}
