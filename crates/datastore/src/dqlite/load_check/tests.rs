//! Tests that a damaged snapshot is found while the datastore fails to load it, and not before.

use std::fs;

use two_node_ha_disk::power::{self, Loss};
use two_node_ha_dqlite::{Verdict, assess, scan};
use two_node_ha_planner::machine::Outcome;
use two_node_ha_planner::record::Phase;

use super::*;
use crate::Datastore;
use crate::dqlite::verify::tests::{both_snapshots, newest_snapshot, taking_over};
use crate::raft_repair::tests::real::{GENERATIONS, State};
use crate::testing::Node;

/// A datastore that has loaded its data, or never will.
#[derive(Debug)]
struct Loaded(bool);

impl Datastore for Loaded {
    fn read(&self, _: Duration) -> Result<(), String> {
        if self.0 {
            Ok(())
        } else {
            Err("connection refused".into())
        }
    }

    fn k8sd(&self, _: Duration) -> Result<(), String> {
        panic!("k8sd is not waited for")
    }

    fn sole_voter(&self, _: Database) -> Result<bool, String> {
        Ok(true)
    }

    fn api(&self, _: Duration) -> Result<(), String> {
        panic!("the API server is not waited for")
    }
}

/// A node that has taken over the databases and started the datastore.
fn started(generation: &str, damage: &dyn Fn(&State)) -> (Node, State) {
    let (node, state) = taking_over(generation, "snapshots", damage);
    node.recover(DATABASE).unwrap();
    let mut epoch = node.recorded();
    assert_eq!(epoch.phase(DATABASE), Phase::Done);
    epoch.mark_recovered(Database::K8sd);
    node.record(&epoch);
    (node, state)
}

fn confirm(node: &Node, loads: bool) -> Result<Outcome, Error> {
    node.context().confirm_voter(&Loaded(loads), &mut |_| {})
}

fn verdict(state: &State) -> Verdict {
    assess(&scan(&state.0).unwrap()).verdict
}

#[test]
fn a_second_recovery_repairs_an_unloadable_snapshot_from_the_whole_log() {
    for generation in GENERATIONS {
        let (node, state) = started(generation, &newest_snapshot);
        assert_eq!(verdict(&state), Verdict::Repairable);
        let last = assess(&scan(&state.0).unwrap()).last_index;
        assert_eq!(confirm(&node, false).unwrap(), Outcome::Done);
        let epoch = node.recorded();
        assert_eq!(epoch.phase(DATABASE), Phase::Pending);
        assert_eq!(epoch.expected_voter(DATABASE), Some("haone"));
        node.recover(DATABASE).unwrap();
        assert_eq!(node.recorded().phase(DATABASE), Phase::Done);
        assert_eq!(verdict(&state), Verdict::Sound, "{generation}");
        assert_eq!(assess(&scan(&state.0).unwrap()).last_index, last);
        assert_eq!(confirm(&node, true).unwrap(), Outcome::VoterConfirmed);
    }
}

#[test]
fn a_segment_that_the_snapshot_covers_is_verified_with_it_and_before_where_it_is_the_last_one() {
    let covered = "0000000000000033-0000000000000048";
    let damage = |state: &State| state.flip(covered, state.batches(covered)[1] + 99);
    // dqlite would move the last closed segment and everything after it away.
    let (_node, state) = started("1.18", &damage);
    assert_eq!(verdict(&state), Verdict::Sound);
    let (node, state) = started("1.18", &|_| {});
    assert_ne!(state.closed(), covered);
    damage(&state);
    assert_eq!(confirm(&node, false).unwrap(), Outcome::Done);
    node.recover(DATABASE).unwrap();
    assert_eq!(verdict(&state), Verdict::Sound);
}

#[test]
fn where_something_would_be_lost_the_second_recovery_waits_for_a_person() {
    let (node, state) = started("1.18", &both_snapshots);
    assert_eq!(confirm(&node, false).unwrap(), Outcome::Done);
    let before = fs::read(state.0.join(state.snapshot(0))).unwrap();
    let why = node.recover(DATABASE).unwrap_err().to_string();
    assert!(why.contains("snapshot"), "{why}");
    assert_eq!(
        fs::read(state.0.join(state.snapshot(0))).unwrap(),
        before,
        "it is as it was found"
    );
}

#[test]
fn a_datastore_that_answers_or_whose_snapshot_is_sound_is_not_recovered_again() {
    let (node, _state) = started("1.18", &newest_snapshot);
    assert_eq!(confirm(&node, true).unwrap(), Outcome::VoterConfirmed);
    let (node, _state) = started("1.18", &|_| {});
    assert!(
        node.context()
            .can_be_loaded(&Loaded(false), &mut |_| {})
            .unwrap()
    );
    assert_eq!(node.recorded().phase(DATABASE), Phase::Done);
}

#[test]
fn damage_that_the_datastore_does_not_mind_is_left_to_the_next_takeover() {
    let (mut node, _state) = started("1.18", &newest_snapshot);
    node.set("k8s-dqlite", UnitState::Active);
    // It is loading for as long as the step waits.
    let mut config = (*node.config).clone();
    config.k8s.ready_timeout = Duration::from_millis(100);
    node.config = config.into();
    assert!(
        node.context()
            .can_be_loaded(&Loaded(false), &mut |_| {})
            .unwrap()
    );
    assert_eq!(node.recorded().phase(DATABASE), Phase::Done);
}

#[test]
fn an_interrupt_ends_the_snapshot_check_early() {
    let (node, _state) = started("1.18", &newest_snapshot);
    node.interrupt.set(true);
    assert!(
        node.context()
            .can_be_loaded(&Loaded(false), &mut |_| {})
            .unwrap()
    );
    assert_eq!(node.recorded().phase(DATABASE), Phase::Done);
}

#[test]
fn a_power_cut_between_the_finding_and_the_second_recovery_leaves_a_node_that_finds_it_again() {
    let mut cuts = 0;
    // Not every change is tried, to save time.
    for (loss, every) in [(Loss::Nothing, 9), (Loss::Unsynced, 5)] {
        for nth in (1..).step_by(every) {
            let attic = tempfile::tempdir().unwrap();
            // The set-up needs no real flushes, and a simulated supply leaves them out.
            let start = || started("1.18", &newest_snapshot);
            let ((node, state), _) =
                power::cut_before(u64::MAX, Loss::Nothing, attic.path(), start);
            power::plug_in(attic.path(), loss, std::rc::Rc::new(|_, _| ()), [].into());
            power::cut_at(Some(nth));
            let result = confirm(&node, false).and_then(|_| node.recover(DATABASE));
            let off = power::off();
            power::cut_at(None);
            let Some((_, change)) = off else {
                power::unplug();
                result.unwrap();
                break;
            };
            power::back();
            cuts += 1;
            // Does what the planner would do: recovers a pending database, and starts one that is done. If the power
            // cut has also taken the copy of the first attempt, the next attempt counts as the first.
            for _ in 0..4 {
                match node.recorded().phase(DATABASE) {
                    Phase::Pending => drop(node.recover(DATABASE).unwrap()),
                    Phase::Done if verdict(&state) == Verdict::Sound => break,
                    Phase::Done => drop(confirm(&node, false).unwrap()),
                }
            }
            assert_eq!(verdict(&state), Verdict::Sound, "cut at {nth} ({change})");
            power::unplug();
        }
    }
    assert!(cuts > 12, "only {cuts} points");
}
