//! Where the newest data is. A command asks before it adopts a copy of the volume, switches one off, overwrites one, or
//! lists data for deletion (I15).

/// What a node is known to do with the databases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Service {
    /// It is the voter on the volume, and accepts writes.
    Voter,
    /// It is the voter, and DRBD has suspended its writes: the peer may have taken over.
    Suspended,
    /// It runs the snap without two-node-ha.
    Plain,
    /// None of these, or no answer.
    Other,
}

/// What is known of a node's copy of the volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disk {
    /// DRBD has recorded that the peer's copy is older.
    Ahead,
    /// DRBD knows of no newer data.
    Current,
    /// Outdated, inconsistent, missing, or in doubt.
    Stale,
    /// No answer.
    Unknown,
}

/// One node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Side {
    /// What it does.
    pub service: Service,
    /// Its copy.
    pub disk: Disk,
    /// The highest epoch that it has seen.
    pub epoch: Option<u64>,
}

impl Side {
    /// A node of which nothing is known.
    pub const SILENT: Self = Self {
        service: Service::Other,
        disk: Disk::Unknown,
        epoch: None,
    };
}

/// The answer. The nodes are in the order of the question.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Newest {
    /// On the copies of these nodes.
    Copies([bool; 2]),
    /// In the snap's own directories. Whatever the volume has is older.
    StateDirectories,
    /// Perhaps on the copies of these nodes. Only a person can know.
    Unconfirmed([bool; 2]),
    /// The nodes contradict each other.
    Disputed,
}

impl Newest {
    /// Whether this node's copy has every acknowledged write.
    #[must_use]
    pub fn is_on(self, node: usize) -> bool {
        matches!(self, Self::Copies(has) if has[node])
    }

    /// Whether every acknowledged write is known to be elsewhere than on this node's copy, too.
    #[must_use]
    pub fn can_do_without(self, node: usize) -> bool {
        self == Self::StateDirectories || self.is_on(1 - node)
    }

    /// Whether nothing contradicts a person who says that this node's copy is the newest.
    #[must_use]
    pub fn may_be_on(self, node: usize) -> bool {
        matches!(self, Self::Copies(has) | Self::Unconfirmed(has) if has[node])
    }
}

/// `connected`: DRBD replicates. A secondary that has lost its link goes on calling its copy current.
#[must_use]
pub fn locate(sides: [Side; 2], connected: bool) -> Newest {
    let is_behind = |node: usize| {
        let epochs = sides[node].epoch.zip(sides[1 - node].epoch);
        epochs.is_some_and(|(own, theirs)| own < theirs)
    };
    let is_whole = |node: usize| matches!(sides[node].disk, Disk::Ahead | Disk::Current);
    let with_voter = |voter| {
        if is_behind(voter) {
            return Newest::Disputed;
        }
        Newest::Copies([0, 1].map(|node| is_whole(node) && (node == voter || connected)))
    };
    let possible = [0, 1].map(|node| is_whole(node) && (connected || !is_behind(node)));
    use Service::{Other, Plain, Suspended, Voter};
    match sides.map(|side| side.service) {
        [Voter, Other] => with_voter(0),
        [Other, Voter] => with_voter(1),
        [Plain, Plain | Other] | [Other, Plain] => Newest::StateDirectories,
        [Suspended, Other] | [Other, Suspended] => Newest::Unconfirmed(possible),
        [Other, Other] => match sides.map(|side| side.disk == Disk::Ahead) {
            [true, true] => Newest::Disputed,
            [false, false] => Newest::Unconfirmed(possible),
            ahead => Newest::Copies([0, 1].map(|node| ahead[node] && possible[node])),
        },
        [Voter | Suspended | Plain, Voter | Suspended | Plain] => Newest::Disputed,
    }
}

#[cfg(test)]
mod tests {
    use super::Disk::{Ahead, Current, Stale, Unknown};
    use super::Service::{Other, Plain, Suspended, Voter};
    use super::*;

    fn side(service: Service, disk: Disk, epoch: u64) -> Side {
        let epoch = Some(epoch);
        Side {
            service,
            disk,
            epoch,
        }
    }

    #[test]
    fn the_newest_data_is_where_a_working_voter_writes() {
        let (voter, spare) = (side(Voter, Current, 4), side(Other, Current, 4));
        for (sides, connected, newest) in [
            ([voter, spare], true, Newest::Copies([true, true])),
            ([voter, spare], false, Newest::Copies([true, false])),
            (
                [side(Voter, Stale, 4), spare],
                true,
                Newest::Copies([false, true]),
            ),
            ([side(Voter, Current, 3), spare], false, Newest::Disputed),
            ([voter, voter], false, Newest::Disputed),
            (
                [spare, Side::SILENT],
                false,
                Newest::Unconfirmed([true, false]),
            ),
            (
                [spare, side(Other, Current, 5)],
                false,
                Newest::Unconfirmed([false, true]),
            ),
            (
                [side(Suspended, Ahead, 4), Side::SILENT],
                false,
                Newest::Unconfirmed([true, false]),
            ),
            (
                [side(Other, Ahead, 4), Side::SILENT],
                false,
                Newest::Copies([true, false]),
            ),
            ([side(Other, Ahead, 4); 2], false, Newest::Disputed),
            (
                [side(Plain, Ahead, 4), spare],
                true,
                Newest::StateDirectories,
            ),
        ] {
            assert_eq!(locate(sides, connected), newest, "{sides:?}");
        }
    }

    #[test]
    fn both_nodes_get_the_same_answer_and_no_copy_is_given_up_for_a_silent_or_stale_one() {
        let all = [Voter, Suspended, Plain, Other].map(|service| {
            [Ahead, Current, Stale, Unknown]
                .map(|disk| [3, 4].map(|epoch| side(service, disk, epoch)))
        });
        let all = all.as_flattened().as_flattened();
        for (one, other) in all
            .iter()
            .flat_map(|one| all.iter().map(move |other| (*one, *other)))
        {
            for connected in [false, true] {
                let (here, there) = (
                    locate([one, other], connected),
                    locate([other, one], connected),
                );
                assert_eq!(here.can_do_without(0), there.can_do_without(1));
                assert!(!(here.may_be_on(1) && matches!(other.disk, Stale | Unknown)));
            }
        }
    }
}
