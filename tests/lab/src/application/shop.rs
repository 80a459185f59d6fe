//! The storage of a lab, and the PostgreSQL that has a claim on it.

use super::api::{Api, PODS, each, is_ready, until};
use super::placement::wait_for_scheduling;
use super::{Store, images};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::journal::epoch;
use crate::scenario::{COMMAND, SETTLE};
use crate::{agent, form, progress};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::time::SystemTime;

pub const CLAIMS: &str = "/api/v1/namespaces/default/persistentvolumeclaims";

const CLAIM: &str = "data-shop-0";
const STATEFUL_SETS: &str = "/apis/apps/v1/namespaces/default/statefulsets";

/// What the configuration needs for the storage.
pub const TABLE: &str =
    "[storage]\nbacking_file = \"/opt/drbd1-backstore\"\nsize = \"400MiB\"\nreclaim = \"delete\"";

/// Adds the storage and PostgreSQL, unless they are there, and waits until both are well.
pub fn settle(lab: &Lab) -> Result<()> {
    let voter = agent::voter(lab, SETTLE)?;
    if agent::status(lab, voter)?.storage.is_none() {
        progress::step("adding the storage", || {
            for node in NODES {
                lab.sh(
                    node,
                    &format!("echo '{TABLE}' >>/etc/two-node-ha.toml; sync"),
                    COMMAND,
                )?;
            }
            type_for_both(lab, voter, "two-node-ha apply --yes")
        })?;
    }
    progress::step("waiting for PostgreSQL on its claim", || {
        if !is_installed(lab, voter)? {
            images::supply_postgresql(lab, voter)?;
            let api = Api::of(lab, voter)?;
            NODES.iter().try_for_each(|node| {
                lab.sh(*node, "mkdir -p /host/pods; chmod 1777 /host/pods", COMMAND)
                    .map(drop)
            })?;
            add_local_class(lab, voter, api)?;
            lab.write(voter, "/run/shop.yaml", include_bytes!("shop.yaml"))?;
            let apply = format!(
                "/snap/bin/{} kubectl apply --validate=false -f /run/shop.yaml",
                lab.datastore().snap()
            );
            until("the StatefulSet", || lab.sh(voter, &apply, SETTLE))?;
            wait_for_size(api, CLAIM, "128Mi")?;
            wait_for_scheduling(api, CLAIM)?;
            until("the table", || {
                query(lab, voter, "create table if not exists sales (id text)")
            })?;
        }
        until("the storage and PostgreSQL", || check(lab, voter))
    })?;
    progress::step("waiting for PostgreSQL's image on the spare", || {
        until("the image", || {
            images::find(lab, voter.peer(), images::POSTGRESQL)?.context("the spare lacks it")
        })
        .map(drop)
    })
}

/// Adds a default class like the snap's, which is even the newer one, and waits until ours outranks it. The last release has
/// no snapshots, and needs a person for that.
fn add_local_class(lab: &Lab, voter: Node, api: Api) -> Result<()> {
    const CLASSES: &str = "/apis/storage.k8s.io/v1/storageclasses";
    let (marked, ours) = (
        json!({"storageclass.kubernetes.io/is-default-class": "true"}),
        format!("{CLASSES}/two-node-ha"),
    );
    if lab
        .sh(voter, "two-node-ha help snapshots", COMMAND)
        .is_err()
    {
        return until("our class", || {
            api.send(
                "PATCH",
                &ours,
                &json!({"metadata": {"annotations": marked}}),
            )
        })
        .map(drop);
    }
    let class = json!({
        "metadata": {"name": "csi-rawfile-default", "annotations": marked},
        "provisioner": "rawfile.csi.openebs.io", "volumeBindingMode": "WaitForFirstConsumer",
    });
    let theirs = until("the snap's class", || {
        api.get(&format!("{CLASSES}/csi-rawfile-default"))
            .or_else(|_| api.send("POST", CLASSES, &class))
    })?;
    until("our class to be the newer one", || {
        lab.sh(voter, "two-node-ha claims list", COMMAND)?;
        let own = api.get(&ours)?;
        ensure!(
            own["metadata"]["creationTimestamp"].as_str()
                > theirs["metadata"]["creationTimestamp"].as_str(),
            "{own}"
        );
        Ok(())
    })
}

