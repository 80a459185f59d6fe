//! What users of Kubernetes see of a takeover: in their pods, on a worker, and with kubectl.

use super::administrator::expect_refusal;
use super::cannot_take_over::wait_for_status;
use super::{COMMAND, SETTLE, Scenario, Stage, copies_are_trusted, switch_on};
use crate::application::Visitor;
use crate::application::api::{Api, each, until};
use crate::application::network::{ANY_PROBE, Attempts};
use crate::client::Lab;
use crate::cluster::Node;
use crate::form;
use crate::worker::{self, WORKER};
use anyhow::{Result, ensure};
use serde_json::{Value, json};

pub const SCENARIO: Scenario = Scenario {
    name: "network-worker",
    proves: "a worker's pods live through a takeover, and reach DNS, Services and the API again; a label and events tell of it; the worker's version stops `readdress` and `refresh` before their first step",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = copies_are_trusted(lab)?;
    let (survivor, api) = (voter.peer(), Api::of(lab, voter.peer())?);
    worker::join(lab, &stage.plan, voter)?;
    Attempts::wait_until_steady(lab, WORKER, std::time::SystemTime::now())?;
    wait_for_label(api, voter)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    api.delete(EVENTS)?;
    let before = list_containers(api)?;

    let cut = lab.cut(voter)?;
    wait_for_label(api, survivor)?;
    for node in [survivor, WORKER] {
        Attempts::wait_until_steady(lab, node, cut)?;
    }
    Visitor::of_service(lab.status()?.supervisor, Some(ANY_PROBE), SETTLE)?;
    wait_for_event(api, "TookOver", survivor)?;
    wait_for_event(api, "CannotTakeOver", voter)?;
    switch_on(lab, voter)?;
    wait_for_event(api, "CanTakeOver", voter)?;
    let now = list_containers(api)?;
    ensure!(
        !before.is_empty() && now == before,
        "the worker had {before:?}, and has {now:?}"
    );

    worker::stop(lab)?;
    refuse_beside_older(lab, api, survivor)?;
    worker::forget(api)
}

const EVENTS: &str = "/api/v1/namespaces/default/events?fieldSelector=source%3Dtwo-node-ha";

pub fn wait_for_event(api: Api, reason: &str, node: Node) -> Result<()> {
    until(&format!("the event {reason} of {node}"), || {
        let all = api.get(EVENTS)?;
        let found = each(&all["items"])
            .find(|one| one["reason"] == reason && one["involvedObject"]["name"] == node.name());
        eprintln!(
            "{reason}: {}",
            anyhow::Context::context(found, "there is none")?["message"]
        );
        Ok(())
    })
}

fn wait_for_label(api: Api, voter: Node) -> Result<()> {
    until("the voter's label", || {
        let all = api.get("/api/v1/nodes?labelSelector=node-role.kubernetes.io%2Fvoter")?;
        let names: Vec<_> = each(&all["items"])
            .map(|one| &one["metadata"]["name"])
            .collect();
        ensure!(names == [voter.name()], "it is on {names:?}");
        Ok(())
    })
}

/// Those on the worker, with their states.
fn list_containers(api: Api) -> Result<Vec<Value>> {
    let pods = api.get(&format!(
        "/api/v1/pods?fieldSelector=spec.nodeName%3D{WORKER}"
    ))?;
    let all = each(&pods["items"]).flat_map(|pod| each(&pod["status"]["containerStatuses"]));
    Ok(all
        .map(|one| json!([one["containerID"], one["state"]]))
        .collect())
}

/// The lab has one version of the kubelet, so another one is written into the Node while that is off.
fn refuse_beside_older(lab: &Lab, api: Api, voter: Node) -> Result<()> {
    let older = json!({"status": {"nodeInfo": {"kubeletVersion": "v1.32.0"}}});
    api.send("PATCH", &format!("/api/v1/nodes/{WORKER}/status"), &older)?;
    let (spare, named) = (voter.peer(), format!("{WORKER} has v1.32.0"));
    wait_for_status(lab, voter, 0, "can take over")?;
    form::log_in(lab, voter)?;
    lab.sh(spare, "ip address add 10.77.0.12/24 dev vec0", COMMAND)?;
    expect_refusal(
        lab,
        voter,
        &format!("two-node-ha readdress --yes {}=10.77.0.12", spare.address()),
        &named,
    )?;
    lab.sh(spare, "ip address del 10.77.0.12/24 dev vec0", COMMAND)?;
    expect_refusal(
        lab,
        voter,
        "two-node-ha refresh --yes --channel 1.35-classic/stable",
        &named,
    )?;
    for command in ["refresh", "doctor"] {
        let said = lab.try_run(voter, &["two-node-ha", command], SETTLE)?;
        ensure!(
            said.out
                .split_whitespace()
                .collect::<Vec<_>>()
                .join(" ")
                .contains(&named),
            "{command}: {said:?}"
        );
    }
    form::log_out(lab)
}
