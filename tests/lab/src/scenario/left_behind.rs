//! The volume refuses directory changes for a moment, just when the datastore closes a segment of its log.

use super::{COMMAND, SETTLE, Scenario, Stage, return_as_spare};
use crate::agent;
use crate::demo::writer::Writer;
use crate::wait::{self, Seen};
use anyhow::Result;
use std::time::Duration;

pub const SCENARIO: Scenario = Scenario {
    name: "left-behind",
    proves: "a segment of the log that dqlite could not close is out of the way when it starts again",
    run,
};

/// The refusal lasts until the datastore has moved to another segment while the previous one still exists.
const REFUSE: &str = "cd /mnt/drbd0/k8s-dqlite
    used() { for open in open-*; do head --bytes=1 $open | grep --quiet --text $(printf '\\001') && echo $open; done; }
    chattr +i .
    trap 'chattr -i .' EXIT
    until [ $(used | wc --lines) -ge 2 ]; do sleep 0.1; done
    used | head --lines=1";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let writer = Writer::start(lab.status()?.supervisor, "left");
    writer.wait_count(20, COMMAND)?;
    let left = lab.sh(voter, REFUSE, Duration::from_secs(120))?;
    let (dir, file) = (
        "/mnt/drbd0/.two-node-ha/left-behind-k8s-dqlite",
        left.trim(),
    );
    wait::until(&format!("{file} to be set aside"), SETTLE, || {
        Ok(match lab.sh(voter, &format!("ls {dir}"), COMMAND) {
            Ok(kept) if kept.lines().any(|kept| kept == file) => Seen::Ready(()),
            Ok(kept) => Seen::NotYet(kept),
            Err(error) => Seen::NotYet(format!("{error:#}")),
        })
    })?;
    lab.cut(voter)?;
    let survivor = voter.peer();
    agent::wait_for(lab, survivor, "the voter", SETTLE, agent::Status::is_voter)?;
    stage.acks.extend(writer.stop());
    return_as_spare::switch_on(&stage.lab, voter)?;
    agent::spare(&stage.lab, voter, SETTLE)?;
    stage.check_writes()
}
