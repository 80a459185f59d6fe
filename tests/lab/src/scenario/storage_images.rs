//! The voter's plug is pulled, and the spare has only the images that two-node-ha has brought to it.

use super::cannot_take_over::wait_for_status;
use super::{COMMAND, SETTLE, Scenario, Stage, copies_are_trusted, switch_on};
use crate::application::api::{Api, PODS, each, until};
use crate::application::images::{self, CTR, POSTGRESQL, VARIANT};
use crate::application::{self, Clerk, shop};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::journal::epoch;
use crate::witness;
use anyhow::{Result, ensure};
use serde_json::json;

pub const REGISTRY: Scenario = Scenario {
    name: "storage-registry",
    proves: "PostgreSQL from a registry with a password is back after the voter's plug, while that registry is off; `doctor` names `imagePullPolicy: Always`",
    run: pull_and_cut,
};

pub const SIDE_LOADED: Scenario = Scenario {
    name: "storage-sideload",
    proves: "an image that was imported on the voter alone is there for a plug, and `move` waits for one that the spare has just lost",
    run: side_load_and_cut,
};

pub const RETAGGED: Scenario = Scenario {
    name: "storage-retagged",
    proves: "the spare follows a pod to another tag, and a tag to another image, and unpins the image that is no longer needed",
    run: retag_and_cut,
};

pub const COLLECTED: Scenario = Scenario {
    name: "storage-image-gc",
    proves: "the spare's kubelet deletes an unused image, and not that of PostgreSQL",
    run: collect_and_cut,
};

pub const CROWDED: Scenario = Scenario {
    name: "storage-crowded",
    proves: "no copy is made within the kubelet's garbage collection, that for a pod without a claim gives way to a growing file, and PostgreSQL is back after the plug",
    run: crowd_and_cut,
};

pub const NEWER: Scenario = Scenario {
    name: "storage-own-tag",
    proves: "a build that is imported on the spare under a tag in use stays, `status` says so, and after `move` both nodes have it",
    run: import_and_move,
};

const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";

/// Pulls the voter's plug as soon as `status` allows it. Returns the new voter, once the pair is whole again.
fn cut(lab: &Lab, voter: Node, image: &str) -> Result<Node> {
    images::wait_for_copy(lab, voter, image)?;
    copies_are_trusted(lab)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    let (clerk, spare) = (Clerk::start(lab)?, voter.peer());
    let cut = lab.cut(voter)?;
    let row = clerk.wait_for_row(spare, cut)?;
    eprintln!(
        "measured: {spare} took a row {:.0} s after the plug",
        epoch(row) - epoch(cut)
    );
    switch_on(lab, voter)?;
    application::settle(lab)?;
    clerk.finish(lab)?;
    Ok(spare)
}

pub(super) fn restore_usual_image(lab: &Lab, voter: Node) -> Result<()> {
    images::supply_postgresql(lab, voter)?;
    shop::restart_with(lab, voter, POSTGRESQL, "Never")
}

