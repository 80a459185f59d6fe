//! A node has failed three times as the voter and is a healthy spare again. If the voter died now, Pacemaker would
//! refuse this only remaining node the role.

use super::{COMMAND, SETTLE, Scenario, Stage, service};
use crate::agent;
use crate::wait::{self, Seen};
use anyhow::{Result, ensure};
use std::time::Duration;

pub const SCENARIO: Scenario = Scenario {
    name: "forgiven",
    proves: "a good spare may have the role, however often it could not run the voter before",
    run,
};

const RESOURCE: &str = "ha_k8s_failover_service";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let spare = agent::voter(lab, SETTLE)?.peer();
    agent::spare(lab, spare, SETTLE)?;
    let counted = || {
        let query = format!("crm_failcount --query --resource {RESOURCE} --node {spare}");
        lab.sh(spare, &query, COMMAND)
    };
    let fail = format!(
        "crm_attribute --type status --node {spare} --name 'fail-count-{RESOURCE}#start_0' --update 3"
    );
    lab.sh(spare, &fail, COMMAND)?;
    let before = counted()?;
    ensure!(before.contains("value=3"), "{before}");
    // The restart makes the node a healthy spare anew.
    let restart = format!("systemctl restart {}", service::AGENT);
    lab.sh(spare, &restart, COMMAND)?;
    wait::until(
        "Pacemaker to forget the failures",
        Duration::from_secs(60),
        || {
            let now = counted()?;
            Ok(match now.contains("value=0") {
                true => Seen::Ready(()),
                false => Seen::NotYet(now.trim().to_owned()),
            })
        },
    )?;
    // Pacemaker also expires the failures by itself eventually.
    let said = format!(
        "journalctl --boot --quiet --unit={} | grep 'clears 3 failures of {RESOURCE}'",
        service::AGENT
    );
    lab.sh(spare, &said, COMMAND)?;
    agent::spare(lab, spare, SETTLE)?;
    stage.check_writes()
}
