//! A voter runs and cannot serve, and nobody types.

use super::{COMMAND, SETTLE, Scenario, Stage, whole_again};
use crate::application::api::{Api, until};
use crate::application::{self, ADDRESS, Clerk};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::Writer;
use crate::journal::epoch;
use crate::unfit::{self, Sickness};
use crate::{agent, net};
use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use std::time::{Duration, SystemTime};

pub const UPLINK: Scenario = Scenario {
    name: "storage-uplink",
    proves: "with a second cable, a voter whose port is dead hands over in order, whether the port has a carrier or not",
    run: |stage| {
        unfit::set_cable(&stage.lab, true)?;
        hand_over(stage, unfit::PORT, "has no carrier")?;
        if stage.lab.snap().witness {
            let silent = Sickness {
                cause: "tc qdisc add dev vec0 root netem loss 100%",
                cure: "tc qdisc del dev vec0 root",
            };
            hand_over(stage, silent, "reaches neither")?;
        }
        unfit::set_cable(&stage.lab, false)
    },
};

pub const EVICTED: Scenario = Scenario {
    name: "storage-evicted",
    proves: "a voter whose root disk is 97 % full hands over once its kubelet has evicted PostgreSQL",
    run: |stage| hand_over(stage, unfit::FULL_DISK, "disk pressure"),
};

pub const KUBELET: Scenario = Scenario {
    name: "storage-kubelet",
    proves: "a voter whose kubelet does not start ends PostgreSQL itself, and hands over",
    run: |stage| hand_over(stage, unfit::KUBELET, "its kubelet"),
};

pub const API_SERVER: Scenario = Scenario {
    name: "storage-api",
    proves: "a voter whose API server does not start hands over, and its kubelet does not start PostgreSQL again",
    run: |stage| hand_over(stage, unfit::API_SERVER, "its API server"),
};

pub const EXPIRED: Scenario = Scenario {
    name: "storage-expired",
    proves: "a voter whose certificates have expired hands over, and PostgreSQL follows before they are renewed",
    run: |stage| hand_over(stage, unfit::CERTIFICATES, "certificate has expired"),
};

pub const DRAIN: Scenario = Scenario {
    name: "storage-drain",
    proves: "`kubectl drain` of the voter succeeds, and moves the role with PostgreSQL",
    run: |stage| hand_over(stage, unfit::DRAIN, "it is cordoned"),
};

pub const READ_ONLY: Scenario = Scenario {
    name: "storage-rofs",
    proves: "PostgreSQL and the API leave a voter whose root file system has become read-only",
    run: |stage| {
        // As with backing devices, which outlast the system's disk.
        let own_files = Sickness {
            cause: "for at in /var/lib/two-node-ha /var/snap/k8s/common/var/lib; do mount --bind -o ro $at $at; done",
            cure: "umount --lazy /var/lib/two-node-ha /var/snap/k8s/common/var/lib",
        };
        hand_over(stage, own_files, "is read-only")?;
        survive_read_only_root(stage)
    },
};

/// The record of the last automatic move to a node.
pub(super) fn read_move(lab: &Lab, node: Node) -> Result<Option<Value>> {
    let text = lab.read(node, "/var/lib/two-node-ha/last-move.json")?;
    Ok(text.as_deref().map(serde_json::from_str).transpose()?)
}

/// Waits until both nodes count as fit, and no earlier move delays the next.
pub fn prepare(lab: &Lab) -> Result<Node> {
    for node in NODES {
        if read_move(lab, node)?.is_some() {
            lab.sh(node, "two-node-ha clear", SETTLE)?;
        }
        until("a node that is fit", || {
            lab.sh(node, "two-node-ha plan | grep 'is fit to be'", COMMAND)
        })?;
    }
    let voter = agent::voter(lab, SETTLE)?;
    unfit::wait_until_well(lab, voter)?;
    Ok(voter)
}

pub(super) fn start_clients(lab: &Lab) -> Result<(Writer, Clerk)> {
    let prefix = format!("unfit{:.0}", epoch(SystemTime::now()));
    let writer = Writer::paced(
        lab.status()?.supervisor,
        &prefix,
        Duration::from_millis(500),
    );
    writer.wait_count(2, SETTLE)?;
    Ok((writer, Clerk::start(lab)?))
}

