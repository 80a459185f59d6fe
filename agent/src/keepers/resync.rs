//! The keeper that makes the protected copy for a [`Postponed`] resync, and connects DRBD again.

use std::time::{Duration, Instant};

use two_node_ha_command::{Call, succeed};
use two_node_ha_copies::postponed::{Offer, Postponed};
use two_node_ha_copies::{Copies, LocalDisk, Progress, Refused};
use two_node_ha_host::live;
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::keepers::resync::{POLL, Stage, Step, TIMEOUT, View, decide};
use two_node_ha_planner::observation::Role;

use super::keeper::{Context, Decide, Keeper, Name, Source};
use crate::act::Error;
use crate::observe::split_brain::{NodeContext, writes};

#[derive(Debug)]
pub struct Resync {
    postponed: Postponed,
    _offer: Offer,
    /// The stage, and when it began.
    stage: (Stage, Duration),
    /// The copy's name or why there is none; `None` if the data did not stay as it was.
    result: Option<Result<String, String>>,
}

impl Resync {
    /// Resyncs are postponed while this exists.
    pub fn new(paths: &Paths) -> Result<Self, String> {
        let postponed = Postponed::new(&paths.run());
        let _offer = postponed.offer().map_err(|error| error.to_string())?;
        Ok(Self {
            postponed,
            _offer,
            stage: Default::default(),
            result: None,
        })
    }

    fn answer(&self) -> Result<(), Error> {
        self.postponed
            .answer(self.result.as_ref())
            .map_err(Error::local)
    }
}

impl Keeper for Resync {
    type View = View;
    type Step = Step;
    const NAME: Name = Name::Resync;
    const READS: &[Source] = &[Source::Marks];
    const PAUSE: Duration = Duration::from_secs(2);
    const DECIDE: Decide<Self> = decide;

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let stage = match (self.postponed.is_under_way(), self.stage.0) {
            (true, Stage::Copied) => Stage::Copied,
            (true, _) => Stage::Wanted,
            _ if !self.postponed.has_result() => Stage::Idle,
            (false, stage @ (Stage::Connected | Stage::Reconnected)) => stage,
            (false, _) => Stage::Answered,
        };
        if stage != self.stage.0 {
            self.stage = (stage, cx.now);
        }
        let state = (stage != Stage::Idle)
            .then(|| cx.read_drbd().ok())
            .flatten();
        Ok(View {
            stage,
            waited: cx.now.saturating_sub(self.stage.1),
            drbd: state.map(|state| live::drbd_of(Ok(state), cx.config)),
            has_result: stage != Stage::Wanted && self.result.is_some(),
        })
    }

    fn take(&mut self, step: &Step, cx: &Context<'_>) -> Result<(), Error> {
        match step {
            Step::Copy => {
                let began = Instant::now();
                self.result = copy(cx);
                self.stage = (Stage::Copied, cx.now + began.elapsed());
                Ok(())
            }
            Step::Answer | Step::AnswerNothing => {
                self.result.take_if(|_| *step == Step::AnswerNothing);
                self.answer()
                    .inspect(|()| self.stage = (Stage::Answered, cx.now))
            }
            Step::Connect => {
                let call =
                    Call::new("drbdadm", TIMEOUT).args(["connect", &cx.config.volume.resource]);
                if let Err(why) = succeed(cx.outside.runner, &call) {
                    // Nobody watches the data until the next try.
                    (self.result, self.stage) = (None, (Stage::Answered, cx.now));
                    return self.answer().and(Err(Error::local(why)));
                }
                self.stage = match self.stage {
                    (Stage::Answered, _) => (Stage::Connected, cx.now),
                    (_, since) => (Stage::Reconnected, since),
                };
                Ok(())
            }
            Step::Withdraw => self.postponed.withdraw_result().map_err(Error::local),
        }
    }
}

fn copy(cx: &Context<'_>) -> Option<Result<String, String>> {
    let volume = &cx.config.volume;
    let mut watch = Watch {
        cx,
        before: count_writes(cx),
        looked: Instant::now(),
        is_over: false,
    };
    let disk = LocalDisk::read(
        cx.outside.runner,
        &volume.resource,
        volume.minor,
        Instant::now() + TIMEOUT,
    );
    match Copies::open(cx.config, cx.paths.root()).make_before_resync(&disk, &mut watch) {
        Err(Refused::Cancelled) => {
            tracing::info!("DRBD was stopped or has written meanwhile, so the copy is given up");
            None
        }
        made => Some(made.map(|copy| copy.name).map_err(|why| why.to_string())),
    }
}

fn count_writes(cx: &Context<'_>) -> Option<String> {
    writes(
        NodeContext {
            config: cx.config,
            paths: cx.paths,
            node: cx.node_name(),
        },
        cx.outside.runner,
    )
}

/// The copy's guard: it ends a copy of data that may have changed.
struct Watch<'a> {
    cx: &'a Context<'a>,
    /// DRBD's count of writes at the beginning.
    before: Option<String>,
    looked: Instant,
    is_over: bool,
}

impl Progress for Watch<'_> {
    fn step(&mut self, _: u64, _: u64) {
        if self.looked.elapsed() > 4 * POLL {
            self.is_over = !self.is_unchanged();
            self.looked = Instant::now();
        }
    }

    fn is_cancelled(&self) -> bool {
        self.is_over
    }

    fn is_unchanged(&self) -> bool {
        let cx = self.cx;
        // One query without an answer must not cost the work of hours.
        let mut roles = (0..3).map(|_| cx.summarise_drbd(cx.config).role);
        roles.find(|role| *role != Role::Unknown) == Some(Role::Secondary)
            && count_writes(cx) == self.before
    }
}

pub fn check(paths: &Paths) -> Option<Condition> {
    Postponed::new(&paths.run()).is_under_way().then(|| {
        Kind::warning("resync-postponed", "A resync waits for a copy")
            .raise("it copies its data before the resync overwrites it: until then its DRBD is StandAlone, and holds up no write")
            .with_remedy("nothing: the agent connects when the copy is made")
    })
}

#[cfg(test)]
mod tests;
