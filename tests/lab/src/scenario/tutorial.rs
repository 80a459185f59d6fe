//! A newcomer follows the tutorial, from the PostgreSQL that runs to the old voter's return.

use super::clients::Clients;
use super::{SETTLE, Scenario, Stage, switch_on, whole_again};
use crate::application::api::{Api, each, until};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::{application, tutorial};
use anyhow::{Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "storage-tutorial",
    proves: "the tutorial's commands print what it shows, and PostgreSQL keeps its rows through the pulled plug",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    if super::copies_are_trusted(lab)? != Node::One {
        lab.sh(Node::One, "two-node-ha move haone", SETTLE)?;
    }
    let clients = Clients::start(stage)?;
    [6, 7].into_iter().try_for_each(|step| follow(lab, step))?;
    wait_for_verdict(lab, Node::One, "False")?;
    let before = lab.status()?;
    lab.cut(Node::One)?;
    clients.wait_for(Node::Two)?;
    follow(lab, 8)?;
    wait_for_verdict(lab, Node::Two, "True")?;
    switch_on(lab, Node::One)?;
    whole_again(lab, Node::Two, &before, usize::from(!lab.snap().witness))?;
    [9, 10].into_iter().try_for_each(|step| follow(lab, step))?;
    application::settle(lab)?;
    clients.finish(stage, "the tutorial's plug")
}

/// Types the blocks of a step. The page tells its reader to wait for what it shows, and none of them changes anything.
fn follow(lab: &Lab, step: u32) -> Result<()> {
    let blocks = tutorial::list_blocks(step);
    ensure!(!blocks.is_empty(), "the tutorial has no step {step}");
    blocks.iter().try_for_each(|block| {
        let script = format!(
            "PATH=$PATH:/snap/bin\n{}",
            block.script.replace("sudo ", "")
        );
        let output = until(&format!("step {step} of the tutorial"), || {
            let output = lab.sh(block.node, &script, SETTLE)?;
            ensure!(block.is_shown_by(&output), "it prints\n{output}");
            Ok(output)
        })?;
        eprint!("{}# {}{output}", block.node, block.script);
        Ok(())
    })
}

/// Waits until both Nodes have this status in the condition that says that the spare cannot take over.
fn wait_for_verdict(lab: &Lab, voter: Node, status: &str) -> Result<()> {
    until("the Nodes' condition", || {
        // As its timer would within a minute.
        lab.sh(voter, "two-node-ha notify", SETTLE)?;
        for node in NODES {
            let object = Api::of(lab, voter)?.node(node)?;
            let own = each(&object["status"]["conditions"])
                .find(|one| one["type"] == "TwoNodeHaCannotTakeOver");
            ensure!(own.is_some_and(|own| own["status"] == status), "{own:?}");
        }
        Ok(())
    })
}
