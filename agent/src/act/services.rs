//! Starting and stopping the snap's services. Without the token none of them starts.

use std::time::Duration;

use two_node_ha_command::Interrupt;
use two_node_ha_datastore::directories;
use two_node_ha_datastore::effect::Pin;
use two_node_ha_datastore::engine;
use two_node_ha_disk as disk;
use two_node_ha_host::live;
use two_node_ha_host::snap::{datastore_units, find_replaced_proxy, gated_units};
use two_node_ha_host::systemd::{self, UnitState, Units};
use two_node_ha_host::{holder, links};
use two_node_ha_node::FORWARDER_UNIT;
use two_node_ha_planner::Database;
use two_node_ha_planner::observation::{Contents, Known, LinkTarget, Role};
use two_node_ha_planner::printable::printable;
use two_node_ha_release as release;

use super::{Actor, Error, Outcome, Progress};
use crate::forwarder::control::{self, Mode};
use crate::forwarder::socket;
use crate::observe::node;

/// How long a service may take to stop. After the snap's own limit of 30 s systemd kills it.
pub(super) const STOP: Duration = Duration::from_secs(60);
/// How long the start of the datastore may take.
const START: Duration = Duration::from_secs(60);
/// For jobs that systemd finishes by itself. The next observation shows what became of the units.
const NO_WAIT: Duration = Duration::ZERO;

impl Actor {
    /// Removes the token, kills the datastore and stops the other services that write a database.
    ///
    /// The remaining services do not get in the way of a change to the databases. On a spare they keep running. Their
    /// caches stay valid, because all their data came from the volume that this node is about to mount. A running API
    /// server returns errors until it reconnects to the datastore, but is back about ten seconds sooner than a
    /// restarted one. A service that fails meanwhile cannot restart without the token, and is started with the
    /// datastore.
    ///
    /// So they do on a voter that gives its role up while both copies are equal. Any other node that leaves the volume
    /// stops them: its last writes may be discarded after a split brain, and a controller that still has them in its
    /// cache would delete objects that are wanted. The step does not wait for their end, because Pacemaker waits for
    /// the volume, which none of them has open. A later start is queued by systemd until they have ended.
    pub(super) fn stop_services(&self, progress: &mut Progress<'_>) -> Result<Outcome, Error> {
        let token = self.paths.token();
        let disorder = self.find_disorder();
        // A token that cannot be removed must not keep the databases running: the error is reported after they were
        // killed.
        let taken =
            disk::remove_file_if_there(&token).map_err(Error::io("removing the token", &token));
        // On SIGTERM k8s-dqlite would hand the voter's role over to the spare, whose disk is not replicated (invariant
        // I4). SIGKILL is no worse than a power cut, which dqlite is designed to survive. Without the token, `Restart=`
        // cannot bring it back.
        self.systemd.kill(&self.config.k8s.datastore_unit());
        // A k8sd that waits for a dead voter's database does not end on SIGTERM, and a spare's has nothing to save.
        if let Some(manager) = &self.config.k8s.distribution.manager {
            if links::leads(&self.paths, &self.config, manager.database) == LinkTarget::ToSpare {
                self.systemd.kill(&self.config.k8s.unit(manager.service));
            }
        }
        let runs = |state| match state {
            UnitState::NotThere | UnitState::Stopped | UnitState::Failed => false,
            UnitState::Active | UnitState::Changing => true,
        };
        let text = "stopping the services that write the databases";
        progress(text);
        let mut databases = self.units_where(datastore_units(&self.config), runs)?;
        databases.reverse();
        self.systemd
            .stop(&databases, STOP, &mut || progress(text))?;
        if disorder.is_none() && self.config.k8s.datastore() == Database::Etcd {
            // After each refusal the API server waits longer.
            self.give_port_to_forwarder();
        }
        // DRBD is asked after the last write.
        let others = match disorder.or_else(|| self.find_replication_gap()) {
            None => Ok(()),
            Some(why) => self.stop_others(&why, &databases, runs, progress),
        };
        taken?;
        self.context().require_services_stopped()?;
        others?;
        tracing::info!(
            services = databases.join(" "),
            "the services that write the databases are stopped"
        );
        Ok(Outcome::Done)
    }

