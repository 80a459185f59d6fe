//! The keeper of an interrupted resolution. It asks this agent for each step as the command would, so the step has the
//! same admission and guards, and runs beside no other one.

use std::time::Duration;

use two_node_ha_host::connection::Connection;
use two_node_ha_host::connection::Error::{Denied, Failed};
use two_node_ha_planner::keepers::resolution::{AGAIN, Step, View, decide};
use two_node_ha_planner::record::Resolution as Record;
use two_node_ha_planner::split_brain::plan;
use two_node_ha_protocol::control::{Request, Response};
use two_node_ha_protocol::peer;

use super::keeper::{Context, Decide, Keeper, Name, Source};
use crate::act::Error;

const ANSWER: Duration = Duration::from_secs(120);

/// The record, and since when the copies are the same.
#[derive(Debug, Default)]
pub struct Resolution(Option<(Record, Duration)>);

impl Keeper for Resolution {
    type View = View;
    type Step = Step;
    const NAME: Name = Name::Resolution;
    const READS: &[Source] = &[Source::OWN_DRBD];
    const PAUSE: Duration = AGAIN;
    const DECIDE: Decide<Self> = decide;

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let (before, storage) = (self.0.take(), cx.config.volume.is_storage());
        if !cx.paths.resolution().exists() {
            return Ok(View::NotRecorded);
        } else if !cx.summarise_drbd(cx.config).equal {
            return Ok(View::Unequal);
        }
        let own = ask_agent(
            cx,
            &Request::Side {
                logs: false,
                storage,
            },
        )?;
        let theirs = cx.outside.peer.ask(
            &peer::Request::Side {
                version: peer::VERSION,
                logs: false,
                storage,
            },
            ANSWER,
        );
        let (Response::Side(own), Ok(peer::Response::Side(theirs))) = (own, theirs) else {
            return Err(Error::local(format!(
                "{} does not confirm that the split brain is over",
                cx.peer_name()
            )));
        };
        let Some(record) = own.noted().filter(|_| plan::healed(&own, &theirs)) else {
            return Ok(View::Unequal);
        };
        let since = before
            .filter(|(old, _)| old == record)
            .map_or(cx.now, |(_, since)| since);
        self.0 = Some((record.clone(), since));
        Ok(View::Equal(cx.now.saturating_sub(since), own.cluster))
    }

    fn take(&mut self, step: &Step, cx: &Context<'_>) -> Result<(), Error> {
        let (resolution, _) = self
            .0
            .clone()
            .ok_or_else(|| Error::guard("no resolution is recorded"))?;
        let step = match step {
            Step::Unban => plan::Step::Unban,
            Step::Finish => plan::Step::Finish,
        };
        ask_agent(
            cx,
            &Request::Resolve {
                step,
                resolution,
                storage: cx.config.volume.is_storage(),
            },
        )
        .map(drop)
    }
}

fn ask_agent(cx: &Context<'_>, request: &Request) -> Result<Response, Error> {
    let opened = Connection::open_within(cx.paths, request, Some(ANSWER));
    opened
        .map_err(|(Denied(why) | Failed(why))| why)
        .and_then(|mut agent| agent.answer())
        .map_err(Error::local)
}
