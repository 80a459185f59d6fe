//! The keeper of the keys and policies by which the kernel encrypts the replication.

use std::sync::atomic::Ordering;
use std::time::Duration;

use two_node_ha_network::encryption::pair;
use two_node_ha_network::encryption::pair::{Pair, through_agent};
use two_node_ha_network::encryption::{Encryption, Protection, Request, Stage, read_stage};
use two_node_ha_planner::keepers::encryption::{RETRY_WITHOUT_KEYS, Step, View, decide};

use super::keeper::{Context, Decide, Keeper, Name, Source};
use crate::act::Error;

/// Its times are since the boot.
#[derive(Debug, Default)]
pub struct Keys {
    /// The kernel's last answer, which holds for that stage until the kernel reports a later change.
    seen: Option<(Protection, Stage, Option<Duration>)>,
    renewed: Option<Duration>,
    asked: Option<Duration>,
    apart_since: Option<Duration>,
    may_probe: bool,
    failure: Option<Failure>,
}

#[derive(Debug)]
struct Failure {
    step: Step,
    why: String,
    /// Of the first and the last try.
    first: Duration,
    last: Duration,
}

fn reach<'a>(cx: &Context<'a>) -> Encryption<'a> {
    Encryption {
        config: cx.config,
        paths: cx.paths,
        runner: cx.outside.runner,
    }
}

impl Keys {
    fn inspect(&mut self, stage: Stage, cx: &Context<'_>) -> Result<Protection, Error> {
        let last_change = cx.board.find_last_change(Source::Encryption);
        let known = self
            .seen
            .filter(|seen| (seen.1, seen.2) == (stage, last_change));
        let protection = match known {
            Some((protection, ..)) => protection,
            None => reach(cx).inspect().map_err(Error::local)?,
        };
        self.seen = Some((protection, stage, last_change));
        Ok(protection)
    }

    fn carry_out(&mut self, step: Step, cx: &Context<'_>) -> Result<(), pair::Error> {
        let own = reach(cx);
        let fail =
            |error: two_node_ha_network::encryption::Error| pair::Error::Failed(error.to_string());
        let with_peer = |work: &dyn Fn(&Pair<'_>) -> Result<(), pair::Error>| {
            through_agent(own, cx.outside.peer, work)
        };
        match step {
            Step::Protect => return own.protect().map_err(fail),
            Step::Probe => {
                self.may_probe = false;
                let link = own.find_link().map_err(fail)?;
                return with_peer(&|pair| pair.probe(link));
            }
            Step::Renew | Step::Exchange => (self.asked, self.may_probe) = (Some(cx.now), false),
        }
        if step == Step::Renew {
            own.answer(&Request::Renew).map_err(fail)?;
        }
        with_peer(&|pair| pair.exchange().map(drop))?;
        self.renewed = (step == Step::Renew).then_some(cx.now).or(self.renewed);
        self.may_probe = step == Step::Exchange;
        Ok(())
    }
}

impl Keeper for Keys {
    type View = View;
    type Step = Step;
    const NAME: Name = Name::Encryption;
    const READS: &[Source] = &[Source::Encryption, Source::OWN_DRBD];
    const PAUSE: Duration = RETRY_WITHOUT_KEYS;
    /// The kernel reports each policy by itself.
    const SETTLING: Duration = Duration::from_millis(50);
    const DECIDE: Decide<Self> = decide;

    fn prepare(&mut self, cx: &Context<'_>) -> Result<(), Error> {
        reach(cx).protect().map_err(Error::local)
    }

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let stage = read_stage(cx.paths);
        let Protection {
            has_policies,
            has_keys,
        } = self.inspect(stage, cx)?;
        let is_apart = cx.board.is_drbd_apart.load(Ordering::SeqCst);
        self.apart_since = is_apart.then(|| self.apart_since.unwrap_or(cx.now));
        if !is_apart {
            self.failure.take_if(|failure| failure.step == Step::Probe);
        }
        let measure = |since: Duration| cx.now.saturating_sub(since);
        let view = View {
            stage,
            is_wanted: cx.config.drbd.encrypt,
            is_protected: has_policies,
            has_keys,
            key_age: self.renewed.map(measure),
            apart_for: self.apart_since.map(measure),
            asked_ago: self.asked.map(measure),
            may_probe: self.may_probe,
            failure: (self.failure.as_ref()).map(|failure| {
                (
                    failure.why.clone(),
                    failure.last.saturating_sub(failure.first),
                )
            }),
        };
        cx.board.health().encryption = view.find_conditions();
        Ok(view)
    }

    /// Each step reads the kernel afresh, under the lock of the keys.
    fn take(&mut self, step: &Step, cx: &Context<'_>) -> Result<(), Error> {
        let result = self.carry_out(*step, cx);
        self.seen = None;
        match &result {
            // Keys that agree say nothing about a firewall.
            Ok(()) if *step != Step::Probe => {
                self.failure.take_if(|failure| failure.step != Step::Probe);
            }
            // A silent peer has a condition of its own.
            Ok(()) | Err(pair::Error::Silent(_)) => self.failure = None,
            Err(error) => {
                // A probe follows a minute without a connection, which is long enough.
                let apart_since = self.apart_since.filter(|_| *step == Step::Probe);
                let first = self
                    .failure
                    .take()
                    .map(|failure| failure.first)
                    .or(apart_since);
                self.failure = Some(Failure {
                    step: *step,
                    why: error.to_string(),
                    first: first.unwrap_or(cx.now),
                    last: cx.now,
                });
            }
        }
        result.map_err(Error::local)
    }
}

#[cfg(test)]
mod tests;
