//! A spare is taken out of the Kubernetes cluster, and joined to it again, while two-node-ha runs both nodes.

use super::{COMMAND, Length, SETTLE, Scenario, Stage, maintained, return_as_spare, runbook};
use crate::client::Lab;
use crate::cluster::Node;
use crate::demo::writer::Writer;
use crate::snap::Datastore;
use crate::{agent, snapd};
use anyhow::{Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "joined-anew",
    proves: "a spare that `k8s remove-node` has taken out is joined again by what its status says, undisturbed, and is the spare again",
    run,
};

/// Entries of the runbook, which the status names.
const OUT: &str = "This node is in no Kubernetes cluster";
const WHILE_OFF: &str = "This node was removed while it was off";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let spare = voter.peer();
    let before = lab.status()?;
    let writer = Writer::start(before.supervisor, "joined-anew");
    writer.wait_count(20, COMMAND)?;
    remove(lab, voter)?;
    join(lab, voter)?;
    let whole = stage.length == Length::Whole;
    if whole {
        // The snap does not sync what a join has written.
        lab.run(spare, &["sync"], COMMAND)?;
        let cut = lab.cut(spare)?;
        writer.wait_after(cut, SETTLE)?;
        remove(lab, voter)?;
        return_as_spare::switch_on(lab, spare)?;
        told(lab, spare, WHILE_OFF)?;
        let said = lab.try_run(voter, &maintained::STATUS, COMMAND)?;
        ensure!(
            said.code != 0 && !said.out.contains("can take over"),
            "the voter says {said:?}"
        );
        for command in runbook::commands(WHILE_OFF) {
            let line = command.replace(
                Datastore::K8sDqlite.state_directory(),
                lab.datastore().state_directory(),
            );
            snapd::change(lab, spare, &line)?;
        }
        lab.wait_off(spare, SETTLE)?;
        return_as_spare::switch_on(lab, spare)?;
        join(lab, voter)?;
    }
    stage.acks.extend(writer.stop());
    super::whole_again(&stage.lab, voter, &before, usize::from(whole))?;
    stage.check_writes()
}

fn remove(lab: &Lab, voter: Node) -> Result<()> {
    let remove = format!("k8s remove-node {} --force", voter.peer());
    runbook::typed(lab, voter, &remove, SETTLE).map(drop)
}

/// Joins the peer by the runbook's commands.
fn join(lab: &Lab, voter: Node) -> Result<()> {
    let spare = voter.peer();
    told(lab, spare, OUT)?;
    let mut token = String::new();
    for command in runbook::commands(OUT) {
        // The page calls the node that shows the message haone.
        let (on, line) = match command.strip_suffix("TOKEN") {
            Some(join) => (spare, format!("{join}{}", token.trim())),
            None => (voter, command.replace("haone", spare.name())),
        };
        token = runbook::typed(lab, on, &line, SETTLE)?;
    }
    agent::spare(lab, spare, SETTLE).map(drop)
}

/// Waits until the node's status names this runbook entry.
fn told(lab: &Lab, node: Node, entry: &str) -> Result<()> {
    let names = |status: &agent::Status| {
        let remedy = status.remedy.as_deref().unwrap_or_default();
        remedy.contains(entry)
    };
    agent::wait_for(lab, node, &format!("{entry:?}"), SETTLE, names).map(drop)
}
