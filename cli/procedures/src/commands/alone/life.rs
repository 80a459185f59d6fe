//! Whether anything shows that the peer is alive.

use std::net::SocketAddr;

use two_node_ha_command::{Runner as _, has_answered};
use two_node_ha_datastore::PATIENCE;
use two_node_ha_health::picture::PairStatus;
use two_node_ha_health::picture_of;
use two_node_ha_site::Site;
use two_node_ha_site::confirm::typed;

pub fn require_none(site: &Site, picture: &PairStatus) -> Result<(), String> {
    let peer = &site.peer.name;
    let Some(sign) = sign_of_life(picture, peer).or_else(|| answers(site)) else {
        return require_witness_asked(picture);
    };
    Err(format!(
        "{peer} is alive: {sign}. Nothing was done: two nodes that write independently lose the writes of one of them. \
         Power {peer} off first"
    ))
}

/// The quorum device starts some seconds after Corosync, and before Pacemaker. Until then no vote for the peer shows.
fn require_witness_asked(picture: &PairStatus) -> Result<(), String> {
    match &picture.cluster {
        Err(why) if picture.config.witness.is_some() => Err(format!(
            "nothing was done: Pacemaker does not answer ({why}), so the witness may not have been asked yet. First: \
             `systemctl start corosync pacemaker`, and then this command again"
        )),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Asks the person, and then looks again: the peer may have booted while the question stood.
pub fn confirm_off(site: &Site, yes: bool) -> Result<(), String> {
    let peer = &site.peer.name;
    if yes {
        return Ok(());
    }
    typed(
        &format!("Once {peer}'s power is off, type its name: "),
        peer,
    )?;
    require_none(site, &picture_of(site))
}

/// The sign that the peer is alive, if there is one.
fn sign_of_life(picture: &PairStatus, peer: &str) -> Option<&'static str> {
    let connected = picture.nodes.iter().any(|node| {
        let status = node.status.as_ref();
        status.is_ok_and(|status| status.drbd.connected)
            || node.storage().is_some_and(|own| own.drbd.connected)
    });
    let answers = |name: &str| {
        picture
            .nodes
            .iter()
            .any(|node| node.name == name && node.status.is_ok())
    };
    let cluster = picture.cluster.as_ref().ok();
    let online = cluster
        .and_then(|cluster| cluster.node(peer))
        .is_some_and(|node| node.online);
    if answers(peer) {
        Some("its agent answers")
    } else if connected {
        Some("DRBD is connected to it")
    } else if online {
        Some("Pacemaker lists it as a cluster member")
    } else if picture.is_outvoted() {
        Some("the witness votes for it")
    } else {
        None
    }
}

/// Probes the peer's machine over TCP; a refused connection also proves that it is alive. Uses the ssh port, because
/// the agent's routing rules may block the peer's database ports but never this one.
fn answers(site: &Site) -> Option<&'static str> {
    let address = SocketAddr::new(site.peer.address, site.config.peer.ssh_port);
    let answered = has_answered(&site.runner.connect(None, address, PATIENCE));
    answered.then_some("its machine answers on the network")
}

#[cfg(test)]
mod tests {
    use two_node_ha_health::picture::WitnessState;
    use two_node_ha_health::situations::{healthy, on, silent};

    use super::*;
    use two_node_ha_planner::keepers::quorum::Votes;

    #[test]
    fn with_a_witness_the_lack_of_a_sign_counts_only_once_pacemaker_runs() {
        let mut picture = two_node_ha_health::situations::healthy();
        let stopped = Err(two_node_ha_health::silence::NoCluster::Stopped(
            "not connected".into(),
        ));
        let running = std::mem::replace(&mut picture.cluster, stopped);
        assert_eq!(require_witness_asked(&picture), Ok(()));
        picture.config = two_node_ha_planner::world::witness_config();
        assert!(require_witness_asked(&picture).is_err());
        picture.cluster = running;
        assert_eq!(require_witness_asked(&picture), Ok(()));
    }

    #[test]
    fn any_sign_of_the_peer_shows_that_it_is_alive() {
        let mut picture = on("haone", healthy());
        let sign = |picture: &PairStatus| sign_of_life(picture, "hatwo");
        assert_eq!(sign(&picture), Some("its agent answers"));
        silent(&mut picture, "hatwo");
        assert_eq!(sign(&picture), Some("DRBD is connected to it"));
        let drbd = &mut picture.nodes[0].status.as_mut().unwrap().drbd;
        drbd.connected = false;
        assert_eq!(
            sign(&picture),
            Some("Pacemaker lists it as a cluster member")
        );
        picture.cluster.as_mut().unwrap().nodes[1].online = false;
        assert_eq!(sign(&picture), None);
        picture.witness = Some(WitnessState::Asked(Ok(Votes {
            quorate: false,
            members: Vec::new(),
            is_outvoted: true,
            ..Votes::default()
        })));
        assert_eq!(sign(&picture), Some("the witness votes for it"));
        picture.witness = None;
        picture.cluster = Err(two_node_ha_health::silence::NoCluster::Stopped(
            "Pacemaker does not run here".into(),
        ));
        assert_eq!(sign(&picture), None);
    }

    #[test]
    fn a_storage_that_is_connected_shows_it_too() {
        let mut picture = on(
            "haone",
            two_node_ha_health::situations::with_storage(|_| ()),
        );
        silent(&mut picture, "hatwo");
        picture.nodes[0].status.as_mut().unwrap().drbd.connected = false;
        assert_eq!(
            sign_of_life(&picture, "hatwo"),
            Some("DRBD is connected to it")
        );
    }
}
