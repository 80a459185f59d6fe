//! Events through which one machine would go on serving. After each, the voter has to be the voter still.

use super::{Fault, node};
use crate::application::Tenant;
use crate::application::api::Api;
use crate::campaign::scene::Scene;
use crate::scenario::voter_stays;
use crate::unfit;
use anyhow::Result;

/// They need PostgreSQL on the storage, and the `k8s` snap.
pub static ALL: [Fault; 14] = [
    Fault {
        name: "restarts",
        does: "a service of the voter's snap is restarted up to five times",
        strike: |scene| {
            let services = ["kubelet", "containerd", "kube-apiserver", "k8sd"];
            let service = services[scene.dice.usize(..services.len())];
            let (voter, times) = (scene.voter, scene.dice.u32(1..=5));
            scene.say(format!("{service} on {voter} is restarted {times} times"));
            let script = format!(
                "for time in $(seq {times}); do systemctl restart snap.k8s.{service}; sleep 9; done"
            );
            scene.sh(voter, &script).map(drop)
        },
    },
    Fault {
        name: "stops",
        does: "the voter's kubelet or container runtime is stopped for up to 90 s",
        strike: |scene| {
            let service = ["kubelet", "containerd"][scene.dice.usize(..2)];
            scene.say(format!("{service} on {} is stopped", scene.voter));
            let stop = format!("systemctl stop snap.k8s.{service}");
            let start = "systemctl start snap.k8s.containerd snap.k8s.kubelet";
            scene.for_a_while(scene.voter, &stop, (30.0, 90.0), start)
        },
    },
    Fault {
        name: "rollout",
        does: "a wrong setting of the kubelet reaches the voter, and the spare up to 30 s later",
        strike: |scene| {
            let (voter, wrong) = (scene.voter, unfit::KUBELET);
            scene.say(format!("the kubelet of {voter} has a wrong setting"));
            scene.sh(voter, wrong.cause)?;
            scene.pause(5.0, 30.0);
            scene.say("so has the other");
            scene.for_a_while(voter.peer(), wrong.cause, (20.0, 50.0), wrong.cure)?;
            scene.undo(voter, wrong.cure);
            Ok(())
        },
    },
    Fault {
        name: "processor-hog",
        does: "sixteen processes on the voter compute without a pause",
        strike: |scene| hog(scene, 16, "while :; do :; done"),
    },
    Fault {
        name: "memory-hog",
        does: "workers of 60 MB use up the voter's memory",
        strike: |scene| {
            scene.say(format!("workers use up the memory of {}", scene.voter));
            let killed = voter_stays::exhaust_memory(scene.lab, scene.voter)?;
            scene.say(format!("the kernel has killed: {}", killed.join(", ")));
            Ok(())
        },
    },
    Fault {
        name: "disk-hog",
        does: "two processes on the voter write and flush without a pause",
        strike: |scene| {
            let writer = "while :; do dd if=/dev/zero of=/var/tmp/$$ bs=1M count=64 conv=fsync status=none; done";
            hog(scene, 2, writer)
        },
    },
    Fault {
        name: "slow-disk",
        ..node::SLUGGISH
    },
    Fault {
        name: "lossy-link",
        does: "30 % of the packets between the nodes are lost for two minutes",
        strike: |scene| {
            scene.say("30 % of the packets between the nodes are lost");
            voter_stays::lose_packets(scene.lab, 0, || Ok(()))
        },
    },
    Fault {
        name: "bad-pods",
        does: "three pods with claims: one crashes, one has a wrong image, and one fits no node",
        strike: create_bad_pods,
    },
    Fault {
        name: "agent-restarts",
        does: "the agents are restarted three times, on both nodes at once",
        strike: |scene| {
            for _ in 0..3 {
                scene.say("both agents are restarted");
                for node in [scene.voter, scene.voter.peer()] {
                    scene.sh(node, "systemctl restart --no-block two-node-ha-k8s.service")?;
                }
                scene.pause(8.0, 15.0);
            }
            Ok(())
        },
    },
    Fault {
        name: "reexec",
        does: "systemd and its journal on the voter are started anew, as by an update",
        strike: |scene| {
            scene.say(format!("systemd on {} is started anew", scene.voter));
            let script = "for time in 1 2 3; do systemctl daemon-reexec; systemctl restart systemd-journald; sleep 5; done";
            scene.sh(scene.voter, script).map(drop)
        },
    },
    Fault {
        name: "log-flood",
        does: "a service on the voter logs without a pause",
        strike: |scene| hog(scene, 1, "yes the same line again"),
    },
    Fault {
        name: "cordoned",
        does: "the voter is cordoned, and not drained",
        strike: |scene| {
            scene.say(format!("{} is cordoned", scene.voter));
            let cordon = "/snap/bin/k8s kubectl cordon $(hostname)";
            scene.for_a_while(scene.voter, cordon, (30.0, 50.0), unfit::DRAIN.cure)
        },
    },
    Fault {
        name: "blinks",
        does: "the voter's link drops all packets for a second, five times",
        strike: |scene| {
            scene.say(format!("the link of {} blinks", scene.voter));
            let script = "for time in 1 2 3 4 5; do
                tc qdisc replace dev vec0 root netem loss 100%; sleep 1; tc qdisc del dev vec0 root; sleep 7
            done";
            scene.sh(scene.voter, script).map(drop)
        },
    },
];

/// Runs so many copies of a shell line on the voter, in a service without limits.
fn hog(scene: &mut Scene, copies: u32, line: &str) -> Result<()> {
    scene.say(format!("{} runs {copies} of: {line}", scene.voter));
    let start = format!(
        "cat >/run/hog.sh <<'END'\n{line}\nEND
        systemd-run --quiet --collect --unit hog -p OOMPolicy=continue -p PrivateTmp=yes \\
            sh -c 'for copy in $(seq {copies}); do sh /run/hog.sh & done; wait; sleep infinity'"
    );
    let stop = "rm -f /run/hog.sh; ! systemctl is-active --quiet hog || systemctl stop hog";
    scene.for_a_while(scene.voter, &start, (30.0, 60.0), stop)
}

fn create_bad_pods(scene: &mut Scene) -> Result<()> {
    let tenants = [
        Tenant {
            command: "exit 1",
            ..Tenant::call("crashes")
        },
        Tenant {
            image: "localhost/none:1",
            ..Tenant::call("misspelt")
        },
        Tenant {
            tied_to: Some("nowhere"),
            ..Tenant::call("homeless")
        },
    ];
    let api = Api::of(scene.lab, scene.voter)?;
    scene.say("three bad pods are created");
    tenants.iter().try_for_each(|tenant| tenant.create(api))?;
    scene.pause(50.0, 80.0);
    tenants.iter().try_for_each(|tenant| tenant.delete(api))
}
