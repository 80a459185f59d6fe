//! The role moves for an outage and not for a symptom, with default settings and nobody typing.

use super::administrator::wait_for_condition;
use super::unfit_stays::{LONG_ENOUGH, stay, wait_for_refusal};
use super::unfit_voter::{hand_over_between, prepare, start_clients};
use super::{COMMAND, SETTLE, Scenario, Stage, whole_again};
use crate::application::api::{Api, until};
use crate::application::{self, Tenant};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::{agent, unfit};
use anyhow::{Result, ensure};
use std::thread::sleep;
use std::time::Duration;

pub const STOPPED: Scenario = Scenario {
    name: "storage-stopped",
    proves: "no client notices that the voter's kubelet is stopped for 45 s, or restarted five times",
    run: |stage| {
        stay(stage, |lab, voter| {
            let script =
                "systemctl stop snap.k8s.kubelet; sleep 45; systemctl start snap.k8s.kubelet
                for time in 1 2 3 4 5; do sleep 9; systemctl restart snap.k8s.kubelet; done";
            lab.sh(voter, script, SETTLE).map(drop)
        })
    },
};

pub const ROLLOUT: Scenario = Scenario {
    name: "storage-rollout",
    proves: "no client notices a wrong setting of the kubelet that reaches the voter, and the spare 30 s later",
    run: |stage| {
        stay(stage, |lab, voter| {
            lab.sh(voter, unfit::KUBELET.cause, SETTLE)?;
            sleep(Duration::from_secs(30));
            lab.sh(voter.peer(), unfit::KUBELET.cause, SETTLE)?;
            wait_for_refusal(lab, voter, "cannot serve either")?;
            [voter.peer(), voter]
                .iter()
                .try_for_each(|node| lab.sh(*node, unfit::KUBELET.cure, SETTLE).map(drop))
        })
    },
};

pub const GREEDY: Scenario = Scenario {
    name: "storage-greedy",
    proves: "a pod with a claim that fills the root disk of any node moves the role once, and status names the pod",
    run: follow_greedy_pod,
};

pub const TIED: Scenario = Scenario {
    name: "storage-tied",
    proves: "with a second cable, a voter whose port is dead hands over although one pod cannot follow, and status names that pod",
    run: |stage| {
        let tenant = Tenant::call("tied");
        let cause = |lab: &Lab, voter: Node| {
            let (api, tied_to) = (Api::of(lab, voter)?, Some(voter.name()));
            Tenant { tied_to, ..tenant }.create(api)?;
            tenant.wait_until_ready(api)?;
            lab.sh(voter, unfit::PORT.cause, SETTLE).map(drop)
        };
        let cure = |lab: &Lab, old: Node| {
            wait_for_condition(lab, old.peer(), "claim-pods-unscheduled", "default/tied")?;
            lab.sh(old, unfit::PORT.cure, SETTLE)?;
            tenant.delete(Api::of(lab, old.peer())?)
        };
        unfit::set_cable(&stage.lab, true)?;
        hand_over_between(stage, [&cause, &cure], "has no carrier")?;
        unfit::set_cable(&stage.lab, false)
    },
};

/// Disk pressure begins after 150 MiB more, and ends 20 s after its cause instead of five minutes.
const TIGHT: unfit::Sickness = unfit::Sickness {
    cause: "left=$(($(df -m --output=avail / | tail -1) - 150))Mi
        printf '%s\\n' \"--eviction-hard=memory.available<20Mi,nodefs.available<$left\" \\
            --eviction-pressure-transition-period=20s >>/var/snap/k8s/common/args/kubelet
        systemctl restart snap.k8s.kubelet",
    cure: "sed -i /^--eviction-/d /var/snap/k8s/common/args/kubelet; systemctl restart snap.k8s.kubelet",
};

fn follow_greedy_pod(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let on_both =
        |script| (NODES.iter()).try_for_each(|node| lab.sh(*node, script, SETTLE).map(drop));
    on_both(TIGHT.cause)?;
    let first = prepare(lab)?;
    let (second, before, (writer, clerk)) = (first.peer(), lab.status()?, start_clients(lab)?);
    let epoch = agent::status(lab, first)?.epoch;
    let greedy = Tenant {
        command: "sleep 30; busybox dd if=/dev/zero of=/scratch/all bs=1M count=300; sleep inf",
        ..Tenant::call("greedy")
    };
    greedy.create(Api::of(lab, first)?)?;
    wait_for_condition(lab, second, "pod-causes-pressure", "default/greedy")?;
    until("a spare that could take the role back", || {
        lab.sh(first, "two-node-ha plan | grep 'is fit to be'", COMMAND)
    })?;
    sleep(3 * LONG_ENOUGH);
    let moves = agent::status(lab, agent::voter(lab, SETTLE)?)?.epoch - epoch;
    eprintln!("measured: {moves} moves");
    ensure!(moves == 1, "the role has moved {moves} times");
    greedy.delete(Api::of(lab, second)?)?;
    on_both(TIGHT.cure)?;
    ensure!(prepare(lab)? == second, "the role has moved back");
    whole_again(lab, second, &before, 0)?;
    stage.acks.extend(writer.stop());
    clerk.finish(lab)?;
    application::settle(lab)?;
    stage.check_writes()
}
