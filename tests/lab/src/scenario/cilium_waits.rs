//! A cluster that was founded on 1.36: each start of k8sd restarts Cilium, and kube-proxy is off.

use super::services_follow::wait_for_event;
use super::{COMMAND, SETTLE, Scenario, Stage, copies_are_trusted};
use crate::application::api::{Api, until};
use crate::application::{IMAGE, shop};
use crate::{both, snapd};
use anyhow::{Result, ensure};
use serde_json::json;

pub const SCENARIO: Scenario = Scenario {
    name: "storage-cilium",
    proves: "on 1.36, k8sd restarts Cilium only once the pods have followed a move, and a kube-proxy that is off stays off",
    run,
};

const DAEMON_SETS: &str = "/apis/apps/v1/namespaces/kube-system/daemonsets";
const VERSION: &str = "/snap/k8s/current/meta/snap.yaml";
const NO_PROXY: &str = "/var/snap/k8s/common/lab-no-kube-proxy";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let next = copies_are_trusted(lab)?.peer();
    let (api, cilium, labels) = (
        Api::of(lab, next)?,
        format!("{DAEMON_SETS}/cilium"),
        json!({"app": "cilium"}),
    );
    // No node has its label: only its restarts are of interest.
    let template = json!({"metadata": {"labels": labels}, "spec": {"nodeSelector": labels, "containers": [{"name": "agent", "image": IMAGE}]}});
    api.send("POST", DAEMON_SETS, &json!({"metadata": {"name": "cilium"}, "spec": {"selector": {"matchLabels": labels}, "template": template}}))?;
    both(|node| {
        snapd::change(lab, node, "snap stop --disable k8s.kube-proxy")?;
        lab.sh(
            node,
            &format!("echo 'version: v1.36.0' >{VERSION}; touch {NO_PROXY}"),
            COMMAND,
        )
    })?;
    let count_starts = || {
        both(|node| {
            lab.sh(
                node,
                "journalctl -qb _PID=1 UNIT=snap.k8s.kube-proxy.service JOB_TYPE=start | wc -l",
                COMMAND,
            )
        })
    };
    let starts = count_starts()?;

    let read_restart = || {
        let object = api.get(&cilium)?;
        ensure!(object["metadata"]["generation"] != 1, "it has not");
        Ok(object["spec"]["template"]["metadata"]["annotations"]["kubectl.kubernetes.io/restartedAt"].to_string())
    };
    let restarted = std::thread::scope(|scope| {
        // The next restart overwrites the time of the first.
        let first = scope.spawn(|| until("k8sd to restart Cilium", read_restart));
        lab.sh(
            next,
            &format!("two-node-ha move {next} && /snap/bin/k8s status"),
            SETTLE,
        )?;
        first
            .join()
            .unwrap_or_else(|_| anyhow::bail!("a thread panicked"))
    })?;
    until("PostgreSQL", || shop::query(lab, next, "select 1"))?;
    let pod = api.get("/api/v1/namespaces/default/pods/shop-0")?;
    let started =
        pod["status"]["containerStatuses"][0]["state"]["running"]["startedAt"].to_string();
    eprintln!("PostgreSQL started at {started}, and Cilium was restarted at {restarted}");
    ensure!(
        started < restarted,
        "that has taken the network from a pod that was starting"
    );
    ensure!(count_starts()? == starts, "kube-proxy was started");
    wait_for_event(api, "VoterMoved", next)?;

    both(|node| {
        let done = "journalctl -qb _SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID snap.k8s.k8sd) | grep 'switching kube-proxy off'";
        until("k8sd", || lab.sh(node, done, COMMAND))?;
        lab.sh(node, &format!("rm {VERSION} {NO_PROXY}"), COMMAND)?;
        snapd::change(lab, node, "snap start --enable k8s.kube-proxy")
    })?;
    api.delete(&cilium)
}
