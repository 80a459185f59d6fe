//! Brings the record of the [`Lead`] up to date while DRBD waits, and isolates a node that has lost newer data (I16).

use std::net::SocketAddr;
use std::time::Duration;

use two_node_ha_copies::lead as record;
use two_node_ha_drbd::lead::{self, Lead, Sides};
use two_node_ha_drbd::{isolation, query};
use two_node_ha_fence::answer::Level;

use super::volume::config_of_volume;
use crate::call::Call;
use crate::journal::Record;
use crate::programs::Programs;
use crate::settings::Settings;

const QUERY: Duration = Duration::from_secs(3);

/// The recorded lead; `None` also if the call is about no configured volume.
pub fn read(call: &Call, settings: &Settings) -> Option<Lead> {
    config_of_volume(call, settings).ok()?;
    record::read(&settings.paths(&call.root).lead())
}

/// A record that cannot be written changes no answer. The agent tries again.
pub fn write(call: &Call, settings: &Settings, lead: Option<Lead>) {
    let is_ours = config_of_volume(call, settings).is_ok();
    let Some(lead) = lead.filter(|_| is_ours) else {
        return;
    };
    if let Err(error) = record::write(&settings.paths(&call.root).lead(), lead) {
        complain(call, &error);
    }
}

/// Records that this node goes on alone, before the first write that the peer misses.
pub fn record_claim(call: &Call, settings: &Settings) {
    write(call, settings, Some(lead::go_alone(read(call, settings))));
}

/// Records what DRBD says at the end of a resync.
pub fn record_resync(call: &Call, settings: &Settings) {
    if let Some(sides) = read_sides(call, settings) {
        write(call, settings, lead::follow(read(call, settings), &sides));
    }
}

/// Records the failure of the disk, and returns the lead. The isolation comes first: the system's disk may be the one
/// that has failed.
pub fn record_failure(call: &Call, settings: &Settings) -> Option<Lead> {
    let last = read(call, settings);
    let sides = match last {
        Some(Lead::Even | Lead::Behind) | None => read_sides(call, settings),
        Some(Lead::Ahead | Lead::Chosen) => None,
    };
    let is_connected = sides.as_ref().is_some_and(|sides| sides.is_connected);
    let now = sides.map_or(last, |sides| lead::follow_failure(last, &sides));
    let peer = settings.config().and_then(|config| {
        Some(SocketAddr::new(
            config.peer_node()?.drbd_address,
            config.drbd.port,
        ))
    });
    if let Some(peer) = peer.filter(|_| lead::needs_isolation(now, is_connected)) {
        if let Err(error) = isolation::begin(&Programs::new(&call.root), peer) {
            complain(call, &error);
        }
    }
    write(call, settings, now);
    now
}

fn read_sides(call: &Call, settings: &Settings) -> Option<Sides> {
    let config = config_of_volume(call, settings).ok()?;
    let programs = Programs::new(&call.root);
    if let Some(minor) = query::read_minor(&programs, config.volume.minor) {
        return Some(Sides::of_minor(&minor));
    }
    let state = query::now_within(&programs, QUERY).ok()?;
    state.resource(&config.volume.resource).map(Sides::of)
}

fn complain(call: &Call, error: &dyn std::error::Error) {
    let text = format!(
        "{} of {}: {error}",
        call.request.handler,
        call.request.subject()
    );
    call.journal().send(&Record::new(Level::Error, text));
}
