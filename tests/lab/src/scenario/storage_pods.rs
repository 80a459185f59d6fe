//! What `status`, `doctor` and planned work say about claims and their pods.

use super::administrator::{expect_refusal, wait_for_condition};
use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::agent;
use crate::application::IMAGE;
use crate::application::api::{Api, PODS, is_ready, until};
use crate::application::shop::{CLAIMS, claim, wait_for_size};
use crate::client::Lab;
use crate::cluster::Node;
use anyhow::{Result, ensure};
use serde_json::{Value, json};

pub const SCENARIO: Scenario = Scenario {
    name: "storage-pods",
    proves: "a cordoned spare stops planned work, a pod without a node and a claim without inodes are conditions, and others' pods and settings stay",
    run,
};

const VOLUMES: &str = "/api/v1/persistentvolumes";
const CLASS: &str = "/apis/storage.k8s.io/v1/storageclasses/two-node-ha";

fn make_pod(name: &str, claim: &str, cpu: &str) -> Value {
    let container = json!({
        "name": name, "image": IMAGE, "imagePullPolicy": "Never", "resources": {"requests": {"cpu": cpu}},
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    });
    json!({"metadata": {"name": name}, "spec": {
        "hostNetwork": true, "containers": [container], "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}],
    }})
}

fn run(stage: &mut Stage) -> Result<()> {
    let (lab, voter) = (&stage.lab, agent::voter(&stage.lab, SETTLE)?);
    let api = Api::of(lab, voter)?;
    let set_policy = |volume: &str, policy| {
        api.send(
            "PATCH",
            &format!("{VOLUMES}/{volume}"),
            &json!({"spec": {"persistentVolumeReclaimPolicy": policy}}),
        )
    };
    let set_default = |is| {
        api.send("PATCH", CLASS, &json!({"metadata": {"annotations": {"storageclass.kubernetes.io/is-default-class": is}}}))
    };
    set_default("true")?;
    api.send("POST", PODS, &make_pod("greedy", "data-shop-0", "64"))?;

    api.send("POST", CLAIMS, &claim("reused", "4Mi"))?;
    let volume = wait_for_size(api, "reused", "4Mi")?;
    lab.sh(
        voter,
        &format!("cd /mnt/drbd1/claims/{volume}/data; ! seq 1300 | xargs touch 2>/dev/null"),
        SETTLE,
    )?;
    wait_for_condition(lab, voter, "claim-full", "default/reused")?;
    lab.sh(
        voter,
        "two-node-ha metrics | grep 'claim_used_files.*default/reused.* 1280$'",
        COMMAND,
    )?;
    set_policy(&volume, "Retain")?;
    api.delete(&format!("{CLAIMS}/reused"))?;
    start_stranger(api, voter.peer())?;

    wait_for_condition(lab, voter, "claim-pods-unscheduled", "default/greedy")?;
    api.delete(&format!("{PODS}/greedy"))?;
    refuse_cordoned(lab, api, voter)?;

    eprint!(
        "{}",
        lab.sh(
            voter,
            "two-node-ha claims list; two-node-ha doctor | grep 'is two-node-ha, on the storage'",
            SETTLE
        )?
    );
    let list: Value =
        serde_json::from_str(&lab.sh(voter.peer(), "two-node-ha claims list --json", COMMAND)?)?;
    ensure!(
        list["claims"][0]["pods"] == json!(["default/shop-0"])
            && list["claims"][1]["state"] == "released",
        "{list}"
    );
    ensure!(
        api.pods()?
            .iter()
            .any(|pod| pod.name == "stranger" && pod.ready),
        "a pod of another class was deleted"
    );
    set_default("false")?;
    set_policy(&volume, "Delete")?;
    [
        format!("{PODS}/stranger"),
        format!("{CLAIMS}/reused"),
        format!("{VOLUMES}/other"),
    ]
    .iter()
    .try_for_each(|path| api.delete(path))
}

/// A pod whose claim has the name of a released volume's, on another class.
fn start_stranger(api: Api, spare: Node) -> Result<()> {
    let mut other = claim("reused", "1Mi");
    other["spec"]["storageClassName"] = "other".into();
    let spec = json!({"storageClassName": "other", "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Mi"}, "hostPath": {"path": "/var/tmp"}});
    api.send(
        "POST",
        VOLUMES,
        &json!({"metadata": {"name": "other"}, "spec": spec}),
    )?;
    until("the name to be free", || api.send("POST", CLAIMS, &other))?;
    wait_for_size(api, "reused", "1Mi")?;
    let mut pod = make_pod("stranger", "reused", "0");
    pod["spec"]["nodeName"] = spare.name().into();
    api.send("POST", PODS, &pod)?;
    until("the pod on the spare", || {
        ensure!(
            is_ready(&api.get(&format!("{PODS}/stranger"))?),
            "it is not ready"
        );
        Ok(())
    })
}

fn refuse_cordoned(lab: &Lab, api: Api, voter: Node) -> Result<()> {
    let spare = voter.peer();
    api.change_node(spare, |_| json!({"unschedulable": true}))?;
    wait_for_condition(lab, spare, "spare-unfit", "it is cordoned")?;
    for command in [
        format!("move {spare}"),
        format!("maintenance on {voter}"),
        "drill failover --yes".into(),
    ] {
        expect_refusal(
            lab,
            spare,
            &format!("two-node-ha {command}"),
            "the pods with claims could not run",
        )?;
    }
    api.change_node(spare, |_| json!({"unschedulable": null}))?;
    until("a clean status", || {
        lab.sh(voter, "two-node-ha status --within 20", COMMAND)
    })
    .map(drop)
}
