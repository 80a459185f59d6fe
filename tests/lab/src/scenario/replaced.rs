//! A machine or a disk is gone for good, and a new one takes its place, by the runbook's literal commands.

use super::administrator::{
    COPYING, empty_disks, expect_api, expect_refusal, interrupt, slow_down_api,
};
use super::{COMMAND, SETTLE, Scenario, Stage, return_as_spare, runbook};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::Writer;
use crate::snap::{ApiServer, Datastore, Snapd};
use crate::{agent, form, snapd, up};
use anyhow::{Result, ensure};
use std::time::SystemTime;

pub const MACHINE: Scenario = Scenario {
    name: "replaced",
    proves: "one command, also if it is killed, makes an empty machine of a newer patch version the spare under writes, and that takes over with every write",
    run: machine,
};

pub const DISK: Scenario = Scenario {
    name: "new-disk",
    proves: "the same command gives a spare whose disk is new its copy of the volume, under writes",
    run: disk,
};

const ENTRY: &str = "A machine is replaced";
const MIRROR: &str = "/etc/containerd/hosts.d/registry.example.org/hosts.toml";

fn machine(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let gone = agent::voter(lab, SETTLE)?;
    let left = gone.peer();
    // The administrator has logged in there before: ssh knows the host key of the old machine.
    form::log_in(lab, left)?;
    lab.run(left, &["ssh", &format!("root@{gone}"), "true"], COMMAND)?;
    let writer = Writer::start(lab.status()?.supervisor, "before");
    writer.wait_count(20, COMMAND)?;
    writer.wait_after(lab.cut(gone)?, SETTLE)?;
    stage.acks.extend(writer.stop());

    empty_disks(stage, &[gone])?;
    let lab = &stage.lab;
    up::boot(lab, &[gone])?;
    if lab.snap().witness {
        crate::witness::install_on_node(lab, &stage.plan, gone)?;
    }
    let key = lab.run(left, &["cat", "/root/.ssh/id_ed25519.pub"], COMMAND)?;
    lab.sh(gone, "mkdir -p -m 0700 /root/.ssh", COMMAND)?;
    lab.write(gone, "/root/.ssh/authorized_keys", key.as_bytes())?;

    let epoch = agent::status(lab, left)?.epoch;
    let writer = Writer::faithful(lab.status()?.supervisor, "replaced", left);
    writer.wait_count(20, COMMAND)?;
    let [forget, replace] = commands(gone)?;
    runbook::typed(lab, left, &forget, COMMAND)?;
    // The real snapd has no store here, and the real API server no records of upgrades.
    let snap = stage.plan.snap;
    if snap.snapd == Snapd::StandIn && lab.datastore() != Datastore::Microk8s {
        snapd::change(lab, gone, "snap refresh k8s --revision=x9")?;
    }
    if snap.api_server == ApiServer::StandIn && lab.datastore() != Datastore::Microk8s {
        let upgrading =
            format!("touch /run/lab-upgrade; trap 'rm /run/lab-upgrade' EXIT; {replace}");
        expect_refusal(lab, left, &upgrading, "during an upgrade")?;
    }
    let has_k8sd = lab.datastore() != Datastore::Microk8s;
    if has_k8sd {
        lab.sh(
            left,
            &format!("mkdir -p $(dirname {MIRROR}); echo '# mine' >{MIRROR}"),
            COMMAND,
        )?;
    }
    slow_down_api(lab, gone, true)?;
    interrupt(lab, left, &replace, COPYING)?;
    finish(lab, left, &replace, epoch)?;
    slow_down_api(lab, gone, false)?;
    if has_k8sd {
        lab.run(gone, &["grep", "mine", MIRROR], COMMAND)?;
    }
    writer.wait_after(SystemTime::now(), COMMAND)?;
    stage.acks.extend(writer.stop());

    let lab = &stage.lab;
    for node in NODES {
        let units = ["systemctl", "is-enabled", "corosync", "pacemaker"];
        lab.run(node, &units, COMMAND)?;
    }
    // So that the administrator's login stays removed.
    lab.run(left, &["sync"], COMMAND)?;
    lab.cut(left)?;
    agent::wait_for(lab, gone, "the voter", SETTLE, agent::Status::is_voter)?;
    return_as_spare::switch_on(lab, left)?;
    agent::spare(lab, left, SETTLE)?;
    stage.check_writes()
}

fn disk(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let (spare, epoch) = (voter.peer(), agent::status(lab, voter)?.epoch);
    runbook::typed(
        lab,
        voter,
        &format!("two-node-ha maintenance on {spare}"),
        SETTLE,
    )?;
    lab.sh(
        spare,
        "rm /opt/drbd0-backstore; systemctl poweroff --no-block",
        COMMAND,
    )?;
    lab.wait_off(spare, SETTLE)?;
    up::boot(lab, &[spare])?;

    let writer = Writer::faithful(lab.status()?.supervisor, "new-disk", voter);
    writer.wait_count(20, COMMAND)?;
    form::log_in(lab, voter)?;
    let [_, replace] = commands(spare)?;
    finish(lab, voter, &replace, epoch)?;
    stage.acks.extend(writer.stop());
    stage.check_writes()
}

/// The runbook's two commands. It calls the new node hatwo.
fn commands(new: Node) -> Result<[String; 2]> {
    let all = runbook::commands(ENTRY).into_iter();
    let all: Vec<_> = all.map(|line| line.replace("hatwo", new.name())).collect();
    match &all[..] {
        [_, forget, replace, _] => Ok([forget.clone(), format!("{replace} --yes")]),
        _ => anyhow::bail!("the runbook has other commands: {all:?}"),
    }
}

/// Runs the command to its end, and once more. The voter stays as it is.
fn finish(lab: &Lab, voter: Node, replace: &str, epoch: u64) -> Result<()> {
    eprint!("{}", runbook::typed(lab, voter, replace, 2 * SETTLE)?);
    expect_api(lab, voter.peer())?;
    let again = runbook::typed(lab, voter, replace, SETTLE)?;
    ensure!(
        again.contains("nothing to replace"),
        "a second run said: {again}"
    );
    let known = agent::spare(lab, voter.peer(), SETTLE)?.epoch;
    ensure!(
        known == epoch,
        "the new spare knows epoch {known}, not {epoch}"
    );
    let now = agent::status(lab, voter)?;
    ensure!(
        now.is_voter() && now.epoch == epoch,
        "the voter was interrupted: {}",
        now.words()
    );
    form::log_out(lab)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_runbook_replaces_a_machine_by_these_commands() {
        assert_eq!(
            commands(Node::One).unwrap(),
            [
                "ssh-keygen -R haone",
                "two-node-ha replace haone --ssh root@haone --yes"
            ]
        );
    }
}
