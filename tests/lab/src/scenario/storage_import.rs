//! A PostgreSQL that takes rows is imported from a local volume.

use super::administrator::{expect_refusal, interrupt, kubectl, wait_for_condition};
use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::application::api::{Api, PODS, until};
use crate::application::shop::{self, CLAIMS};
use crate::application::{Clerk, Store};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::{agent, form};
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::time::SystemTime;

pub const KILLED: Scenario = Scenario {
    name: "storage-import",
    proves: "an import from either node that is killed at each step, or given up, loses no row and leaves its source as it was",
    run: kill,
};

pub const LARGE: Scenario = Scenario {
    name: "storage-large",
    proves: "a claim that has outgrown its request is imported from either node, with 1 GiB, and the pause is measured beside a restart",
    run: measure,
};

const STORE: Store = Store::PostgreSql(5433);
const IMPORT: &str = "two-node-ha claims import data-old-0 --yes";
const VOLUME: &str = "/api/v1/persistentvolumes/old";
/// Where the rawfile driver has the image. The other kinds of volume use the directory itself.
const SOURCE: &str = "/var/snap/k8s/common/rawfile-storage/old";

fn write_manifest() -> String {
    include_str!("../application/shop.yaml")
        .replace("shop", "old")
        .replace(
            "accessModes:",
            "storageClassName: theirs\n        accessModes:",
        )
        .replace("securityContext:", "#")
        .replace(
            "env:",
            "env:\n            - {name: PGPORT, value: \"5433\"}",
        )
}

