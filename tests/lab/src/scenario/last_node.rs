//! A node that needs no vote: the last one of a pair, and the voter during a maintenance.

use super::cannot_take_over::wait_for_status;
use super::clients::Clients;
use super::orderly_end::wait_for_end;
use super::witness_decides::boots;
use super::{COMMAND, SETTLE, Scenario, Stage, switch_on, whole_again};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::{agent, application, witness};
use anyhow::{Result, ensure};
use std::time::Duration;

pub const STANDS: Scenario = Scenario {
    name: "last-node",
    proves: "with its peer in repair, a node lives through the loss of the witness and a reboot; the stale peer gets nothing, and fences nobody",
    run: |stage| (0..stage.length.choose(1, 5)).try_for_each(|_| stand(stage)),
};

pub const REPAIR: Scenario = Scenario {
    name: "long-repair",
    proves: "during one repair of its peer, a node serves on each time that the witness is away for a minute, and comes back from a reboot without it; a peer that returns during a maintenance is stopped",
    run: outlast_repair,
};

pub const SWITCH: Scenario = Scenario {
    name: "switch-restart",
    proves: "after `maintenance on`, a restart of the only switch resets no node; a spare that has missed `maintenance off` joins by itself",
    run: |stage| {
        (0..stage.length.choose(2, 5)).try_for_each(|run| restart_switch(stage, run % 2 == 0))
    },
};

pub const CUT: Scenario = Scenario {
    name: "maintenance-cut",
    proves: "a voter that loses its power during a maintenance is an outage, and the first advice of `status` on the spare ends it",
    run: cut_in_maintenance,
};

/// How long a fault lasts. It is longer than each of the witness's times.
const FAULT: Duration = Duration::from_secs(60);

/// Waits until the node has taken its second vote.
pub fn wait_for_own_quorum(lab: &Lab, node: Node) -> Result<()> {
    let has =
        "until corosync-quorumtool -s -i | grep -Eq '^ +[12] +[2-9] .*local'; do sleep 1; done";
    lab.sh(node, has, SETTLE).map(drop)
}

fn stand(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let stale = super::copies_are_trusted(lab)?;
    wait_for_status(lab, stale, 0, "can take over")?;
    let (last, before, clients) = (stale.peer(), lab.status()?, Clients::start(stage)?);
    lab.cut(stale)?;
    clients.wait_for(last)?;
    clients.report("the plug of the voter");
    wait_for_own_quorum(lab, last)?;
    let holds = "corosync-qnetd-tool -l | grep -c 'Vote:.*[ (]ACK'";
    ensure!(
        lab.sh(Node::Witness, holds, COMMAND)?.trim() == "1",
        "{last} has given the witness's vote up"
    );

    // The peer is back, and reaches the witness, while the last node has no network.
    let (epoch, until) = (
        agent::status(lab, last)?.epoch,
        std::time::Instant::now() + FAULT,
    );
    lab.partition(Some(last))?;
    switch_on(lab, stale)?;
    super::witness_stale::wait_without_quorum(lab, stale)?;
    std::thread::sleep(until.saturating_duration_since(std::time::Instant::now()));
    let idle = "! crm_mon -1 | grep -E 'Started|Promoted' && ! stonith_admin --history '*' | grep \"$1\" && ! pgrep kubelet";
    lab.run(stale, &["sh", "-c", idle, "sh", last.name()], COMMAND)?;
    lab.cut(stale)?;
    lab.cut(Node::Witness)?;
    lab.heal()?;
    clients.wait_for(last)?;
    ensure!(
        agent::status(lab, last)?.epoch == epoch,
        "the voter was started again"
    );

    lab.sh(last, "systemctl reboot", COMMAND)?;
    wait_for_end(lab, last, "reboot")?;
    switch_on(lab, last)?;
    clients.wait_for(last)?;
    lab.sh(last, "systemctl restart corosync", SETTLE)?;
    agent::wait_for(lab, last, "the voter", SETTLE, agent::Status::is_voter)?;
    clients.wait_for(last)?;

    switch_on(lab, stale)?;
    whole_again(lab, last, &before, 0)?;
    eprint!(
        "{}",
        wait_for_status(lab, last, 4, "the witness does not vote")?
    );
    witness::switch_on(lab)?;
    wait_for_status(lab, last, 0, "can take over")?;
    ensure!(
        lab.status()?.node(last).boots == before.node(last).boots + 1,
        "{last} was reset"
    );
    application::settle(lab)?;
    clients.finish(stage, "the last node")
}

fn outlast_repair(stage: &mut Stage) -> Result<()> {
    let away = super::copies_are_trusted(&stage.lab)?;
    wait_for_status(&stage.lab, away, 0, "can take over")?;
    let (last, before, clients) = (away.peer(), stage.lab.status()?, Clients::start(stage)?);
    stage.lab.cut(away)?;
    clients.wait_for(last)?;
    clients.stop(stage, "the plug of the voter")?;
    (0..stage.length.choose(2, 5)).try_for_each(|_| lose_witness_and_reboot(stage, last))?;
    return_in_maintenance(&stage.lab, away)?;
    whole_again(&stage.lab, last, &before, 0)?;
    wait_for_status(&stage.lab, last, 0, "can take over")?;
    application::settle(&stage.lab)?;
    stage.check_writes()
}

