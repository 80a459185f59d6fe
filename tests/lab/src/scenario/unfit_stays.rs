//! Faults for which the role does not move. Only waiting can show that nothing happens.

use super::unfit_voter::{prepare, read_move, start_clients};
use super::{COMMAND, SETTLE, Scenario, Stage, whole_again};
use crate::application::api::until;
use crate::application::shop;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer;
use crate::{agent, unfit};
use anyhow::{Result, ensure};
use std::thread::sleep;
use std::time::Duration;

/// Twice the default of `agent.move_after`.
pub(super) const LONG_ENOUGH: Duration = Duration::from_secs(40);

pub const SHARED: Scenario = Scenario {
    name: "storage-shared",
    proves: "the role stays if the kubelets of both nodes fail, and status says why; it stays for a kubelet's restart and an idle cordon",
    run: |stage| {
        stay(stage, |lab, voter| {
            lab.sh(
                voter,
                "/snap/bin/k8s kubectl cordon $(hostname); systemctl restart snap.k8s.kubelet",
                SETTLE,
            )?;
            sleep(LONG_ENOUGH);
            lab.sh(voter, unfit::DRAIN.cure, SETTLE)?;
            NODES
                .iter()
                .try_for_each(|node| lab.sh(*node, unfit::KUBELET.cause, SETTLE).map(drop))?;
            wait_for_refusal(lab, voter, "cannot serve either")?;
            // The spare recovers first, and must not profit from that.
            [voter.peer(), voter]
                .iter()
                .try_for_each(|node| lab.sh(*node, unfit::KUBELET.cure, SETTLE).map(drop))
        })
    },
};

pub const STALE: Scenario = Scenario {
    name: "storage-behind",
    proves: "an unfit voter keeps its role while the spare's copy of the storage is stale",
    run: |stage| {
        stay(stage, |lab, voter| {
            lab.sh(voter.peer(), "ip rule add priority 3 ipproto tcp dport 7789 unreachable; ip rule add priority 3 ipproto tcp sport 7789 unreachable", COMMAND)?;
            lab.sh(voter, unfit::KUBELET.cause, SETTLE)?;
            wait_for_refusal(lab, voter, "is not current")?;
            lab.sh(voter, unfit::KUBELET.cure, SETTLE)?;
            until("a fit voter", || {
                lab.sh(voter, "two-node-ha plan | grep 'is fit to be'", COMMAND)
            })?;
            lab.sh(
                voter.peer(),
                "ip rule del priority 3; ip rule del priority 3",
                COMMAND,
            )
            .map(drop)
        })
    },
};

pub const UNAPPLIED: Scenario = Scenario {
    name: "storage-opt-in",
    proves: "a pair whose resources are from before the automatic moves keeps an unfit voter, until `apply` turns them on",
    run: |stage| {
        stay(stage, |lab, voter| {
            let attribute = |verb| {
                format!(
                    "crm_resource --resource $(crm_resource --list-raw | grep failover) --meta --{verb}-parameter moves-when-unfit"
                )
            };
            lab.sh(voter, &attribute("delete"), COMMAND)?;
            lab.sh(voter, unfit::KUBELET.cause, SETTLE)?;
            wait_for_refusal(lab, voter, "automatic moves are off")?;
            lab.sh(voter, unfit::KUBELET.cure, SETTLE)?;
            until("a fit voter", || {
                lab.sh(voter, "two-node-ha plan | grep 'is fit to be'", COMMAND)
            })?;
            lab.sh(
                voter,
                &format!("two-node-ha apply --yes; {}", attribute("get")),
                SETTLE,
            )
            .map(drop)
        })
    },
};

