//! The two steps of a takeover that need only the databases: their recovery, and the proof that the voter works.

use two_node_ha_config::Database;
use two_node_ha_host::links;
use two_node_ha_host::store::Record;
use two_node_ha_node::database::raft_directory;
use two_node_ha_planner::machine::Outcome;
use two_node_ha_planner::observation::{LinkTarget, Log};

use super::logs::LogReader;
use super::{Datastore, confirm, engine};
use crate::effect::{Error, Progress, StepContext};

impl StepContext<'_> {
    /// Makes this node the only voter of one database on the volume, and records that in `epoch.json`.
    pub fn recover(
        &self,
        database: Database,
        progress: &mut Progress<'_>,
    ) -> Result<Outcome, Error> {
        self.require_services_stopped()?;
        let _pin = self.pin_volume()?;
        if links::leads(self.paths, self.config, database) != LinkTarget::ToVolume {
            return Err(Error::guard(format!(
                "{database} does not lead onto the volume"
            )));
        }
        let mut epoch = self.own_epoch()?;
        engine(database).take_over(*self, &mut epoch, progress)?;
        epoch.mark_recovered(database);
        epoch.write(&self.paths.epoch(self.config))?;
        engine(database).end_takeover(*self, &epoch)?;
        Ok(Outcome::Done)
    }

    pub fn confirm_voter(
        &self,
        running: &dyn Datastore,
        progress: &mut Progress<'_>,
    ) -> Result<Outcome, Error> {
        progress("waiting for the voter to answer");
        let datastore = engine(self.config.k8s.datastore());
        if !datastore.loads(*self, running, progress)? {
            // `epoch.json` now calls for another recovery, which the planner schedules next.
            return Ok(Outcome::Done);
        }
        let within = self.config.k8s.ready_timeout;
        confirm::confirm(
            running,
            self.config.k8s.distribution,
            within,
            self.interrupt,
            progress,
        )?;
        tracing::info!("the voter on {} works", self.node.name);
        if let Err(why) = running.advertise() {
            tracing::warn!(
                "etcd still lists its member with the peer's address, so that no node can join: {why}; \
                 `systemctl restart two-node-ha-k8s` tries again"
            );
        }
        if let Err(error) = self.note_confirmed() {
            // The voter works whether or not this can be recorded.
            tracing::warn!("the logs' last indexes could not be recorded on the volume: {error}");
        }
        Ok(Outcome::VoterConfirmed)
    }

    /// Records the last entry of each log, by which an older copy of the volume is recognised later.
    pub fn note_confirmed(&self) -> Result<(), Error> {
        let _pin = self.pin_volume()?;
        let mut epoch = self.present_epoch()?;
        if epoch.owner != self.node.name || !epoch.is_complete() {
            return Err(Error::guard("the epoch is not this node's"));
        }
        for database in self.config.k8s.dqlite_databases() {
            let raft = raft_directory(database, &self.paths.on_volume(self.config, database));
            if let Log::Ends(end) = LogReader::default().log(&raft, None) {
                epoch.confirmed.insert(database, end.last);
            }
        }
        epoch.write(&self.paths.epoch(self.config))?;
        Ok(())
    }
}
