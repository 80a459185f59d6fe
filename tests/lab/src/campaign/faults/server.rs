//! What happens to a machine with Ubuntu's defaults.

use super::Fault;
use crate::cluster::{LINKS, NODES};
use crate::scenario::SETTLE;
use crate::server::{UPDATED, set_carrier};

pub const UPDATE: Fault = Fault {
    name: "update",
    does: "a package beneath the pair is updated on both nodes at once, and needrestart runs",
    strike: |scene| {
        let package = UPDATED[scene.dice.usize(..UPDATED.len())];
        scene.say(format!("{package} is updated on both nodes"));
        let script = format!(
            "export DEBIAN_FRONTEND=noninteractive
            test ! -e /var/lib/dpkg/info/{package}.list || dpkg -i /srv/updates/{package}.deb; needrestart -l"
        );
        crate::both(|node| scene.lab.sh(node, &script, SETTLE)).map(drop)
    },
};

pub const CARRIER: Fault = Fault {
    name: "carrier",
    does: "a link loses its carrier, and with it its addresses, on one node or on both",
    strike: |scene| {
        let link = usize::from(!scene.lab.snap().witness && scene.dice.bool());
        let nodes = if scene.dice.bool() {
            vec![scene.any()]
        } else {
            NODES.to_vec()
        };
        let longest = if scene.dice.bool() { 3.0 } else { 40.0 };
        for (has, pause) in [(false, longest), (true, 0.0)] {
            for &node in &nodes {
                scene.say(format!("the carrier of vec{link} on {node}: {has}"));
                scene.lives(set_carrier(scene.lab, node, link, has), node)?;
            }
            scene.pause(0.0, pause);
        }
        Ok(())
    },
};

pub const LATE: Fault = Fault {
    name: "late-network",
    does: "one node or both lose their power, and boot before the switch does",
    strike: |scene| {
        let nodes = if scene.dice.bool() {
            vec![scene.any()]
        } else {
            NODES.to_vec()
        };
        nodes.iter().try_for_each(|node| scene.cut(*node))?;
        for (has, pause) in [(false, 160.0), (true, 0.0)] {
            for &node in &nodes {
                scene.say(format!("the carriers of {node}: {has}"));
                for link in 0..LINKS.len() {
                    scene.lives(set_carrier(scene.lab, node, link, has), node)?;
                }
                scene.boot(node)?;
            }
            scene.pause(0.0, pause);
        }
        // It gives up after two minutes, on any machine.
        let unit = "systemd-networkd-wait-online";
        for node in nodes {
            scene.undo(
                node,
                &format!("! systemctl -q is-failed {unit} || systemctl reset-failed {unit}"),
            );
        }
        Ok(())
    },
};

pub const NETPLAN: Fault = Fault {
    name: "netplan",
    does: "`netplan apply` runs on the voter's node",
    strike: |scene| {
        scene.say(format!("{}# netplan apply", scene.voter));
        scene.sh(scene.voter, "netplan apply || true").map(drop)
    },
};
