//! The kinds of cluster that a campaign runs on, and which round gets which.

use crate::image::Suite::{self, Bookworm, Trixie};
use crate::snap::Datastore::{self, Etcd, K8sDqlite, Microk8s};
use crate::snap::Snap;
use serde::{Deserialize, Serialize};

/// A datastore, a userland and a load.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kind {
    pub datastore: Datastore,
    pub suite: Suite,
    /// Whether the real control plane runs an application.
    pub workloads: bool,
}

/// Each kind, with its share of 20 rounds. A round with workloads needs the whole machine, and three times as long.
const SHARES: [(Datastore, Suite, bool, u32); 8] = [
    (Etcd, Trixie, false, 5),
    (Microk8s, Trixie, false, 3),
    (K8sDqlite, Trixie, false, 4),
    (Etcd, Bookworm, false, 2),
    (Microk8s, Bookworm, false, 1),
    (K8sDqlite, Bookworm, false, 2),
    (Etcd, Trixie, true, 2),
    (Microk8s, Trixie, true, 1),
];

impl Kind {
    #[must_use]
    pub const fn of(suite: Suite, snap: Snap) -> Self {
        Self {
            datastore: snap.datastore,
            suite,
            workloads: snap.workloads,
        }
    }

    /// The kind of a mixed campaign's round, and the round's number among those of its kind. Both count from 1.
    #[must_use]
    pub fn of_round(round: u32) -> (Self, u32) {
        let all: u32 = SHARES.iter().map(|(.., share)| share).sum();
        let (turn, mut place) = (round.saturating_sub(1) / all, round.saturating_sub(1) % all);
        for (datastore, suite, workloads, share) in SHARES {
            if place < share {
                return (
                    Self {
                        datastore,
                        suite,
                        workloads,
                    },
                    turn * share + place + 1,
                );
            }
            place -= share;
        }
        unreachable!("the place is less than the sum of the shares")
    }

    /// A number that gives each kind other rounds of one seed.
    #[must_use]
    pub const fn salt(self) -> u64 {
        (self.datastore as u64) << 40 | (self.suite as u64) << 36 | (self.workloads as u64) << 32
    }
}

impl std::fmt::Display for Kind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let load = if self.workloads {
            ", with workloads"
        } else {
            ""
        };
        write!(f, "{} on {}{load}", self.datastore, self.suite.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_has_its_share_and_counts_its_own_rounds() {
        let rounds: Vec<_> = (1..=300).map(Kind::of_round).collect();
        let on = |datastore| {
            rounds
                .iter()
                .filter(|(kind, _)| kind.datastore == datastore)
                .count()
        };
        assert_eq!([Etcd, K8sDqlite, Microk8s].map(on), [135, 90, 75]);
        for (kind, _) in &rounds[..20] {
            let numbers: Vec<_> = rounds
                .iter()
                .filter(|(of, _)| of == kind)
                .map(|(_, number)| *number)
                .collect();
            assert!(
                numbers.iter().copied().eq((1..).take(numbers.len())),
                "{kind}: {numbers:?}"
            );
        }
    }
}