    /// etcd's unit also does this when etcd exits, but killing the unit may kill that command too.
    fn give_port_to_forwarder(&self) {
        if let Err(why) = control::send(&self.paths.forwarder_socket(), Mode::Listen) {
            tracing::warn!("{why}");
        }
    }

    /// Why this is no orderly release: one in which the voter gives its role up just now, and no container has the volume.
    fn find_disorder(&self) -> Option<String> {
        let (paths, config) = (&self.paths, &self.config);
        if !paths.token().exists() {
            return Some("the databases were stopped before".into());
        }
        if links::leads(paths, config, config.k8s.datastore()) != LinkTarget::ToVolume
            || holder::is_held(paths).unwrap_or(true)
        {
            return Some("this node is not handing the voter role over".into());
        }
        let container = release::find_container(paths)?;
        Some(format!("a container may have the volume: {container}"))
    }

    /// Why the peer may lack something that this node has written.
    fn find_replication_gap(&self) -> Option<String> {
        let drbd = live::drbd(&*self.runner, &self.config);
        (drbd.role != Role::Primary || !drbd.equal)
            .then(|| format!("the peer may lack the last writes ({})", drbd.summary))
    }

    /// Stops the services that write no database, unless this node is a spare. The step waits for them only if no
    /// database was running, because then Pacemaker is not waiting for this node.
    fn stop_others(
        &self,
        why: &str,
        databases: &[String],
        runs: impl Fn(UnitState) -> bool,
        progress: &mut Progress<'_>,
    ) -> Result<(), Error> {
        let is_spare = self.config.k8s.databases().all(|database| {
            links::leads(&self.paths, &self.config, database) == LinkTarget::ToSpare
        });
        if is_spare {
            return Ok(());
        }
        let mut others = self.units_where(self.other_units(), runs)?;
        others.reverse();
        if !others.is_empty() {
            let why = printable(why);
            tracing::info!("the other k8s services are stopped too, because {why}");
        }
        // Kill the API server: a graceful stop waits up to 5 s for its watches, and delays the datastore's next start.
        // Nothing is lost, because the datastore is already down.
        let api_server = self.config.k8s.distribution.api_server;
        self.systemd.kill(&self.config.k8s.unit(api_server));
        if databases.is_empty() {
            let text = "stopping the other k8s services";
            progress(text);
            return Ok(self.systemd.stop(&others, STOP, &mut || progress(text))?);
        }
        match self.systemd.stop(&others, NO_WAIT, &mut || {}) {
            Ok(()) | Err(systemd::Error::Slow { .. }) => {}
            Err(error) => tracing::warn!(
                "some k8s services cannot be stopped, but none of them writes a database: {error}"
            ),
        }
        Ok(())
    }

    /// Creates the token, starts the datastore and requests the start of the other services.
    pub(super) fn start_services(&self, progress: &mut Progress<'_>) -> Result<Outcome, Error> {
        self.require_no_other_job()?;
        if self.is_no_member() {
            return self.allow_join(progress);
        }
        if links::revision::is_unlinked(&self.paths, &self.config) {
            // snapd has started the services of that revision, and the token is still there.
            self.stop_services(progress)?;
        }
        // Each `Pin` is an open directory on the volume, which prevents an unmount until the datastore has started.
        let mut pins = Vec::new();
        for database in self.config.k8s.databases() {
            pins.extend(self.require_startable(database)?);
            self.link_revision(database)?;
        }
        // With the token, this start follows one that has failed, or an end of the datastore.
        let is_again = !pins.is_empty() && self.paths.token().exists();
        if is_again
            && self.config.k8s.datastore().is_dqlite()
            && self.context().recover_if_refused()?
        {
            return Ok(Outcome::Done);
        }
        self.raise_lease_times();
        self.hold_clients();
        let token = self.paths.token();
        disk::atomic::replace_with_mode(&token, b"", 0o644)
            .map_err(Error::io("creating the token", &token))?;
        let datastore = vec![match links::forwards(&self.paths, &self.config) {
            true => {
                self.give_port_to_forwarder();
                FORWARDER_UNIT.to_owned()
            }
            false => self.config.k8s.datastore_unit(),
        }];
        let datastore = self.units_where(datastore, |state| state != UnitState::Active)?;
        let rest =
            self.units_where(self.all_but_datastore(), |state| state != UnitState::Active)?;
        let is_down = |state| matches!(state, UnitState::Stopped | UnitState::Failed);
        if let Some(manager) = &self.config.k8s.distribution.manager {
            let unit = self.config.k8s.unit(manager.service);
            if !self.units_where(vec![unit], is_down)?.is_empty() {
                engine(manager.database).prepare_start(self.context());
            }
        }
        let units = (&*datastore, &*rest);
        start_all(&*self.systemd, units, &self.interrupt, progress)?;
        Ok(Outcome::Done)
    }

