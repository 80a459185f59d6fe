//! The real snapd, which reaches no store, gets a new revision from a file.

use super::administrator::expect_refusal;
use super::clients::Clients;
use super::{COMMAND, SETTLE, Scenario, Stage, refreshed};
use crate::cluster::NODES;
use crate::{agent, form, progress};
use anyhow::{Context as _, Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "snap-offline",
    proves: "one command refreshes the snap on both nodes from a file under writes, and refuses a damaged file and an unknown signer before any change",
    run,
};

const REVISION: &str = "4400";
/// Where snapd keeps the keys that it accepts signatures of.
const KEYS: &str = "/var/lib/snapd/assertions/asserts-v0/account-key";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let (voter, snap) = (agent::voter(lab, SETTLE)?, lab.datastore().snap());
    let key = progress::step("packing and signing the snap", || {
        let script = format!(
            "name={snap} revision={REVISION}\n{}",
            include_str!("refreshed_offline.sh")
        );
        lab.sh(voter, &script, SETTLE * 2)
    })?;
    let signer = lab.read(voter, "/root/signer")?.context("no key")?;
    form::log_in(lab, voter)?;
    let before = (lab.status()?, agent::status(lab, voter)?.epoch);
    let clients = Clients::start(stage)?;

    let refresh = "cd /root; two-node-ha refresh --yes --file new.snap";
    let damaged = "cd /root; cp new.snap bad.snap; echo >>bad.snap
        two-node-ha refresh --yes --file bad.snap --assert new.assert";
    expect_refusal(lab, voter, damaged, "it is damaged")?;
    expect_refusal(lab, voter, refresh, "snap ack")?;
    // From here on the lab's key stands in for the store's, on these two nodes.
    for node in NODES {
        let directory = format!("{KEYS}/{}", key.trim());
        lab.sh(
            node,
            &format!("rm -f /root/bad.snap; mkdir -p {directory}"),
            COMMAND,
        )?;
        lab.write(node, &format!("{directory}/active"), signer.as_bytes())?;
    }
    eprint!(
        "{}",
        progress::step(refresh, || lab.sh(voter, refresh, SETTLE * 4))?
    );

    for node in NODES {
        refreshed::all_run_from(lab, node, REVISION)?;
        let left = format!("snap list {snap} | grep held; test ! -e /var/cache/two-node-ha-snap");
        lab.sh(node, &left, COMMAND)?;
    }
    let epoch = agent::status(lab, voter.peer())?.epoch;
    ensure!(
        epoch == before.1 + 1,
        "one move was due, and epoch {} has become {epoch}",
        before.1
    );
    let again = lab.sh(voter, refresh, SETTLE)?;
    ensure!(again.contains("there is nothing to refresh"), "{again}");
    form::log_out(lab)?;
    clients.wait_for(voter.peer())?;
    super::whole_again(lab, voter.peer(), &before.0, 0)?;
    clients.finish(stage, "the refresh")
}
