//! Faults of a node that runs and cannot serve. Each lasts long enough for an automatic move, or ends in the middle of one.

use super::Fault;
use crate::campaign::scene::Scene;
use crate::unfit::{self, Sickness};
use anyhow::Result;

pub const PORT: Fault = Fault {
    name: "port-dead",
    does: "the pair has a second cable, and the voter's port on the switch is dead for a while",
    strike: |scene| {
        unfit::set_cable(scene.lab, true)?;
        sicken(scene, "has a dead port", unfit::PORT)?;
        unfit::wait_until_well(scene.lab, scene.voter)?;
        unfit::set_cable(scene.lab, false)
    },
};

pub const ALL: [Fault; 5] = [
    PORT,
    Fault {
        name: "disk-pressure",
        does: "the voter's root disk is 97 % full for a while, and its kubelet evicts pods",
        strike: |scene| sicken(scene, "is under disk pressure", unfit::FULL_DISK),
    },
    Fault {
        name: "no-kubelet",
        does: "the voter's kubelet does not start for a while",
        strike: |scene| sicken(scene, "has no kubelet", unfit::KUBELET),
    },
    Fault {
        name: "no-api-server",
        does: "the voter's API server does not start for a while",
        strike: |scene| sicken(scene, "has no API server", unfit::API_SERVER),
    },
    Fault {
        name: "drained",
        does: "the voter is drained by kubectl, and uncordoned after a while",
        strike: |scene| sicken(scene, "is drained", unfit::DRAIN),
    },
];

fn sicken(scene: &mut Scene, what: &str, sickness: Sickness) -> Result<()> {
    let voter = scene.voter;
    scene.say(format!("{voter} {what}"));
    // Another fault may take the API or the gate's token away.
    scene.for_a_while(
        voter,
        &format!("{{ {}\n}} || true", sickness.cause),
        (25.0, 90.0),
        sickness.cure,
    )?;
    scene.say(format!("{voter} is repaired"));
    Ok(())
}
