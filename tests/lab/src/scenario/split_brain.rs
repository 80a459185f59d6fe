//! Fencing is off, the nodes are cut from each other under writes, and both become the voter.

use super::{COMMAND, SETTLE, Scenario, Stage, fencing, return_as_spare};
use crate::agent;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::{Ack, Writer, missing};
use crate::drbd;
use crate::wait::{self, Seen};
use anyhow::{Context, Result, bail, ensure};
use std::collections::HashSet;
use std::time::{Duration, SystemTime};

pub const SCENARIO: Scenario = Scenario {
    name: "split-brain",
    proves: "a split brain ends with one command, killed half-way and given again on the other node; each side's writes are kept, or are in the copy",
    run,
};

/// The configuration of a cluster without fencing.
const WITHOUT_FENCING: &str = "[fencing]\nmode = \"none\"\npromote_without_fencing = true\n";

fn run(stage: &mut Stage) -> Result<()> {
    fencing::instead(stage, WITHOUT_FENCING, split)
}

fn split(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let old = agent::voter(lab, SETTLE)?;
    let new = old.peer();
    agent::spare(lab, new, SETTLE)?;
    let supervisor = lab.status()?.supervisor;
    let writer = Writer::start(supervisor, "together");
    writer.wait_count(50, Duration::from_secs(120))?;
    let together = writer.stop();

    lab.partition(None)?;
    agent::wait_for(lab, new, "a second voter", SETTLE, agent::Status::is_voter)?;
    agent::wait_for(lab, old, "the first voter", SETTLE, agent::Status::is_voter)?;
    let apart = SystemTime::now();
    let writer = Writer::start(supervisor, "apart");
    wait::until("both voters to take writes", SETTLE, || {
        let count = writer.count();
        Ok(match (count >= 100, writer.first_after(apart)) {
            (true, Some(_)) => Seen::Ready(()),
            _ => Seen::NotYet(format!("{count} writes")),
        })
    })?;
    let written = writer.stop();
    let by = |node: Node| -> Vec<Ack> {
        let of = written.iter().filter(|ack| ack.by == node);
        of.cloned().collect()
    };
    // The first voter is kept: it has the lower epoch, so that the higher one must be given up.
    let (kept, given_up) = (by(old), by(new));
    ensure!(
        !kept.is_empty() && !given_up.is_empty(),
        "{} writes on {old}, {} on {new}: this is no split brain",
        kept.len(),
        given_up.len()
    );

    lab.heal()?;
    reported(lab)?;
    let shown = lab.try_run(old, &["two-node-ha", "split-brain", "show"], COMMAND)?;
    eprintln!("{}", shown.out);
    let resolve = [
        "two-node-ha",
        "split-brain",
        "resolve",
        "--keep",
        old.name(),
        "--yes",
    ];
    let would = lab.run(new, &[&resolve[..5], &["--dry-run"][..]].concat(), COMMAND)?;
    eprintln!("{would}");
    killed(lab, old, &resolve)?;
    // A resolution begun on one node continues from the other.
    let said = crate::progress::step("resolving the split brain", || {
        lab.run(new, &resolve, SETTLE)
    })?;
    eprintln!("{said}");

    agent::wait_for(lab, old, "the voter", SETTLE, agent::Status::is_voter)?;
    agent::spare(lab, new, SETTLE)?;
    return_as_spare::in_sync(lab, old)?;
    not_killed(lab)?;
    let rules = lab.run(old, &["cibadmin", "-Q", "-o", "constraints"], COMMAND)?;
    ensure!(
        !rules.contains("split-brain"),
        "the constraint is left behind:\n{rules}"
    );
    let over = lab.try_run(old, &["two-node-ha", "split-brain", "show"], COMMAND)?;
    ensure!(
        over.out.contains("no split brain"),
        "it is not over:\n{}",
        over.out
    );
    for node in NODES {
        let lost = missing(supervisor, node, &kept)?;
        ensure!(lost.is_empty(), "{node} lost {} kept writes", lost.len());
    }
    in_the_copy(lab, new, &given_up)?;
    stage.acks.extend(together);
    stage.acks.extend(kept);
    stage.check_writes()
}

