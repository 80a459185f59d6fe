//! Somebody's program holds a file on the volume, and ignores every signal that can be ignored.

use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::agent;
use crate::client::Lab;
use crate::cluster::Node;
use crate::demo::writer::Writer;
use anyhow::{Result, ensure};
use std::time::{Duration, SystemTime};

pub const SCENARIO: Scenario = Scenario {
    name: "stubborn",
    proves: "a process that holds a file on the volume and ignores all but SIGKILL does not hold up a planned move; nobody is asked by SIGTERM, or fenced",
    run,
};

const VOTER: &str = "ha_k8s_failover_service";
const UNIT: &str = "two-node-ha-lab-stubborn.service";

/// It notes SIGTERM, and ignores the other signals. Its children do not hold the file.
const HOLD: &str = "trap '' HUP INT QUIT PIPE ALRM USR1 USR2; rm -f /run/asked; trap ': >/run/asked' TERM; \
    exec 9>/mnt/drbd0/held; while :; do sleep infinity 9>&- & wait; done";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let from = agent::voter(lab, SETTLE)?;
    let to = from.peer();
    let before = lab.status()?;
    let writer = Writer::start(before.supervisor, "held");
    writer.wait_count(20, Duration::from_secs(120))?;
    hold(lab, from)?;
    crate::progress::step(&format!("moving the voter to {to}"), || {
        lab.run(to, &["two-node-ha", "move", to.name()], SETTLE)
            .map(drop)
    })?;
    agent::wait_for(lab, to, "the voter", SETTLE, agent::Status::is_voter)?;
    let first = writer.wait_after(SystemTime::now(), Duration::from_secs(60));
    stage.acks.extend(writer.stop());
    let lab = &stage.lab;
    first?;
    let left = lab.try_run(from, &["systemctl", "is-active", UNIT], COMMAND)?;
    ensure!(
        left.out.trim() != "active",
        "the process that held a file of the volume still runs on {from}"
    );
    // A process that gets SIGTERM may be k8s-dqlite, which hands its role over first.
    let asked = lab.try_run(from, &["test", "-e", "/run/asked"], COMMAND)?;
    ensure!(asked.code == 1, "the process has got SIGTERM");
    lab.run(to, &["rm", "-f", "/mnt/drbd0/held"], COMMAND)?;
    super::whole_again(lab, to, &before, 0)?;
    unmount_without_voter(lab, to)?;
    super::whole_again(lab, agent::voter(lab, SETTLE)?, &before, 0)?;
    stage.check_writes()
}

/// Without the voter's release, the volume's resource agent has to end the process itself.
fn unmount_without_voter(lab: &Lab, node: Node) -> Result<()> {
    let set_role = |resource: &str, role: &str| {
        let line = format!(
            "crm_resource -r {resource} --meta -p target-role -v {role} && crm_resource --wait"
        );
        lab.sh(node, &line, SETTLE).map(drop)
    };
    set_role(VOTER, "Stopped")?;
    hold(lab, node)?;
    set_role("fs_res", "Stopped")?;
    let check = format!(
        "! mountpoint -q /mnt/drbd0 && ! systemctl -q is-active {UNIT} && test ! -e /run/asked"
    );
    lab.sh(node, &check, COMMAND)?;
    let start = format!(
        "crm_resource -r {VOTER} --meta -d target-role && crm_resource -r fs_res --meta -d target-role && crm_resource --wait"
    );
    lab.sh(node, &start, SETTLE)?;
    let voter = agent::voter(lab, SETTLE)?;
    lab.run(voter, &["rm", "-f", "/mnt/drbd0/held"], COMMAND)
        .map(drop)
}

fn hold(lab: &Lab, node: Node) -> Result<()> {
    let unit = format!("--unit={UNIT}");
    lab.run(
        node,
        &[
            "systemd-run",
            "--collect",
            "--property=KillSignal=KILL",
            &unit,
            "sh",
            "-c",
            HOLD,
        ],
        COMMAND,
    )?;
    crate::wait::quietly("the file to be held", COMMAND, || {
        let held = lab.try_run(node, &["test", "-e", "/mnt/drbd0/held"], COMMAND)?;
        Ok(if held.code == 0 {
            crate::wait::Seen::Ready(())
        } else {
            crate::wait::Seen::NotYet("it is not there".to_owned())
        })
    })
}
