//! What `two-node-ha alone` means for the peer's pods.

use std::time::Duration;

use two_node_ha_config::PodFailover;
use two_node_ha_host::wait;
use two_node_ha_kube::{node, pod};
use two_node_ha_planner::workloads::View;
use two_node_ha_site::Site;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::waiting::waiting_for;

use super::{carry_out, life};

/// What follows from the confirmation, for the person who is asked for it.
pub fn consequence(site: &Site) -> Option<String> {
    let peer = &site.peer.name;
    (site.config.workloads.failover == PodFailover::Fenced).then(|| {
        format!(
            "The pods of {peer} will start here, and their volumes will be taken from it. If it is not off, they run \
             twice, which can destroy their data."
        )
    })
}

/// Confirms that the peer is off where the voter works already, if pods wait for that.
pub fn only(site: &Site, yes: bool, within: Duration) -> Result<(), Failure> {
    let peer = &site.peer.name;
    let pods_wait = |_: &String| {
        are_stranded(site).unwrap_or_else(|why| {
            errln!("warning: whether pods wait on {peer} is not known: {why}");
            false
        })
    };
    let Some(consequence) = consequence(site).filter(pods_wait) else {
        outln!("this node is the voter, and writes continue: there is nothing to do");
        return Ok(());
    };
    outln!("This node is the voter, but nothing confirms that {peer} is off.\n{consequence}\n");
    life::confirm_off(site, yes)?;
    carry_out::confirm(&site.runner, peer)?;
    site.agent().check_workloads()?;
    let _waiting = waiting_for(format!("the agent to mark {peer} out of service"));
    let marked = wait::until(wait::deadline(within), Duration::from_millis(500), || {
        let status = site.agent().status()?;
        Ok::<_, Failure>(status.workloads.filter(|pods| pods.out_of_service))
    })?;
    marked.ok_or_else(|| format!("{peer} is confirmed to be off, but not marked out of service yet: see `two-node-ha status`"))?;
    outln!("{peer} is marked out of service, and its pods move: see `two-node-ha status`");
    Ok(())
}

fn are_stranded(site: &Site) -> Result<bool, String> {
    let api = site.kube()?;
    let Some(peer) = node::find(&node::list(&*api)?, &site.peer).map(node::NodeObject::view) else {
        return Ok(false);
    };
    let view = View {
        peer: Some(peer),
        pods: pod::list(&*api)?,
        ..View::default()
    };
    Ok(!view.peer_is_tainted() && view.stranded().next().is_some())
}
