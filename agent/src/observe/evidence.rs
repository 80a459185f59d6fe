//! Updates the evidence files that a handler writes when DRBD detects a split brain. Adds both nodes' states, and marks
//! a file as resolved if the split brain ended without `two-node-ha split-brain resolve`.

use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use two_node_ha_command::Runner;
use two_node_ha_drbd::{Resource, query};
use two_node_ha_evidence::AgentValue;
use two_node_ha_node::Paths;
use two_node_ha_peer::client::{Client, Peer};
use two_node_ha_planner::observation::Known;
use two_node_ha_planner::split_brain::Side;
use two_node_ha_protocol::peer::{Request, Response, VERSION};

use crate::observe::node;
use crate::thread::locked;

/// Timeout for the peer, which has to read its databases' logs.
const LOGS_TIMEOUT: Duration = Duration::from_secs(60);
/// How long an agent that has just started may take to observe its node.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// One thread at a time completes evidence. The next one finds nothing left to add.
static COMPLETING: Mutex<()> = Mutex::new(());

/// Adds what `own` and the peer's agent observe to the unresolved evidence in `directory`. `own` fails while this node
/// has not been observed yet.
pub fn complete(directory: &Path, own: impl Fn() -> Result<Side, String>, client: &Client) {
    let _one = locked(&COMPLETING);
    let open: Vec<_> = two_node_ha_evidence::unresolved(directory)
        .unwrap_or_default()
        .into_iter()
        .filter(|(_, evidence)| evidence.sides.is_none())
        .collect();
    if open.is_empty() {
        return;
    }
    let mut waited = Duration::ZERO;
    let own = loop {
        match own() {
            Ok(side) => break side,
            Err(why) if waited >= START_TIMEOUT => {
                tracing::error!("the evidence stays incomplete: {why}");
                return;
            }
            Err(_) => {
                std::thread::sleep(Duration::from_secs(1));
                waited += Duration::from_secs(1);
            }
        }
    };
    let mut sides = vec![own];
    let request = Request::Side {
        version: VERSION,
        logs: true,
        storage: false,
    };
    let mut problem = None;
    match client.ask(&request, LOGS_TIMEOUT) {
        Ok(Response::Side(side)) => sides.push(*side),
        Ok(Response::Refused { reason }) => problem = Some(reason),
        Ok(other) => problem = Some(format!("the peer answered with {other:?}")),
        Err(error) => problem = Some(error.to_string()),
    }
    let newest = open.len().saturating_sub(1);
    for (number, (path, _)) in open.into_iter().enumerate() {
        // Only the newest evidence gets both sides, because the logs are large.
        let sides = if number == newest {
            sides.clone()
        } else {
            Vec::new()
        };
        // `update` rereads the file, which preserves a `resolved` note written while the peer was being queried.
        match two_node_ha_evidence::update(&path, |evidence| {
            evidence.sides = Some(AgentValue::Known(sides));
            evidence.problems.extend(problem.clone());
        }) {
            Ok(()) => tracing::info!(file = %path.display(), "the evidence is complete"),
            Err(error) => tracing::error!("{error}"),
        }
    }
}

/// The note for a split brain that was ended with DRBD's own commands, or by a policy of DRBD.
const OTHERWISE: &str =
    "DRBD has connected the two copies again; `two-node-ha split-brain resolve` had no part in it";

/// Records in the evidence that a split brain has ended. Otherwise the evidence would count as a current split brain
/// whenever the connection is lost.
#[derive(Debug, Default)]
pub struct SplitBrainEnds {
    /// Whether all evidence has been marked as ended since DRBD last connected.
    all_noted: bool,
}

impl SplitBrainEnds {
    /// Called after each observation. Once DRBD has connected or this agent has started, each call rereads the evidence
    /// until all of it is marked as ended.
    pub fn note(&mut self, connected: bool, runner: &dyn Runner, paths: &Paths, resource: &str) {
        self.all_noted = connected && (self.all_noted || note_ends(runner, paths, resource));
    }
}

/// Marks the open evidence as ended. Returns whether none is left open.
fn note_ends(runner: &dyn Runner, paths: &Paths, resource: &str) -> bool {
    let open = two_node_ha_evidence::unresolved(&paths.evidence()).unwrap_or_default();
    if open.is_empty() {
        return true;
    }
    // Leave this to the resolution in progress, which also records whose data was kept and where the backup is.
    if node::resolution(paths) != Known::Absent {
        return false;
    }
    // Query DRBD after reading the evidence. In the other order, a split brain in between would be marked as ended.
    let agreed = |resource: &Resource| {
        resource.peer_connected() && (resource.all_uptodate() || resource.resyncing())
    };
    let state = query::now(runner).ok();
    if !state.is_some_and(|state| state.resource(resource).is_some_and(agreed)) {
        return false;
    }
    for (path, _) in open {
        let noted = two_node_ha_evidence::update(&path, |evidence| {
            evidence
                .resolved
                .get_or_insert_with(|| OTHERWISE.to_owned());
        });
        match noted {
            Ok(()) => {
                tracing::info!(file = %path.display(), "the split brain is over: {OTHERWISE}")
            }
            Err(error) => tracing::error!(
                "{error}; the split brain that it records is over, but the warning will appear again"
            ),
        }
    }
    true
}
