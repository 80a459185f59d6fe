//! The spare's etcd is of an older minor version than the voter's. Only its answer to `--version` is replaced.

use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::agent;
use anyhow::{Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "older-etcd",
    proves: "status and doctor name a spare with an older etcd as the next to refresh, and the voter is not moved there; an unknown version promises nothing",
    run,
};

// By mounts, as the real snapd's /snap is read-only.
pub const OLDER: &str = r"printf '#!/bin/sh\necho etcd Version: 3.5.21\n' >/root/etcd; chmod 755 /root/etcd
    mount --bind /root/etcd /snap/k8s/current/bin/etcd";
const MUTE: &str = "mount --bind /usr/bin/false /snap/k8s/current/bin/etcd";
const RESTORE: &str =
    "cd /snap/k8s/current/bin; umount --lazy etcd; umount --lazy etcd; rm /root/etcd";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let (spare, before) = (voter.peer(), lab.status()?);
    lab.sh(spare, OLDER, COMMAND)?;
    for command in ["status --within 30", "doctor", &format!("move {spare}")] {
        let said = lab.sh(voter, &format!("! two-node-ha {command} 2>&1"), SETTLE)?;
        let unwrapped = said.split_whitespace().collect::<Vec<_>>().join(" ");
        ensure!(
            unwrapped.contains(&format!("{spare} is next")),
            "`{command}` says:\n{said}"
        );
        eprint!("{said}");
    }
    lab.sh(spare, MUTE, COMMAND)?;
    for (command, words) in [
        ("status --within 30", "NOT KNOWN"),
        ("doctor --json", "does not say its version"),
    ] {
        let said = lab.sh(voter, &format!("! two-node-ha {command} 2>&1"), SETTLE)?;
        ensure!(said.contains(words), "`{command}` says:\n{said}");
    }
    lab.sh(spare, RESTORE, COMMAND)?;
    lab.sh(voter, "two-node-ha status --within 30", COMMAND)?;
    super::whole_again(lab, voter, &before, 0)
}
