//! The keeper of the routes between the nodes.

use std::time::Duration;

use two_node_ha_network as network;
use two_node_ha_network::LastInterfaces;
use two_node_ha_network::detour;
use two_node_ha_network::detour::Links;
use two_node_ha_planner::keepers::Next;
use two_node_ha_planner::keepers::detour::{State, Step, View, decide};

use super::keeper::{Context, Decide, Keeper, Name, Source};
use crate::act::Error;

#[derive(Debug)]
pub struct Detour;

impl Keeper for Detour {
    type View = Option<View>;
    type Step = Step;
    const NAME: Name = Name::Detour;
    const READS: &[Source] = &[Source::Addresses, Source::Interfaces, Source::CorosyncLinks];
    const PAUSE: Duration = Duration::from_millis(500);
    /// Each pod's start changes links.
    const SETTLING: Duration = Duration::from_millis(100);
    const DECIDE: Decide<Self> = |view| {
        view.as_ref()
            .map_or(Next::Rest("there is no second cable"), decide)
    };

    /// A detour outlasts its agent, but not its configuration.
    fn prepare(&mut self, cx: &Context<'_>) -> Result<(), Error> {
        match Links::of(cx.config) {
            Some(_) => Ok(()),
            None => detour::end(cx.outside.runner).map_err(Error::local),
        }
    }

    fn observe(&mut self, cx: &Context<'_>) -> Result<Option<View>, Error> {
        let Some(links) = Links::of(cx.config) else {
            return Ok(None);
        };
        let (runner, known) = (cx.outside.runner, LastInterfaces::load(cx.paths));
        let ask_corosync = || links.find_connected(runner).ok_or(());
        let (connected, bypassed) = (
            cx.read(|view| &view.corosync_links, ask_corosync)
                .unwrap_or_default(),
            links
                .find_bypassed(cx.outside.network)
                .map_err(Error::local)?,
        );
        let view = [0, 1].map(|at| State {
            has_carrier: (known.interfaces.get(&links.own[at]))
                .map_or(connected[at], |link| network::has_carrier(cx.paths, link)),
            is_connected: connected[at],
            is_bypassed: bypassed[at],
        });
        cx.board.health().links = Some(view);
        Ok(Some(view))
    }

    /// A link that changes meanwhile is seen by the next turn, which undoes the step.
    fn take(&mut self, step: &Step, cx: &Context<'_>) -> Result<(), Error> {
        match (*step, Links::of(cx.config)) {
            (Step::Bypass(link), Some(links)) => links.bypass(cx.outside.runner, link),
            _ => detour::end(cx.outside.runner),
        }
        .map_err(Error::local)
    }
}