fn return_in_maintenance(lab: &Lab, away: Node) -> Result<()> {
    let last = away.peer();
    eprint!("{}", lab.sh(last, "two-node-ha maintenance on", SETTLE)?);
    switch_on(lab, away)?;
    let is_paused =
        "until [ -e /var/lib/two-node-ha/paused ] && ! pgrep -x corosync; do sleep 1; done";
    lab.sh(away, is_paused, SETTLE)?;
    wait_for_own_quorum(lab, last)?;
    eprint!("{}", lab.sh(last, "two-node-ha maintenance off", SETTLE)?);
    Ok(())
}

fn lose_witness_and_reboot(stage: &mut Stage, last: Node) -> Result<()> {
    let lab = &stage.lab;
    wait_for_own_quorum(lab, last)?;
    let (epoch, clients) = (agent::status(lab, last)?.epoch, Clients::start(stage)?);
    let started = lab.status()?.node(last).boots;
    let votes = "until corosync-qnetd-tool -l | grep -q 'Vote:.*[ (]ACK'; do sleep 1; done";
    lab.sh(Node::Witness, votes, SETTLE)?;
    lab.cut(Node::Witness)?;
    std::thread::sleep(FAULT);
    clients.wait_for(last)?;
    ensure!(
        agent::status(lab, last)?.epoch == epoch,
        "the voter was started again"
    );
    clients.report("a minute without the witness");

    lab.sh(last, "systemctl reboot", COMMAND)?;
    wait_for_end(lab, last, "reboot")?;
    switch_on(lab, last)?;
    clients.wait_for(last)?;
    witness::switch_on(lab)?;
    ensure!(
        lab.status()?.node(last).boots == started + 1,
        "{last} was reset"
    );
    clients.stop(stage, "`reboot` of the last node")
}

fn restart_switch(stage: &mut Stage, begins_on_voter: bool) -> Result<()> {
    let lab = &stage.lab;
    let voter = super::copies_are_trusted(lab)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    let (before, started, clients) = (lab.status()?, boots(lab)?, Clients::start(stage)?);
    let (epoch, first) = (
        agent::status(lab, voter)?.epoch,
        if begins_on_voter { voter } else { voter.peer() },
    );
    eprint!("{}", lab.sh(first, "two-node-ha maintenance on", SETTLE)?);
    for node in NODES {
        wait_for_status(lab, node, 4, "the cluster is in maintenance")?;
    }
    NODES
        .iter()
        .try_for_each(|node| lab.partition(Some(*node)))?;
    std::thread::sleep(FAULT);
    if begins_on_voter {
        lab.heal()?;
        clients.wait_for(voter)?;
        eprint!(
            "{}",
            lab.sh(first.peer(), "two-node-ha maintenance off", SETTLE)?
        );
    } else {
        // The command goes on to wait for the spare.
        let end_early = "rm -f /run/off
            systemd-run --collect --quiet sh -c 'two-node-ha maintenance off >/run/off 2>&1'
            until grep -s 'manages the cluster again' /run/off; do sleep 1; done";
        lab.sh(voter, end_early, SETTLE)?;
        lab.heal()?;
        clients.wait_for(voter)?;
    }
    whole_again(lab, voter, &before, 0)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    ensure!(boots(lab)? == started, "a node was reset");
    ensure!(
        agent::status(lab, voter)?.epoch == epoch,
        "the voter was started again"
    );
    application::settle(lab)?;
    clients.finish(stage, "the switch's restart")
}

fn cut_in_maintenance(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let former = super::copies_are_trusted(lab)?;
    wait_for_status(lab, former, 0, "can take over")?;
    let (spare, before, clients) = (former.peer(), lab.status()?, Clients::start(stage)?);
    lab.sh(former, "two-node-ha maintenance on", SETTLE)?;
    lab.cut(former)?;
    let said = wait_for_status(lab, spare, 3, "No node is known to be the voter")?;
    let advice = said.lines().find(|line| line.contains(" do: "));
    ensure!(
        advice.is_some_and(|line| line.contains(&format!("bring {former} back"))),
        "status says: {said}"
    );
    switch_on(lab, former)?;
    let started = boots(lab)?;
    eprint!("{}", lab.sh(spare, "two-node-ha maintenance off", SETTLE)?);
    let voter = agent::voter(lab, SETTLE)?;
    clients.wait_for(voter)?;
    whole_again(lab, voter, &before, 0)?;
    ensure!(boots(lab)? == started, "a node was reset");
    application::settle(lab)?;
    clients.finish(stage, "the voter's plug during a maintenance")
}
