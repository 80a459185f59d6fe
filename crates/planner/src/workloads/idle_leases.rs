//! Finds the leases of leaders that have ended, where leases last too long to wait for them (MicroK8s).
//!
//! A leader that lives and has lost its lease goes on until its own deadline, beside its successor. So time alone proves
//! nothing: a lease is idle only if others have written while its holder, which tries every 2 s, has not.

use std::collections::BTreeMap;

use super::view::Lease;

/// In so many looks others have to have written. Two could be the last write before a stall and the first after it.
const WITNESSED: u8 = 3;

/// What the looks so far have shown. A failed look has to begin a new one.
#[derive(Debug, Default)]
pub struct IdleLeases {
    /// The versions of all other leases at the last look.
    others: String,
    /// For each lease its version, and in how many looks since then others had written.
    seen: BTreeMap<String, (String, u8)>,
}

impl IdleLeases {
    /// Takes a look through this node's API server, some seconds after the last, and returns the leases to release.
    ///
    /// A leader on this node shares its process with that API server, so it could have written, too. The peer's leases
    /// are left to the peer unless it is away: its leader may only be cut off from the datastore.
    pub fn look(&mut self, leases: &[Lease], others: String, peer_is_away: bool) -> Vec<Lease> {
        let written = std::mem::replace(&mut self.others, others) != self.others;
        let before = std::mem::take(&mut self.seen);
        let mut idle = Vec::new();
        for lease in leases.iter().filter(|lease| peer_is_away || !lease.of_peer) {
            let count = match before.get(&lease.name) {
                Some((version, count)) if *version == lease.version => {
                    count.saturating_add(written.into())
                }
                _ => 0,
            };
            self.seen
                .insert(lease.name.clone(), (lease.version.clone(), count));
            idle.extend((count >= WITNESSED).then(|| lease.clone()));
        }
        idle
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of the first look that releases the lease. Each look has the lease's version, and that of the others.
    fn released_at(looks: &[(u8, u8)], of_peer: bool, peer_is_away: bool) -> Option<usize> {
        let mut idle = IdleLeases::default();
        looks.iter().position(|(version, others)| {
            let lease = Lease {
                name: "kube-scheduler".into(),
                version: version.to_string(),
                of_peer,
                idle_for: std::time::Duration::MAX,
            };
            !idle
                .look(&[lease], others.to_string(), peer_is_away)
                .is_empty()
        })
    }

    const DEAD: [(u8, u8); 6] = [(1, 1), (1, 2), (1, 2), (1, 3), (1, 4), (1, 5)];

    #[test]
    fn a_lease_is_released_once_others_have_written_three_times_without_it() {
        assert_eq!(released_at(&DEAD, false, false), Some(4));
    }

    #[test]
    fn a_stall_of_the_datastore_releases_nothing() {
        let stalled = [
            (1, 1),
            (1, 2),
            (1, 2),
            (1, 2),
            (1, 2),
            (1, 2),
            (1, 3),
            (2, 4),
            (2, 5),
        ];
        assert_eq!(released_at(&stalled, false, true), None);
    }

    #[test]
    fn the_lease_of_the_peer_is_released_only_while_that_is_away() {
        assert_eq!(released_at(&DEAD, true, false), None);
        assert_eq!(released_at(&DEAD, true, true), Some(4));
    }
}
