//! Both nodes move to another network under writes, and back.

use super::administrator::{expect_api, interrupt, warns};
use super::cannot_take_over::wait_for_status;
use super::{COMMAND, Length, SETTLE, Scenario, Stage, return_as_spare, runbook};
use crate::client::Lab;
use crate::cluster::{LINKS, NODES, Node};
use crate::demo::writer::Writer;
use crate::{agent, application, both, form};
use anyhow::{Context as _, Result, ensure};
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "readdressed",
    proves: "one command, also if it is killed, moves both nodes to other addresses under writes, with their settings; there they take over, and its way back works",
    run,
};

const ENTRY: &str = "The nodes get other addresses";
const UNFINISHED: &str = "A change of addresses has not finished";
const NEW: &str = "10.79.0";
/// The priority of the routing rules that keep the nodes from using the old addresses.
const BAN: u32 = 100;
/// What makes the new addresses, and later the ban of the old ones, outlast a boot.
const AT_BOOT: &str = "/etc/systemd/system/lab-net.service.d/readdressed.conf";
/// The stand-in for this service ignores its arguments.
const SETTINGS: &str = "/var/snap/k8s/common/args/kube-proxy";
/// Where k8sd puts containerd for `containerd-base-dir: /srv`.
const BASE: &str = "/srv/k8s-containerd";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let command = command()?;
    wait_for_status(lab, voter, 0, "can take over")?;
    form::log_in(lab, voter)?;
    refusals(lab, voter, &command)?;
    both(|node| {
        set_containerd_up(lab, node)?;
        type_with_workloads(
            lab,
            node,
            "ctr -n k8s.io images tag localhost/lab:1 localhost/mine:1; k8s kubectl annotate node $(hostname) --overwrite owner=me",
        )?;
        lab.sh(
            node,
            &format!("echo --v={} >>{SETTINGS}", node.number()),
            COMMAND,
        )?;
        now_and_at_boot(
            lab,
            node,
            &format!("ip address add {NEW}.{}/24 dev vec0", node.number()),
        )
    })?;

    let writer = Writer::start(lab.status()?.supervisor, "readdressed");
    writer.wait_count(20, COMMAND)?;
    let fencings = lab.status()?.fencings.len();
    interrupt(lab, voter, &command, "[5/12]")?;
    warns(lab, voter, UNFINISHED, true)?;
    let said = runbook::typed(lab, voter, &command, 4 * SETTLE)?;
    eprint!("{said}");
    both(|node| expect_api(lab, node))?;
    writer.wait_after(SystemTime::now(), COMMAND)?;
    stage.acks.extend(writer.stop());
    ensure!(
        lab.status()?.fencings.len() == fencings,
        "a node was fenced"
    );
    let again = runbook::typed(lab, voter, &command, SETTLE)?;
    ensure!(
        again.contains("nothing to do"),
        "a second run said: {again}"
    );
    both(|node| without_the_old_addresses(lab, node))?;
    application::settle(lab)?;

    let (dead, survivor) = (voter.peer(), voter);
    let writer = Writer::faithful(lab.status()?.supervisor, "moved", survivor);
    writer.wait_count(20, COMMAND)?;
    writer.wait_after(lab.cut(dead)?, SETTLE)?;
    stage.acks.extend(writer.stop());
    return_as_spare::switch_on(lab, dead)?;
    agent::spare(lab, dead, SETTLE)?;
    stage.check_writes()?;

    let undo = format!(
        "ip rule del priority {BAN}; ip rule del priority {BAN}; rm {AT_BOOT}; systemctl daemon-reload"
    );
    both(|node| lab.sh(node, &undo, COMMAND))?;
    form::log_out(lab)?;
    wait_for_status(lab, dead, 0, "can take over")?;
    form::log_in(lab, dead)?;
    let back = said
        .lines()
        .find_map(|line| line.split_once("The way back: "));
    let back = format!("{} --yes", back.context("no way back was printed")?.1);
    let writer = Writer::start(lab.status()?.supervisor, "back");
    if stage.length == Length::Whole {
        // Back while Corosync is stopped on one node, and forward again from there.
        interrupt(lab, dead, &back, "[4/12]")?;
        eprint!("{}", runbook::typed(lab, dead, &command, 4 * SETTLE)?);
    }
    eprint!("{}", runbook::typed(lab, dead, &back, 4 * SETTLE)?);
    stage.acks.extend(writer.stop());
    form::log_out(lab)?;
    both(|node| {
        lab.sh(
            node,
            &format!("ip address del {NEW}.{}/24 dev vec0", node.number()),
            COMMAND,
        )
    })?;
    stage.check_writes()
}

/// containerd's directory for its configuration. The lab's kubelet knows only the usual socket.
fn find_containerd_directory(lab: &Lab, node: Node) -> String {
    let has_base = node == Node::Two && !lab.snap().workloads;
    format!("{}/etc/containerd", if has_base { BASE } else { "" })
}

