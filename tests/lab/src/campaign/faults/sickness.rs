//! etcd falls sick, and the administrator types what `status` says.

use super::Fault;
use super::upkeep::logged_in;
use crate::both;
use crate::scenario::COMMAND;
use crate::scenario::sickness::{
    FILLER, SPOIL_LOG, back_up, churn, clear_away, damage, fill_volume, follow, set_quota,
    wait_for_advice,
};
use std::time::SystemTime;

pub const QUOTA: Fault = Fault {
    name: "quota",
    does: "etcd reaches its quota, and is compacted",
    strike: |scene| {
        let (lab, voter) = (scene.lab, scene.voter);
        set_quota(lab, voter, true)?;
        churn(lab, voter, "false")?;
        scene.pause(0.0, 60.0);
        follow(
            lab,
            voter,
            &wait_for_advice(lab, scene.any(), "etcd-alarm", "NOSPACE")?[0],
        )?;
        set_quota(lab, voter, false)?;
        scene.story.compacted.get_or_init(SystemTime::now);
        clear_away(lab)
    },
};

pub const FULL: Fault = Fault {
    name: "volume-full",
    does: "a file fills the volume until etcd ends, and is removed",
    strike: |scene| {
        let (lab, voter) = (scene.lab, scene.voter);
        fill_volume(lab, voter, 2)?;
        churn(lab, voter, "false")?;
        wait_for_advice(lab, scene.any(), "datastore-down", "lack of room")?;
        scene.pause(0.0, 60.0);
        crate::wait::until("the node with the volume", COMMAND, || {
            Ok(
                match both(|node| lab.try_run(node, &["rm", FILLER], COMMAND))?
                    .iter()
                    .any(|said| said.code == 0)
                {
                    true => crate::wait::Seen::Ready(()),
                    false => crate::wait::Seen::NotYet("the volume is moving".into()),
                },
            )
        })?;
        scene.until_done(voter, "two-node-ha clear")
    },
};

pub const DAMAGED: Fault = Fault {
    name: "damaged",
    does: "etcd's log is overwritten, or its database removed, right after a backup, which is restored",
    strike: |scene| {
        let (lab, voter, node) = (scene.lab, scene.voter, scene.any());
        let script = if scene.any() == voter {
            SPOIL_LOG
        } else {
            "rm /mnt/drbd0/etcd/member/snap/db"
        };
        logged_in(scene, node, |scene| {
            // No write is acknowledged that the backup lacks.
            let signal = |name| {
                both(|node| {
                    lab.sh(
                        node,
                        &format!("systemctl kill -s {name} snap.k8s.kube-apiserver || true"),
                        COMMAND,
                    )
                })
            };
            signal("STOP")?;
            back_up(lab, node)?;
            damage(lab, voter, script)?;
            signal("CONT")?;
            scene.pause(10.0, 120.0);
            follow(
                lab,
                node,
                &wait_for_advice(lab, node, "datastore-damaged", "newest backup")?[0],
            )?;
            scene.story.compacted.get_or_init(SystemTime::now);
            clear_away(lab)
        })
    },
};