    /// Redirects the datastore's socket to the forwarder, which keeps clients waiting until the datastore listens. A
    /// failure only delays the API server. If the socket is on the volume, the caller must keep the volume mounted.
    pub(super) fn hold_clients(&self) {
        let store = &self.config.k8s.distribution.datastore;
        let holding = self.paths.holding_socket();
        let Some(name) = store.socket.filter(|_| holding.exists()) else {
            return;
        };
        let path = self
            .paths
            .role_link(&self.config, store.database)
            .join(name);
        // Never replace the socket of a running datastore: it would not create the socket again.
        if self.context().require_services_stopped().is_err() {
            return;
        }
        if let Err(error) = socket::divert(&path, &holding) {
            tracing::warn!(
                "cannot link {} to the forwarder, so the API server may reconnect late: {error}",
                path.display()
            );
        }
    }

    /// Whether `k8s remove-node` has removed both databases. Both must be gone, because the caller then creates the
    /// token, which would let a remaining database start.
    fn is_no_member(&self) -> bool {
        let (paths, config) = (&self.paths, &self.config);
        let is_empty = |database| match links::leads(paths, config, database) {
            LinkTarget::Nowhere => {
                database == config.k8s.datastore() && config.k8s.distribution.manager.is_some()
            }
            LinkTarget::Directory => {
                let found = directories(paths, config, database, false);
                found.original == Contents::NoMember
            }
            LinkTarget::ToVolume | LinkTarget::ToSpare | LinkTarget::Elsewhere(_) => false,
        };
        config.k8s.databases().all(is_empty)
    }

    /// Leaves only k8sd running, so that this node can join a cluster. k8sd never bootstraps a cluster by itself.
    /// MicroK8s needs only the token.
    fn allow_join(&self, progress: &mut Progress<'_>) -> Result<Outcome, Error> {
        if self.context().pin_volume().is_ok() {
            return Err(Error::guard(
                "this node is in no Kubernetes cluster, and the volume is mounted here",
            ));
        }
        let token = self.paths.token();
        disk::atomic::replace_with_mode(&token, b"", 0o644)
            .map_err(Error::io("creating the token", &token))?;
        let Some(manager) = &self.config.k8s.distribution.manager else {
            return Ok(Outcome::Done);
        };
        // The join requires their ports to be free. The datastore is the last: while it runs, this step is repeated.
        let datastore = vec![self.config.k8s.datastore_unit()];
        let forwarder =
            links::forwards(&self.paths, &self.config).then(|| FORWARDER_UNIT.to_owned());
        for units in [
            self.other_units(),
            datastore,
            forwarder.into_iter().collect(),
        ] {
            let runs = |state| matches!(state, UnitState::Active | UnitState::Changing);
            let running = self.units_where(units, runs)?;
            if !running.is_empty() {
                self.systemd.stop(&running, STOP, &mut || {
                    progress("stopping the services of the former member")
                })?;
            }
        }
        let k8sd = [self.config.k8s.unit(manager.service)];
        request_start(&*self.systemd, &k8sd, &self.interrupt)?;
        Ok(Outcome::Done)
    }

