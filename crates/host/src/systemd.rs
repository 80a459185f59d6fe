//! The interface to systemd. Units are started, stopped and killed by name over D-Bus, and their changes arrive as
//! signals, so that nothing is polled.

mod limits;

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use two_node_ha_command::Interrupt;
use two_node_ha_config::Config;
use two_node_ha_node::Paths;
use two_node_ha_planner::observation::Snap;
use zbus::blocking::fdo::DBusProxy;
use zbus::blocking::{Connection, MessageIterator};
use zbus::message::{Message, Type};
use zbus::zvariant::{OwnedObjectPath, Value};

use crate::restarts::Restarts;
use crate::snap::snapd::{Snapd, Work};
use crate::snap::{datastore_units, gated_units, revision};
use limits::stop_limit;
pub use limits::{JOB, RESTART_OF_THE_AGENT};

/// SIGKILL, as KillUnit takes it.
const SIGKILL: i32 = 9;

/// Why systemd did not do what was asked.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// D-Bus failed, or systemd answered with an error.
    #[error("{action} {unit} over D-Bus: {source}")]
    Bus {
        action: &'static str,
        unit: String,
        source: zbus::Error,
    },
    /// The result of the job was not `done`.
    #[error("{action} {unit}: systemd says {result:?}; see `journalctl -u {unit}`")]
    Job {
        /// `start` or `stop`.
        action: &'static str,
        unit: String,
        /// systemd's result (org.freedesktop.systemd1(5), JobRemoved).
        result: String,
    },
    /// The wait was cancelled. The jobs keep running in systemd.
    #[error("{action} {unit} was cancelled")]
    Interrupted {
        action: &'static str,
        /// The first unit that was still waited for.
        unit: String,
    },
    /// The job did not end in time.
    #[error("{action} {unit}: not done after {} s; see `systemctl list-jobs` and `journalctl -u {unit}`", waited.as_secs())]
    Slow {
        /// `start` or `stop`.
        action: &'static str,
        unit: String,
        waited: Duration,
    },
}

#[zbus::proxy(
    interface = "org.freedesktop.systemd1.Manager",
    default_service = "org.freedesktop.systemd1",
    default_path = "/org/freedesktop/systemd1",
    gen_async = false
)]
trait Manager {
    fn subscribe(&self) -> zbus::Result<()>;
    fn start_unit(&self, name: &str, mode: &str) -> zbus::Result<OwnedObjectPath>;
    fn stop_unit(&self, name: &str, mode: &str) -> zbus::Result<OwnedObjectPath>;
    fn kill_unit(&self, name: &str, whom: &str, signal: i32) -> zbus::Result<()>;
    fn reset_failed_unit(&self, name: &str) -> zbus::Result<()>;
    fn load_unit(&self, name: &str) -> zbus::Result<OwnedObjectPath>;
    fn ref_unit(&self, name: &str) -> zbus::Result<()>;
    /// systemd sends no signal when this property changes, so it must not be cached (org.freedesktop.systemd1(5)).
    #[zbus(property(emits_changed_signal = "false"))]
    fn system_state(&self) -> zbus::Result<String>;
    #[allow(clippy::type_complexity)]
    fn list_units_by_names(&self, names: &[&str]) -> zbus::Result<Vec<ListedUnit>>;
}

/// One row of ListUnitsByNames: name, description, load, active and sub state, followed unit, path, job id, type and
/// path.
type ListedUnit = (
    String,
    String,
    String,
    String,
    String,
    String,
    OwnedObjectPath,
    u32,
    String,
    OwnedObjectPath,
);

/// A unit's state, reduced to what decisions need.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnitState {
    /// The unit does not exist, or it is masked.
    NotThere,
    /// The unit does not run, and nothing will start it by itself.
    Stopped,
    /// The unit does not run, because it has failed once too often.
    Failed,
    Active,
    /// The unit is starting or stopping, or waits for its restart.
    Changing,
}

/// Events from the thread that receives D-Bus signals.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BusEvent<'a> {
    /// A watched unit has changed.
    UnitChanged(&'a str),
    /// The connection is lost, and nothing will be reported any more.
    ConnectionLost,
}

