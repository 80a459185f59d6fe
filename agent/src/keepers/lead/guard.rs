//! The steps of the keeper of the lead that cannot wait for the agent. DRBD's resource agent takes them itself.

use std::net::SocketAddr;

use two_node_ha_command::{Runner, describe_error};
use two_node_ha_config::Config;
use two_node_ha_copies::lead as record;
use two_node_ha_disk::{atomic, private_directory};
use two_node_ha_drbd::lead::{self, Lead, Sides};
use two_node_ha_drbd::{Resource, isolation, query};
use two_node_ha_node::Paths;

use super::holding;

/// Where Pacemaker is with DRBD's resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// The start connects DRBD as soon as it has a disk, also an empty one.
    BeforeStart,
    /// The notification of a start connects a DRBD that has no disk.
    AfterFailedStart,
    /// After the stop, only the disk knows of writes that have reached it alone.
    BeforeStop,
}

fn read_drbd(runner: &dyn Runner, config: &Config) -> Result<Option<Resource>, String> {
    // Without the module, drbdsetup would load it.
    if query::generation(runner).is_none() {
        return Ok(None);
    }
    let state = query::now(runner).map_err(|error| describe_error(&error))?;
    Ok(state.resource(&config.volume.resource).cloned())
}

/// Isolates DRBD and records the lead, where that is due. Only the keeper ends the isolation.
///
/// # Errors
/// If DRBD does not answer, or the rules or the record cannot be written.
pub fn keep(
    paths: &Paths,
    config: &Config,
    runner: &dyn Runner,
    moment: Moment,
) -> Result<(), String> {
    let (recorded, drbd) = (record::read(&paths.lead()), read_drbd(runner, config)?);
    // A disk that hangs must not hold up the stop of a DRBD that is down.
    if moment == Moment::BeforeStop && drbd.is_none() {
        return Ok(());
    }
    let has_failed = moment == Moment::AfterFailedStart;
    let own = holding::find(paths, config, (recorded, drbd.as_ref()), has_failed);
    let is_connected = drbd.as_ref().is_some_and(Resource::peer_connected);
    let peer = (config.peer_node()).filter(|_| own.lacks_needed_copy(is_connected));
    let isolated = peer.map_or(Ok(()), |peer| {
        isolation::begin(runner, SocketAddr::new(peer.drbd_address, config.drbd.port))
            .map_err(|error| error.to_string())?;
        let mark = paths.isolation_mark();
        (mark.parent().map_or(Ok(()), private_directory))
            .and_then(|()| atomic::replace(&mark, b""))
            .map_err(|error| format!("writing {}: {error}", mark.display()))
    });
    let due = own.find_urgent_record(recorded);
    due.map_or(Ok(()), |lead| {
        record::write(&paths.lead(), lead).map_err(|error| error.to_string())
    })
    .and(isolated)
}

/// Whether a promotion would serve a copy that the peer's has replaced.
///
/// # Errors
/// If DRBD does not answer.
pub fn is_replaced(paths: &Paths, config: &Config, runner: &dyn Runner) -> Result<bool, String> {
    let recorded = record::read(&paths.lead());
    // A takeover waits for this answer.
    if recorded != Some(Lead::Behind) {
        return Ok(false);
    }
    let drbd = read_drbd(runner, config)?;
    Ok(drbd.is_some_and(|drbd| lead::forbids_promotion(recorded, &Sides::of(&drbd))))
}
