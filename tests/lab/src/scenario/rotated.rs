//! All keys of the pair are renewed under writes.

use super::administrator::{expect_refusal, interrupt, warns};
use super::{COMMAND, SETTLE, Scenario, Stage, return_as_spare, runbook};
use crate::client::Lab;
use crate::cluster::NODES;
use crate::demo::writer::Writer;
use crate::{agent, form};
use anyhow::{Result, ensure};
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "rotated",
    proves: "one command, also if it is killed, renews all keys under writes, and a node that boots with them is let in",
    run,
};

const ENTRY: &str = "A rotation of the keys has not finished";
const ROTATE: &str = "two-node-ha rotate --yes";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let (spare, before, old) = (voter.peer(), lab.status()?, digests(lab)?);
    let writer = Writer::start(before.supervisor, "rotated");
    writer.wait_count(20, COMMAND)?;
    form::log_in(lab, voter)?;
    // To the command, a node with another agent's key is that of another site.
    let keys = "cd /var/lib/two-node-ha";
    let other = "mv peer peer.own; mkdir peer; ssh-keygen -q -t ed25519 -N '' -f peer/id_ed25519";
    lab.sh(spare, &format!("{keys}; {other}"), COMMAND)?;
    expect_refusal(lab, voter, ROTATE, "not this pair's")?;
    lab.sh(
        spare,
        &format!("{keys}; rm -r peer; mv peer.own peer"),
        COMMAND,
    )?;
    agent::spare(lab, spare, SETTLE)?;
    interrupt(lab, voter, ROTATE, "[2/3]")?;
    warns(lab, spare, ENTRY, true)?;
    eprint!("{}", runbook::typed(lab, voter, ROTATE, SETTLE)?);
    warns(lab, spare, ENTRY, false)?;
    form::log_out(lab)?;
    writer.wait_after(SystemTime::now(), COMMAND)?;
    stage.acks.extend(writer.stop());

    let lab = &stage.lab;
    super::whole_again(lab, voter, &before, 0)?;
    let new = digests(lab)?;
    ensure!(
        new.iter().all(|one| !old.contains(one)),
        "{old:?} have become {new:?}"
    );
    for node in NODES {
        let only = "test $(wc --lines </var/lib/two-node-ha-peer/.ssh/authorized_keys) -eq 1";
        lab.sh(node, only, COMMAND)?;
    }
    // The voter's programs have run all the time: they let the spare in only if they have taken the new keys.
    lab.sh(spare, "systemctl poweroff --no-block", COMMAND)?;
    lab.wait_off(spare, SETTLE)?;
    return_as_spare::switch_on(lab, spare)?;
    super::whole_again(lab, voter, &before, 0)?;
    lab.run(voter, &["two-node-ha", "peer", "check"], COMMAND)?;
    stage.check_writes()
}

/// Of the three keys of each node.
fn digests(lab: &Lab) -> Result<Vec<String>> {
    let files = "sha256sum /etc/corosync/authkey /etc/two-node-ha.drbd-secret /var/lib/two-node-ha/peer/id_ed25519";
    let mut all = Vec::new();
    for node in NODES {
        all.extend(lab.sh(node, files, COMMAND)?.lines().map(str::to_owned));
    }
    Ok(all)
}
