//! A disk fails while another fault is not repaired yet. Each scenario ends by what `status` says to type.

use super::administrator::expect_refusal;
use super::sickness::wait_for_advice;
use super::witness_decides::start_writer;
use super::{COMMAND, SETTLE, Scenario, Stage, runbook, switch_on};
use crate::application::Clerk;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::{Ack, Writer, missing};
use crate::wait::{self, Seen};
use crate::{agent, form, up};
use anyhow::{Context, Result, ensure};
use std::time::SystemTime;

pub const PLUG: Scenario = Scenario {
    name: "disk-and-plug",
    proves: "the voter's disk fails while the spare is off; the spare's older copy is not served, and the disk returns with every write",
    run: |stage| lose_and_return(stage, &DATASTORE),
};

pub const STANDBY: Scenario = Scenario {
    name: "disk-and-standby",
    proves: "the voter's disk dies during the spare's maintenance; the older copy waits through a power cut, until a person accepts it",
    run: |stage| lose_for_good(stage, &DATASTORE, Absence::Standby),
};

pub const TAKEOVER: Scenario = Scenario {
    name: "disk-and-failure",
    proves: "the survivor's disk dies after a takeover; a person accepts the former voter's copy, whose epoch is older",
    run: |stage| lose_for_good(stage, &DATASTORE, Absence::Takeover),
};

pub const OUTAGE: Scenario = Scenario {
    name: "disk-and-outage",
    proves: "the spare's disk dies, and then both nodes lose their power; the newest copy is served with nothing typed",
    run: |stage| start_beside_dead_disk(stage, &DATASTORE),
};

pub const REGRET: Scenario = Scenario {
    name: "disk-given-up",
    proves: "a disk returns after its writes were given up; it is not served, and no later write is lost",
    run: |stage| give_up_and_return(stage, &DATASTORE),
};

pub const RESYNC: Scenario = Scenario {
    name: "disk-and-resync",
    proves: "the voter's disk dies in the middle of a resync; the runbook's commands serve the spare's copy from before",
    run: |stage| lose_during_resync(stage, &DATASTORE),
};

pub const STORAGE_PLUG: Scenario = Scenario {
    name: "storage-plug",
    proves: "the storage's disk fails while the spare is off; the older copy is not mounted, and the disk returns with every row",
    run: |stage| lose_and_return(stage, &STORAGE),
};

pub const STORAGE_STANDBY: Scenario = Scenario {
    name: "storage-standby",
    proves: "the storage's disk dies during the spare's maintenance; the older copy is mounted only once a person accepts it",
    run: |stage| lose_for_good(stage, &STORAGE, Absence::Standby),
};

pub const STORAGE_OUTAGE: Scenario = Scenario {
    name: "storage-outage",
    proves: "the spare's disk for the storage dies, and then both nodes lose their power; every row is back with nothing typed",
    run: |stage| start_beside_dead_disk(stage, &STORAGE),
};

/// One of the two volumes.
pub(super) struct Volume {
    pub(super) file: &'static str,
    resource: &'static str,
    /// What the ids of its conditions begin with.
    prefix: &'static str,
}

pub(super) const DATASTORE: Volume = Volume {
    file: "/opt/drbd0-backstore",
    resource: "r0",
    prefix: "",
};

const STORAGE: Volume = Volume {
    file: "/opt/drbd1-backstore",
    resource: "r1",
    prefix: "storage-",
};

/// Why the other node misses writes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Absence {
    Standby,
    Takeover,
}

impl Volume {
    /// Makes every read and write fall beyond the end of the device.
    pub(super) fn destroy(&self, lab: &Lab, node: Node) -> Result<()> {
        let file = self.file;
        let script = format!(
            "loop=$(losetup --noheadings --output NAME --associated {file})
            truncate --size=512 {file}; losetup --set-capacity $loop; sync {file}"
        );
        lab.sh(node, &script, COMMAND).map(drop)
    }

