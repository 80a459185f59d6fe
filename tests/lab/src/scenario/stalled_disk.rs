//! Both nodes have a disk of their own beneath DRBD, which becomes very slow, or hangs.

use super::sickness::wait_for_advice;
use super::witness_decides::start_writer;
use super::{COMMAND, SETTLE, Scenario, Stage, grown, switch_on};
use crate::client::Lab;
use crate::cluster::Node;
use crate::demo::writer::outage;
use crate::wait::{self, Seen};
use crate::{agent, both, progress};
use anyhow::{Result, ensure};
use std::time::{Duration, SystemTime};

pub const SCENARIO: Scenario = Scenario {
    name: "disk-hangs",
    proves: "a backing device that is very slow or hangs, on either node, is called failed; a slow one costs clients at most 30 s and returns with nothing typed; one without counters, or detached by hand, is left alone",
    run,
};

/// The longest waits that the manual promises.
const PROMISED_IF_HUNG: Duration = Duration::from_secs(120);
const PROMISED_IF_SLOW: Duration = Duration::from_secs(30);

/// Makes a device over the backing file at each boot. The device mapper delays its requests. The loop device on top counts
/// them as in flight meanwhile, as a disk's driver does, which the device mapper does not.
const TO_DEVICE: &str = r#"cat >/etc/systemd/system/lab-slot.service <<'END'
[Unit]
Before=pacemaker.service two-node-ha-k8s.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -ec 'modprobe -a loop dm-delay; loop=$$(losetup --find --show --direct-io=on /opt/drbd0-backstore); ln -sf $$loop /run/below; dmsetup create slot --table "0 $$(blockdev --getsz $$loop) delay $$loop 0 0"; losetup --direct-io=on /dev/loop7 /dev/mapper/slot'
[Install]
WantedBy=multi-user.target
END
    systemctl stop 'two-node-ha-loop@*'
    sed -i 's|^backing_.*|backing_device = "/dev/loop7"|; /^size = /d' /etc/two-node-ha.toml /var/lib/two-node-ha/accepted.toml
    systemctl enable --now lab-slot
    two-node-ha render drbd >/etc/drbd.d/r0.res
    systemctl daemon-reload
    systemctl restart two-node-ha-k8s; sync"#;

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    for node in [voter.peer(), voter] {
        lab.sh(node, "systemctl stop pacemaker", SETTLE)?;
        lab.sh(node, TO_DEVICE, SETTLE)?;
    }
    both(|node| lab.sh(node, "systemctl start pacemaker", SETTLE))?;
    for (is_voter, hangs) in [(false, false), (false, true), (true, false), (true, true)] {
        let voter = super::copies_are_trusted(&stage.lab)?;
        let node = if is_voter { voter } else { voter.peer() };
        let role = if is_voter { "voter" } else { "spare" };
        let how = if hangs {
            "hangs"
        } else {
            "takes 1.5 s for each request"
        };
        progress::step(&format!("the {role}'s disk {how}"), || {
            stall(stage, node, hangs)
        })?;
    }
    progress::step(
        "a disk without counters, and one that a person detaches",
        || leave_alone(stage),
    )?;
    grown::finish(stage)
}

fn leave_alone(stage: &mut Stage) -> Result<()> {
    let (lab, writer) = (&stage.lab, start_writer(stage)?);
    let voter = super::copies_are_trusted(lab)?;
    let unwatched = "echo 0 >/sys/block/loop7/queue/iostats
        until two-node-ha plan | grep 'does not count'; do sleep 1; done
        (two-node-ha doctor || true) | grep 'counts no writes'
        echo 1 >/sys/block/loop7/queue/iostats";
    lab.sh(voter, unwatched, SETTLE)?;
    lab.sh(voter.peer(), "drbdadm detach r0", COMMAND)?;
    wait_for_advice(lab, voter, "disk-detached", "detached by hand")?;
    lab.sh(
        voter.peer(),
        "grep ds:Diskless /proc/drbd; drbdadm attach r0",
        COMMAND,
    )?;
    ensure!(
        super::copies_are_trusted(lab)? == voter,
        "the role has moved"
    );
    stage.acks.extend(writer.stop());
    stage.check_writes()
}

fn stall(stage: &mut Stage, node: Node, hangs: bool) -> Result<()> {
    let (lab, writer) = (&stage.lab, start_writer(stage)?);
    let is_voter = agent::voter(lab, SETTLE)? == node;
    delay(lab, node, if hangs { 3_600_000 } else { 1_500 })?;
    let words = if hangs {
        "/dev/loop7 hangs"
    } else {
        "the agent has detached it"
    };
    wait_for_advice(lab, node.peer(), "disk-failed", words)?;
    // The role has left a node without a disk before the repair.
    agent::wait_for(
        lab,
        node.peer(),
        "the voter",
        SETTLE,
        agent::Status::is_voter,
    )?;
    writer.wait_after(SystemTime::now(), SETTLE)?;
    writer.wait_count(writer.count() + 20, SETTLE)?;
    if hangs && is_voter {
        switch_on(lab, node)?;
        let reason = "journalctl -b -1 -t two-node-ha | grep 'reset this node'";
        wait::until("the reason for the reset", SETTLE, || {
            Ok(match lab.sh(node, reason, COMMAND) {
                Ok(_) => Seen::Ready(()),
                Err(error) => Seen::NotYet(error.to_string()),
            })
        })?;
    } else if hangs {
        lab.cut(node)?;
        let fenced = format!("until crm_mon -1 | grep -q 'OFFLINE:.*{node}'; do sleep 1; done");
        lab.sh(node.peer(), &fenced, SETTLE)?;
        switch_on(lab, node)?;
    } else {
        delay(lab, node, 0)?;
    }
    super::copies_are_trusted(lab)?;
    let acks = writer.stop();
    let waited = outage(&acks);
    eprintln!("the clients have waited for {:.0} s", waited.as_secs_f64());
    let promised = if hangs {
        PROMISED_IF_HUNG
    } else {
        PROMISED_IF_SLOW
    };
    ensure!(waited <= promised, "that is longer than {promised:?}");
    super::copies_are_the_same(lab)?;
    stage.acks.extend(acks);
    stage.check_writes()
}

fn delay(lab: &Lab, node: Node, milliseconds: u32) -> Result<()> {
    let script = format!(
        "loop=$(realpath /run/below)
        dmsetup reload slot --table \"0 $(blockdev --getsz $loop) delay $loop 0 {milliseconds}\"
        dmsetup --noudevsync resume slot"
    );
    lab.sh(node, &script, COMMAND).map(drop)
}
