//! A disk fails beside another fault, while the voter's agent is stopped.

use super::lost_disk::{Clients, DATASTORE, check_all, cut_both};
use super::{COMMAND, SETTLE, Scenario, Stage, switch_on};
use crate::agent;
use crate::client::Lab;
use crate::cluster::Node;
use anyhow::{Result, ensure};

pub const STANDBY: Scenario = Scenario {
    name: "unseen-standby",
    proves: "without an agent, the voter writes alone, is stopped, and loses its disk; the spare's older copy is not served",
    run: lose_while_stopped,
};

pub const PLUG: Scenario = Scenario {
    name: "unseen-plug",
    proves: "without an agent, the voter loses its disk while the spare is off; the spare's older copy is not served",
    run: lose_while_alone,
};

pub const OUTAGE: Scenario = Scenario {
    name: "unseen-outage",
    proves: "without an agent, the voter writes beside a dead disk, and both nodes lose their power; every write is back",
    run: start_beside_dead_disk,
};

/// Returns the voter. A boot starts its agent again.
fn stop_agent(lab: &Lab) -> Result<Node> {
    let voter = super::copies_are_trusted(lab)?;
    lab.sh(
        voter,
        "systemctl mask --runtime --now two-node-ha-k8s.service",
        SETTLE,
    )?;
    Ok(voter)
}

/// The disk takes no write, and keeps its data.
fn spoil_disk(lab: &Lab, node: Node) -> Result<()> {
    lab.sh(node, &format!("chattr +i {}", DATASTORE.file), COMMAND)
        .map(drop)
}

fn wait_in(lab: &Lab, node: Node, condition: &str) -> Result<()> {
    lab.sh(
        node,
        &format!("until {condition}; do sleep 1; done"),
        SETTLE,
    )
    .map(drop)
}

/// Fails if the spare's copy could be served. Then the agent and the disk return.
fn expect_unserved_and_repair(stage: &mut Stage, voter: Node, clients: Clients) -> Result<()> {
    let lab = &stage.lab;
    DATASTORE.expect_unserved(lab, voter.peer())?;
    let seen = lab.sh(
        voter,
        "systemctl is-active two-node-ha-k8s || true; cat /var/lib/two-node-ha/lead; ip rule",
        COMMAND,
    )?;
    ensure!(
        seen.starts_with("inactive\nahead") && seen.contains("unreachable"),
        "the agent, the lead and the rules on {voter}: {seen}"
    );
    let repair = format!(
        "systemctl unmask --runtime two-node-ha-k8s.service; systemctl start two-node-ha-k8s.service
        chattr -i {}; drbdadm attach r0 || true; crm_resource --cleanup",
        DATASTORE.file
    );
    lab.sh(voter, &repair, SETTLE)?;
    agent::voter(lab, SETTLE)?;
    clients.wait(lab)?;
    check_all(stage, clients.stop())
}

fn lose_while_stopped(stage: &mut Stage) -> Result<()> {
    let (lab, clients) = (&stage.lab, Clients::start(stage)?);
    let voter = stop_agent(lab)?;
    let spare = voter.peer();
    for node in [spare, voter] {
        clients.wait(lab)?;
        lab.sh(node, "crm_standby --update on", COMMAND)?;
        wait_in(lab, node, "! drbdsetup show | grep -q r0")?;
    }
    spoil_disk(lab, voter)?;
    lab.sh(
        spare,
        &format!("crm node online {spare}; crm_resource --wait; crm node online {voter}"),
        SETTLE,
    )?;
    wait_in(lab, voter, "crm_mon -1f | grep -q 'failed to attach'")?;
    expect_unserved_and_repair(stage, voter, clients)
}

fn lose_while_alone(stage: &mut Stage) -> Result<()> {
    let (lab, clients) = (&stage.lab, Clients::start(stage)?);
    let voter = stop_agent(lab)?;
    lab.cut(voter.peer())?;
    clients.wait(lab)?;
    spoil_disk(lab, voter)?;
    wait_in(lab, voter, "drbdadm dstate r0 | grep -q ^Diskless")?;
    switch_on(lab, voter.peer())?;
    expect_unserved_and_repair(stage, voter, clients)
}

fn start_beside_dead_disk(stage: &mut Stage) -> Result<()> {
    let (lab, clients) = (&stage.lab, Clients::start(stage)?);
    let spare = stop_agent(lab)?.peer();
    DATASTORE.destroy(lab, spare)?;
    wait_in(lab, spare, "drbdadm dstate r0 | grep -q ^Diskless")?;
    clients.wait(lab)?;
    cut_both(lab)?;
    clients.wait(lab)?;
    let all = clients.stop();
    DATASTORE.replace(lab, spare)?;
    check_all(stage, all)
}
