//! The maintenance of a whole cluster that has a witness: the spare leaves, and the voter needs no vote.

use std::time::Duration;

use two_node_ha_command::{Call, succeed};
use two_node_ha_host::wait;
use two_node_ha_pacemaker::query;
use two_node_ha_planner::observation::Role;
use two_node_ha_protocol::peer::{Order, Response};
use two_node_ha_quorum as quorum;
use two_node_ha_quorum::COMMAND;
use two_node_ha_quorum::pause;
use two_node_ha_site::Site;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::waiting::waiting_for;

fn order(site: &Site, order: Order) -> Result<Response, String> {
    let peer = site.runner.peer(&site.paths, &site.config, &site.peer);
    Ok(quorum::order(&*peer, &site.config, order)?)
}

/// Pacemaker has to be in its maintenance mode. Returns once no loss of the network or the witness resets a node.
pub fn begin(site: &Site, within: Duration) -> Result<(), Failure> {
    let leaves =
        site.paths.paused().exists() || site.agent().status()?.drbd.peer_role == Role::Primary;
    let [staying, leaving] = if leaves {
        [&site.peer, &site.me]
    } else {
        [&site.me, &site.peer]
    }
    .map(|node| &node.name);
    let read_votes = || quorum::read_votes(&site.runner, COMMAND).map_err(String::from);
    let is_last = || match leaves {
        true => Ok(order(site, Order::AskLastNode)? == Response::LastNode { is: true }),
        false => read_votes().map(|votes| votes.is_last_node()),
    };
    let mut is_away = false;
    let mut pause = || {
        pause::forget_resume(&site.paths).map_err(|error| error.to_string())?;
        if leaves {
            // An agent that refuses this would be left without the vote.
            is_last()?;
            pause::begin(&site.paths, &site.runner).map_err(|error| error.to_string())?;
        } else if let Err(why) = order(site, Order::Pause) {
            if read_votes()?.peer().is_some() {
                return Err(why);
            }
            pause::defer(&site.paths).map_err(|error| error.to_string())?;
            is_away = true;
        }
        let _waiting = waiting_for(format!("Corosync to stop on {leaving}"));
        wait::until_ok(within.min(8 * COMMAND), || {
            is_last()?
                .then_some(())
                .ok_or_else(|| format!("{staying} has no quorum of its own"))
        })
    };
    pause().map_err(|why| {
        format!(
            "Pacemaker is in its maintenance mode, but a loss of the network would STILL RESET a node: {why}. See \
             `two-node-ha status`, and type this command again; to give up: `two-node-ha maintenance off`"
        )
    })?;
    if is_away {
        outln!(
            "{leaving} is away, and {staying} needs no vote: no loss of the network resets a node.\n\
             If {leaving} boots, it joins, and its Corosync and Pacemaker are then stopped. Leave the network alone \
             until they are: `crm status` shows it."
        );
    } else {
        outln!(
            "Corosync and Pacemaker are stopped on {leaving}, and {staying} needs no vote: no loss of the network resets a node."
        );
    }
    Ok(())
}

/// Has the spare join again. A peer that does not answer is left to the agent, with a warning.
pub fn end(site: &Site, within: Duration) -> Result<(), Failure> {
    let was_paused = site.paths.paused().exists();
    pause::end(&site.paths, &site.runner).map_err(|error| error.to_string())?;
    if site.config.witness.is_none() && !was_paused {
        return Ok(());
    }
    let peer = &site.peer.name;
    let resumed = order(site, Order::Resume);
    // A peer that is a member is not paused.
    let has_peer =
        || quorum::read_votes(&site.runner, COMMAND).is_ok_and(|votes| votes.peer().is_some());
    match resumed.is_err() && !has_peer() {
        true => pause::defer_resume(&site.paths),
        false => pause::forget_resume(&site.paths),
    }
    .map_err(|error| format!("noting whether {peer} has yet to be resumed: {error}"))?;
    let _waiting = waiting_for("Pacemaker to run on both nodes");
    wait::until_ok(within, || {
        let status = query::status(&site.runner).map_err(|error| error.to_string())?;
        let has_joined = status
            .node(peer)
            .is_some_and(|node| node.online && !node.pending);
        let is_ready =
            status.dc.is_some() && (has_joined || resumed.is_err() || !status.maintenance_mode);
        is_ready.then_some(()).ok_or_else(|| {
            format!("the maintenance goes on: {peer} has not joined. There: `systemctl start corosync pacemaker`")
        })
    })?;
    match resumed {
        // Before its probes have ended, Pacemaker does not know which node may be promoted, and would demote the voter.
        Ok(_) => {
            let seconds = format!("{}s", within.as_secs().clamp(1, 600));
            let call = Call::new("crm_resource", Duration::from_secs(660)).args([
                "--wait",
                "--timeout",
                &seconds,
            ]);
            succeed(&site.runner, &call)?;
        }
        Err(why) => errln!(
            "warning: {why}. If {peer} is paused, this node's agent starts its Corosync and Pacemaker as soon as it \
             answers. If it stays out of the cluster, type there: two-node-ha maintenance off"
        ),
    }
    Ok(())
}
