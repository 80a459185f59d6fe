//! The witness fails, and a node with it now and then.

use super::super::scene::Scene;
use super::Fault;
use crate::cluster::Node;
use crate::witness;
use anyhow::Result;

pub const CUT: Fault = Fault {
    name: "witness-cut",
    does: "the witness loses its power, and maybe a node does meanwhile",
    strike: |scene| {
        scene.cut(Node::Witness)?;
        scene.pause(0.0, 20.0);
        maybe_cut_node(scene)?;
        scene.say("the witness is switched on");
        witness::switch_on(scene.lab)
    },
};

pub const RESTARTED: Fault = Fault {
    name: "witness-anew",
    does: "corosync-qnetd is restarted, and forgets its votes, while the nodes are cut from each other",
    strike: |scene| {
        scene.say("the nodes are cut from each other");
        scene.lab.partition(None)?;
        scene.pause(0.0, 30.0);
        scene.say("corosync-qnetd is restarted");
        scene.sh(Node::Witness, "systemctl restart corosync-qnetd")?;
        scene.pause(0.0, 40.0);
        scene.say("all cables are in again");
        scene.lab.heal()
    },
};

pub const UNREACHED: Fault = Fault {
    name: "witness-link",
    does: "the witness does not reach one node for a while, and maybe a node loses its power meanwhile",
    strike: |scene| {
        let node = scene.any();
        scene.say(format!("the witness has no route to {node}"));
        let route = format!("blackhole {}/32", node.address());
        scene.sh(Node::Witness, &format!("ip route replace {route}"))?;
        scene.pause(0.0, 20.0);
        maybe_cut_node(scene)?;
        scene.undo(
            Node::Witness,
            &format!("ip route del {route} 2>/dev/null || true"),
        );
        Ok(())
    },
};

fn maybe_cut_node(scene: &mut Scene) -> Result<()> {
    let node = scene.any();
    if scene.dice.bool() {
        scene.cut(node)?;
    }
    scene.pause(0.0, 40.0);
    Ok(())
}
