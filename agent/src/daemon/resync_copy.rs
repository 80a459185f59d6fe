//! Makes the protected copy for a [`Postponed`] resync, and connects DRBD again.

use std::sync::Arc;
use std::time::{Duration, Instant};

use two_node_ha_command::{Call, Runner, System, succeed};
use two_node_ha_config::Config;
use two_node_ha_copies::postponed::Postponed;
use two_node_ha_copies::{Copies, Error, LocalDisk, Progress, Refused};
use two_node_ha_drbd::query;
use two_node_ha_host::live;
use two_node_ha_host::wait;
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::observation::{Drbd, Role};

use super::on_new_file;
use crate::observe::split_brain::{NodeContext, writes};

/// How long DRBD may take to disconnect, and to call the handler after the connection.
const PATIENCE: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_millis(500);

/// Starts the thread, which sleeps while no copy is wanted.
pub(super) fn start(paths: &Paths, config: &Arc<Config>, node: &str) -> Result<(), String> {
    let postponed = Postponed::new(&paths.run());
    let offer = postponed.offer().map_err(|error| error.to_string())?;
    let (paths, config, node) = (paths.clone(), Arc::clone(config), node.to_owned());
    on_new_file::start("resync", postponed.clone().directory(), move || {
        // It ends with this thread.
        let _offer = &offer;
        let job = Job {
            here: NodeContext {
                config: &config,
                paths: &paths,
                node: &node,
            },
            runner: &System::new(),
            postponed: &postponed,
            patience: PATIENCE,
        };
        while postponed.is_under_way() {
            if let Err(why) = job.run() {
                tracing::error!("preparing the resync onto this node: {why}");
                std::thread::sleep(10 * LOOK);
            }
        }
    })
}

struct Job<'a> {
    here: NodeContext<'a>,
    runner: &'a dyn Runner,
    postponed: &'a Postponed,
    patience: Duration,
}

impl Job<'_> {
    fn run(&self) -> Result<(), Error> {
        let is_leaving = |drbd: &Drbd| drbd.connected || !(drbd.alone || drbd.seeking);
        self.wait_while(is_leaving);
        let result = self.copy();
        // Pacemaker's agent may have connected meanwhile. That attempt is refused too, and has to end first.
        self.wait_while(is_leaving);
        self.postponed.answer(result.as_ref())?;
        // Also after a promotion: nobody else would.
        self.connect()?;
        self.wait_while(|drbd| {
            self.postponed.has_result() && (!drbd.alone || self.connect().is_ok())
        });
        self.postponed.withdraw_result()
    }

    /// Returns the copy's name or why there is none; `None` if the data did not stay as it was.
    fn copy(&self) -> Option<Result<String, String>> {
        let (drbd, before) = (self.drbd(), writes(self.here, self.runner));
        if drbd.role != Role::Secondary || drbd.connected {
            return None;
        }
        let NodeContext { config, paths, .. } = self.here;
        let (copies, volume) = (Copies::open(config, paths.root()), &config.volume);
        let disk = LocalDisk::read(
            self.runner,
            &volume.resource,
            volume.minor,
            Instant::now() + PATIENCE,
        );
        tracing::info!("copying this node's data before the resync overwrites it");
        let mut watch = Watch {
            job: self,
            before,
            looked: Instant::now(),
            is_over: false,
        };
        match copies.make_before_resync(&disk, &mut watch) {
            Err(Refused::Cancelled) => {
                tracing::info!(
                    "DRBD was stopped or has written meanwhile, so the copy is given up"
                );
                None
            }
            made => Some(made.map(|copy| copy.name).map_err(|why| why.to_string())),
        }
    }

    /// Goes on until DRBD is no longer StandAlone.
    fn connect(&self) -> Result<(), Error> {
        let call =
            Call::new("drbdadm", PATIENCE).args(["connect", &self.here.config.volume.resource]);
        while self.drbd().alone {
            let Err(why) = succeed(self.runner, &call) else {
                break;
            };
            tracing::error!("the resync onto this node cannot begin: {why}");
            // Nobody watches the data during the pause.
            self.postponed.answer(None)?;
            std::thread::sleep(self.patience / 6);
        }
        Ok(())
    }

    /// Also ends when DRBD is no longer secondary, or with the patience.
    fn wait_while(&self, mut goes_on: impl FnMut(&Drbd) -> bool) {
        let _ = wait::until(wait::deadline(self.patience), LOOK, || {
            let drbd = self.drbd();
            Ok::<_, ()>((drbd.role != Role::Secondary || !goes_on(&drbd)).then_some(()))
        });
    }

    /// One question without an answer must not leave DRBD disconnected for good.
    fn drbd(&self) -> Drbd {
        let answer = wait::until(wait::deadline(self.patience), LOOK, || {
            Ok::<_, ()>(query::now(self.runner).ok())
        });
        let answer = answer
            .ok()
            .flatten()
            .map_or_else(|| query::now(self.runner), Ok);
        live::drbd_of(answer, self.here.config)
    }
}

/// Ends a copy of data that may have changed.
struct Watch<'a> {
    job: &'a Job<'a>,
    /// DRBD's count of writes at the beginning.
    before: Option<String>,
    looked: Instant,
    is_over: bool,
}

impl Progress for Watch<'_> {
    fn step(&mut self, _: u64, _: u64) {
        if self.looked.elapsed() > 4 * LOOK {
            self.is_over = !self.is_unchanged();
            self.looked = Instant::now();
        }
    }

    fn is_cancelled(&self) -> bool {
        self.is_over
    }

    fn is_unchanged(&self) -> bool {
        self.job.drbd().role == Role::Secondary
            && writes(self.job.here, self.job.runner) == self.before
    }
}

pub(super) fn check(paths: &Paths) -> Option<Condition> {
    Postponed::new(&paths.run()).is_under_way().then(|| {
        Kind::warning("resync-postponed", "A resync waits for a copy")
            .raise("it copies its data before the resync overwrites it: until then its DRBD is StandAlone, and holds up no write")
            .with_remedy("nothing: the agent connects when the copy is made")
    })
}

#[cfg(test)]
mod tests;
