//! A released version makes a backup before the upgrade, and today's version restores it afterwards.

use super::STEP;
use crate::application::{self, Clerk, shop};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::{Writer, missing};
use crate::scenario::SETTLE;
use crate::scenario::backed_up::{FILE, RESTORE};
use crate::scenario::vault::{self, Kind, Vault};
use crate::{agent, form, progress};
use anyhow::{Result, ensure};

/// The backup is a file with the datastore.
pub fn restore_file_after(lab: &Lab, upgrade: impl FnOnce() -> Result<()>) -> Result<()> {
    let back_up = || lab.run(Node::One, &["two-node-ha", "backup", FILE], SETTLE);
    restore_after(lab, back_up, upgrade, |_| {
        form::log_in(lab, Node::One)?;
        lab.sh(Node::One, RESTORE, SETTLE).map(drop)
    })
}

/// The backup is in a repository, and has the claims. PostgreSQL's table is dropped before the restore.
pub fn restore_site_after(lab: &Lab, upgrade: impl FnOnce() -> Result<()>) -> Result<()> {
    let (_vault, voter) = (Vault::start(lab, 2)?, agent::voter(lab, SETTLE)?);
    vault::create(lab, voter, &Kind::S3.attach(lab, voter)?)?;
    let back_up = || vault::back_up(lab, voter);
    restore_after(lab, back_up, upgrade, |name| {
        let voter = agent::voter(lab, SETTLE)?;
        application::settle(lab)?;
        shop::query(lab, voter, "drop table sales")?;
        shop::type_for_both(lab, voter, &format!("two-node-ha restore {name} --yes"))?;
        application::settle(lab)?;
        vault::back_up(lab, agent::voter(lab, SETTLE)?).map(drop)
    })
}

/// Fails unless the keys and rows from before the backup are there in the end, and no key from after it.
fn restore_after(
    lab: &Lab,
    back_up: impl FnOnce() -> Result<String>,
    upgrade: impl FnOnce() -> Result<()>,
    restore: impl FnOnce(&str) -> Result<()>,
) -> Result<()> {
    let supervisor = lab.status()?.supervisor;
    let write = |name| {
        let writer = Writer::start(supervisor, name);
        writer.wait_count(20, STEP).map(|_| writer.stop())
    };
    let clerk = lab
        .snap()
        .storage
        .then(|| Clerk::start(lab).map(Clerk::pause))
        .transpose()?;
    let saved = write("saved")?;
    let backup = back_up()?;
    let later = write("later")?;
    upgrade()?;
    progress::step("restoring the released version's backup", || {
        restore(&backup)
    })?;
    for node in NODES {
        let lost = missing(supervisor, node, &saved)?;
        ensure!(lost.is_empty(), "{node} lacks keys of the backup: {lost:?}");
        ensure!(
            missing(supervisor, node, &later)?.len() == later.len(),
            "{node} still has keys from after the backup"
        );
    }
    if let Some(clerk) = clerk {
        clerk.finish(lab)?;
    }
    println!("restored {} keys of the backup", saved.len());
    Ok(())
}
