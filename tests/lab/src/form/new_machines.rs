//! Machines that have only their packages become what the README begins with: a working cluster, and a configuration.

use super::{grow, join, kubernetes, own_configuration, with_address};
use crate::application::shop;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::snap::{Datastore, Setup};
use crate::{both, readme, snapd, up, witness};
use anyhow::Result;

/// Takes nodes that have never booted that far, with the configuration that the plan asks for.
pub fn prepare(lab: &Lab, plan: &up::Plan) -> Result<()> {
    let places = lab.places();
    for node in NODES {
        grow(&places.node(node.name()).join("disk.img"), plan.room.beyond)?;
    }
    let mut toml = match (plan.snap.setup, plan.snap.witness) {
        (Setup::Readme, _) => readme::configuration()?,
        (_, true) => witness::with_fencing(&own_configuration(places, plan)?, &witness::table())?,
        (_, false) => own_configuration(places, plan)?,
    };
    // A released version adds the storage only to a pair that runs.
    if plan.snap.storage && plan.from.is_none() {
        toml = format!("{toml}\n{}\n", shop::TABLE);
    }
    boot_and_configure(lab, plan, &with_address(toml, plan))
}

/// Boots the nodes, makes them a cluster that runs, and gives the first one this configuration.
pub fn boot_and_configure(lab: &Lab, plan: &up::Plan, toml: &str) -> Result<()> {
    up::boot(lab, &NODES)?;
    configure(lab, plan, toml)
}

/// The same for nodes that are on.
pub fn configure(lab: &Lab, plan: &up::Plan, toml: &str) -> Result<()> {
    if plan.snap.witness {
        witness::install(lab, plan)?;
    }
    if lab.datastore() == Datastore::Microk8s {
        kubernetes(lab)?;
        both(|node| snapd::change(lab, node, "snap start microk8s"))?;
    } else {
        join(lab)?;
    }
    lab.write(Node::One, witness::TOML, toml.as_bytes())
}
