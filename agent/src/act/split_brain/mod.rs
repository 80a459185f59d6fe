//! Executes single steps of a split brain's resolution on this node.
//!
//! The planner's machine decides when a step is due. Each step is idempotent, and rechecks its preconditions right
//! before anything destructive. That covers state that has changed since the decision, and state that the machine does
//! not see, such as DRBD's generation UUID.

pub mod copy;
#[cfg(test)]
mod guards;
#[cfg(test)]
mod tests;

use std::time::Duration;

use two_node_ha_command::{Call, Interrupt, Runner, succeed};
use two_node_ha_config::Config;
use two_node_ha_disk as disk;
use two_node_ha_host::store::Record;
use two_node_ha_pacemaker::{ban, ban_against};
use two_node_ha_planner::observation::{Known, Mount, Role};
use two_node_ha_planner::record::{CopyMade, Resolution};
use two_node_ha_planner::split_brain::admission::{Admission, compare};
use two_node_ha_planner::split_brain::ban_id;
use two_node_ha_planner::split_brain::plan::Step;
use two_node_ha_planner::split_brain::side::{Cluster, Disk, Link, Side};

use crate::act::Progress;
use crate::observe::split_brain as sides;
use crate::observe::split_brain::{Logs, NodeContext};
use crate::observe::volume_access::VolumeAccess;

/// The time limit of a command of DRBD or Pacemaker.
const COMMAND: Duration = Duration::from_secs(60);

pub trait Copier: Send + Sync + std::fmt::Debug {
    /// Copies DRBD's backing device, while nothing writes to it, unless `interrupt` is set, and reads the copy back.
    /// Returns its name.
    fn copy(&self, interrupt: &Interrupt, progress: &mut Progress<'_>) -> Result<String, String>;

    /// Fails if that copy is gone or damaged.
    fn require(&self, name: &str) -> Result<(), String>;
}

/// The executor of these steps, with the interfaces that it uses.
#[derive(Clone, Copy)]
pub struct Executor<'a> {
    pub here: NodeContext<'a>,
    pub runner: &'a dyn Runner,
    pub copier: &'a dyn Copier,
    /// Whether the failover unit holds the role on this node.
    pub held: bool,
    /// Set when the step should stop early because this node has other work.
    pub interrupt: &'a Interrupt,
}

