//! `two-node-ha alone` beside a peer that runs, and has lost the disk with the newest data (I16).

use std::time::Duration;

use two_node_ha_command::{Call, succeed};
use two_node_ha_config::VolumeKind;
use two_node_ha_copies::unconfirmed::Unconfirmed;
use two_node_ha_health::copy;
use two_node_ha_health::copy::Freshness;
use two_node_ha_health::picture::{Node, PairStatus};
use two_node_ha_host::backing_disk::{NEWEST_COPY_LOST, STORAGE_NEWEST_COPY_LOST};
use two_node_ha_host::{snap, wait};
use two_node_ha_pacemaker::consent;
use two_node_ha_planner::condition::Condition;
use two_node_ha_planner::keepers::lead::{Holding, Lead};
use two_node_ha_protocol::peer::{Order, Response};
use two_node_ha_quorum as quorum;
use two_node_ha_site::VolumeSite;
use two_node_ha_site::confirm::typed;
use two_node_ha_site::failure::Failure;

use super::{Args, Choice, carry_out};
use crate::older_data::{Renewal, renew_epoch};
use crate::until_both::until_both;

const COMMAND: Duration = Duration::from_secs(60);

/// What this node's agent says about its lost disk, if it has one.
pub fn find_loss(node: &Node, volume: VolumeKind) -> Option<&Condition> {
    let kind = match volume {
        VolumeKind::Datastore => NEWEST_COPY_LOST,
        VolumeKind::Storage => STORAGE_NEWEST_COPY_LOST,
    };
    let all = &node.status.as_ref().ok()?.conditions;
    all.iter().find(|condition| condition.is(kind))
}

/// Whether the peer says that it lacks its copy, and either no node serves the volume, or this node does although that
/// copy was ahead.
pub fn applies(site: &VolumeSite, picture: &PairStatus) -> bool {
    let is_in_the_way = |theirs: Holding| {
        !is_served(site.kind, picture)
            || theirs.lead.is_some_and(Lead::is_ahead) && is_primary(site)
    };
    picture.peer().status.is_ok() && find_lacking_copy(site).is_some_and(is_in_the_way)
}

fn is_primary(site: &VolumeSite) -> bool {
    let own = copy::attached(&site.runner, &site.config.volume.resource);
    own.is_ok_and(|own| own.is_some_and(|own| own.is_primary()))
}

fn is_served(volume: VolumeKind, picture: &PairStatus) -> bool {
    match volume {
        VolumeKind::Datastore => picture.voter().is_some(),
        VolumeKind::Storage => picture.nodes.iter().any(Node::serves_storage),
    }
}

fn order(site: &VolumeSite, order: Order) -> Result<Response, String> {
    let pair = &site.pair;
    let peer = pair.runner.peer(&pair.paths, &pair.config, &pair.peer);
    Ok(quorum::order(&*peer, &pair.config, order)?)
}

fn find_lacking_copy(site: &VolumeSite) -> Option<Holding> {
    let storage = site.kind == VolumeKind::Storage;
    match order(site, Order::AskHolding { storage }) {
        Ok(Response::Holding(theirs)) if theirs.copy.is_lacking() => Some(theirs),
        Ok(_) | Err(_) => None,
    }
}

