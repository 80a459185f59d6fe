//! The spare dies with the application on it. `power-cut` shows the same for the voter.

use super::{COMMAND, SETTLE, Scenario, Stage, maintained, switch_on};
use crate::application::api::{Api, until};
use crate::client::Lab;
use crate::cluster::Node;
use crate::{agent, application};
use anyhow::{Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "pods-move",
    proves: "the pods of a fenced spare start on the voter, what has to stay gets no clients, and status and metrics say so",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let spare = voter.peer();
    application::arrange(lab, spare, spare)?;
    lab.cut(spare)?;
    have_moved(lab, voter)?;
    status_says(
        lab,
        voter,
        &format!("{spare} is marked out of service; of its pods, 3 moved and 0 waiting"),
    )?;
    status_says(lab, voter, &format!("{} on {voter}", application::ADDRESS))?;
    let metrics = lab.run(voter, &["two-node-ha", "metrics"], COMMAND)?;
    for line in [
        "peer_out_of_service 1",
        "pods_moved 3",
        "pods_waiting 0",
        "addresses_down 0",
    ] {
        ensure!(
            metrics.contains(&format!("\ntwo_node_ha_{line}\n")),
            "no {line} in\n{metrics}"
        );
    }
    switch_on(lab, spare)
}

/// Waits until the application serves on the survivor, and no pod of its peer is ready.
pub fn have_moved(lab: &Lab, survivor: Node) -> Result<()> {
    application::ready_on(lab, survivor, SETTLE)?;
    let api = Api::of(lab, survivor)?;
    application::serving_on(lab, api, &[survivor])?;
    until("no client to be sent to the dead node", || {
        let mut pods = api.pods()?;
        pods.retain(|pod| pod.node == Some(survivor.peer()));
        let states: Vec<_> = pods.iter().map(|pod| (&*pod.app, pod.ready)).collect();
        ensure!(states == [("network", false)], "it has {pods:?}");
        Ok(())
    })
}

/// Waits until `two-node-ha status` has these words, however it breaks its lines.
pub fn status_says(lab: &Lab, node: Node, words: &str) -> Result<()> {
    until(&format!("status to say {words:?}"), || {
        let screen = lab.try_run(node, &maintained::STATUS, COMMAND)?.out;
        let flat = screen.split_whitespace().collect::<Vec<_>>().join(" ");
        ensure!(flat.contains(words), "it says\n{screen}");
        eprintln!("{node}# two-node-ha status\n{screen}");
        Ok(())
    })
}