    /// Waits for a condition about the disk of `of`, asks `doctor` too, and returns the commands of the remedy.
    fn expect(
        &self,
        lab: &Lab,
        on: Node,
        (id, of): (&str, Node),
        words: &str,
    ) -> Result<Vec<String>> {
        let commands = wait_for_advice(lab, on, &format!("{}{id}", self.prefix), words)?;
        for command in ["status --within 20", "doctor"] {
            // A peer that starts its pods may be too busy to answer at once.
            let script = format!("two-node-ha {command}");
            let said = wait::until(&format!("`{command}` to name the disk"), SETTLE, || {
                let said = lab.try_run(on, &["sh", "-c", &script], SETTLE)?;
                let text = said.out.split_whitespace().collect::<Vec<_>>().join(" ");
                let is_named = text.contains(&format!("{of}'s disk for"));
                Ok(if is_named && text.contains(self.file) {
                    Seen::Ready((said, text))
                } else {
                    Seen::NotYet(text)
                })
            });
            let (said, text) = said?;
            ensure!(
                !text.contains("end of the resync"),
                "`{command}` promises a resync: {text}"
            );
            if command != "doctor" {
                eprint!("{}", said.out);
                ensure!(
                    id != "newest-copy-lost" || said.code == 3,
                    "`status` has ended with {}",
                    said.code
                );
            }
        }
        Ok(commands)
    }

    /// Waits until the stale node has DRBD up, and Pacemaker nothing left to do. Neither node may be primary then.
    pub(super) fn expect_unserved(&self, lab: &Lab, stale: Node) -> Result<()> {
        let resource = self.resource;
        let up = format!("until drbdadm dstate {resource} | grep -v Diskless; do sleep 1; done");
        lab.sh(stale, &up, SETTLE)?;
        // The datastore's resource agent waits for a connection, and has DRBD try again at each start.
        let settle = format!(
            "until crm_mon -1 | grep -q 'Online:.*haone.*hatwo'; do sleep 1; done
            crm_resource --wait --timeout=120s || true; drbdadm role {resource}; drbdadm dstate {resource}"
        );
        let state = lab.sh(stale, &settle, SETTLE)?;
        ensure!(
            !state.contains("Primary") && !state.contains("UpToDate"),
            "DRBD on {stale} takes its older copy for current: {state}"
        );
        Ok(())
    }

    /// Gives the node a new disk, and types the command of the remedy.
    pub(super) fn replace(&self, lab: &Lab, node: Node) -> Result<()> {
        let script = format!("rm {}; systemctl poweroff --no-block", self.file);
        lab.sh(node, &script, COMMAND)?;
        lab.wait_off(node, SETTLE)?;
        up::boot(lab, &[node])?;
        let voter = node.peer();
        agent::wait_for(lab, voter, "the voter", SETTLE, agent::Status::is_voter)?;
        let commands = self.expect(lab, voter, ("disk-failed", node), "replace")?;
        type_with_login(lab, voter, &commands)
    }
}

/// Types the first `replace` of a remedy.
fn type_with_login(lab: &Lab, voter: Node, commands: &[String]) -> Result<()> {
    form::log_in(lab, voter)?;
    type_advice(lab, voter, commands, "replace", " --yes")?;
    lab.sh(voter, "rm -r /root/.ssh", COMMAND).map(drop)
}

fn type_advice(lab: &Lab, on: Node, commands: &[String], word: &str, more: &str) -> Result<()> {
    let command = commands.iter().find(|command| command.contains(word));
    let command = command.with_context(|| format!("the remedy has no `{word}`: {commands:?}"))?;
    eprint!(
        "{}",
        runbook::typed(lab, on, &format!("{command}{more}"), 2 * SETTLE)?
    );
    Ok(())
}

/// The writes that were acknowledged, and the client that knows its rows.
pub(super) type Written = (Vec<Ack>, Option<Clerk>);

/// The clients of the API, and of PostgreSQL if the lab has that.
pub(super) struct Clients(Writer, Option<Clerk>);

impl Clients {
    pub(super) fn start(stage: &Stage) -> Result<Self> {
        let clerk = stage.lab.snap().storage.then(|| Clerk::start(&stage.lab));
        Ok(Self(start_writer(stage)?, clerk.transpose()?))
    }

    /// Waits until the voter has taken some more writes of both.
    pub(super) fn wait(&self, lab: &Lab) -> Result<()> {
        self.0.wait_count(self.0.count() + 10, SETTLE)?;
        let Some(clerk) = &self.1 else { return Ok(()) };
        clerk
            .wait_for_row(agent::voter(lab, SETTLE)?, SystemTime::now())
            .map(drop)
    }

    pub(super) fn stop(self) -> Written {
        (self.0.stop(), self.1.map(Clerk::pause))
    }
}

