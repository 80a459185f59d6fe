//! A PostgreSQL that takes rows is backed up to each kind of repository, and restored.

use super::administrator::{configure, empty_disks, expect_refusal, interrupt, wait_for_condition};
use super::vault::{self, KINDS, Kind, PASSWORD, Vault};
use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::application::api::{Api, PODS, each, until};
use crate::application::shop::{self, CLAIMS};
use crate::application::{self, Clerk};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::{agent, form, up};
use anyhow::{Result, ensure};
use serde_json::{Value, json};

pub const CLAIM: Scenario = Scenario {
    name: "storage-backup",
    proves: "after DROP TABLE one claim comes back from a directory, SFTP and S3 with every earlier row, also if that is killed, and nothing else is touched",
    run: restore_claim,
};

pub const SITE: Scenario = Scenario {
    name: "storage-fire",
    proves: "both nodes are destroyed, and a new pair gets objects, claims and pods from the repository, with every earlier row",
    run: restore_site,
};

/// Returns the backup's name, and the rows that were committed before it began.
fn back_up_under_writes(lab: &Lab, voter: Node, kind: Kind) -> Result<(String, Clerk)> {
    let before = Clerk::start(lab)?;
    vault::create(lab, voter, &kind.attach(lab, voter)?)?;
    let (during, before) = (Clerk::start(lab)?, before.pause());
    let name = vault::back_up(lab, voter)?;
    during.finish(lab)?;
    Ok((name, before))
}

/// Returns the directory of its files.
fn add_claim(api: Api, name: &str, mode: &str) -> Result<String> {
    let mut claim = shop::claim(name, "4Mi");
    claim["metadata"]["annotations"] = json!({"two-node-ha/backup": mode});
    api.send("POST", CLAIMS, &claim)?;
    locate(api, name, "4Mi")
}

fn locate(api: Api, name: &str, size: &str) -> Result<String> {
    Ok(format!(
        "/mnt/drbd1/claims/{}/data",
        shop::wait_for_size(api, name, size)?
    ))
}

fn delete_claim(api: Api, name: &str) -> Result<()> {
    let volume = format!(
        "/api/v1/persistentvolumes/{}",
        shop::wait_for_size(api, name, "4Mi")?
    );
    api.send(
        "PATCH",
        &volume,
        &json!({"spec": {"persistentVolumeReclaimPolicy": "Delete"}}),
    )?;
    api.delete(&format!("{CLAIMS}/{name}"))?;
    until("the volume to be deleted", || {
        ensure!(api.get(&volume).is_err(), "it is there");
        Ok(())
    })
}

fn list_other_containers(api: Api) -> Result<Vec<Value>> {
    Ok(each(&api.get(PODS)?["items"])
        .filter(|pod| pod["metadata"]["name"] != "shop-0")
        .map(|pod| pod["status"]["containerStatuses"][0]["containerID"].clone())
        .collect())
}

