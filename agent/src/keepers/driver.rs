//! The one loop of all keepers: observe, decide, take one step, start again.

use std::sync::Arc;
use std::time::{Duration, Instant};

use two_node_ha_config::Config;
use two_node_ha_node::Paths;
use two_node_ha_planner::keepers::{Intent, Next, Step as _};

use super::board::{Board, Id, Name, read_clock};
use super::keeper::{Context, Keeper, Outside};
use super::logged::Logged;
use crate::view::Source;

/// The pause between two looks while somebody else works on DRBD.
const BUSY: Duration = Duration::from_secs(1);

/// A keeper of any kind.
pub trait Driven: Send {
    fn name(&self) -> String;

    fn prepare(&mut self, outside: &Outside<'_>);

    /// Returns when the next turn is due without an event.
    fn turn(&mut self, outside: &Outside<'_>, now: Duration) -> Duration;

    fn run(&mut self, outside: &Outside<'_>);
}

/// What the keepers of one volume work with.
#[derive(Clone)]
pub struct Scope {
    config: Config,
    paths: Paths,
    board: Arc<Board>,
}

impl Scope {
    pub fn new(config: &Config, paths: &Paths, board: &Arc<Board>) -> Self {
        Self {
            config: config.clone(),
            paths: paths.for_volume(&config.volume),
            board: Arc::clone(board),
        }
    }

    fn context<'a>(&'a self, outside: &'a Outside<'a>, now: Duration) -> Context<'a> {
        Context {
            config: &self.config,
            paths: &self.paths,
            board: &self.board,
            outside,
            view: None,
            now,
        }
    }

    pub fn drive<K: Keeper + Send + 'static>(&self, keeper: K) -> Box<dyn Driven> {
        let volume = self.config.volume.kind();
        for source in K::READS {
            let source = match *source {
                Source::OWN_DRBD => Source::Drbd(volume),
                other => other,
            };
            self.board.add_reader(source, (volume, K::NAME));
        }
        Box::new(Driver {
            keeper,
            scope: self.clone(),
            last: None,
            logged: Logged::default(),
        })
    }
}

struct Driver<K> {
    keeper: K,
    scope: Scope,
    /// The step of the last turn, and when it may be taken again.
    last: Option<(String, Duration)>,
    logged: Logged,
}

impl<K: Keeper + Send + 'static> Driver<K> {
    fn id(&self) -> Id {
        (self.scope.config.volume.kind(), K::NAME)
    }

    fn publish(&self, step: Option<&str>, reason: &str) {
        let resource =
            (!K::NAME.is_of_cluster()).then(|| self.scope.config.volume.resource.clone());
        let intent = Intent {
            keeper: self.name(),
            resource,
            reason: reason.into(),
            step: step.map(Into::into),
        };
        self.scope.board.publish(self.id(), intent);
    }

    fn report(&mut self, step: Option<&str>, reason: &str, is_warning: bool) {
        self.publish(step, reason);
        let what = if K::NAME.is_of_cluster() {
            "the cluster".into()
        } else {
            self.id().0.to_string()
        };
        let line = format!(
            "{what}: {}{reason}",
            step.map(|step| format!("{step}: ")).unwrap_or_default()
        );
        match self.logged.insert(&line) {
            true if is_warning => tracing::warn!(keeper = self.name(), "{line}"),
            true => tracing::info!(keeper = self.name(), "{line}"),
            false => {}
        }
    }
}

impl<K: Keeper + Send + 'static> Driven for Driver<K> {
    fn name(&self) -> String {
        format!("{:?}", K::NAME).to_lowercase()
    }

    fn prepare(&mut self, outside: &Outside<'_>) {
        if let Err(error) = self
            .keeper
            .prepare(&self.scope.context(outside, read_clock()))
        {
            self.report(None, &error.to_string(), true);
        }
    }

    fn turn(&mut self, outside: &Outside<'_>, now: Duration) -> Duration {
        let (scope, last) = (self.scope.clone(), self.last.take());
        let (paths, board, began) = (&scope.paths, &*scope.board, Instant::now());
        let cx = &scope.context(outside, now);
        let look = &Context {
            view: Some(&board.view),
            outside: &Outside {
                runner: &board.view.pacemaker.share(outside.runner),
                ..*outside
            },
            ..*cx
        };
        let next = self.keeper.observe(look).map_or_else(
            |error| Next::Blocked(error.to_string(), K::PAUSE),
            |view| K::DECIDE(&view),
        );
        let (step, why) = match &next {
            Next::Rest(why) => {
                self.logged = Logged::default();
                self.publish(None, why);
                return Duration::MAX;
            }
            Next::Wait(why, pause) | Next::Blocked(why, pause) => {
                self.report(None, why, matches!(next, Next::Blocked(..)));
                return *pause;
            }
            Next::Take(step, why) => (step, why),
        };
        let words = step.describe();
        // It has failed, or has had no effect.
        if let Some((_, due)) = last.filter(|(taken, due)| *taken == words && now < *due) {
            self.last = Some((words, due));
            return due - now;
        }
        let turn = step
            .uses_drbd()
            .then(|| board.take_drbd(self.id().0, paths))
            .transpose();
        if let Err(other) = &turn {
            self.report(Some(&words), &format!("{why}; but {other}"), false);
            return BUSY;
        }
        self.logged.begin_step(&words, now);
        self.report(
            Some(&words),
            why,
            matches!(K::NAME, Name::Corosync | Name::Links | Name::Stall),
        );
        match self.keeper.take(step, cx) {
            Ok(()) => self.logged.note_success(&words, now),
            Err(error) => self.report(
                Some(&words),
                &format!("{why}; that has failed: {error}"),
                true,
            ),
        }
        self.last = Some((words, now + began.elapsed() + K::PAUSE));
        Duration::ZERO
    }

    fn run(&mut self, outside: &Outside<'_>) {
        loop {
            let pause = self.turn(outside, read_clock());
            if !pause.is_zero() && self.scope.board.sleep(self.id(), pause) {
                std::thread::sleep(K::SETTLING);
                // The next look covers all events until now.
                self.scope.board.sleep(self.id(), Duration::ZERO);
            }
        }
    }
}
