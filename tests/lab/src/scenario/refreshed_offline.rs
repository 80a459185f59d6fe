//! The real snapd, which reaches no store, gets a new revision from a file.
//!
//! Debian's snapd takes only what the store has signed, so it shows the refusals. The refresh needs a build of snapd that
//! also trusts the key of its own tests: see docs/lab.md.

use super::administrator::expect_refusal;
use super::clients::Clients;
use super::{COMMAND, SETTLE, Scenario, Stage, refreshed};
use crate::cluster::NODES;
use crate::{agent, both, form, progress, skip};
use anyhow::{Context as _, Result, ensure};
use std::fs;
use std::path::PathBuf;

pub const SCENARIO: Scenario = Scenario {
    name: "snap-offline",
    proves: "one command refreshes the snap on both nodes from a file under writes, and refuses a damaged file and an unknown signer before any change",
    run,
};

const REVISION: &str = "4400";
/// The variable that names a directory with that `snapd`, and the key as `root.asc`.
const TEST_SNAPD: &str = "TWO_NODE_HA_LAB_TEST_SNAPD";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let (voter, snap) = (agent::voter(lab, SETTLE)?, lab.datastore().snap());
    let given = std::env::var_os(TEST_SNAPD).map(PathBuf::from);
    for (from, node) in given.iter().flat_map(|from| NODES.map(|node| (from, node))) {
        for name in ["snapd", "root.asc"] {
            let to = lab.places().host_dir(node.name()).join(name);
            fs::copy(from.join(name), to)
                .with_context(|| format!("copy {name} of {TEST_SNAPD}"))?;
        }
    }
    progress::step("packing and signing the snap", || {
        let script = format!(
            "name={snap} revision={REVISION}\n{}",
            include_str!("refreshed_offline.sh")
        );
        lab.sh(voter, &script, SETTLE * 2)
    })?;
    let installed = refreshed::installed(lab, voter)?;
    form::log_in(lab, voter)?;
    let before = (lab.status()?, agent::status(lab, voter)?.epoch);

    let refresh = "cd /root; two-node-ha refresh --yes --file new.snap";
    let damaged = "cd /root; trap 'rm bad.snap' EXIT; cp new.snap bad.snap; echo >>bad.snap
        two-node-ha refresh --yes --file bad.snap --assert new.assert";
    expect_refusal(lab, voter, damaged, "it is damaged")?;
    expect_refusal(lab, voter, refresh, "snap ack")?;
    for node in NODES {
        let now = refreshed::installed(lab, node)?;
        ensure!(now == installed, "{node} has the revision {now}");
    }
    if given.is_none() {
        form::log_out(lab)?;
        let why = format!("its refresh needs {TEST_SNAPD}");
        return skip::report(lab.places(), SCENARIO.name, &why);
    }
    let exchange = "install /host/snapd /usr/lib/snapd/snapd; systemctl restart snapd; snap list";
    both(|node| lab.sh(node, exchange, SETTLE))?;
    let clients = Clients::start(stage)?;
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
