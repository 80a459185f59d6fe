//! The restore of a backup in the repository: the claims' files are fetched, then the datastore is restored, and then the
//! claims that it has get those files.

use std::time::Duration;

use two_node_ha_planner::printable::printable;
use two_node_ha_procedures::pair::{ThisNode, lock_and_ask_peer};
use two_node_ha_repository::catalog::Backup;
use two_node_ha_repository::fetch::Opened;
use two_node_ha_repository::fill::Filling;
use two_node_ha_repository::manifest::Manifest;
use two_node_ha_repository::sender::Sender;
use two_node_ha_repository::{Restic, fetch, shorten};
use two_node_ha_site::Site;
use two_node_ha_site::backup::repository;
use two_node_ha_site::backup::whole::lock_backups;
use two_node_ha_site::confirm::confirmed;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::waiting::waiting_for;
use two_node_ha_site::workloads::claim_pods::ClaimPods;

use super::args::{Args, Part};
use super::claims::{Error, Restore, choose, show};
use super::latest::{self, LATEST};
use super::work::Source;
use super::{datastore, namespace};

fn refuse(why: impl std::fmt::Display) -> String {
    format!("nothing was done: {why}")
}

pub fn run(args: &Args, this: &ThisNode, typed: &str) -> Result<(), Failure> {
    let (site, waiting) = (&this.site, waiting_for("the repository"));
    let _no_backup = lock_backups(site)?;
    let restic = &repository::open(&site.paths, &site.config).map_err(refuse)?;
    let backup = &find(restic, typed, site).map_err(refuse)?;
    let name = &backup.name;
    if typed == LATEST {
        outln!(
            "the latest backup is {name}, of the cluster {}",
            shorten(&backup.cluster)
        );
    }
    let Opened {
        datastore: file,
        manifest,
        descriptions,
    } = fetch::open(restic, backup).map_err(refuse)?;
    drop(waiting);
    let (source, is_all) = (
        Source {
            file,
            name: name.as_ref(),
        },
        args.claim.is_empty(),
    );
    if args.only == Some(Part::Datastore)
        || is_all
            && args.namespace.is_none()
            && args.only.is_none()
            && site.config.storage.is_none()
            && manifest == Manifest::default()
    {
        return datastore::run(args, this, source, None).map(drop);
    }
    let filling = Filling {
        restic,
        backup,
        descriptions: descriptions.as_ref(),
    };
    let origin = format!("{name} {}", backup.uid);
    let mut wanted =
        choose(&origin, &manifest, &args.claim, args.new_name.as_deref()).map_err(|why| {
            refuse(format!(
                "{why}. `two-node-ha restore {name} --dry-run` shows the backup's claims"
            ))
        })?;
    if let Some(namespace) = &args.namespace {
        wanted.retain(|one| one.name.split('/').next() == Some(namespace));
    }
    for one in &mut wanted {
        let (quota, given) = (
            filling.measure(one.saved).map_err(refuse)?,
            args.size.unwrap_or(0),
        );
        (one.quota.ample, one.quota.least) = (quota.ample.max(given), quota.least.max(given));
    }
    if wanted.iter().any(|one| one.saved.description.is_none()) {
        errln!(
            "warning: this backup is of version 0.4.0, and has no description of the files. Only their content, number and length can be compared"
        );
    }
    if let Some(name) = &args.namespace {
        return namespace::run(args, site, (name, &source), Some((wanted, &filling)));
    }
    show("backup", &wanted, &manifest, args.new_name.is_some());
    let storage = site
        .config
        .storage
        .as_ref()
        .filter(|own| repository::is_mounted(site, &own.volume));
    let storage = storage.ok_or_else(|| refuse("the claims need [storage], mounted here. Run this on the voter; if there is none, first with `--only datastore`"))?;
    let restore = Restore {
        storage,
        pods: ClaimPods {
            api: &*site.kube()?,
            within: Duration::from_secs(args.timeout),
        },
        order: &|order| {
            site.agent()
                .list_claims(order)
                .map_err(|why| Error::Refused(why.to_string()))
        },
        fill: &|saved, data| filling.fill(saved, data),
        wanted: &wanted,
        is_all,
    };
    let mut is_asked = false;
    if is_all && args.only.is_none() {
        let first = || {
            restore.fetch().map_err(|why| {
                format!("{why}\nIf Kubernetes' API does not work, or a claim is damaged: first `--only datastore`, then `--only claims` or --claim. `two-node-ha restore --cancel` deletes what was fetched")
            })
        };
        is_asked = datastore::run(args, this, source, Some(&first))?;
    } else {
        restore.check().map_err(refuse)?;
    }
    match (args.options.dry_run, is_asked, is_all) {
        (true, ..) => return Ok(()),
        (_, true, _) => {}
        (.., true) => args.confirm(&site.config)?,
        _ => confirmed(args.options.yes, "Do this?", "nothing was done")?,
    }
    let again = if is_all {
        format!("`two-node-ha restore {name} --only claims`")
    } else if typed == LATEST {
        format!("the same command with {name} in place of {LATEST}")
    } else {
        "the same command".into()
    };
    let unfinished = |why: String| {
        format!(
            "{why}\nThe claims are not restored yet, and their pods may be waiting. No data is lost: run {again} on the voter, or give up by `two-node-ha restore --cancel`"
        )
    };
    let _lock = lock_and_ask_peer(site).map_err(unfinished)?;
    let before = restore
        .fetch()
        .and_then(|()| restore.replace())
        .map_err(|why| unfinished(why.to_string()))?;
    let late = |why| format!("the data is restored; do not run this again. {why}");
    restore.show_kept().map_err(late)?;
    let mut left = restore.list_unrestored().map_err(late)?;
    left.extend(manifest.missing.keys().filter(|_| is_all).cloned());
    if !left.is_empty() {
        return Err(format!("these claims are NOT restored: {}. All others have their files. Use --claim, with this backup or an earlier one", printable(&Vec::from_iter(left).join(", "))).into());
    }
    restore.start(&before).map_err(late)?;
    outln!("the claims are restored, and any pods that they had are ready");
    Ok(())
}

/// Of two sites that share the repository and the second, this one is meant.
fn find(restic: &Restic<'_>, name: &str, site: &Site) -> Result<Backup, Error> {
    let (sender, catalog) = (
        Sender::of(&site.paths, &site.config),
        restic.list(Restic::PATIENCE)?,
    );
    repository::warn_of_gaps(&catalog);
    let finished = catalog.backups.into_iter().filter(Backup::is_finished);
    if name == LATEST {
        let is_own = |one: &Backup| one.cluster == site.config.cluster.name && sender.has_made(one);
        return latest::choose(finished.collect(), is_own)
            .map_err(|why| Error::Refused(why.into()));
    }
    finished
        .filter(|one| one.name == name)
        .max_by_key(|one| {
            (
                one.cluster == site.config.cluster.name,
                sender.has_made(one),
            )
        })
        .ok_or_else(|| {
            Error::Refused(format!(
                "the repository has no backup {name}. `two-node-ha restore` lists them"
            ))
        })
}