    /// A service that starts while snapd replaces the revision would run from the old one. A start also cancels
    /// a stop job, which only a change of role may do: that has no token yet.
    fn require_no_other_job(&self) -> Result<(), Error> {
        let snap = self.systemd.snap(&self.config, true);
        if snap.refreshing {
            return Err(Error::guard("snapd is refreshing the snap"));
        }
        if snap.busy && self.paths.token().exists() {
            return Err(Error::guard("snapd or systemd is at work on the services"));
        }
        Ok(())
    }

    /// Starts the services that are down although they may run, and on a spare restarts those that run from an old
    /// revision of the snap. The datastore is running.
    pub(super) fn start_rest(&self, progress: &mut Progress<'_>) -> Result<Outcome, Error> {
        self.require_no_other_job()?;
        if !self.paths.token().exists() {
            return Err(Error::guard(
                "the services are not allowed to start any more",
            ));
        }
        let mut pins = Vec::new();
        for database in self.config.k8s.databases() {
            pins.extend(self.require_startable(database)?);
        }
        let mut units = gated_units(&self.config);
        units.extend(datastore_units(&self.config));
        let states = self.systemd.states(&units)?;
        let down = node::down(&self.config, &states);
        let manager = self.config.k8s.distribution.manager.as_ref();
        if let Some(manager) = manager.filter(|store| down.contains(store.service)) {
            engine(manager.database).prepare_start(self.context());
        }
        let mut units: Vec<String> = down.iter().map(|name| self.config.k8s.unit(name)).collect();
        self.leave_replaced_out(&mut units);
        let old = self.outdated_others()?;
        if !old.is_empty() {
            let text = "stopping services that run from an old revision of the snap";
            let clients_first: Vec<String> = old.iter().rev().cloned().collect();
            self.systemd
                .stop(&clients_first, STOP, &mut || progress(text))?;
            tracing::info!(
                services = old.join(" "),
                "restarting services that ran from an old revision of the snap"
            );
            units.extend(old);
        }
        request_start(&*self.systemd, &units, &self.interrupt)?;
        Ok(Outcome::Done)
    }

    /// The units to restart after a snap refresh, in start order: those that run from an old revision and write no
    /// database. Always empty on the voter, where a restart would cause an outage.
    fn outdated_others(&self) -> Result<Vec<String>, Error> {
        let leads = links::leads(&self.paths, &self.config, self.config.k8s.datastore());
        let outdated = self.systemd.snap(&self.config, false).outdated;
        if leads != LinkTarget::ToSpare || outdated.is_empty() {
            return Ok(Vec::new());
        }
        let is_old = |unit: &String| {
            let mut names = outdated.iter();
            names.any(|name| self.config.k8s.unit(name) == *unit)
        };
        let others = self.other_units().into_iter().filter(is_old).collect();
        self.units_where(others, |state| state == UnitState::Active)
    }

    /// The units of all services to start beside the datastore, with those that write a database first.
    fn all_but_datastore(&self) -> Vec<String> {
        let mut units: Vec<String> = datastore_units(&self.config).into_iter().skip(1).collect();
        units.extend(self.other_units());
        self.leave_replaced_out(&mut units);
        units
    }

    fn leave_replaced_out(&self, units: &mut Vec<String>) {
        let replaced = find_replaced_proxy(&self.paths, &self.config);
        units.retain(|unit| Some(unit) != replaced.as_ref());
    }

    /// The units that write no database, in the order of their start.
    fn other_units(&self) -> Vec<String> {
        let writers = datastore_units(&self.config);
        let all = gated_units(&self.config).into_iter();
        all.filter(|unit| !writers.contains(unit)).collect()
    }

