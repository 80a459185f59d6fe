//! `two-node-ha remove`: reverses `init`, one node after the other.

mod apart;
pub mod databases;
mod etcd;
pub(super) mod guards;
mod part;
pub mod purge;
mod services;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use two_node_ha_config::Config;
use two_node_ha_health::picture_of;
use two_node_ha_host::links;
use two_node_ha_host::store::Record as _;
use two_node_ha_host::systemctl;
use two_node_ha_host::wait;
use two_node_ha_kube::{Api, class};
use two_node_ha_node::Paths;
use two_node_ha_planner::record::Epoch;
use two_node_ha_site::Site;
use two_node_ha_site::config_file::Selection;
use two_node_ha_site::confirm::confirmed;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output::finished;
use two_node_ha_site::setup::offline_volume::OfflineVolume;
use two_node_ha_site::setup::{dated, file};
use two_node_ha_site::waiting::waiting_for;
use two_node_ha_site::witness;
use two_node_ha_site::workloads::drain::{clean_both, retried};

use crate::pair::ThisNode;
use crate::procedure;
use part::Part;
use services::Services;

/// Take this node out of two-node-ha: it runs the snap as before `init`, with the databases in their own places
///
/// First on the spare, then on the voter. Kubernetes' datastore is down while the voter's node is taken out. Nothing
/// is deleted: files that are no longer needed are listed at the end. If it is interrupted, run it again.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// This node had the voter's role last, and the cluster cannot be started any more to confirm that
    #[arg(long)]
    voter: bool,
    /// Do not ask
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    selection: Selection,
}

const COMMAND: Duration = Duration::from_secs(60);
/// How long the datastore may take to load the largest database.
const LOAD: Duration = Duration::from_secs(300);
const UNDO: &str = "systemctl enable --now corosync pacemaker; systemctl start two-node-ha-k8s";
const START: &str = "`systemctl daemon-reload` and `snap start`";

pub fn run(args: &Args) -> ExitCode {
    let this = procedure::selected_node(&args.selection).map_err(|failure| {
        let file = Paths::from_env().config();
        if file.exists() || dated::kept(&file).unwrap_or_default().is_empty() {
            return failure;
        }
        failure.with_help(&format!(
            "this node is taken out already. If its snap does not run: {START}"
        ))
    });
    finished(this.and_then(|this| go(args, &this)))
}

pub fn go(args: &Args, this: &ThisNode) -> Result<(), Failure> {
    let site = &this.site;
    let Site { paths, config, .. } = site;
    if !paths.accepted().exists()
        && !links::have_moved(paths, config)
        && !databases::are_plain(paths, config)
    {
        return Err(format!(
            "nothing was done: two-node-ha has never run on this node, and there is nothing to remove. To delete its \
             configuration: rm {}",
            paths.config().display()
        )
        .into());
    }
    let pair = this.alone()?;
    let decide =
        || guards::decide(site, args.voter).map_err(|why| format!("nothing was done: {why}"));
    let part = decide()?;
    let joins = part != Part::Voter && etcd::has_to_join(site);
    if joins {
        etcd::require_voter(site)?;
    }
    describe(site, part, joins);
    if let Some(storage) = &config.storage {
        outln!(
            "Pods with claims on the storage stop with the voter. Their data stays in {}, which `purge` leaves alone. To keep \
             them running, first `two-node-ha claims export` for each claim: see two-node-ha-storage(7).",
            storage.volume.backing.path().display()
        );
    }
    confirmed(args.yes, "Go on?", "nothing was done")?;
    if !args.yes && decide()? != part {
        return Err(
            "nothing was done: this node's role has changed meanwhile. Run the command again"
                .into(),
        );
    }
    part::note(paths, part)?;
    let services = Services {
        site,
        nodes: pair.nodes(),
    };
    services.stop()?;
    settle(site, part, joins).map_err(|why| {
        format!("{why}\nRun the command again; or, to undo what was stopped: {UNDO}")
    })?;
    let kept = put_aside(site)?;
    services
        .start()
        .map_err(|why| format!("{why}. {START} try once more"))?;
    let _waiting = waiting_for("the datastore to answer");
    // After a first start that has failed, the datastore may need the other node to be taken out, too.
    let may_wait = part == Part::Unmoved;
    if let Err(why) = wait::until_ok(if may_wait { COMMAND } else { LOAD }, || {
        guards::require_plain_service(site)
    }) {
        let words = format!("this node is taken out, but DELETE NOTHING yet: {why}");
        return may_wait
            .then(|| errln!("warning: {words}"))
            .ok_or_else(|| words.into());
    }
    let ask_api = || site.kube().and_then(|api| Ok(api.get("/readyz", &[])?));
    let _waiting = waiting_for("Kubernetes' API");
    if let Err(why) = wait::until_ok(LOAD, ask_api) {
        errln!(
            "warning: the datastore works, but this node's API server does not answer: {why}. See `journalctl -eu {}`",
            config.k8s.unit(config.k8s.distribution.api_server)
        );
    }
    if part == Part::Voter {
        clean_both(site, |_| Some(false));
        let resign = |api: Box<dyn Api>| Ok(retried(|| class::resign_default(&*api))?);
        if let Some(Err(why)) = (config.storage.as_ref()).map(|_| site.kube().and_then(resign)) {
            errln!(
                "warning: the storage's class may still be the default, and new claims would wait: {why}. See `kubectl get storageclass`"
            );
        }
    }
    outln!("{}", left(config, &kept));
    Ok(())
}

