//! The steps that reduce the snap's etcd cluster from two members to one.

use std::time::{Duration, Instant};

use two_node_ha_config::Database;
use two_node_ha_datastore::etcd::directory::{Mark, is_own_member};

use super::{Actor, Error, Outcome, Progress, files};

/// Retry interval. etcd refuses a change until its members have been connected for 5 s.
const PAUSE: Duration = Duration::from_millis(500);

impl Actor {
    /// Starts this node's own member. The gate allows this start without a token.
    pub(super) fn start_member(&self, progress: &mut Progress<'_>) -> Result<Outcome, Error> {
        self.require_own_member()?;
        let k8s = &self.config.k8s;
        self.systemd.start(
            &[k8s.datastore_unit()],
            k8s.ready_timeout,
            &self.interrupt,
            &mut || progress("starting etcd"),
        )?;
        Ok(Outcome::Done)
    }

    /// Removes the spare's etcd member, then creates the marker file `mark` in this node's data directory. A crash in
    /// between leaves a working one-member cluster, and the step is retried.
    pub(super) fn reduce_members(
        &self,
        mark: Mark,
        progress: &mut Progress<'_>,
    ) -> Result<Outcome, Error> {
        self.require_own_member()?;
        let (voter, spare, _pin) = match mark {
            Mark::Only => (&self.node, &self.peer, Some(self.context().pin_volume()?)),
            Mark::Removed => {
                self.context().require_nothing_mounted()?;
                // The removal needs this member's vote. A member that was already removed before a crash exits at once.
                if let Err(error) = self.start_member(progress) {
                    tracing::info!("this node's member of etcd was not started: {error}");
                }
                (&self.peer, &self.node, None)
            }
        };
        let state = self.paths.state_directory(&self.config, Database::Etcd);
        let deadline = Instant::now() + self.config.k8s.ready_timeout;
        while let Err(why) = self.datastore.reduce_members(voter, spare) {
            if self.interrupt.is_set() {
                return Err(two_node_ha_disk::Error::Interrupted { path: state }.into());
            }
            if Instant::now() >= deadline {
                return Err(Error::local(format!(
                    "the member of etcd on {} could not be removed: {why}. etcd has to run on both nodes for that \
                     (`systemctl status {}`); see two-node-ha-runbook(7), \"etcd has two members\"",
                    spare.name,
                    self.config.k8s.datastore_unit()
                )));
            }
            progress(&format!("waiting for etcd: {why}"));
            std::thread::sleep(PAUSE);
        }
        files::write(&state.join(mark.file()), b"See two-node-ha(8), ETCD.\n")?;
        tracing::info!("the member on {} is the only one of etcd", voter.name);
        Ok(Outcome::Done)
    }

    fn require_own_member(&self) -> Result<(), Error> {
        match is_own_member(&self.paths.state_directory(&self.config, Database::Etcd)) {
            true => Ok(()),
            false => Err(Error::guard("this node has no member of etcd of its own")),
        }
    }
}
