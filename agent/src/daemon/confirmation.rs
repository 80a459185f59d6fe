//! Has the peer confirm a copy that is marked as [`Unconfirmed`].

use std::sync::Arc;
use std::time::Duration;

use two_node_ha_command::{Runner, System, describe_error};
use two_node_ha_config::{Config, FencingMode};
use two_node_ha_copies::unconfirmed::Unconfirmed;
use two_node_ha_host::conditions::COPY_UNCONFIRMED;
use two_node_ha_host::live;
use two_node_ha_host::peer::client::{Client, Peer};
use two_node_ha_node::Paths;
use two_node_ha_pacemaker::query::DEADLINE;
use two_node_ha_pacemaker::{PeerMembership, fence};
use two_node_ha_planner::condition::Condition;
use two_node_ha_planner::observation::{Drbd, Role};
use two_node_ha_planner::split_brain::side::{Disk, Link};
use two_node_ha_protocol::peer::{Request, Response, VERSION};

use super::on_new_file;

/// The pause between two tries. Nobody can take over meanwhile.
const AGAIN: Duration = Duration::from_secs(1);

/// Starts the thread, which sleeps while there is no mark. The handlers mark in every mode of fencing.
pub fn start(paths: &Paths, config: &Arc<Config>, peer: Client) -> Result<(), String> {
    let (unconfirmed, config) = (Unconfirmed::new(&paths.run_of_volume()), Arc::clone(config));
    unconfirmed.enable()?;
    on_new_file::start("confirmation", unconfirmed.clone().directory(), move || {
        confirm_all(&unconfirmed, &config, &peer)
    })
}

fn confirm_all(unconfirmed: &Unconfirmed, config: &Config, peer: &dyn Peer) {
    let (mut logged, what) = (String::new(), config.volume.kind());
    while unconfirmed.is_marked() {
        let Err(why) = confirm(unconfirmed, config, &System::new(), peer) else {
            tracing::info!("the peer has confirmed this node's copy of {what}");
            continue;
        };
        if why != logged {
            tracing::info!("this node's copy of {what} is not confirmed yet: {why}");
            logged = why;
        }
        std::thread::sleep(AGAIN);
    }
}

/// Removes the marks, or says why not. The peer is asked last: by then the resync has ended here, and this node would be
/// reset if the peer went on without it.
fn confirm(
    unconfirmed: &Unconfirmed,
    config: &Config,
    runner: &dyn Runner,
    peer: &dyn Peer,
) -> Result<(), String> {
    let (marks, name) = (unconfirmed.list()?, peer_name(config));
    if !live::drbd(runner, config).equal {
        return Err("DRBD does not call both copies the same".into());
    }
    let cib = fence::local_cib(runner, DEADLINE).map_err(|error| describe_error(&error))?;
    if cib.quorum != Some(true) || cib.peer_state(name) != PeerMembership::Online {
        return Err(format!("Pacemaker has no quorum together with {name}"));
    }
    // Unlike a report or a status, a side is read anew for each request.
    let request = if config.volume.is_storage() {
        Request::ConfirmStorage { version: VERSION }
    } else {
        Request::Side {
            version: VERSION,
            logs: false,
            storage: false,
        }
    };
    match peer.ask(&request, config.peer.connect_timeout + DEADLINE) {
        Ok(Response::Side(side)) if (side.link, side.disk) == (Link::Connected, Disk::UpToDate) => {
            marks.remove()
        }
        Ok(Response::Taken) if config.volume.is_storage() => marks.remove(),
        Ok(Response::Side(side)) => Err(format!("DRBD on {name} is {}", side.summary)),
        Ok(Response::Refused { reason }) => Err(reason),
        Ok(other) => Err(format!("{name} answered with {other:?}")),
        Err(error) => Err(error.to_string()),
    }
}

fn peer_name(config: &Config) -> &str {
    config.peer_node().map_or("the peer", |peer| &peer.name)
}

/// A copy that is not UpToDate has other conditions. So has a primary that may write without the peer.
pub(super) fn check(paths: &Paths, config: &Config, drbd: &Drbd) -> Option<Condition> {
    let may_write_alone = config.witness.is_none() || !drbd.connected;
    let goes_on = config.fencing.mode == FencingMode::None
        || (drbd.role == Role::Primary && may_write_alone && drbd.suspended.is_none());
    if goes_on || !drbd.up_to_date || !Unconfirmed::new(&paths.run()).is_marked() {
        return None;
    }
    let peer = peer_name(config);
    let remedy = if drbd.connected {
        "that takes seconds; if it lasts, `journalctl -u two-node-ha-k8s -g confirmed` says why"
            .to_owned()
    } else {
        format!(
            "bring {peer} back. If that is impossible, make sure that it is off, then: `two-node-ha alone`"
        )
    };
    let condition = COPY_UNCONFIRMED.raise(format!(
        "its copy of the volume is not confirmed by {peer}: after a resync or a restart of Pacemaker, it does not go on \
         alone without that"
    ));
    Some(condition.with_remedy(remedy))
}

#[cfg(test)]
mod tests;
