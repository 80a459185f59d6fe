//! The node's own word that it runs no pods any more. The peer then moves what is left, as after a fencing (I13).

use std::path::Path;

use two_node_ha_config::{PodFailover, times};
use two_node_ha_host::systemctl;
use two_node_ha_node::boot;
use two_node_ha_protocol::peer::{Order, Response};
use two_node_ha_quorum::order;
use two_node_ha_release::containers;
use two_node_ha_site::Site;
use two_node_ha_site::failure::Failure;

use super::COMMAND;

pub(super) fn run(site: &Site) -> Result<(), Failure> {
    if site.config.workloads.failover != PodFailover::Fenced {
        return Ok(());
    }
    let peer = &site.peer.name;
    match halt(site) {
        Ok(()) => outln!("no container runs here any more, and {peer} knows that"),
        // A site that is switched off as a whole has no fault.
        Err(why) => outln!("{peer} moves no pod that is left on this node: {why}"),
    }
    Ok(())
}

pub(super) fn halt(site: &Site) -> Result<(), String> {
    let Site {
        paths,
        config,
        runner,
        ..
    } = site;
    let words = ["show", "--value", "--property=ActiveState"].map(String::from);
    let words = words.into_iter().chain(config.k8s.list_pod_units());
    if !systemctl::run(runner, words, COMMAND)?
        .split_whitespace()
        .all(|state| ["inactive", "failed"].contains(&state))
    {
        return Err("a service of the snap still runs".into());
    }
    containers::end(&paths.at(Path::new("/proc")), times::SHUTDOWN_CONTAINERS)
        .map_err(|error| error.to_string())?;
    let peer = runner.peer(paths, config, &site.peer);
    match order(&*peer, config, Order::AskTicket)? {
        Response::Ticket { ticket } => {
            let boot = boot::read_id(paths).ok();
            Ok(order(&*peer, config, Order::NoteHalt { ticket, boot }).map(drop)?)
        }
        other => Err(format!("it has answered with {other:?}")),
    }
}
