//! The datastore takes over on a node whose copy of the storage lacks writes.

use super::administrator::{expect_refusal, wait_for_condition};
use super::{COMMAND, SETTLE, Scenario, Stage, link, switch_on};
use crate::agent;
use crate::application::api::until;
use crate::application::{Clerk, shop};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use anyhow::Result;
use std::time::SystemTime;

pub const STALE: Scenario = Scenario {
    name: "storage-stale",
    proves: "after a cut during the storage's resync, or with only its link down, the API is back, the copy stays secondary, and no row is lost",
    run: stale,
};

pub const SPLIT: Scenario = Scenario {
    name: "storage-split",
    proves: "`alone --storage` goes on with a stale copy, and `split-brain resolve --storage` brings the other one's rows back",
    run: split,
};

/// Has the whole storage copied to the spare, for minutes. `drbdadm adjust` restores the speed.
pub fn begin_slow_resync(lab: &Lab, voter: Node) -> Result<()> {
    lab.sh(
        voter.peer(),
        "drbdadm disk-options --c-plan-ahead=0 --resync-rate=2M r1; drbdadm invalidate r1",
        COMMAND,
    )?;
    until("the resync", || {
        lab.sh(voter, "drbdadm cstate r1 | grep SyncSource", COMMAND)
    })
    .map(drop)
}

fn cut_link(lab: &Lab, voter: Node) -> Result<()> {
    lab.sh(voter, &link::CUT.replace("7788", "7789"), COMMAND)
        .map(drop)
}

/// Has rows reach only the voter, and cuts its power. Returns the survivor.
fn strand(lab: &Lab, clerk: &Clerk, harm: fn(&Lab, Node) -> Result<()>) -> Result<Node> {
    let voter = agent::voter(lab, SETTLE)?;
    let survivor = voter.peer();
    harm(lab, voter)?;
    wait_for_condition(lab, voter, "storage-no-replica", "")?;
    // After a resync of the datastore, Pacemaker scores the spare only at its next monitor.
    until("the storage to be the only obstacle", || {
        lab.sh(
            voter,
            "two-node-ha status | grep 'NOT THE STORAGE'",
            COMMAND,
        )
    })?;
    clerk.wait_for_row(voter, SystemTime::now())?;
    expect_refusal(
        lab,
        voter,
        &format!("two-node-ha move {survivor}"),
        "its copy of the storage",
    )?;
    expect_refusal(
        lab,
        voter,
        &format!("two-node-ha maintenance on {voter}"),
        "NOT THE STORAGE",
    )?;
    lab.cut(voter)?;
    agent::wait_for(lab, survivor, "the voter", SETTLE, agent::Status::is_voter)?;
    wait_for_condition(lab, survivor, "storage-stale", "alone --storage")?;
    lab.sh(
        survivor,
        "crm_resource --wait; drbdadm role r1 | grep ^Secondary && drbdadm adjust r1",
        SETTLE,
    )?;
    Ok(survivor)
}

fn stale(stage: &mut Stage) -> Result<()> {
    let (lab, clerk) = (&stage.lab, Clerk::start(&stage.lab)?);
    for harm in [cut_link, begin_slow_resync] {
        let survivor = strand(lab, &clerk, harm)?;
        switch_on(lab, survivor.peer())?;
        clerk.wait_for_row(survivor, SystemTime::now())?;
        super::copies_are_trusted(lab)?;
    }
    clerk.finish(lab).map(drop)
}

fn split(stage: &mut Stage) -> Result<()> {
    let (lab, clerk) = (&stage.lab, Clerk::start(&stage.lab)?);
    let survivor = strand(lab, &clerk, cut_link)?;
    let (gone, rows) = (survivor.peer(), clerk.pause());
    let alone = "two-node-ha alone --storage --yes";
    expect_refusal(lab, survivor, alone, "--give-up")?;
    eprint!(
        "{}",
        lab.sh(survivor, &format!("{alone} --give-up {gone}"), SETTLE)?
    );
    until("PostgreSQL", || {
        shop::query(lab, survivor, "delete from sales")
    })?;

    switch_on(lab, gone)?;
    agent::spare(lab, gone, SETTLE)?;
    let show = wait_for_condition(lab, survivor, "storage-split-brain", "")?;
    // The command is killed once it has recorded the resolution, and is typed again on the other node.
    let resolve = format!("two-node-ha split-brain resolve --storage --keep {gone} --yes");
    let begin = format!(
        "{show} || [ $? = 3 ]; {resolve} --dry-run; {resolve} & command=$!
        until [ -e /var/lib/two-node-ha/storage-split-brain.json ]; do kill -0 $command; sleep 0.2; done; kill -9 $command"
    );
    // That one is killed once DRBD has connected, and the agents end the resolution.
    let end = "while [ -e /var/lib/two-node-ha/storage-split-brain.json ]; do sleep 1; done";
    let resolve = format!(
        "{resolve} & command=$!
        until drbdadm cstate r1 | grep -E 'Sync|Connected'; do kill -0 $command; sleep 0.2; done; kill -9 $command; {end}"
    );
    let look = format!(
        "{end}; {show} --json; copy=$(two-node-ha copies list --storage | grep -o 'r1-[0-9][0-9A-Z]*' | head -1)
        two-node-ha copies mount --storage $copy /run/copy; ls /run/copy/claims/*/data; umount /run/copy"
    );
    for (node, command) in [(survivor, begin), (gone, resolve), (survivor, look)] {
        eprint!("{}", lab.sh(node, &command, SETTLE)?);
    }
    for node in NODES {
        lab.sh(
            node,
            "two-node-ha copies drop --storage --all --yes",
            COMMAND,
        )?;
    }
    rows.finish(lab).map(drop)
}
