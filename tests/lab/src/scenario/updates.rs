//! The packages beneath the pair are updated, by their own scripts.

use super::cannot_take_over::wait_for_status;
use super::clients::Clients;
use super::orderly_end::wait_for_end;
use super::witness_decides::boots;
use super::{COMMAND, SETTLE, Scenario, Stage, runbook, switch_on, whole_again};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::server::{self, PUBLISH, UPGRADE};
use crate::{agent, both};
use anyhow::{Result, ensure};

pub const ON_BOTH: Scenario = Scenario {
    name: "server-updates",
    proves: "updates on both nodes at once, by night and then by hand, stop no unit and move nothing; status names what is left to do",
    run: |stage| (0..stage.length.choose(1, 3)).try_for_each(|_| update_both(stage)),
};

pub const ALONE: Scenario = Scenario {
    name: "server-lone",
    proves: "an update of Corosync and Pacemaker while the spare is off leaves the API alone",
    run: update_alone,
};

pub const IN_TURN: Scenario = Scenario {
    name: "server-in-turn",
    proves: "the runbook's lines update and reboot both nodes in turn, under writes",
    run: update_in_turn,
};

const HELD: &str = "updates-held";
const PENDING: &str = "reboot-pending";

/// Which of the two conditions the node has.
fn list_conditions(lab: &Lab, node: Node) -> Result<Vec<&'static str>> {
    let status = lab.try_run(node, &["two-node-ha", "status", "--json", "--here"], SETTLE)?;
    let status: serde_json::Value = serde_json::from_str(&status.out)?;
    let has = |id: &&str| {
        let mut all = status["conditions"].as_array().into_iter().flatten();
        all.any(|one| one["id"] == *id)
    };
    Ok([HELD, PENDING].into_iter().filter(has).collect())
}

fn list_processes(lab: &Lab, node: Node) -> Result<String> {
    let show = "systemctl show -p ActiveState,MainPID corosync pacemaker sbd corosync-qdevice two-node-ha-k8s-failover";
    lab.sh(node, show, COMMAND)
}

/// The packages that are installed, and have not got their update.
fn list_old(lab: &Lab, node: Node) -> Result<String> {
    let query = format!(
        "dpkg-query -W {} 2>/dev/null | awk '$2 && $2 !~ /lab$/ {{ printf \"%s \", $1 }}'",
        server::UPDATED.join(" ")
    );
    lab.sh(node, &query, COMMAND)
}

fn update_both(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = super::copies_are_trusted(lab)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    let (before, started, clients) = (lab.status()?, boots(lab)?, Clients::start(stage)?);
    both(|node| {
        let processes = list_processes(lab, node)?;
        lab.sh(node, &format!("{PUBLISH}; unattended-upgrade"), 2 * SETTLE)?;
        let old = list_old(lab, node)?.replace("corosync-qdevice ", "");
        ensure!(
            old == "corosync pacemaker ",
            "the night has left these on {node}: {old}"
        );
        ensure!(
            list_conditions(lab, node)?.contains(&HELD),
            "{node} names no update"
        );
        lab.sh(node, UPGRADE, SETTLE)?;
        let (old, conditions) = (list_old(lab, node)?, list_conditions(lab, node)?);
        ensure!(
            old.is_empty() && conditions == [PENDING],
            "{node} has {old:?} and {conditions:?}"
        );
        ensure!(
            list_processes(lab, node)? == processes,
            "a unit was stopped on {node}"
        );
        lab.sh(node, "systemctl is-active ssh systemd-networkd two-node-ha-k8s | awk '$0 != \"active\" { exit 1 }'", COMMAND)
    })?;
    if lab.snap().witness {
        // As on a node whose administrator has a policy-rc.d: the package stops its unit, and does not start it.
        let update = "cd /usr/sbin; mv policy-rc.d ours; dpkg -i /srv/updates/corosync-qdevice.deb; mv ours policy-rc.d";
        both(|node| lab.sh(node, update, SETTLE))?;
    }
    whole_again(lab, voter, &before, 0)?;
    eprint!("{}", wait_for_status(lab, voter, 0, "can take over")?);
    ensure!(boots(lab)? == started, "a node was reset");
    clients.finish(stage, "the updates")
}

fn update_alone(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = super::copies_are_trusted(lab)?;
    lab.sh(voter.peer(), "systemctl poweroff", COMMAND)?;
    wait_for_end(lab, voter.peer(), "poweroff")?;
    let (before, processes, clients) = (
        lab.status()?,
        list_processes(lab, voter)?,
        Clients::start(stage)?,
    );
    for _ in 0..stage.length.choose(1, 3) {
        lab.sh(
            voter,
            "cd /srv/updates; dpkg -i corosync.deb pacemaker.deb",
            SETTLE,
        )?;
        clients.wait_for(voter)?;
        ensure!(
            list_processes(lab, voter)? == processes,
            "a unit was stopped"
        );
    }
    switch_on(lab, voter.peer())?;
    whole_again(lab, voter, &before, 0)?;
    clients.finish(stage, "the update of a lone voter")
}

fn update_in_turn(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = super::copies_are_trusted(lab)?;
    let (before, clients) = (lab.status()?, Clients::start(stage)?);
    for node in [voter.peer(), voter] {
        lab.sh(node, PUBLISH, SETTLE)?;
        for line in runbook::commands("The system is to be updated") {
            let line = line
                .replace("hatwo", node.name())
                .replace("apt-get", "apt-get -y");
            if line == "reboot" {
                lab.sh(node, &line, COMMAND)?;
                wait_for_end(lab, node, "reboot")?;
                switch_on(lab, node)?;
            } else {
                server::type_as_admin(lab, node, &format!("sudo {line}"))?;
            }
        }
    }
    ensure!(
        agent::voter(lab, SETTLE)? == voter.peer(),
        "the runbook has not moved the voter"
    );
    whole_again(lab, voter.peer(), &before, 0)?;
    for node in NODES {
        let (old, conditions) = (list_old(lab, node)?, list_conditions(lab, node)?);
        ensure!(
            old.is_empty() && conditions.is_empty(),
            "{node} has {old:?} and {conditions:?}"
        );
    }
    clients.finish(stage, "the updates in turn")
}
