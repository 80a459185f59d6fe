//! What snapd does and answers. The same checks run on the real one and on its stand-in.

use super::{COMMAND, SETTLE, Scenario, Stage, service};
use crate::snap::Datastore;
use crate::{agent, snapd};
use anyhow::Result;

pub const SCENARIO: Scenario = Scenario {
    name: "snap-answers",
    proves: "snapd, real or not, gives the answers, refusals and false successes that two-node-ha has to live with",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let spare = agent::voter(lab, SETTLE)?.peer();
    let name = match lab.datastore() {
        Datastore::Etcd | Datastore::K8sDqlite => "kube-proxy",
        Datastore::Microk8s => "daemon-cluster-agent",
    };
    let snap = lab.datastore().snap();
    // The agent and k8sd would start what the checks stop.
    lab.run(spare, &["systemctl", "stop", service::AGENT], SETTLE)?;
    lab.sh(spare, "systemctl stop 'snap.*.k8sd.service'", SETTLE)?;
    snapd::change(lab, spare, &format!("snap start {snap}.{name}"))?;
    let checks = "/run/snap_answers.sh";
    lab.write(spare, checks, include_bytes!("snap_answers.sh"))?;
    eprint!(
        "{}",
        lab.run(spare, &["sh", "-eu", checks, snap, name], SETTLE)?
    );
    lab.run(spare, &["systemctl", "start", service::AGENT], COMMAND)?;
    stage.settle()
}
