//! Cables and links.

use super::super::scene::Scene;
use super::Fault;
use crate::cluster::{NODES, Node};
use anyhow::Result;

/// Port of Corosync's link.
const COROSYNC: &str = "5405";

pub const PARTITION: Fault = Fault {
    name: "partition",
    does: "the nodes lose sight of each other for a while; both are reached from outside",
    strike: |scene| {
        scene.say("the nodes are cut from each other");
        scene.lab.partition(None)?;
        scene.pause(1.0, 60.0);
        healed(scene)
    },
};

pub const ISOLATED: Fault = Fault {
    name: "isolated",
    does: "a node loses all its cables for a while",
    strike: |scene| {
        let node = scene.any();
        scene.say(format!("{node} loses its cables"));
        scene.lab.partition(Some(node))?;
        scene.pause(1.0, 60.0);
        healed(scene)
    },
};

pub const FLAPPING: Fault = Fault {
    name: "flapping",
    does: "the nodes lose and find each other again and again",
    strike: |scene| {
        for _ in 0..scene.dice.u32(3..8) {
            scene.say("the nodes are cut from each other");
            scene.lab.partition(None)?;
            scene.pause(0.2, 8.0);
            healed(scene)?;
            scene.pause(0.2, 8.0);
        }
        Ok(())
    },
};

pub const ONE_WAY: Fault = Fault {
    name: "one-way",
    does: "a node hears nothing of its peer for a while, and is heard",
    strike: |scene| {
        let deaf = scene.any();
        dropped(scene, &[deaf], "all that comes from its peer", "")
    },
};

pub const DRBD_ALONE: Fault = Fault {
    name: "drbd-link",
    does: "DRBD's packets alone are dropped for a while",
    strike: |scene| {
        dropped(
            scene,
            &NODES,
            "what comes to DRBD",
            "match ip protocol 50 0xff",
        )
    },
};

pub const COROSYNC_ALONE: Fault = Fault {
    name: "corosync-link",
    does: "Corosync's packets alone are dropped for a while",
    strike: |scene| {
        let port = format!("match ip dport {COROSYNC} 0xffff");
        dropped(scene, &NODES, "what comes to Corosync", &port)
    },
};

pub const SLOW: Fault = Fault {
    name: "slow-link",
    does: "what a node sends is late, and some of it lost, for a while",
    strike: |scene| {
        let node = scene.any();
        let (delay, loss) = (scene.dice.u32(10..300), scene.dice.u32(0..15));
        scene.say(format!(
            "what {node} sends is {delay} ms late, and {loss} % of it is lost"
        ));
        let slow = format!("tc qdisc replace dev vec0 root netem delay {delay}ms loss {loss}%");
        let back = "tc qdisc del dev vec0 root 2>/dev/null || true";
        scene.for_a_while(node, &slow, (5.0, 60.0), back)
    },
};

pub const REFUSED: Fault = Fault {
    name: "refused",
    does: "all that a node sends to its peer is refused at once, as by a lost route, for a while",
    strike: |scene| {
        let node = scene.any();
        let peer = node.peer().address();
        scene.say(format!("{node} has no route to its peer"));
        let lose = format!("ip route replace unreachable {peer}/32");
        let back = format!("ip route del unreachable {peer}/32 2>/dev/null || true");
        scene.for_a_while(node, &lose, (1.0, 60.0), &back)
    },
};

fn healed(scene: &Scene) -> Result<()> {
    scene.lab.heal()?;
    scene.say("all cables are in again");
    Ok(())
}

/// Drops the peer's packets on these nodes for a while: all packets, or those that fit the matches.
fn dropped(scene: &mut Scene, nodes: &[Node], what: &str, matches: &str) -> Result<()> {
    for node in nodes {
        scene.say(format!("{node} drops {what}"));
        let from = format!("match ip src {}/32", node.peer().address());
        let script = format!(
            "tc qdisc replace dev vec0 clsact
            tc filter add dev vec0 ingress protocol ip u32 {from} {matches} action drop"
        );
        scene.sh(*node, &script)?;
    }
    scene.pause(1.0, 60.0);
    for node in nodes {
        scene.undo(*node, "tc qdisc del dev vec0 clsact 2>/dev/null || true");
    }
    Ok(())
}
