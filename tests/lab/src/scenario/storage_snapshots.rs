//! Snapshots and clones of claims.

use super::administrator::{expect_refusal, interrupt, kubectl};
use super::{COMMAND, SETTLE, Scenario, Stage, copies_are_trusted, switch_on};
use crate::agent;
use crate::application::api::{Api, PODS, each, until};
use crate::application::shop::{self, CLAIMS, claim, wait_for_size};
use crate::application::{self, Clerk, Store};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::{Instant, SystemTime};

pub const ROLLED_BACK: Scenario = Scenario {
    name: "storage-rollback",
    proves: "after DROP TABLE and a pulled plug, a rollback has every row from before the snapshot; a power cut in a rollback leaves whole data; a clone starts beside its original",
    run: roll_back,
};

pub const CRAMMED: Scenario = Scenario {
    name: "storage-crammed",
    proves: "a claim is rewritten again and again under ten snapshots on a full storage, and no claim gets ENOSPC; the schedule's snapshot gives way to a claim",
    run: cram,
};

/// PostgreSQL on a clone of its claim, with another fsGroup.
const TWIN: &str = r#"
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: twin}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 128Mi}}
  dataSource: {kind: PersistentVolumeClaim, name: data-shop-0}
---
apiVersion: v1
kind: Pod
metadata: {name: twin}
spec:
  hostNetwork: true
  automountServiceAccountToken: false
  securityContext: {runAsUser: 999, runAsGroup: 999, fsGroup: 2000}
  volumes: [{name: data, persistentVolumeClaim: {claimName: twin}}]
  containers:
    - name: postgresql
      image: localhost/postgresql:1
      imagePullPolicy: Never
      command: [postgres, -D, /data/pg, -h, 0.0.0.0, -p, "5433", -k, "", -c, hba_file=/etc/hba, -c, jit=off, -c, shared_buffers=16MB]
      volumeMounts: [{name: data, mountPath: /data}]
"#;

const ALL_ROWS: &str = Store::SHOP.spell_list();

fn expect_rows(lab: &Lab, voter: Node, store: Store, wanted: &[String]) -> Result<()> {
    let there = BTreeSet::from_iter(until("the rows", || store.query(lab, voter, ALL_ROWS))?);
    let lost = Vec::from_iter(wanted.iter().filter(|row| !there.contains(*row)));
    ensure!(
        lost.is_empty() && !wanted.is_empty(),
        "rows are lost: {lost:?}"
    );
    eprintln!("all {} earlier rows are there", wanted.len());
    application::ran_once(lab)
}

fn type_in(lab: &Lab, node: Node, script: &str) -> Result<()> {
    lab.sh(node, script, SETTLE).map(|said| eprint!("{said}"))
}

fn list(lab: &Lab, voter: Node) -> Result<Vec<String>> {
    let listed: Value =
        serde_json::from_str(&lab.sh(voter, "two-node-ha snapshots list --json", COMMAND)?)?;
    Ok(each(&listed["snapshots"])
        .filter_map(|one| Some(one["name"].as_str()?.to_owned()))
        .collect())
}

fn delete_all(lab: &Lab, voter: Node) -> Result<()> {
    let names = list(lab, voter)?.join(" ");
    type_in(
        lab,
        voter,
        &format!("two-node-ha snapshots list; two-node-ha snapshots delete --yes {names}"),
    )
}

/// Returns the new voter, once it serves the claims and has a spare.
fn pull_plug(lab: &Lab, voter: Node) -> Result<Node> {
    lab.cut(voter)?;
    until("the storage on the survivor", || {
        lab.sh(
            voter.peer(),
            "mountpoint /mnt/drbd1; two-node-ha claims list",
            COMMAND,
        )
    })?;
    switch_on(lab, voter)?;
    copies_are_trusted(lab)
}

