//! A node is gone, and nothing confirms that it is off.

use super::pods_move::{have_moved, status_says};
use super::{SETTLE, Scenario, Stage, constraint_only, fencing, switch_on};
use crate::application::api::{Api, Pod, until};
use crate::client::Lab;
use crate::cluster::Node;
use crate::{agent, application};
use anyhow::{Result, ensure};

pub const LEFT: Scenario = Scenario {
    name: "pods-stay",
    proves: "a node that was fenced earlier and now leaves cleanly keeps its pods, until `alone` confirms that it is off",
    run: left,
};

pub const UNFENCED: Scenario = Scenario {
    name: "pods-unfenced",
    proves: "with fencing.mode = \"constraint\" a dead node's pods are not touched, until `alone` confirms that it is off",
    run: |stage| fencing::instead(stage, constraint_only::CONSTRAINT, unfenced),
};

const ALONE: [&str; 3] = ["two-node-ha", "alone", "--yes"];

fn left(stage: &mut Stage) -> Result<()> {
    let voter = agent::voter(&stage.lab, SETTLE)?;
    let spare = voter.peer();
    stage
        .lab
        .run(voter, &["stonith_admin", "--reboot", spare.name()], SETTLE)?;
    switch_on(&stage.lab, spare)?;
    stage.settle()?;

    let lab = &stage.lab;
    let before = gathered(lab, spare)?;
    lab.run(
        spare,
        &["systemctl", "stop", "pacemaker", "corosync"],
        SETTLE,
    )?;
    untouched(lab, voter, &before)?;
    let refused = lab.try_run(voter, &ALONE, SETTLE)?;
    ensure!(
        refused.code == 1,
        "{spare} runs, and `alone` says {refused:?}"
    );
    application::serving_on(lab, Api::of(lab, voter)?, &[spare])?;
    lab.cut(spare)?;
    confirmed(lab, voter)
}

fn unfenced(stage: &mut Stage) -> Result<()> {
    stage.settle()?;
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let before = gathered(lab, voter.peer())?;
    lab.cut(voter.peer())?;
    untouched(lab, voter, &before)?;
    confirmed(lab, voter)?;
    stage.settle()
}

fn gathered(lab: &Lab, node: Node) -> Result<Vec<Pod>> {
    application::gather(lab, node)?;
    Api::of(lab, node)?.pods()
}

/// The agent has looked at the peer, has changed nothing, and says what to type.
fn untouched(lab: &Lab, voter: Node, before: &[Pod]) -> Result<()> {
    status_says(
        lab,
        voter,
        "so its pods are not moved. If its power is off: `two-node-ha alone`",
    )?;
    let api = Api::of(lab, voter)?;
    application::is_untouched(&until("the Node", || api.node(voter.peer()))?)?;
    let uids = |pods: &[Pod]| pods.iter().map(|pod| pod.uid.clone()).collect::<Vec<_>>();
    let now = until("the pods", || api.pods())?;
    ensure!(
        uids(&now) == uids(before),
        "the pods were {before:?}, and are {now:?}"
    );
    Ok(())
}

/// The administrator confirms that the peer is off. It is switched on after its pods have moved.
fn confirmed(lab: &Lab, voter: Node) -> Result<()> {
    eprint!("{}", lab.run(voter, &ALONE, SETTLE)?);
    have_moved(lab, voter)?;
    switch_on(lab, voter.peer())
}