/// Starts Debian's registry on the third machine, with one image, and returns the image's name.
fn start_registry(stage: &Stage, voter: Node) -> Result<String> {
    let (lab, host) = (&stage.lab, format!("{}:5000", Node::Witness.address()));
    let name = format!("{host}/shop/postgresql:17");
    witness::install_packages(lab, &stage.plan, Node::Witness, &["docker-registry"])?;
    images::make_variant(lab, Node::Witness, &name, (0, 0))?;
    let push = format!(
        r#"perl -e 'print "shop:", crypt("lab", q($2y$05$abcdefghijklmnopqrstuu)), "\n"' >/etc/docker/registry/htpasswd
        systemctl restart docker-registry
        systemctl start snap.k8s.containerd
        ctr images import --all-platforms --no-unpack {VARIANT}
        ctr images push --plain-http --user shop:lab {name} >/dev/null
        systemctl stop snap.k8s.containerd"#
    );
    lab.sh(Node::Witness, &push, SETTLE)?;
    let trust = format!(
        "mkdir -p /etc/containerd/hosts.d/{host}; echo '[host.\"http://{host}\"]' >/etc/containerd/hosts.d/{host}/hosts.toml"
    );
    for node in NODES {
        lab.sh(node, &trust, COMMAND)?;
        let anonymous = lab.sh(
            node,
            &format!("! ctr images pull --plain-http {name} 2>&1"),
            COMMAND,
        )?;
        ensure!(anonymous.contains("authoriz"), "{anonymous}");
    }
    let login = json!({"auths": {host: {"username": "shop", "password": "lab"}}}).to_string();
    let secret = json!({"metadata": {"name": "registry"}, "type": "kubernetes.io/dockerconfigjson", "stringData": {".dockerconfigjson": login}});
    Api::of(lab, voter)?.send("POST", "/api/v1/namespaces/default/secrets", &secret)?;
    Ok(name)
}

fn pull_and_cut(stage: &mut Stage) -> Result<()> {
    let (lab, voter) = (&stage.lab, copies_are_trusted(&stage.lab)?);
    let name = start_registry(stage, voter)?;
    let ask_doctor = || lab.sh(voter, "two-node-ha doctor | tr -s ' \n' ' '", SETTLE);
    shop::restart_with(lab, voter, &name, "Always")?;
    lab.sh(
        Node::Witness,
        "systemctl disable --now docker-registry",
        COMMAND,
    )?;
    let said = ask_doctor()?;
    ensure!(
        said.contains("the pod default/shop-0 would not start") && said.contains("IfNotPresent"),
        "{said}"
    );
    shop::restart_with(lab, voter, &name, "IfNotPresent")?;
    let said = ask_doctor()?;
    ensure!(
        said.contains("no pull policy, webhook or host port hinders"),
        "{said}"
    );
    restore_usual_image(lab, cut(lab, voter, &name)?)
}

fn side_load_and_cut(stage: &mut Stage) -> Result<()> {
    const NAME: &str = "docker.io/library/side-loaded:1";
    let (lab, voter) = (&stage.lab, copies_are_trusted(&stage.lab)?);
    images::side_load(lab, voter, NAME, (0, 0))?;
    shop::restart_with(lab, voter, "side-loaded:1", "Never")?;
    let (voter, spare) = (cut(lab, voter, NAME)?, voter);
    wait_for_status(lab, voter, 0, "can take over")?;
    images::remove(lab, spare, NAME)?;
    eprint!(
        "{}",
        lab.run(voter, &["two-node-ha", "move", spare.name()], SETTLE)?
    );
    until("PostgreSQL", || shop::check(lab, spare))?;
    restore_usual_image(lab, spare)
}

fn retag_and_cut(stage: &mut Stage) -> Result<()> {
    const NAME: &str = "localhost/postgresql:2";
    let (lab, voter) = (&stage.lab, copies_are_trusted(&stage.lab)?);
    images::wait_for_copy(lab, voter, POSTGRESQL)?;
    for _ in 0..2 {
        images::side_load(lab, voter, NAME, (0, 0))?;
        shop::restart_with(lab, voter, NAME, "Never")?;
        images::wait_for_copy(lab, voter, NAME)?;
    }
    let voter = cut(lab, voter, NAME)?;
    for node in NODES {
        until("the old tag to be unpinned", || {
            let old = images::find(lab, node, POSTGRESQL)?;
            ensure!(matches!(old, Some((_, false))), "{node} has {old:?}");
            Ok(())
        })?;
    }
    restore_usual_image(lab, voter)
}