fn restore_claim(stage: &mut Stage) -> Result<()> {
    let (lab, voter) = (&stage.lab, agent::voter(&stage.lab, SETTLE)?);
    let (api, _vault) = (Api::of(lab, voter)?, Vault::start(lab, 2)?);
    let type_in = |script: &str| lab.sh(voter, script, SETTLE).map(|said| eprint!("{said}"));
    let (notes, others) = (
        add_claim(api, "notes", "live")?,
        list_other_containers(api)?,
    );
    type_in("two-node-ha doctor --json | grep -o 'default/notes is not in the last backup'")?;
    let mut restore = String::new();
    for kind in KINDS {
        type_in(&format!("echo earlier >{notes}/file"))?;
        let (name, rows) = back_up_under_writes(lab, voter, kind)?;
        type_in(&format!("echo later >{notes}/file"))?;
        shop::query(lab, voter, "drop table sales")?;
        restore = format!("two-node-ha restore {name} --yes --claim");
        let command = format!("{restore} data-shop-0 --timeout 400");
        if kind == Kind::S3 {
            expect_refusal(lab, voter.peer(), "two-node-ha backup", "Run this there")?;
            expect_refusal(lab, voter.peer(), &command, "Run this on the voter")?;
            type_in(&format!(
                "two-node-ha restore; two-node-ha restore {name} --dry-run; two-node-ha status --within 20 | grep 'backup  *to the repository'"
            ))?;
            ["restoring ", "ending the pods"]
                .iter()
                .try_for_each(|words| interrupt(lab, voter, &command, words))?;
            wait_for_condition(lab, voter, "claim-restore-unfinished", "data-shop-0")?;
        }
        type_in(&command)?;
        rows.finish(lab)?;
        type_in(&format!(
            "grep later {notes}/file; two-node-ha claims list; find /mnt/drbd1/claims/before-* | grep pg_control; rm -r /mnt/drbd1/claims/before-*"
        ))?;
    }
    type_in(&format!(
        "{restore} notes --as copy; grep later {notes}/file"
    ))?;
    expect_refusal(
        lab,
        voter,
        &format!("{restore} notes --as data-shop-0"),
        "exists already",
    )?;
    delete_claim(api, "notes")?;
    type_in(&format!("{restore} notes"))?;
    for name in ["copy", "notes"] {
        type_in(&format!(
            "cd {}; grep earlier file; ! fallocate -l 5M large",
            locate(api, name, "4Mi")?
        ))?;
        delete_claim(api, name)?;
    }
    ensure!(
        list_other_containers(api)? == others,
        "another pod has restarted"
    );
    configure(lab, None)
}

fn restore_site(stage: &mut Stage) -> Result<()> {
    let (lab, mut voter) = (&stage.lab, agent::voter(&stage.lab, SETTLE)?);
    let plain = lab.sh(voter, "cat /etc/two-node-ha.toml", COMMAND)?;
    let (_vault, cache) = (
        Vault::start(lab, 2)?,
        add_claim(Api::of(lab, voter)?, "cache", "off")?,
    );
    for kind in KINDS.into_iter().take(stage.length.choose(1, 3) as usize) {
        lab.sh(voter, &format!("touch {cache}/file"), COMMAND)?;
        let (name, rows) = back_up_under_writes(lab, voter, kind)?;
        voter = replace_both(stage, kind)?;
        kind.attach(lab, voter)?;
        // The new pair's schedule may come first.
        vault::back_up(lab, voter)?;
        shop::type_for_both(
            lab,
            voter,
            &format!(
                "two-node-ha restore; two-node-ha restore {name} --yes; [ -d {cache} ]; [ ! -e {cache}/file ]"
            ),
        )?;
        rows.finish(lab)?;
        application::settle(lab)?;
        stage.check_writes()?;
    }
    delete_claim(Api::of(lab, voter)?, "cache")?;
    NODES
        .iter()
        .try_for_each(|node| lab.write(*node, "/etc/two-node-ha.toml", plain.as_bytes()))?;
    NODES
        .iter()
        .try_for_each(|node| lab.sh(*node, "two-node-ha apply --yes", SETTLE).map(drop))
}

/// Two empty machines become a pair without applications, by the configuration that stock restic finds. Returns the voter.
fn replace_both(stage: &Stage, kind: Kind) -> Result<Node> {
    let lab = &stage.lab;
    NODES.iter().try_for_each(|node| lab.cut(*node).map(drop))?;
    empty_disks(stage, &NODES)?;
    let location = kind.attach(lab, Node::One)?;
    up::boot(lab, &NODES)?;
    vault::hand_out_secrets(lab)?;
    let toml = lab.sh(Node::One, &format!("set -a; . {PASSWORD}-env
        restic --no-cache -r {location} -p {PASSWORD} dump --tag datastore latest /datastore.tar >/run/datastore.tar; tar -xOf /run/datastore.tar two-node-ha.toml"), SETTLE)?;
    form::new_machines::configure(lab, &stage.plan, &toml)?;
    form::first_init(lab)?;
    vault::choose(lab, &location)?;
    let voter = agent::voter(lab, SETTLE)?;
    agent::spare(lab, voter.peer(), SETTLE)?;
    until("an empty storage", || {
        lab.sh(
            voter,
            r#"two-node-ha claims list --json | grep -F '"claims":[]'"#,
            COMMAND,
        )
    })?;
    Ok(voter)
}
