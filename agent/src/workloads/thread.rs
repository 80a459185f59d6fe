//! When the pods are looked at. While both nodes are well, the thread sleeps.

use std::time::{Duration, Instant, SystemTime};

use two_node_ha_command::System;
use two_node_ha_config::Config;
use two_node_ha_node::Paths;

use super::mover::{Mover, Next};
use super::state::{Situation, WorkloadState};
use crate::kube::KubeClient;

/// The shortest and the longest pause between two turns. It grows with the time since the last event.
const SHORTEST: Duration = Duration::from_millis(500);
const LONGEST: Duration = Duration::from_secs(30);

/// Runs as long as the agent.
pub fn run(config: &Config, paths: &Paths, state: &WorkloadState) {
    let runner = System::new();
    let Some(mut mover) = Mover::new(config, &runner, state) else {
        return;
    };
    let mut client = CachedClient {
        config,
        paths,
        cached: None,
    };
    let mut last_event = Instant::now();
    loop {
        let Situation { voter, connected } = state.situation();
        let next = if voter {
            match client.get() {
                Ok(api) => mover.turn(api, Instant::now()),
                Err(why) => mover.without_api(&why, Instant::now()),
            }
        } else {
            let next = mover.stand_by(connected);
            if connected {
                // A takeover then need not wait for kubectl. It reports the failure, if there still is one.
                let _ = client.get();
            }
            next
        };
        let pause = match next {
            Next::Soon => Some(SHORTEST),
            Next::Later => Some(last_event.elapsed().clamp(SHORTEST, LONGEST)),
            Next::WhenWoken => None,
        };
        if next == Next::Later && mover.is_failing() {
            // A certificate in a file of its own may have been renewed.
            client.cached = None;
        }
        if state.sleep(pause) {
            last_event = Instant::now();
        }
    }
}

/// A client that is made anew when the kubeconfig changes.
struct CachedClient<'a> {
    config: &'a Config,
    paths: &'a Paths,
    cached: Option<(Option<SystemTime>, KubeClient)>,
}

impl CachedClient<'_> {
    fn get(&mut self) -> Result<&KubeClient, String> {
        let file = self.paths.at(&self.config.k8s.kubeconfig);
        let modified = file.metadata().and_then(|file| file.modified()).ok();
        let client = match self.cached.take() {
            Some((read, client)) if read == modified => client,
            _ => KubeClient::new(&System::new(), self.config, self.paths)?,
        };
        Ok(&self.cached.insert((modified, client)).1)
    }
}
