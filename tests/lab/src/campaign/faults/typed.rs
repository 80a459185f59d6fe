//! Commands that an administrator may type at any time.

use super::Fault;
use crate::scenario::upgraded;
use crate::snap::Datastore;

const CONFIGURATION: &str = "/etc/two-node-ha.toml";

pub const MOVED: Fault = Fault {
    name: "moved",
    does: "the voter is moved to the other node",
    strike: |scene| {
        let to = scene.voter.peer();
        scene.say(format!("two-node-ha move {to}"));
        // A refused move is no failure: an administrator can try again later.
        if scene.sh(to, &format!("two-node-ha move {to} || true"))? {
            scene.say("the move has ended");
        }
        Ok(())
    },
};

pub const MOVE_CUT: Fault = Fault {
    name: "move-cut",
    does: "the voter is moved, and a node loses its power in the middle of it",
    strike: |scene| {
        let to = scene.voter.peer();
        let typed = scene.any();
        scene.say(format!("two-node-ha move {to}, on {typed}"));
        // The move runs in the background, so that the cut can hit it at any moment.
        let start = format!("systemd-run --collect --quiet two-node-ha move {to}");
        scene.sh(typed, &start)?;
        scene.pause(0.0, 20.0);
        let node = scene.any();
        scene.cut(node)?;
        scene.pause(0.0, 60.0);
        scene.boot(node)
    },
};

pub const SNAP: Fault = Fault {
    name: "snap",
    does: "the snap's services are stopped, and started after a while, by somebody who does not know better",
    strike: |scene| {
        let node = scene.any();
        let [stop, start] = match scene.lab.datastore() {
            Datastore::Microk8s => ["/snap/bin/microk8s stop", "/snap/bin/microk8s start"],
            Datastore::Etcd | Datastore::K8sDqlite => ["snap stop k8s", "snap start k8s"],
        };
        scene.say(format!("{stop}, on {node}"));
        scene.sh(node, &format!("{stop} || true"))?;
        scene.pause(0.0, 40.0);
        scene.say(format!("{start}, on {node}"));
        scene.sh(node, &format!("{start} || true")).map(drop)
    },
};

pub const TYPO: Fault = Fault {
    name: "typo",
    does: "the TOML file holds a line of nonsense for a while, and the agent may be started anew meanwhile",
    strike: |scene| {
        let node = scene.any();
        scene.say(format!("a typo in the TOML file of {node}"));
        // Saving the file may fail only if another fault has filled the disk or made it read-only.
        let break_it = format!(
            "cp -p {CONFIGURATION} {CONFIGURATION}.whole && echo 'this line = is [ nonsense' >>{CONFIGURATION} || {{
                rm -f {CONFIGURATION}.whole
                ! head -c 64K /dev/zero >{CONFIGURATION}.room || {{ rm {CONFIGURATION}.room; exit 1; }}
                rm -f {CONFIGURATION}.room
            }}"
        );
        let saved = format!("tail -n 1 {CONFIGURATION}");
        if scene.sh(node, &break_it)? && !scene.ask(node, &saved).contains("nonsense") {
            scene.say(format!("the TOML file of {node} cannot be saved"));
        }
        scene.pause(0.0, 20.0);
        if scene.dice.bool() {
            scene.say(format!("the agent of {node} is started anew"));
            scene.sh(node, "systemctl restart two-node-ha-k8s.service || true")?;
        }
        scene.pause(0.0, 30.0);
        // The repair follows the runbook.
        let mend = format!(
            "if [ -e {CONFIGURATION}.whole ]; then
                mv {CONFIGURATION}.whole {CONFIGURATION}
                systemctl daemon-reload
                systemctl reset-failed two-node-ha-config-error.service 2>/dev/null || true
                systemctl restart two-node-ha-k8s.service
            fi"
        );
        scene.undo(node, &mend);
        scene.say(format!("the TOML file of {node} is right again"));
        Ok(())
    },
};

pub const UPGRADED: Fault = Fault {
    name: "upgraded",
    does: "the package is installed again, as an upgrade does",
    strike: |scene| {
        let node = scene.any();
        let package = std::fs::read(scene.package)?;
        scene.say(format!("dpkg --install, on {node}"));
        if scene.lives(
            upgraded::carry(scene.lab, node, &package, "/run/again.deb"),
            node,
        )? {
            scene.undo(node, "if [ -e /run/again.deb ]; then dpkg --install /run/again.deb; rm /run/again.deb; fi");
        }
        Ok(())
    },
};
