//! The kinds of cluster that a campaign runs on, and which round gets which.

use crate::image::Suite::{self, Bookworm, Trixie};
use crate::release::Release;
use crate::snap::Datastore::{self, Etcd, K8sDqlite, Microk8s};
use crate::snap::Snap;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;

/// A datastore, a userland and a load.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kind {
    pub datastore: Datastore,
    pub suite: Suite,
    /// Whether the real control plane runs an application.
    pub workloads: bool,
    /// Whether the pair has a witness in place of fence devices.
    #[serde(default)]
    pub witness: bool,
    /// Whether PostgreSQL runs on the storage.
    #[serde(default)]
    pub storage: bool,
    /// Whether the nodes are set up as Ubuntu Server is.
    #[serde(default)]
    pub server: bool,
    /// The version that has set the cluster up. Each round begins with the upgrade from it.
    #[serde(default)]
    pub from: Option<Release>,
}

/// Each kind, with its share of 100 rounds. In 300 rounds each datastore meets each fault.
pub const SHARES: [(Kind, u32); 11] = [
    (Kind::new(Etcd, Trixie), 16),
    (Kind::new(Microk8s, Trixie), 14),
    (Kind::new(K8sDqlite, Trixie), 15),
    (Kind::new(Etcd, Bookworm), 5),
    (Kind::new(Microk8s, Bookworm), 4),
    (Kind::new(K8sDqlite, Bookworm), 5),
    (Kind::with_workloads(Etcd), 11),
    (Kind::with_workloads(Microk8s), 2),
    (
        Kind {
            witness: true,
            storage: true,
            ..Kind::with_workloads(Etcd)
        },
        13,
    ),
    (
        Kind {
            witness: true,
            server: true,
            ..Kind::new(Etcd, Trixie)
        },
        13,
    ),
    (Kind::upgraded(Release::Last), 2),
];

impl Kind {
    const fn new(datastore: Datastore, suite: Suite) -> Self {
        Self {
            datastore,
            suite,
            workloads: false,
            witness: false,
            storage: false,
            server: false,
            from: None,
        }
    }

    const fn with_workloads(datastore: Datastore) -> Self {
        Self {
            workloads: true,
            ..Self::new(datastore, Trixie)
        }
    }

    const fn upgraded(from: Release) -> Self {
        Self {
            from: Some(from),
            ..Self::new(K8sDqlite, Trixie)
        }
    }

    #[must_use]
    pub const fn of(suite: Suite, snap: Snap) -> Self {
        Self {
            workloads: snap.workloads,
            witness: snap.witness,
            storage: snap.storage,
            server: snap.is_server(),
            ..Self::new(snap.datastore, suite)
        }
    }

    /// The kind of a mixed campaign's round, and the round's number among those of its kind. Both count from 1. The kind
    /// that is furthest behind its share is next, so that a short campaign is mixed, too.
    #[must_use]
    pub fn of_round(round: u32) -> (Self, u32) {
        let all: u32 = SHARES.iter().map(|(_, share)| share).sum();
        let (turn, place) = (round.saturating_sub(1) / all, round.saturating_sub(1) % all);
        let mut had = [0; SHARES.len()];
        let mut next = 0;
        for played in 1..=place + 1 {
            let behind = |kind: &usize| {
                let by = i64::from(SHARES[*kind].1 * played) - i64::from(had[*kind] * all);
                (by, Reverse(*kind))
            };
            next = (0..SHARES.len()).max_by_key(behind).unwrap_or_default();
            had[next] += 1;
        }
        let (kind, share) = SHARES[next];
        (kind, turn * share + had[next])
    }

    /// A number that gives each kind other rounds of one seed.
    #[must_use]
    pub fn salt(self) -> u64 {
        let from = self.from.map_or(0, |from| from as u64 + 1);
        from << 44
            | (self.datastore as u64) << 40
            | (self.suite as u64) << 36
            | u64::from(self.workloads) << 32
            | u64::from(self.witness) << 33
    }
}

impl std::fmt::Display for Kind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}, {}", self.datastore, self.suite.name())?;
        if self.workloads {
            f.write_str(", workloads")?;
        }
        if self.storage {
            f.write_str(", storage")?;
        }
        if self.witness {
            f.write_str(", witness")?;
        }
        if self.server {
            f.write_str(", as Ubuntu")?;
        }
        self.from
            .map_or(Ok(()), |from| write!(f, ", from {}", from.version()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn each_kind_has_its_share_and_counts_its_own_rounds() {
        let rounds: Vec<_> = (1..=300).map(Kind::of_round).collect();
        for (kind, share) in SHARES {
            let own = rounds.iter().filter(|(of, _)| *of == kind);
            let numbers: Vec<_> = own.map(|(_, number)| *number).collect();
            assert!(
                numbers.iter().copied().eq(1..=3 * share),
                "{kind}: {numbers:?}"
            );
        }
        let salts: BTreeSet<_> = SHARES.iter().map(|(kind, _)| kind.salt()).collect();
        assert_eq!(salts.len(), SHARES.len());
    }

    #[test]
    fn three_rounds_are_on_three_datastores() {
        let datastores = [1, 2, 3].map(|round| Kind::of_round(round).0.datastore);
        assert_eq!(datastores, [Etcd, K8sDqlite, Microk8s]);
    }
}
