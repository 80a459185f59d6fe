//! `snap revert` brings a revision of MicroK8s back that has the database of the day before the set-up.

use super::{COMMAND, SETTLE, Scenario, Stage, link, refreshed, runbook, service};
use crate::agent;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::Writer;
use crate::microk8s::old_revision;
use anyhow::{Result, ensure};
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "reverted",
    proves: "a revert to a revision with an old database starts no second voter on the spare and loses nothing on the voter, under writes",
    run,
};

const KEPT: &str = "/var/snap/microk8s/common/two-node-ha/k8s-dqlite.before-two-node-ha-*";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let [former, voter] = NODES;
    // The old directory of the first node is a voter's, so that is the dangerous one on a spare.
    if agent::voter(lab, SETTLE)? != voter {
        lab.run(voter, &["two-node-ha", "move", voter.name()], SETTLE)?;
        agent::spare(lab, former, SETTLE)?;
    }
    let old = format!(
        "/var/snap/microk8s/{}/var/kubernetes/backend",
        old_revision(lab)
    );
    let voters = service::voters(lab, former, &old)?;
    ensure!(
        voters == [format!("{}:19001", former.address())],
        "the old voters are {voters:?}"
    );
    let before = lab.status()?;
    let writer = Writer::start(before.supervisor, "reverted");
    writer.wait_count(20, COMMAND)?;
    for node in [former, voter] {
        revert(lab, node, &old)?;
        writer.wait_after(SystemTime::now(), SETTLE)?;
        agent::spare(lab, agent::voter(lab, SETTLE)?.peer(), SETTLE)?;
    }
    stage.acks.extend(writer.stop());
    super::whole_again(lab, agent::voter(lab, SETTLE)?, &before, 0)?;
    stage.check_writes()
}

fn revert(lab: &Lab, node: Node, old: &str) -> Result<()> {
    let files = |directory: &str| {
        lab.sh(
            node,
            &format!("cd {directory}; sha256sum [0-9]* open-* meta* *.yaml 2>&1 || true"),
            COMMAND,
        )
    };
    let untouched = files(old)?;
    let end = link::end_of_journal(lab, node)?;
    runbook::typed(
        lab,
        node,
        &format!("snap revert microk8s --revision={}", old_revision(lab)),
        SETTLE,
    )?;
    refreshed::all_run_from(lab, node, old_revision(lab))?;
    let said = lab.sh(
        node,
        &format!(
            "journalctl --after-cursor='{end}' -q -o cat -u {}",
            lab.datastore().unit()
        ),
        COMMAND,
    )?;
    ensure!(
        said.contains("as after `snap revert`"),
        "the gate on {node} has refused nothing:\n{said}"
    );
    let kept = files(&format!("$(ls -d {KEPT} | tail -n 1)"))?;
    ensure!(
        kept == untouched,
        "k8s-dqlite has run on the old database of {node}:\n{untouched}\nis now\n{kept}"
    );
    let doctor = lab.try_run(node, &["two-node-ha", "doctor"], SETTLE)?.out;
    ensure!(
        doctor.contains("outlives a takeover"),
        "doctor says on {node}:\n{doctor}"
    );
    Ok(())
}
