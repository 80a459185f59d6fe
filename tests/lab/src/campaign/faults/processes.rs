//! Signals to every process involved.

use super::super::scene::Scene;
use super::Fault;
use crate::cluster::Node;
use crate::etcd::FORWARDER;
use crate::snap::Datastore;
use anyhow::Result;

/// The targets of signals: a name, and the command that finds the process.
const VICTIMS: [(&str, &str); 13] = [
    (
        "the agent",
        "systemctl show -P MainPID two-node-ha-k8s.service",
    ),
    ("the datastore", "systemctl show -P MainPID $datastore"),
    ("k8sd", "systemctl show -P MainPID snap.k8s.k8sd.service"),
    (
        "kube-apiserver",
        "systemctl show -P MainPID snap.k8s.kube-apiserver.service",
    ),
    ("corosync", "pgrep -x corosync"),
    ("pacemakerd", "pgrep -x pacemakerd"),
    // The kernel keeps 15 letters of a name.
    ("pacemaker-based", "pgrep -x pacemaker-based"),
    ("pacemaker-fenced", "pgrep -x pacemaker-fence"),
    ("pacemaker-execd", "pgrep -x pacemaker-execd"),
    ("pacemaker-attrd", "pgrep -x pacemaker-attrd"),
    ("pacemaker-schedulerd", "pgrep -x pacemaker-sched"),
    ("pacemaker-controld", "pgrep -x pacemaker-contr"),
    ("dbus-daemon", "pgrep -x dbus-daemon"),
];

pub const PAUSED: Fault = Fault {
    name: "paused",
    does: "a process that takes part stands still for a while",
    strike: |scene| {
        let (node, what, find) = victim(scene);
        scene.say(format!("{what} on {node} stands still"));
        // The PID excludes any process that is started meanwhile.
        let pid = scene.ask(node, &find);
        signal(scene, node, "STOP", &pid)?;
        scene.pause(0.5, 60.0);
        signal(scene, node, "CONT", &pid)?;
        scene.say(format!("{what} on {node} goes on"));
        Ok(())
    },
};

pub const KILLED: Fault = Fault {
    name: "killed",
    does: "a process that takes part is killed",
    strike: |scene| struck(scene, "KILL"),
};

pub const TERMINATED: Fault = Fault {
    name: "terminated",
    does: "a process that takes part is told to end by somebody else than its service manager",
    strike: |scene| struck(scene, "TERM"),
};

pub const DBUS: Fault = Fault {
    name: "dbus",
    does: "D-Bus is restarted",
    strike: |scene| {
        let node = scene.any();
        scene.say(format!("D-Bus is restarted on {node}"));
        scene.sh(node, "systemctl restart dbus.service").map(drop)
    },
};

fn victim(scene: &mut Scene) -> (Node, &'static str, String) {
    let node = scene.any();
    let datastore = scene.lab.datastore();
    let forwarder = format!("systemctl show -P MainPID {FORWARDER}");
    let mut victims = VICTIMS.to_vec();
    if datastore == Datastore::Etcd {
        victims.push(("the forwarder", &forwarder));
    }
    if datastore == Datastore::Microk8s {
        victims.retain(|(_, find)| !find.contains("snap.k8s."));
        // The stand-in's API server is a child of its kubelite, which ends with it.
        victims.push(("kubelite", "pgrep -x kube-apiserver"));
        victims.push((
            "the kicker",
            "systemctl show -P MainPID snap.microk8s.daemon-apiserver-kicker.service",
        ));
    }
    let (what, find) = victims[scene.dice.usize(..victims.len())];
    (node, what, find.replace("$datastore", datastore.unit()))
}

fn struck(scene: &mut Scene, name: &str) -> Result<()> {
    let (node, what, find) = victim(scene);
    scene.say(format!("SIG{name} to {what} on {node}"));
    let pid = scene.ask(node, &find);
    signal(scene, node, name, &pid)
}

/// Signals the process with this PID, if any: a spare sometimes runs no API server.
fn signal(scene: &Scene, node: Node, name: &str, pid: &str) -> Result<()> {
    if ["", "0"].contains(&pid) {
        scene.say("there is no such process");
        return Ok(());
    }
    scene
        .sh(node, &format!("kill -{name} {pid} 2>/dev/null || true"))
        .map(drop)
}