pub fn go(args: &Args, site: &VolumeSite, picture: &PairStatus) -> Result<(), Failure> {
    let (here, peer, volume) = (&site.me.name, &site.peer.name, site.kind);
    let refused = |why: String| format!("nothing was done: {why}");
    let worth = check_own_copy(site).map_err(refused)?;
    match find_loss(picture.peer(), volume) {
        Some(loss) => outln!("{}.", loss.what),
        None => outln!(
            "{peer} has no usable copy of {volume}, and {here}'s may lack writes that were on its disk."
        ),
    }
    outln!(
        "\n{here}'s copy will count as the newest. The writes that it lacks are LOST, even if the disk of {peer} works \
         again later.\n"
    );
    agree(args, site).map_err(refused)?;
    if find_lacking_copy(site).is_none() {
        let why =
            format!("{peer} has its disk again, or no longer answers: see `two-node-ha status`");
        return Err(refused(why).into());
    }
    let deadline = wait::deadline(Duration::from_secs(args.timeout));
    take_over(site, picture, worth).map_err(|why| {
        format!("{why}\nSee `two-node-ha status`, and run this command again to resume")
    })?;
    until_both(&site.pair, wait::left(deadline), |now| {
        is_served(volume, now)
    })?;
    outln!(
        "{here}'s copy of {volume} is served, and has no replica. Once {peer} has a new disk, on the voter: `two-node-ha \
         replace {peer}`"
    );
    Ok(())
}

fn check_own_copy(site: &VolumeSite) -> Result<Freshness, String> {
    let (here, volume) = (&site.me.name, site.kind);
    let own = copy::attached(&site.runner, &site.config.volume.resource)?;
    match own.as_ref().map(copy::worth) {
        None => Err(format!(
            "Pacemaker has not started DRBD on {here}. If {here} is on standby, first: `two-node-ha maintenance off \
             {here}`; otherwise see `crm_mon -1rf`"
        )),
        Some(Freshness::Partial | Freshness::None) => Err(format!(
            "{here} has no usable copy of {volume} either. `{}` shows whether it has kept an earlier one; see \
             two-node-ha-runbook(7), \"The disk with the newest data has failed\"",
            volume.command("copies list")
        )),
        Some(worth) => Ok(worth),
    }
}

fn agree(args: &Args, site: &VolumeSite) -> Result<(), String> {
    let (peer, alone) = (&site.peer.name, site.kind.command("alone"));
    match (&args.give_up, args.yes) {
        (None, _) => Err(format!("to accept that loss: `{alone} --give-up {peer}`")),
        (Some(_), true) => Ok(()),
        (Some(_), false) => typed(
            &format!("To give up the writes of {peer}, type its name: "),
            peer,
        ),
    }
}

/// The peer's ban keeps Pacemaker from promoting this copy until the peer learns of the choice.
fn take_over(site: &VolumeSite, picture: &PairStatus, worth: Freshness) -> Result<(), Failure> {
    let VolumeSite { config, runner, .. } = site;
    let storage = site.kind == VolumeKind::Storage;
    if is_served(site.kind, picture) {
        Choice::new(site).record(Lead::Chosen);
        return Ok(order(site, Order::GiveUpCopy { storage }).map(drop)?);
    }
    Unconfirmed::new(&site.paths.run_of_volume())
        .list()?
        .remove()?;
    if storage {
        // The peer's DRBD connects without its disk, so that the voter can mount the storage on either node.
        carry_out::allow_promotion(runner, &config.volume, &site.me.name, true)?;
    } else {
        let statuses = picture
            .nodes
            .iter()
            .filter_map(|node| node.status.as_ref().ok());
        let highest = statuses.map(|status| status.epoch).max().unwrap_or(0);
        let run = |words: &[&str]| {
            let call = Call::new(words[0], COMMAND).args(&words[1..]);
            Ok(succeed(runner, &call).map(drop)?)
        };
        let _consent = consent::give(&site.paths.run(), &config.volume.resource)?;
        // The agent outdates a promotable copy that it knows to be behind.
        Choice::new(site).record(Lead::Ahead);
        carry_out::take_copy(runner, config, &site.me.name, (Some(worth), true), || {
            renew_epoch(&site.pair, (highest, Renewal::IfOlder), run).map_err(|why| why.to_string())
        })?;
        snap::empty_api_cache(runner, config)?;
    }
    Choice::new(site).record(Lead::Chosen);
    order(site, Order::GiveUpCopy { storage })?;
    if !storage {
        carry_out::look_again(runner, config)?;
    }
    Ok(carry_out::forget_failures(runner, config)?)
}
