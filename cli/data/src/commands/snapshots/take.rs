//! `two-node-ha snapshots take`, and the snapshots of the schedule.

use std::time::Duration;

use serde_json::json;
use two_node_ha_host::claim_snapshots::Listed;
use two_node_ha_kube::Api;
use two_node_ha_node::clock;
use two_node_ha_planner::claims::snapshots::{ROOM_PER_FILE, Snapshot};
use two_node_ha_planner::claims::{BYTES_PER_FILE, Claim};
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_repository::manifest::Manifest;
use two_node_ha_repository::selection::is_backed_up;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output;
use two_node_ha_site::table::size;
use two_node_ha_site::waiting::waiting_for;

use super::{Session, TakeArgs, VERSION};

pub fn run(args: &TakeArgs, session: &Session<'_>) -> Result<(), Failure> {
    let (api, _lock) = (&*session.site.kube()?, session.lock()?);
    let refuse =
        |why: &dyn std::fmt::Display| Failure::from(format!("no snapshot was taken: {why}"));
    let is_meant = |claim: &Claim| {
        if args.all {
            is_backed_up(claim)
        } else {
            args.claims.contains(&claim.full_name())
        }
    };
    let mut manifest = session.select(api, &is_meant).map_err(|why| refuse(&why))?;
    let is_absent = |name: &&String| manifest.claims.iter().all(|one| one.claim != **name);
    if let Some(name) = args
        .claims
        .iter()
        .find(is_absent)
        .or(manifest.missing.keys().next())
    {
        return Err(refuse(&format!(
            "{name} is no bound claim on the storage. `two-node-ha claims list` has them"
        )));
    }
    let listed = session.list()?;
    let mut snapshot = prepare(&listed, "", false);
    if let Some(name) = &args.name {
        if session.store().locate(name).exists() {
            return Err(refuse(&format!(
                "{name} exists. Choose another --name, or `two-node-ha snapshots delete {name}`"
            )));
        }
        snapshot.name.clone_from(name);
    }
    let name = &snapshot.name.clone();
    let frozen = take(session, api, (snapshot, &listed), &mut manifest, !args.all)
        .map_err(|why| refuse(&why))?;
    let room = session
        .list()?
        .all
        .iter()
        .find(|one| one.name == *name)
        .map_or(0, |one| one.room);
    let claims = Vec::from_iter(manifest.claims.iter().map(|one| &*one.claim));
    match args.json {
        true => out!(
            "{}",
            output::json(
                &json!({"format": VERSION, "name": name, "claims": claims, "room": room, "frozen_seconds": frozen.as_secs_f64()})
            )?
        ),
        false => outln!(
            "the snapshot {name} has {}, and takes {}; no pod was frozen for more than {:.1} s\nto go back to it: two-node-ha snapshots rollback {name}",
            claims.join(", "),
            size(room),
            frozen.as_secs_f64()
        ),
    }
    Ok(())
}

pub fn take_scheduled(session: &Session<'_>) -> Result<(), Failure> {
    let (api, _lock) = (&*session.site.kube()?, session.lock()?);
    let (mut manifest, listed) = (session.select(api, &is_backed_up)?, session.list()?);
    take(
        session,
        api,
        (prepare(&listed, "scheduled-", true), &listed),
        &mut manifest,
        false,
    )
    .map(drop)
}

/// The record of the next snapshot, which is named by the time.
pub fn prepare(listed: &Listed, prefix: &str, scheduled: bool) -> Snapshot {
    let time = clock::now();
    let mut names = (time..).map(|at| format!("{prefix}{}", clock::compact(at)));
    Snapshot {
        name: names
            .find(|name| listed.all.iter().all(|one| one.name != *name))
            .unwrap_or_default(),
        number: listed
            .all
            .iter()
            .map(|one| one.number + 1)
            .max()
            .unwrap_or(1),
        time,
        scheduled,
        ..Snapshot::default()
    }
}

/// Returns the longest freeze. The room is there before the clone, whose blocks the pods may overwrite at once.
fn take(
    session: &Session<'_>,
    api: &dyn Api,
    (snapshot, listed): (Snapshot, &Listed),
    manifest: &mut Manifest,
    is_one_moment: bool,
) -> Result<Duration, Failure> {
    if manifest.claims.is_empty() {
        return Err(
            "the storage has no claim that a backup would have: see `two-node-ha claims list`"
                .into(),
        );
    }
    let (cloner, _waiting) = (session.cloner(), waiting_for("the clones of the claims"));
    // The exact room takes a further pass over all files.
    let most = manifest
        .claims
        .iter()
        .map(|one| one.needs + one.needs / BYTES_PER_FILE * ROOM_PER_FILE)
        .sum();
    if session
        .order(ClaimsOrder::MakeRoom {
            bytes: most,
            may_delete: false,
        })
        .is_err()
    {
        let bytes = cloner
            .measure(&manifest.claims, listed)
            .map_err(Failure::of)?;
        session.order(ClaimsOrder::MakeRoom {
            bytes,
            may_delete: true,
        })?;
    }
    session.wait_until_swept()?;
    let staged = cloner
        .stage(Some(api), snapshot, manifest, is_one_moment)
        .map_err(Failure::of);
    let kept = staged.and_then(|frozen| {
        session
            .order(ClaimsOrder::KeepSnapshot(Vec::new()))
            .map(|_| frozen)
    });
    // The agent would find it only at its next look.
    kept.inspect_err(|_| {
        drop(session.order(ClaimsOrder::MakeRoom {
            bytes: 0,
            may_delete: false,
        }))
    })
}