/// Every write and every row of these clients has to be there.
pub(super) fn check_all(stage: &mut Stage, (acks, clerk): Written) -> Result<()> {
    super::copies_are_trusted(&stage.lab)?;
    stage.acks.extend(acks);
    stage.check_writes()?;
    clerk.map_or(Ok(()), |clerk| clerk.finish(&stage.lab).map(drop))
}

fn lose_and_return(stage: &mut Stage, volume: &Volume) -> Result<()> {
    let (lab, clients) = (&stage.lab, Clients::start(stage)?);
    let voter = agent::voter(lab, SETTLE)?;
    let spare = voter.peer();
    clients.0.wait_after(lab.cut(spare)?, SETTLE)?;
    clients.wait(lab)?;
    // The disk takes no write, as a worn-out SSD does, and keeps its data.
    lab.sh(voter, &format!("chattr +i {}", volume.file), COMMAND)?;
    wait_for_advice(
        lab,
        voter,
        &format!("{}newest-copy-lost", volume.prefix),
        "",
    )?;
    switch_on(lab, spare)?;
    volume.expect_unserved(lab, spare)?;
    let commands = volume.expect(lab, spare, ("newest-copy-lost", voter), "")?;
    lab.sh(voter, &format!("chattr -i {}", volume.file), COMMAND)?;
    type_advice(lab, voter, &commands, "attach", "")?;
    clients.wait(lab)?;
    check_all(stage, clients.stop())
}

fn lose_for_good(stage: &mut Stage, volume: &Volume, absence: Absence) -> Result<()> {
    let (lab, early) = (&stage.lab, Clients::start(stage)?);
    let (first, kept) = (agent::voter(lab, SETTLE)?, early.stop());
    let stale = if absence == Absence::Standby {
        first.peer()
    } else {
        first
    };
    let voter = stale.peer();
    if absence == Absence::Standby {
        runbook::typed(
            lab,
            voter,
            &format!("two-node-ha maintenance on {stale}"),
            SETTLE,
        )?;
    } else {
        lab.cut(stale)?;
        agent::wait_for(lab, voter, "the voter", SETTLE, agent::Status::is_voter)?;
    }
    let late = Clients::start(stage)?;
    late.wait(lab)?;
    volume.destroy(lab, voter)?;
    volume.expect(lab, voter, ("newest-copy-lost", voter), "")?;
    let (late_acks, late_rows) = late.stop();
    if absence == Absence::Standby {
        let off = format!("two-node-ha maintenance off {stale}");
        expect_refusal(lab, voter, &off, "it had the newest data")?;
    } else {
        switch_on(lab, stale)?;
    }
    volume.expect_unserved(lab, stale)?;
    if absence == Absence::Standby && volume.prefix.is_empty() {
        cut_both(lab)?;
        volume.expect_unserved(lab, stale)?;
    }
    let commands = volume.expect(
        lab,
        stale,
        ("newest-copy-lost", voter),
        "without those writes, on",
    )?;
    let alone = commands
        .iter()
        .find_map(|command| command.split_once(" --give-up"));
    let (alone, _) = alone.context("the remedy has no `alone`")?;
    expect_refusal(lab, stale, &format!("{alone} --yes"), "--give-up")?;
    expect_refusal(
        lab,
        voter,
        &format!("{alone} --yes"),
        "it had the newest data",
    )?;
    type_advice(lab, stale, &commands, "--give-up", " --yes")?;

    let after = Clients::start(stage)?;
    after.wait(lab)?;
    let after = after.stop();
    // Otherwise the node without a disk would run no pods until its repair.
    let epoch = agent::status(lab, stale)?.epoch;
    agent::wait_for(lab, voter, "the epoch", SETTLE, |status| {
        status.epoch == epoch
    })?;
    volume.replace(lab, voter)?;
    // The scenario proves nothing unless the copy was older.
    let lost = match late_rows.filter(|_| !volume.prefix.is_empty()) {
        Some(rows) => rows.count(lab)?.1,
        None => missing(lab.status()?.supervisor, stale, &late_acks)?,
    };
    ensure!(!lost.is_empty(), "no write was given up");
    eprintln!("{} writes were given up", lost.len());
    check_all(stage, kept)?;
    check_all(stage, after)
}

