//! Each node has two power supplies, and one of the outlets of each does not obey.

use super::{COMMAND, SETTLE, Scenario, Stage, fencing, hooks, return_as_spare};
use crate::agent;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::control::fence::DEAD_OUTLETS;
use crate::demo::writer::Writer;
use crate::supervisor::protocol::Status;
use crate::{members, progress};
use anyhow::{Context as _, Result, ensure};
use std::time::{Duration, SystemTime};

pub const SCENARIO: Scenario = Scenario {
    name: "two-outlets",
    proves: "a node with two outlets counts as fenced once both are off, and not before",
    run,
};

const CONFIG: &str = "/etc/two-node-ha.toml";
/// `apply` queries the peer, and may wait for the cluster.
const APPLY: Duration = Duration::from_secs(300);
/// Each of the outlets is tried more than once.
const FENCING: Duration = Duration::from_secs(180);

fn run(stage: &mut Stage) -> Result<()> {
    let [usual, with_two] = configurations(&stage.lab)?;
    let result = apply(&stage.lab, &with_two).and_then(|()| cut_off(stage));
    let restored = apply(&stage.lab, &usual);
    result?;
    restored?;
    // Nothing is left of the other devices.
    let cib = stage
        .lab
        .run(Node::One, &["cibadmin", "--query"], COMMAND)?;
    ensure!(
        !cib.contains("fencing-level") && !cib.contains("fence_haone-2"),
        "the cluster still has the second outlets"
    );
    stage.settle()
}

/// The configuration as it is, and with two outlets for each node.
pub fn configurations(lab: &Lab) -> Result<[String; 2]> {
    let usual = fencing::last_in_configuration(lab, Node::One)?;
    let (start, _) = usual
        .split_once("[[fencing.device]]")
        .context("the lab's configuration has no fence device")?;
    let with_two = format!("{start}{}", outlets());
    Ok([usual, with_two])
}

/// Two outlets for each node. haone fences first, as usual.
fn outlets() -> String {
    let mut text = String::new();
    for node in NODES {
        for outlet in ["a", "b"] {
            text += &format!(
                "[[fencing.device]]\nagent = \"fence_lab\"\nnode = \"{node}\"\nparams = {{ port = \"{node}/{outlet}\" }}\n"
            );
            if (node, outlet) == (Node::One, "a") {
                text += "delay = \"1s\"\n";
            }
        }
    }
    text
}

/// The same configuration on both nodes, and in the cluster.
pub fn apply(lab: &Lab, configuration: &str) -> Result<()> {
    for node in NODES {
        lab.write(node, CONFIG, configuration.as_bytes())?;
        progress::step(&format!("two-node-ha apply, on {node}"), || {
            lab.run(node, &["two-node-ha", "apply", "--yes"], APPLY)
                .map(drop)
        })?;
    }
    Ok(())
}

fn cut_off(stage: &mut Stage) -> Result<()> {
    let voter = agent::voter(&stage.lab, SETTLE)?;
    agent::spare(&stage.lab, voter.peer(), SETTLE)?;
    for node in NODES {
        let dead = NODES.map(|node| format!("{node}/b")).join("\n");
        stage.lab.write(node, DEAD_OUTLETS, dead.as_bytes())?;
    }
    let result = hooks::with(stage, voter, fencing::DEADLINE, |stage| {
        without_and_with(stage, voter)
    });
    // A fenced node has forgotten its dead outlets. The other node's outlets are on again.
    for node in NODES {
        let mend = format!(
            "rm -f {DEAD_OUTLETS}
            for outlet in a b; do fence_lab --action=on --plug={}/$outlet; done",
            node.peer()
        );
        let mended = stage.lab.sh(node, &mend, COMMAND);
        if result.is_ok() {
            mended?;
        }
    }
    result
}

fn without_and_with(stage: &mut Stage, voter: Node) -> Result<()> {
    let lab = &stage.lab;
    let spare = voter.peer();
    let before = lab.status()?;
    let fencings = || -> Result<Vec<String>> {
        let since = lab.status()?.fencings.split_off(before.fencings.len());
        Ok(since.into_iter().map(|fencing| fencing.target).collect())
    };
    let writer = Writer::start(before.supervisor, "outlets");
    writer.wait_count(20, Duration::from_secs(120))?;
    lab.partition(None)?;
    let cut = SystemTime::now();

    // One outlet of each is off by now, and both nodes run.
    fencing::gave_up(lab, voter, cut)?;
    let refused = fence(lab, spare, voter)?;
    ensure!(refused != 0, "{voter} counts as fenced with one outlet on");
    ensure!(
        fencings()?.is_empty() && NODES.iter().all(|node| ran_on(lab, &before, *node)),
        "a node went down with one of its outlets on"
    );
    ensure!(
        !agent::status(lab, spare)?.is_voter(),
        "{spare} became the voter beside {voter}, which runs"
    );
    if let Some(ack) = writer.first_after(cut) {
        anyhow::bail!(
            "{} acknowledged the write {} while the nodes were cut from each other",
            ack.by,
            ack.key
        );
    }

    // The voter's second outlet works again, for the spare alone.
    lab.run(spare, &["rm", DEAD_OUTLETS], COMMAND)?;
    let code = fence(lab, spare, voter)?;
    ensure!(
        code == 0,
        "fencing {voter} by both outlets ended with {code}"
    );
    let dead = SystemTime::now();
    ensure!(!lab.status()?.node(voter).on, "{voter} runs without power");
    let first = writer.wait_after(dead, SETTLE)?;
    ensure!(first.by == spare, "{} took the first write", first.by);
    agent::wait_for(lab, spare, "the voter", SETTLE, agent::Status::is_voter)?;
    ensure!(
        fencings()?.iter().all(|target| target == voter.name()),
        "{spare} was fenced as well"
    );
    stage.acks.extend(writer.stop());

    let lab = &stage.lab;
    lab.heal()?;
    return_as_spare::switch_on(lab, voter)?;
    members::united(lab, SETTLE)?;
    agent::spare(lab, voter, SETTLE)?;
    return_as_spare::in_sync(lab, spare)?;
    stage.check_writes()
}

/// The exit code of Pacemaker's fencing of `target`, asked for on `by`.
fn fence(lab: &Lab, by: Node, target: Node) -> Result<i32> {
    let seconds = COMMAND.as_secs().to_string();
    let call = [
        "stonith_admin",
        "--reboot",
        target.name(),
        "--timeout",
        &seconds,
    ];
    Ok(lab.try_run(by, &call, FENCING)?.code)
}

/// Whether the node runs, and has not been started anew since then.
fn ran_on(lab: &Lab, before: &Status, node: Node) -> bool {
    let now = lab.status().ok();
    now.is_some_and(|now| now.node(node).on && now.node(node).boots == before.node(node).boots)
}
