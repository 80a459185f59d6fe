//! `two-node-ha claims`: the claims on the storage.

mod chore;
mod copy;
mod describe;
pub mod error;
pub mod exchange;
pub mod export;
mod import;
mod list;
mod rsync;
pub mod situation;
mod source;

use std::time::Duration;

use two_node_ha_config::{Storage, VolumeKind};
use two_node_ha_health::picture_of;
use two_node_ha_host::containerd::Containerd;
use two_node_ha_kube::source::Direction;
use two_node_ha_planner::claims::Chore;
use two_node_ha_planner::claims::listing::Entry;
use two_node_ha_procedures::pair;
use two_node_ha_procedures::procedure::{Options, selected_node};
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_release::containers;
use two_node_ha_site::Site;
use two_node_ha_site::config_file::{Selection, site};
use two_node_ha_site::failure::Failure;

use super::snapshots::Session;
use error::Error;
use exchange::Exchange;
use export::Export;
use situation::Import;

#[derive(Debug, Clone, clap::Subcommand)]
pub enum Command {
    /// List the claims on the storage with their use, the data that has no claim, and the claims on a node's own disk
    List {
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        selection: Selection,
    },
    /// Move a PersistentVolumeClaim onto the storage, or give it data on the storage whose PersistentVolume is gone
    ///
    /// It copies a rawfile, hostPath or local volume of either node while the application runs, restarts its pods
    /// for the rest, and compares. The claim keeps its name, and the old data is not deleted. Run it on the voter, and
    /// again if it is interrupted.
    Import(ImportArgs),
    /// Move a PersistentVolumeClaim from the storage to a new volume of another StorageClass
    ///
    /// It copies while the application runs, restarts its pods for the rest, and compares. The claim keeps its name, and
    /// the old data is not deleted. Run it on the voter, and again if it is interrupted.
    Export(ExportArgs),
    /// Clone a claim, apply a pod's group to it, or take the snapshot that is due, for the agent
    #[command(hide = true)]
    Chore {
        /// In JSON
        #[arg(value_parser = |text: &str| serde_json::from_str::<Chore>(text))]
        chore: Chore,
        #[command(flatten)]
        selection: Selection,
    },
    /// Describe the files below the current directory, for an import
    #[command(hide = true)]
    Describe {
        /// Also read the files, except those whose stamps are on standard input
        #[arg(long)]
        digests: bool,
    },
    /// Be rsync's remote shell, for an import
    #[command(hide = true)]
    Relay {
        /// The host, and the program with its arguments
        #[arg(last = true)]
        words: Vec<std::ffi::OsString>,
    },
}

#[derive(Debug, Clone, clap::Args)]
pub struct ImportArgs {
    /// The claim; its namespace is `default` unless one is given
    #[arg(value_name = "[NAMESPACE/]NAME")]
    claim: String,
    /// The node that has the files, if neither the volume nor a pod says that
    #[arg(long, value_name = "NODE")]
    from: Option<String>,
    /// Give the copy at least this size, such as 20GiB
    #[arg(long, value_name = "SIZE", value_parser = two_node_ha_config::parse_size, conflicts_with_all = ["adopt", "cancel"])]
    size: Option<u64>,
    /// Copy nothing, and give the claim this data, which `claims list` has as no-volume
    #[arg(long, value_name = "VOLUME", conflicts_with = "from")]
    adopt: Option<String>,
    /// Give an unfinished import up: the claim gets its old volume back
    #[arg(long, conflicts_with_all = ["from", "adopt"])]
    pub cancel: bool,
    #[command(flatten)]
    pub options: Options,
    /// How long the pods may take to end, and to run again
    #[arg(long, value_name = "SECONDS", default_value_t = 600)]
    timeout: u64,
    #[command(flatten)]
    selection: Selection,
}

#[derive(Debug, Clone, clap::Args)]
pub struct ExportArgs {
    /// The claim; its namespace is `default` unless one is given
    #[arg(value_name = "[NAMESPACE/]NAME")]
    claim: String,
    /// The StorageClass of the new volume
    #[arg(long, value_name = "CLASS", required_unless_present = "cancel")]
    pub class: Option<String>,
    /// Give the new volume at least this size, such as 20GiB
    #[arg(long, value_name = "SIZE", value_parser = two_node_ha_config::parse_size)]
    size: Option<u64>,
    /// Give an unfinished export up: the claim gets its old volume back
    #[arg(long, conflicts_with_all = ["class", "size"])]
    cancel: bool,
    /// Show the plan, and change nothing
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask
    #[arg(long)]
    yes: bool,
    /// How long the new volume may take to be mounted, and the pods to end and to run again
    #[arg(long, value_name = "SECONDS", default_value_t = 600)]
    timeout: u64,
    #[command(flatten)]
    selection: Selection,
}

