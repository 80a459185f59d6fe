//! The manual set-up of the first released version, which had no `init`.

use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::wait::{self, Seen};
use crate::{both, progress};
use anyhow::Result;
use std::time::Duration;

const STEP: Duration = Duration::from_secs(120);

/// Prepares both nodes for the first start.
pub fn make_ready(lab: &Lab, toml: &str) -> Result<()> {
    progress::step("configuring both nodes by hand", || {
        both(|node| configure(lab, node, toml))?;
        share_keys(lab)?;
        volume(lab)
    })
}

fn configure(lab: &Lab, node: Node, toml: &str) -> Result<()> {
    lab.write(node, "/etc/two-node-ha.toml", toml.as_bytes())?;
    let script = "two-node-ha check
        chmod 0600 /etc/two-node-ha.toml
        mkdir -p /mnt/drbd0 /etc/multipath/conf.d
        fallocate -l 192MiB /opt/drbd0-backstore
        two-node-ha render drbd >/etc/drbd.d/r0.res
        two-node-ha render corosync >/etc/corosync/corosync.conf
        two-node-ha render multipath >/etc/multipath/conf.d/two-node-ha.conf
        systemctl daemon-reload
        systemctl start resource-agents-deps.target
        test -b /dev/lodrbd
        drbdadm create-md --force r0 2>&1";
    lab.sh(node, script, STEP).map(drop)
}

/// Corosync's key, and the channel between the agents.
fn share_keys(lab: &Lab) -> Result<()> {
    let [one, two] = NODES;
    let make = "corosync-keygen -l >/dev/null; base64 -w0 /etc/corosync/authkey";
    let key = lab.sh(one, make, STEP)?;
    let take = format!(
        "umask 077; echo {} | base64 -d >/etc/corosync/authkey",
        key.trim()
    );
    lab.sh(two, &take, STEP)?;
    for node in NODES {
        let bundle = lab.run(node, &["two-node-ha", "peer", "setup", "--export"], STEP)?;
        lab.write(node.peer(), "/run/peer-bundle", bundle.as_bytes())?;
        let import = "two-node-ha peer setup --import /run/peer-bundle";
        lab.sh(node.peer(), import, STEP)?;
    }
    Ok(())
}

/// Both copies equal, a file system on them, everything down again.
fn volume(lab: &Lab) -> Result<()> {
    both(|node| lab.sh(node, "drbdadm up r0", STEP))?;
    let make =
        "drbdadm -- --overwrite-data-of-peer primary r0/0; mkfs.ext4 -q -E nodiscard /dev/drbd0";
    lab.sh(Node::One, make, STEP)?;
    wait::quietly("both copies to be equal", STEP, || {
        let state = lab.read(Node::One, "/proc/drbd")?.unwrap_or_default();
        Ok(match state.contains("ds:UpToDate/UpToDate") {
            true => Seen::Ready(()),
            false => Seen::NotYet(state),
        })
    })?;
    lab.sh(Node::One, "drbdadm secondary r0", STEP)?;
    // One after the other: two nodes that disconnect at once refuse each other.
    for node in NODES {
        lab.sh(node, "drbdadm down r0", STEP)?;
    }
    Ok(())
}

/// Creates Pacemaker's resources, and places the volume on the node that has the data.
pub fn first_start(lab: &Lab) -> Result<()> {
    wait::quietly("both nodes in the cluster", STEP, || {
        let controller = lab.try_run(Node::One, &["crmadmin", "-D", "-q", "-t", "5s"], STEP)?;
        let members = lab.try_run(Node::One, &["crm_node", "-p"], STEP)?;
        let both = members.out.split_whitespace().count() == 2;
        Ok(match controller.code == 0 && both {
            true => Seen::Ready(()),
            false => Seen::NotYet(format!("{}{}", members.out, controller.err)),
        })
    })?;
    // Maintenance mode lasts until the move is in place; otherwise either node could be promoted.
    let script = "crm_attribute -n maintenance-mode -v true
        two-node-ha render pacemaker >/run/pacemaker.xml
        cibadmin -M -c -o configuration -p </run/pacemaker.xml 2>&1
        crm_resource --move -r fs_res -N haone 2>&1
        crm_attribute -n maintenance-mode -D";
    lab.sh(Node::One, script, STEP)?;
    super::standing(lab, Node::One, "the voter", crate::agent::Status::is_voter)?;
    lab.sh(Node::One, "crm_resource --clear -r fs_res", STEP)
        .map(drop)
}
