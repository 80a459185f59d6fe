//! `two-node-ha copies`: the protected copies of this node's data.

pub mod both;
mod drop;
mod hold;
mod list;
mod mount;
pub(super) mod progress;
mod restore;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use two_node_ha_copies::{Copies, CopyReason, Limits};
use two_node_ha_loopdev::Host;
use two_node_ha_procedures::pair;
use two_node_ha_procedures::pair::ThisNode;
use two_node_ha_site::config_file::{Selection, VolumeSelection, choose};
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output::failed;
use two_node_ha_site::{Site, VolumeSite};

use progress::Bar;

/// What to do with copies.
#[derive(Debug, Clone, clap::Subcommand)]
pub enum Command {
    /// List the copies, the oldest first
    List {
        /// Print one JSON object for a program
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        selection: VolumeSelection,
    },
    /// Make a copy now, which stays until it is dropped by hand
    ///
    /// The resource must be secondary, or down, on this node: a copy of data that is being written
    /// is worth little.
    Make {
        #[command(flatten)]
        selection: VolumeSelection,
    },
    /// Mount a copy read-only, to look into it or to take something out
    Mount {
        /// Name of the copy
        #[arg(value_name = "COPY")]
        copy: String,
        /// Where to mount it, instead of below /run/two-node-ha/copies
        #[arg(value_name = "DIR")]
        dir: Option<PathBuf>,
        #[command(flatten)]
        selection: VolumeSelection,
    },
    /// Replace this node's replica with a copy, and say how to give the other node the same data
    ///
    /// Only while the resource is down on this node, or without its disk. The current data is
    /// copied first.
    Restore {
        /// Name of the copy
        #[arg(value_name = "COPY")]
        copy: String,
        /// Do it
        #[arg(long)]
        yes: bool,
        /// Do not save the current data
        #[arg(long)]
        no_copy: bool,
        /// Do the rest as well: stop the cluster, make the other node follow, and start it again
        ///
        /// It logs in to the other node by ssh. If it is interrupted, the same command resumes.
        #[arg(long, conflicts_with = "storage")]
        both: bool,
        /// How ssh reaches the other node, as root or with sudo; its address by default
        #[arg(long, value_name = "DESTINATION", requires = "both")]
        ssh: Option<String>,
        #[command(flatten)]
        selection: VolumeSelection,
    },
    /// Drop a copy, or all of them
    Drop {
        /// Name of the copy
        #[arg(
            value_name = "COPY",
            required_unless_present = "all",
            conflicts_with = "all"
        )]
        copy: Option<String>,
        /// All copies, and incomplete ones left by a crash
        #[arg(long)]
        all: bool,
        /// Do it
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        selection: VolumeSelection,
    },
}

/// Returns a handle to this node's protected copies, without reading them.
fn copies(site: &VolumeSite) -> Copies {
    Copies::open(&site.config, site.paths.root())
}

/// The loop devices that a file is attached to.
fn loops(site: &VolumeSite, file: &Path) -> Result<Vec<PathBuf>, Failure> {
    let host = Host::rooted(site.paths.root());
    let devices = two_node_ha_loopdev::status(&host).map_err(Failure::of)?;
    let file = file.canonicalize().unwrap_or_else(|_| file.to_owned());
    Ok(devices
        .into_iter()
        .filter(|device| device.backing_file == file && !device.deleted)
        .map(|device| device.device)
        .collect())
}

pub fn run(command: &Command) -> ExitCode {
    match go(command) {
        Ok(text) => {
            out!("{text}");
            ExitCode::SUCCESS
        }
        Err(failure) => failed(failure),
    }
}

/// Works also with the configuration that was accepted last.
fn restore_both(site: Site, copy: &str, ssh: Option<&str>, keep: bool) -> Result<String, Failure> {
    let chosen = choose(&Selection::default(), &site.paths).ok();
    let toml = chosen.and_then(|chosen| String::from_utf8(chosen.bytes).ok());
    let this = ThisNode::new(site, toml.unwrap_or_default());
    both::run(&this, copy, ssh, keep, &|| hold::list_pods(&this.site))
}

/// Carries a command out and returns what is to be printed.
fn go(command: &Command) -> Result<String, Failure> {
    match command {
        Command::List { json, selection } => list::run(&copies(&selection.site()?), *json),
        Command::Make { selection } => make(&selection.site()?),
        Command::Mount {
            copy,
            dir,
            selection,
        } => mount::run(&selection.site()?, copy, dir.as_deref()),
        Command::Restore {
            copy,
            yes,
            no_copy,
            both,
            ssh,
            selection,
        } => {
            let site = selection.site()?;
            match (both, yes) {
                (false, _) => pair::lock(&site.paths).map_err(Failure::from).and_then(|_lock| restore::run(&site, copy, *yes, !*no_copy)),
                (true, true) => restore_both(site.pair, copy, ssh.as_deref(), !*no_copy),
                (true, false) => Err(format!(
                    "this would stop the cluster, put {copy} back on this node, and make the other one follow it: \
                     later writes are discarded, after a copy is made on each node. Add --yes to proceed"
                )
                .into()),
            }
        }
        Command::Drop {
            copy,
            all: _,
            yes,
            selection,
        } => drop::run(&selection.site()?, copy.as_deref(), *yes),
    }
}

fn make(site: &VolumeSite) -> Result<String, Failure> {
    let copies = copies(site);
    if restore::state(site)?.is_some_and(|drbd| drbd.primary) {
        return Err(format!(
            "{} is primary on this node, and its data is being written; make it secondary first, \
             or move the voter with `two-node-ha move`",
            copies.resource()
        )
        .into());
    }
    let mut bar = Bar::new("copying");
    let copy = copies.make(CopyReason::Asked, Limits::default(), &mut bar);
    drop(bar);
    let copy = copy.map_err(Failure::of)?;
    Ok(format!(
        "{} ({}), in {}\n",
        copy.name,
        copy.record.method.words(),
        copies.dir().display()
    ))
}
