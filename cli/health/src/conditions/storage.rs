//! Whether the voter serves the storage, and whether the spare could.

use two_node_ha_config::Storage;
use two_node_ha_host::backing_disk::{STORAGE_DISK_FAILED, STORAGE_NEWEST_COPY_LOST};
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::newest::{Disk, Newest, Service, Side, locate};
use two_node_ha_planner::observation::Mount;
use two_node_ha_protocol::storage::StorageStatus;

use super::roles::check_answer;
use crate::picture::{Node, PairStatus};

const SPLIT: Kind = Kind::blocked("storage-split-brain", "The storage has a split brain");
const STALE: Kind = Kind::blocked("storage-stale", "The storage is not mounted");
const SUSPENDED: Kind = Kind::blocked("storage-suspended", "All writes are suspended");
const DOWN: Kind = Kind::degraded("storage-down", "The storage is not mounted");
const NO_REPLICA: Kind = Kind::degraded("storage-no-replica", "The storage has no replica");
const SILENT: Kind = Kind::unknown("storage-silent", "A node is busy");

/// Planned work that moves the pods asks Kubernetes itself.
pub const SPARE_UNFIT: Kind = Kind::degraded("spare-unfit", "Pods with claims have no node");
/// Such a pod says nothing against the spare, and a voter that repels it has a condition of its own.
const UNSCHEDULED: Kind = Kind::warning("claim-pods-unscheduled", "Pods with claims have no node");

/// What stops planned work, but says nothing against the datastore's takeover (V2).
pub const OF_STORAGE: [Kind; 8] = [
    SPLIT,
    STALE,
    SUSPENDED,
    DOWN,
    NO_REPLICA,
    SILENT,
    STORAGE_DISK_FAILED,
    STORAGE_NEWEST_COPY_LOST,
];

impl Node {
    pub fn storage(&self) -> Option<&StorageStatus> {
        self.status.as_ref().ok()?.storage.as_ref()
    }

    pub fn serves_storage(&self) -> bool {
        self.storage()
            .is_some_and(|own| own.mount == Mount::ReadWrite && own.drbd.suspended.is_none())
    }
}

impl PairStatus {
    pub fn has_applied_storage(&self) -> bool {
        self.cluster
            .as_ref()
            .is_ok_and(|cluster| cluster.instances(Storage::ROLE).next().is_some())
    }

    /// Returns whether the storage has to follow a move, and fails if it could not.
    pub fn may_move_storage(&self, target: &str) -> Result<bool, String> {
        let from = self.other(target);
        // Otherwise the move may be what brings the voter to the good copy.
        let is_served = from.serves_storage()
            || self
                .cluster
                .as_ref()
                .is_ok_and(|cluster| cluster.active_on(Storage::ROLE).is_some());
        match self
            .check_replica(self.other(&from.name))
            .filter(|_| is_served)
        {
            Some(found) => Err(format!("{}; {}", found.describe(), found.advice())),
            None => Ok(is_served),
        }
    }

    /// Fails if only this node is known to have a current copy of the storage.
    pub fn require_storage_beside(&self, name: &str) -> Result<(), String> {
        match self
            .explain_staleness(self.other(name))
            .filter(|_| self.has_applied_storage())
        {
            Some(why) => Err(format!(
                "{name} may have the only current copy of the storage: the other one {why}. See `two-node-ha status`"
            )),
            None => Ok(()),
        }
    }

    /// Where the newest data of the storage is, by both nodes' answers about it. This node first.
    pub(crate) fn locate_storage(&self) -> Newest {
        let all = || self.nodes.iter().filter_map(Node::storage);
        let side = |node: &Node| Side {
            service: match node.storage() {
                _ if node.serves_storage() => Service::Voter,
                Some(own) if own.mount == Mount::ReadWrite => Service::Suspended,
                _ => Service::Other,
            },
            disk: match (node.storage(), self.explain_staleness(node)) {
                (_, None) => Disk::Current,
                (None, _) if all().any(|own| own.drbd.equal) && !self.doubts_storage(node) => {
                    Disk::Current
                }
                (None, _) => Disk::Unknown,
                (Some(_), Some(_)) => Disk::Stale,
            },
            epoch: None,
        };
        locate(
            [self.me(), self.peer()].map(side),
            all().all(|own| own.drbd.connected),
        )
    }