fn describe(site: &Site, part: Part, joins: bool) {
    let databases = match part {
        _ if joins => "It gets a member of etcd again: from then on, every write needs both nodes.",
        Part::Voter => {
            "The voter's databases go back to their own places. Kubernetes' datastore is down meanwhile, and comes back \
             here, with nobody to take over."
        }
        Part::Spare => {
            "The spare's databases go back to their own places. The other node stays the voter, with nobody to take over."
        }
        Part::Unmoved => "Its databases have not moved, and stay where they are.",
    };
    outln!(
        "{} is taken out of two-node-ha: Pacemaker, Corosync and DRBD are stopped and stay off, and the databases restart. {databases}",
        site.me.name
    );
}

/// Puts the databases in their own places. The peer may have died or come back while this node was stopped.
fn settle(site: &Site, part: Part, joins: bool) -> Result<(), String> {
    let Site { paths, config, .. } = site;
    let _waiting = waiting_for("both nodes to settle");
    if part == Part::Voter {
        take_off_the_volume(site)?;
        return wait::until_ok(COMMAND, || {
            guards::require_peer_out(site, &picture_of(site), true)
        });
    }
    if part == Part::Spare {
        wait::until_ok(COMMAND, || guards::check_spare(site, &picture_of(site)))?;
    }
    if joins {
        etcd::join(site)?;
    }
    databases::settle(paths, config, &|database| paths.spare(database))
}

fn take_off_the_volume(site: &Site) -> Result<(), String> {
    let Site { paths, config, .. } = site;
    let volume = OfflineVolume::mount(config, paths, &site.runner).map_err(|why| {
        format!("{why}. If the volume was not unmounted cleanly, the cluster has to run once more as the voter")
    })?;
    let (record, this) = (volume.record(), &site.me.name);
    let epoch = Epoch::read(&record).map_err(|error| error.to_string())?;
    let epoch = epoch.ok_or_else(|| format!("there is no {}", record.display()))?;
    if epoch.owner != *this
        || !epoch.is_complete()
        || epoch.epoch < guards::journal(site)?.highest_epoch
    {
        return Err(format!(
            "the databases on this node's volume (epoch {}, of {}) are not the newest of {this} as the voter",
            epoch.epoch, epoch.owner,
        ));
    }
    databases::settle(paths, config, &|database| volume.dir.join(database.name()))
}

/// Takes the files of two-node-ha out of service, and returns what is kept.
fn put_aside(site: &Site) -> Result<Vec<PathBuf>, String> {
    let Site { paths, config, .. } = site;
    databases::unmark(paths, config)?;
    witness::take_back(paths, &site.runner)?;
    for file in file::wanted(config, paths)? {
        file::take_back(&paths.at(&file.path))?;
    }
    let point = apart::give_back(&paths.mount_point(config))?;
    let mut kept = apart::put(paths)?;
    kept.extend(point);
    kept.extend(databases::first_days(paths, config)?);
    Ok(kept)
}

fn systemctl(site: &Site, words: &[&str]) -> Result<(), String> {
    Ok(systemctl::run(&site.runner, words, COMMAND).map(drop)?)
}

/// The closing message: which files the operator can delete, and the commands that finish the clean-up.
fn left(config: &Config, kept: &[PathBuf]) -> String {
    let kept: String = kept
        .iter()
        .map(|path| format!("  {}\n", path.display()))
        .collect();
    let backing = config.volume.backing.path().display();
    let (snap, command) = (&config.k8s.snap, config.k8s.distribution.snap);
    format!(
        "This node runs the snap by itself again: see `{command} status`.\n\n\
         Kept, and to be deleted once all is well:\n\
         {kept}  {backing}, the volume\n\n\
         Corosync's key is still in /etc/corosync/authkey, in case another cluster uses it\n\
         Refreshes of the snap are still held: snap refresh --unhold {snap}\n\
         The package is not needed any more:   apt-get remove two-node-ha"
    )
}
