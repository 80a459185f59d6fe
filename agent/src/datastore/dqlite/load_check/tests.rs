//! Tests that a damaged snapshot is found while the datastore fails to load it, and not before.

use std::fs;

use two_node_ha_disk::power::{self, Loss};
use two_node_ha_dqlite::{Verdict, assess, scan};
use two_node_ha_planner::Step;
use two_node_ha_planner::machine::Outcome;
use two_node_ha_planner::record::Phase;

use super::*;
use crate::act::tests::Node;
use crate::datastore::Datastore;
use crate::datastore::dqlite::verify::tests::{both_snapshots, newest_snapshot, taking_over};
use crate::raft_repair::tests::real::{GENERATIONS, State};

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
fn started(generation: &str, damage: &dyn Fn(&State), loads: bool) -> (Node, State) {
    let (mut node, state) = taking_over(generation, "snapshots", damage);
    recover(&mut node).unwrap();
    let mut epoch = node.recorded();
    assert_eq!(epoch.phase(DATABASE), Phase::Done);
    epoch.mark_recovered(Database::K8sd);
    node.record(&epoch);
    node.actor.datastore = Box::new(Loaded(loads));
    (node, state)
}

fn recover(node: &mut Node) -> Result<Outcome, Error> {
    node.actor.take(&Step::Recover(DATABASE), &mut |_| {})
}

fn confirm(node: &mut Node) -> Result<Outcome, Error> {
    node.actor.take(&Step::ConfirmVoter, &mut |_| {})
}

fn verdict(state: &State) -> Verdict {
    assess(&scan(&state.0).unwrap()).verdict
}

#[test]
fn a_second_recovery_repairs_an_unloadable_snapshot_from_the_whole_log() {
    for generation in GENERATIONS {
        let (mut node, state) = started(generation, &newest_snapshot, false);
        assert_eq!(verdict(&state), Verdict::Repairable);
        let last = assess(&scan(&state.0).unwrap()).last_index;
        assert_eq!(confirm(&mut node).unwrap(), Outcome::Done);
        let epoch = node.recorded();
        assert_eq!(epoch.phase(DATABASE), Phase::Pending);
        assert_eq!(epoch.expected_voter(DATABASE), Some("haone"));
        recover(&mut node).unwrap();
        assert_eq!(node.recorded().phase(DATABASE), Phase::Done);
        assert_eq!(verdict(&state), Verdict::Sound, "{generation}");
        assert_eq!(assess(&scan(&state.0).unwrap()).last_index, last);
        node.actor.datastore = Box::new(Loaded(true));
        assert_eq!(confirm(&mut node).unwrap(), Outcome::VoterConfirmed);
    }
}

#[test]
fn a_segment_that_the_snapshot_covers_is_verified_with_it_and_before_where_it_is_the_last_one() {
    let covered = "0000000000000033-0000000000000048";
    let damage = |state: &State| state.flip(covered, state.batches(covered)[1] + 99);
    // dqlite would move the last closed segment and everything after it away.
    let (_node, state) = started("1.18", &damage, false);
    assert_eq!(verdict(&state), Verdict::Sound);
    let (mut node, state) = started("1.18", &|_| {}, false);
    assert_ne!(state.closed(), covered);
    damage(&state);
    assert_eq!(confirm(&mut node).unwrap(), Outcome::Done);
    recover(&mut node).unwrap();
    assert_eq!(verdict(&state), Verdict::Sound);
}

#[test]
fn where_something_would_be_lost_the_second_recovery_waits_for_a_person() {
    let (mut node, state) = started("1.18", &both_snapshots, false);
    assert_eq!(confirm(&mut node).unwrap(), Outcome::Done);
    let before = fs::read(state.0.join(state.snapshot(0))).unwrap();
    let why = recover(&mut node).unwrap_err().to_string();
    assert!(why.contains("snapshot"), "{why}");
    assert_eq!(
        fs::read(state.0.join(state.snapshot(0))).unwrap(),
        before,
        "it is as it was found"
    );
}

#[test]
fn a_datastore_that_answers_or_whose_snapshot_is_sound_is_not_recovered_again() {
    let (mut node, _state) = started("1.18", &newest_snapshot, true);
    assert_eq!(confirm(&mut node).unwrap(), Outcome::VoterConfirmed);
    let (node, _state) = started("1.18", &|_| {}, false);
    assert!(
        node.actor
            .context()
            .can_be_loaded(&*node.actor.datastore, &mut |_| {})
            .unwrap()
    );
    assert_eq!(node.recorded().phase(DATABASE), Phase::Done);
}

#[test]
fn damage_that_the_datastore_does_not_mind_is_left_to_the_next_takeover() {
    let (mut node, _state) = started("1.18", &newest_snapshot, false);
    node.set("k8s-dqlite", UnitState::Active);
    // It is loading for as long as the step waits.
    let mut config = (*node.actor.config).clone();
    config.k8s.ready_timeout = Duration::from_millis(100);
    node.actor.config = config.into();
    assert!(
        node.actor
            .context()
            .can_be_loaded(&*node.actor.datastore, &mut |_| {})
            .unwrap()
    );
    assert_eq!(node.recorded().phase(DATABASE), Phase::Done);
}

#[test]
fn an_interrupt_ends_the_snapshot_check_early() {
    let (node, _state) = started("1.18", &newest_snapshot, false);
    node.actor.interrupt.set(true);
    assert!(
        node.actor
            .context()
            .can_be_loaded(&*node.actor.datastore, &mut |_| {})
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
            let start = || started("1.18", &newest_snapshot, false);
            let ((mut node, state), _) =
                power::cut_before(u64::MAX, Loss::Nothing, attic.path(), start);
            power::plug_in(attic.path(), loss, std::rc::Rc::new(|_, _| ()), [].into());
            power::cut_at(Some(nth));
            let result = confirm(&mut node).and_then(|_| recover(&mut node));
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
                    Phase::Pending => drop(recover(&mut node).unwrap()),
                    Phase::Done if verdict(&state) == Verdict::Sound => break,
                    Phase::Done => drop(confirm(&mut node).unwrap()),
                }
            }
            assert_eq!(verdict(&state), Verdict::Sound, "cut at {nth} ({change})");
            power::unplug();
        }
    }
    assert!(cuts > 12, "only {cuts} points");
}
