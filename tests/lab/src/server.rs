//! Nodes that are set up as Ubuntu Server is: their administrator, their cables and their updates.

use crate::client::Lab;
use crate::cluster::{LINKS, NODES, Node};
use crate::scenario::{COMMAND, SETTLE};
use crate::snap::Userland;
use anyhow::Result;
use std::fs;

/// The packages of which the local repository has an update.
pub const UPDATED: [&str; 7] = [
    "corosync",
    "corosync-qdevice",
    "drbd-utils",
    "openssh-server",
    "pacemaker",
    "sbd",
    "systemd",
];

pub const AS_ADMIN: &str = "/usr/lib/two-node-ha-lab/as-admin";
pub const PUBLISH: &str = "/usr/lib/two-node-ha-lab/publish-updates";
pub const UPGRADE: &str = "DEBIAN_FRONTEND=noninteractive apt-get -y upgrade";

/// What such nodes have beyond the others.
pub fn list_packages(userland: Userland) -> Vec<&'static str> {
    let mut all = vec![
        "libpam-systemd",
        "netplan.io",
        "sudo",
        "unattended-upgrades",
    ];
    if userland == Userland::UbuntuRust {
        all.extend(["rust-coreutils", "sudo-rs"]);
    }
    all
}

/// Gives the administrator of this node a key for the other machines. ssh does not look for it by itself.
pub fn make_key(lab: &Lab, from: Node) -> Result<()> {
    let make = "rm -f /home/admin/key*; runuser -u admin -- ssh-keygen -q -t ed25519 -N '' -f /home/admin/key
        cat /home/admin/key.pub";
    let key = lab.sh(from, make, COMMAND)?;
    let witness = lab.snap().witness.then_some(Node::Witness);
    for to in witness.into_iter().chain([from.peer()]) {
        let admit = format!(
            "mkdir -p -m 0700 .ssh; umask 077; echo {} >>.ssh/authorized_keys",
            key.trim()
        );
        lab.run(to, &["runuser", "-l", "admin", "-c", &admit], COMMAND)?;
    }
    Ok(())
}

/// The command in a session whose agent has that key.
pub fn add_agent(command: &str) -> String {
    format!("ssh-agent sh -c 'ssh-add -q key && sudo {command}'")
}

/// Types a line as the administrator, and returns what the terminal has shown.
pub fn type_as_admin(lab: &Lab, node: Node, line: &str) -> Result<String> {
    crate::progress::step(&format!("admin@{node}$ {line}"), || {
        lab.run(node, &[AS_ADMIN, line], 3 * SETTLE)
    })
}

/// Gives DRBD the second network, and Corosync both.
pub fn add_direct_cable(toml: String) -> String {
    NODES.iter().fold(toml, |toml, node| {
        let [first, second] = LINKS.map(|net| format!("\"{net}.{}\"", node.number()));
        toml.replace(
            &first,
            &format!("{first}\ndrbd_address = {second}\ncorosync_addresses = [{first}, {second}]"),
        )
    })
}

/// Pulls a node's cable, or plugs it in. That lasts through a boot.
pub fn set_carrier(lab: &Lab, node: Node, link: usize, has_carrier: bool) -> Result<()> {
    let mark = lab
        .places()
        .host_dir(node.name())
        .join(format!("no-carrier-vec{link}"));
    fs::write(&mark, "")?;
    if has_carrier {
        fs::remove_file(&mark)?;
    }
    if !lab.status()?.node(node).on {
        return Ok(());
    }
    let state = if has_carrier { "off" } else { "on" };
    crate::up::hands(lab, node)?;
    let script = format!(
        "until test -e /sys/class/net/vec{link}/lower_wire-vec{link}; do sleep 1; done; ip link set vec{link} protodown {state}"
    );
    lab.sh(node, &script, SETTLE).map(drop)
}
