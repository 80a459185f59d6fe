//! Upgrades by apt from a released package to a newer one on a running cluster, one node after the other, under writes.
//!
//! The released package runs with its whole example file written out, as if an administrator had uncommented every
//! default.

mod apt;
mod backups;
mod configuration;

use crate::agent::{self, Status};
use crate::application::Clerk;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::{Writer, longest_gap, missing};
use crate::places::Places;
use crate::release::Release;
use crate::scenario::upgraded::carry;
use crate::scenario::{Length, SETTLE, Stage, copies_are_verified, in_sync};
use crate::snap::Setup;
use crate::{artefacts, both, encryption, form, progress, up};
use anyhow::{Context as _, Result, bail, ensure};
use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

const STEP: Duration = Duration::from_secs(120);

/// Upgrades from a release to the newest package of the repository; returns the exit code. Fails when the released
/// version does not come up, or the upgrade costs a write or the role.
pub fn run(places: &Places, plan: &up::Plan, from: Release, repository: &Path) -> Result<i32> {
    let lab = bring(places, plan, from)?;
    let upgrade = || upgrade(&lab, repository);
    match plan.snap.storage {
        true => backups::restore_site_after(&lab, upgrade),
        false => backups::restore_file_after(&lab, upgrade),
    }
    .inspect_err(|_| artefacts::collect(&lab, &places.name))?;
    Ok(0)
}

/// A lab with a cluster of the released version. The first node is the voter, the second one the spare.
pub fn bring(places: &Places, plan: &up::Plan, from: Release) -> Result<Lab> {
    let package = from.package(places)?;
    if plan.snap.witness {
        // The example has fence devices.
        let mut plan = up::Plan {
            package: Some(package),
            from: Some(from),
            ..plan.clone()
        };
        plan.snap.setup = Setup::New;
        let mut stage = Stage::raise(places, &plan, Length::Smoke)?;
        stage
            .settle()
            .inspect_err(|_| artefacts::collect(&stage.lab, &places.name))?;
        return Ok(stage.lab);
    }
    let toml = configuration::of(&package, plan)?;
    let bare = up::Plan {
        package: None,
        ..plan.clone()
    };
    let (kernel, disks) = up::prepare(places, &bare)?;
    let lab = up::lay_out(places, &bare, &kernel, [&disks[0], &disks[1]])?;
    for node in NODES {
        form::grow(&places.node(node.name()).join("disk.img"), plan.room.beyond)?;
    }
    install(&lab, &package, &toml).inspect_err(|_| artefacts::collect(&lab, &places.name))?;
    Ok(lab)
}

fn install(lab: &Lab, from: &Path, toml: &str) -> Result<()> {
    let masked = ["corosync", "pacemaker"].map(|unit| format!("systemd.mask={unit}.service"));
    up::boot_with(lab, &NODES, &masked.each_ref().map(String::as_str))?;
    form::kubernetes(lab)?;
    let package = fs::read(from).with_context(|| format!("read {}", from.display()))?;
    progress::step("installing the released package", || {
        both(|node| install_package(lab, node, &package)).map(drop)
    })?;
    form::make_ready(lab, toml)?;
    form::power_off(lab)?;
    up::boot(lab, &NODES)?;
    form::first_start(lab)?;
    progress::step("waiting for voter and spare", || {
        agent::wait_for(lab, Node::One, "the voter", SETTLE, Status::is_voter)?;
        agent::spare(lab, Node::Two, SETTLE).map(drop)
    })
}

/// Installs the package on the node.
pub fn install_package(lab: &Lab, node: Node, package: &[u8]) -> Result<()> {
    carry(lab, node, package, "/run/package.deb")?;
    let install =
        "DEBIAN_FRONTEND=noninteractive dpkg --install /run/package.deb; rm /run/package.deb";
    lab.sh(node, install, SETTLE).map(drop)
}

/// Upgrades the spare first, as the changelog says, and then the voter, which keeps serving.
pub fn one_at_a_time(
    lab: &Lab,
    writer: &Writer,
    install: impl Fn(Node) -> Result<()>,
) -> Result<()> {
    for node in [Node::Two, Node::One] {
        let before = database(lab, node)?;
        progress::step(&format!("today's package on {node}"), || install(node))?;
        match node {
            Node::One => agent::wait_for(lab, node, "the voter", SETTLE, Status::is_voter)?,
            _ => agent::spare(lab, node, SETTLE)?,
        };
        ensure!(
            before == database(lab, node)?,
            "the upgrade has restarted the datastore of {node}"
        );
        writer.wait_after(SystemTime::now(), STEP)?;
    }
    let fenced = lab.status()?.fencings;
    ensure!(fenced.is_empty(), "a node was fenced: {fenced:?}");
    Ok(())
}

