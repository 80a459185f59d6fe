//! DRBD calls the spare's copy UpToDate, the witness votes for it, and the voter has not confirmed that copy.

use super::administrator::expect_refusal;
use super::cannot_take_over::wait_for_status;
use super::witness_decides::start_writer;
use super::{SETTLE, Scenario, Stage, switch_on, whole_again};
use crate::client::Lab;
use crate::cluster::Node;
use crate::{agent, witness};
use anyhow::{Result, ensure};
use std::time::SystemTime;

pub const UNWATCHED: Scenario = Scenario {
    name: "unwatched-spare",
    proves: "a spare that was cut off while its Pacemaker was stopped is not promoted, whoever ends the maintenance",
    run: cut_off_in_maintenance,
};

pub const RESYNCED: Scenario = Scenario {
    name: "unconfirmed-copy",
    proves: "after a resync whose end the voter has not confirmed, status says so, and the spare takes over only by `alone`",
    run: lose_voter_after_resync,
};

pub const WATCHED: Scenario = Scenario {
    name: "watched-spare",
    proves: "while its Pacemaker runs, a spare that is cut off is reset in Pacemaker's own maintenance mode, too",
    run: |stage| {
        let lab = &stage.lab;
        let (voter, before) = (agent::voter(lab, SETTLE)?, lab.status()?);
        lab.sh(voter, BEGIN_MAINTENANCE, SETTLE)?;
        lab.partition(None)?;
        lab.wait_off(voter.peer(), SETTLE)?;
        lab.heal()?;
        lab.sh(voter, END_MAINTENANCE, SETTLE)?;
        switch_on(lab, voter.peer())?;
        whole_again(lab, voter, &before, 0)
    },
};

const BEGIN_MAINTENANCE: &str =
    "crm_attribute --name maintenance-mode --update true; crm_resource --wait";
const END_MAINTENANCE: &str = "crm_attribute --name maintenance-mode --delete";

fn cut_off_in_maintenance(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let (voter, before) = (agent::voter(lab, SETTLE)?, lab.status()?);
    let (spare, writer) = (voter.peer(), start_writer(stage)?);
    lab.sh(
        spare,
        &format!("{BEGIN_MAINTENANCE}; systemctl stop pacemaker"),
        SETTLE,
    )?;
    lab.partition(None)?;
    writer.wait_after(SystemTime::now(), SETTLE)?;
    lab.cut(voter)?;
    let acks = writer.stop();
    let start = format!(
        "systemctl start pacemaker; until crm_mon -1 | grep -q Unpromoted; do sleep 1; done; {END_MAINTENANCE}"
    );
    lab.sh(spare, &start, SETTLE)?;
    wait_for_refusal(lab, spare)?;

    lab.heal()?;
    switch_on(lab, voter)?;
    // Either node's CIB may count once they meet.
    let meet = format!(
        "until crm_mon -1 | grep -q 'Online: . haone hatwo'; do sleep 1; done; {END_MAINTENANCE}"
    );
    lab.sh(voter, &meet, SETTLE)?;
    whole_again(lab, agent::voter(lab, SETTLE)?, &before, 0)?;
    stage.acks.extend(acks);
    stage.check_writes()
}

fn lose_voter_after_resync(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let (voter, before) = (agent::voter(lab, SETTLE)?, lab.status()?);
    let (spare, writer) = (voter.peer(), start_writer(stage)?);
    // The standing connection outlives sshd.
    let end_ssh = "systemctl stop ssh.socket ssh.service; pkill -u two-node-ha || true";
    lab.sh(voter, end_ssh, SETTLE)?;
    lab.sh(spare, "drbdadm disconnect r0", SETTLE)?;
    writer.wait_after(SystemTime::now(), SETTLE)?;
    lab.sh(spare, "drbdadm connect r0", SETTLE)?;
    eprint!("{}", wait_for_status(lab, voter, 4, "is not confirmed")?);
    super::link::none_left(lab, voter)?;
    lab.cut(voter)?;
    wait_for_refusal(lab, spare)?;

    expect_refusal(lab, spare, "two-node-ha alone --yes", "--give-up")?;
    let alone = format!("two-node-ha alone --yes --give-up {voter}");
    eprint!("{}", lab.sh(spare, &alone, SETTLE)?);
    crate::witness::wait_for_confirmation(lab, spare)?;
    writer.wait_after(SystemTime::now(), SETTLE)?;
    switch_on(lab, voter)?;
    let acks = writer.stop();
    whole_again(lab, spare, &before, usize::from(!lab.snap().witness))?;
    stage.acks.extend(acks);
    stage.check_writes()
}

/// Waits until Pacemaker has tried the promotion, and checks that it was refused and that status says what to type.
fn wait_for_refusal(lab: &Lab, node: Node) -> Result<()> {
    let tried = "until drbdsetup status | grep '^r0 role:Primary' || journalctl --since=-30s -q -g 'must not go on alone'; do sleep 1; done";
    let said = lab.sh(node, tried, SETTLE)?;
    ensure!(!said.contains("role:Primary"), "{node} was promoted");
    super::pods_move::status_says(
        lab,
        node,
        "then: `two-node-ha alone` see two-node-ha-runbook(7), \"A copy is not confirmed",
    )
}

pub const RECONNECTED: Scenario = Scenario {
    name: "witness-renewed",
    proves: "a spare that has connected to the witness anew does not go on alone before the voter has confirmed its copy, although no agent saw that",
    run: reconnect,
};

fn reconnect(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let spare = super::copies_are_trusted(lab)?.peer();
    super::cannot_take_over::wait_for_status(lab, spare, 0, "can take over")?;
    let began = lab.sh(spare, "systemctl stop two-node-ha-k8s; date +%s", SETTLE)?;
    for (verb, votes) in [("stop", false), ("start", true)] {
        lab.run(
            Node::Witness,
            &["systemctl", verb, "corosync-qnetd"],
            SETTLE,
        )?;
        witness::wait_for_votes(lab, votes)?;
    }
    lab.cut(spare.peer())?;
    let refusal = format!(
        "journalctl -qb --since @{} TWO_NODE_HA_DECISION=stale | grep 'connection to the witness'",
        began.trim()
    );
    crate::application::api::until("fence-peer to refuse", || lab.sh(spare, &refusal, SETTLE))?;
    lab.sh(
        spare,
        "systemctl start two-node-ha-k8s; drbdadm role r0 | grep ^Secondary",
        SETTLE,
    )?;
    super::switch_on(lab, spare.peer())
}
