//! The executor: carries out the planner's steps on this node.
//!
//! Each step is idempotent and is recorded in the journal before it begins. Its guard is checked again right before the
//! effect, because the node may have changed since the observation.
//!
//! This process may also stall (SIGSTOP, swapping) between a guard and its effect. Each guard in `effect` explains why
//! that race is harmless.

mod demote;
pub mod drbd_reconnect;
mod etcd_members;
mod fence_node;
mod fetch;
mod first_start;
#[cfg(test)]
mod refusals;
mod revision;
mod services;
pub mod split_brain;
pub mod stale_constraint;
#[cfg(test)]
pub mod tests;

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use two_node_ha_command::{Interrupt, Runner};
use two_node_ha_config::{Config, Node};
use two_node_ha_datastore::effect::{StepContext, files};
use two_node_ha_datastore::etcd::directory::Mark;
use two_node_ha_datastore::{Datastore, dqlite, engine};
use two_node_ha_disk as disk;
use two_node_ha_host::store::Record;
use two_node_ha_host::systemd::Units;
use two_node_ha_node::Paths;
use two_node_ha_peer::client::Peer;
use two_node_ha_planner::Database;
pub use two_node_ha_planner::machine::Outcome;
use two_node_ha_planner::observation::Known;
use two_node_ha_planner::record::{Epoch, Journal};
use two_node_ha_planner::{Step, Target};
use two_node_ha_protocol::peer::{Request, Response, VERSION};

pub use two_node_ha_datastore::effect::{Error, FailureKind, Progress};

/// How long the peer may take to stop its databases. It kills them, so a minute is plenty.
const PEER_STOP: Duration = Duration::from_secs(60);

/// The executor, with the interfaces through which it reaches the outside world.
#[derive(Debug)]
pub struct Actor {
    pub config: Arc<Config>,
    pub paths: Paths,
    /// This node.
    pub node: Node,
    /// The peer.
    pub peer: Node,
    pub systemd: Box<dyn Units>,
    /// Runs other programs.
    pub runner: Box<dyn Runner>,
    pub client: Box<dyn Peer>,
    /// The databases that run on this node.
    pub datastore: Box<dyn Datastore>,
    /// This node's journal. Its file is replaced at every change.
    pub journal: Journal,
    /// Set when Pacemaker wants the role back during a step.
    pub interrupt: Interrupt,
}