pub fn run(command: &Command) -> Result<(), Failure> {
    match command {
        Command::List { json, selection } => list::run(&site(selection)?, *json),
        Command::Import(args) => import(args),
        Command::Export(args) => export(&site(&args.selection)?, args),
        Command::Chore { chore, selection } => {
            chore::run(&Session::open(&site(selection)?)?, chore)
        }
        Command::Describe { digests } => describe::run(*digests).map_err(Failure::of),
        Command::Relay { words } => rsync::relay(words),
    }
}

/// Whether this node has the storage mounted. Fails if neither has.
fn is_served_here(site: &Site) -> Result<bool, Failure> {
    site.volume(VolumeKind::Storage)?;
    let mount = site.agent().status()?.storage.map(|own| own.mount);
    match mount == Some(two_node_ha_planner::observation::Mount::ReadWrite) {
        false if !picture_of(site).peer().serves_storage() => {
            Err("no node is known to have the storage mounted: see `two-node-ha status`".into())
        }
        is_here => Ok(is_here),
    }
}

fn require_storage(site: &Site) -> Result<&Storage, Failure> {
    match (is_served_here(site)?, &site.config.storage) {
        (true, Some(storage)) => Ok(storage),
        _ => Err(format!(
            "nothing was done: {} has the storage mounted. Run this there",
            site.peer.name
        )
        .into()),
    }
}

fn ask_agent(site: &Site, order: ClaimsOrder) -> Result<Vec<Entry>, Error> {
    (site.agent().list_claims(order)).map_err(|why| Error::Agent(why.to_string()))
}

fn export(site: &Site, args: &ExportArgs) -> Result<(), Failure> {
    let storage = require_storage(site)?;
    let find_image = || {
        let settings = Containerd::find(&site.runner, &site.config, &site.paths)
            .and_then(|containerd| containerd.read_settings())
            .map_err(|why| why.to_string());
        let image = settings.and_then(|own| own.sandbox.ok_or("containerd names none".into()));
        image
            .map(|name| name.to_string())
            .map_err(|why| Error::Program {
                doing: "looking for the image of the pods' sandbox".into(),
                why,
            })
    };
    let export = Export {
        exchange: Exchange {
            direction: Direction::Export,
            typed: &args.claim,
            yes: args.yes,
            dry_run: args.dry_run,
            api: &*site.kube()?,
            order: &|order| ask_agent(site, order),
            within: Duration::from_secs(args.timeout),
        },
        voter: &site.me,
        storage,
        args,
        program: std::env::current_exe().map_err(Failure::of)?,
        find_image: &find_image,
        find_mount: &|pod, path, host_path| {
            containers::find_directory(&site.paths.at("/proc".as_ref()), pod, path, host_path)
        },
    };
    let _lock = pair::lock_and_ask_peer(site)?;
    (args.class.as_ref())
        .map_or_else(|| export.cancel(), |class| export.run(class))
        .map_err(Failure::of)
}

fn import(args: &ImportArgs) -> Result<(), Failure> {
    let this = selected_node(&args.selection)?;
    let site = &this.site;
    let storage = require_storage(site)?;
    let import = Import {
        exchange: Exchange {
            direction: Direction::Import,
            typed: &args.claim,
            yes: args.options.yes,
            dry_run: args.options.dry_run,
            api: &*site.kube()?,
            order: &|order| ask_agent(site, order),
            within: Duration::from_secs(args.timeout),
        },
        site,
        storage,
        args,
        program: std::env::current_exe().map_err(Failure::of)?,
    };
    if !args.cancel && import.needs_peer().map_err(Failure::of)? {
        let pair = this.log_in(args.options.ssh.as_deref())?;
        import
            .run(Some(&|words| pair.call_peer(words)))
            .map_err(Failure::of)
    } else {
        let _lock = pair::lock_and_ask_peer(site)?;
        if args.cancel {
            import.cancel()
        } else {
            import.run(None)
        }
        .map_err(Failure::of)
    }
}