fn collect_and_cut(stage: &mut Stage) -> Result<()> {
    const UNUSED: &str = "localhost/unused:1";
    let (lab, voter) = (&stage.lab, copies_are_trusted(&stage.lab)?);
    let spare = voter.peer();
    images::wait_for_copy(lab, voter, POSTGRESQL)?;
    images::side_load(lab, spare, UNUSED, (0, 0))?;
    // The agent would bring a deleted image back.
    let eager = "systemctl stop two-node-ha-k8s
        cd /usr/lib/two-node-ha-lab
        cp kubelet.yaml kubelet.usual
        sed -i 's/^imageGCHigh.*/imageGCHighThresholdPercent: 1\\nimageGCLowThresholdPercent: 0\\nimageMinimumGCAge: 1ms/' kubelet.yaml
        systemctl restart snap.k8s.kubelet";
    lab.sh(spare, eager, SETTLE)?;
    // The collection at the kubelet's start finds all images too young. The next one comes after five minutes.
    let ended = "until journalctl -u snap.k8s.kubelet -b | grep 'Image garbage collection failed multiple times'; do sleep 5; done";
    lab.sh(spare, ended, 3 * SETTLE)?;
    let left = lab.sh(spare, &format!("{CTR} images list --quiet"), COMMAND)?;
    ensure!(
        left.contains(POSTGRESQL) && !left.contains(UNUSED),
        "the spare has {left}"
    );
    let usual = "cd /usr/lib/two-node-ha-lab; mv kubelet.usual kubelet.yaml; systemctl restart snap.k8s.kubelet two-node-ha-k8s";
    lab.sh(spare, usual, SETTLE)?;
    cut(lab, voter, POSTGRESQL).map(drop)
}

/// Restarts the kubelet with these arguments in place of those of the last call. The shell expands them.
fn set_thresholds(lab: &Lab, node: Node, arguments: &[&str]) -> Result<()> {
    let mut script =
        "cd /var/snap/k8s/common/args; sed -i '/image-gc-/d; /eviction-hard/d' kubelet".to_owned();
    for argument in arguments {
        script = format!("{script}\necho \"{argument}\" >>kubelet");
    }
    script.push_str("\nsystemctl restart snap.k8s.kubelet");
    lab.sh(node, &script, SETTLE).map(drop)
}

fn wait_for_warning(lab: &Lab, node: Node, words: &str) -> Result<()> {
    until(&format!("status on {node} to say {words:?}"), || {
        let said = lab.sh(
            node,
            "{ two-node-ha status || true; } | tr -s ' \n' ' '",
            SETTLE,
        )?;
        ensure!(said.contains(words), "{said}");
        Ok(())
    })
}

/// Starts the Deployment `big` on the voter. It has no claim, and nothing ties it to that node.
fn start_without_claim(lab: &Lab, voter: Node, image: &str) -> Result<()> {
    let (api, labels) = (Api::of(lab, voter)?, json!({"app": "big"}));
    let deployment = json!({"metadata": {"name": "big"}, "spec": {
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": {
            "hostNetwork": true,
            "dnsPolicy": "Default",
            "automountServiceAccountToken": false,
            "terminationGracePeriodSeconds": 1,
            "containers": [{"name": "big", "image": image, "imagePullPolicy": "Never", "command": ["/bin/sleep", "86400"]}],
        }},
    }});
    api.change_node(voter.peer(), |_| json!({"unschedulable": true}))?;
    api.send("POST", DEPLOYMENTS, &deployment)?;
    until("the pod without a claim", || {
        let pods = api.pods()?;
        ensure!(
            pods.iter().any(|pod| pod.app == "big" && pod.ready),
            "{pods:?}"
        );
        Ok(())
    })?;
    api.change_node(voter.peer(), |_| json!({"unschedulable": false}))
}

fn wait_for_pressure(api: Api, node: Node, is_wanted: bool) -> Result<()> {
    until(
        &format!("the disk pressure of {node} to be {is_wanted}"),
        || {
            let taints = &api.node(node)?["spec"]["taints"];
            let has = each(taints).any(|taint| taint["key"] == "node.kubernetes.io/disk-pressure");
            ensure!(has == is_wanted, "its taints are {taints}");
            Ok(())
        },
    )
}

