//! The keeper of Corosync's and Pacemaker's units.

use std::time::Duration;

use two_node_ha_host::holder;
use two_node_ha_host::systemctl;
use two_node_ha_planner::keepers::corosync::{
    PROPERTIES, SBD, Start, UNITS, View, decide, find_down,
};

use super::keeper::{Context, Decide, Keeper, Name, Source};
use crate::act::Error;

const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub struct Corosync {
    /// Since when a unit has been down, or when it was last started.
    since: Option<Duration>,
}

impl Keeper for Corosync {
    type View = View;
    type Step = Start;
    const NAME: Name = Name::Corosync;
    const READS: &[Source] = &[Source::ClusterUnits];
    const PAUSE: Duration = Duration::from_secs(10);
    const DECIDE: Decide<Self> = decide;

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let names = [UNITS[0], UNITS[1], SBD];
        let units = systemctl::show(cx.outside.runner, PROPERTIES, names, TIMEOUT);
        let units = Vec::from_iter(units.map_err(Error::local)?.iter().map(ToString::to_string));
        let down = find_down(&units.join("\n"));
        self.since = (!down.is_empty()).then(|| self.since.unwrap_or(cx.now));
        Ok(View {
            down,
            down_for: cx.now.saturating_sub(self.since.unwrap_or(cx.now)),
            // If the lock cannot be checked, assume that this node runs the voter.
            is_voter: holder::is_held(cx.paths).unwrap_or(true),
            peer: cx.peer_name().into(),
        })
    }

    fn take(&mut self, start: &Start, cx: &Context<'_>) -> Result<(), Error> {
        let now = self.observe(cx)?;
        if now.is_voter || now.down != start.0 {
            return Err(Error::guard("the units or the voter's role have changed"));
        }
        self.since = Some(cx.now);
        if start.kills_daemons() {
            // Some versions of systemd fail if there is nothing to kill.
            let _ = systemctl(cx, &["kill", "--signal=KILL"], &UNITS[1..]);
        }
        systemctl(cx, &["start", "--no-block"], &start.0).map(drop)
    }
}

fn systemctl(cx: &Context<'_>, words: &[&str], units: &[&str]) -> Result<String, Error> {
    systemctl::run(cx.outside.runner, [words, units].concat(), TIMEOUT).map_err(Error::local)
}
