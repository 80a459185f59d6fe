//! The thread that tends Kubernetes for a short time after each change of this node's role or of its peer.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use two_node_ha_command::System;
use two_node_ha_config::Config;
use two_node_ha_host::store::Record as _;
use two_node_ha_host::store::last_move::LastMove;
use two_node_ha_planner::record::Journal;

use super::state::{Situation, WorkloadState};
use super::{ended_leaders, voter_label};
use crate::view::kubernetes::Kubernetes;

const BETWEEN: Duration = Duration::from_secs(1);
/// For so many looks in a row nothing is to be done. The API may still answer the first ones, and stop only then.
const QUIET: u32 = 10;
const LONGEST_PAUSE: Duration = Duration::from_secs(60);

/// Runs as long as the agent.
pub fn run(config: &Config, state: &WorkloadState, source: &Kubernetes) {
    let (runner, paths) = (System::new(), &state.paths);
    let (mut seen, mut pause, mut began) = (Situation::default(), None, Instant::now());
    let (mut quiet, mut change, mut is_move) = (0, 0, false);
    loop {
        let now = state.wait_for_change(seen, pause);
        if now.voter && !seen.voter {
            (change, is_move) = (
                SystemTime::now()
                    .duration_since(UNIX_EPOCH)
                    .unwrap_or_default()
                    .as_nanos(),
                now.connected,
            );
        }
        if std::mem::replace(&mut seen, now) != now {
            (quiet, began) = (0, Instant::now());
            source.forget();
        }
        let look = || -> Result<bool, String> {
            let api = source.get_client(config, paths)?;
            let is_busy = match ended_leaders::release(&api, &runner, config) {
                Err(error) if error.status == Some(404) => false,
                other => other?,
            };
            // Last, because the changes that move the pods name the Node's version.
            if let Some(here) = config
                .this_node()
                .filter(|_| quiet + 1 == QUIET && state.situation().voter)
            {
                let journal = Journal::read(&paths.journal()).ok().flatten();
                let flaw =
                    journal.and_then(|journal| LastMove::find_reason(paths, journal.highest_epoch));
                voter_label::show(&api, here, change, is_move, flaw.as_deref())?;
            }
            Ok(is_busy)
        };
        quiet = match look().inspect_err(|why| {
            tracing::debug!(why, "the leases and the voter's label have to wait")
        }) {
            Ok(false) => quiet + 1,
            Ok(true) | Err(_) => 0,
        };
        let patience = if quiet == 0 {
            began.elapsed() / 30
        } else {
            BETWEEN
        };
        pause = (quiet < QUIET).then(|| patience.clamp(BETWEEN, LONGEST_PAUSE));
    }
}
