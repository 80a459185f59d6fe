//! A site gets its third server, by the commands of the guide.

use super::administrator::{interrupt, kubectl, wait_for_condition};
use super::{COMMAND, SETTLE, Scenario, Stage, copies_are_trusted};
use crate::application::api::{Api, PODS, each, until};
use crate::application::{Clerk, shop};
use crate::client::Lab;
use crate::cluster::{MACHINES, NODES, Node};
use crate::demo::writer::{Writer, missing};
use crate::progress::seconds;
use crate::{ending, etcd, progress, tutorial, up, witness};
use anyhow::{Context as _, Result, ensure};
use serde_json::json;
use std::fs;
use std::time::{Duration, SystemTime};

pub const SCENARIO: Scenario = Scenario {
    name: "storage-three",
    proves: "the guide leads from the pair to three members of etcd and PostgreSQL on another class, which outlast a pulled plug with every write and row",
    run,
};

const GUIDE: &str = include_str!("../../../../docs/guides/three-nodes.md");
const THIRD: Node = Node::Witness;
const EXPORT: &str = "two-node-ha claims export default/data-shop-0 --class san";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let supervisor = lab.status()?.supervisor;
    let mut acks = std::mem::take(&mut stage.acks);
    let mut measure = |what: &str, work: &mut dyn FnMut() -> Result<()>| -> Result<Duration> {
        let writer = Writer::start(supervisor, what);
        writer.wait_count(20, SETTLE)?;
        work()?;
        writer.wait_after(SystemTime::now(), SETTLE)?;
        let gap = writer.find_longest_gap();
        acks.extend(writer.stop());
        Ok(gap)
    };
    let mut moves = Vec::new();
    while moves.is_empty() || copies_are_trusted(lab)? != Node::One {
        let to = copies_are_trusted(lab)?.peer();
        let line = format!("two-node-ha move {to}");
        moves.push(measure(&format!("move-to-{to}"), &mut || {
            lab.sh(to, &line, SETTLE).map(drop)
        })?);
    }
    progress::step("adding the class", || add_class(lab, &stage.plan))?;
    let clerk = Clerk::start(lab)?;
    measure("export", &mut || export(lab, &clerk))?;
    progress::step("booting the third server", || {
        witness::give_new_disk(lab, &stage.plan)?;
        up::boot(lab, &[THIRD])
    })?;
    let growth = measure("growth", &mut || {
        follow(lab, 2, &[])?;
        follow(lab, 3, &[])?;
        etcd::wait_for_members(lab, &MACHINES)
    })?;
    let shortest = moves.iter().min().context("no move")?;
    eprintln!(
        "measured: to three nodes: no write for {}, {:.2} times a move of {}; no row for {}",
        seconds(growth),
        growth.div_duration_f64(*shortest),
        seconds(*shortest),
        seconds(clerk.find_longest_gap())
    );
    let classes =
        Api::of(lab, Node::One)?.get("/apis/storage.k8s.io/v1/storageclasses/two-node-ha")?;
    let default =
        &classes["metadata"]["annotations"]["storageclass.kubernetes.io/is-default-class"];
    ensure!(default == "false", "new claims would wait for {classes}");
    let dead = find_postgresql(lab)?;
    measure("plug", &mut || pull_plug(lab, dead, &clerk))?;
    clerk.finish_on(lab, dead.peer())?;
    for node in [dead.peer(), THIRD] {
        let lost = missing(supervisor, node, &acks)?;
        ensure!(lost.is_empty(), "{node} has lost {lost:?}");
    }
    eprintln!("none of {} acknowledged writes is lost", acks.len());
    // No other scenario can use this lab.
    ending::end(lab.places())
}

/// A class with one volume, which both nodes reach: an image on the host, for the stand-in of the rawfile driver. The voter
/// gets a network for the export's pod.
fn add_class(lab: &Lab, plan: &up::Plan) -> Result<()> {
    let [image, second] = NODES.map(|node| lab.places().host_dir(node.name()).join("san.img"));
    fs::File::create(&image)?.set_len(256 << 20)?;
    fs::hard_link(&image, second)?;
    lab.sh(
        Node::One,
        "mkfs.ext4 -q -b 4096 /host/san.img; sync",
        SETTLE,
    )?;
    for node in NODES {
        let link = "mkdir -p /var/snap/k8s/common/rawfile-storage/san; cd $_; ln -s /host/san.img disk.img";
        lab.run(node, &["bash", "-ec", link], COMMAND)?;
    }
    let driver = "rawfile.csi.openebs.io";
    let objects = json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "metadata": {"name": driver}, "spec": {"attachRequired": false}},
        {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": "san"},
            "provisioner": "kubernetes.io/no-provisioner", "volumeBindingMode": "WaitForFirstConsumer"},
        {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "san"}, "spec": {
            "csi": {"driver": driver, "volumeHandle": "san"}, "storageClassName": "san",
            "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "256Mi"}, "persistentVolumeReclaimPolicy": "Delete"}},
    ]});
    kubectl(
        lab,
        Node::One,
        "apply --validate=false",
        &objects.to_string(),
    )?;
    if lab.snap().network {
        return Ok(());
    }
    witness::install_packages(lab, plan, Node::One, &["containernetworking-plugins"])?;
    let network = json!({"cniVersion": "1.0.0", "name": "pods", "plugins": [
        {"type": "ptp", "ipam": {"type": "host-local", "subnet": "10.1.1.0/24", "dataDir": "/run/cni"}}]});
    let script = format!(
        "modprobe veth; mkdir -p /opt/cni; ln -s /usr/lib/cni /opt/cni/bin; echo '{network}' >/etc/cni/net.d/lab.conflist"
    );
    lab.sh(Node::One, &script, COMMAND).map(drop)
}

