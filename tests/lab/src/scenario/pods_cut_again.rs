//! The survivor loses its power while it moves the pods. An admission policy holds it before the chosen step.

use super::pods_move::have_moved;
use super::{Length, SETTLE, Scenario, Stage, switch_on};
use crate::application::api::{Api, until};
use crate::client::Lab;
use crate::cluster::Node;
use crate::journal::journal;
use crate::{agent, application, progress};
use anyhow::{Result, ensure};
use serde_json::json;

pub const SCENARIO: Scenario = Scenario {
    name: "pods-cut-again",
    proves: "after a power cut of the survivor before any step, the pods still move, and nothing is left on the nodes",
    run,
};

/// A step of the agent.
struct Step {
    name: &'static str,
    /// The agent's message after the step before it.
    follows: &'static str,
    /// Recognises its request, in CEL.
    request: &'static str,
}

const STEPS: [Step; 6] = [
    Step {
        name: "the release of the leases",
        follows: "",
        request: "request.resource.resource == 'leases' && object.spec.?holderIdentity.orValue('') == ''",
    },
    Step {
        name: "the taint that keeps new pods away",
        follows: "released the lease",
        request: "request.resource.resource == 'nodes' && object.spec.taints.exists(t, t.key == 'two-node-ha/fenced')",
    },
    Step {
        name: "the termination of the pods",
        follows: "is off, and gets no new pods",
        request: "request.operation == 'DELETE' && request.options.?gracePeriodSeconds.orValue(0) == 30",
    },
    Step {
        name: "the deletion of the pods",
        follows: "asked for the end of the pod",
        request: "request.operation == 'DELETE' && request.options.?gracePeriodSeconds.orValue(1) == 0",
    },
    Step {
        name: "the mark",
        follows: "deleted the terminating pod",
        request: "request.resource.resource == 'nodes' && 'two-node-ha/out-of-service' in object.metadata.annotations",
    },
    Step {
        name: "the change of the pods that stay",
        follows: "deleted the terminating pod",
        request: "request.?subResource.orValue('') == 'status' && object.status.conditions.exists(c, c.?reason.orValue('') == 'NodeFenced')",
    },
];

const ADMISSION: &str = "/apis/admissionregistration.k8s.io/v1";
const POLICY: &str = "lab-hold";

fn run(stage: &mut Stage) -> Result<()> {
    let numbers = match stage.length {
        // The node has only the first taint, and its pods still have their names.
        Length::Smoke => 3..4,
        Length::Whole => 0..STEPS.len(),
    };
    for number in numbers {
        let what = format!("a power cut before {}", STEPS[number].name);
        progress::step(&what, || cut_before(&stage.lab, &STEPS[number..]))?;
        stage.settle()?;
    }
    Ok(())
}

/// Cuts the power of the spare, and that of the voter before the first of these steps. The voter returns alone.
fn cut_before(lab: &Lab, steps: &[Step]) -> Result<()> {
    let voter = agent::voter(lab, SETTLE)?;
    let spare = voter.peer();
    super::in_sync(lab, voter)?;
    application::arrange(lab, spare, spare)?;
    let api = Api::of(lab, voter)?;
    hold(api, steps)?;
    let since = lab.cut(spare)?;
    is_held(lab, voter, &steps[0], since)?;
    lab.cut(voter)?;

    switch_on(lab, voter)?;
    eprint!(
        "{}",
        lab.run(voter, &["two-node-ha", "alone", "--yes"], SETTLE)?
    );
    for kind in [
        "validatingadmissionpolicybindings",
        "validatingadmissionpolicies",
    ] {
        api.delete(&format!("{ADMISSION}/{kind}/{POLICY}"))?;
    }
    have_moved(lab, voter)?;
    switch_on(lab, spare)
}

/// Has the API server refuse these steps.
fn hold(api: Api, steps: &[Step]) -> Result<()> {
    let refusals = steps
        .iter()
        .map(|step| json!({"expression": format!("!({})", step.request), "message": POLICY}));
    let policy = json!({"metadata": {"name": POLICY}, "spec": {
        "failurePolicy": "Ignore",
        "matchConstraints": {"resourceRules": [{
            "apiGroups": ["*"], "apiVersions": ["*"], "operations": ["UPDATE", "DELETE"],
            "resources": ["leases", "nodes", "pods", "pods/status"],
        }]},
        "validations": refusals.collect::<Vec<_>>(),
    }});
    api.send(
        "POST",
        &format!("{ADMISSION}/validatingadmissionpolicies"),
        &policy,
    )?;
    let binding = json!({"metadata": {"name": POLICY}, "spec": {"policyName": POLICY, "validationActions": ["Deny"]}});
    api.send(
        "POST",
        &format!("{ADMISSION}/validatingadmissionpolicybindings"),
        &binding,
    )
    .map(drop)
}

/// Waits until the agent has taken the step before, and was refused.
fn is_held(lab: &Lab, voter: Node, step: &Step, since: std::time::SystemTime) -> Result<()> {
    until("the agent to be held", || {
        let mut records = journal(lab, voter, since)?;
        records.retain(|record| record.by == "two-node-ha");
        for words in [step.follows, POLICY] {
            ensure!(
                records.iter().any(|record| record.message.contains(words)),
                "it has not said {words:?}"
            );
        }
        Ok(())
    })
}
