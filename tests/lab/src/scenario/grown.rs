//! The volume grows under writes, by what `status` says.

use super::administrator::{expect_refusal, type_remedy, wait_for_condition};
use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::Writer;
use crate::wait::{self, Seen};
use crate::{agent, both, ending, form, members, progress, up};
use anyhow::{Result, ensure};
use std::time::{Duration, SystemTime};

pub const CUT: Scenario = Scenario {
    name: "grown",
    proves: "the volume grows under writes by what `status` says, also with power cuts between the steps; a smaller size is refused",
    run: with_cuts,
};

pub const FULL: Scenario = Scenario {
    name: "grown-full",
    proves: "a full volume grows while the datastore is down, and a copy from before can still be restored",
    run: while_full,
};

/// In MiB. DRBD's bitmap gets another block with each.
const STEP: u32 = 128;

fn with_cuts(stage: &mut Stage) -> Result<()> {
    let (lab, size) = (&stage.lab, stage.plan.room.volume);
    let voter = agent::voter(lab, SETTLE)?;
    let writer = Writer::paced(
        lab.status()?.supervisor,
        "grown",
        Duration::from_millis(200),
    );
    writer.wait_count(20, SETTLE)?;
    configure(lab, size - 64)?;
    expect_refusal(lab, voter, "two-node-ha apply --yes", "cannot shrink")?;
    let settle = || {
        members::united(lab, SETTLE)?;
        let voter = super::copies_are_trusted(lab)?;
        writer.wait_after(SystemTime::now(), SETTLE)?;
        anyhow::Ok(voter)
    };

    // Both files are larger, and only the spare's loop device is: neither node has its metadata at the end.
    configure(lab, size + STEP)?;
    cut_at(
        lab,
        "size-unapplied",
        voter.peer(),
        "drbdadm",
        "[ $1 = resize ]",
        &NODES,
    )?;
    // DRBD has grown, and has not copied the new part.
    let resyncing = "grep --quiet Inconsistent /proc/drbd";
    let voter = settle()?;
    cut_at(
        lab,
        "size-unapplied",
        voter,
        "drbdsetup",
        resyncing,
        &[voter.peer()],
    )?;
    let voter = settle()?;
    cut_at(
        lab,
        "growth-unfinished",
        voter,
        "resize2fs",
        "true",
        &[voter],
    )?;
    let voter = settle()?;
    type_remedy(lab, voter.peer(), "growth-unfinished")?;
    expect_size(lab, size + STEP)?;

    // The spare takes over with its metadata moved, and the voter returns without that.
    configure(lab, size + 2 * STEP)?;
    cut_at(
        lab,
        "size-unapplied",
        voter,
        "drbdadm",
        "[ $1 = resize ]",
        &[voter],
    )?;
    type_remedy(lab, settle()?, "growth-unfinished")?;
    lab.sh(
        voter,
        "journalctl --dmesg --quiet --grep 'all blocks are out of sync'",
        COMMAND,
    )?;
    expect_size(lab, size + 2 * STEP)?;
    settle()?;
    stage.acks.extend(writer.stop());
    finish(stage)
}

/// Types the remedy of a condition on `node`, and cuts the power when it is about to run `program` there while `test`
/// holds. The nodes boot again once a survivor is the voter.
fn cut_at(
    lab: &Lab,
    id: &str,
    node: Node,
    program: &str,
    test: &str,
    victims: &[Node],
) -> Result<()> {
    progress::step(
        &format!("a cut of {victims:?} before {program} on {node}"),
        || {
            let command = wait_for_condition(lab, node, id, "")?;
            let script = format!(
                r#"cd $(mktemp --directory --tmpdir=/root); cp /usr/sbin/{program} .
            printf '%s\n' '#!/bin/sh' 'if {test} && grep --quiet held.service /proc/self/cgroup' \
                "then touch $PWD/reached; sleep infinity; fi" "exec $PWD/{program} \"\$@\"" >holding
            chmod +x holding; mount --bind holding /usr/sbin/{program}
            systemd-run --collect --unit=held {command} --yes
            until [ -e reached ]; do
                systemctl --quiet is-active held || {{ journalctl --unit=held >&2; exit 1; }}
                sleep 0.1
            done
            umount --lazy /usr/sbin/{program}"#
            );
            let fencings = lab.status()?.fencings.len();
            lab.sh(node, &script, SETTLE)?;
            victims
                .iter()
                .try_for_each(|victim| lab.cut(*victim).map(drop))?;
            if let [victim] = victims {
                lab.sh(victim.peer(), "systemctl stop held || true", COMMAND)?;
                wait::until("the fencing", SETTLE, || {
                    Ok(match lab.status()?.fencings.len() > fencings {
                        true => Seen::Ready(()),
                        false => Seen::NotYet(format!("{victim} is not fenced")),
                    })
                })?;
                agent::wait_for(
                    lab,
                    victim.peer(),
                    "the voter",
                    SETTLE,
                    agent::Status::is_voter,
                )?;
            }
            up::boot(lab, victims)?;
            // The survivor's lock lasts until it misses the command. Its end is no event for `status --watch`.
            wait::until("the end of the lock", SETTLE, || {
                Ok(match agent::status(lab, node.peer()) {
                    Ok(status) if !status.locked => Seen::Ready(()),
                    _ => Seen::NotYet("it is held, or the agent is silent".into()),
                })
            })
        },
    )
}

