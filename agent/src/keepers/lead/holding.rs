//! What this node has of a volume, by DRBD's state and the metadata on the disk.

use two_node_ha_command::{Runner, describe_error};
use two_node_ha_config::Config;
use two_node_ha_copies::unconfirmed::is_only_current_copy;
use two_node_ha_copies::{generation_on, lead as record};
use two_node_ha_drbd::lead::{Lead, Sides, follow, follow_failure, report};
use two_node_ha_drbd::{ConnectionState, DiskState, Resource, query};
use two_node_ha_node::Paths;
use two_node_ha_planner::keepers::lead::{Holding, OwnCopy};

use crate::keepers::Board;

/// `has_failed` says whether DRBD has dropped the disk, or failed to attach it, and has not had it since.
pub(super) fn find(
    paths: &Paths,
    config: &Config,
    (recorded, drbd): (Option<Lead>, Option<&Resource>),
    has_failed: bool,
) -> Holding {
    let disk = paths.at(config.volume.backing.path());
    let read_metadata = || generation_on(&disk);
    let unattached = if has_failed {
        OwnCopy::Failed
    } else {
        OwnCopy::Idle
    };
    let Some(drbd) = drbd else {
        let metadata = read_metadata();
        let is_outdated = metadata
            .as_ref()
            .is_some_and(|own| own.consistent && !own.up_to_date);
        let copy = match metadata {
            // Before the first set-up there is no disk yet.
            None if recorded.is_none() => unattached,
            None => OwnCopy::Failed,
            Some(own) if own.just_created => OwnCopy::Empty,
            Some(own) if !own.consistent && !has_failed => OwnCopy::Partial,
            Some(_) => unattached,
        };
        let is_newer = || (config.peer_node()).is_some_and(|it| is_only_current_copy(&disk, it.id));
        let lead = match recorded {
            Some(Lead::Even | Lead::Behind) | None if is_outdated => Some(Lead::Behind),
            // A power cut has come before the record.
            Some(Lead::Even) if is_newer() => Some(Lead::Ahead),
            _ => recorded,
        };
        return Holding { copy, lead };
    };
    let sides = Sides::of(drbd);
    let lead = match sides.own {
        // local-io-error is running. An isolation erases what that handler reads, so the keeper draws the same conclusion.
        DiskState::Failed => follow_failure(recorded, &sides),
        _ => follow(recorded, &sides),
    };
    // `drbdadm up` attaches before it connects, and `down` disconnects before it detaches.
    let is_running = drbd.is_primary()
        || (drbd.peers.iter()).any(|peer| peer.connection != ConnectionState::StandAlone);
    let copy = match sides.own {
        DiskState::UpToDate | DiskState::Consistent | DiskState::Outdated => OwnCopy::Attached,
        // A resync is not kept waiting for a read.
        DiskState::Inconsistent if lead == Some(Lead::Behind) && sides.is_connected => {
            OwnCopy::Partial
        }
        DiskState::Inconsistent => match read_metadata() {
            Some(own) if own.just_created => OwnCopy::Empty,
            Some(_) | None => OwnCopy::Partial,
        },
        DiskState::Diskless | DiskState::Failed if is_running && !drbd.volumes.is_empty() => {
            OwnCopy::Failed
        }
        DiskState::Diskless
        | DiskState::Failed
        | DiskState::Attaching
        | DiskState::Detaching
        | DiskState::Negotiating
        | DiskState::DUnknown
        | DiskState::Unrecognised(_) => unattached,
    };
    Holding { copy, lead }
}

/// Reads it anew, for the peer or a command.
pub fn read(
    paths: &Paths,
    config: &Config,
    board: &Board,
    runner: &dyn Runner,
) -> Result<Holding, String> {
    let (recorded, volume) = (record::read(&paths.lead()), &config.volume);
    let state = query::now(runner).map_err(|error| describe_error(&error))?;
    let last = board.lead_view(volume.kind());
    let has_failed = last.is_some_and(|view| view.own.copy == OwnCopy::Failed);
    let drbd = state.resource(&volume.resource);
    let own = find(paths, config, (recorded, drbd), has_failed);
    let lead = drbd.map_or(own.lead, |drbd| report(own.lead, &Sides::of(drbd)));
    Ok(Holding { lead, ..own })
}
