//! The witness fails, and a node with it now and then.

use super::super::scene::Scene;
use super::Fault;
use crate::cluster::{NODES, Node};
use crate::scenario::last_node::wait_for_own_quorum;
use crate::scenario::orderly_end::wait_for_end;
use crate::witness;
use anyhow::{Result, ensure};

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

pub const SITE_OFF: Fault = Fault {
    name: "site-off",
    does: "a UPS shuts all three machines down, in any order, and they boot in any order",
    strike: |scene| {
        let mut machines = [Node::One, Node::Two, Node::Witness];
        scene.dice.shuffle(&mut machines);
        let apart = if scene.dice.bool() { 0.0 } else { 30.0 };
        for machine in machines {
            scene.say(format!("{machine}# poweroff"));
            scene.sh(machine, "systemctl poweroff")?;
            scene.pause(0.0, apart);
        }
        machines
            .into_iter()
            .try_for_each(|machine| wait_for_end(scene.lab, machine, "poweroff"))?;
        scene.dice.shuffle(&mut machines);
        for machine in machines {
            match machine {
                Node::Witness => witness::switch_on(scene.lab)?,
                node => scene.boot(node)?,
            }
            scene.pause(0.0, 60.0);
        }
        Ok(())
    },
};

pub const LAST_NODE: Fault = Fault {
    name: "last-node",
    does: "a node is off, and the other one loses the witness, and maybe reboots",
    strike: |scene| {
        let (lab, off) = (scene.lab, scene.any());
        scene.cut(off)?;
        wait_for_own_quorum(lab, off.peer())?;
        scene.cut(Node::Witness)?;
        scene.pause(10.0, 60.0);
        ensure!(
            lab.status()?.node(off.peer()).on,
            "{} was reset",
            off.peer()
        );
        if scene.dice.bool() {
            scene.say(format!("{}# reboot", off.peer()));
            scene.sh(off.peer(), "systemctl reboot")?;
            scene.pause(30.0, 120.0);
        }
        scene.boot(off)?;
        scene.pause(0.0, 40.0);
        scene.say("the witness is switched on");
        witness::switch_on(lab)
    },
};

pub const SWITCH: Fault = Fault {
    name: "switch-restart",
    does: "the only switch restarts after `maintenance on`",
    strike: |scene| {
        let (lab, first, second) = (scene.lab, scene.any(), scene.any());
        let count_ends = || {
            lab.status()
                .map(|status| NODES.map(|node| status.node(node).ends.len()))
        };
        let before = count_ends()?;
        scene.until_done(first, "two-node-ha maintenance on")?;
        scene.say("all cables are pulled");
        NODES
            .into_iter()
            .try_for_each(|node| lab.partition(Some(node)))?;
        scene.pause(5.0, 60.0);
        lab.heal()?;
        scene.pause(0.0, 20.0);
        scene.until_done(second, "two-node-ha maintenance off")?;
        ensure!(count_ends()? == before, "a node was reset");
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