fn roll_back(stage: &mut Stage) -> Result<()> {
    let (lab, voter) = (&stage.lab, copies_are_trusted(&stage.lab)?);
    let during = Clerk::start(lab)?;
    let (earlier, began) = (shop::query(lab, voter, ALL_ROWS)?, Instant::now());
    let taken: Value = serde_json::from_str(&lab.sh(
        voter,
        "two-node-ha snapshots take data-shop-0 --name good --json",
        SETTLE,
    )?)?;
    let took = began.elapsed();
    during.wait_for_row(voter, SystemTime::now())?;
    eprintln!(
        "measured: {taken} in {took:.1?}; the longest time without a row was {:.1?}",
        during.find_longest_gap()
    );
    during.finish(lab)?;
    expect_refusal(
        lab,
        voter,
        "two-node-ha snapshots take data-shop-0 --name good",
        "exists",
    )?;
    expect_refusal(
        lab,
        voter,
        "two-node-ha snapshots take data-shop-0 data",
        "default/data is no bound claim",
    )?;
    expect_refusal(
        lab,
        voter.peer(),
        "two-node-ha snapshots list",
        "Run this on the voter",
    )?;
    shop::query(lab, voter, "drop table sales; create table later (id text)")?;

    let voter = pull_plug(lab, voter)?;
    until("PostgreSQL", || {
        shop::query(lab, voter, "select id from later")
    })?;
    type_in(lab, voter, "two-node-ha snapshots rollback good --yes")?;
    expect_rows(lab, voter, Store::SHOP, &earlier)?;
    ensure!(
        shop::query(lab, voter, "select id from later").is_err(),
        "the later table is left"
    );

    // Back to what the rollback has replaced, which is cut and given up.
    let replaced = list(lab, voter)?
        .pop()
        .filter(|name| name.starts_with("before-rollback-"));
    let undo = format!(
        "two-node-ha snapshots rollback --yes {}",
        replaced.context("what the claim had is no snapshot")?
    );
    drop(Clerk::start(lab)?);
    let rows = shop::query(lab, voter, ALL_ROWS)?;
    type_in(lab, voter, "two-node-ha snapshots delete good --yes")?;
    interrupt(lab, voter, &undo, "ending the pods")?;
    let voter = pull_plug(lab, voter)?;
    type_in(lab, voter, "two-node-ha restore --cancel --yes")?;
    expect_rows(lab, voter, Store::SHOP, &rows)?;
    delete_all(lab, voter)?;
    clone(lab, voter)?;
    application::settle(lab)
}

fn clone(lab: &Lab, voter: Node) -> Result<()> {
    let (api, during) = (Api::of(lab, voter)?, Clerk::start(lab)?);
    let earlier = shop::query(lab, voter, ALL_ROWS)?;
    kubectl(lab, voter, "apply", TWIN)?;
    let volume = wait_for_size(api, "twin", "128Mi")?;
    let twin = Store::PostgreSql(5433);
    expect_rows(lab, voter, twin, &earlier)?;
    twin.query(lab, voter, "drop table sales")?;
    until("the clone's group", || {
        let found = lab.sh(
            voter,
            &format!(
                "cd /mnt/drbd1/claims/{volume}/data; stat -c %g:%a . pg pg/PG_VERSION | xargs"
            ),
            COMMAND,
        )?;
        ensure!(found.trim() == "2000:2777 2000:2700 2000:600", "{found}");
        Ok(())
    })?;
    during.finish(lab)?;
    api.delete(&format!("{PODS}/twin"))?;
    api.delete(&format!("{CLAIMS}/twin"))
}

fn set_schedule(lab: &Lab, change: &str) -> Result<()> {
    let script = format!("sed -i '{change}' /etc/two-node-ha.toml; two-node-ha apply --yes");
    NODES
        .iter()
        .try_for_each(|node| lab.sh(*node, &script, SETTLE).map(drop))
}

