//! MicroK8s' kubelite, which ends as a whole when it cannot renew a lease.

use super::{COMMAND, SETTLE, Scenario, Stage, fencing, link, return_as_spare, service};
use crate::client::Lab;
use crate::cluster::Node;
use crate::demo::writer::Writer;
use crate::wait::{self, Seen};
use crate::{agent, application, progress};
use anyhow::{Result, ensure};
use std::time::{Duration, SystemTime};

pub const OUTLIVES: Scenario = Scenario {
    name: "kubelite-lives",
    proves: "the survivor's kubelite outlives a takeover that is longer than the snap's lease, and k8s-dqlite starts without its wrapper's pause",
    run: outlives,
};

pub const LEASES: Scenario = Scenario {
    name: "idle-leases",
    proves: "nobody waits for the long lease of a kubelite that has ended, whether its node is shut down or goes on",
    run: leases,
};

/// Beyond the 30 s after which the snap's kubelite ends.
const SLOW_FENCING: Duration = Duration::from_secs(40);

fn outlives(stage: &mut Stage) -> Result<()> {
    let dead = agent::voter(&stage.lab, SETTLE)?;
    let survivor = dead.peer();
    fencing::out_of_order(stage, survivor, |stage| {
        let lab = &stage.lab;
        let kubelite = || service::pid(lab, survivor, &lab.datastore().unit_of("kubelet"));
        let writer = Writer::faithful(lab.status()?.supervisor, "outlives", survivor);
        writer.wait_count(20, SETTLE)?;
        let (before, end) = (kubelite()?, link::end_of_journal(lab, survivor)?);
        let cut = lab.cut(dead)?;
        // This is the fault itself, and no wait for a state.
        std::thread::sleep(SLOW_FENCING);
        lab.sh(survivor, "two-node-ha alone --yes", SETTLE)?;
        let first = writer.wait_after(cut + SLOW_FENCING, SETTLE)?;
        let took = first.acked.duration_since(cut).unwrap_or_default();
        ensure!(
            kubelite()? == before,
            "kubelite has ended in a takeover of {}",
            progress::seconds(took)
        );
        eprintln!(
            "kubelite has outlived {} without its datastore",
            progress::seconds(took)
        );
        // The wrapper traces what it does.
        let trace = journal(lab, survivor, &end, lab.datastore().unit())?;
        ensure!(
            trace.contains("+ sleep 6\n+ [[ 6 == 6 ]]\n+"),
            "the wrapper has slept:\n{trace}"
        );
        stage.acks.extend(writer.stop());
        return_as_spare::switch_on(&stage.lab, dead)?;
        agent::spare(&stage.lab, dead, SETTLE)?;
        stage.check_writes()
    })
}

fn leases(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let spare = voter.peer();
    application::arrange(lab, spare, voter)?;

    let (end, since) = (link::end_of_journal(lab, spare)?, SystemTime::now());
    application::give_lease_to_the_dead(lab, spare)?;
    released(lab, spare, &end, since)?;
    // That may have left two schedulers; the shutdown ends one.
    application::arrange(lab, spare, voter)?;

    let (end, since) = (link::end_of_journal(lab, spare)?, SystemTime::now());
    lab.sh(voter, "systemctl poweroff --no-block", COMMAND)?;
    released(lab, spare, &end, since)?;
    lab.wait_off(voter, SETTLE)?;
    return_as_spare::switch_on(lab, voter)?;
    agent::spare(lab, voter, SETTLE).map(drop)
}

fn released(lab: &Lab, by: Node, end: &str, since: SystemTime) -> Result<()> {
    wait::until(
        &format!("{by} to release the scheduler's lease"),
        SETTLE,
        || {
            let said = journal(lab, by, end, service::AGENT)?;
            Ok(match said.contains("released the lease kube-scheduler") {
                true => Seen::Ready(()),
                false => Seen::NotYet(said.lines().last().unwrap_or_default().to_owned()),
            })
        },
    )?;
    eprintln!(
        "released after {}",
        progress::seconds(since.elapsed().unwrap_or_default())
    );
    Ok(())
}

fn journal(lab: &Lab, node: Node, after: &str, unit: &str) -> Result<String> {
    lab.sh(
        node,
        &format!("journalctl --after-cursor='{after}' -q -o cat -u {unit}"),
        COMMAND,
    )
}
