//! Corosync and Pacemaker exit on a node that has not joined the cluster yet, and so is not fenced. A file system that
//! is read-only for a minute causes this.

use super::cannot_take_over::wait_for_status;
use super::witness_decides::boots;
use super::{COMMAND, SETTLE, Scenario, Stage, full_disk, return_as_spare};
use crate::agent;
use crate::wait::{self, Seen};
use anyhow::{Result, ensure};
use std::time::Duration;

pub const SCENARIO: Scenario = Scenario {
    name: "corosync-ended",
    proves: "a node whose Corosync has ended comes back into the cluster by itself",
    run: |stage| {
        if stage.lab.snap().witness {
            fail_at_start(stage)
        } else {
            run(stage)
        }
    },
};

/// The unit of the voter's role.
const ROLE: &str = "two-node-ha-k8s-failover";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let spare = voter.peer();
    agent::spare(lab, spare, SETTLE)?;
    full_disk::cut_until_fenced(lab, spare)?;
    lab.partition(None)?;
    return_as_spare::switch_on(lab, spare)?;
    let is = |unit: &str, state: &str| {
        let asks = format!("systemctl show {unit} | grep -x {state}");
        wait::until(
            &format!("{unit} on {spare} to have {state}"),
            Duration::from_secs(120),
            || {
                Ok(match lab.sh(spare, &asks, COMMAND) {
                    Ok(_) => Seen::Ready(()),
                    Err(error) => Seen::NotYet(format!("{error:#}")),
                })
            },
        )
    };
    is("corosync", "ActiveState=active")?;
    // A daemon of Pacemaker that is just starting does not notice that the others end. Neither does a stopped one.
    let stays = "until pkill --signal STOP -x pacemaker-attrd; do sleep 0.2; done";
    lab.sh(spare, stays, SETTLE)?;
    // Corosync cannot start while the directory of its memberships is read-only.
    let read_only = "mount -t tmpfs -o ro tmpfs /var/lib/corosync
        systemctl kill --signal=KILL corosync
        pkill --signal KILL -x pacemakerd";
    lab.sh(spare, read_only, COMMAND)?;
    // Pacemaker has restarted Corosync once.
    is("corosync", "Result=exit-code")?;
    is("pacemaker", "ActiveState=activating")?;
    // The restarted Pacemaker finds nothing to stop, and leaves a failed unit to the agent.
    let failed = format!("systemctl start --no-block {ROLE}; systemctl kill --signal=KILL {ROLE}");
    lab.sh(spare, &failed, COMMAND)?;
    is(ROLE, "ActiveState=failed")?;
    lab.sh(spare, "umount /var/lib/corosync", COMMAND)?;
    lab.heal()?;
    agent::spare(lab, spare, SETTLE)?;
    is(ROLE, "ActiveState=inactive")?;
    lab.sh(spare, "! pgrep --runstates T -x pacemaker-attrd", COMMAND)?;
    return_as_spare::in_sync(lab, voter)?;
    stage.check_writes()
}

/// sbd resets a node whose Corosync is killed, so with a witness the agent meets only one that does not start.
fn fail_at_start(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let (voter, before) = (agent::voter(lab, SETTLE)?, lab.status()?);
    let (spare, drop_in) = (
        voter.peer(),
        "/etc/systemd/system/corosync.service.d/lab.conf",
    );
    lab.write(spare, drop_in, b"[Service]\nExecStartPre=/bin/false\n")?;
    lab.sh(spare, "systemctl poweroff --no-block", COMMAND)?;
    lab.wait_off(spare, SETTLE)?;
    lab.boot(spare, &[])?;
    crate::up::hands(lab, spare)?;
    let booted = boots(lab)?;
    let mend = format!(
        "until systemctl --quiet is-failed corosync; do sleep 1; done; rm {drop_in}; systemctl daemon-reload"
    );
    lab.sh(spare, &mend, SETTLE)?;
    super::whole_again(lab, voter, &before, 0)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    lab.run(spare, &["systemctl", "is-active", "sbd"], COMMAND)?;
    ensure!(boots(lab)? == booted, "a node was reset");
    stage.check_writes()
}