pub const CABLE: Scenario = Scenario {
    name: "storage-cable",
    proves: "with a second cable, DRBD, Corosync and the agents outlast the loss of the switch and of that cable, and nothing moves",
    run: |stage| {
        unfit::set_cable(&stage.lab, true)?;
        for link in ["vec0", "vec1"] {
            stay(stage, |lab, voter| {
                let set = |state| {
                    NODES.iter().try_for_each(|node| {
                        lab.sh(*node, &format!("ip link set {link} {state}"), COMMAND)
                            .map(drop)
                    })
                };
                set("down")?;
                sleep(LONG_ENOUGH);
                let is_whole = "two-node-ha peer check && [ $(drbdadm dstate all | sort -u) = UpToDate/UpToDate ]";
                NODES
                    .iter()
                    .try_for_each(|node| lab.sh(*node, is_whole, COMMAND).map(drop))?;
                crate::members::united(lab, COMMAND)?;
                eprint!(
                    "{}",
                    lab.try_run(voter, &["two-node-ha", "status"], COMMAND)?.out
                );
                set("up")?;
                until("no detour", || {
                    NODES.iter().try_for_each(|node| {
                        lab.sh(*node, "! ip rule | grep 5405", COMMAND).map(drop)
                    })
                })
            })?;
        }
        unfit::set_cable(&stage.lab, false)
    },
};

pub const FLAP: Scenario = Scenario {
    name: "storage-flap",
    proves: "with a second cable, a port of the voter that flaps every 20 s for five minutes moves the role at most once",
    run: flap,
};

/// Waits until `status` on the voter says that it cannot serve, and why it stays. Then waits for longer.
pub(super) fn wait_for_refusal(lab: &Lab, voter: Node, why: &str) -> Result<()> {
    let said = until("the refusal", || {
        let said = lab.sh(voter, "two-node-ha status && exit 1; [ $? = 3 ]", COMMAND)?;
        ensure!(
            Vec::from_iter(said.split_whitespace())
                .join(" ")
                .contains(why),
            "{said}"
        );
        Ok(said)
    })?;
    eprint!("{said}");
    sleep(LONG_ENOUGH);
    Ok(())
}

pub(super) fn stay(stage: &mut Stage, play: impl Fn(&Lab, Node) -> Result<()>) -> Result<()> {
    let (lab, voter) = (&stage.lab, prepare(&stage.lab)?);
    let (before, epoch, (writer, clerk)) = (
        lab.status()?,
        agent::status(lab, voter)?.epoch,
        start_clients(lab)?,
    );
    let read_start = || shop::query(lab, voter, "select pg_postmaster_start_time()");
    let started = read_start()?;
    play(lab, voter)?;
    ensure!(read_move(lab, voter.peer())?.is_none(), "a move has begun");
    prepare(lab)?;
    whole_again(lab, voter, &before, 0)?;
    ensure!(
        agent::status(lab, voter)?.epoch == epoch,
        "the voter has restarted"
    );
    ensure!(read_start()? == started, "PostgreSQL has restarted");
    let acks = writer.stop();
    eprintln!(
        "measured: the longest wait for the API was {:.1} s, for PostgreSQL {:.1} s",
        writer::outage(&acks).as_secs_f64(),
        clerk.find_longest_gap().as_secs_f64()
    );
    stage.acks.extend(acks);
    clerk.finish(lab)?;
    stage.check_writes()
}

fn flap(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    unfit::set_cable(lab, true)?;
    let voter = prepare(lab)?;
    let (before, epoch, (writer, clerk)) = (
        lab.status()?,
        agent::status(lab, voter)?.epoch,
        start_clients(lab)?,
    );
    for script in [unfit::PORT.cause, unfit::PORT.cure].repeat(8) {
        lab.sh(voter, script, COMMAND)?;
        sleep(Duration::from_secs(20));
    }
    let last = prepare(lab)?;
    let moves = agent::status(lab, last)?.epoch - epoch;
    eprintln!("measured: {moves} moves");
    ensure!(moves <= 1, "the role has moved {moves} times");
    whole_again(lab, last, &before, 0)?;
    stage.acks.extend(writer.stop());
    clerk.finish(lab)?;
    unfit::set_cable(lab, false)?;
    stage.check_writes()
}