/// `kind` is the key of a volume's source.
fn install(lab: &Lab, host: Node, kind: &str, size: &str) -> Result<()> {
    let api = Api::of(lab, host)?;
    let mut source = json!({"path": SOURCE});
    lab.sh(host, &format!("mkdir -p -m 777 {SOURCE}"), COMMAND)?;
    if kind == "csi" {
        source = json!({"driver": "rawfile.csi.openebs.io", "volumeHandle": "old"});
        let driver = json!({"apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "metadata": {"name": source["driver"]}, "spec": {"attachRequired": false}});
        kubectl(lab, host, "apply --validate=false", &driver.to_string())?;
        lab.sh(
            host,
            &format!("mkfs.ext4 -q -m 0 -b 4096 -E root_owner=999:999 {SOURCE}/disk.img {size}"),
            SETTLE,
        )?;
    }
    let rule = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": [host.name()]});
    let volume = json!({"metadata": {"name": "old"}, "spec": {
        kind: source, "storageClassName": "theirs", "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "128Mi"},
        "persistentVolumeReclaimPolicy": "Delete", "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [rule]}]}},
    }});
    api.send("POST", "/api/v1/persistentvolumes", &volume)?;
    let mut claim = shop::claim("data-old-0", "128Mi");
    claim["spec"]["storageClassName"] = "theirs".into();
    api.send("POST", CLAIMS, &claim)?;
    shop::wait_for_size(api, "data-old-0", "128Mi")?;
    kubectl(lab, host, "apply --validate=false", &write_manifest())?;
    until("the table", || {
        STORE.query(lab, host, "create table if not exists sales (id text)")
    })
    .map(drop)
}

/// Checks what the import has left, and removes everything.
fn finish(lab: &Lab, clerk: Clerk, voter: Node, host: Node) -> Result<()> {
    let api = Api::of(lab, voter)?;
    clerk.finish(lab)?;
    let volume = api.get(VOLUME)?;
    ensure!(
        volume["spec"]["hostPath"]["path"] == "/mnt/drbd1/claims/old/data",
        "{volume}"
    );
    let path = format!(
        "/api/v1/persistentvolumes/imported-{}",
        volume["spec"]["claimRef"]["uid"]
            .as_str()
            .unwrap_or_default()
    );
    let saved = api.get(&path)?;
    ensure!(
        saved["status"]["phase"] == "Released"
            && saved["spec"]["persistentVolumeReclaimPolicy"] == "Retain",
        "{saved}"
    );
    for object in [
        &path,
        "/apis/apps/v1/namespaces/default/statefulsets/old",
        &format!("{CLAIMS}/data-old-0"),
    ] {
        api.delete(object)?;
    }
    until("the data to be deleted", || {
        lab.sh(
            voter,
            "cd /mnt/drbd1; [ ! -e claims/old ] && [ ! -e deleted ]",
            COMMAND,
        )
    })?;
    lab.sh(host, &format!("rm -r {SOURCE}"), COMMAND).map(drop)
}

fn kill(stage: &mut Stage) -> Result<()> {
    let (lab, voter) = (&stage.lab, agent::voter(&stage.lab, SETTLE)?);
    let api = Api::of(lab, voter)?;
    expect_refusal(lab, voter.peer(), IMPORT, "Run this there")?;
    form::log_in(lab, voter)?;
    for (host, kind) in [(voter.peer(), "csi"), (voter, "local")] {
        install(lab, host, kind, "128M")?;
        let clerk = Clerk::start_in(lab, STORE, host, 2)?;
        let import = format!("{IMPORT} --ssh root@{}", voter.peer().address());
        let kill_at = |steps: &[&str]| {
            steps
                .iter()
                .try_for_each(|words| interrupt(lab, voter, &import, words))
        };
        let digest = || {
            until("the source to be detached", || {
                lab.sh(host, &format!(
            "cd {SOURCE}; [ -z \"$(losetup -j disk.img)\" ]; find . -printf '%p %C@\\n' -type f -exec cksum {{}} + | cksum"), SETTLE)
            })
        };
        if host != voter {
            kill_at(&["what has changed"])?;
            let advice = wait_for_condition(lab, voter, "import-unfinished", "")?;
            eprint!(
                "{}",
                lab.sh(voter, &format!("{advice} --cancel --yes"), SETTLE)?
            );
            clerk.wait_for_row(host, SystemTime::now())?;
        }
        kill_at(&[
            "copying while",
            "comparing all",
            "saving the old",
            "ending the pods",
            "what has changed",
        ])?;
        let before = digest()?;
        kill_at(&["the copy is the same", "starting the pods"])?;
        eprint!("{}", lab.sh(voter, &import, SETTLE)?);
        clerk.wait_for_row(voter, SystemTime::now())?;
        ensure!(digest()? == before, "the source has changed");
        api.send(
            "PATCH",
            VOLUME,
            &json!({"spec": {"capacity": {"storage": "136Mi"}}}),
        )?;
        shop::wait_for_size(api, "data-old-0", "136Mi")?;
        finish(lab, clerk, voter, host)?;
    }
    form::log_out(lab)
}

fn measure(stage: &mut Stage) -> Result<()> {
    let (lab, voter) = (&stage.lab, agent::voter(&stage.lab, SETTLE)?);
    let api = Api::of(lab, voter)?;
    for node in NODES {
        lab.sh(
            node,
            "sed -i '/^.storage/,$s/4.0MiB/1900MiB/' /etc/two-node-ha.toml",
            COMMAND,
        )?;
    }
    shop::type_for_both(lab, voter, "two-node-ha apply --yes")?;
    shop::wait_for_replica(lab, voter)?;
    for (host, kind) in [(voter, "csi"), (voter.peer(), "hostPath")] {
        install(lab, host, kind, "1300M")?;
        for part in 0..64 {
            // 16 MiB, in rows that are too short to be compressed.
            until("a table", || {
                STORE.query(lab, host, &format!(
                "create unlogged table if not exists part{part} with (autovacuum_enabled = false) as select repeat(md5(n::text), 60) from generate_series(1, 8192) n"))
            })?;
        }
        lab.sh(host, "sync", SETTLE)?;
        let clerk = Clerk::start_in(lab, STORE, host, 2)?;
        let pod = format!("{PODS}/old-0");
        let old = api.send("DELETE", &pod, &Value::Null)?;
        until("a new pod", || {
            ensure!(
                api.get(&pod)?["metadata"]["uid"] != old["metadata"]["uid"],
                "the old one is there"
            );
            Ok(())
        })?;
        clerk.wait_for_row(host, SystemTime::now())?;
        let restart = clerk.pause().find_longest_gap().as_secs_f64();
        let clerk = Clerk::start_in(lab, STORE, host, 2)?;
        form::log_in(lab, voter)?;
        let stamped =
            format!("{IMPORT} | while read -r line; do echo \"$(date +%T.%1N): $line\"; done");
        eprint!(
            "{}",
            lab.run(
                voter,
                &["bash", "-o", "pipefail", "-c", &stamped],
                4 * SETTLE
            )?
        );
        form::log_out(lab)?;
        clerk.wait_for_row(voter, SystemTime::now())?;
        let pause = clerk.find_longest_gap().as_secs_f64();
        eprintln!(
            "measured: an import from {kind} on {host}: no row for {pause:.1} s, {:.2} times a restart of {restart:.1} s",
            pause / restart
        );
        for part in 0..64 {
            ensure!(
                until("a table", || STORE.query(
                    lab,
                    voter,
                    &format!("select pg_relation_size('part{part}') >> 20")
                ))? == ["16"]
            );
        }
        finish(lab, clerk, voter, host)?;
    }
    Ok(())
}
