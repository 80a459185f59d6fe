//! What may happen during a backup to a repository.

use super::administrator::{configure, expect_refusal, wait_for_condition, warns};
use super::vault::{self, Kind, PASSWORD, Vault};
use super::{COMMAND, SETTLE, Scenario, Stage, switch_on};
use crate::agent;
use crate::application::api::until;
use crate::application::{Clerk, shop};
use crate::client::Lab;
use crate::cluster::Node;
use anyhow::{Result, ensure};
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "storage-unsent",
    proves: "a full repository, a wrong password, a kill, a hang, a move and a power cut during a backup are conditions, leave nothing frozen, and cost no good backup",
    run,
};

const UNIT: &str = "two-node-ha-backup.service";

fn run(stage: &mut Stage) -> Result<()> {
    let (lab, voter) = (&stage.lab, agent::voter(&stage.lab, SETTLE)?);
    let (vault, clerk, spare) = (Vault::start(lab, 1)?, Clerk::start(lab)?, voter.peer());
    let expect_failure = |node: Node, words: &str, good: &str| {
        clerk.wait_for_row(node, SystemTime::now())?;
        wait_for_condition(lab, node, "repository-backup-failed", words)?;
        until("the clone to be deleted", || {
            lab.sh(
                node,
                "cd /mnt/drbd1; [ -d claims ]; ! ls -d .two-node-ha-clone*",
                COMMAND,
            )
        })?;
        lab.sh(
            node,
            &format!("two-node-ha restore {good} --only claims --dry-run | grep data-shop-0"),
            SETTLE,
        )
        .map(drop)
    };

    lab.sh(
        voter,
        "mkdir -p /run/share; mount -t tmpfs -o size=24M share /run/share",
        COMMAND,
    )?;
    vault::create(lab, voter, "/run/share")?;
    let good = vault::back_up(lab, voter)?;
    lab.sh(
        voter,
        "cat /dev/zero >/run/share/other || truncate -s -16K /run/share/other",
        COMMAND,
    )?;
    expect_refusal(lab, voter, "two-node-ha backup", "no space left")?;
    expect_failure(voter, "no space left", &good)?;
    lab.sh(voter, "umount /run/share", COMMAND)?;

    vault::create(lab, voter, &Kind::S3.attach(lab, voter)?)?;
    let good = vault::back_up(lab, voter)?;
    lab.sh(
        voter,
        &format!("echo wrong >{PASSWORD}; systemctl start {UNIT} || echo lab >{PASSWORD}"),
        SETTLE,
    )?;
    expect_failure(voter, "wrong password", &good)?;

    signal_during_freeze(lab, voter, "KILL")?;
    expect_failure(voter, "interrupted", &good)?;
    signal_during_freeze(lab, voter, "STOP")?;
    clerk.wait_for_row(voter, SystemTime::now())?;
    lab.sh(
        voter,
        &format!("systemctl kill --signal=CONT {UNIT}"),
        COMMAND,
    )?;
    expect_failure(voter, "freeze_timeout", &good)?;

    stall_backup(lab, voter, &vault)?;
    let began = SystemTime::now();
    lab.sh(spare, &format!("two-node-ha move {spare}"), SETTLE)?;
    eprintln!(
        "measured: a move beside a backup has taken {:.0} s",
        began.elapsed()?.as_secs_f64()
    );
    lab.sh(
        voter,
        "! journalctl -b -t two-node-ha-storage | grep 'killed.*restic'",
        COMMAND,
    )?;
    vault.signal("-CONT")?;
    expect_failure(spare, "the storage has left", &good)?;
    agent::spare(lab, voter, SETTLE)?;
    shop::wait_for_replica(lab, spare)?;

    stall_backup(lab, spare, &vault)?;
    lab.cut(spare)?;
    vault.signal("-CONT")?;
    expect_failure(voter, &format!("interrupted on {spare}"), &good)?;
    vault::back_up(lab, voter)?;
    warns(lab, voter, "A backup has failed", false)?;
    switch_on(lab, spare)?;
    agent::spare(lab, spare, SETTLE)?;
    clerk.finish(lab)?;

    ensure!(vault.count_locks() > 0, "the dead node has left no lock");
    configure(lab, None)
}

fn signal_during_freeze(lab: &Lab, voter: Node, signal: &str) -> Result<()> {
    lab.sh(
        voter,
        &format!(
            "systemctl start --no-block {UNIT}
        until grep -qs 'frozen 1' /run/two-node-ha/frozen/*/cgroup.events; do sleep 0.05; done
        read -r pid </run/two-node-ha/backup.lock; kill -{signal} $pid"
        ),
        SETTLE,
    )
    .map(drop)
}

/// Returns when restic has its lock, and waits for the line.
fn stall_backup(lab: &Lab, voter: Node, vault: &Vault) -> Result<()> {
    let before = vault.count_locks();
    lab.sh(
        voter,
        &format!("systemctl start --no-block {UNIT}"),
        COMMAND,
    )?;
    crate::wait::quietly("restic's lock", SETTLE, || {
        Ok(if vault.count_locks() > before {
            crate::wait::Seen::Ready(())
        } else {
            crate::wait::Seen::NotYet("there is none".into())
        })
    })?;
    vault.signal("-STOP")
}
