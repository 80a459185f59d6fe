//! A pair that runs gets a witness, and gives it up again.

use super::administrator::{expect_refusal, interrupt};
use super::witness_decides::{Fault, boots, start_writer, suffer};
use super::{SETTLE, Scenario, Stage, unplugged};
use crate::cluster::{NODES, Node};
use crate::demo::writer::outage;
use crate::witness::{self, TOML};
use crate::{agent, form};
use anyhow::{Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "witness-added",
    proves: "`apply` adds a witness under writes and takes it away, also if it is interrupted, and resets no node; the watchdog is the level after a dead controller",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let usual = lab.read(Node::One, TOML)?.unwrap_or_default();
    let by_device = measure(stage)?;

    let (lab, only) = (
        &stage.lab,
        witness::with_fencing(&usual, &witness::table())?,
    );
    witness::configure(lab, &only)?;
    form::log_in(lab, Node::One)?;
    if !lab.status()?.witness.on {
        expect_refusal(
            lab,
            Node::One,
            "two-node-ha apply --yes",
            "apt-get install corosync-qdevice sbd",
        )?;
    }
    form::log_out(lab)?;
    witness::install(lab, &stage.plan)?;
    apply(stage, &only, "[3/4]")?;
    let by_witness = measure(stage)?;
    eprintln!(
        "first write after the voter's plug: {by_device:.1} s with a fence device, {by_witness:.1} s with the witness"
    );

    let both = format!("{only}{}", unplugged::CONTROLLERS);
    witness::configure(&stage.lab, &both)?;
    for node in NODES {
        stage
            .lab
            .run(node, &["two-node-ha", "apply", "--yes"], SETTLE)?;
    }
    suffer(stage, Fault::PlugOfVoter)?;

    // That is when a witness is given up.
    stage.lab.cut(Node::Witness)?;
    apply(stage, &usual, "[3/3]")?;
    for node in NODES {
        let left = "pgrep -l '^sbd$|^corosync-qdev' || true; cibadmin --query --scope configuration | grep -e watchdog-timeout -e fencing-level || true";
        let left = stage.lab.sh(node, left, SETTLE)?;
        ensure!(
            left.is_empty(),
            "the witness has left this on {node}: {left}"
        );
    }
    suffer(stage, Fault::PlugOfVoter).map(drop)
}

/// The median of the seconds from the voter's plug to the first write.
fn measure(stage: &mut Stage) -> Result<f64> {
    let each = (0..stage.length.choose(1, 5)).map(|_| suffer(stage, Fault::PlugOfVoter));
    let mut all = each.collect::<Result<Vec<_>>>()?;
    all.sort();
    Ok(all[all.len() / 2].as_secs_f64())
}

/// Applies the configuration under writes. The first try is killed at that step.
fn apply(stage: &mut Stage, toml: &str, step: &str) -> Result<()> {
    let lab = &stage.lab;
    let (voter, before) = (agent::voter(lab, SETTLE)?, boots(lab)?);
    let epoch = agent::status(lab, voter)?.epoch;
    witness::configure(lab, toml)?;
    form::log_in(lab, Node::One)?;
    let writer = start_writer(stage)?;
    let command = format!(
        "two-node-ha apply --yes --ssh root@hatwo --witness-ssh root@{}",
        Node::Witness.address()
    );
    interrupt(lab, Node::One, &command, step)?;
    // The workers end with what they are doing.
    let again = "while pgrep -f 'two-node-ha init-nod[e]' >/dev/null; do sleep 1; done";
    NODES
        .iter()
        .try_for_each(|node| lab.sh(*node, again, SETTLE).map(drop))?;
    eprint!("{}", lab.sh(Node::One, &command, 2 * SETTLE)?);
    form::log_out(lab)?;
    let acks = writer.stop();
    eprintln!(
        "the longest time without a write: {:.1} s",
        outage(&acks).as_secs_f64()
    );
    for node in NODES {
        let said = lab.run(node, &["two-node-ha", "apply", "--dry-run"], SETTLE)?;
        ensure!(said.contains("nothing to do"), "{node}: {said}");
    }
    ensure!(boots(lab)? == before, "a node was reset");
    let now = agent::status(lab, voter)?;
    ensure!(
        now.is_voter() && now.epoch == epoch,
        "the voter was stopped"
    );
    stage.acks.extend(acks);
    stage.check_writes()
}
