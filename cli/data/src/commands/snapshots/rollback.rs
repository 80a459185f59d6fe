//! `two-node-ha snapshots rollback`: a restore of claims whose files come from a snapshot.

use std::time::Duration;

use two_node_ha_kube::Api;
use two_node_ha_node::clock;
use two_node_ha_planner::claims::listing::{Entry, State};
use two_node_ha_planner::claims::snapshots::ROOM_PER_FILE;
use two_node_ha_procedures::pair::lock_and_ask_peer;
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_repository::manifest::{Manifest, Saved};
use two_node_ha_site::confirm::confirmed;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::workloads::claim_pods::ClaimPods;

use super::{RollbackArgs, Session, take};
use crate::commands::restore::claims::{Error, Restore, Wanted, choose, show};

fn refuse(why: impl std::fmt::Display) -> String {
    format!("nothing was done: {why}")
}

pub fn run(args: &RollbackArgs, session: &Session<'_>) -> Result<(), Failure> {
    let (name, cloner, api) = (&args.name, session.cloner(), &*session.site.kube()?);
    let lock = session.lock()?;
    let snapshot = session
        .list()?
        .all
        .into_iter()
        .find(|one| one.name == *name);
    let snapshot = snapshot.ok_or_else(|| {
        refuse(format!(
            "there is no snapshot {name}. `two-node-ha snapshots list` has them"
        ))
    })?;
    let manifest = cloner.read_manifest(name).map_err(refuse)?;
    let origin = [name, &snapshot.time.to_string()]
        .map(String::as_str)
        .join(" ");
    let wanted =
        choose(&origin, &manifest, &args.claim, args.new_name.as_deref()).map_err(|why| {
            refuse(format!(
                "{why}. `two-node-ha snapshots list` shows the claims of {name}"
            ))
        })?;
    outln!("the snapshot {name} is of {}", clock::text(snapshot.time));
    show("snapshot", &wanted, &manifest, args.new_name.is_some());
    let restore = Restore {
        storage: session.storage,
        pods: ClaimPods {
            api,
            within: Duration::from_secs(args.timeout),
        },
        order: &|order| {
            let order = match order {
                ClaimsOrder::Reserve {
                    volume,
                    claim,
                    size,
                } => ClaimsOrder::ReserveShared {
                    volume,
                    claim,
                    size,
                },
                order => order,
            };
            session
                .order(order)
                .map_err(|why| Error::Refused(why.to_string()))
        },
        fill: &|saved, data| cloner.fill_from_snapshot(name, saved, data),
        wanted: &wanted,
        is_all: false,
    };
    restore.check().map_err(refuse)?;
    if !args.yes || args.dry_run {
        require_room(session, api, &wanted).map_err(refuse)?;
    }
    if args.dry_run {
        return Ok(());
    }
    confirmed(args.yes, "Do this?", "nothing was done")?;
    let _pair = lock_and_ask_peer(session.site)?;
    require_room(session, api, &wanted).map_err(refuse)?;
    let before = restore.fetch().and_then(|()| restore.replace()).map_err(|why| {
        format!("{why}\nThe claims are not rolled back yet, and their pods may be waiting. No data is lost: run the same command on the voter, or give up by `two-node-ha restore --cancel`")
    })?;
    let late =
        |why: Error| format!("the claims have the snapshot's files; do not run this again. {why}");
    if let Err(why) = keep_replaced(session, api, &restore.list_kept().map_err(late)?) {
        errln!("warning: what the claims had has not become a snapshot: {why}");
    }
    drop(lock);
    restore
        .show_kept()
        .and_then(|()| restore.start(&before))
        .map_err(late)?;
    outln!("the claims have the files of {name}, and any pods that they had are ready");
    Ok(())
}

/// The new files share their blocks with the snapshot. So room is needed for their inodes, for what is kept, and for a claim
/// that is new or was larger. An interrupted rollback has it already.
fn require_room(
    session: &Session<'_>,
    api: &dyn Api,
    wanted: &[Wanted<'_>],
) -> Result<(), Failure> {
    let entries = session.order(ClaimsOrder::Look)?;
    let is_left = |one: &&Wanted<'_>| entries.iter().all(|own| own.volume != one.name_fetched());
    let left = Vec::from_iter(wanted.iter().filter(is_left));
    let now = session.select(api, &|claim| {
        left.iter().any(|one| one.name == claim.full_name())
    })?;
    let mut bytes = session
        .cloner()
        .measure(&now.claims, &session.list()?)
        .map_err(Failure::of)?;
    for Wanted { saved, name, .. } in left {
        let had = entries
            .iter()
            .find(|own| own.claim == *name && own.state == State::Bound);
        bytes += saved
            .size
            .max(saved.needs)
            .saturating_sub(had.map_or(0, |own| own.size))
            + saved.files * ROOM_PER_FILE;
    }
    session
        .order(ClaimsOrder::MakeRoom {
            bytes,
            may_delete: false,
        })
        .map(drop)
}

/// Turns the directories from before into a snapshot, which shares their blocks with the others, and can be rolled back to.
fn keep_replaced(
    session: &Session<'_>,
    api: &dyn Api,
    kept: &[(&str, Entry)],
) -> Result<(), Failure> {
    let mut manifest = session.select(api, &|claim| {
        kept.iter().any(|(name, _)| *name == claim.full_name())
    })?;
    let replace = |now: Saved| {
        let (_, old) = kept.iter().find(|(name, _)| *name == now.claim)?;
        Some(Saved {
            volume: old.volume.clone(),
            needs: old.content.as_ref()?.choose_size(),
            frozen: true,
            ..now
        })
    };
    let claims = Vec::from_iter(manifest.claims.into_iter().filter_map(replace));
    if claims.is_empty() {
        return Ok(());
    }
    manifest = Manifest::default();
    manifest.claims = claims;
    let snapshot = take::prepare(&session.list()?, "before-rollback-", false);
    let (name, volumes) = (
        snapshot.name.clone(),
        manifest
            .claims
            .iter()
            .map(|one| one.volume.clone())
            .collect(),
    );
    session
        .cloner()
        .stage(None, snapshot, &mut manifest, true)
        .map_err(Failure::of)?;
    session.order(ClaimsOrder::KeepSnapshot(volumes))?;
    outln!(
        "what the claims had is the snapshot {name}. Once it is not needed: two-node-ha snapshots delete {name}"
    );
    Ok(())
}
