//! `two-node-ha raft give-up NODE`: the operator accepts the loss of the log entries that a node has on its own disk,
//! and the volume lacks.

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use two_node_ha_config::Config;
use two_node_ha_datastore::logs;
use two_node_ha_disk as disk;
use two_node_ha_host::mounts;
use two_node_ha_node::Paths;
use two_node_ha_node::database::{is_raft_file, raft_directory};
use two_node_ha_planner::observation::{LogRelation, Mount};
use two_node_ha_planner::{Database, State};
use two_node_ha_site::config_file::{Selection, site};
use two_node_ha_site::exit;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output::failed;
use two_node_ha_site::{Agent, Site};

/// Arguments of `raft give-up`.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// The node whose own log is given up
    #[arg(value_name = "NODE")]
    whose: String,
    /// Do it; without this it only says what would be given up
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    selection: Selection,
}

pub fn run(args: &Args) -> ExitCode {
    match go(args) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => exit::FAILURE.into(),
        Err(error) => failed(error),
    }
}

/// Returns whether the log was given up.
fn go(args: &Args) -> Result<bool, Failure> {
    let site = site(&args.selection)?;
    let own = site.other(&args.whose)?.name == site.peer.name;
    let Site { paths, config, .. } = site;
    match mounts::of_volume(&paths, &config) {
        Ok(Mount::ReadWrite) => {}
        Ok(_) => {
            return Err(format!(
                "the volume is not mounted on {}: run this on the node where it is, which is the one \
                 that is blocked",
                config.volume.mount_point.display()
            )
            .into());
        }
        Err(error) => return Err(format!("reading the mounts: {error}").into()),
    }
    if paths.token().exists() {
        return Err(
            "the databases of this node are running or may start: nothing can be given up meanwhile".into(),
        );
    }
    if let Some(doing) = at_work(&paths) {
        return Err(format!(
            "the agent of this node is working on the databases ({doing}): wait until `two-node-ha status` says \
             `blocked`; only then is there something to give up"
        )
        .into());
    }
    for database in config.k8s.dqlite_databases() {
        let place = place(&paths, &config, database, own, &args.whose);
        outln!(
            "{database}: {}",
            said(&paths, &config, database, &place, &args.whose)
        );
    }
    if !args.yes {
        outln!(
            "Nothing was changed. With --yes this is given up; any local copy of it is set aside."
        );
        return Ok(false);
    }
    for database in config.k8s.dqlite_databases() {
        let place = place(&paths, &config, database, own, &args.whose);
        let done = if own {
            put_aside(&paths, database, &place)
        } else {
            call_complete(&place)
        };
        done.map_err(|error| format!("giving up {}: {error}", place.display()))?;
    }
    outln!(
        "The entries that {} has and the volume lacks are given up. `crm_resource --cleanup` lets Pacemaker try again",
        args.whose
    );
    Ok(true)
}

/// Describes what the agent is doing, if it is working on the databases: it might be about to adopt the very log that
/// the operator wants to discard. Returns `None` if the agent is idle (blocked, or waiting for Pacemaker) or not
/// running.
fn at_work(paths: &Paths) -> Option<String> {
    let status = Agent::new(paths).status().ok()?;
    let working = match status.state {
        State::Recovering | State::PrimaryRunning | State::Draining | State::Syncing => true,
        State::Probing
        | State::PrimaryPrep
        | State::SecondaryWait
        | State::SecondaryRunning
        | State::Blocked => status.doing.is_some(),
    };
    working.then(|| match &status.doing {
        Some(doing) => format!("{}: {doing}", status.state),
        None => status.state.to_string(),
    })
}

fn place(paths: &Paths, config: &Config, database: Database, own: bool, node: &str) -> PathBuf {
    if own {
        raft_directory(database, &paths.spare(database))
    } else {
        paths.peer_log(config, node, database)
    }
}

/// A description of the entries that are given up.
fn said(paths: &Paths, config: &Config, database: Database, place: &Path, node: &str) -> String {
    let volume = raft_directory(database, &paths.on_volume(config, database));
    if !place.is_dir() {
        return format!(
            "everything written on {node} after the end of the volume's log; the amount is unknown"
        );
    }
    match logs::compare(&volume, place) {
        LogRelation::Within => "nothing: the volume has all of it".into(),
        LogRelation::Ahead { first, last } => format!(
            "the entries {first} to {last} in {}, which continue the volume's log and would be TAKEN if they were \
             not given up",
            place.display()
        ),
        LogRelation::Diverged { volume, other, at } => format!(
            "the log in {}, up to index {} (the volume's ends at {}{})",
            place.display(),
            other.index,
            volume.index,
            at.map_or(String::new(), |at| format!("; they differ from {at} on"))
        ),
        LogRelation::Unknown(why) => format!("the log in {} ({why})", place.display()),
    }
}

/// Moves the log of this node into the quarantine.
fn put_aside(paths: &Paths, database: Database, raft: &Path) -> io::Result<()> {
    if !raft.is_dir() {
        return Ok(());
    }
    let quarantine = paths.quarantine();
    let part = quarantine.join(format!(".{database}-given-up.part"));
    disk::private_directory(&part)?;
    for entry in std::fs::read_dir(raft)? {
        let entry = entry?;
        let name = entry.file_name();
        if is_raft_file(&name.to_string_lossy()) && entry.path().is_file() {
            disk::rename(&entry.path(), &part.join(&name))?;
        }
    }
    let since = std::time::UNIX_EPOCH
        .elapsed()
        .unwrap_or_default()
        .as_secs();
    disk::rename_new(
        &part,
        &quarantine.join(format!("{database}-given-up-{since}")),
    )
}

/// Moves the log fetched from the peer aside, and leaves an empty directory. The agent takes that to mean that the peer
/// has no stray entries.
fn call_complete(fetched: &Path) -> io::Result<()> {
    if fetched.is_dir() {
        let since = std::time::UNIX_EPOCH
            .elapsed()
            .unwrap_or_default()
            .as_secs();
        let name = fetched.file_name().unwrap_or_default().to_string_lossy();
        disk::rename_new(
            fetched,
            &fetched.with_file_name(format!("{name}-given-up-{since}")),
        )?;
    }
    if let Some(parent) = fetched.parent() {
        disk::private_directory(parent)?;
    }
    disk::private_directory(fetched)
}