impl Executor<'_> {
    fn config(&self) -> &Config {
        self.here.config
    }

    fn resource(&self) -> &str {
        &self.config().volume.resource
    }

    fn observe(&self) -> Side {
        // Access is always granted: only the worker reports the volume as free, and it is running this code.
        let access = VolumeAccess::default();
        sides::side(self.here, self.runner, self.held, Logs::Unread, &access)
    }

    /// Executes a step. For [`Step::Forget`], the worker has changed the journal before. The error tells the operator
    /// what prevented the step, and what to do.
    pub fn take(
        &self,
        step: &Step,
        asked: &Resolution,
        progress: &mut Progress<'_>,
    ) -> Result<(), String> {
        let side = self.observe();
        match compare(
            &side.resolution,
            step,
            asked,
            (self.here.node, self.config().volume.kind()),
        )? {
            Admission::Due => {}
            Admission::Taken => return Ok(()),
        }
        match step {
            Step::Begin => self.begin(&side, asked),
            Step::Ban => self.ban(&asked.loser),
            Step::Demote => {
                let noted = self.recorded(&side, asked)?;
                self.require_unused(&side, &noted)?;
                self.drbdadm(&["secondary"])
            }
            Step::Disconnect => {
                let noted = self.recorded(&side, asked)?;
                self.require_unused(&side, &noted)?;
                if side.role == Role::Primary
                    || matches!(side.link, Link::Connected | Link::Resyncing)
                {
                    return Err(format!(
                        "{} is not disconnected as it is now ({})",
                        self.here.node, side.summary
                    ));
                }
                self.drbdadm(&["disconnect"])
            }
            Step::Copy => self.copy(&side, asked, progress),
            Step::Discard => self.discard(&side, asked),
            Step::Connect => {
                let noted = self.recorded(&side, asked)?;
                if noted.winner != self.here.node {
                    return Err(format!("{} is not the node that is kept", self.here.node));
                }
                if side.link == Link::StandAlone {
                    self.drbdadm(&["connect"])?;
                }
                Ok(())
            }
            Step::Unban => self.unban(&asked.loser),
            Step::Finish => self.finish(&side, asked),
            Step::Forget(_) => {
                self.retry_winner(&side, asked);
                Ok(())
            }
        }
    }

    /// Clears the failures of the winner's voter, which has refused to start while a node knew the loser's epoch.
    /// Otherwise no voter would run until the end of the resync. If this fails, `finish` clears them.
    fn retry_winner(&self, side: &Side, asked: &Resolution) {
        if asked.loser != self.here.node || !matches!(side.cluster, Cluster::Here { .. }) {
            return;
        }
        let voter = &self.config().pacemaker.failover_resource;
        let words = ["--cleanup", "--resource", voter, "--node", &asked.winner];
        if let Err(why) = self.pacemaker("crm_resource", words) {
            tracing::warn!(
                "the voter on {} may start only at the end of the resolution: {why}",
                asked.winner
            );
        }
    }

    fn begin(&self, side: &Side, asked: &Resolution) -> Result<(), String> {
        let names = [&asked.winner, &asked.loser];
        let known = |name: &&String| self.config().node(name.as_str()).is_some();
        if asked.winner == asked.loser || !names.iter().all(known) {
            return Err(format!(
                "{} and {} are not the two nodes",
                asked.winner, asked.loser
            ));
        }
        if let Some(noted) = side.noted() {
            if noted.discarding.is_some() && side.disk != Disk::UpToDate {
                return Err(format!(
                    "the data of {} is being discarded already, and is no longer intact",
                    noted.loser
                ));
            }
        }
        let fresh =
            Resolution::new(&asked.winner, &asked.loser, asked.without_copy).marked(&asked.mark);
        self.write(&fresh)
    }

    fn write(&self, resolution: &Resolution) -> Result<(), String> {
        let state = self.here.paths.state();
        disk::private_directory(&state)
            .map_err(|error| format!("creating {}: {error}", state.display()))?;
        resolution
            .write(&self.here.paths.resolution())
            .map_err(|error| error.to_string())
    }

    /// Returns the resolution recorded on this node. Fails unless it matches the requested resolution.
    fn recorded(&self, side: &Side, asked: &Resolution) -> Result<Resolution, String> {
        match &side.resolution {
            Known::Present(noted)
                if (&noted.winner, &noted.loser) == (&asked.winner, &asked.loser) =>
            {
                Ok(noted.clone())
            }
            Known::Present(noted) => Err(format!(
                "{} has recorded a resolution that keeps {}",
                self.here.node, noted.winner
            )),
            Known::Absent => Err(format!("{} has recorded no resolution", self.here.node)),
            Known::Unreadable(why) => Err(why.clone()),
        }
    }

    /// Checks that this node is the split-brain victim, and has neither the volume mounted nor the voter's role.
    fn require_unused(&self, side: &Side, noted: &Resolution) -> Result<(), String> {
        if noted.loser != self.here.node {
            return Err(format!("the data of {} is to be kept", self.here.node));
        }
        if side.mount != Mount::None || side.held {
            return Err(format!(
                "{} is still in use here",
                self.config().volume.kind()
            ));
        }
        Ok(())
    }

    /// Checks that this node is the split-brain victim, and that nothing writes to its copy or is about to.
    fn require_quiet_loser(&self, side: &Side, asked: &Resolution) -> Result<Resolution, String> {
        let noted = self.recorded(side, asked)?;
        if noted.loser != self.here.node {
            return Err(format!("the data of {} is to be kept", self.here.node));
        }
        if side.role != Role::Secondary || side.mount != Mount::None || side.held {
            return Err(format!(
                "{} is in use on {} ({}, {:?})",
                self.config().volume.kind(),
                self.here.node,
                side.summary,
                side.mount
            ));
        }
        if side.link != Link::StandAlone {
            return Err(format!("DRBD is not disconnected here ({})", side.summary));
        }
        Ok(noted)
    }

    fn copy(
        &self,
        side: &Side,
        asked: &Resolution,
        progress: &mut Progress<'_>,
    ) -> Result<(), String> {
        let mut noted = self.require_quiet_loser(side, asked)?;
        let before = (side.generation.clone()?.current, side.writes.clone());
        let name = self.copier.copy(self.interrupt, progress)?;
        let after = self.observe();
        let after = (after.generation?.current, after.writes);
        if before != after {
            return Err(format!(
                "the data changed while it was copied ({name}): {before:?} became {after:?}"
            ));
        }
        noted.copy = Some(CopyMade {
            name,
            generation: after.0,
            writes: after.1,
        });
        self.write(&noted)
    }

    fn discard(&self, side: &Side, asked: &Resolution) -> Result<(), String> {
        let mut noted = self.require_quiet_loser(side, asked)?;
        let generation = side.generation.clone()?.current;
        let half = side.disk != Disk::UpToDate && noted.discarding.is_some();
        match &noted.copy {
            _ if half => {}
            Some(copy) if copy.generation == generation && copy.writes == side.writes => {
                if let Err(why) = self.copier.require(&copy.name) {
                    (noted.copy, noted.discarding) = (None, None);
                    self.write(&noted)?;
                    return Err(format!(
                        "nothing was discarded: {why}. The same command makes a new copy"
                    ));
                }
            }
            Some(copy) => {
                return Err(format!(
                    "the copy {} is of generation {:016X}, and the data here is of {generation:016X}, or \
                     has been written to since",
                    copy.name, copy.generation
                ));
            }
            None if noted.without_copy => {}
            None => {
                return Err(format!(
                    "there is no copy of the data of {}",
                    self.here.node
                ));
            }
        }
        if !half {
            // Recorded before DRBD begins, so that the reason is known if this node is found half overwritten.
            noted.discarding = Some(generation);
            self.write(&noted)?;
        }
        tracing::warn!(
            "discarding the data of {} in favour of that of {}",
            asked.loser,
            asked.winner
        );
        self.drbdadm(&["connect", "--discard-my-data"])
    }

    /// Ends the resolution, and clears the resource failures that it caused in Pacemaker. Otherwise Pacemaker would not
    /// start DRBD on a node whose fail count is too high, and the volume would stay unreplicated.
    fn finish(&self, side: &Side, asked: &Resolution) -> Result<(), String> {
        if side.noted().is_some() {
            self.recorded(side, asked)?;
        }
        if side.link != Link::Connected || side.disk != Disk::UpToDate {
            return Err(format!("DRBD is not done yet ({})", side.summary));
        }
        let names = &self.config().pacemaker;
        if asked.winner == self.here.node && matches!(side.cluster, Cluster::Here { .. }) {
            for resource in [
                &names.drbd_clone,
                &names.fs_resource,
                &names.failover_resource,
            ] {
                let words = ["--cleanup", "--resource", resource];
                self.pacemaker("crm_resource", words)?;
            }
        }
        let copy = side.noted().and_then(|noted| noted.copy.clone());
        let copy = copy.map_or_else(String::new, |copy| format!("; copy {}", copy.name));
        let words = format!("the data of {} was kept{copy}", asked.winner);
        let remove = |file: &std::path::Path| {
            disk::remove_file_if_there(file)
                .map_err(|error| format!("removing {}: {error}", file.display()))
        };
        if self.config().volume.is_storage() {
            remove(&self.here.paths.storage_split())?;
        } else {
            resolve_evidence(&self.here.paths.evidence(), &words)?;
        }
        remove(&self.here.paths.resolution())?;
        disk::sync_directory(&self.here.paths.state()).map_err(|error| error.to_string())
    }

    fn ban(&self, loser: &str) -> Result<(), String> {
        let xml = ban(
            &ban_id(self.resource()),
            &self.config().pacemaker.drbd_clone,
            loser,
        );
        let words = ["--modify", "--allow-create", "--scope", "constraints"];
        self.pacemaker("cibadmin", words.into_iter().chain(["--xml-text", &xml]))
    }

    fn unban(&self, loser: &str) -> Result<(), String> {
        let xml = ban_against(&ban_id(self.resource()), loser);
        let words = ["--delete", "--scope", "constraints", "--xml-text", &xml];
        self.pacemaker("cibadmin", words)
    }

    /// Runs a Pacemaker tool. The call is interruptible, because Pacemaker may itself be waiting for this node. An
    /// interrupt is safe, because the tool's change is atomic.
    fn pacemaker<'s>(
        &self,
        program: &str,
        words: impl IntoIterator<Item = &'s str>,
    ) -> Result<(), String> {
        let call = Call::new(program, COMMAND).args(words);
        self.run(&call.interrupted_by(self.interrupt))
    }

    /// Runs `drbdadm COMMAND [OPTION] RESOURCE`, which is the same for DRBD 8.4 and 9.
    fn drbdadm(&self, words: &[&str]) -> Result<(), String> {
        let call = Call::new("drbdadm", COMMAND)
            .args(words.iter().copied())
            .args([self.resource()]);
        self.run(&call)
    }

    fn run(&self, call: &Call) -> Result<(), String> {
        tracing::info!("`{call}`");
        succeed(self.runner, call).map(drop)
    }
}

fn resolve_evidence(directory: &std::path::Path, words: &str) -> Result<(), String> {
    let unresolved =
        two_node_ha_evidence::unresolved(directory).map_err(|error| error.to_string())?;
    for (path, _) in unresolved {
        two_node_ha_evidence::update(&path, |evidence| {
            evidence.resolved = Some(words.to_owned());
        })
        .map_err(|error| error.to_string())?;
    }
    Ok(())
}
