//! What the rest of a machine does by itself: updates, cloud-init, pods.

use super::Fault;
use anyhow::ensure;

/// Replaces the file of the C library, as dpkg does, and prints what needrestart then restarts without asking. Another
/// fault may keep the file from being written.
const UPDATE: &str = "library=$(readlink -f /lib/x86_64-linux-gnu/libc.so.6)
    cp -p $library $library.new && sync $library.new && mv $library.new $library || { rm -f $library.new; exit; }
    needrestart -l -r a 2>&1 | sed -n '/^Restarting services/,/^$/p' | tr '\\n' ' '";

pub const LIBRARY: Fault = Fault {
    name: "library",
    does: "the C library is updated, and needrestart restarts what uses the old one",
    strike: |scene| {
        let node = scene.any();
        let restarted = scene.ask(node, UPDATE);
        scene.say(format!("the C library of {node} is updated: {restarted}"));
        let spared = ["pacemaker", "corosync", "failover", "snap."];
        ensure!(
            !spared.iter().any(|unit| restarted.contains(unit)),
            "needrestart on {node}: {restarted}"
        );
        Ok(())
    },
};

pub const POD_MOUNTS: Fault = Fault {
    name: "pod-mounts",
    does: "a pod on the voter's node has a private copy of the host's mounts, and the voter is moved",
    strike: |scene| {
        let (node, to) = (scene.voter, scene.voter.peer());
        scene.say(format!("a pod on {node} holds the host's mounts"));
        let pod = "systemd-run --collect --quiet --unit=lab-pod unshare --mount --propagation private sleep infinity";
        scene.sh(node, &format!("{pod} || true"))?;
        scene.pause(1.0, 10.0);
        scene.say(format!("two-node-ha move {to}"));
        scene.sh(to, &format!("two-node-ha move {to} || true"))?;
        scene.pause(0.0, 20.0);
        scene.undo(
            node,
            "! systemctl --quiet is-active lab-pod || systemctl stop lab-pod",
        );
        Ok(())
    },
};

pub const RENAMED: Fault = Fault {
    name: "renamed",
    does: "a host has another name for a while, and its agent may be started anew meanwhile",
    strike: |scene| {
        let node = scene.any();
        scene.say(format!("{node} is called ubuntu"));
        let mut rename = "hostname ubuntu".to_owned();
        if scene.dice.bool() {
            rename += "; systemctl restart two-node-ha-k8s || true";
        }
        scene.for_a_while(
            node,
            &rename,
            (20.0, 70.0),
            &format!("hostname {node}; systemctl restart two-node-ha-k8s"),
        )?;
        scene.say(format!("{node} has its name again"));
        Ok(())
    },
};
