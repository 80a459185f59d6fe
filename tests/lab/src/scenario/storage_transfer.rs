//! The transfer of an image is interrupted.

use super::cannot_take_over::wait_for_status;
use super::storage_images::restore_usual_image;
use super::{COMMAND, SETTLE, Scenario, Stage, copies_are_trusted, switch_on};
use crate::application::api::{Api, each, until};
use crate::application::images::{self, CTR, POSTGRESQL};
use crate::application::{self, shop};
use crate::client::Lab;
use crate::cluster::Node;
use anyhow::{Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "storage-transfer",
    proves: "a full disk and a power cut during the transfer of an image leave nothing behind, `move` refuses meanwhile, and after a restart of the agent the transfer goes on",
    run,
};

const NAME: &str = "localhost/large:1";
const RECORD: &str = "/var/lib/two-node-ha/image-transfer.json";
const BLOBS: &str = "/var/lib/containerd/io.containerd.content.v1.content/blobs/sha256";
/// The kubelet's threshold, as the snaps set it.
const KUBELET: &str = "/var/snap/k8s/common/args/kubelet";
const THRESHOLD: &str =
    "--eviction-hard=memory.available<20Mi,nodefs.available<1Gi,imagefs.available<1Gi";

/// All that an image can leave on a node: names, leases, blobs, parts of blobs, unpacked layers, and the record.
fn list_traces(lab: &Lab, node: Node) -> Result<String> {
    let script = format!(
        "{CTR} images list --quiet
        {CTR} leases list | grep expire || true
        ls {BLOBS}
        find {BLOBS}/../../ingest -mindepth 1 -printf 'ingest %P, %s bytes\\n'
        {CTR} snapshots list | awk '$NF == \"Committed\" || /extract/ {{ print $1 }}'
        ls {RECORD} 2>/dev/null || true"
    );
    lab.sh(node, &script, COMMAND)
}

fn wait_for_traces(lab: &Lab, node: Node, before: &str) -> Result<()> {
    until("nothing to be left of the transfer", || {
        let now = list_traces(lab, node)?;
        let new = Vec::from_iter(now.lines().filter(|line| !before.contains(line)));
        ensure!(new.is_empty(), "{new:?}");
        Ok(())
    })
}

/// Runs a script as soon as a large layer has arrived.
fn interrupt(lab: &Lab, node: Node, script: &str) -> Result<()> {
    let wait = format!(
        "until [ -e {RECORD} ] && find {BLOBS} -newer {RECORD} -size +5M | grep -q .; do sleep 0.2; done"
    );
    lab.sh(
        node,
        &format!("{wait}\ngrep '\"complete\": false' {RECORD}\n{script}"),
        SETTLE,
    )
    .map(drop)
}

fn run(stage: &mut Stage) -> Result<()> {
    let (lab, voter) = (&stage.lab, copies_are_trusted(&stage.lab)?);
    let spare = voter.peer();
    images::wait_for_copy(lab, voter, POSTGRESQL)?;
    lab.sh(
        spare,
        &format!("echo '{THRESHOLD}' >>{KUBELET}; systemctl restart snap.k8s.kubelet"),
        SETTLE,
    )?;
    images::side_load(lab, voter, NAME, (4, 40))?;
    let before = list_traces(lab, spare)?;
    lab.sh(
        voter,
        "tc qdisc add dev vec0 root netem rate 80mbit",
        COMMAND,
    )?;

    // It leaves 100 MiB above the threshold, which the remaining layers would exceed.
    let fill = "fallocate --length $(($(df --output=avail -B1 / | tail -n 1) - 1124 * 1024 * 1024)) /filler";
    std::thread::scope(|scope| {
        let filled = scope.spawn(|| interrupt(lab, spare, fill));
        shop::restart_with(lab, voter, NAME, "Never")?;
        filled
            .join()
            .unwrap_or_else(|_| anyhow::bail!("the filling panicked"))
    })?;
    wait_for_traces(lab, spare, &before)?;
    eprint!("{}", wait_for_status(lab, voter, 4, "WITHOUT A REGISTRY")?);
    let refused = lab.try_run(voter, &["two-node-ha", "move", spare.name()], SETTLE)?;
    eprint!("{}{}", refused.out, refused.err);
    ensure!(
        refused.code != 0
            && refused.err.contains("nothing was moved")
            && refused.err.contains("evict"),
        "{}",
        refused.err
    );
    shop::check(lab, voter)?;
    let events = Api::of(lab, voter)?.get("/api/v1/events")?;
    ensure!(
        !each(&events["items"])
            .any(|one| one["reason"] == "NodeHasDiskPressure"
                && one["source"]["host"] == spare.name()),
        "{spare} had disk pressure"
    );

    lab.sh(spare, "rm /filler", COMMAND)?;
    interrupt(lab, spare, "")?;
    lab.cut(spare)?;
    shop::restart_with(lab, voter, POSTGRESQL, "Never")?;
    lab.sh(voter, "tc qdisc del dev vec0 root", COMMAND)?;
    switch_on(lab, spare)?;
    application::settle(lab)?;
    wait_for_traces(lab, spare, &before)?;

    lab.sh(
        voter,
        "tc qdisc add dev vec0 root netem rate 80mbit",
        COMMAND,
    )?;
    std::thread::scope(|scope| {
        let restarted = scope.spawn(|| interrupt(lab, spare, "systemctl restart two-node-ha-k8s"));
        shop::restart_with(lab, voter, NAME, "Never")?;
        restarted
            .join()
            .unwrap_or_else(|_| anyhow::bail!("the restart panicked"))
    })?;
    images::wait_for_copy(lab, voter, NAME)?;
    lab.sh(voter, "tc qdisc del dev vec0 root", COMMAND)?;
    let copied = lab.sh(
        spare,
        &format!(
            "journalctl -b -o cat -u two-node-ha-k8s | grep -o 'copied .* of the image {NAME}'"
        ),
        COMMAND,
    )?;
    eprint!("measured: after the restart, the agent {copied}");
    let mebibytes: f64 = copied.split(' ').nth(1).unwrap_or_default().parse()?;
    ensure!(mebibytes < 160.0, "it has begun anew");
    until("the end of the transfer", || {
        lab.sh(spare, &format!("! test -e {RECORD}"), COMMAND)
    })?;
    restore_usual_image(lab, voter)?;
    for node in [voter, spare] {
        images::remove(lab, node, NAME)?;
    }
    wait_for_traces(lab, spare, &before)?;
    lab.sh(
        spare,
        &format!("sed -i /eviction-hard/d {KUBELET}; systemctl restart snap.k8s.kubelet"),
        SETTLE,
    )
    .map(drop)
}