/// The agent's interface to systemd. It is narrow, so that everything decided on the answers can be tested without
/// D-Bus.
pub trait Units: std::fmt::Debug {
    /// The state of each unit, in one call.
    fn states(&self, units: &[String]) -> Result<HashMap<String, UnitState>, Error>;

    /// Queues a start job for each unit and waits for all of them, or until `interrupt` is set. Calls `alive`
    /// periodically. With a zero `within` it does not wait, and the caller should ignore [`Error::Slow`]. Returns the
    /// first failure or timeout; one failure does not keep the other units from starting.
    fn start(
        &self,
        units: &[String],
        within: Duration,
        interrupt: &Interrupt,
        alive: &mut dyn FnMut(),
    ) -> Result<(), Error>;

    /// Stops the units with one job each, and waits for all of them, at least as long as systemd lets them take. The
    /// errors are those of [`Units::start`].
    fn stop(
        &self,
        units: &[String],
        within: Duration,
        alive: &mut dyn FnMut(),
    ) -> Result<(), Error>;

    /// Kills every process of the unit at once. A unit without processes is fine.
    fn kill(&self, unit: &str);

    /// The units that systemd starts again and again by itself, because they end soon after each start.
    fn unsteady(&self) -> Vec<String> {
        Vec::new()
    }

    /// The state of the units' snap. Jobs of snapd and systemd are looked for only if some units are down or outdated.
    fn snap(&self, _config: &Config, _some_down: bool) -> Snap {
        Snap::default()
    }

    /// Whether the machine is shutting down. If systemd does not answer it counts as up: the next step will say what is
    /// wrong.
    fn shutting_down(&self) -> bool;
}

/// The connection to the real systemd.
pub struct Systemd {
    manager: ManagerProxy<'static>,
    jobs: Receiver<(OwnedObjectPath, String)>,
    restarts: Arc<Mutex<Restarts>>,
    snapd: Snapd,
    /// The units that were killed, and have been neither stopped nor started since.
    killed: RefCell<HashSet<String>>,
}

impl std::fmt::Debug for Systemd {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Systemd")
    }
}

