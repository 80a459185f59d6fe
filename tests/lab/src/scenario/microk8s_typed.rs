//! MicroK8s' own commands, typed beneath a cluster that two-node-ha runs.

use super::{COMMAND, SETTLE, Scenario, Stage, runbook};
use crate::client::Lab;
use crate::cluster::Node;
use crate::demo::writer::Writer;
use crate::wait::{self, Seen};
use crate::{agent, microk8s};
use anyhow::{Result, ensure};
use std::time::SystemTime;

pub const STOP: Scenario = Scenario {
    name: "microk8s-stop",
    proves: "`microk8s stop` on either node hands no role over and loses nothing, the services come back, and doctor says what is left to type",
    run: stop,
};

pub const MEMBERSHIP: Scenario = Scenario {
    name: "microk8s-join",
    proves: "a spare that `microk8s leave` or `remove-node` has taken out says so, joins again under writes, and then takes over",
    run: membership,
};

fn stop(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let before = lab.status()?;
    let writer = Writer::start(before.supervisor, "microk8s-stop");
    writer.wait_count(20, COMMAND)?;
    for node in [voter.peer(), voter] {
        // The agent's start may cancel a job of this command.
        runbook::typed(lab, node, "microk8s stop || true", SETTLE)?;
        let own = Writer::faithful(before.supervisor, &format!("after-stop-{node}"), node);
        own.wait_count(5, SETTLE)?;
        stage.acks.extend(own.stop());
        let is_locked = lab
            .read(node, "/var/snap/microk8s/current/var/lock/stopped.lock")?
            .is_some();
        let doctor = lab.try_run(node, &["two-node-ha", "doctor"], SETTLE)?.out;
        ensure!(
            doctor.contains("microk8s start") == is_locked,
            "doctor says on {node}:\n{doctor}"
        );
        runbook::typed(lab, node, "microk8s start && microk8s status", SETTLE)?;
    }
    stage.acks.extend(writer.stop());
    super::whole_again(lab, agent::voter(lab, SETTLE)?, &before, 0)?;
    stage.check_writes()
}

fn membership(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let spare = voter.peer();
    let (before, epoch) = (lab.status()?, agent::status(lab, voter)?.epoch);
    let writer = Writer::faithful(before.supervisor, "microk8s-join", voter);
    writer.wait_count(20, COMMAND)?;
    fails(lab, voter, "leave", "the only copy")?;
    // It takes the node out, and then stumbles over the link.
    fails(lab, spare, "leave", "file exists")?;
    join(lab, voter)?;
    runbook::typed(
        lab,
        voter,
        &format!("microk8s remove-node {spare} --force"),
        SETTLE,
    )?;
    join(lab, voter)?;
    ensure!(
        agent::status(lab, voter)?.epoch == epoch,
        "the voter was interrupted"
    );
    super::whole_again(lab, voter, &before, 0)?;
    stage.acks.extend(writer.stop());

    let writer = Writer::start(before.supervisor, "joined");
    lab.run(spare, &["two-node-ha", "move", spare.name()], SETTLE)?;
    writer.wait_after(SystemTime::now(), SETTLE)?;
    agent::spare(lab, voter, SETTLE)?;
    stage.acks.extend(writer.stop());
    stage.check_writes()
}

fn fails(lab: &Lab, node: Node, verb: &str, with: &str) -> Result<()> {
    let said = lab.try_run(node, &["/snap/bin/microk8s", verb], SETTLE)?;
    ensure!(
        said.code != 0 && said.out.contains(with),
        "microk8s {verb} on {node}: {said:?}"
    );
    Ok(())
}

/// Joins the peer as its status says.
fn join(lab: &Lab, voter: Node) -> Result<()> {
    let spare = voter.peer();
    let says = |status: &agent::Status| {
        status
            .remedy
            .as_ref()
            .is_some_and(|remedy| remedy.contains("microk8s add-node"))
    };
    agent::wait_for(lab, spare, "the advice to join", SETTLE, says)?;
    // The cluster agent refuses a node that is in this file, which dqlite rewrites twice a minute.
    wait::until(
        "the voter's list of members to lack the spare",
        SETTLE,
        || {
            let file = "/var/snap/microk8s/current/var/kubernetes/backend/cluster.yaml";
            let members = lab.read(voter, file)?.unwrap_or_default();
            Ok(if members.contains(&format!("{}:", spare.address())) {
                Seen::NotYet(members)
            } else {
                Seen::Ready(())
            })
        },
    )?;
    runbook::typed(lab, spare, &microk8s::join_command(lab, voter)?, SETTLE)?;
    agent::spare(lab, spare, SETTLE)?;
    let left = lab.sh(
        spare,
        "find /var/snap/microk8s/current/var/kubernetes -mindepth 1 -printf '%y %f\\n'",
        COMMAND,
    )?;
    ensure!(
        left == "l backend\n",
        "the revision of {spare} holds:\n{left}"
    );
    Ok(())
}