fn export(lab: &Lab, clerk: &Clerk) -> Result<()> {
    interrupt(lab, Node::One, &format!("{EXPORT} --yes"), "comparing all")?;
    let advice = wait_for_condition(lab, Node::One, "export-unfinished", "")?;
    ensure!(advice == EXPORT, "the status advises `{advice}`");
    follow(lab, 1, &[])?;
    clerk.wait_for_row(find_postgresql(lab)?, SystemTime::now())?;
    let api = Api::of(lab, Node::One)?;
    let name = shop::wait_for_size(api, "data-shop-0", "256Mi")?;
    let volumes = api.get("/api/v1/persistentvolumes")?;
    let on_san = Vec::from_iter(
        each(&volumes["items"]).filter(|one| one["spec"]["storageClassName"] == "san"),
    );
    ensure!(
        matches!(on_san[..], [one] if one["metadata"]["name"] == name && one["spec"]["persistentVolumeReclaimPolicy"] == "Delete"),
        "{on_san:?}"
    );
    lab.sh(Node::One, "ls /mnt/drbd1/claims/exported-*/data", COMMAND)
        .map(drop)
}

fn find_postgresql(lab: &Lab) -> Result<Node> {
    let pod = until("the pod", || {
        Api::of(lab, Node::One)?.get(&format!("{PODS}/shop-0"))
    })?;
    Node::parse(pod["spec"]["nodeName"].as_str().unwrap_or_default())
}

fn pull_plug(lab: &Lab, dead: Node, clerk: &Clerk) -> Result<()> {
    for node in NODES {
        lab.run(node, &["dpkg", "--purge", "two-node-ha"], SETTLE)?;
    }
    // It has neither PostgreSQL's image nor the volume.
    Api::of(lab, dead)?.change_node(THIRD, |_| json!({"unschedulable": true}))?;
    let cut = lab.cut(dead)?;
    let mut names = [("haone", dead.name())].to_vec();
    names.push(("# On hatwo", dead.peer().name()));
    until("the taint", || follow(lab, 4, &names))?;
    clerk.wait_for_row(dead.peer(), cut).map(drop)
}

/// Types the blocks of a step, with other words in place of some, and answers each question with yes.
fn follow(lab: &Lab, step: u32, words: &[(&str, &str)]) -> Result<()> {
    let (blocks, mut token) = (tutorial::read_blocks(GUIDE, step), String::new());
    ensure!(!blocks.is_empty(), "the guide has no step {step}");
    for block in blocks {
        let header = format!("# On {}", block.node);
        let other = words.iter().find(|(word, _)| *word == header);
        let node = other.map_or(Ok(block.node), |(_, name)| Node::parse(name))?;
        for line in block.script.lines() {
            let asks = line.contains("claims export") || line.ends_with("remove");
            let usual = [("sudo ", ""), ("hathree", THIRD.name()), ("TOKEN", &token)];
            let typed = (usual.iter().chain(words)).fold(line.to_owned(), |line, (word, other)| {
                line.replace(word, other)
            });
            let script = format!(
                r#"PATH=$PATH:/snap/bin; {typed}{} | while read -r line; do printf '%4d %s\n' $SECONDS "$line"; done"#,
                if asks { " --yes" } else { "" }
            );
            let said = progress::step(&format!("{node}# {line}"), || {
                lab.run(node, &["bash", "-o", "pipefail", "-c", &script], 2 * SETTLE)
            })?;
            match line.contains("get-join-token") {
                true => token = said.split_whitespace().last().context("no token")?.into(),
                false => eprint!("{said}"),
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_block_of_the_guide_is_typed() {
        let blocks = Vec::from_iter((1..=4).flat_map(|step| tutorial::read_blocks(GUIDE, step)));
        assert_eq!(blocks.len(), GUIDE.matches("```sh\n").count());
        assert!(blocks[0].script.contains(EXPORT));
    }
}