impl Systemd {
    /// Connects to the system bus, and subscribes to jobs and to changes of the `watched` units. `on_event` is called
    /// from a thread of its own, for each change and when the connection is lost.
    pub fn connect(
        watched: &[String],
        on_event: impl Fn(BusEvent<'_>) + Send + 'static,
    ) -> Result<Self, Error> {
        let setup = |source: zbus::Error| Error::Bus {
            action: "connecting to",
            unit: "systemd".into(),
            source,
        };
        let connection = Connection::system().map_err(setup)?;
        let manager = ManagerProxy::new(&connection).map_err(setup)?;
        manager.subscribe().map_err(setup)?;
        // The signals have a connection of their own: one thread alone drains its queue.
        let signals = Connection::system().map_err(setup)?;
        ManagerProxy::new(&signals)
            .map_err(setup)?
            .subscribe()
            .map_err(setup)?;
        let bus = DBusProxy::new(&signals).map_err(setup)?;
        let sender = "sender='org.freedesktop.systemd1',type='signal'";
        let mut rules = vec![format!(
            "{sender},interface='org.freedesktop.systemd1.Manager',member='JobRemoved'"
        )];
        let mut names = HashMap::new();
        for unit in watched {
            let path = manager.load_unit(unit).map_err(setup)?;
            names.insert(path.to_string(), unit.clone());
            // Keep the unit loaded while this connection lasts. systemd otherwise unloads an inactive, unreferenced
            // unit, such as the failover unit on a spare. That would cause a loop: each observation reloads the unit,
            // and the resulting signals trigger the next observation.
            if let Err(error) = manager.ref_unit(unit) {
                tracing::warn!(unit, %error, "systemd does not keep the unit in memory");
            }
            rules.push(format!(
                "{sender},interface='org.freedesktop.DBus.Properties',\
                 member='PropertiesChanged',path='{}'",
                path.as_str()
            ));
        }
        for rule in &rules {
            let rule = zbus::MatchRule::try_from(rule.as_str()).map_err(setup)?;
            bus.add_match_rule(rule)
                .map_err(|error| setup(error.into()))?;
        }
        let (send, jobs) = channel();
        let restarts = Arc::new(Mutex::new(Restarts::default()));
        let counted = Arc::clone(&restarts);
        std::thread::Builder::new()
            .name("dbus".into())
            .spawn(move || {
                listen(&signals, &send, &|message| {
                    let header = message.header();
                    let unit = header.path().and_then(|path| names.get(path.as_str()));
                    let Some(unit) = unit else { return };
                    // The count is recorded before the event causes an observation.
                    if let Some(count) = restarted(message) {
                        let mut restarts = counted.lock().unwrap_or_else(PoisonError::into_inner);
                        restarts.record(unit, count, Instant::now());
                    }
                    on_event(BusEvent::UnitChanged(unit));
                });
                on_event(BusEvent::ConnectionLost);
            })
            .map_err(|error| setup(zbus::Error::InputOutput(Arc::new(error))))?;
        Ok(Self {
            manager,
            jobs,
            restarts,
            snapd: Snapd::default(),
            killed: RefCell::default(),
        })
    }

    /// Whether a job stops one of the snap's services, or waits to. If systemd does not answer, a start fails anyway.
    fn has_stop_job(&self, config: &Config) -> bool {
        let units = [gated_units(config), datastore_units(config)].concat();
        let names: Vec<&str> = units.iter().map(String::as_str).collect();
        let listed = self.manager.list_units_by_names(&names);
        listed.is_ok_and(|all| all.iter().any(|(.., job, _)| job == "stop"))
    }

    /// How long systemd lets a service stop before it kills it, in microseconds.
    fn stop_timeout(&self, unit: &str) -> zbus::Result<u64> {
        let path = self.manager.load_unit(unit)?;
        let reply = self.manager.inner().connection().call_method(
            Some("org.freedesktop.systemd1"),
            &path,
            Some("org.freedesktop.DBus.Properties"),
            "Get",
            &("org.freedesktop.systemd1.Service", "TimeoutStopUSec"),
        )?;
        let body = reply.body();
        let value: Value<'_> = body.deserialize()?;
        Ok(value.downcast_ref::<u64>()?)
    }
}

impl Units for Systemd {
    fn states(&self, units: &[String]) -> Result<HashMap<String, UnitState>, Error> {
        let names: Vec<&str> = units.iter().map(String::as_str).collect();
        let listed = self
            .manager
            .list_units_by_names(&names)
            .map_err(|source| Error::Bus {
                action: "asking for the state of",
                unit: units.join(" "),
                source,
            })?;
        Ok(listed
            .into_iter()
            .map(|(name, _, load, active, ..)| {
                let state = match (load.as_str(), active.as_str()) {
                    ("not-found" | "masked", "inactive" | "failed") => UnitState::NotThere,
                    (_, "inactive") => UnitState::Stopped,
                    (_, "failed") => UnitState::Failed,
                    (_, "active") => UnitState::Active,
                    _ => UnitState::Changing,
                };
                (name, state)
            })
            .collect())
    }

    fn start(
        &self,
        units: &[String],
        within: Duration,
        interrupt: &Interrupt,
        alive: &mut dyn FnMut(),
    ) -> Result<(), Error> {
        for unit in units {
            // systemd would refuse to start a unit that has failed too often (start-limit). The agent alone decides
            // whether the unit may run, so earlier failures are reset. The unit may not be loaded at all.
            let _ = self.manager.reset_failed_unit(unit);
            self.killed.borrow_mut().remove(unit);
        }
        let wait = Wait {
            jobs: &self.jobs,
            within,
            interrupt: Some(interrupt),
        };
        run_jobs("start", units, wait, alive, |unit| {
            self.manager.start_unit(unit, "replace")
        })
    }

    fn stop(
        &self,
        units: &[String],
        within: Duration,
        alive: &mut dyn FnMut(),
    ) -> Result<(), Error> {
        let asked = units.iter().filter(|_| !within.is_zero());
        let timeouts = asked.filter_map(|unit| self.stop_timeout(unit).ok());
        let wait = Wait {
            jobs: &self.jobs,
            within: stop_limit(within, timeouts),
            interrupt: None,
        };
        run_jobs("stop", units, wait, alive, |unit| {
            // At a shutdown, the job of a dead datastore would wait for its clients, which wait for the datastore.
            let mode = match self.killed.borrow_mut().remove(unit) {
                true => "ignore-dependencies",
                false => "replace",
            };
            self.manager.stop_unit(unit, mode)
        })
    }

