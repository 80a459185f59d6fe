//! Two real containers see the volume while the role moves away: one by the host's `/`, and one by a path on it.

use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::agent;
use crate::application::IMAGE;
use crate::application::api::{Api, PODS, is_ready, until};
use crate::cluster::Node;
use anyhow::{Result, ensure};
use serde_json::{Value, json};

pub const SCENARIO: Scenario = Scenario {
    name: "pod-on-volume",
    proves: "after a move, a container with a path on the volume does not run without it, and one with the host's / runs on",
    run,
};

const DIRECTORY: &str = "/mnt/drbd0/of-a-pod";
const HOST_PATHS: [(&str, &str); 2] = [("on-volume", DIRECTORY), ("on-host", "/")];

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let from = agent::voter(lab, SETTLE)?;
    let to = from.peer();
    let (api, before) = (Api::of(lab, to)?, lab.status()?);
    let wait_for = |name: &str, wanted: fn(&Value) -> bool| {
        until(&format!("the pod {name}"), || {
            let pod = api.get(&format!("{PODS}/{name}"))?;
            ensure!(wanted(&pod), "its status is {}", pod["status"]);
            Ok(())
        })
    };
    lab.run(from, &["mkdir", DIRECTORY], COMMAND)?;
    for (name, path) in HOST_PATHS {
        api.send("POST", PODS, &pod(name, path, from))?;
        wait_for(name, is_ready)?;
    }
    lab.run(to, &["two-node-ha", "move", to.name()], SETTLE)?;
    super::whole_again(lab, to, &before, 0)?;
    wait_for("on-volume", |pod| {
        container(pod)["state"]["waiting"]["reason"] == "CreateContainerError"
    })?;
    wait_for("on-host", |pod| {
        container(pod)["ready"] == true && container(pod)["restartCount"] == 0
    })?;
    for (name, _) in HOST_PATHS {
        api.delete(&format!("{PODS}/{name}?gracePeriodSeconds=0"))?;
    }
    lab.run(to, &["rmdir", DIRECTORY], COMMAND).map(drop)
}

fn container(pod: &Value) -> &Value {
    &pod["status"]["containerStatuses"][0]
}

fn pod(name: &str, path: &str, node: Node) -> Value {
    json!({"metadata": {"name": name}, "spec": {
        "nodeName": node.name(),
        "hostNetwork": true,
        "volumes": [{"name": "data", "hostPath": {"path": path}}],
        "containers": [{
            "name": name, "image": IMAGE, "imagePullPolicy": "Never",
            "volumeMounts": [{"name": "data", "mountPath": "/data"}],
        }],
    }})
}
