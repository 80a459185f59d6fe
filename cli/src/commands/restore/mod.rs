//! `two-node-ha restore`: makes the datastore equal to a backup.

pub(super) mod order;

use std::fs::File;
use std::io::Seek as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use two_node_ha_backup as backup;
use two_node_ha_backup::{Error, Plan};
use two_node_ha_config::{Config, PATH};
use two_node_ha_copies::time;
use two_node_ha_datastore::key_store::Keys;
use two_node_ha_datastore::{Datastore as _, Local, PATIENCE};
use two_node_ha_host::snap::installed::{Installed, minor};
use two_node_ha_host::store::hold;
use two_node_ha_host::wait;
use two_node_ha_planner::printable::printable;

use super::backup::{describe, open, own_directory};
use super::{pair, typed};
use crate::backup::{make, names};
use crate::failure::Failure;
use crate::health::picture_of;
use crate::output::finished;
use crate::pair::ThisNode;
use crate::site::Site;
use crate::tasks::{Configuration, HERE, NodeState, THERE};
use crate::workloads::drain;

/// Put a backup into service: every object of Kubernetes becomes what it was then
///
/// It checks the file, shows what would be added, changed and deleted, and asks. Kubernetes' API is off on both nodes
/// meanwhile, and what the datastore has now is kept as another backup. It logs in to the other node by ssh. If it is
/// interrupted, run it again. The backup may be from another cluster, or from the other kind of datastore.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// A file of `two-node-ha backup`
    file: PathBuf,
    #[command(flatten)]
    options: pair::Options,
    /// Finish an interrupted restore without the other node, which is gone
    #[arg(long, conflicts_with = "ssh")]
    here: bool,
}

/// How long the API server may take to start.
const API: Duration = Duration::from_secs(300);
/// The time between two lines of progress.
const PROGRESS: Duration = Duration::from_secs(5);

pub fn run(args: &Args) -> ExitCode {
    finished(pair::this_node().and_then(|this| go(args, &this)))
}

fn go(args: &Args, this: &ThisNode) -> Result<(), Failure> {
    let site = &this.site;
    let mark = hold::mark(&site.paths)?;
    let work = Work {
        site,
        keys: Keys::new(&site.paths, &site.config),
        file: open(&args.file)?,
        name: &args.file,
    };
    let plan = work
        .plan()
        .map_err(|why| format!("nothing was done: {why}"))?;
    outln!("{}: {}", args.file.display(), describe(&plan.backup));
    let snap = Installed::here(&site.runner, &site.config);
    let then = plan.backup.manifest.origin.kubernetes.as_deref();
    let now = snap.as_ref().map(|snap| snap.version.as_str());
    if let Some(warning) = versions(then, now, &site.config)? {
        errln!("warning: {warning}");
    }
    out!("{}", table(&plan));
    if plan.kinds.is_empty() && mark.is_none() {
        outln!("there is nothing to restore: the datastore has what the backup has");
        return Ok(());
    }
    outln!(
        "Kubernetes' API is off meanwhile, on both nodes. Afterwards pods start and stop as the backup has them; the \
         contents of their volumes are not restored. What the datastore has now is kept in {}.",
        site.config.backup.directory.display()
    );
    if args.options.dry_run {
        return Ok(());
    }
    let kept = put_into_service(args, this, &work)?;
    outln!("the backup is restored, and was compared again. The data from before is in {kept}");
    wait_for_the_api(site)?;
    // The backup may be from a time when a node was marked as off. Both run now.
    if !args.here {
        drain::clean_both(site);
    }
    Ok(())
}

/// Returns where the data from before is kept.
pub(super) fn put_into_service(
    args: &Args,
    this: &ThisNode,
    data: &dyn order::Data,
) -> Result<String, Failure> {
    let site = &this.site;
    let pair = match args.here {
        true => this.alone()?,
        false => this.log_in(args.options.ssh.as_deref())?,
    };
    if !args.options.yes {
        let name = &site.config.cluster.name;
        typed(
            &format!("Type the cluster's name, {name}, to restore it: "),
            name,
        )?;
    }
    let nodes = pair.nodes();
    let seen = nodes.look()?;
    check_nodes(site, &seen, args.here).map_err(|why| format!("nothing was done: {why}"))?;
    if args.here {
        // Only the other node's mark could show that nothing was written since this one's.
        outln!(
            "what the datastore has now, which may be half a restore, is kept in {}",
            data.keep()?
        );
    }
    Ok(order::restore(
        &nodes,
        seen.map(|node| node.restoring),
        data,
    )?)
}

/// Fails if a control plane could run through the restore (I14).
fn check_nodes(site: &Site, seen: &[NodeState; 2], is_alone: bool) -> Result<(), String> {
    let peer = &site.peer.name;
    seen[HERE].require_two_members(&site.config)?;
    if seen[THERE].configuration != Configuration::Same {
        return Err(format!(
            "{peer} has another {PATH}: make it the same on both nodes"
        ));
    }
    if !is_alone {
        return Ok(());
    }
    // The mark gets its text only after the other node has got one, which keeps its API off if it comes back.
    if seen[HERE].restoring.as_ref().is_none_or(String::is_empty) {
        return Err(
            "--here only finishes a restore that has begun to write. A new one needs both nodes"
                .into(),
        );
    }
    let picture = picture_of(site);
    let is_online = picture
        .cluster
        .as_ref()
        .map_err(ToString::to_string)?
        .node(peer)
        .is_some_and(|node| node.online);
    if is_online || picture.peer().state().is_some() || !picture.is_voter_here() {
        return Err(format!(
            "--here is for a voter whose peer is gone. {} While {peer} runs, leave --here out",
            picture.outlook().1
        ));
    }
    Ok(())
}

