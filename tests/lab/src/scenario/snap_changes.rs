//! snapd stops and starts the services beneath a running agent.

use super::{COMMAND, SETTLE, Scenario, Stage, refreshed};
use crate::client::Lab;
use crate::cluster::Node;
use crate::demo::writer::Writer;
use crate::snap::Snapd;
use crate::wait::{self, Seen};
use crate::{agent, snapd};
use anyhow::{Result, ensure};
use std::time::SystemTime;

pub const RESTART: Scenario = Scenario {
    name: "snap-restart",
    proves: "`snap restart` succeeds on the spare and on the voter under writes, and restarts every service",
    run: |stage| on_each_node(stage, "restart", restart),
};

pub const REVISION: Scenario = Scenario {
    name: "new-revision",
    proves: "a new revision and a revert succeed on the spare and on the voter under writes, and leave no other program behind",
    run: |stage| on_each_node(stage, "revision", install_and_revert),
};

fn on_each_node(stage: &mut Stage, prefix: &str, act: fn(&Lab, Node) -> Result<()>) -> Result<()> {
    let lab = &stage.lab;
    let before = lab.status()?;
    let writer = Writer::start(before.supervisor, prefix);
    writer.wait_count(20, COMMAND)?;
    let voter = agent::voter(lab, SETTLE)?;
    for node in [voter.peer(), voter] {
        act(lab, node)?;
        wait_for_both(lab)?;
        writer.wait_after(SystemTime::now(), SETTLE)?;
    }
    stage.acks.extend(writer.stop());
    super::whole_again(lab, agent::voter(lab, SETTLE)?, &before, 0)?;
    stage.check_writes()
}

fn wait_for_both(lab: &Lab) -> Result<()> {
    agent::spare(lab, agent::voter(lab, SETTLE)?.peer(), SETTLE).map(drop)
}

/// After each of its starts k8sd types `snap start`, which cancels a stop job as well.
fn wait_for_k8sd(lab: &Lab, node: Node) -> Result<()> {
    let log = "journalctl -q -o cat _SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID snap.k8s.k8sd)";
    wait::until("k8sd to have started the services", SETTLE, || {
        let said = lab.sh(node, log, COMMAND)?;
        Ok(match said.contains("successfully started services") {
            true => Seen::Ready(()),
            false => Seen::NotYet(said),
        })
    })
}

const ETCD: &str = "snap.k8s.etcd.service";

/// The lab's etcd stops before an agent can get in its way. With this drop-in it takes some seconds.
const SLOW_STOP: &str = "/run/systemd/system/snap.k8s.etcd.service.d/lab-slow.conf";

fn restart(lab: &Lab, node: Node) -> Result<()> {
    let list = "systemctl show --state=active --property=Id,InvocationID 'snap.*.service'";
    let slow = format!(
        "printf '[Service]\nExecStopPost=sleep 8\n' | install -D -m 0644 /dev/stdin {SLOW_STOP}"
    );
    lab.sh(node, &format!("{slow}; systemctl daemon-reload"), COMMAND)?;
    let before = lab.sh(node, list, COMMAND)?;
    snapd::change(
        lab,
        node,
        &format!("snap restart {}", lab.datastore().snap()),
    )?;
    let after = lab.sh(node, list, COMMAND)?;
    if after.contains(ETCD) {
        // A job of which snapd knows nothing. It fails if the agent's start cancels it.
        wait_for_both(lab)?;
        wait_for_k8sd(lab, node)?;
        lab.run(node, &["systemctl", "stop", ETCD], SETTLE)?;
    }
    lab.sh(
        node,
        &format!("rm {SLOW_STOP}; systemctl daemon-reload"),
        COMMAND,
    )?;
    let mut old = before.trim().split("\n\n");
    ensure!(
        !old.any(|unit| after.contains(unit)),
        "on {node} there ran\n{before}\nand now run\n{after}"
    );
    Ok(())
}

fn install_and_revert(lab: &Lab, node: Node) -> Result<()> {
    let (snap, old) = (lab.datastore().snap(), refreshed::installed(lab, node)?);
    let install = match lab.snap().snapd {
        Snapd::Real => snapd::TRY.to_owned(),
        Snapd::StandIn => {
            refreshed::offer(lab, node)?;
            format!("snap refresh {snap}")
        }
    };
    snapd::change(lab, node, &install)?;
    crate::both(|node| lab.run(node, &["rm", "-f", refreshed::OFFERED], COMMAND))?;
    let new = refreshed::installed(lab, node)?;
    ensure!(new != old, "{node} still has the revision {old}");
    refreshed::all_run_from(lab, node, &new)?;
    wait_for_both(lab)?;
    snapd::change(lab, node, &format!("snap revert {snap}"))?;
    refreshed::all_run_from(lab, node, &old)
}
