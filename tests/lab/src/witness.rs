//! The third machine, and what the administrator installs for it.

use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::scenario::{COMMAND, SETTLE};
use crate::wait::{self, Seen};
use crate::{both, image, progress, up};
use anyhow::{Context, Result};
use std::fs;

pub const TOML: &str = "/etc/two-node-ha.toml";
const UNCONFIRMED: &str = "/run/two-node-ha/unconfirmed";

/// The witness boots from the nodes' image, and runs none of their services.
const BOOT: [&str; 4] = [
    "systemd.mask=corosync.service",
    "systemd.mask=pacemaker.service",
    "systemd.mask=snapd.service",
    "systemd.mask=snapd.socket",
];

/// The table that gives a pair this witness.
#[must_use]
pub fn table() -> String {
    format!("[witness]\naddress = \"{}\"\n", Node::Witness.address())
}

/// Installs everything, and configures nodes that have not started yet with a witness in place of their fence devices.
pub fn prepare(lab: &Lab, plan: &up::Plan) -> Result<()> {
    install(lab, plan)?;
    let usual = lab.read(Node::One, TOML)?.unwrap_or_default();
    configure(lab, &with_fencing(&usual, &table())?)
}

/// The configuration with this text in place of its fencing and its witness.
pub fn with_fencing(toml: &str, fencing: &str) -> Result<String> {
    let mut stays = true;
    let rest = toml.split_inclusive('\n').filter(|line| {
        if line.starts_with('[') {
            stays = !line.contains("[fencing") && !line.contains("[witness]");
        }
        stays
    });
    let rest: String = rest.collect();
    anyhow::ensure!(rest != toml, "the configuration has no fencing");
    Ok(rest + fencing)
}

/// Gives both nodes this configuration.
pub fn configure(lab: &Lab, toml: &str) -> Result<()> {
    both(|node| lab.write(node, TOML, toml.as_bytes())).map(drop)
}

/// Boots a new witness, and installs Debian's packages on all three machines.
pub fn install(lab: &Lab, plan: &up::Plan) -> Result<()> {
    progress::step("installing the witness", || {
        boot_new(lab, plan)?;
        both(|node| install_on_node(lab, plan, node))?;
        up::hands(lab, Node::Witness)?;
        up::settled(lab, Node::Witness)?;
        install_packages(lab, plan, Node::Witness, &WITNESS_PACKAGES)
    })
}

/// Switches the third machine on with a new disk, and does not wait for it.
pub fn boot_new(lab: &Lab, plan: &up::Plan) -> Result<()> {
    give_new_disk(lab, plan)?;
    lab.boot(Node::Witness, &BOOT)
}

/// Leaves the third machine off.
pub fn give_new_disk(lab: &Lab, plan: &up::Plan) -> Result<()> {
    let (places, name) = (lab.places(), Node::Witness.name());
    lab.cut(Node::Witness)?;
    let bin = places.host_dir(name).join("bin");
    fs::create_dir_all(&bin).with_context(|| format!("make {}", bin.display()))?;
    up::install_hands(&bin.join("lab"))?;
    up::copy_disk(
        &up::images(places, plan)?.1,
        &places.node(name).join("disk.img"),
    )
}

/// Installs what a node needs for a witness.
pub fn install_on_node(lab: &Lab, plan: &up::Plan, node: Node) -> Result<()> {
    install_packages(lab, plan, node, &NODE_PACKAGES)
}

const WITNESS_PACKAGES: [&str; 1] = ["corosync-qnetd"];
const NODE_PACKAGES: [&str; 2] = ["corosync-qdevice", "sbd"];

/// Fills the cache, so that a lab with a witness needs no network.
pub fn download(places: &crate::places::Places, plan: &up::Plan) -> Result<()> {
    let base = image::base(places, plan.suite)?;
    image::debs(places, &base, &WITNESS_PACKAGES)?;
    image::debs(places, &base, &NODE_PACKAGES).map(drop)
}

/// With their scripts, as apt would.
pub fn install_packages(lab: &Lab, plan: &up::Plan, node: Node, names: &[&str]) -> Result<()> {
    let places = lab.places();
    let debs = image::debs(places, &image::base(places, plan.suite)?, names)?;
    let shared = places.host_dir(node.name()).join("debs");
    fs::create_dir_all(&shared).with_context(|| format!("make {}", shared.display()))?;
    for entry in fs::read_dir(&debs)? {
        let entry = entry?;
        fs::copy(entry.path(), shared.join(entry.file_name()))?;
    }
    let install =
        "DEBIAN_FRONTEND=noninteractive dpkg --skip-same-version -i /host/debs/*.deb; sync";
    lab.sh(node, install, SETTLE).map(drop)
}

/// Switches the witness on, if it is off.
pub fn switch_on(lab: &Lab) -> Result<()> {
    match lab.status()?.witness.on {
        true => Ok(()),
        false => up::boot_with(lab, &[Node::Witness], &BOOT),
    }
}

/// Waits until the witness votes for both nodes, or for neither.
pub fn wait_for_votes(lab: &Lab, wanted: bool) -> Result<()> {
    wait::until(
        &format!("the witness's votes to be {wanted}"),
        SETTLE,
        || {
            let said = lab
                .try_run(NODES[0], &["corosync-quorumtool"], COMMAND)?
                .out;
            Ok(
                match said.matches(" A,V,").count() == 2 * usize::from(wanted) {
                    true => Seen::Ready(()),
                    false => Seen::NotYet(said),
                },
            )
        },
    )
}

/// Waits until the node's peer has confirmed its copy, without which it does not take over. That needs Pacemaker.
pub fn wait_for_confirmation(lab: &Lab, node: Node) -> Result<()> {
    wait::until(&format!("{node}'s copy to be confirmed"), SETTLE, || {
        let marks = lab.sh(
            node,
            &format!(
                "! test -e {UNCONFIRMED} || ! systemctl -q is-active pacemaker || ls {UNCONFIRMED}"
            ),
            COMMAND,
        )?;
        Ok(if marks.is_empty() {
            Seen::Ready(())
        } else {
            Seen::NotYet(marks)
        })
    })
}
