//! `two-node-ha claims chore`: the agent's work on all files of a claim.

use two_node_ha_kube::{Api, claim};
use two_node_ha_node::claim_data;
use two_node_ha_planner::claims::{Chore, Claim, name_clone};
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_site::failure::Failure;

use crate::commands::snapshots::{Session, take_scheduled};

pub fn run(session: &Session<'_>, chore: &Chore) -> Result<(), Failure> {
    match chore {
        Chore::Snapshot => take_scheduled(session),
        Chore::SetGroup(volume, wanted) => {
            let data = claim_data(&session.storage.volume.mount_point, volume);
            let widen = |owner, mode, is_directory| wanted.widen_mode(owner, mode, is_directory);
            two_node_ha_trees::set_group(&data, wanted.group, &widen).map_err(Failure::of)?;
            session
                .order(ClaimsOrder::NoteGroup(volume.clone(), wanted.clone()))
                .map(drop)
        }
        Chore::Clone(name) => {
            let api = &*session.site.kube()?;
            let mut waiting = claim::list(api)
                .map_err(Failure::of)?
                .into_iter()
                .filter(|one| one.waits);
            let Some(claim) = waiting.find(|one| one.full_name() == *name) else {
                return Ok(());
            };
            clone(session, api, &claim)
                .inspect_err(|why| drop(claim::warn(api, &claim, &why.to_string())))
        }
    }
}

fn clone(session: &Session<'_>, api: &dyn Api, claim: &Claim) -> Result<(), Failure> {
    let (volume, _lock) = (name_clone(claim), session.lock()?);
    let sources = session
        .select(api, &|one| Some(one.full_name()) == claim.source)?
        .claims;
    let source = sources
        .first()
        .ok_or("its dataSource has no data: see `two-node-ha claims list`")?;
    session.order(ClaimsOrder::Reserve {
        volume: volume.clone(),
        claim: claim.full_name(),
        size: claim.wanted,
    })?;
    let data = claim_data(&session.storage.volume.mount_point, &volume);
    session
        .cloner()
        .fill_from_claim(api, source, &data)
        .map_err(Failure::of)?;
    session.order(ClaimsOrder::Complete(volume)).map(drop)
}
