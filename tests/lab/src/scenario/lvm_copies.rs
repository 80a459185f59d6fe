//! Copies by snapshot on real LVM: the spare's backing data is moved to a logical volume.

use super::{COMMAND, SETTLE, Scenario, Stage, in_sync, service};
use crate::client::Lab;
use crate::cluster::Node;
use crate::demo::writer::Writer;
use crate::{agent, ending, progress};
use anyhow::{Context, Result, ensure};
use serde_json::Value;

pub const SCENARIO: Scenario = Scenario {
    name: "lvm-copies",
    proves: "on thick and thin LVM a resync is preceded by a snapshot, which can be listed, mounted, restored and dropped; none can fill a thin pool",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let spare = Spare {
        lab,
        node: agent::voter(lab, SETTLE)?.peer(),
    };
    // A copy is mounted without its journal, and a young file system has everything in there. A freeze writes it out.
    lab.sh(
        spare.node.peer(),
        "fsfreeze --freeze /mnt/drbd0; fsfreeze --unfreeze /mnt/drbd0",
        COMMAND,
    )?;
    let size = stage.plan.room.volume;
    spare.sh(&format!(
        "systemctl stop pacemaker
        systemctl mask --now --runtime {agent}
        drbdadm down r0
        systemctl start dm-event.socket
        truncate --size={group}M /opt/lvm
        vgcreate lab $(losetup --find --show /opt/lvm)
        lvcreate --size {size}M --name thick lab
        lvcreate --size {pool}M --thin lab/pool --virtualsize {size}M --name thin",
        agent = service::AGENT,
        group = 8 * size,
        pool = 3 * size,
    ))?;
    let mut from = "/opt/drbd0-backstore";
    for device in ["/dev/lab/thick", "/dev/lab/thin"] {
        progress::step(&format!("copies of {device}"), || {
            spare.sh(&format!("dd if={from} of={device} bs=1M conv=sparse,fsync"))?;
            spare.configure(device)?;
            resync_and_restore(&spare, device)
        })?;
        from = device;
    }
    progress::step("an inactive snapshot", || {
        spare.make("lvm-snapshot")?;
        spare.sh("lvchange --activate n @two-node-ha")?;
        spare.drop_all()
    })?;
    progress::step("a name that LVM does not know", || {
        spare.configure("/dev/disk/by-id/dm-name-lab-thick")?;
        spare.make("lvm-snapshot")?;
        spare.drop_all()
    })?;
    progress::step("a thin pool without room for a second copy", || {
        spare.sh(
            "lvcreate --size 24M --thin lab/small --virtualsize 16M --name tight
            dd if=/dev/urandom of=/dev/lab/tight bs=1M count=16 conv=fsync",
        )?;
        spare.configure("/dev/lab/tight")?;
        spare.make("sparse")
    })?;
    // The spare is no part of the cluster any more.
    ending::end(lab.places())
}

fn resync_and_restore(spare: &Spare, device: &str) -> Result<()> {
    let (lab, voter) = (spare.lab, spare.node.peer());
    let writer = Writer::faithful(lab.status()?.supervisor, "lvm", voter);
    writer.wait_count(20, SETTLE)?;
    drop(writer);
    spare.drop_all()?;
    let disk = spare.sh("two-node-ha render drbd >/etc/drbd.d/r0.res; drbdadm sh-ll-dev r0")?;
    ensure!(disk.trim() == device, "DRBD's disk is {disk}");
    // The handler takes the snapshot while DRBD has the volume open.
    spare.sh("drbdadm up r0")?;
    in_sync(lab, voter)?;
    spare.sh("drbdadm down r0")?;
    let old = spare.newest("before-resync", "lvm-snapshot")?;

    spare.sh(&format!(
        "two-node-ha copies mount {old} /run/copy; test -s /run/copy/epoch.json"
    ))?;
    let dropped = lab.try_run(
        spare.node,
        &["two-node-ha", "copies", "drop", "--yes", &old],
        COMMAND,
    )?;
    ensure!(
        dropped.code != 0 && dropped.err.contains("in use"),
        "a mounted copy was not refused: {dropped:?}"
    );
    spare.sh("umount /run/copy")?;

    let sum = |path: &str| spare.sh(&format!("cksum <{path}"));
    let (before, after) = (sum(&format!("/dev/lab/{old}"))?, sum(device)?);
    ensure!(before != after, "the snapshot has followed the resync");
    spare.sh(&format!("two-node-ha copies restore --yes {old}"))?;
    ensure!(sum(device)? == before, "{old} was not restored");
    let new = spare.newest("before-restore", "lvm-snapshot")?;
    spare.sh(&format!("two-node-ha copies restore --yes --no-copy {new}"))?;
    ensure!(sum(device)? == after, "{new} was not restored");
    spare.drop_all()
}

struct Spare<'a> {
    lab: &'a Lab,
    node: Node,
}

impl Spare<'_> {
    fn sh(&self, script: &str) -> Result<String> {
        self.lab.sh(self.node, script, SETTLE)
    }

    fn configure(&self, device: &str) -> Result<()> {
        let edit = format!("s|^backing_.*|backing_device = \"{device}\"|; /^size = /d");
        self.sh(&format!(
            "sed -i '{edit}' /etc/two-node-ha.toml /var/lib/two-node-ha/accepted.toml"
        ))
        .map(drop)
    }

    fn make(&self, method: &str) -> Result<()> {
        self.sh("two-node-ha copies make")?;
        self.newest("asked", method).map(drop)
    }

    /// The name of the newest copy, which must have this reason and method.
    fn newest(&self, why: &str, method: &str) -> Result<String> {
        let list: Value = serde_json::from_str(&self.sh("two-node-ha copies list --json")?)?;
        list["copies"]
            .as_array()
            .and_then(|copies| copies.last())
            .filter(|copy| copy["why"] == why && copy["method"] == method)
            .and_then(|copy| copy["name"].as_str().map(str::to_owned))
            .with_context(|| format!("the newest copy is not {why} by {method}: {list}"))
    }

    fn drop_all(&self) -> Result<()> {
        self.sh("two-node-ha copies drop --all --yes")?;
        let left = self.sh("lvs --noheadings @two-node-ha")?;
        ensure!(left.trim().is_empty(), "snapshots are left: {left}");
        Ok(())
    }
}