    /// Why a node's own copy may lack writes.
    fn explain_staleness(&self, node: &Node) -> Option<&'static str> {
        match node.storage() {
            None => Some("is not known to its agent"),
            Some(own) if own.drbd.is_silent() => Some("is in an unknown state"),
            Some(own) if !own.drbd.up_to_date => Some("is not up to date"),
            Some(_) if self.doubts_storage(node) => Some("may differ from the other one"),
            Some(own) if own.excluded => Some("has missed writes"),
            Some(own) if own.unconfirmed && !node.serves_storage() => {
                Some("is not confirmed by the other node")
            }
            Some(_) => None,
        }
    }

    fn doubts_storage(&self, node: &Node) -> bool {
        let mut doubts = self
            .nodes
            .iter()
            .filter_map(|one| one.storage()?.trust.doubt.as_ref());
        doubts.any(|doubt| {
            doubt
                .copy
                .as_ref()
                .map_or(!node.serves_storage(), |copy| *copy == node.name)
        })
    }

    fn check_replica(&self, spare: &Node) -> Option<Condition> {
        let storage = self.config.storage.as_ref()?;
        let drbd = spare.storage().map(|own| &own.drbd);
        let (what, remedy) = match (drbd, self.explain_staleness(spare)) {
            (None, why) => (why?, "`two-node-ha apply`, there".into()),
            (Some(drbd), _) if drbd.is_silent() => return check_answer(drbd, spare, SILENT, "storage"),
            (Some(drbd), _) if !drbd.connected => ("is not connected", format!("`drbdadm status {}`, on both nodes; TCP port {} has to be open", storage.volume.resource, storage.port)),
            (_, why) if self.doubts_storage(spare) => (why?, "`two-node-ha verify --storage --mend` on the voter, once `two-node-ha verify --storage` has found the blocks".into()),
            (_, why) => (why?, String::new()),
        };
        let state = drbd
            .map(|drbd| format!(": {}", drbd.summary))
            .unwrap_or_default();
        Some(
            NO_REPLICA
                .raise(format!("its copy of the storage {what}{state}"))
                .with_remedy(remedy)
                .on(&spare.name),
        )
    }

    fn check_service(&self, voter: &Node) -> Option<Condition> {
        let (own, peer) = (voter.storage()?, &self.other(&voter.name).name);
        if own.drbd.suspended.is_some() {
            return Some(
                SUSPENDED
                    .raise(format!(
                        "writes to the storage are suspended: {}", own.drbd.summary)).with_remedy(format!("if that lasts, bring {peer} back; if it is lost for good: `two-node-ha alone --storage`"))
                    .on(&voter.name),
            );
        }
        if voter.serves_storage() && own.drbd.is_silent() {
            return check_answer(&own.drbd, voter, SILENT, "storage");
        }
        if voter.serves_storage() {
            // Without a node, because what is degraded on the voter counts only as a warning.
            let what = format!(
                "{} writes to {peer}'s copy of the storage alone: {}",
                voter.name, own.drbd.summary
            );
            return (!own.drbd.up_to_date).then(|| NO_REPLICA.raise(what));
        }
        let is_doubted = self.doubts_storage(voter);
        let Some(why) = self.explain_staleness(voter).filter(|_| {
            is_doubted || !own.drbd.connected && (own.excluded || !own.drbd.is_silent())
        }) else {
            return Some(DOWN.raise("the storage is not mounted: pods with claims wait").with_remedy("that takes seconds after a takeover, or until a resync ends; otherwise `crm_mon -1rf` says why"));
        };
        let last = if is_doubted {
            "verify --storage --trust"
        } else {
            "alone --storage"
        };
        let remedy = match self.is_away(self.other(&voter.name)) {
            true => format!(
                "switch {peer} on, and nothing is lost. Only if it is lost for good: `two-node-ha {last}`"
            ),
            false => format!(
                "`two-node-ha move {peer}`, if its copy is up to date; `drbdadm status` shows both"
            ),
        };
        Some(
            STALE
                .raise(format!(
                    "the pods with claims wait: its copy of the storage {why}"
                ))
                .with_remedy(remedy)
                .on(&voter.name),
        )
    }
}

pub(super) fn find(pair: &PairStatus) -> Vec<Condition> {
    let is_applied = pair.has_applied_storage();
    if pair.cluster.is_err() || pair.config.storage.is_none() && !is_applied {
        return Vec::new();
    }
    if pair.config.storage.is_some() != is_applied {
        return vec![
            Kind::warning("storage-unapplied", "The storage is not mounted")
                .raise(if is_applied {
                    "Pacemaker runs a storage that the configuration no longer has"
                } else {
                    "[storage] is not applied"
                })
                .with_remedy("`two-node-ha apply`"),
        ];
    }
    let Some(voter) = pair.voter() else {
        return Vec::new();
    };
    if pair
        .nodes
        .iter()
        .filter_map(Node::storage)
        .any(|own| own.split_brain)
    {
        return vec![
            SPLIT
                .raise("both nodes have written to their copies of the storage, and that split brain is not over")
                .with_remedy("`two-node-ha split-brain show --storage`")
                .on(&voter.name),
        ];
    }
    // A silent spare has its condition.
    let spare = Some(pair.other(&voter.name)).filter(|spare| spare.status.is_ok());
    pair.check_service(voter)
        .into_iter()
        .chain(spare.and_then(|spare| pair.check_replica(spare)))
        .chain(
            voter
                .storage()
                .into_iter()
                .flat_map(|own| check_pods(own, spare)),
        )
        .collect()
}