    fn kill(&self, unit: &str) {
        self.killed.borrow_mut().insert(unit.into());
        if let Err(error) = self.manager.kill_unit(unit, "all", SIGKILL) {
            tracing::debug!(unit, %error, "nothing to kill");
        }
    }

    fn unsteady(&self) -> Vec<String> {
        let restarts = self.restarts.lock().unwrap_or_else(PoisonError::into_inner);
        restarts.unsteady(Instant::now())
    }

    fn snap(&self, config: &Config, some_down: bool) -> Snap {
        let paths = Paths::from_env();
        let outdated = revision::outdated(&paths, config);
        let wanted = some_down || !outdated.is_empty();
        let work = self.snapd.work(&paths, config, wanted);
        Snap {
            refreshing: work == Work::Refresh,
            busy: work == Work::Services || wanted && self.has_stop_job(config),
            outdated,
        }
    }

    fn shutting_down(&self) -> bool {
        match self.manager.system_state() {
            Ok(state) => state == "stopping",
            Err(error) => {
                tracing::debug!(%error, "systemd did not report the system state");
                false
            }
        }
    }
}

/// Runs a `systemctl` command again if the opposite job has replaced its own. k8sd, for one, starts all services of the
/// snap whenever it starts itself, which cancels their stop even if a gate then keeps them off.
pub fn repeat_if_canceled<T>(mut run: impl FnMut() -> Result<T, String>) -> Result<T, String> {
    for _ in 0..4 {
        match run() {
            Err(why) if why.contains(".service canceled") => {}
            other => return other,
        }
    }
    run()
}

/// How to wait for jobs.
struct Wait<'a> {
    jobs: &'a Receiver<(OwnedObjectPath, String)>,
    within: Duration,
    interrupt: Option<&'a Interrupt>,
}

/// Interval between two calls of `alive`.
const ALIVE_INTERVAL: Duration = Duration::from_secs(2);
/// Interval between two checks for an interrupt.
const INTERRUPT_POLL: Duration = Duration::from_millis(100);

