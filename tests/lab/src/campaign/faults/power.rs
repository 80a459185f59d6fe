//! Power cuts, and clean shutdowns.

use super::super::scene::Scene;
use super::Fault;
use crate::campaign::whole::whole_twice;
use crate::cluster::{NODES, Node};
use crate::control::fence::DEAD_OUTLETS;
use crate::scenario::two_outlets;
use crate::wait::{self, Seen};
use anyhow::Result;
use std::time::{Duration, SystemTime};

/// How long a node may take to go down.
const DOWN: Duration = Duration::from_secs(240);

pub const VOTER_CUT: Fault = Fault {
    name: "voter-cut",
    does: "the voter loses its power, and has it back at any time",
    strike: |scene| {
        let voter = scene.voter;
        scene.cut(voter)?;
        back(scene, voter)
    },
};

pub const SPARE_CUT: Fault = Fault {
    name: "spare-cut",
    does: "the spare loses its power, and has it back at any time",
    strike: |scene| {
        let spare = scene.voter.peer();
        scene.cut(spare)?;
        back(scene, spare)
    },
};

pub const BOTH_CUT: Fault = Fault {
    name: "both-cut",
    does: "both lose their power, one shortly after the other, and have it back in any order",
    strike: |scene| {
        let first = scene.any();
        scene.cut(first)?;
        scene.pause(0.0, 2.0);
        scene.cut(first.peer())?;
        let first = scene.any();
        scene.pause(0.0, 5.0);
        scene.boot(first)?;
        back(scene, first.peer())
    },
};

pub const SURVIVOR_CUT: Fault = Fault {
    name: "survivor-cut",
    does: "the voter loses its power, and whoever takes over does, too, in the middle of it",
    strike: |scene| {
        let voter = scene.voter;
        scene.cut(voter)?;
        // The range lasts from Corosync's first message to the first write.
        scene.pause(8.0, 45.0);
        scene.cut(voter.peer())?;
        let first = scene.any();
        scene.pause(0.0, 5.0);
        scene.boot(first)?;
        back(scene, first.peer())
    },
};

pub const RETURNING_CUT: Fault = Fault {
    name: "returning-cut",
    does: "a node loses its power, and again while it comes back",
    strike: |scene| {
        let node = scene.any();
        scene.cut(node)?;
        scene.pause(0.0, 40.0);
        scene.boot(node)?;
        scene.pause(5.0, 50.0);
        scene.cut(node)?;
        back(scene, node)
    },
};

pub const REBOOTED: Fault = Fault {
    name: "rebooted",
    does: "a node is rebooted by its administrator",
    strike: |scene| {
        let node = scene.any();
        scene.sh(node, "systemctl reboot --no-block").map(drop)
    },
};

pub const POWERED_OFF: Fault = Fault {
    name: "powered-off",
    does: "a node is shut down by its administrator, and switched on at any time",
    strike: |scene| {
        let node = scene.any();
        scene.say(format!("{node}# poweroff"));
        scene.sh(node, "systemctl poweroff")?;
        // Another fault may have it reset and boot instead.
        let _ = scene.lab.wait_off(node, DOWN);
        back(scene, node)
    },
};

pub const SHUT_DOWN: Fault = Fault {
    name: "shut-down",
    does: "both are shut down in any order, and one boots alone for a while",
    strike: |scene| {
        let first = scene.any();
        let before = [first, first.peer()].map(|node| (node, starts(scene, node).1));
        scene.sh(first, "systemctl poweroff --no-block")?;
        scene.pause(0.0, 40.0);
        scene.sh(first.peer(), "systemctl poweroff --no-block")?;
        for (node, before) in before {
            // A node that does not go down is fenced or hangs; a later wait sees the outcome. A node that was being
            // rebooted is up again and stays up.
            let _ = wait::quietly(&format!("{node} to go down"), DOWN, || {
                let (on, starts) = starts(scene, node);
                Ok(match on && starts == before {
                    true => Seen::NotYet("it is up".to_owned()),
                    false => Seen::Ready(()),
                })
            });
        }
        let first = scene.any();
        scene.boot(first)?;
        scene.pause(0.0, 60.0);
        scene.boot(first.peer())
    },
};

pub const FENCED_BACK: Fault = Fault {
    name: "fenced-back",
    does: "the voter is fenced, and boots at any moment of the other's takeover",
    strike: |scene| {
        let (lab, voter) = (scene.lab, scene.voter);
        let before = lab.status()?.fencings.len();
        lab.auto_boot(false)?;
        scene.cut(voter)?;
        // Another fault may keep the survivor from fencing.
        let _ = wait::quietly("the fencing", Duration::from_secs(90), || {
            Ok(match lab.status()?.fencings.len() > before {
                true => Seen::Ready(()),
                false => Seen::NotYet("none yet".to_owned()),
            })
        });
        lab.auto_boot(true)?;
        scene.pause(0.0, 15.0);
        scene.boot(voter)
    },
};

pub const LEFT_ALONE: Fault = Fault {
    name: "left-alone",
    does: "both lose their power, one comes back and is told to go on alone, and the other one follows later",
    strike: |scene| {
        let (first, alone) = (scene.any(), scene.any());
        scene.cut(first)?;
        scene.cut(first.peer())?;
        scene.boot(alone)?;
        scene.pause(10.0, 40.0);
        scene.until_done(
            alone,
            &format!("two-node-ha alone --yes --give-up {}", alone.peer()),
        )?;
        back(scene, alone.peer())
    },
};

pub const DEAD_OUTLET: Fault = Fault {
    name: "dead-outlet",
    does: "the nodes are cut off from each other, and one of the two outlets of each does not obey for a while",
    strike: |scene| {
        let lab = scene.lab;
        let [usual, with_two] = two_outlets::configurations(lab)?;
        two_outlets::apply(lab, &with_two)?;
        for node in NODES {
            lab.write(node, DEAD_OUTLETS, format!("{}/b", node.peer()).as_bytes())?;
        }
        scene.say("the nodes are cut off from each other, and their second outlets do not obey");
        lab.partition(None)?;
        let cut = SystemTime::now();
        scene.pause(15.0, 60.0);
        scene.story.stood_still(cut);
        scene.say("the outlets obey again");
        for node in NODES {
            scene.sh(node, &format!("rm -f {DEAD_OUTLETS}"))?;
        }
        scene.pause(0.0, 30.0);
        lab.heal()?;
        whole_twice(lab, scene.story)?;
        for node in NODES {
            scene.sh(
                node,
                &format!(
                    "for outlet in a b; do fence_lab --action=on --plug={}/$outlet; done",
                    node.peer()
                ),
            )?;
        }
        two_outlets::apply(lab, &usual)
    },
};

/// Whether a node is on, and how often it was started.
fn starts(scene: &Scene, node: Node) -> (bool, u32) {
    let status = scene.lab.status().map(|status| status.nodes);
    let mut all = status.unwrap_or_default().into_iter();
    all.find(|one| one.name == node.name())
        .map_or((false, 0), |one| (one.on, one.boots))
}

/// Restores the power, either before the cluster notices the cut or long after.
fn back(scene: &mut Scene, node: Node) -> Result<()> {
    scene.pause(0.0, 60.0);
    scene.boot(node)
}
