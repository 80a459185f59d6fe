//! The commands for a volume, typed for the storage while PostgreSQL writes.

use super::administrator::{expect_refusal, wait_for_condition};
use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::agent;
use crate::application::Clerk;
use crate::application::api::until;
use crate::application::shop::{type_for_both, wait_for_replica};
use crate::cluster::NODES;
use anyhow::Result;

pub const SCENARIO: Scenario = Scenario {
    name: "storage-upkeep",
    proves: "the storage grows, is compared and mended, gets a new disk, and is taken out and added again, with every row",
    run,
};

const FILE: &str = "/opt/drbd1-backstore";

fn run(stage: &mut Stage) -> Result<()> {
    let (lab, clerk) = (&stage.lab, Clerk::start(&stage.lab)?);
    let voter = agent::voter(lab, SETTLE)?;
    let spare = voter.peer();
    let on_both = |script: &str| {
        NODES
            .iter()
            .try_for_each(|node| lab.sh(*node, script, SETTLE).map(drop))
    };

    on_both("sed -i s/400MiB/480MiB/ /etc/two-node-ha.toml")?;
    let apply = wait_for_condition(lab, voter, "storage-growing", "storage.size")?;
    type_for_both(
        lab,
        voter,
        &format!("{apply} --yes; [ $(df -m --output=size /mnt/drbd1 | tail -1) -gt 400 ]"),
    )?;

    wait_for_replica(lab, voter)?;
    lab.sh(
        spare,
        "dd if=/dev/urandom of=/dev/lodrbd1 bs=4k seek=120000 count=1 oflag=direct",
        COMMAND,
    )?;
    lab.sh(voter, "drbdadm disk-options --c-plan-ahead=0 --resync-rate=200M r1; two-node-ha verify --storage | grep DIFFER", SETTLE)?;
    until("the ban", || {
        lab.sh(
            voter,
            &format!("cibadmin -Q | grep storage-of-{spare}-doubted"),
            COMMAND,
        )
    })?;
    let mend = wait_for_condition(lab, voter, "storage-no-replica", "may differ")?;
    lab.sh(voter, &mend, SETTLE)?;
    wait_for_replica(lab, voter)?;

    let lose = format!("systemctl stop 'two-node-ha-loop@opt-drbd1*'; rm {FILE}");
    lab.sh(spare, &format!("drbdadm detach r1; {lose}"), COMMAND)?;
    type_for_both(lab, voter, &format!("two-node-ha replace {spare} --yes"))?;
    wait_for_replica(lab, voter)?;

    on_both("cp -p /etc/two-node-ha.toml /root/with-storage.toml; sed -i '/^.storage/,$d' /etc/two-node-ha.toml
        two-node-ha apply --yes --interrupt; [ ! -e /sys/block/drbd1 ]")?;
    on_both("mv /root/with-storage.toml /etc/two-node-ha.toml")?;
    // The voter's disk is now one of another use, so the data has to come from the spare.
    lab.sh(
        voter,
        &format!("{lose}; install -m 0600 /bin/sh {FILE}; truncate -s 480M {FILE}"),
        COMMAND,
    )?;
    crate::form::log_in(lab, voter)?;
    expect_refusal(lab, voter, "two-node-ha apply --yes", "which would be lost")?;
    crate::form::log_out(lab)?;
    type_for_both(
        lab,
        voter,
        &format!("two-node-ha apply --yes --overwrite {voter}:{FILE}"),
    )?;
    clerk.finish(lab).map(drop)
}
