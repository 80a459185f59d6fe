//! A machine is gone for good, and a new one takes its place, by the runbook's literal commands.

use super::{COMMAND, SETTLE, Scenario, Stage, runbook};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::Writer;
use crate::wait::{self, Seen};
use crate::{agent, form, up};
use anyhow::{Result, ensure};
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "replaced",
    proves: "a machine that is gone for good is replaced by a new one, as the runbook says, and every write is there",
    run,
};

const ENTRY: &str = "A machine is replaced";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let left = agent::voter(lab, SETTLE)?;
    let gone = left.peer();
    agent::spare(lab, gone, SETTLE)?;
    let writer = Writer::start(lab.status()?.supervisor, "replaced");
    writer.wait_count(20, COMMAND)?;
    // The administrator has logged in there before: ssh knows the host key of the old machine.
    form::log_in(lab, left)?;
    let login = format!("root@{gone}");
    lab.run(left, &["ssh", &login, "true"], COMMAND)?;

    let cut = lab.cut(gone)?;
    writer.wait_after(cut, SETTLE)?;
    new_machine(stage, gone)?;
    let lab = &stage.lab;
    let key = lab.run(left, &["cat", "/root/.ssh/id_ed25519.pub"], COMMAND)?;
    lab.sh(gone, "mkdir -p -m 0700 /root/.ssh", COMMAND)?;
    lab.write(gone, "/root/.ssh/authorized_keys", key.as_bytes())?;

    let mut said = String::new();
    for command in runbook::commands(ENTRY) {
        said = typed(lab, left, &command, &said)?;
    }
    writer.wait_after(SystemTime::now(), SETTLE)?;
    let voter = agent::voter(lab, SETTLE)?;
    ensure!(
        voter == left,
        "{voter} became the voter; the data was on {left}"
    );
    agent::spare(lab, gone, SETTLE)?;
    for node in NODES {
        let units = ["systemctl", "is-enabled", "corosync", "pacemaker"];
        lab.run(node, &units, COMMAND)?;
    }
    form::log_out(lab)?;
    stage.acks.extend(writer.stop());
    stage.check_writes()
}

/// Replaces the node's disk with a fresh one that has only the packages installed.
fn new_machine(stage: &Stage, node: Node) -> Result<()> {
    let places = stage.lab.places();
    let (_, system) = up::images(places, &stage.plan)?;
    let disk = places.node(node.name()).join("disk.img");
    up::copy_disk(&system, &disk)?;
    form::grow(&disk, stage.plan.room.beyond)?;
    up::boot(&stage.lab, &[node])
}

/// Runs a runbook command on the right node; the runbook calls the survivor haone and the new node hatwo. Takes the
/// previous command's output and returns this one's.
fn typed(lab: &Lab, left: Node, command: &str, said: &str) -> Result<String> {
    let new = left.peer();
    // The lab's volume is a file.
    if command.ends_with(" DEVICE") {
        return Ok(String::new());
    }
    let mut line = command.replace("hatwo", new.name());
    let mut on = left;
    if let Some(join) = line.strip_suffix("TOKEN") {
        (on, line) = (new, format!("{join}{}", said.trim()));
    }
    let asks = [
        "two-node-ha remove",
        "two-node-ha purge",
        "two-node-ha init",
    ];
    if asks.iter().any(|asks| line.starts_with(asks)) {
        line += " --yes";
    }
    if line.contains(" init ") {
        two_members(lab, left)?;
    }
    let said = runbook::typed(lab, on, &line, 2 * SETTLE)?;
    if command == "two-node-ha remove" {
        answers(lab, left)?;
    }
    if !command.contains("token") {
        eprint!("{said}");
    }
    Ok(said)
}

/// Checks that Kubernetes answers before the kept data is deleted.
fn answers(lab: &Lab, node: Node) -> Result<()> {
    let asks = "PATH=$PATH:/snap/bin; k8s kubectl get nodes && k8s status";
    wait::until("`k8s kubectl get nodes` to answer", SETTLE, || {
        let said = lab.try_run(node, &["sh", "-c", asks], COMMAND)?;
        Ok(match said.code {
            0 => Seen::Ready(()),
            _ => Seen::NotYet(said.err),
        })
    })
}

/// Both nodes are in the Kubernetes cluster.
fn two_members(lab: &Lab, node: Node) -> Result<()> {
    wait::until("`k8s status` to show two members", SETTLE, || {
        let said = lab.run(node, &["/snap/bin/k8s", "status"], COMMAND)?;
        let both = NODES.iter().all(|node| said.contains(&node.address()));
        Ok(match both {
            true => Seen::Ready(()),
            false => Seen::NotYet(said),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_runbook_replaces_a_machine_by_these_commands() {
        assert_eq!(
            runbook::commands(ENTRY),
            [
                "two-node-ha remove",
                "cp /etc/two-node-ha.toml-* /root/two-node-ha.toml",
                "two-node-ha purge",
                "k8s remove-node hatwo --force",
                "k8s get-join-token hatwo",
                "k8s join-cluster TOKEN",
                "ssh-keygen -R hatwo",
                "mv /root/two-node-ha.toml /etc/two-node-ha.toml",
                "two-node-ha init --ssh root@hatwo",
                "wipefs --all DEVICE",
            ]
        );
    }
}
