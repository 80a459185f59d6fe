//! Makes the datastore sick, and cures it by what `status` says. Scenarios and the campaign share this.

use super::{COMMAND, SETTLE, runbook};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::wait::{self, Seen};
use crate::{agent, both};
use anyhow::{Context as _, Result};

pub const BACKUP: &str = "/root/saved";
pub const FILLER: &str = "/mnt/drbd0/filler";
const ARGUMENTS: &str = "/var/snap/k8s/common/args/etcd";
const ETCDCTL: &str = "cd /etc/kubernetes/pki; etcdctl() { /host/etcdctl --endpoints=https://127.0.0.1:2379 --cacert=etcd/ca.crt \
    --cert=apiserver-etcd-client.crt --key=apiserver-etcd-client.key --dial-timeout=20s --command-timeout=60s \"$@\"; }";

/// Overwrites bytes of an entry in etcd's newest log that is not its last, which etcd would take for torn.
pub const SPOIL_LOG: &str = "cd /mnt/drbd0/etcd/member/wal; file=$(ls *.wal | tail -n 1)
    at=$(head -c 4M $file | grep -abo /registry/ | sed -n '1s/:.*//p')
    printf XXXX | dd of=$file bs=1 seek=${at:-5000} conv=notrunc,fsync status=none";

/// Runs a script that can call this machine's etcdctl.
pub fn with_etcdctl(lab: &Lab, node: Node, script: &str) -> Result<String> {
    let copy = lab.places().host_dir(node.name()).join("etcdctl");
    if !copy.exists() {
        std::fs::copy("/usr/bin/etcdctl", copy)
            .context("copy etcdctl, which `tests/install-deps test` installs")?;
    }
    lab.sh(node, &format!("{ETCDCTL}\n{script}"), SETTLE)
}

/// Waits until `status` has this condition with these words. Returns the commands of its remedy.
pub fn wait_for_advice(lab: &Lab, node: Node, id: &str, words: &str) -> Result<Vec<String>> {
    wait::until(&format!("the condition {id}"), SETTLE, || {
        let said = lab.try_run(
            node,
            &["two-node-ha", "status", "--json", "--within", "20"],
            COMMAND,
        )?;
        let status: serde_json::Value = serde_json::from_str(&said.out)?;
        let mut all = status["conditions"].as_array().into_iter().flatten();
        let Some(found) = all.find(|one| one["id"] == id && one.to_string().contains(words)) else {
            return Ok(Seen::NotYet(status["conditions"].to_string()));
        };
        eprintln!("{found}");
        let quoted = found["remedy"].as_str().unwrap_or_default().split('`');
        Ok(Seen::Ready(
            quoted.skip(1).step_by(2).map(str::to_owned).collect(),
        ))
    })
}

/// Types a command of a remedy, with [`BACKUP`] for its file, and answers yes.
pub fn follow(lab: &Lab, node: Node, command: &str) -> Result<String> {
    let command = command
        .replace("FILE", &format!("{BACKUP} --yes"))
        .replace(" apply", " apply --yes");
    let said = runbook::typed(lab, node, &command, 3 * SETTLE)?;
    eprint!("{said}");
    Ok(said)
}

pub fn back_up(lab: &Lab, node: Node) -> Result<()> {
    follow(
        lab,
        node,
        &format!("rm -f {BACKUP}; two-node-ha backup {BACKUP}"),
    )
    .map(drop)
}

/// Runs a script while the datastore stands still, and then kills that.
pub fn damage(lab: &Lab, voter: Node, script: &str) -> Result<()> {
    let unit = lab.datastore().unit();
    let script = format!(
        "pid=$(systemctl show -P MainPID {unit}); test $pid != 0; kill -STOP $pid\n{script}\nsync; cd /; kill -KILL $pid"
    );
    lab.sh(voter, &script, COMMAND).map(drop)
}

/// Restarts etcd with a quota of one and a half times its size and 8 MiB, or with its default.
pub fn set_quota(lab: &Lab, voter: Node, is_small: bool) -> Result<()> {
    let size: u64 = lab
        .sh(voter, "stat -c %s /mnt/drbd0/etcd/member/snap/db", COMMAND)?
        .trim()
        .parse()?;
    let change = match is_small {
        true => format!(
            "echo --quota-backend-bytes={} >>{ARGUMENTS}",
            size * 3 / 2 + (8 << 20)
        ),
        false => format!("sed -i /quota-backend-bytes/d {ARGUMENTS}"),
    };
    both(|node| lab.sh(node, &change, COMMAND))?;
    with_etcdctl(
        lab,
        voter,
        "snap restart k8s.etcd; until etcdctl get /; do sleep 1; done",
    )?;
    agent::voter(lab, SETTLE).map(drop)
}

/// Writes one key again and again, until etcd refuses or `enough` succeeds.
pub fn churn(lab: &Lab, voter: Node, enough: &str) -> Result<()> {
    with_etcdctl(
        lab,
        voter,
        &format!("until {enough}; do head -c 700k /dev/zero | etcdctl put churn || break; done"),
    )
    .map(drop)
}

/// Leaves so many MiB of the volume free.
pub fn fill_volume(lab: &Lab, voter: Node, left: u32) -> Result<()> {
    lab.sh(
        voter,
        &format!("fallocate --length 1T {FILLER} || true; truncate --size=-{left}M {FILLER}; sync"),
        SETTLE,
    )
    .map(drop)
}

/// Removes what a cure keeps, of which the nodes' disks would hold only a few.
pub fn clear_away(lab: &Lab) -> Result<()> {
    let script = format!(
        "rm -rf {BACKUP} /var/backups/two-node-ha /var/lib/two-node-ha/quarantine/*-before-restore-*"
    );
    NODES
        .iter()
        .try_for_each(|node| lab.sh(*node, &script, COMMAND).map(drop))
}
