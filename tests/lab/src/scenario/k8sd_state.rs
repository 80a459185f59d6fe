//! What k8sd keeps in Kubernetes, and what it gives up while the API is away.

use super::administrator::{expect_api, wait_for_condition};
use super::cannot_take_over::wait_for_status;
use super::sickness::follow;
use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::application::api::{Api, until};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::wait::{self, Seen};
use crate::{agent, application, both, form};
use anyhow::{Result, ensure};
use std::time::Duration;

pub const NODE_DELETED: Scenario = Scenario {
    name: "node-deleted",
    proves: "a spare whose Node a failed `k8s remove-node` has deleted cannot take over, and the printed remedy brings the Node back",
    run: delete_node,
};

pub const RESTORED: Scenario = Scenario {
    name: "k8sd-restored",
    proves: "a restore leaves the kubelets' settings as `k8s set` has them, and k8sd's controllers run afterwards",
    run: restore,
};

pub const ENDED: Scenario = Scenario {
    name: "k8sd-ended",
    proves: "k8sd's controllers come back by themselves after gaps of the API have ended them on both nodes, and run after a move",
    run: end_controllers,
};

const LEASE: &str =
    "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/oy6981cu.controller-coordinator";
const KUBELET: &str = "/var/snap/k8s/common/args/kubelet";
/// Three times what a new k8sd needs to take the lease. The agents would restart k8sd only later.
const ELECTION: Duration = Duration::from_secs(50);

fn delete_node(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let (spare, api) = (voter.peer(), Api::of(lab, voter)?);
    let said = lab.try_run(
        voter,
        &["/snap/bin/k8s", "remove-node", spare.name()],
        SETTLE,
    )?;
    ensure!(
        said.code != 0 && api.node(spare).is_err(),
        "the removal was to fail after it has deleted the Node: {said:?}"
    );
    let remedy = wait_for_condition(lab, voter, "spare-cannot-serve", "has no Node")?;
    let status = lab.try_run(voter, &super::maintained::STATUS, SETTLE)?;
    ensure!(status.code != 0, "status is content: {}", status.out);
    follow(lab, spare, &remedy)?;
    until("the Node to be back", || api.node(spare))?;
    application::taint_as_administrator(api, spare)?;
    wait_for_status(lab, voter, 0, "can take over").map(drop)
}

fn restore(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let api = Api::of(lab, voter)?;
    set_domain(lab, voter, "before.local")?;
    follow(lab, voter, "two-node-ha backup /run/k8sd.tar.gz")?;
    set_domain(lab, voter, "cluster.local")?;
    // The restore's own gap ends the controllers of the other node.
    end_leader(lab, api)?;
    form::log_in(lab, voter)?;
    follow(
        lab,
        voter,
        "two-node-ha restore --yes /run/k8sd.tar.gz; rm /run/k8sd.tar.gz",
    )?;
    let served = NODES.into_iter().try_for_each(|node| expect_api(lab, node));
    form::log_out(lab)?;
    let renewed = wait_for_renewal(api, ELECTION);
    let kept = both(|node| {
        let domain = lab.sh(node, &format!("grep cluster-domain {KUBELET}"), COMMAND)?;
        ensure!(
            domain.contains("cluster.local"),
            "{node}'s kubelet has {domain}"
        );
        Ok(())
    });
    let failures = [served.err(), renewed.err(), kept.err()]
        .into_iter()
        .flatten();
    let failures: Vec<_> = failures.map(|error| format!("{error:#}")).collect();
    ensure!(
        failures.is_empty(),
        "after the restore: {}",
        failures.join("; and ")
    );
    Ok(())
}

fn end_controllers(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let api = Api::of(lab, voter)?;
    let read_run = |node| {
        lab.sh(
            node,
            "systemctl show -p InvocationID snap.k8s.k8sd",
            COMMAND,
        )
    };
    let before = both(read_run)?;
    end_leader(lab, api)?;
    end_leader(lab, api)?;
    let leader = wait_for_renewal(api, SETTLE)?;
    let after = both(read_run)?;
    let restarted: Vec<_> = NODES
        .into_iter()
        .zip(before.iter().zip(&after))
        .filter(|(_, (one, other))| one != other)
        .map(|(node, _)| node)
        .collect();
    ensure!(
        leader == voter.peer() && restarted == [leader],
        "{leader} leads, and k8sd has restarted on {restarted:?}"
    );
    follow(lab, voter, &format!("two-node-ha move {leader}"))?;
    wait_for_renewal(api, ELECTION).map(drop)
}

fn set_domain(lab: &Lab, node: Node, domain: &str) -> Result<()> {
    follow(lab, node, &format!("k8s set dns.cluster-domain={domain}"))?;
    let arrived = format!(
        "until grep -q {domain} {KUBELET} && grep -aq {domain} /proc/$(systemctl show -P MainPID snap.k8s.kubelet)/cmdline; do sleep 1; done"
    );
    both(|node| lab.sh(node, &arrived, SETTLE)).map(drop)
}

/// Keeps the API server of the leading k8sd silent until that has given its controllers up.
fn end_leader(lab: &Lab, api: Api) -> Result<()> {
    let leader = wait_for_renewal(api, SETTLE)?;
    let script = "run=$(systemctl show -P InvocationID snap.k8s.k8sd)
        systemctl kill --signal=STOP snap.k8s.kube-apiserver
        until journalctl --quiet _SYSTEMD_INVOCATION_ID=$run | grep 'leader election lost'; do sleep 1; done
        systemctl kill --signal=CONT snap.k8s.kube-apiserver";
    eprint!("{leader}: {}", lab.sh(leader, script, SETTLE)?);
    Ok(())
}

/// Returns the node whose k8sd renews the lease.
fn wait_for_renewal(api: Api, limit: Duration) -> Result<Node> {
    let mut seen = Vec::new();
    wait::until("k8sd's controllers to renew their lease", limit, || {
        let spec = api.get(LEASE).unwrap_or_default()["spec"].take();
        if spec.is_object() && !seen.contains(&spec) {
            seen.push(spec.clone());
        }
        let holds = |node: &Node| {
            spec["holderIdentity"]
                .as_str()
                .is_some_and(|name| name.starts_with(node.name()))
        };
        // A request of a leader that has ended may still arrive.
        Ok(
            match NODES.into_iter().find(holds).filter(|_| seen.len() > 3) {
                Some(node) => Seen::Ready(node),
                None => Seen::NotYet(spec.to_string()),
            },
        )
    })
}