fn cram(stage: &mut Stage) -> Result<()> {
    let (lab, voter) = (&stage.lab, copies_are_trusted(&stage.lab)?);
    set_schedule(lab, r#"/^\[storage]/a snapshot_schedule = "weekly""#)?;
    let (api, clerk) = (Api::of(lab, voter)?, Clerk::start(lab)?);
    let add = |name: &str, size: &str| -> Result<String> {
        api.send("POST", CLAIMS, &claim(name, size))?;
        Ok(format!(
            "/mnt/drbd1/claims/{}/data",
            wait_for_size(api, name, size)?
        ))
    };
    until("the snapshot of the schedule", || {
        lab.sh(
            voter,
            "two-node-ha snapshots list | grep scheduled-",
            COMMAND,
        )
    })?;
    let busy = add("busy", "8Mi")?;
    let rewrite = |flags: &str| {
        format!(
            "dd if=/dev/urandom of={busy}/file bs=64k count=112 conv=notrunc,fsync status=none {flags}"
        )
    };
    type_in(
        lab,
        voter,
        &format!(
            "for n in $(seq 10); do {}; md5sum <{busy}/file >/run/sum-$n; two-node-ha snapshots take busy --name s$n; done",
            rewrite("")
        ),
    )?;

    // One claim for all the room that the ten leave.
    let listed: Value =
        serde_json::from_str(&lab.sh(voter, "two-node-ha snapshots list --json", COMMAND)?)?;
    let own = each(&listed["snapshots"]).filter(|one| one["scheduled"] == false);
    let held: u64 = own.filter_map(|one| one["room"].as_u64()).sum();
    ensure!(
        (70 << 20..72 << 20).contains(&held),
        "ten times 7 MiB are counted as {held} bytes"
    );
    let usage = agent::status(lab, voter)?
        .storage
        .as_ref()
        .and_then(|own| own.usage)
        .context("the voter has no storage")?;
    let rest = (usage.capacity - usage.claimed - held) >> 20;
    let filler = add("filler", &format!("{rest}Mi"))?;
    ensure!(
        list(lab, voter)?.len() == 10,
        "the schedule's snapshot has not given way"
    );
    let shop = format!(
        "/mnt/drbd1/claims/{}/data",
        wait_for_size(api, "data-shop-0", "128Mi")?
    );
    type_in(lab, voter, &format!(
        "fallocate -l $(($(df --output=avail -m {shop} | tail -1) - 20))M {shop}/ballast
        for n in $(seq 10); do {}; {}; done
        dd if=/dev/zero of={filler}/file bs=1M count={} conv=fsync status=none; {}
        df -m /mnt/drbd1 {busy} {filler} {shop}; two-node-ha status --within 20 | grep 'for snapshots'",
        rewrite(""), rewrite("oflag=direct"), rest - 1, rewrite(""),
    ))?;
    expect_refusal(
        lab,
        voter,
        "two-node-ha snapshots take busy",
        "snapshots list",
    )?;
    clerk.wait_for_row(voter, SystemTime::now())?;
    clerk.finish(lab)?;

    set_schedule(lab, "/^snapshot_schedule/d")?;
    api.delete(&format!("{CLAIMS}/filler"))?;
    until("the filler's room", || {
        lab.sh(
            voter,
            &format!("[ ! -e {filler} ]; [ ! -e /mnt/drbd1/deleted ]; rm -f {shop}/ballast"),
            COMMAND,
        )
    })?;
    type_in(
        lab,
        voter,
        "two-node-ha snapshots rollback s3 --claim busy --as third --yes",
    )?;
    let third = wait_for_size(api, "third", "8Mi")?;
    type_in(
        lab,
        voter,
        &format!("md5sum </mnt/drbd1/claims/{third}/data/file | cmp - /run/sum-3"),
    )?;
    let deleting = serde_json::json!({"spec": {"persistentVolumeReclaimPolicy": "Delete"}});
    api.send(
        "PATCH",
        &format!("/api/v1/persistentvolumes/{third}"),
        &deleting,
    )?;
    ["busy", "third"]
        .iter()
        .try_for_each(|name| api.delete(&format!("{CLAIMS}/{name}")))?;
    delete_all(lab, voter)
}