fn crowd_and_cut(stage: &mut Stage) -> Result<()> {
    const BIG: &str = "localhost/big:1";
    const NO_ROOM: &str = "before the kubelet would delete images";
    let (lab, voter) = (&stage.lab, copies_are_trusted(&stage.lab)?);
    let (spare, api) = (voter.peer(), Api::of(lab, voter)?);
    images::wait_for_copy(lab, voter, POSTGRESQL)?;
    let collect = ["--image-gc-high-threshold=1", "--image-gc-low-threshold=0"];
    set_thresholds(lab, spare, &collect)?;
    until("the kubelet's new settings", || {
        let told = api.get(&format!("/api/v1/nodes/{spare}/proxy/configz"))?;
        ensure!(
            told["kubeletconfig"]["imageGCHighThresholdPercent"] == 1,
            "{told}"
        );
        Ok(())
    })?;
    images::side_load(lab, voter, BIG, (3, 40))?;
    start_without_claim(lab, voter, BIG)?;
    wait_for_warning(lab, spare, NO_ROOM)?;
    set_thresholds(lab, spare, &[])?;
    images::wait_for_copy(lab, voter, BIG)?;

    // The file goes 60 MiB beyond the threshold, and the copy takes more than 240.
    let evict = "--eviction-hard=memory.available<20Mi,nodefs.available<$(($(df -m --output=avail / | tail -n 1) - 60))Mi";
    set_thresholds(lab, spare, &[evict])?;
    until("the copy to be unpinned", || {
        let copy = images::find(lab, spare, BIG)?;
        ensure!(!matches!(copy, Some((_, true))), "it is pinned");
        Ok(())
    })?;
    lab.sh(spare, "fallocate --length 120M /filler", COMMAND)?;
    wait_for_pressure(api, spare, true)?;
    until("the kubelet to delete the copy", || {
        ensure!(images::find(lab, spare, BIG)?.is_none(), "it is there");
        Ok(())
    })?;
    // The kubelet keeps its taint for five more minutes.
    wait_for_pressure(api, spare, false)?;
    wait_for_warning(lab, spare, NO_ROOM)?;

    // The lab knows the application's pods, and expects no other.
    api.delete(&format!("{DEPLOYMENTS}/big"))?;
    api.delete(&format!("{PODS}?fieldSelector=status.phase%3DFailed"))?;
    cut(lab, voter, POSTGRESQL)?;
    lab.sh(spare, "rm /filler", COMMAND)?;
    set_thresholds(lab, spare, &[])?;
    images::remove(lab, voter, BIG)
}

fn import_and_move(stage: &mut Stage) -> Result<()> {
    const NAME: &str = "localhost/rebuilt:1";
    let (lab, voter) = (&stage.lab, copies_are_trusted(&stage.lab)?);
    let spare = voter.peer();
    let read_digest =
        |node| images::find(lab, node, NAME).map(|found| found.map(|(digest, _)| digest));
    images::side_load(lab, voter, NAME, (0, 0))?;
    shop::restart_with(lab, voter, NAME, "Never")?;
    images::wait_for_copy(lab, voter, NAME)?;
    let old = read_digest(voter)?;
    images::side_load(lab, spare, NAME, (0, 0))?;
    wait_for_warning(lab, spare, "keeps an image of its own")?;
    let new = read_digest(spare)?;
    ensure!(new != old, "the import on {spare} was undone");
    let said = lab.run(voter, &["two-node-ha", "move", spare.name()], SETTLE)?;
    eprint!("{said}");
    until("PostgreSQL", || shop::check(lab, spare))?;
    images::wait_for_copy(lab, spare, NAME)?;
    ensure!(read_digest(voter)? == new, "the old build has won");
    restore_usual_image(lab, spare)
}