/// Starts the resolution on this node, and kills it just before the peer's data is copied.
fn killed(lab: &Lab, node: Node, resolve: &[&str]) -> Result<()> {
    let script = "log=$(mktemp); \"$@\" >\"$log\" 2>&1 & \
        until grep -q 'copy the data of' \"$log\"; do \
            kill -0 $! || { cat \"$log\"; exit 1; }; sleep 0.02; \
        done; \
        kill -KILL $!; code=0; wait $! || code=$?; cat \"$log\"; rm \"$log\"; [ $code = 137 ]";
    let argv = [&["bash", "-euc", script, "killed"], resolve].concat();
    let said = crate::progress::step(
        "resolving the split brain, and killing that half-way",
        || lab.run(node, &argv, SETTLE),
    )?;
    eprintln!("{said}");
    Ok(())
}

/// Checks that DRBD has detected the split brain and an agent has added both sides to the evidence. The missing part
/// identifies the culprit: DRBD (no handler called), the handler, or the agent.
fn reported(lab: &Lab) -> Result<()> {
    let found = wait::until("both sides in the evidence of a node", SETTLE, || {
        let mut seen = Vec::new();
        for node in NODES {
            let evidence = lab.sh(
                node,
                "cat /var/lib/two-node-ha/evidence/*-split-brain.json 2>/dev/null || true",
                COMMAND,
            )?;
            if evidence.contains("\"sides\":[{") {
                return Ok(Seen::Ready(()));
            }
            let files = evidence.lines().count();
            seen.push(format!(
                "{node} {}, {files} files of evidence without the sides",
                drbd::seen(lab, node)?
            ));
        }
        Ok(Seen::NotYet(seen.join("; ")))
    });
    found.with_context(|| {
        NODES.map(|node| what_happened(lab, node)).join("\n")
            + "\nthe split brain is not reported with both sides"
    })
}

/// Both agents read the databases' logs for the evidence, from a volume that Pacemaker is about to take away. An agent
/// that still uses the volume then is killed.
fn not_killed(lab: &Lab) -> Result<()> {
    for node in NODES {
        let ask = [
            "systemctl",
            "show",
            "--property=NRestarts",
            "two-node-ha-k8s",
        ];
        let restarts = lab.run(node, &ask, COMMAND)?;
        ensure!(
            restarts.trim() == "NRestarts=0",
            "the agent on {node} was killed: {restarts}"
        );
    }
    Ok(())
}

/// The last messages of DRBD and the project's programs, for the end of a failed run.
fn what_happened(lab: &Lab, node: Node) -> String {
    let script = "journalctl -b -q -o short-precise -n 25 -g 'drbd r0|evidence|split-brain' | cut -c 1-200 | tac";
    lab.sh(node, script, COMMAND)
        .unwrap_or_else(|error| format!("{node}: {error:#}"))
}

/// Every write that was given up is in a copy on the node that gave it up.
fn in_the_copy(lab: &Lab, node: Node, acks: &[Ack]) -> Result<()> {
    // Read-only, without replaying a journal: a copy is looked at, not changed. dqlite writes pages
    // into its log as they are.
    let found = lab.sh(
        node,
        &format!(
            "mkdir -p /run/copy; for image in /opt/.two-node-ha-copies/*.img; do \
           two-node-ha copies mount \"$(basename \"$image\" .img)\" /run/copy >&2 || exit; \
           {{ grep -ahoE 'apart-[0-9]{{6}}' -r /run/copy/{} || true; }}; \
           umount /run/copy || exit; \
         done",
            lab.datastore().name()
        ),
        Duration::from_secs(120),
    )?;
    let found: HashSet<&str> = found.lines().collect();
    let lost: Vec<&str> = acks
        .iter()
        .map(|ack| ack.key.as_str())
        .filter(|key| !found.contains(key))
        .collect();
    if !lost.is_empty() {
        bail!(
            "{} of {} writes of {node} are neither kept nor in a copy, {} the first",
            lost.len(),
            acks.len(),
            lost[0]
        );
    }
    Ok(())
}
