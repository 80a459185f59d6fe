//! A datastore that is full, damaged or missing. Each scenario types what `status` says, and ends with every key.

use super::administrator::{expect_refusal, interrupt};
use super::cannot_take_over::wait_for_status;
use super::sickness::{
    self, BACKUP, FILLER, SPOIL_LOG, back_up, churn, damage, follow, set_quota, wait_for_advice,
    with_etcdctl,
};
use super::{COMMAND, SETTLE, Scenario, Stage, whole_again};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::{Ack, Writer};
use crate::snap::Datastore;
use crate::{agent, both, form};
use anyhow::{Result, ensure};

pub const QUOTA: Scenario = Scenario {
    name: "at-quota",
    proves: "etcd's quota is a warning, then a failure that moves nothing; `compact` cures it, and so does `restore`",
    run: |stage| play(stage, reach_quota),
};

pub const ROOM: Scenario = Scenario {
    name: "out-of-room",
    proves: "a volume with little room is a warning, and afterwards the cause of etcd's end",
    run: |stage| play(stage, run_out_of_room).and_then(|()| super::grown::finish(stage)),
};

pub const LOG: Scenario = Scenario {
    name: "spoilt-log",
    proves: "status names the damaged log, and `restore` keeps it and brings the backup into an empty datastore",
    run: |stage| play(stage, spoil_log),
};

pub const CUT_LOG: Scenario = Scenario {
    name: "log-cut-short",
    proves: "an etcd that has cut its own log short and never answers is restored, also after Pacemaker has given up",
    run: |stage| play(stage, spoil_length),
};

pub const FILES: Scenario = Scenario {
    name: "files-missing",
    proves: "status names the datastore's missing files, and a `restore` that is killed half-way goes on",
    run: |stage| play(stage, remove_files),
};

pub const SNAPSHOT: Scenario = Scenario {
    name: "etcd-snapshot",
    proves: "a file of `etcdctl snapshot save` is restored, and half of one is refused",
    run: |stage| play(stage, restore_snapshot),
};

/// Writes, has the voter's datastore fall sick and recover, writes again, and looks for all writes.
fn play(stage: &mut Stage, story: fn(&Lab, Node) -> Result<()>) -> Result<()> {
    let lab = &stage.lab;
    let (voter, before) = (agent::voter(lab, SETTLE)?, lab.status()?);
    let write = |when: &str| -> Result<Vec<Ack>> {
        let writer = Writer::start(before.supervisor, &format!("{when}{}", stage.acks.len()));
        writer.wait_count(20, SETTLE)?;
        Ok(writer.stop())
    };
    let earlier = write("well")?;
    NODES.iter().try_for_each(|node| form::log_in(lab, *node))?;
    story(lab, voter)?;
    let later = write("cured")?;
    let revisions = |acks: &[Ack]| {
        acks.iter()
            .map(|ack| ack.revision)
            .collect::<Vec<_>>()
            .into_iter()
    };
    ensure!(
        lab.datastore() != Datastore::Etcd || revisions(&earlier).max() < revisions(&later).min(),
        "etcd's revision has gone back"
    );
    sickness::clear_away(lab)?;
    form::log_out(lab)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    whole_again(lab, agent::voter(lab, SETTLE)?, &before, 0)?;
    stage.acks.extend(earlier.into_iter().chain(later));
    stage.check_writes()
}

fn reach_quota(lab: &Lab, voter: Node) -> Result<()> {
    set_quota(lab, voter, true)?;
    churn(
        lab,
        voter,
        "two-node-ha status --here --json | grep -q etcd-nearly-full",
    )?;
    wait_for_advice(lab, voter.peer(), "etcd-nearly-full", "two-node-ha compact")?;
    churn(lab, voter, "false")?;
    let advice = wait_for_advice(lab, voter.peer(), "etcd-alarm", "NOSPACE")?;
    expect_refusal(lab, voter.peer(), &advice[0], "on the voter")?;
    follow(lab, voter, &advice[0])?;
    wait_for_status(lab, voter, 0, &format!("{voter} is the voter"))?;

    back_up(lab, voter)?;
    churn(lab, voter, "false")?;
    let said = follow(lab, voter, "two-node-ha restore FILE")?;
    ensure!(
        said.contains("before-restore.tar.gz") && said.contains("its files are kept"),
        "the full datastore was not kept"
    );
    set_quota(lab, agent::voter(lab, SETTLE)?, false)
}

fn run_out_of_room(lab: &Lab, voter: Node) -> Result<()> {
    sickness::fill_volume(lab, voter, 22)?;
    wait_for_advice(lab, voter.peer(), "volume-nearly-full", "defragmentation")?;
    churn(lab, voter, "false")?;
    let advice = wait_for_advice(lab, voter, "datastore-down", "lack of room")?;
    both(|node| {
        lab.sh(
            node,
            &format!("sed -i 's/^size = .*/{}/' /etc/two-node-ha.toml", advice[0]),
            COMMAND,
        )
    })?;
    for command in &advice[1..] {
        follow(lab, voter, command)?;
    }
    lab.run(agent::voter(lab, SETTLE)?, &["rm", FILLER], COMMAND)
        .map(drop)
}

