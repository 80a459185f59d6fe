//! The certificate of an API server expires, and is renewed by what `doctor` says.

use super::administrator::warns;
use super::{SETTLE, Scenario, Stage, runbook};
use crate::agent;
use crate::application::ADDRESS;
use crate::wait::{self, Seen};
use anyhow::{Context as _, Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "expired",
    proves: "status and doctor name an API server's certificate that has expired, and doctor's command renews it with all its names",
    run,
};

const ENTRY: &str = "A certificate expires";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let node = agent::voter(lab, SETTLE)?.peer();
    let short = format!(
        "k8s refresh-certs --expires-in 5s --extra-sans {ADDRESS} --extra-sans k8s.example.org --extra-sans {node}"
    );
    runbook::typed(lab, node, &short, SETTLE)?;
    let expired = |status: &agent::Status| {
        status
            .warnings
            .iter()
            .any(|one| one.contains("has expired"))
    };
    agent::wait_for(lab, node, "the expiry", SETTLE, expired)?;
    let doctor = lab
        .try_run(node, &["two-node-ha", "doctor", "--json"], SETTLE)?
        .out;
    let renew = doctor
        .split('`')
        .find(|part| part.starts_with("k8s refresh-certs --expires-in"));
    let renew = renew.with_context(|| format!("doctor says:\n{doctor}"))?;
    ensure!(
        ["20y", &ADDRESS.to_string(), "k8s.example.org", node.name()]
            .iter()
            .all(|word| renew.contains(word)),
        "{renew}"
    );
    runbook::typed(lab, node, renew, SETTLE)?;
    warns(lab, node, ENTRY, false)?;
    wait::until("kubectl to work", SETTLE, || {
        let said = lab.try_run(node, &["/snap/bin/k8s", "kubectl", "get", "nodes"], SETTLE)?;
        Ok(if said.code == 0 {
            Seen::Ready(())
        } else {
            Seen::NotYet(said.err)
        })
    })
}