/// Gives the node large files where the snap deletes, a registry mirror and a changed `config.toml`, and hatwo what a join with `containerd-base-dir` leaves.
fn set_containerd_up(lab: &Lab, node: Node) -> Result<()> {
    let directory = find_containerd_directory(lab, node);
    let script = format!(
        "if ! test -e {directory}; then
            mkdir -p {BASE}/etc; mv /etc/containerd {directory}
            cd /var/snap/k8s/common; sed -i 's|=\"/|=\"{BASE}/|' args/containerd; printf {BASE} >lock/.containerd-base-dir
            systemctl restart snap.k8s.containerd
        fi
        mkdir -p {directory}/../../var/lib/containerd /var/snap/k8s/common/args/plugins
        for file in {directory}/large {directory}/../../var/lib/containerd/large /var/snap/k8s/common/args/plugins/large; do head -c 2M /dev/urandom >$file; chmod 750 $file; cksum $file; done >/root/own-files
        cd {directory}; mkdir -p hosts.d/registry.example.org
        echo '# mine' | tee -a config.toml >hosts.d/registry.example.org/hosts.toml"
    );
    lab.sh(node, &script, COMMAND).map(drop)
}

/// Without workloads there is no real containerd, and no Node.
fn type_with_workloads(lab: &Lab, node: Node, line: &str) -> Result<()> {
    match lab.snap().workloads {
        true => runbook::typed(lab, node, line, SETTLE).map(drop),
        false => Ok(()),
    }
}

/// The runbook's command, with the lab's addresses.
fn command() -> Result<String> {
    let mut all = runbook::commands(ENTRY).into_iter();
    let line = all
        .find(|line| line.starts_with("two-node-ha readdress"))
        .context("the runbook has no command")?;
    Ok(format!(
        "{} --yes",
        line.replace("192.0.2", LINKS[0]).replace("198.51.100", NEW)
    ))
}

/// Neither the command before the addresses exist, nor `apply` after an edit of the file.
fn refusals(lab: &Lab, node: Node, command: &str) -> Result<()> {
    let by_hand = format!(
        "cp -p /etc/two-node-ha.toml /run/before.toml; trap 'cp -p /run/before.toml /etc/two-node-ha.toml' EXIT
        sed -i '/^address/s/{}/{NEW}/' /etc/two-node-ha.toml; two-node-ha apply --yes",
        LINKS[0]
    );
    for (script, words) in [
        (command, "ip address add 10.79.0.1/"),
        (&by_hand, command.trim_end_matches(" --yes")),
    ] {
        let said = lab.try_run(node, &["sh", "-ec", script], SETTLE)?;
        ensure!(
            said.code == 1 && said.err.contains(words),
            "no refusal with {words:?}: {said:?}"
        );
    }
    Ok(())
}

fn now_and_at_boot(lab: &Lab, node: Node, command: &str) -> Result<()> {
    let script = format!(
        "{command}; mkdir -p $(dirname {AT_BOOT})
        printf '[Service]\\nExecStartPost=%s\\n' \"{command}\" >>{AT_BOOT}; sync"
    );
    lab.sh(node, &script, COMMAND).map(drop)
}

/// Nothing names an old address or listens on one. From now on only the lab's own clients reach them.
fn without_the_old_addresses(lab: &Lab, node: Node) -> Result<()> {
    let [one, two] = NODES.map(Node::address);
    let old = format!("-w -e {one} -e {two}");
    let files = "/etc/two-node-ha.toml /etc/corosync /etc/drbd.d /var/lib/two-node-ha-peer /var/snap/k8s/common/args";
    // etcd reads its first members only when it joins.
    let left = format!(
        "{{ grep -r {old} {files} | grep -v initial-cluster=; ss -Hltun | grep {old}; ip route show proto 147; }} || true"
    );
    let left = lab.sh(node, &left, COMMAND)?;
    ensure!(left.is_empty(), "{node} still has an old address:\n{left}");
    lab.sh(
        node,
        &format!("grep -x -e '--v=\"{}\"' {SETTINGS}", node.number()),
        COMMAND,
    )
    .with_context(|| format!("{node} has lost its settings"))?;
    let directory = find_containerd_directory(lab, node);
    let mine = format!(
        "cd {directory}; test ! -L {directory}; cksum $(find $(cut -d ' ' -f 3 /root/own-files) -perm 750) | diff - /root/own-files
        grep mine config.toml; grep mine hosts.d/*/hosts.toml; systemctl is-active snap.k8s.containerd"
    );
    lab.sh(node, &mine, COMMAND)
        .with_context(|| format!("{node} has lost containerd's configuration, or a file"))?;
    let own = "ctr -n k8s.io run --rm localhost/mine:1 mine sleep 0; k8s kubectl describe node $(hostname) | grep 'owner: me'";
    type_with_workloads(lab, node, own)
        .with_context(|| format!("{node} has lost an image or an annotation"))?;
    let peer = node.peer();
    for path in [
        format!("to {}", peer.address()),
        format!("from {} to {NEW}.{}", node.address(), peer.number()),
    ] {
        now_and_at_boot(
            lab,
            node,
            &format!("ip rule add priority {BAN} {path} unreachable"),
        )?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_runbook_moves_both_nodes_by_one_command() {
        assert_eq!(
            super::command().unwrap(),
            "two-node-ha readdress 10.77.0.1=10.79.0.1 10.77.0.2=10.79.0.2 --yes"
        );
    }
}
