//! When the pods are looked at. While both nodes are well, the thread sleeps, or with a witness only asks
//! systemd whether Pacemaker has started again.

use std::time::{Duration, Instant};

use two_node_ha_command::System;
use two_node_ha_config::Config;
use two_node_ha_kube::{Api, node};
use two_node_ha_node::{Paths, boot};
use two_node_ha_peer::client::Peer;

use super::mover::{Mover, Next};
use super::reboot::Reboot;
use super::state::{Situation, WorkloadState};
use crate::view::kubernetes::Kubernetes;

/// The shortest and the longest pause between two turns. It grows with the time since the last event.
const SHORTEST: Duration = Duration::from_millis(500);
const LONGEST: Duration = Duration::from_secs(30);
/// The shortest pause while a takeover has steps, or waits for the next ones.
const PROMPT: Duration = Duration::from_millis(50);
/// The longest pause while pods are starting.
const STARTING: Duration = Duration::from_secs(3);

/// Runs as long as the agent.
pub fn run(config: &Config, state: &WorkloadState, source: &Kubernetes, peer: &dyn Peer) {
    let (runner, paths) = (System::new(), &state.paths);
    let Some(mover) = Mover::new(config, &runner, state) else {
        return;
    };
    let mut mover = mover.with_reboot(Reboot::new(peer, config));
    let mut last_event = Instant::now();
    let mut may_be_cordoned = true;
    // Whether the next turn only waits for Kubernetes. A watch may lag behind a new datastore, and behind the last steps.
    let mut follows = false;
    loop {
        let Situation { voter, connected } = state.situation();
        let next = match voter.then(|| source.watch(config, paths)) {
            Some(Ok(api)) => {
                let server = api.find_unwatched().filter(|_| !follows);
                mover.turn(server.unwrap_or(&api), Instant::now())
            }
            Some(Err(why)) => mover.without_api(&why, Instant::now()),
            None => mover.stand_by(connected),
        };
        if may_be_cordoned && (voter || paths.token().exists()) {
            let lifted = source
                .get_client(config, paths)
                .and_then(|api| uncordon(&api, config, paths));
            may_be_cordoned = lifted
                .inspect_err(|why| tracing::debug!(why, "this node may be cordoned"))
                .is_err();
        }
        let since = last_event.elapsed();
        let sleep = |pause: Duration| state.sleep(Some(pause.clamp(SHORTEST, LONGEST)));
        let prompt = (since / 10).clamp(PROMPT, SHORTEST);
        let is_woken = match next {
            Next::Later | Next::WhenWoken if may_be_cordoned => sleep(since / 10),
            Next::UntilFenced => sleep(since / 10),
            Next::Soon if mover.is_busy() => state.sleep(Some(prompt)),
            Next::Soon => state.follow(prompt, STARTING),
            Next::UntilReady => state.follow(SHORTEST, STARTING),
            Next::Later => sleep(since),
            Next::WhenWoken if config.witness.is_some() => {
                mover.notice_membership();
                while !sleep(LONGEST) {
                    mover.notice_membership();
                }
                true
            }
            Next::WhenWoken => state.sleep(None),
        };
        follows = !is_woken && !connected && !mover.is_busy() && next != Next::UntilFenced;
        if is_woken {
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
