//! A node without an accepted configuration boots with an error in its TOML file. The scenario `typo` covers the
//! fallback to an accepted configuration.

use std::time::Duration;

use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::agent;
use crate::client::Lab;
use crate::cluster::Node;
use crate::up;
use anyhow::{Context, Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "broken-config",
    proves: "a node whose first TOML file is broken boots, says where, and runs no datastore; mending the file is enough",
    run,
};

const CONFIG: &str = "/etc/two-node-ha.toml";
const ACCEPTED: &str = "/var/lib/two-node-ha/accepted.toml";
/// The time-out of the agent's start, which ends after the first observation.
const START: Duration = Duration::from_secs(180);

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let node = voter.peer();
    let whole = lab.read(node, CONFIG)?.context("no configuration")?;
    let broken = whole.replace("backing_file", "backing_flie");
    ensure!(
        broken != whole,
        "the configuration has no backing_file to break"
    );
    let line = 1 + broken
        .lines()
        .position(|l| l.contains("backing_flie"))
        .context("no broken line")?;
    lab.write(node, CONFIG, broken.as_bytes())?;
    // As at initial set-up.
    lab.sh(node, &format!("rm {ACCEPTED}"), COMMAND)?;
    lab.sh(node, "systemctl poweroff --no-block 2>&1", COMMAND)?;
    lab.wait_off(node, SETTLE)?;
    up::boot(lab, &[node])?;

    let journal = error_unit(lab, node)?;
    let place = format!("{CONFIG}:{line}:");
    ensure!(
        journal.contains(&place),
        "the journal does not name {place}\n{journal}"
    );
    // Every user can read the unit but not the file, so only the command shows the file's text.
    ensure!(
        journal.contains("two-node-ha check") && !journal.contains("backing_flie"),
        "the journal names no command, or the file's text:\n{journal}"
    );
    let shown = lab.sh(node, "two-node-ha check 2>&1 || true", COMMAND)?;
    ensure!(
        shown.contains("backing_flie") && shown.contains('^'),
        "no line and caret from the command:\n{shown}"
    );
    lab.sh(
        node,
        &format!("snap start {} 2>&1 || true", lab.datastore().snap()),
        COMMAND,
    )?;
    let running = super::service::running_databases(lab, node)?;
    ensure!(
        running.trim().is_empty(),
        "a datastore runs under a broken configuration:\n{running}"
    );

    lab.write(node, CONFIG, whole.as_bytes())?;
    // Nothing else: the agent's start brings the loop device along.
    lab.sh(
        node,
        "systemctl daemon-reload && systemctl restart two-node-ha-k8s 2>&1",
        START,
    )?;
    agent::spare(lab, node, SETTLE)?;
    ensure!(
        agent::voter(lab, COMMAND)? == voter,
        "the voter moved meanwhile"
    );
    stage.check_writes()
}

/// The error unit's output in this boot. Fails unless the unit has failed.
pub fn error_unit(lab: &Lab, node: Node) -> Result<String> {
    let failed = lab.sh(node, "systemctl --failed --no-legend --plain", COMMAND)?;
    ensure!(
        failed.contains("two-node-ha-config-error.service"),
        "failed units are only:\n{failed}"
    );
    lab.sh(
        node,
        "journalctl -b -q --no-pager -o cat -u two-node-ha-config-error.service",
        COMMAND,
    )
}
