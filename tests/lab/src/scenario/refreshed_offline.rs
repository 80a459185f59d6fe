//! The real snapd, which reaches no store, is offered a new revision from a file.
//!
//! It takes only what the store has signed, and the lab has no such snap. So this shows the plan and the refusals.

use super::administrator::expect_refusal;
use super::{SETTLE, Scenario, Stage, refreshed};
use crate::cluster::NODES;
use crate::{agent, form, progress};
use anyhow::{Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "snap-offline",
    proves: "a refresh from a file refuses a damaged file and an unknown signer before any change",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let (voter, snap) = (agent::voter(lab, SETTLE)?, lab.datastore().snap());
    progress::step("packing and signing the snap", || {
        let script = include_str!("refreshed_offline.sh");
        lab.sh(voter, &format!("name={snap}\n{script}"), SETTLE * 2)
    })?;
    form::log_in(lab, voter)?;
    let before = refreshed::installed(lab, voter)?;
    let damaged = "cd /root; cp new.snap bad.snap; echo >>bad.snap
        two-node-ha refresh --yes --file bad.snap --assert new.assert";
    expect_refusal(lab, voter, damaged, "it is damaged")?;
    let unknown = "cd /root; two-node-ha refresh --yes --file new.snap";
    expect_refusal(lab, voter, unknown, "snap ack")?;
    for node in NODES {
        let now = refreshed::installed(lab, node)?;
        ensure!(now == before, "{node} has the revision {now}");
    }
    form::log_out(lab)
}
