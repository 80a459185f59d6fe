//! Others enable and start the snap's services.

use super::{COMMAND, SETTLE, Scenario, Stage, service};
use crate::agent;
use crate::client::Lab;
use crate::cluster::Node;
use crate::etcd;
use crate::snap::Datastore;
use crate::up;
use anyhow::{Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "services-gated",
    proves: "snap services that were disabled and enabled again do not start before the role is settled",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let node = voter.peer();
    let datastore = lab.datastore();
    let unit = datastore.unit();
    // As k8sd does with its services, and as an administrator undoes it.
    lab.sh(
        node,
        &format!(
            "systemctl disable {unit} snap.k8s.k8sd.service 2>&1
        systemctl enable {unit} snap.k8s.k8sd.service 2>&1"
        ),
        COMMAND,
    )?;
    // Without the agent the role of the node cannot settle.
    lab.sh(
        node,
        "systemctl mask two-node-ha-k8s.service 2>&1; systemctl poweroff --no-block 2>&1",
        COMMAND,
    )?;
    lab.wait_off(node, SETTLE)?;
    up::boot(lab, &[node])?;
    lab.sh(
        node,
        &format!("snap start --enable k8s.{datastore} 2>&1 || true; snap start k8s 2>&1 || true"),
        COMMAND,
    )?;
    let running = lab.sh(
        node,
        "test ! -e /run/two-node-ha/k8s.allowed || echo the token is there
        systemctl list-units --plain --no-legend --state=active,activating 'snap.k8s.*.service'",
        COMMAND,
    )? + &service::running_databases(lab, node)?;
    ensure!(
        running.trim().is_empty(),
        "before the role of {node} was settled:\n{running}"
    );
    let skipped = lab.sh(
        node,
        &format!("systemctl show -P ConditionResult {unit}"),
        COMMAND,
    )?;
    ensure!(
        skipped.trim() == "no",
        "{datastore} was not skipped by its condition, but {skipped}"
    );
    // And once the role can settle, the services start.
    lab.sh(
        node,
        "systemctl unmask two-node-ha-k8s.service 2>&1; systemctl start two-node-ha-k8s.service",
        COMMAND,
    )?;
    agent::spare(lab, node, SETTLE)?;
    if datastore == Datastore::Etcd {
        founds_no_etcd(lab, node)?;
    }
    ensure!(
        agent::voter(lab, COMMAND)? == voter,
        "the voter moved meanwhile"
    );
    stage.check_writes()
}

/// With the founder's arguments etcd founds an empty cluster in any empty directory. On a spare it must not, whoever
/// starts it.
fn founds_no_etcd(lab: &Lab, spare: Node) -> Result<()> {
    // k8sd does not come up if this fails.
    for start in ["snap start --enable k8s.etcd", "snap start k8s"] {
        crate::snapd::change(lab, spare, start)?;
    }
    let state = lab.run(
        spare,
        &[
            "systemctl",
            "show",
            "-P",
            "ActiveState",
            Datastore::Etcd.unit(),
        ],
        COMMAND,
    )?;
    ensure!(state.trim() == "inactive", "etcd on the spare is {state}");
    // On another port, so that it is not the forwarder that stops it.
    let founder = format!(
        "timeout 30 snap run k8s.etcd --initial-cluster-state=new --initial-cluster={spare}={} \
         --listen-client-urls=https://127.0.0.1:12379",
        etcd::peer_url(spare)
    );
    let by_hand = lab.try_run(spare, &["sh", "-c", &founder], COMMAND)?;
    ensure!(
        by_hand.code == 1 && by_hand.err.contains("not a directory"),
        "etcd, run by hand on the spare, was not stopped by its directory: {by_hand:?}"
    );
    lab.run(
        spare,
        &["test", "-f", Datastore::Etcd.state_directory()],
        COMMAND,
    )
    .map(drop)
}
