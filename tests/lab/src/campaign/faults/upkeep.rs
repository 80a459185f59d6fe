//! A power cut in the middle of planned work. The administrator then types the same command again, as the runbook says.

use super::Fault;
use crate::application::ADDRESS;
use crate::campaign::scene::Scene;
use crate::campaign::whole::whole_twice;
use crate::cluster::{NODES, Node};
use crate::form;
use crate::scenario::{COMMAND, SETTLE, refreshed};
use anyhow::Result;

/// The unit of a command that runs while the power is cut.
const TYPED: &str = "lab-typed";

pub const REFRESH_CUT: Fault = Fault {
    name: "refresh-cut",
    does: "the spare's snap is refreshed, and the voter loses its power in the middle of it",
    strike: |scene| {
        let (voter, spare) = (scene.voter, scene.voter.peer());
        refreshed::offer(scene.lab, voter)?;
        logged_in(scene, spare, |scene| {
            interrupted(
                scene,
                spare,
                "two-node-ha refresh --here --yes",
                15.0,
                voter,
            )?;
            whole_twice(scene.lab, scene.story)?;
            scene.until_done(spare, "two-node-ha refresh --yes")
        })
    },
};

pub const BACKUP_CUT: Fault = Fault {
    name: "backup-cut",
    does: "a node makes one backup after the other, and either loses its power",
    strike: |scene| {
        let (node, victim) = (scene.any(), scene.any());
        interrupted(
            scene,
            node,
            "timeout 25 sh -c 'while sleep 0.5; do two-node-ha backup; done'",
            10.0,
            victim,
        )?;
        whole_twice(scene.lab, scene.story)?;
        scene.until_done(node, "two-node-ha backup")?;
        let all_whole = "find /var/backups/two-node-ha -type f -size +0 | xargs --max-args=1 two-node-ha backup --check";
        scene.lab.sh(node, all_whole, SETTLE).map(drop)
    },
};

pub const REPLACE_CUT: Fault = Fault {
    name: "replace-cut",
    does: "the spare gets a new disk, and loses its power while that is put into service",
    strike: |scene| {
        let (voter, spare) = (scene.voter, scene.voter.peer());
        logged_in(scene, voter, |scene| {
            scene.until_done(voter, &format!("two-node-ha maintenance on {spare}"))?;
            scene.sh(
                spare,
                "rm /opt/drbd0-backstore; systemctl poweroff --no-block",
            )?;
            scene.lab.wait_off(spare, SETTLE)?;
            crate::up::boot(scene.lab, &[spare])?;
            let replace = format!("two-node-ha replace {spare} --yes");
            interrupted(scene, voter, &replace, 30.0, spare)?;
            scene.until_done(voter, &replace)
        })
    },
};

pub const ROTATE_CUT: Fault = Fault {
    name: "rotate-cut",
    does: "the keys are renewed, and a node loses its power in the middle of it",
    strike: |scene| {
        let (node, victim) = (scene.any(), scene.any());
        logged_in(scene, node, |scene| {
            interrupted(scene, node, "two-node-ha rotate --yes", 15.0, victim)?;
            scene.until_done(node, "two-node-ha rotate --yes")
        })
    },
};

pub const EXPIRED: Fault = Fault {
    name: "expired",
    does: "a node's certificates expire, the voter is moved, and they are renewed",
    strike: |scene| {
        let (node, to) = (scene.any(), scene.voter.peer());
        let certificates = |time| {
            format!("/snap/bin/k8s refresh-certs --expires-in {time} --extra-sans {ADDRESS}")
        };
        scene.until_done(node, &certificates("5s"))?;
        scene.pause(5.0, 30.0);
        scene.until_done(to, &format!("two-node-ha move {to}"))?;
        scene.until_done(node, &certificates("1y"))
    },
};

/// Runs with an administrator's login from this node to the other one, which outlasts a power cut.
pub(super) fn logged_in(
    scene: &mut Scene,
    from: Node,
    run: impl FnOnce(&mut Scene) -> Result<()>,
) -> Result<()> {
    let lab = scene.lab;
    let sync = || {
        NODES
            .iter()
            .try_for_each(|node| lab.run(*node, &["sync"], COMMAND).map(drop))
    };
    form::log_in(lab, from)?;
    lab.run(from, &["ssh", &from.peer().address(), "true"], COMMAND)?;
    sync()?;
    run(scene)?;
    form::log_out(lab)?;
    sync()
}

/// Starts a command, cuts a node's power within so many seconds, and switches it on again. Returns when the command has
/// ended, in whatever way.
fn interrupted(
    scene: &mut Scene,
    node: Node,
    command: &str,
    within: f64,
    victim: Node,
) -> Result<()> {
    scene.say(format!("{node}# {command}"));
    scene.sh(
        node,
        &format!("systemd-run --collect --quiet --unit={TYPED} --setenv=HOME=/root {command}"),
    )?;
    scene.pause(0.0, within);
    scene.cut(victim)?;
    scene.pause(0.0, 30.0);
    scene.boot(victim)?;
    scene.until_done(node, &format!("! systemctl --quiet is-active {TYPED}"))
}