fn while_full(stage: &mut Stage) -> Result<()> {
    let (lab, size) = (&stage.lab, stage.plan.room.volume + 2 * STEP);
    let voter = agent::voter(lab, SETTLE)?;
    NODES.iter().try_for_each(|node| form::log_in(lab, *node))?;
    lab.sh(voter, "fsfreeze --freeze /mnt/drbd0", COMMAND)?;
    let copy = lab.sh(
        voter.peer(),
        "two-node-ha copies make | cut -d' ' -f1",
        SETTLE,
    )?;
    lab.sh(voter, "fsfreeze --unfreeze /mnt/drbd0", COMMAND)?;
    let writer = Writer::paced(lab.status()?.supervisor, "full", Duration::from_millis(200));
    writer.wait_count(20, SETTLE)?;
    // etcd would write on into the room that it has set aside for its log, so that is taken, too.
    let fill = "cd /mnt/drbd0
        systemctl kill --signal=STOP snap.k8s.etcd; sync
        find . -path '*/wal/*.tmp' -exec truncate --size=0 {} ';'
        find . -name '*.wal' -exec sh -c 'cp --sparse=always --preserve $0 piece; sync; mv $0 ballast.log; mv piece $0' {} ';'
        sync; fallocate --length $(df --output=avail --block-size=1 . | tail -1) ballast
        cat /dev/zero >>ballast || true
        systemctl kill --signal=KILL snap.k8s.etcd";
    lab.sh(voter, fill, SETTLE)?;
    wait_for_condition(lab, voter, "volume-full", "")?;
    let has_failed =
        "until journalctl --unit=snap.k8s.etcd --grep='no space left'; do sleep 1; done";
    lab.sh(voter, has_failed, SETTLE)?;
    let written = writer.count();
    configure(lab, size)?;
    let is_down = |status: &agent::Status| !status.is_voter();
    agent::wait_for(lab, voter, "the end of the voter", SETTLE, is_down)?;
    ensure!(
        writer.count() == written,
        "the datastore still takes writes"
    );
    type_remedy(lab, voter, "size-unapplied")?;
    writer.wait_after(SystemTime::now(), SETTLE)?;
    expect_size(lab, size)?;
    stage.acks.extend(writer.stop());
    stage.check_writes()?;

    stage.acks.clear();
    let lab = &stage.lab;
    let restore = format!("two-node-ha copies restore --both --yes {copy}");
    eprint!("{}", lab.sh(voter.peer(), &restore, 2 * SETTLE)?);
    let now = super::copies_are_trusted(lab)?;
    lab.sh(now, "test ! -e /mnt/drbd0/ballast", COMMAND)?;
    type_remedy(lab, voter, "growth-unfinished")?;
    expect_size(lab, size)?;
    finish(stage)
}

fn configure(lab: &Lab, size: u32) -> Result<()> {
    let edit = format!("sed -i 's/^size = .*/size = \"{size}MiB\"/' /etc/two-node-ha.toml; sync");
    both(|node| lab.sh(node, &edit, COMMAND)).map(drop)
}

/// The file system has so many MiB, but for DRBD's metadata, and nothing is left to apply.
pub(super) fn expect_size(lab: &Lab, size: u32) -> Result<()> {
    let voter = super::copies_are_trusted(lab)?;
    let measure =
        "dumpe2fs -h /dev/drbd0 | awk '/^Block count/ {n=$3} /^Block size/ {print int(n*$3/2^20)}'";
    let found: u32 = lab.sh(voter, measure, COMMAND)?.trim().parse()?;
    ensure!(
        found + 1 == size,
        "the file system has {found} of {size} MiB"
    );
    both(|node| lab.sh(node, "two-node-ha apply --dry-run", SETTLE)).map(drop)
}

/// Checks the writes and the copies, and ends the lab: other scenarios expect the usual volume.
pub(super) fn finish(stage: &Stage) -> Result<()> {
    super::copies_are_the_same(&stage.lab)?;
    stage.check_writes()?;
    ending::end(stage.lab.places())
}
