//! What follows for the pair from a failed disk, which the agent of its node reports.

use two_node_ha_host::backing_disk::{
    DISK_FAILED, NEWEST_COPY_LOST, STORAGE_DISK_FAILED, STORAGE_NEWEST_COPY_LOST,
};
use two_node_ha_host::volume_size::UNAPPLIED;
use two_node_ha_pacemaker::lead_ban_id;
use two_node_ha_planner::condition::{Condition, Kind};

use crate::picture::PairStatus;

/// For each volume: the kinds of its failed disk, and the conditions whose advice supposes that both disks work.
const GUESSES: [([Kind; 2], &[&str]); 2] = [
    (
        [NEWEST_COPY_LOST, DISK_FAILED],
        &[
            "no-replica",
            "copy-behind",
            "copy-disconnected",
            "copy-may-be-older",
        ],
    ),
    (
        [STORAGE_NEWEST_COPY_LOST, STORAGE_DISK_FAILED],
        &["storage-no-replica", "storage-stale"],
    ),
];

/// Whether a volume has lost a copy, and the other one has every write.
pub fn is_failed_disk(condition: &Condition) -> bool {
    condition.is(DISK_FAILED) || condition.is(STORAGE_DISK_FAILED)
}

/// Whether a volume has lost the copy with the newest data.
pub fn is_lost_copy(condition: &Condition) -> bool {
    condition.is(NEWEST_COPY_LOST) || condition.is(STORAGE_NEWEST_COPY_LOST)
}

/// Has the conditions that follow from a failed disk name that as their cause, and not a resync or the network. They keep
/// their ids, on which alerts depend.
pub(super) fn replace_guesses(all: &mut [Condition]) {
    for (kinds, guesses) in GUESSES {
        let find = |kind| all.iter().find(|one| one.is(kind));
        let Some(cause) = kinds.into_iter().find_map(find).cloned() else {
            continue;
        };
        // A copy that may be older needs its own way out, unless the disk's condition has one.
        let is_guess = |one: &&mut Condition| {
            let has_way_out = ["copy-may-be-older", "storage-stale"].contains(&&*one.id);
            guesses.contains(&&*one.id) && (is_lost_copy(&cause) || !has_way_out)
        };
        for guess in all.iter_mut().filter(is_guess) {
            let state = match &*guess.id {
                "copy-may-be-older" | "storage-stale" => guess.headline(),
                "storage-no-replica" => "the storage has no replica",
                _ => "the volume has no replica",
            };
            guess.what = format!("{state}: {}", cause.headline());
            (guess.remedy, guess.runbook) = (None, cause.runbook.clone());
        }
    }
}

/// A plain `alone` refuses a copy that the peer has banned.
pub(super) fn advise_on_banned_copy(pair: &PairStatus, all: &mut [Condition]) {
    let Ok(cluster) = &pair.cluster else { return };
    // Without a remedy, it has the failed disk as its cause already.
    let is_advised = |one: &&mut Condition| one.id == "copy-may-be-older" && one.remedy.is_some();
    for condition in all.iter_mut().filter(is_advised) {
        let Some(peer) = condition.node.as_ref().map(|node| &pair.other(node).name) else {
            continue;
        };
        if cluster
            .bans
            .contains(&lead_ban_id(&pair.config.volume.resource, peer))
        {
            condition.remedy = Some(format!(
                "switch {peer} on: it has recorded that its copy is newer. If that is impossible, make sure that it is \
                 off, and give its last writes up: `{}`",
                pair.config
                    .volume
                    .kind()
                    .command(&format!("alone --give-up {peer}"))
            ));
        }
    }
}

/// A disk that has failed may report any size, and `apply` cannot grow it.
pub(super) fn drop_sizes_of_failed_disks(all: &mut Vec<Condition>) {
    let has_failed = |one: &&Condition| one.is(DISK_FAILED) || one.is(NEWEST_COPY_LOST);
    let nodes: Vec<_> = all
        .iter()
        .filter(has_failed)
        .map(|one| one.node.clone())
        .collect();
    all.retain(|one| !(one.is(UNAPPLIED) && nodes.contains(&one.node)));
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::State;
    use two_node_ha_planner::condition::expect_raised;

    use super::*;
    use crate::outlook::Outlook;
    use crate::situations::{of, resyncing_agents};

    #[test]
    fn a_failed_disk_on_either_node_is_the_first_line_and_no_resync_is_promised() {
        for (node, line) in [(0, "ONLY hatwo HAS A COPY"), (1, "hatwo CANNOT TAKE OVER")] {
            let mut agents = resyncing_agents();
            agents[node].raise(DISK_FAILED.raise("the disk has failed: /disk"));
            let pair = of(agents);
            let (outlook, words) = pair.outlook();
            assert_eq!(outlook, Outlook::Unsettled);
            assert!(
                words.ends_with(&format!("{line}: the disk has failed.")),
                "{words}"
            );
            let behind = expect_raised("copy-behind", &pair.conditions());
            assert_eq!(
                behind.what,
                "the volume has no replica: the disk has failed"
            );
        }
    }

    #[test]
    fn the_size_of_a_failed_disk_is_no_condition_and_that_of_the_other_disk_is() {
        for (node, is_shown) in [(0, false), (1, true)] {
            let mut agents = resyncing_agents();
            agents[0].raise(DISK_FAILED.raise("the disk has failed: /disk"));
            agents[node].raise(UNAPPLIED.raise("volume.size is not applied"));
            let all = of(agents).conditions();
            assert_eq!(all.iter().any(|one| one.is(UNAPPLIED)), is_shown);
        }
    }

    #[test]
    fn only_a_copy_that_the_peer_has_banned_gets_the_advice_to_give_writes_up() {
        for (by, is_banned) in [("haone", true), ("hatwo", false)] {
            let mut agents = resyncing_agents();
            let older = two_node_ha_planner::plan::COPY_MAY_BE_OLDER;
            agents[1].raise(
                older
                    .raise("it may be older")
                    .with_remedy("`two-node-ha alone`"),
            );
            let mut pair = of(agents);
            let xml = format!(
                "<pacemaker-result><summary/><nodes/><bans><ban id=\"{}\"/></bans><status code=\"0\"/></pacemaker-result>",
                lead_ban_id("r0", by)
            );
            pair.cluster.as_mut().unwrap().bans =
                two_node_ha_pacemaker::parse_crm_mon(&xml).unwrap().bans;
            let advice = expect_raised("copy-may-be-older", &pair.conditions()).advice();
            assert_eq!(advice.contains("--give-up haone"), is_banned, "{advice}");
        }
    }

    #[test]
    fn a_lost_copy_needs_a_person() {
        let mut agents = resyncing_agents();
        agents[0].state = State::SecondaryWait;
        agents[0].raise(NEWEST_COPY_LOST.raise("the disk has failed: /disk"));
        let verdict = (
            Outlook::Blocked,
            "NO NODE IS THE VOTER: the disk has failed.".into(),
        );
        assert_eq!(of(agents).outlook(), verdict);
    }
}