impl Actor {
    /// The part of the executor that guards and engines use.
    pub fn context(&self) -> StepContext<'_> {
        StepContext {
            config: &self.config,
            paths: &self.paths,
            node: &self.node,
            peer: &self.peer,
            systemd: &*self.systemd,
            interrupt: &self.interrupt,
        }
    }

    /// Executes one step. Steps that only query the peer or Pacemaker, or report a release, are no-ops here: the
    /// daemon's loop handles them.
    pub fn take(&mut self, step: &Step, progress: &mut Progress<'_>) -> Result<Outcome, Error> {
        self.journal.note(Some(step));
        match self.write_journal() {
            Err(error) if !step.needs_the_journal() => {
                tracing::warn!(step = ?step, "the journal cannot be written: {error}");
            }
            noted => noted?,
        }
        let result = self.execute(step, progress);
        // A step that failed half-way stays in the journal; one that its guard refused never began. The entry is
        // cleared in memory only, and reaches the disk with the next step or the next `write_journal`. A power cut
        // before that looks like one just before the end of this step.
        let is_over = match &result {
            Ok(_) => true,
            Err(error) => error.kind == FailureKind::Guard,
        };
        if is_over {
            self.journal.note(None);
        }
        result
    }

    fn execute(&mut self, step: &Step, progress: &mut Progress<'_>) -> Result<Outcome, Error> {
        match step {
            Step::AskPeer | Step::AskPacemaker | Step::AskPromotion | Step::ReportReleased => {
                Ok(Outcome::Done)
            }
            Step::RemoveConstraint(id) => self.remove_constraint(id),
            Step::AskFencePeer => self.ask_fence_peer(),
            Step::StopPeer => self.stop_peer(),
            Step::ProtectMountPoint => self.protect_mount_point(),
            Step::StopServices => self.stop_services(progress),
            Step::StartMember => self.start_member(progress),
            Step::MarkOnlyMember => self.reduce_members(Mark::Only, progress),
            Step::RemoveOwnMember => self.reduce_members(Mark::Removed, progress),
            Step::MoveOntoVolume => self.move_onto_volume(progress),
            Step::RememberEpoch(epoch) => {
                self.journal.remember_epoch(*epoch);
                Ok(Outcome::Done)
            }
            Step::KeepIdentity(database) => self.keep_identity(*database),
            Step::Leave(database) => self.leave(*database),
            Step::KeepOriginal(database) => self.keep_original(*database, progress),
            Step::Flip(database, target) => self.flip(*database, *target),
            Step::BeginEpoch => self.begin_epoch(),
            Step::FencePeer => self.fence_peer(progress),
            Step::FetchLogs => self.fetch_logs(progress),
            Step::RenewEpoch(epoch) => self.renew_epoch(*epoch),
            Step::Recover(database) => self.context().recover(*database, progress),
            Step::Rejoin(epoch) => self.rejoin(*epoch, progress),
            Step::StartServices => self.start_services(progress),
            Step::StartRest => self.start_rest(progress),
            Step::ConfirmVoter => self.context().confirm_voter(&*self.datastore, progress),
        }
    }

    pub fn write_journal(&self) -> Result<(), Error> {
        let path = self.paths.journal();
        files::private_directory(&self.paths.state())?;
        self.journal.write(&path)?;
        Ok(())
    }

    fn stop_peer(&self) -> Result<Outcome, Error> {
        let epoch = match self.context().read_epoch() {
            Known::Present(epoch) => epoch.epoch,
            Known::Absent => 0,
            Known::Unreadable(why) => return Err(Error::guard(why)),
        };
        let request = Request::StopSpare {
            version: VERSION,
            node: self.node.name.clone(),
            epoch,
        };
        match self.client.ask(&request, PEER_STOP)? {
            Response::Stopped => Ok(Outcome::PeerStopped),
            Response::Refused { reason } => self.refused(reason),
            other => Err(Error::peer(format!(
                "{} answered a request to stop with {other:?}",
                self.peer.name
            ))),
        }
    }

    fn refused<T>(&self, reason: String) -> Result<T, Error> {
        Err(Error::peer(format!("{} refuses: {reason}", self.peer.name)))
    }

    /// Creates the mount point and makes it immutable, so that nothing is written there while the volume is not mounted
    /// (invariant I2).
    fn protect_mount_point(&self) -> Result<Outcome, Error> {
        let path = self.paths.mount_point(&self.config);
        match disk::effects::make_directory(&path, 0o755) {
            Ok(()) => {
                let parent = path.parent().unwrap_or(Path::new("/"));
                files::sync_directory(parent)?;
            }
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(Error::io("creating the mount point", &path)(error)),
        }
        // Open first, then check (invariant I3), so that the immutable flag never lands on the volume's root directory:
        // the descriptor refers to the underlying directory even if the volume is mounted over it later.
        let directory = File::open(&path).map_err(Error::io("opening", &path))?;
        self.context().require_nothing_mounted()?;
        disk::immutable::set_on(&directory, &path, true)
            .map_err(Error::io("making the mount point immutable", &path))?;
        Ok(Outcome::Done)
    }

    /// Saves any renewed certificates from the volume, then points the state directory to the spare directory. A
    /// failure to copy them is only logged, because the spare directory still has the old ones.
    fn leave(&self, database: Database) -> Result<Outcome, Error> {
        match self.keep_identity(database) {
            Ok(_) => {}
            Err(error) if error.kind == FailureKind::Guard => return Err(error),
            Err(error) => tracing::warn!(
                database = database.name(),
                "certificates of {database} that were renewed on the volume are not kept for the spare: \
                 {error}"
            ),
        }
        self.flip(database, Target::Spare)
    }

    fn flip(&self, database: Database, target: Target) -> Result<Outcome, Error> {
        self.context().require_services_stopped()?;
        let (directory, to, _pin) = match target {
            Target::Volume => {
                let pin = self.context().pin_volume()?;
                let directory = self.paths.on_volume(&self.config, database);
                (directory, Target::Volume, Some(pin))
            }
            Target::Spare => (self.paths.spare(database), Target::Spare, None),
        };
        let link = self.paths.role_link(&self.config, database);
        tracing::info!(
            database = database.name(),
            link = %link.display(),
            to = %directory.display(),
            "leading {database} {}",
            if to == Target::Volume { "onto the volume" } else { "to the spare directory" }
        );
        // `k8s remove-node` deletes etcd's link together with the directory around it.
        if let Some(parent) = link.parent().filter(|parent| !parent.exists()) {
            files::private_directory(parent)?;
        }
        disk::link::flip(&link, &directory).map_err(Error::io("leading elsewhere", &link))?;
        self.link_revision(database)?;
        if to == Target::Volume && database == self.config.k8s.datastore() {
            self.hold_clients();
        }
        Ok(Outcome::Done)
    }

    fn begin_epoch(&mut self) -> Result<Outcome, Error> {
        let _pin = self.context().pin_volume()?;
        let now = self.context().present_epoch()?;
        if now.owner == self.node.name {
            return Ok(Outcome::Done);
        }
        self.next_epoch(&now)
    }

    /// Begins a new epoch without a change of owner, so that the databases can be recovered from stray entries.
    fn renew_epoch(&mut self, epoch: u64) -> Result<Outcome, Error> {
        self.context().require_services_stopped()?;
        let _pin = self.context().pin_volume()?;
        let now = self.context().present_epoch()?;
        if now.epoch >= epoch {
            return Ok(Outcome::Done);
        }
        if now.owner != self.node.name || now.epoch.checked_add(1) != Some(epoch) {
            return Err(Error::guard(format!(
                "the volume has epoch {} of {}, which {epoch} does not follow",
                now.epoch, now.owner
            )));
        }
        self.next_epoch(&now)
    }

    fn next_epoch(&mut self, now: &Epoch) -> Result<Outcome, Error> {
        let next = now.taken_over_by(&self.node.name);
        dqlite::carry_interrupted(self.context(), now, next.epoch)?;
        next.write(&self.paths.epoch(&self.config))?;
        self.journal.remember_epoch(next.epoch);
        tracing::info!(
            epoch = next.epoch,
            from = now.owner,
            "epoch {} begins",
            next.epoch
        );
        Ok(Outcome::Done)
    }

    fn keep_identity(&self, database: Database) -> Result<Outcome, Error> {
        engine(database).keep_identity(self.context())?;
        Ok(Outcome::Done)
    }
}
