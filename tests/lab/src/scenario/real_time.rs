//! The spare boots with a kernel that schedules real-time processes by control group.

use super::{COMMAND, SETTLE, Scenario, Stage, runbook};
use crate::application::api::each;
use crate::client::Lab;
use crate::cluster::Node;
use crate::{agent, up};
use anyhow::{Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "real-time",
    proves: "`doctor` notices a kernel on which Corosync keeps the cpu controller from the kubelet, and the runbook's cure works",
    run,
};

const ENTRY: &str = "Corosync keeps pods from starting";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let spare = agent::voter(lab, SETTLE)?.peer();
    // A lab with an older kernel has the cure from the start.
    lab.sh(
        spare,
        "rm -f /etc/systemd/system/corosync.service.d/no-real-time.conf",
        COMMAND,
    )?;
    check_after_reboot(lab, spare, "bad")?;
    runbook::typed(lab, spare, &runbook::commands(ENTRY).join("\n"), COMMAND)?;
    check_after_reboot(lab, spare, "good")?;
    // Left to itself, a Corosync that is refused its priority moves into the root of the control groups.
    lab.sh(
        spare,
        "grep corosync.service /proc/$(pidof corosync)/cgroup",
        COMMAND,
    )?;
    stage.check_writes()
}

/// `doctor` gives this grade, and the kernel agrees.
fn check_after_reboot(lab: &Lab, node: Node, grade: &str) -> Result<()> {
    lab.sh(node, "systemctl poweroff --no-block", COMMAND)?;
    lab.wait_off(node, SETTLE)?;
    up::boot_with(lab, &[node], &["rt_group_sched=1"])?;
    agent::spare(lab, node, SETTLE)?;
    let said = lab
        .try_run(node, &["two-node-ha", "doctor", "--json"], SETTLE)?
        .out;
    let report: serde_json::Value = serde_json::from_str(&said)?;
    ensure!(
        each(&report).any(|one| one["check"] == "real time" && one["grade"] == grade),
        "\"real time\" is not {grade}: {said}"
    );
    let enabled = lab.sh(
        node,
        "echo +cpu >/sys/fs/cgroup/cgroup.subtree_control",
        COMMAND,
    );
    ensure!(
        enabled.is_ok() == (grade == "good"),
        "doctor says {grade}, and the kernel {enabled:?}"
    );
    Ok(())
}