/// Waits until a client outside is served by that node, and reaches the API on the floating address.
fn wait_until_served(lab: &Lab, clerk: &Clerk, by: Node, since: SystemTime) -> Result<f64> {
    let row = clerk.wait_for_row(by, since)?;
    until("the API on the floating address", || {
        ensure!(
            application::has_address(lab, by, ADDRESS)?,
            "{by} does not have it"
        );
        ensure!(
            !application::has_address(lab, by.peer(), ADDRESS).unwrap_or(false),
            "both nodes have it"
        );
        let connect = || {
            Ok(std::net::TcpStream::connect_timeout(
                &(ADDRESS, 6443).into(),
                Duration::from_secs(2),
            )?)
        };
        net::inside(lab.status()?.supervisor, connect)
    })?;
    Ok(epoch(row) - epoch(since))
}

fn hand_over(stage: &mut Stage, sickness: Sickness, reason: &str) -> Result<()> {
    let run = |script| move |lab: &Lab, node| lab.sh(node, script, SETTLE).map(drop);
    hand_over_between(stage, [&run(sickness.cause), &run(sickness.cure)], reason)
}

/// Something that is done to the first voter.
type Act<'a> = &'a dyn Fn(&Lab, Node) -> Result<()>;

pub(super) fn hand_over_between(
    stage: &mut Stage,
    [cause, cure]: [Act; 2],
    reason: &str,
) -> Result<()> {
    let (lab, from) = (&stage.lab, prepare(&stage.lab)?);
    let (to, before, (writer, clerk)) = (from.peer(), lab.status()?, start_clients(lab)?);
    let began = SystemTime::now();
    cause(lab, from)?;
    let served = wait_until_served(lab, &clerk, to, began)?;
    let moved = read_move(lab, to)?.context("the move has no record")?["began"]
        .as_f64()
        .context("no time")?;
    eprintln!(
        "measured: {reason}: the move began after {:.0} s, and {to} took a row after {served:.0} s",
        moved - epoch(began).floor()
    );
    let events = "/api/v1/namespaces/default/events?fieldSelector=reason=VoterRelieved";
    until("the reason everywhere", || {
        let (status, timeline) = (
            lab.try_run(to, &["two-node-ha", "status"], COMMAND)?.out,
            lab.sh(to, "two-node-ha timeline", COMMAND)?,
        );
        for said in [status, timeline, Api::of(lab, to)?.get(events)?.to_string()] {
            ensure!(
                Vec::from_iter(said.split_whitespace())
                    .join(" ")
                    .contains(reason),
                "{said}"
            );
        }
        Ok(())
    })?;
    eprint!(
        "{}",
        lab.try_run(to, &["two-node-ha", "status"], COMMAND)?.out
    );
    cure(lab, from)?;
    ensure!(prepare(lab)? == to, "the role has moved back");
    whole_again(lab, to, &before, 0)?;
    ensure!(
        lab.status()?.node(from).boot_id == before.node(from).boot_id,
        "{from} was reset"
    );
    stage.acks.extend(writer.stop());
    clerk.finish(lab)?;
    application::settle(lab)?;
    stage.check_writes()
}

/// The backing files are on that file system, so the node loses its copies with it.
fn survive_read_only_root(stage: &mut Stage) -> Result<()> {
    let (lab, from) = (&stage.lab, prepare(&stage.lab)?);
    let ((writer, clerk), began) = (start_clients(lab)?, SystemTime::now());
    let fail = "mount -o remount,errors=remount-ro /; echo lab >/sys/fs/ext4/$(basename $(findmnt -no SOURCE /))/trigger_fs_error";
    lab.sh(from, fail, COMMAND)?;
    let served = wait_until_served(lab, &clerk, from.peer(), began)?;
    eprintln!(
        "measured: a read-only root: {} took a row after {served:.0} s",
        from.peer()
    );
    eprint!(
        "{}",
        lab.try_run(from.peer(), &["two-node-ha", "status"], COMMAND)?
            .out
    );
    if lab.status()?.node(from).on {
        lab.cut(from)?;
    }
    super::switch_on(lab, from)?;
    agent::spare(lab, from, SETTLE)?;
    unfit::wait_until_well(lab, from.peer())?;
    stage.acks.extend(writer.stop());
    clerk.finish(lab)?;
    stage.check_writes()
}
