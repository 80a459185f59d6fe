//! Confirms a voter: its datastore has to answer on this node, and raft has to name this node as the only voter. k8sd
//! and the API server do not matter: writes are accepted without k8sd, and through the peer's API server, which uses
//! the same voter.

use std::time::{Duration, Instant};

use two_node_ha_command::Interrupt;
use two_node_ha_config::{Database, Distribution};

use super::probe::{Datastore, PATIENCE};
use crate::effect::{Cause, FailureKind};

/// Polling interval while the voter starts.
const INTERVAL: Duration = Duration::from_millis(300);

/// Why the voter cannot be confirmed as working.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Missing {
    #[error("the datastore does not answer a read: {0}")]
    Read(String),
    /// The datastore's raft files cannot be read at the moment.
    #[error("the log of {0} does not say who votes: {1}")]
    Unsaid(Database, String),
    /// Raft has another voter, or an additional one.
    #[error("according to the log of {0}, this node is not its only voter")]
    Elsewhere(Database),
    /// Pacemaker is taking the role away.
    #[error("something else has to be done first")]
    Role,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the voter was not confirmed within {} s: {missing}; see `journalctl -b -u 'snap.*.{service}.service'`",
    within.as_secs()
)]
pub struct NotConfirmed {
    /// The datastore's service.
    pub service: &'static str,
    /// How long the voter was waited for.
    pub within: Duration,
    /// What was missing at the end.
    pub missing: Missing,
}

/// Waits until the voter on this node works, and reports to `progress` what is missing.
pub fn confirm(
    datastore: &dyn Datastore,
    distribution: &Distribution,
    within: Duration,
    interrupt: &Interrupt,
    progress: &mut dyn FnMut(&str),
) -> Result<(), NotConfirmed> {
    let service = distribution.datastore.service;
    let deadline = Instant::now() + within;
    while let Some(missing) = missing(datastore, distribution, time_limit(deadline)) {
        if interrupt.is_set() {
            return Err(NotConfirmed {
                service,
                within,
                missing: Missing::Role,
            });
        }
        if Instant::now() >= deadline {
            return Err(NotConfirmed {
                service,
                within,
                missing,
            });
        }
        progress(&format!("waiting for the voter: {missing}"));
        std::thread::sleep(INTERVAL);
    }
    Ok(())
}

/// Timeout of one probe: at least a second, so that a probe just before the deadline can still succeed.
fn time_limit(deadline: Instant) -> Duration {
    let left = deadline.saturating_duration_since(Instant::now());
    left.clamp(Duration::from_secs(1), PATIENCE)
}

/// Returns the first check that fails. The raft logs are checked last: they are large, and prove nothing until the
/// datastore answers.
fn missing(
    datastore: &dyn Datastore,
    distribution: &Distribution,
    time_limit: Duration,
) -> Option<Missing> {
    if let Err(why) = datastore.read(time_limit) {
        return Some(Missing::Read(why));
    }
    let mut with_logs = distribution
        .stores()
        .filter(|store| store.database.is_dqlite());
    with_logs.find_map(|store| {
        let database = store.database;
        match (
            datastore.sole_voter(database),
            *store == distribution.datastore,
        ) {
            (Ok(true), _) => None,
            (Ok(false), _) => Some(Missing::Elsewhere(database)),
            (Err(why), true) => Some(Missing::Unsaid(database, why)),
            // k8sd may just be closing a segment while it starts. The voter does not depend on it.
            (Err(why), false) => {
                tracing::debug!(why, "the log of k8sd does not say who votes");
                None
            }
        }
    })
}

impl Cause for NotConfirmed {
    fn kind(&self) -> FailureKind {
        match self.missing {
            Missing::Role => FailureKind::Interruption,
            Missing::Read(_) | Missing::Unsaid(..) | Missing::Elsewhere(_) => FailureKind::Other,
        }
    }
}
