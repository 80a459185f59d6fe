//! The runbook's commands for a damaged file system.

use super::{SETTLE, Scenario, Stage, runbook, whole_again};
use crate::agent;
use crate::application::Clerk;
use anyhow::{Result, ensure};
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "storage-repair",
    proves: "the runbook's xfs_repair and fsck mend a wrong count of links, and leave every row and the quotas",
    run,
};

/// The program that repairs, what is damaged before it, and the check.
const DAMAGES: [[&str; 3]; 2] = [
    [
        "xfs_repair",
        "xfs_db -x -c 'path /claims' -c 'write core.nlinkv2 77' /dev/drbd1",
        "xfs_repair -n /dev/drbd1",
    ],
    [
        "fsck.ext4",
        "debugfs -w -R 'sif / links_count 77' /dev/drbd0",
        "fsck.ext4 -fn /dev/drbd0",
    ],
];

fn run(stage: &mut Stage) -> Result<()> {
    let (lab, clerk) = (&stage.lab, Clerk::start(&stage.lab)?);
    let (voter, before, mut repairs) = (agent::voter(lab, SETTLE)?, lab.status()?, 0);
    for mut line in runbook::commands("A file system is damaged") {
        if let Some([_, damage, check]) = DAMAGES
            .iter()
            .find(|[program, ..]| line.starts_with(program))
        {
            line = format!("{damage}; if {check}; then exit 9; fi; {line} || [ $? = 1 ]; {check}");
            repairs += 1;
        }
        runbook::typed(lab, voter, &line, SETTLE)?;
    }
    ensure!(repairs == DAMAGES.len(), "the runbook lacks a repair");
    clerk.wait_for_row(voter, SystemTime::now())?;
    lab.sh(
        voter,
        "df -m --output=size /mnt/drbd1/claims/*/data/pg | grep -w 128",
        SETTLE,
    )?;
    whole_again(lab, voter, &before, 0)?;
    clerk.finish(lab)?;
    stage.check_writes()
}