/// Requests one job per unit, and waits for all of them.
fn run_jobs(
    action: &'static str,
    units: &[String],
    wait: Wait<'_>,
    alive: &mut dyn FnMut(),
    ask: impl Fn(&str) -> zbus::Result<OwnedObjectPath>,
) -> Result<(), Error> {
    let Wait {
        jobs,
        within,
        interrupt,
    } = wait;
    // The results of earlier jobs are dropped.
    while jobs.try_recv().is_ok() {}
    let mut pending: HashMap<OwnedObjectPath, &String> = HashMap::new();
    let mut failed = None;
    for unit in units {
        match ask(unit) {
            Ok(job) => drop(pending.insert(job, unit)),
            // A refused unit, such as a masked one, does not keep the others from being requested.
            Err(source) => {
                failed.get_or_insert(Error::Bus {
                    action,
                    unit: unit.clone(),
                    source,
                });
            }
        }
    }
    let deadline = Instant::now() + within;
    let mut last_alive = Instant::now();
    while !pending.is_empty() {
        if interrupt.is_some_and(Interrupt::is_set) {
            let unit = pending.into_values().next().cloned().unwrap_or_default();
            return Err(Error::Interrupted { action, unit });
        }
        let left = deadline.saturating_duration_since(Instant::now());
        let nap = if interrupt.is_some() {
            INTERRUPT_POLL
        } else {
            ALIVE_INTERVAL
        };
        match jobs.recv_timeout(left.min(nap)) {
            Ok((job, result)) => {
                if let Some(unit) = pending.remove(&job) {
                    if result != "done" && failed.is_none() {
                        failed = Some(Error::Job {
                            action,
                            unit: unit.clone(),
                            result,
                        });
                    }
                }
            }
            Err(RecvTimeoutError::Timeout) if left.is_zero() => {
                let unit = pending.into_values().next().cloned().unwrap_or_default();
                // Prefer the refusal, which is more informative than the timeout.
                return Err(failed.unwrap_or(Error::Slow {
                    action,
                    unit,
                    waited: within,
                }));
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => {
                return Err(Error::Bus {
                    action,
                    unit: units.join(" "),
                    source: zbus::Error::Failure("the bus connection was lost".into()),
                });
            }
        }
        if last_alive.elapsed() >= ALIVE_INTERVAL {
            last_alive = Instant::now();
            alive();
        }
    }
    failed.map_or(Ok(()), Err)
}

/// Extracts a service's `NRestarts` from a `PropertiesChanged` signal, if present.
fn restarted(message: &Message) -> Option<u32> {
    let body = message.body();
    let (interface, changed, _) = body
        .deserialize::<(&str, HashMap<&str, Value<'_>>, Vec<&str>)>()
        .ok()?;
    let count = changed.get("NRestarts")?.downcast_ref::<u32>().ok()?;
    (interface == "org.freedesktop.systemd1.Service").then_some(count)
}

/// Distributes the signals until the connection is lost: results of jobs to `jobs`, changes of units to `changed`.
fn listen(
    connection: &Connection,
    jobs: &Sender<(OwnedObjectPath, String)>,
    changed: &dyn Fn(&Message),
) {
    for message in MessageIterator::from(connection.clone()) {
        let Ok(message) = message else { break };
        let header = message.header();
        if header.message_type() != Type::Signal {
            continue;
        }
        match header.member().map(|member| member.as_str()) {
            Some("JobRemoved") => {
                let body = message.body();
                if let Ok((_, job, _, result)) =
                    body.deserialize::<(u32, OwnedObjectPath, String, String)>()
                {
                    // Nobody receives the result if the agent ends.
                    let _ = jobs.send((job, result));
                }
            }
            Some("PropertiesChanged") => changed(&message),
            _ => {}
        }
    }
    tracing::error!("the connection to D-Bus was lost");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_that_is_refused_keeps_no_other_from_being_asked_for() {
        let (send, jobs) = channel();
        let units = ["masked", "first", "second"].map(str::to_owned);
        let path = |unit: &str| OwnedObjectPath::try_from(format!("/job/{unit}")).unwrap();
        let asked = std::cell::RefCell::new(Vec::new());
        let ask = |unit: &str| {
            asked.borrow_mut().push(unit.to_owned());
            if unit == "masked" {
                return Err(zbus::Error::Failure("Unit is masked".into()));
            }
            send.send((path(unit), "done".to_owned())).unwrap();
            Ok(path(unit))
        };
        let wait = Wait {
            jobs: &jobs,
            within: Duration::from_secs(20),
            interrupt: None,
        };
        let error = run_jobs("stop", &units, wait, &mut || {}, ask).unwrap_err();
        assert!(error.to_string().contains("Unit is masked"), "{error}");
        assert_eq!(*asked.borrow(), units);
    }

    #[test]
    fn a_start_that_takes_long_gives_way_to_a_release_at_once() {
        let (_send, jobs) = channel();
        let units = ["k8s-dqlite".to_owned()];
        let interrupt = Interrupt::default();
        let raised = interrupt.clone();
        let later = std::thread::spawn(move || {
            std::thread::sleep(Duration::from_millis(50));
            raised.set(true);
        });
        let wait = Wait {
            jobs: &jobs,
            within: Duration::from_secs(3600),
            interrupt: Some(&interrupt),
        };
        let ask = |_: &str| Ok(OwnedObjectPath::try_from("/job/1").unwrap());
        let given_up = run_jobs("start", &units, wait, &mut || {}, ask);
        assert!(matches!(given_up, Err(Error::Interrupted { .. })));
        later.join().unwrap();
    }

    #[test]
    fn only_a_canceled_job_is_repeated_and_not_for_ever() {
        let count_runs = |why: &str, failures| {
            let mut runs = 0;
            let result = repeat_if_canceled(|| {
                runs += 1;
                (runs > failures).then_some(()).ok_or(why.to_owned())
            });
            (runs, result.is_ok())
        };
        let canceled = "Job for snap.k8s.kube-apiserver.service canceled.";
        assert_eq!(count_runs(canceled, 2), (3, true));
        assert_eq!(count_runs(canceled, 99), (5, false));
        assert_eq!(count_runs("Access denied", 1), (1, false));
    }
}