fn check_pods(own: &StorageStatus, spare: Option<&Node>) -> Vec<Condition> {
    let waiting = (!own.unscheduled.is_empty()).then(|| {
        UNSCHEDULED
            .raise(format!(
                "pods with claims get no node: {}",
                own.unscheduled.join(", ")
            ))
            .with_remedy("`kubectl describe pod` says why")
    });
    let unfit = own
        .spare_unfit
        .as_ref()
        .zip(spare)
        .map(|((why, remedy), spare)| {
            SPARE_UNFIT
                .raise(format!("the pods with claims could not run there: {why}"))
                .with_remedy(remedy)
                .on(&spare.name)
        });
    waiting.into_iter().chain(unfit).collect()
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::condition::expect_raised;
    use two_node_ha_planner::observation::Suspended;

    use super::*;
    use crate::situations::with_storage;

    #[test]
    fn a_spare_without_a_good_copy_stops_planned_work_and_no_takeover() {
        assert_eq!(with_storage(|_| ()).conditions(), []);
        assert_eq!(with_storage(|_| ()).may_move_storage("hatwo"), Ok(true));
        let faults: [fn(&mut [StorageStatus; 2]); 5] = [
            |[_, spare]| spare.drbd.up_to_date = false,
            |[_, spare]| spare.drbd.connected = false,
            |[_, spare]| spare.excluded = true,
            |[_, spare]| spare.unconfirmed = true,
            |[voter, _]| voter.trust.note_verification(Some(4), Some("hatwo"), 1),
        ];
        for fault in faults {
            let pair = with_storage(fault);
            expect_raised("storage-no-replica", &pair.conditions());
            assert!(
                pair.outlook()
                    .1
                    .contains("can take over, but NOT THE STORAGE")
            );
            assert!(!pair.has_spare() && pair.has_spare_for_datastore());
            assert!(pair.may_move_storage("hatwo").is_err());
        }
    }

    #[test]
    fn a_voter_with_a_stale_copy_may_move_and_its_peer_may_not_leave() {
        let pair = with_storage(|[voter, _]| {
            (voter.mount, voter.excluded, voter.drbd.connected) = (Mount::None, true, false)
        });
        assert!(
            expect_raised("storage-stale", &pair.conditions())
                .advice()
                .contains("move hatwo")
        );
        assert_eq!(pair.may_move_storage("hatwo"), Ok(false));
        assert!(
            pair.require_data_beside("hatwo").is_err() && pair.require_data_beside("haone").is_ok()
        );
    }

    #[test]
    fn a_voter_that_serves_from_the_other_disk_is_not_well_and_may_move() {
        let pair = with_storage(|[voter, _]| voter.drbd.up_to_date = false);
        assert!(!pair.has_spare() && pair.may_move_storage("hatwo") == Ok(true));
    }

    #[test]
    fn the_pair_is_well_only_while_pods_with_claims_run_and_could_follow() {
        let unfit = with_storage(|[voter, _]| {
            voter.spare_unfit = Some(("it is cordoned".into(), "uncordon".into()))
        });
        expect_raised("spare-unfit", &unfit.conditions());
        assert!(
            unfit
                .outlook()
                .1
                .contains("hatwo CANNOT TAKE OVER: the pods with claims")
        );
        let waiting = with_storage(|[voter, _]| voter.unscheduled = vec!["shop/db".into()]);
        expect_raised("claim-pods-unscheduled", &waiting.conditions());
        assert!(waiting.outlook().1.ends_with("hatwo can take over."));
        assert!(waiting.is_well());
        assert!(!unfit.is_well() && unfit.has_spare());
    }

    #[test]
    fn each_reason_for_which_pods_wait_is_named() {
        expect_raised(
            "storage-down",
            &with_storage(|[voter, _]| voter.mount = Mount::None).conditions(),
        );
        expect_raised(
            "storage-split-brain",
            &with_storage(|[_, spare]| spare.split_brain = true).conditions(),
        );
        let mut pair = with_storage(|[voter, _]| voter.drbd.suspended = Some(Suspended::Fencing));
        expect_raised("storage-suspended", &pair.conditions());
        pair.cluster.as_mut().unwrap().resources.pop();
        expect_raised("storage-unapplied", &pair.conditions());
    }
}
