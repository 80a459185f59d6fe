//! `two-node-ha alone --storage`: the voter goes on with its own copy of the storage, which may lack writes.

use std::time::Duration;

use two_node_ha_config::VolumeKind;
use two_node_ha_copies::unconfirmed::Unconfirmed;
use two_node_ha_health::copy;
use two_node_ha_health::picture::PairStatus;
use two_node_ha_host::wait;
use two_node_ha_site::Site;
use two_node_ha_site::confirm::typed;
use two_node_ha_site::failure::Failure;

use super::steps::{self, Seen};
use super::{Args, Choice, go_on, life};
use crate::until_both::until_both;

pub(super) fn go(args: &Args, site: &Site, picture: &PairStatus) -> Result<(), Failure> {
    let (own, here, peer) = (
        site.volume(VolumeKind::Storage)?,
        &site.me.name,
        &site.peer.name,
    );
    if !picture.is_voter_here() {
        return Err(
            "nothing was done: the storage follows the voter. First: `two-node-ha alone`".into(),
        );
    }
    if picture.me().serves_storage() {
        outln!("nothing to do: {here} has the storage mounted");
        return Ok(());
    }
    let (volume, given_up) = (&own.config.volume, args.give_up.is_some());
    let mut seen = Seen {
        volume: own.kind,
        here: here.clone(),
        peer: peer.clone(),
        waits: false,
        copy: copy::look(&site.runner, &volume.resource)?,
        unconfirmed: Unconfirmed::new(&own.paths.run_of_volume()).is_marked(),
        contact: None,
    };
    let refused = |why: String| format!("nothing was done: {why}");
    Choice::new(&own).check(given_up).map_err(refused)?;
    let left = steps::left(&seen, given_up).map_err(refused)?;
    for (number, step) in left.iter().enumerate() {
        outln!("  {}. {}", number + 1, steps::explained(*step, &seen));
    }
    if !given_up && picture.me().storage().is_some_and(|own| own.excluded) {
        return Err(refused(format!("{peer} has writes that this copy lacks. To lose them: `two-node-ha alone --storage --give-up {peer}`")).into());
    } else if args.yes && !given_up {
        return Err(refused(format!("`--yes` does not accept the loss of {peer}'s writes: `two-node-ha alone --storage --yes --give-up {peer}`")).into());
    } else if !given_up {
        typed(
            &format!("To continue from {here}'s copy of the storage, type {here}: "),
            here,
        )
        .map_err(refused)?;
    }
    life::confirm_off(site, args.yes)?;
    if given_up {
        site.agent().trust_copy(own.kind)?;
    }
    let deadline = wait::deadline(Duration::from_secs(args.timeout));
    let older = go_on(&own, &mut seen, deadline, given_up, |_| Ok(()))?;
    until_both(site, wait::left(deadline), |picture| {
        picture.me().serves_storage()
    })?;
    outln!(
        "{here} has the storage mounted. {}",
        steps::afterwards(own.kind, peer, older)
    );
    Ok(())
}
