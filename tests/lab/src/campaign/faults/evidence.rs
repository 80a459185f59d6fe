//! Faults that could make the voter believe that a node which runs pods is off.

use super::Fault;

pub const LEFT: Fault = Fault {
    name: "left",
    does: "a node leaves the cluster cleanly for a while, and its pods run on",
    strike: |scene| {
        let node = scene.any();
        scene.say(format!("Pacemaker and Corosync are stopped on {node}"));
        // Another fault may end the stop or the start.
        let stop = "systemctl stop pacemaker corosync || true";
        scene.for_a_while(
            node,
            stop,
            (10.0, 60.0),
            "systemctl start corosync pacemaker",
        )
    },
};

pub const FROZEN: Fault = Fault {
    name: "frozen",
    does: "a node is fenced and boots at once, and the other one's agent stands still meanwhile",
    strike: |scene| {
        let node = scene.any();
        scene.cut(node)?;
        // The range lasts from Corosync's first message to the deletion of the pods.
        scene.pause(10.0, 35.0);
        scene.say(format!("the agent on {} stands still", node.peer()));
        let signal = |name| {
            format!("systemctl kill --kill-whom=main --signal={name} two-node-ha-k8s || true")
        };
        scene.for_a_while(node.peer(), &signal("STOP"), (5.0, 90.0), &signal("CONT"))?;
        scene.boot(node)
    },
};