    /// Checks that the state directory links to an existing database that fits this node's role (invariants I2, I6).
    ///
    /// The result may be stale by the time the service starts. That is safe, because the gate repeats the check at the
    /// start (`crate::gate`). The returned `Pin` also keeps the volume mounted until the datastore has started. Nothing
    /// waits for k8sd's start, so k8sd relies on the gate alone.
    fn require_startable(&self, database: Database) -> Result<Option<Pin>, Error> {
        let found = directories(&self.paths, &self.config, database, true);
        let (holds, pin) = match &found.leads {
            LinkTarget::ToVolume => {
                let pin = self.context().pin_volume()?;
                self.require_taken_over()?;
                (&found.volume, Some(pin))
            }
            LinkTarget::ToSpare => {
                if self.context().pin_volume().is_ok() {
                    return Err(Error::guard(format!(
                        "{database} leads to the spare directory while the volume is mounted here"
                    )));
                }
                (&found.spare, None)
            }
            LinkTarget::Nowhere | LinkTarget::Directory | LinkTarget::Elsewhere(_) => {
                return Err(Error::guard(format!(
                    "the state directory of {database} is not a link of ours ({:?})",
                    found.leads
                )));
            }
        };
        match holds {
            Contents::Database => Ok(pin),
            Contents::Waiting if found.leads == LinkTarget::ToSpare => Ok(pin),
            Contents::Missing
            | Contents::IdentityOnly
            | Contents::Waiting
            | Contents::NoMember
            | Contents::Joining
            | Contents::Former => Err(Error::guard(format!(
                "there is no database of {database} where its link leads; a start could make an \
                 empty one"
            ))),
            Contents::Trap(why) => Err(Error::guard(format!(
                "{database} must not be started: {why}"
            ))),
        }
    }

    /// Checks that both databases are recovered before either starts (invariant I7). Resuming an unfinished takeover
    /// may restore the backup made before it, which would lose the writes of a database that had already run.
    fn require_taken_over(&self) -> Result<(), Error> {
        match self.context().read_epoch() {
            Known::Present(epoch) if epoch.is_complete() && epoch.owner == self.node.name => Ok(()),
            found => Err(Error::guard(format!(
                "the databases on the volume are not all this node's yet ({found:?})"
            ))),
        }
    }

    /// The units that exist and are in a wanted state.
    fn units_where(
        &self,
        units: Vec<String>,
        wanted: impl Fn(UnitState) -> bool,
    ) -> Result<Vec<String>, Error> {
        let states = self.systemd.states(&units)?;
        let there = |unit: &String| {
            let state = states.get(unit).copied().unwrap_or(UnitState::NotThere);
            state != UnitState::NotThere && wanted(state)
        };
        Ok(units.into_iter().filter(there).collect())
    }
}

/// Starts the datastore and waits for it, then queues start jobs for the rest. Only the datastore's failure justifies a
/// failover: k8sd and the other services could just as well be slow or fail on the peer.
fn start_all(
    systemd: &dyn Units,
    (datastore, rest): (&[String], &[String]),
    interrupt: &Interrupt,
    progress: &mut Progress<'_>,
) -> Result<(), Error> {
    let text = "starting the datastore";
    progress(text);
    systemd.start(datastore, START, interrupt, &mut || progress(text))?;
    if !datastore.is_empty() && datastore != [FORWARDER_UNIT] {
        tracing::info!(services = datastore.join(" "), "the datastore is started");
    }
    request_start(systemd, rest, interrupt)
}

/// Requests the start of units without waiting for it. The next observation shows which of them are down.
fn request_start(
    systemd: &dyn Units,
    units: &[String],
    interrupt: &Interrupt,
) -> Result<(), Error> {
    // A unit that does not stay up is restarted by systemd.
    if units.is_empty() {
        return Ok(());
    }
    match systemd.start(units, NO_WAIT, interrupt, &mut || {}) {
        Err(error @ systemd::Error::Interrupted { .. }) => return Err(error.into()),
        Ok(()) | Err(systemd::Error::Slow { .. }) => tracing::info!(
            services = units.join(" "),
            "systemd was asked to start the other k8s services"
        ),
        Err(error) => tracing::warn!(
            "some k8s services cannot be started, but the datastore is not among them: {error}"
        ),
    }
    Ok(())
}

#[cfg(test)]
mod tests;
