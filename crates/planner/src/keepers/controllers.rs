//! Restarts k8sd when its controllers run on neither node.
//!
//! They sign the workers' certificates, finish upgrades and spread CoreDNS. A k8sd that leads them ends them for good
//! when the API is away for 10 s, and the other node's k8sd takes the lease. After a second such gap nobody renews it.
//! A change of the voter restarts both k8sd, and needs nothing from here.

use std::time::Duration;

use super::Next;

/// The pause between two looks at the lease.
pub const INTERVAL: Duration = Duration::from_secs(20);
/// Controllers that start and end again get no restart sooner.
pub const BETWEEN_RESTARTS: Duration = Duration::from_secs(3600);
/// How long the lease has to rest while the API takes writes. A candidate that lives needs 15 s.
const SILENCE: Duration = Duration::from_secs(60);
/// The same on the voter. The spare goes first, because the voter's k8sd has the database of both.
const SILENCE_ON_VOTER: Duration = Duration::from_secs(180);

#[derive(Debug, Clone, Copy)]
pub struct View {
    /// For how long nobody has renewed the lease, while this k8sd has run and the API has taken writes.
    pub silent_for: Duration,
    pub is_voter: bool,
    /// Whether this keeper has restarted k8sd since the lease last changed, or within [`BETWEEN_RESTARTS`].
    pub has_restarted: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Restart;

impl super::Step for Restart {
    fn describe(&self) -> String {
        "restart k8sd".into()
    }
}

/// A restart that has not helped is not repeated, since each start of k8sd 1.36 restarts Cilium.
#[must_use]
pub fn decide(view: &View) -> Next<Restart> {
    if view.silent_for
        < if view.is_voter {
            SILENCE_ON_VOTER
        } else {
            SILENCE
        }
    {
        Next::Wait(
            "k8sd's controllers are not known to have ended".into(),
            INTERVAL,
        )
    } else if view.has_restarted {
        Next::Blocked(
            "k8sd's controllers have not come back with its restart".into(),
            INTERVAL,
        )
    } else {
        super::take(
            Restart,
            "its controllers have ended on both nodes: nobody renews their lease",
        )
    }
}
