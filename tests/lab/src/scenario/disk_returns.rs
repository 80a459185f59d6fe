//! Both nodes have a SCSI disk beneath DRBD, which is pulled, swapped and extended under writes.

use super::administrator::{type_remedy, wait_for_condition};
use super::{COMMAND, SETTLE, Scenario, Stage, grown};
use crate::client::Lab;
use crate::cluster::Node;
use crate::demo::writer::Writer;
use crate::{agent, both, form, progress};
use anyhow::{Result, ensure};
use std::time::{Duration, SystemTime};

pub const SCENARIO: Scenario = Scenario {
    name: "disk-returns",
    proves: "the disk of either node vanishes and returns with nothing typed; another disk, and one with errors, are left alone; the volume grows with its disks",
    run,
};

const TO_SCSI: &str = r#"sh /run/disk slot; sh /run/disk make A111 /dev/lodrbd; sh /run/disk plug A111
    sed -i 's|^backing_.*|backing_device = "/dev/slot"|; /^size = /d' /etc/two-node-ha.toml /var/lib/two-node-ha/accepted.toml
    two-node-ha render drbd >/etc/drbd.d/r0.res
    systemctl daemon-reload
    systemctl restart two-node-ha-k8s"#;

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    for node in [voter.peer(), voter] {
        lab.write(node, "/run/disk", include_bytes!("disk_returns.sh"))?;
        lab.sh(node, "systemctl stop pacemaker", SETTLE)?;
        lab.sh(node, TO_SCSI, SETTLE)?;
    }
    both(|node| lab.sh(node, "systemctl start pacemaker", SETTLE))?;
    let voter = super::copies_are_trusted(lab)?;
    let writer = Writer::paced(
        lab.status()?.supervisor,
        "disks",
        Duration::from_millis(200),
    );
    writer.wait_count(20, SETTLE)?;

    for node in [voter.peer(), voter] {
        progress::step(&format!("the disk of {node} goes and comes"), || {
            lab.sh(node, "sh /run/disk pull", COMMAND)?;
            wait_for_condition(lab, node, "disk-gone", "model LabDisk, serial number A111")?;
            writer.wait_after(SystemTime::now(), SETTLE)?;
            if node != voter {
                offer_a_clone(lab, node)?;
            }
            lab.sh(node, "sh /run/disk plug A111", COMMAND)?;
            // Pacemaker may move the role away from the node during its resync.
            super::return_as_spare::in_sync(lab, node.peer())?;
            super::copies_are_the_same(lab)?;
            check_calls(lab, node)
        })?;
    }
    let voter = super::copies_are_trusted(lab)?;
    progress::step("a disk with errors", || fail_and_replug(lab, voter.peer()))?;
    progress::step("larger disks", || {
        form::log_in(lab, voter)?;
        both(|node| lab.sh(node, "sh /run/disk extend 128", SETTLE))?;
        type_remedy(lab, voter, "growth-unfinished")?;
        grown::expect_size(lab, stage.plan.room.volume + 128)
    })?;
    writer.wait_after(SystemTime::now(), SETTLE)?;
    stage.acks.extend(writer.stop());
    grown::finish(stage)
}

/// Another disk with the same bytes, which DRBD would take.
fn offer_a_clone(lab: &Lab, node: Node) -> Result<()> {
    let plug = "cp --sparse=always /opt/drbd0-backstore /opt/clone
        sh /run/disk make B222 $(losetup --find --show /opt/clone); sh /run/disk plug B222";
    lab.sh(node, plug, SETTLE)?;
    wait_for_condition(lab, node, "disk-detached", "serial number B222")?;
    let untouched =
        "grep ds:Diskless /proc/drbd; sh /run/disk pull; cmp /opt/drbd0-backstore /opt/clone";
    lab.sh(node, untouched, SETTLE).map(drop)
}

/// udev has called the hook for the disk, and calls it for no other device.
fn check_calls(lab: &Lab, node: Node) -> Result<()> {
    let calls = "udevadm trigger --settle --subsystem-match=block; journalctl --sync
        journalctl --output=cat TWO_NODE_HA_HANDLER=udev";
    let calls = lab.sh(node, calls, SETTLE)?;
    ensure!(
        calls.contains("remove")
            && calls.contains("add")
            && calls.lines().all(|call| call.contains("/dev/sd")),
        "udev has called the hook like this: {calls}"
    );
    Ok(())
}

fn fail_and_replug(lab: &Lab, node: Node) -> Result<()> {
    let fail = "echo offline >/sys/block/$(basename $(realpath /dev/slot))/device/state";
    lab.sh(node, fail, COMMAND)?;
    wait_for_condition(lab, node, "disk-detached", "has had errors")?;
    lab.sh(node, "sh /run/disk pull", COMMAND)?;
    wait_for_condition(lab, node, "disk-gone", "")?;
    lab.sh(node, "sh /run/disk plug A111", COMMAND)?;
    wait_for_condition(lab, node, "disk-detached", "has had errors")?;
    lab.sh(
        node,
        "grep ds:Diskless /proc/drbd; drbdadm attach r0",
        COMMAND,
    )?;
    super::copies_are_trusted(lab).map(drop)
}