/// The spare goes on standby, and the voter writes on alone. Returns the voter, and the writes that both copies have.
fn leave_spare_behind(stage: &Stage) -> Result<(Node, Written)> {
    let (lab, early) = (&stage.lab, Clients::start(stage)?);
    let (voter, kept) = (agent::voter(lab, SETTLE)?, early.stop());
    let on = format!("two-node-ha maintenance on {}", voter.peer());
    runbook::typed(lab, voter, &on, SETTLE)?;
    let late = Clients::start(stage)?;
    late.wait(lab)?;
    late.stop();
    Ok((voter, kept))
}

fn give_up_and_return(stage: &mut Stage, volume: &Volume) -> Result<()> {
    let (lab, (lost, kept)) = (&stage.lab, leave_spare_behind(stage)?);
    let chosen = lost.peer();
    let clients = Clients::start(stage)?;
    lab.sh(lost, &format!("chattr +i {}", volume.file), COMMAND)?;
    wait_for_advice(lab, lost, "newest-copy-lost", "")?;
    clients.stop();
    let off = format!("two-node-ha maintenance off {chosen}");
    expect_refusal(lab, lost, &off, "it had the newest data")?;
    let commands = volume.expect(lab, chosen, ("newest-copy-lost", lost), "writes, on")?;
    type_advice(lab, chosen, &commands, "--give-up", " --yes")?;
    let after = Clients::start(stage)?;
    after.wait(lab)?;
    // The attach is what an administrator tries first.
    let back = format!(
        "chattr -i {}; drbdadm attach {}",
        volume.file, volume.resource
    );
    lab.sh(lost, &back, COMMAND)?;
    let commands = volume.expect(lab, chosen, ("disk-failed", lost), "--overwrite")?;
    type_with_login(lab, chosen, &commands)?;
    after.wait(lab)?;
    let after = after.stop();
    check_all(stage, kept)?;
    check_all(stage, after)
}

fn lose_during_resync(stage: &mut Stage, volume: &Volume) -> Result<()> {
    let (lab, (lost, kept)) = (&stage.lab, leave_spare_behind(stage)?);
    let (partial, resource) = (lost.peer(), volume.resource);
    let pause = format!("drbdadm pause-sync {resource}; crm node online {partial}");
    lab.sh(lost, &pause, COMMAND)?;
    let begun =
        format!("until drbdadm dstate {resource} | grep ^Inconsistent; do sleep 1; done 2>&1");
    lab.sh(partial, &begun, SETTLE)?;
    let clients = Clients::start(stage)?;
    volume.destroy(lab, lost)?;
    volume.expect(lab, partial, ("newest-copy-lost", lost), "copies list")?;
    clients.stop();
    let give_up = format!("two-node-ha alone --give-up {lost} --yes");
    expect_refusal(lab, partial, &give_up, "no usable copy")?;
    let list = format!("two-node-ha copies list | grep -o '{resource}-[0-9][0-9A-Z]*' | tail -1");
    let name = lab.sh(partial, &list, COMMAND)?;
    let entry = runbook::commands("The disk with the newest data has failed");
    let way = entry
        .iter()
        .skip_while(|line| !line.contains("copies list"));
    let mut said = String::new();
    for line in way.take(3) {
        let line = line.replace("hatwo", partial.name());
        said = runbook::typed(lab, partial, &line.replace("NAME", name.trim()), SETTLE)?;
    }
    let commands: Vec<_> = said.lines().map(str::to_owned).collect();
    type_advice(lab, partial, &commands, "crm node", "")?;
    volume.expect_unserved(lab, partial)?;
    type_advice(lab, partial, &commands, "--give-up", " --yes")?;
    let after = Clients::start(stage)?;
    after.wait(lab)?;
    let after = after.stop();
    volume.replace(lab, lost)?;
    check_all(stage, kept)?;
    check_all(stage, after)
}

fn start_beside_dead_disk(stage: &mut Stage, volume: &Volume) -> Result<()> {
    let (lab, clients) = (&stage.lab, Clients::start(stage)?);
    let voter = agent::voter(lab, SETTLE)?;
    let spare = voter.peer();
    volume.destroy(lab, spare)?;
    volume.expect(lab, voter, ("disk-failed", spare), "")?;
    clients.wait(lab)?;
    cut_both(lab)?;
    clients.wait(lab)?;
    let all = clients.stop();
    volume.replace(lab, spare)?;
    check_all(stage, all)
}

pub(super) fn cut_both(lab: &Lab) -> Result<()> {
    crate::both(|node| lab.cut(node))?;
    up::boot(lab, &NODES)
}
