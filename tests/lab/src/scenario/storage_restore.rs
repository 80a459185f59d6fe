//! The datastore is restored while pods run that have replaced those of the backup, and that are slow to end.

use super::backed_up::{FILE, RESTORE};
use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::agent;
use crate::application::api::{Api, PODS, until};
use crate::application::pod_log::{self, Run};
use crate::application::{self, Clerk, IMAGE, shop};
use crate::client::Lab;
use crate::cluster::Node;
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

pub const SCENARIO: Scenario = Scenario {
    name: "storage-restore",
    proves: "a restored pod starts only after its replacement has ended, on the other node or on its claim, and other pods run on",
    run,
};

pub const COPY: Scenario = Scenario {
    name: "storage-copy",
    proves: "a pod of a restored copy starts only after its replacement on the other node has ended, and the claims keep their rows",
    run: restore_copy,
};

/// It logs its run under the name `role`, and takes longer to end than another pod takes to start.
fn make_pod(name: &str, role: &str, node: Node, claim: Option<&str>) -> Value {
    let script = format!(
        "trap 'sleep 15; exit' TERM; read -r run </proc/sys/kernel/random/uuid
        exec 9>/log/start_{role}_${{POD_UID}}_$run; while :; do sleep 1; done"
    );
    let data = match claim {
        Some(claim) => json!({"name": "data", "persistentVolumeClaim": {"claimName": claim}}),
        None => json!({"name": "data", "emptyDir": {}}),
    };
    let container = json!({
        "name": role, "image": IMAGE, "imagePullPolicy": "Never", "command": ["sh", "-c", script],
        "env": [{"name": "POD_UID", "valueFrom": {"fieldRef": {"fieldPath": "metadata.uid"}}}],
        "volumeMounts": [{"name": "log", "mountPath": "/log"}, {"name": "data", "mountPath": "/data"}],
    });
    json!({"metadata": {"name": name}, "spec": {
        "nodeName": node.name(), "hostNetwork": true, "automountServiceAccountToken": false, "containers": [container],
        "volumes": [{"name": "log", "hostPath": {"path": "/host/pods"}}, data],
    }})
}

fn list_running(lab: &Lab) -> Result<Vec<Run>> {
    let mut runs = pod_log::runs(lab)?;
    runs.retain(Run::goes_on);
    Ok(runs)
}

/// Waits until each of these pods runs, or none.
fn wait_for(lab: &Lab, pods: &[Value], to_run: bool) -> Result<()> {
    until("the pods to start or end", || {
        let running = list_running(lab)?;
        let runs = |pod: &Value| running.iter().any(|run| pod["metadata"]["uid"] == run.uid);
        ensure!(pods.iter().all(|pod| runs(pod) == to_run), "{running:?}");
        Ok(())
    })
}

fn start(lab: &Lab, api: Api, pods: &[Value]) -> Result<Vec<Value>> {
    let made = pods.iter().map(|pod| api.send("POST", PODS, pod));
    let made = made.collect::<Result<Vec<_>>>()?;
    wait_for(lab, &made, true).map(|()| made)
}

fn delete(lab: &Lab, api: Api, pods: &[Value]) -> Result<()> {
    let mut paths = Vec::new();
    for pod in pods {
        let name = pod["metadata"]["name"]
            .as_str()
            .context("read a pod's name")?;
        let path = format!("{PODS}/{name}");
        api.delete(&path)?;
        paths.push(path);
    }
    wait_for(lab, pods, false)?;
    until("the pods to be gone", || {
        ensure!(paths.iter().all(|path| api.get(path).is_err()), "{paths:?}");
        Ok(())
    })
}

fn run(stage: &mut Stage) -> Result<()> {
    let (lab, voter) = (&stage.lab, agent::voter(&stage.lab, SETTLE)?);
    let (api, others) = (Api::of(lab, voter)?, list_running(lab)?);
    let make_pods = |node, writer| {
        [
            make_pod("member-0", "member", node, None),
            make_pod(writer, "writer", voter, Some("data-shop-0")),
        ]
    };
    let saved = start(lab, api, &make_pods(voter, "writer-old"))?;
    lab.run(voter, &["two-node-ha", "backup", FILE], SETTLE)?;
    delete(lab, api, &saved)?;
    start(lab, api, &make_pods(voter.peer(), "writer-new"))?;
    let rows = Clerk::start(lab)?.pause();

    shop::type_for_both(lab, voter, RESTORE)?;
    wait_for(lab, &saved, true)?;
    application::ran_once(lab)?;
    let running = list_running(lab)?;
    ensure!(
        others.iter().all(|run| running.contains(run)),
        "a pod that was not replaced has ended: {others:?} ran, and {running:?} run"
    );
    rows.finish(lab)?;
    delete(lab, api, &saved)?;
    lab.run(voter, &["rm", FILE], SETTLE).map(drop)
}

fn restore_copy(stage: &mut Stage) -> Result<()> {
    let (lab, voter) = (&stage.lab, agent::voter(&stage.lab, SETTLE)?);
    let (api, spare) = (Api::of(lab, voter)?, voter.peer());
    let saved = start(lab, api, &[make_pod("member-0", "member", voter, None)])?;
    lab.sh(voter, "fsfreeze --freeze /mnt/drbd0", COMMAND)?;
    let copy = lab.sh(spare, "two-node-ha copies make | cut -d' ' -f1", SETTLE);
    lab.sh(voter, "fsfreeze --unfreeze /mnt/drbd0", COMMAND)?;
    let restore = format!("two-node-ha copies restore --both --yes {}", copy?);
    let rows = Clerk::start(lab)?.pause();
    delete(lab, api, &saved)?;
    start(lab, api, &[make_pod("member-0", "member", spare, None)])?;

    shop::type_for_both(lab, spare, &restore)?;
    wait_for(lab, &saved, true)?;
    application::ran_once(lab)?;
    rows.finish(lab)?;
    delete(lab, api, &saved)
}
