//! A backup under writes is restored: into its own cluster, with a power cut in the middle, and onto two empty machines.

use super::administrator::{configure, empty_disks, interrupt, warns};
use super::{COMMAND, SETTLE, Scenario, Stage, return_as_spare, runbook};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::{Ack, Writer, missing, outage};
use crate::snap::Datastore;
use crate::{agent, form, progress, up};
use anyhow::{Context as _, Result, ensure};
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "backed-up",
    proves: "a backup under writes has all that was acknowledged before it, and is restored through a power cut and onto two empty machines",
    run,
};

const NAME: &str = "backup.tar.gz";
/// In a node's directory on the host, so that it outlasts the node.
pub const FILE: &str = "/host/backup.tar.gz";
pub const RESTORE: &str = "two-node-ha restore --yes /host/backup.tar.gz";
const UNFINISHED: &str = "A restore has not finished";

/// Adds enough keys for several pages, and for a restore that can be cut. The lab's k8s-dqlite has a small volume, and
/// never compacts.
fn fill(lab: &Lab, node: Node) -> Result<()> {
    let bytes = if lab.datastore() == Datastore::Etcd {
        4096
    } else {
        256
    };
    lab.sh(
        node,
        &format!("lab-fill --count 1500 --bytes {bytes}"),
        SETTLE,
    )
    .map(drop)
}

fn run(stage: &mut Stage) -> Result<()> {
    let voter = agent::voter(&stage.lab, SETTLE)?;
    fill(&stage.lab, voter)?;
    let saved = back_up(stage, voter.peer())?;
    stage.acks.extend(saved);
    scheduled(&stage.lab, voter)?;
    into_its_own_cluster(stage, voter)?;
    let file = |node: Node| stage.lab.places().host_dir(node.name()).join(NAME);
    std::fs::rename(file(voter.peer()), file(Node::One))?;
    onto_empty_machines(stage)
}

/// Returns the writes that were acknowledged before the backup began.
fn back_up(stage: &Stage, node: Node) -> Result<Vec<Ack>> {
    let supervisor = stage.lab.status()?.supervisor;
    let writer = Writer::flood(supervisor, "saved", node.peer());
    writer.wait_count(1000, COMMAND)?;
    let began = SystemTime::now();
    eprint!(
        "{}",
        runbook::typed(
            &stage.lab,
            node,
            &format!("two-node-ha backup {FILE}"),
            SETTLE
        )?
    );
    let ended = SystemTime::now();
    let mut acks = writer.stop();
    let during: Vec<Ack> = acks
        .iter()
        .filter(|ack| (began..ended).contains(&ack.acked))
        .cloned()
        .collect();
    eprintln!(
        "during the backup: {:.0} writes a second, and for {} none",
        during.len() as f64 / ended.duration_since(began)?.as_secs_f64(),
        progress::seconds(outage(&during))
    );
    acks.retain(|ack| ack.acked < began);
    Ok(acks)
}

/// The timer's service keeps as many as it is told, hands each over, and its failure is a warning.
fn scheduled(lab: &Lab, node: Node) -> Result<()> {
    let settings =
        "[backup]\nschedule = \"weekly\"\nkeep = 1\ncommand = 'cat >/run/sent/$BACKUP_NAME'";
    configure(lab, Some(settings))?;
    let start =
        "systemctl is-active two-node-ha-backup.timer; systemctl start two-node-ha-backup.service";
    ensure!(
        lab.sh(node, start, SETTLE).is_err(),
        "a command that fails was no failure"
    );
    warns(lab, node, "A backup has failed", true)?;
    let again = format!(
        "mkdir /run/sent; {start}
        cmp /run/sent/* /var/backups/two-node-ha/*
        two-node-ha backup - | two-node-ha backup --check -
        rm -r /run/sent /var/backups/two-node-ha"
    );
    lab.sh(node, &again, SETTLE)?;
    warns(lab, node, "A backup has failed", false)?;
    configure(lab, None)
}

fn into_its_own_cluster(stage: &Stage, voter: Node) -> Result<()> {
    let (lab, spare) = (&stage.lab, voter.peer());
    let supervisor = lab.status()?.supervisor;
    let writer = Writer::start(supervisor, "later");
    writer.wait_count(20, COMMAND)?;
    let later = writer.stop();
    fill(lab, voter)?;
    form::log_in(lab, spare)?;
    lab.run(voter, &["sync"], COMMAND)?;
    interrupt(lab, spare, RESTORE, "keys are written")?;
    lab.cut(voter)?;
    agent::wait_for(lab, spare, "the voter", SETTLE, agent::Status::is_voter)?;
    return_as_spare::switch_on(lab, voter)?;
    agent::spare(lab, voter, SETTLE)?;
    for node in NODES {
        warns(lab, node, UNFINISHED, true)?;
        let off = &format!(
            "systemctl start {0}; ! systemctl is-active {0}",
            lab.datastore().unit_of("kube-apiserver")
        );
        lab.sh(node, off, COMMAND)
            .with_context(|| format!("{node} serves half a restore"))?;
    }
    let said = runbook::typed(lab, spare, RESTORE, SETTLE)?;
    eprint!("{said}");
    ensure!(
        said.contains("  filler"),
        "the first restore was not cut:\n{said}"
    );
    stage.check_writes()?;
    let gone = missing(supervisor, spare, &later)?.len();
    ensure!(
        gone == later.len(),
        "only {gone} of {} later writes are gone",
        later.len()
    );

    let back = "two-node-ha restore --yes /var/backups/two-node-ha/*-before-restore.tar.gz";
    eprint!("{}", runbook::typed(lab, spare, back, SETTLE)?);
    let gone = missing(supervisor, spare, &later)?;
    ensure!(gone.is_empty(), "the way back lacks {gone:?}");
    Ok(())
}

/// Loses both nodes, and sets a new cluster up with the configuration in haone's [`FILE`].
pub fn begin_anew(stage: &mut Stage) -> Result<()> {
    for node in NODES {
        stage.lab.cut(node)?;
    }
    empty_disks(stage, &NODES)?;
    let lab = &stage.lab;
    let masks = [
        "systemd.mask=corosync.service",
        "systemd.mask=pacemaker.service",
    ];
    up::boot_with(lab, &NODES, &masks)?;
    let configuration = format!("tar --extract --gzip --to-stdout --file {FILE} two-node-ha.toml");
    let toml = lab.sh(Node::One, &configuration, COMMAND)?;
    form::kubernetes(lab)?;
    form::make_ready(lab, &toml)?;
    form::power_off(lab)?;
    up::boot(lab, &NODES)?;
    stage.started = false;
    stage.settle()
}

fn onto_empty_machines(stage: &mut Stage) -> Result<()> {
    let saved = std::mem::take(&mut stage.acks);
    begin_anew(stage)?;
    let lab = &stage.lab;
    let lacking = missing(lab.status()?.supervisor, Node::One, &saved)?.len();
    ensure!(lacking == saved.len(), "the machines are not empty");
    form::log_in(lab, Node::One)?;
    eprint!("{}", runbook::typed(lab, Node::One, RESTORE, SETTLE)?);
    lab.run(Node::One, &["rm", FILE], COMMAND)?;
    form::log_out(lab)?;
    stage.acks = saved;
    stage.check_writes()
}