/// Renews the written files and resources, and makes sure that `init` accepts the upgraded pair.
pub fn finish_upgrade(lab: &Lab) -> Result<()> {
    let voter = agent::voter(lab, SETTLE)?;
    let before = database(lab, voter)?;
    // 3: what would interrupt the datastore is left.
    let apply = |node| lab.sh(node, "two-node-ha apply --yes || test $? -eq 3", SETTLE);
    if !encryption::is_on(lab, voter)? {
        encryption::expect_refusal_behind_firewall(lab, || apply(voter))?;
    }
    for node in NODES {
        eprint!("{}", encryption::without_reconnection(lab, || apply(node))?);
        ensure!(
            encryption::is_on(lab, node.peer())?,
            "the replication is not encrypted"
        );
    }
    let wait = "crm_resource --wait && crm_mon -1 | grep 'ocf:two-node-ha:volume.*Started' && ! crm_mon -1R | grep ocf:linbit";
    lab.sh(voter, wait, SETTLE)?;
    ensure!(
        before == database(lab, voter)?,
        "`apply` has restarted the datastore"
    );
    form::log_in(lab, Node::One)?;
    lab.run(Node::One, &["two-node-ha", "init", "--yes"], SETTLE)?;
    form::log_out(lab)
}

/// Each node boots, the spare first. No block may change by that.
fn reboot_both(lab: &Lab) -> Result<()> {
    let voter = agent::voter(lab, SETTLE)?;
    for node in [voter.peer(), voter] {
        crate::scenario::copies_are_trusted(lab)?;
        lab.sh(node, "systemctl poweroff --no-block", STEP)?;
        crate::scenario::orderly_end::wait_for_end(lab, node, "poweroff")?;
        agent::wait_for(lab, node.peer(), "the voter", SETTLE, Status::is_voter)?;
        up::boot(lab, &[node])?;
        agent::spare(lab, node, SETTLE)?;
        in_sync(lab, node.peer())?;
    }
    copies_are_verified(lab)
}

fn upgrade(lab: &Lab, repository: &Path) -> Result<()> {
    let supervisor = lab.status()?.supervisor;
    let writer = Writer::paced(
        supervisor,
        "released",
        Duration::from_millis(40) * lab.snap().write_cost().pow(2),
    );
    writer.wait_count(20, STEP)?;
    with_rows(lab, || {
        print_longest_wait(lab, "the packages", || {
            one_at_a_time(lab, &writer, |node| apt::upgrade(lab, node, repository))
        })?;
        progress::step("a planned move by today's version", || {
            let line = ["two-node-ha", "move", Node::Two.name()];
            lab.run(Node::One, &line, SETTLE)?;
            agent::wait_for(lab, Node::Two, "the voter", SETTLE, Status::is_voter)?;
            agent::spare(lab, Node::One, SETTLE)
        })?;
        crate::application::settle(lab)?;
        print_longest_wait(lab, "apply and init", || finish_upgrade(lab))
    })?;
    progress::step("a reboot of each node", || reboot_both(lab))?;
    writer.wait_after(SystemTime::now(), STEP)?;
    let acks = writer.stop();
    for node in NODES {
        let lost = missing(supervisor, node, &acks)?;
        if !lost.is_empty() {
            bail!(
                "{node} lost {} of {} acknowledged writes",
                lost.len(),
                acks.len()
            );
        }
    }
    let gap = longest_gap(&acks).and_then(|(from, to)| to.duration_since(from).ok());
    println!(
        "acknowledged {}, lost 0, at most {} without a write (planned moves among it)",
        acks.len(),
        progress::seconds(gap.unwrap_or_default())
    );
    Ok(())
}

/// Does the work, and prints for how long a client of the voter has waited at most.
fn print_longest_wait(lab: &Lab, what: &str, work: impl FnOnce() -> Result<()>) -> Result<()> {
    let writer = Writer::faithful(
        lab.status()?.supervisor,
        &what.replace(' ', "-"),
        agent::voter(lab, SETTLE)?,
    );
    writer.wait_count(10, STEP)?;
    progress::step(what, work)?;
    writer.wait_after(SystemTime::now(), STEP)?;
    println!(
        "{what}: at most {} without a write",
        progress::seconds(writer.find_longest_gap())
    );
    Ok(())
}

/// Does the work while PostgreSQL takes rows, if the lab has it. Fails if one is lost, or if a node is reset.
pub fn with_rows(lab: &Lab, work: impl FnOnce() -> Result<()>) -> Result<()> {
    let list_ends = || {
        lab.status()
            .map(|status| NODES.map(|node| status.node(node).ends.len()))
    };
    let (before, clerk) = (
        list_ends()?,
        lab.snap().storage.then(|| Clerk::start(lab)).transpose()?,
    );
    work()?;
    ensure!(list_ends()? == before, "a node was reset");
    if let Some(clerk) = clerk {
        clerk.wait_for_row(agent::voter(lab, SETTLE)?, SystemTime::now())?;
        clerk.finish(lab)?;
    }
    Ok(())
}

/// The process of the datastore.
fn database(lab: &Lab, node: Node) -> Result<String> {
    let show = ["systemctl", "show", "-P", "MainPID", lab.datastore().unit()];
    lab.run(node, &show, STEP)
}
