//! When the pods are looked at. While both nodes are well, the thread sleeps, or with a witness only asks
//! systemd whether Pacemaker has started again.

use std::time::{Duration, Instant};

use two_node_ha_command::System;
use two_node_ha_config::Config;
use two_node_ha_host::peer::client::Peer;
use two_node_ha_kube::{Api, node};
use two_node_ha_node::{Paths, boot};

use super::mover::{Mover, Next};
use super::reboot::Reboot;
use super::state::{Situation, WorkloadState};

/// The shortest and the longest pause between two turns. It grows with the time since the last event.
const SHORTEST: Duration = Duration::from_millis(500);
const LONGEST: Duration = Duration::from_secs(30);
/// The pause between two looks at pods that are starting.
const STARTING: Duration = Duration::from_secs(3);

/// Runs as long as the agent.
pub fn run(config: &Config, paths: &Paths, state: &WorkloadState, peer: &dyn Peer) {
    let runner = System::new();
    let Some(mover) = Mover::new(config, &runner, state) else {
        return;
    };
    let mut mover = mover.with_reboot(Reboot::new(peer, config));
    let client = &state.client;
    let mut last_event = Instant::now();
    let mut may_be_cordoned = true;
    loop {
        let Situation { voter, connected } = state.situation();
        let next = if voter {
            match client.get(&runner, config, paths) {
                Ok(api) => mover.turn(&api, Instant::now()),
                Err(why) => mover.without_api(&why, Instant::now()),
            }
        } else {
            let next = mover.stand_by(connected);
            if connected {
                // A takeover then need not wait for kubectl. It reports the failure, if there still is one.
                let _ = client.get(&runner, config, paths);
            }
            next
        };
        if may_be_cordoned && (voter || paths.token().exists()) {
            let lifted = client
                .get(&runner, config, paths)
                .and_then(|api| uncordon(&api, config, paths));
            may_be_cordoned = lifted
                .inspect_err(|why| tracing::debug!(why, "this node may be cordoned"))
                .is_err();
        }
        let pause = match next {
            Next::Later | Next::WhenWoken if may_be_cordoned => {
                Some((last_event.elapsed() / 10).clamp(SHORTEST, LONGEST))
            }
            Next::UntilFenced => Some((last_event.elapsed() / 10).clamp(SHORTEST, LONGEST)),
            Next::Soon => Some(SHORTEST),
            Next::UntilReady => Some(STARTING),
            Next::Later => Some(last_event.elapsed().clamp(SHORTEST, LONGEST)),
            Next::WhenWoken => None,
        };
        if next == Next::Later && mover.is_failing() {
            // A certificate in a file of its own may have been renewed.
            client.forget();
        }
        if pause.is_none() && config.witness.is_some() {
            mover.notice_membership();
            while !state.sleep(Some(LONGEST)) {
                mover.notice_membership();
            }
            last_event = Instant::now();
        } else if state.sleep(pause) {
            last_event = Instant::now();
        }
    }
}

/// Lifts the cordon of this node's last shutdown.
pub(super) fn uncordon(api: &dyn Api, config: &Config, paths: &Paths) -> Result<(), String> {
    let boot = boot::read_id(paths).map_err(|error| error.to_string())?;
    let nodes = node::list(api)?;
    let own = config.this_node().and_then(|here| node::find(&nodes, here));
    if let Some(own) = own.filter(|own| own.is_cordoned_by_earlier_boot(&boot)) {
        own.uncordon(api)?;
        tracing::info!("this node is back from its shutdown, and takes pods again");
    }
    Ok(())
}