/// An API server may not understand the objects of a newer one, or of a much older one.
fn versions(
    then: Option<&str>,
    now: Option<&str>,
    config: &Config,
) -> Result<Option<String>, String> {
    if then.is_some() && now.is_none() {
        return Err(format!(
            "nothing was done: snapd does not say which Kubernetes this node has, and it may be too old for the backup. \
             Run this again once `snap list {}` works",
            config.k8s.snap
        ));
    }
    let Some((then, now)) = then.and_then(minor).zip(now.and_then(minor)) else {
        return Ok(Some("the versions of Kubernetes cannot be compared".into()));
    };
    if then > now {
        return Err(format!(
            "nothing was done: the backup is from Kubernetes 1.{then}, and this cluster has 1.{now}. First: \
             two-node-ha refresh --channel {}",
            config.k8s.distribution.channel(then)
        ));
    }
    Ok((now > then + 1).then(|| {
        format!("the backup is from Kubernetes 1.{then}: 1.{now} cannot read objects in a version that was removed since")
    }))
}

fn table(plan: &Plan) -> String {
    let mut text = String::new();
    for (kind, counts) in &plan.kinds {
        if text.is_empty() {
            text += "     add  change  delete\n";
        }
        let (add, change, delete) = (counts.add, counts.change, counts.delete);
        text += &format!("{add:>8}{change:>8}{delete:>8}  {}\n", printable(kind));
    }
    text
}

fn wait_for_the_api(site: &Site) -> Result<(), Failure> {
    outln!("waiting for Kubernetes' API");
    let local = Local::new(&site.config.clone().into(), &site.paths);
    let mut last = String::new();
    let ready = wait::until(wait::deadline(API), Duration::from_secs(1), || {
        Ok::<_, Failure>(local.api(PATIENCE).map_err(|why| last = why).ok())
    })?;
    ready.ok_or_else(|| {
        format!("the API server is not ready: {last}. See `two-node-ha status`").into()
    })
}

struct Work<'a> {
    site: &'a Site,
    keys: Keys,
    /// Stays open, so that the file that was checked is the one that is restored.
    file: File,
    name: &'a Path,
}

impl Work<'_> {
    fn read<T>(&self, with: impl FnOnce(&File) -> Result<T, Error>) -> Result<T, String> {
        let name = self.name.display();
        (&self.file).rewind().map_err(|error| {
            format!("{name} has to be a file, as it is read more than once: {error}")
        })?;
        with(&self.file).map_err(|error| match error {
            Error::Datastore(_) => format!("{error}. See `two-node-ha status`"),
            _ => format!("{name}: {error}"),
        })
    }

    fn plan(&self) -> Result<Plan, String> {
        self.read(|file| backup::plan(file, &self.keys))
    }
}

impl order::Data for Work<'_> {
    fn keep(&self) -> Result<String, String> {
        let path = names::before_restore(self.site, time::now());
        make(self.site, &self.keys, &own_directory(self.site)?)?.keep_as(&path)?;
        Ok(format!("{} on {}", path.display(), self.site.me.name))
    }

    fn write(&self) -> Result<(), String> {
        let mut said: Option<Instant> = None;
        let mut progress = |done| {
            if said.is_none_or(|said| said.elapsed() > PROGRESS) {
                said = Some(Instant::now());
                outln!("  {done} keys are written");
            }
        };
        self.read(|file| backup::restore(file, &self.keys, &mut progress))?;
        match self.plan()?.kinds.is_empty() {
            true => Ok(()),
            false => Err(
                "the datastore differs from the backup again: stop whatever else writes to it"
                    .into(),
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::world::config;

    use super::*;

    #[test]
    fn a_silent_snapd_does_not_waive_the_comparison_of_versions() {
        let why = versions(Some("v1.35.0"), None, &config()).unwrap_err();
        assert!(why.contains("`snap list k8s`"), "{why}");
    }

    #[test]
    fn the_advised_channel_is_one_that_microk8s_has() {
        let mut config = config();
        config.k8s.distribution = two_node_ha_config::Distribution::MICROK8S;
        let why = versions(Some("v1.35.0"), Some("v1.34.2"), &config).unwrap_err();
        assert!(why.ends_with("--channel 1.35/stable"), "{why}");
    }

    #[test]
    fn a_backup_of_a_newer_kubernetes_is_refused_and_a_much_older_one_is_warned_of() {
        let onto_34 = |then| versions(then, Some("v1.34.2"), &config());
        let why = onto_34(Some("v1.35.0")).unwrap_err();
        assert!(why.ends_with("--channel 1.35-classic/stable"), "{why}");
        for fits in ["v1.34.9", "v1.33.0"] {
            assert_eq!(onto_34(Some(fits)), Ok(None));
        }
        assert!(onto_34(Some("v1.32.0")).unwrap().is_some());
        assert!(onto_34(None).unwrap().is_some());
    }
}