fn spoil_log(lab: &Lab, voter: Node) -> Result<()> {
    back_up(lab, voter.peer())?;
    let (script, file) = match lab.datastore() {
        Datastore::Etcd => (SPOIL_LOG, ".wal"),
        _ => (
            "cd /mnt/drbd0/k8s-dqlite; printf XXXX | dd of=$(ls -v open-* | head -n 1) bs=1 seek=300 conv=notrunc status=none",
            "open-",
        ),
    };
    damage(lab, voter, script)?;
    let advice = wait_for_advice(lab, voter.peer(), "datastore-damaged", file)?;
    eprint!("{}", wait_for_status(lab, voter, 3, "damaged")?);
    let restore = || follow(lab, voter.peer(), &advice[0]).map(drop);
    match lab.datastore() {
        Datastore::Etcd => cancel_stop_during(lab, restore)?,
        _ => restore()?,
    }
    let kept = both(|node| {
        lab.sh(
            node,
            "grep -rlas XXXX /var/lib/two-node-ha/quarantine || true",
            COMMAND,
        )
    })?;
    ensure!(
        kept.concat().contains(file),
        "the damaged log is not in the quarantine"
    );
    Ok(())
}

/// Asks for the API server's start while a restore stops it, as a starting k8sd does.
fn cancel_stop_during(lab: &Lab, restore: impl FnOnce() -> Result<()>) -> Result<()> {
    let start = "systemd-run --unit=lab-cancel --remain-after-exit sh -c '
        until [ -e /var/lib/two-node-ha/restoring ] && systemctl list-jobs | grep -q \"kube-apiserver.service *stop\"; do sleep 0.2; done
        systemctl start --no-block snap.k8s.kube-apiserver'";
    both(|node| lab.sh(node, start, COMMAND))?;
    restore()?;
    let end = "systemctl show -P SubState lab-cancel; systemctl stop lab-cancel";
    let states = both(|node| lab.sh(node, end, COMMAND))?;
    ensure!(
        states.concat().contains("exited"),
        "no start has met the restore's stop: {states:?}"
    );
    Ok(())
}

fn spoil_length(lab: &Lab, voter: Node) -> Result<()> {
    with_etcdctl(
        lab,
        voter,
        "for n in 1 2 3 4 5 6; do etcdctl put cut $(printf %0300d 7); done",
    )?;
    lab.sh(voter, "lab-fill --count 300", SETTLE)?;
    back_up(lab, voter)?;
    // Each record begins with its length in eight bytes. This goes back from a value to the one of its record.
    let script = "cd /mnt/drbd0/etcd/member/wal; file=$(ls *.wal | tail -n 1)
        at=$(grep -abom 1 $(printf %0300d 7) $file | sed -n '1s/:.*//p'); at=$((at / 8 * 8))
        until od -An -tx1 -j $at -N 10 $file | grep -q '01 00 00 00 00 00 .. 08 02'; do at=$((at - 8)); done
        printf XXXXXXX | dd of=$file bs=1 seek=$at conv=notrunc status=none";
    damage(lab, voter, script)?;
    wait_for_advice(lab, voter, "datastore-down", ".wal.broken")?;
    let give_up = "for node in haone hatwo; do attrd_updater -N $node -n 'fail-count-ha_k8s_failover_service#start_0' -U INFINITY; done
        crm_resource --wait";
    lab.sh(voter, give_up, SETTLE)?;
    let advice = wait_for_advice(lab, voter, "datastore-down", ".wal.broken")?;
    expect_refusal(
        lab,
        voter,
        &format!("two-node-ha restore --yes {BACKUP}"),
        "add --replace",
    )?;
    follow(lab, voter, &advice[2]).map(drop)
}

fn remove_files(lab: &Lab, voter: Node) -> Result<()> {
    let missing = if lab.datastore() == Datastore::Etcd {
        lab.sh(voter, "rm /mnt/drbd0/etcd/member/snap/db", COMMAND)?;
        let advice = wait_for_advice(lab, voter, "datastore-damaged", "runs on")?;
        follow(lab, voter, &format!("{} {BACKUP}", advice[0]))?;
        "/mnt/drbd0/etcd/member/snap/db"
    } else {
        back_up(lab, voter)?;
        "/mnt/drbd0/k8s-dqlite"
    };
    damage(lab, voter, &format!("rm -rf {missing}"))?;
    wait_for_status(lab, voter, 3, "NO NODE IS THE VOTER")?;
    let advice = wait_for_advice(lab, voter, "datastore-damaged", missing)?;
    // At the line that no node is the voter, in either spelling: Pacemaker has stopped the role.
    interrupt(
        lab,
        voter,
        &format!("two-node-ha restore --yes {BACKUP}"),
        "  N",
    )?;
    both(|node| {
        lab.sh(
            node,
            "while pgrep -f 'init-nod[e]'; do sleep 1; done",
            SETTLE,
        )
    })?;
    let said = follow(lab, voter, &format!("{} 2>&1", advice[0]))?;
    ensure!(
        said.contains("restarting the containers that may watch")
            == (lab.datastore() != Datastore::Etcd),
        "what is left to do is not said"
    );
    let other = agent::voter(lab, SETTLE)?.peer();
    follow(lab, other, &format!("two-node-ha move {other}")).map(drop)
}

fn restore_snapshot(lab: &Lab, voter: Node) -> Result<()> {
    with_etcdctl(
        lab,
        voter,
        &format!(
            "etcdctl snapshot save {BACKUP}; etcdctl del --prefix /registry/configmaps; head -c 16k {BACKUP} >/run/half"
        ),
    )?;
    expect_refusal(
        lab,
        voter,
        "two-node-ha restore --yes /run/half",
        "incomplete",
    )?;
    follow(
        lab,
        voter,
        &format!("rm /run/half; two-node-ha backup --check {BACKUP}; two-node-ha restore FILE"),
    )
    .map(drop)
}