/// Has PostgreSQL start again, from the image of that name, and waits until it answers.
pub fn restart_with(lab: &Lab, voter: Node, image: &str, policy: &str) -> Result<()> {
    let (api, mark) = (Api::of(lab, voter)?, epoch(SystemTime::now()).to_string());
    let template = json!({"metadata": {"annotations": {"lab/restarted": mark}}, "spec": {
        "imagePullSecrets": [{"name": "registry"}],
        "containers": [{"name": "postgresql", "image": image, "imagePullPolicy": policy}],
    }});
    until("the change", || {
        api.send(
            "PATCH",
            &format!("{STATEFUL_SETS}/shop"),
            &json!({"spec": {"template": template}}),
        )
    })?;
    until(&format!("PostgreSQL from {image}"), || {
        let pod = api.get(&format!("{PODS}/shop-0"))?;
        ensure!(
            pod["metadata"]["annotations"]["lab/restarted"] == mark && is_ready(&pod),
            "{}",
            pod["status"]
        );
        query(lab, voter, "select id from sales limit 1").map(drop)
    })
}

fn is_installed(lab: &Lab, voter: Node) -> Result<bool> {
    let api = Api::of(lab, voter)?;
    let sets = until("the StatefulSets", || api.get(STATEFUL_SETS))?;
    Ok(each(&sets["items"]).any(|set| set["metadata"]["name"] == "shop"))
}

/// Types a command that logs in to the other node.
pub fn type_for_both(lab: &Lab, node: Node, command: &str) -> Result<()> {
    form::log_in(lab, node)?;
    eprint!("{}", lab.sh(node, command, SETTLE)?);
    form::log_out(lab)
}

/// Fails unless PostgreSQL answers on the voter, and the spare could take the storage over.
pub fn check(lab: &Lab, voter: Node) -> Result<()> {
    query(lab, voter, "select id from sales limit 1").context("PostgreSQL")?;
    check_replica(lab, voter)
}

pub fn wait_for_replica(lab: &Lab, voter: Node) -> Result<()> {
    until("the storage's replica", || check_replica(lab, voter))
}

fn check_replica(lab: &Lab, voter: Node) -> Result<()> {
    let status = agent::status(lab, voter.peer())?;
    let own = status
        .storage
        .as_ref()
        .context("the spare has no storage")?;
    ensure!(
        own.drbd.equal && !own.unconfirmed && !own.excluded && own.trust.doubt.is_none(),
        "the spare's storage: {own:?}"
    );
    let rules = lab.run(voter, &["cibadmin", "-Q", "-o", "constraints"], COMMAND)?;
    ensure!(
        ![
            "by-handler",
            "two-node-ha-storage",
            "two-node-ha-split-brain"
        ]
        .iter()
        .any(|id| rules.contains(id)),
        "a constraint is left: {rules}"
    );
    Ok(())
}

pub fn query(lab: &Lab, node: Node, sql: &str) -> Result<Vec<String>> {
    Store::SHOP.query(lab, node, sql)
}

pub fn claim(name: &str, size: &str) -> Value {
    json!({"metadata": {"name": name}, "spec": {
        "storageClassName": "two-node-ha", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}},
    }})
}

/// Waits until a claim has that size, and returns the name of its volume.
pub fn wait_for_size(api: Api, name: &str, size: &str) -> Result<String> {
    until(&format!("the claim {name}"), || {
        let claim = api.get(&format!("{CLAIMS}/{name}"))?;
        ensure!(
            claim["status"]["capacity"]["storage"] == size,
            "{}",
            claim["status"]
        );
        Ok(claim["spec"]["volumeName"]
            .as_str()
            .context("no volume")?
            .to_owned())
    })
}
