//! The snap gets a newer revision, by a bare `snap refresh` on the spare, and by one command on both nodes.

use super::{COMMAND, Length, SETTLE, Scenario, Stage, runbook};
use crate::agent;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::{Writer, longest_gap};
use crate::wait::{self, Seen};
use crate::{form, progress, snapd};
use anyhow::{Context as _, Result, ensure};
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "refreshed",
    proves: "one command refreshes the snap on both nodes under writes with one move of the role, and a bare refresh of the spare leaves no old program behind",
    run,
};

pub const ACROSS: Scenario = Scenario {
    name: "two-minors",
    proves: "one command takes both nodes two minor versions ahead under writes, one at a time, and goes on where it was killed",
    run: across,
};

fn across(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let before = agent::status(lab, voter)?.epoch;
    let writer = Writer::start(lab.status()?.supervisor, "across");
    writer.wait_count(20, COMMAND)?;
    form::log_in(lab, voter)?;
    let snap = lab.datastore().snap();
    let track = if snap == "k8s" {
        "1.34-classic"
    } else {
        "1.34"
    };
    let command = &format!("two-node-ha refresh --yes --channel {track}/stable");
    super::administrator::interrupt(
        lab,
        voter,
        command,
        "every service that runs here is of revision x101",
    )?;
    agent::spare(lab, voter.peer(), SETTLE)?;
    eprint!("{}", lab.sh(voter, command, SETTLE * 3)?);
    for node in NODES {
        all_run_from(lab, node, "x201")?;
        lab.run(
            node,
            &["test", "-d", &format!("/snap/{snap}/x101")],
            COMMAND,
        )?;
    }
    let epoch = agent::status(lab, voter)?.epoch;
    ensure!(
        epoch == before + 2,
        "two moves were due, and epoch {before} has become {epoch}"
    );
    form::log_out(lab)?;
    stage.acks.extend(writer.stop());
    stage.check_writes()
}

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let spare = voter.peer();
    let writer = Writer::start(lab.status()?.supervisor, "refreshed");
    writer.wait_count(20, COMMAND)?;

    // A refresh by a user who knows nothing of the agent.
    let next = offer(lab, voter)?;
    let snap = lab.datastore().snap();
    snapd::change(lab, spare, &format!("snap refresh {snap}"))?;
    agent::spare(lab, spare, SETTLE)?;
    all_run_from(lab, spare, &next)?;
    writer.wait_after(SystemTime::now(), COMMAND)?;

    let next = offer(lab, spare)?;
    if stage.length == Length::Whole {
        revert(lab, spare)?;
    }
    let before = agent::status(lab, voter)?.epoch;
    let fencings = lab.status()?.fencings.len();
    form::log_in(lab, voter)?;
    let plan = lab.run(voter, &["two-node-ha", "refresh", "--dry-run"], SETTLE)?;
    ensure!(
        plan.contains("1. refresh the snap on") && installed(lab, voter)? != next,
        "a dry run was to show what there is to do, and to do nothing:\n{plan}"
    );
    let said = progress::step("two-node-ha refresh", || {
        lab.run(voter, &["two-node-ha", "refresh", "--yes"], SETTLE * 3)
    })?;
    eprint!("{said}");
    for node in NODES {
        all_run_from(lab, node, &next)?;
        let listed = lab.run(node, &["snap", "list", snap], COMMAND)?;
        ensure!(
            listed.contains("held"),
            "{node} refreshes by itself now:\n{listed}"
        );
    }
    let now = agent::voter(lab, SETTLE)?;
    agent::spare(lab, voter, SETTLE)?;
    let epoch = agent::status(lab, now)?.epoch;
    ensure!(
        now == spare && epoch == before + 1,
        "the role was to be moved once, to {spare}: {now} has it, and epoch {before} has become {epoch}"
    );
    let fenced = lab.status()?.fencings.len() - fencings;
    ensure!(fenced == 0, "{fenced} nodes were fenced for a refresh");

    let again = lab.run(voter, &["two-node-ha", "refresh", "--yes"], SETTLE)?;
    ensure!(
        again.contains("there is nothing to refresh"),
        "a second run was to have nothing to do:\n{again}"
    );
    form::log_out(lab)?;
    writer.wait_after(SystemTime::now(), COMMAND)?;
    let acks = writer.stop();
    if let Some((from, to)) = longest_gap(&acks) {
        let gap = to.duration_since(from).unwrap_or_default();
        eprintln!("at most {} without a write", progress::seconds(gap));
    }
    stage.acks.extend(acks);
    stage.check_writes()
}

/// The runbook's way back from a refresh that went wrong.
fn revert(lab: &Lab, spare: Node) -> Result<()> {
    let back = runbook::commands("A refresh has gone wrong");
    for line in &back {
        runbook::typed(
            lab,
            spare,
            &line.replace(" k8s", &format!(" {}", lab.datastore().snap())),
            SETTLE,
        )?;
    }
    agent::spare(lab, spare, SETTLE)?;
    all_run_from(lab, spare, &installed(lab, spare.peer())?)
}

pub(super) fn installed(lab: &Lab, node: Node) -> Result<String> {
    let current = lab.sh(node, "readlink /snap/*k8s/current", COMMAND)?;
    Ok(current.trim().to_owned())
}

/// The revision that the store of snapd's stand-in offers.
pub(super) const OFFERED: &str = "/var/lib/snapd/lab-offered";

/// Makes the store offer both nodes a newer revision than this node's.
pub fn offer(lab: &Lab, than: Node) -> Result<String> {
    let now = installed(lab, than)?;
    let number = now
        .strip_prefix('x')
        .and_then(|number| number.parse::<u32>().ok());
    let next = format!(
        "x{}",
        number.with_context(|| format!("revision {now}"))? + 1
    );
    for node in NODES {
        lab.write(node, OFFERED, next.as_bytes())?;
    }
    Ok(next)
}

/// The program that idle stand-in services execute.
const IDLE: &str = " /usr/bin/sleep";

/// Every service of the snap runs, and from this revision.
pub(super) fn all_run_from(lab: &Lab, node: Node, revision: &str) -> Result<()> {
    let programs = "for unit in $(systemctl list-units --plain --no-legend --all 'snap.*.service' | cut -d ' ' -f 1 |
            grep -Ev 'daemon-(apiserver-|etcd|flanneld)'); do
            echo \"$unit $(readlink /proc/$(systemctl show -P MainPID $unit)/exe || echo does not run)\"
        done";
    let from = format!(" /snap/{}/{revision}/", lab.datastore().snap());
    let what = format!("every service on {node} to run from {revision}");
    wait::until(&what, SETTLE, || {
        let said = lab.sh(node, programs, COMMAND)?;
        let forwards = agent::status(lab, node)?.is_spare();
        let new = |line: &&str| {
            line.contains(&from) || forwards && *line == "snap.k8s.etcd.service does not run"
        };
        let all = said.lines().all(|line| new(&line) || line.ends_with(IDLE));
        // k8sd or the cluster-agent, the datastore and the API server.
        Ok(match all && said.lines().filter(new).count() >= 3 {
            true => Seen::Ready(()),
            false => Seen::NotYet(said),
        })
    })
}
