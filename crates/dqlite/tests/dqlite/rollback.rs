//! Rollbacks to an older snapshot, on files of real dqlite.
#![allow(clippy::unwrap_used)]

use crate::checks;
use crate::real::{Fixture, GENERATIONS, State};
use two_node_ha_dqlite::repair::{Plan, PlanError, apply};
use two_node_ha_dqlite::{RepairStep, Verdict};

fn each(check: impl Fn(&State)) {
    for generation in GENERATIONS {
        check(&Fixture::unpack(generation, "snapshots").dir("state"));
    }
}

/// Rolls a copy back, and returns the plan and the copy.
fn back(state: &State, to: &str) -> (Plan, tempfile::TempDir, State) {
    let plan = Plan::to_snapshot(&state.0, to).unwrap();
    let (beside, copy) = state.copy();
    apply(&copy.0, &plan).unwrap();
    assert_eq!(copy.report(), plan.after);
    checks::well_formed(&plan.after);
    assert_eq!(plan.after.verdict, Verdict::Sound);
    (plan, beside, copy)
}

#[test]
fn a_rollback_discards_later_entries_and_counts_them() {
    each(|state| {
        let before = state.report();
        for (nth, index) in [(1, 32), (0, 48)] {
            let to = state.snapshot(nth);
            let (plan, _beside, copy) = back(state, &to);
            let lost = plan.lost.unwrap();
            assert_eq!((lost.first, lost.last), (index + 1, before.last_index));
            assert_eq!(plan.after.last_index, index);
            let scan = copy.scan();
            assert!(scan.closed.is_empty() && scan.open.is_empty());
            assert_eq!(copy.snapshot(0), to);
            // A second rollback has nothing to do.
            let again = Plan::to_snapshot(&copy.0, &to).unwrap();
            assert!(again.steps.is_empty() && again.lost.is_none());
        }
    });
}

#[test]
fn the_next_term_is_above_all_that_was_given_up() {
    each(|state| {
        let term = state.report().metadata.unwrap().term;
        let (plan, _beside, copy) = back(state, &state.snapshot(1));
        let metadata = copy.report().metadata.unwrap();
        assert!(metadata.term > term && metadata.voted_for == 0);
        let steps = plan.steps.iter();
        let terms = steps.filter(|planned| matches!(planned.step, RepairStep::Term { .. }));
        assert_eq!(terms.count(), 1);
    });
}

#[test]
fn a_damaged_directory_goes_back_too_and_what_is_lost_takes_in_the_damage() {
    let damages: [fn(&State); 4] = [
        |s| s.flip(&s.open(), 300),
        |s| s.flip(&s.snapshot(0), 400),
        |s| s.cut("metadata1", 40),
        |s| s.remove(&s.closed()),
    ];
    for damage in damages {
        each(|state| {
            let (to, whole) = (state.snapshot(1), state.report().last_index);
            damage(state);
            let (plan, ..) = back(state, &to);
            let lost = plan.lost.unwrap();
            assert_eq!(lost.first, 33);
            assert!(lost.last >= 48 && lost.last <= whole, "{lost:?}");
        });
    }
}

#[test]
fn a_missing_or_damaged_snapshot_is_refused_with_the_available_ones() {
    each(|state| {
        let (newest, older) = (state.snapshot(0), state.snapshot(1));
        let refused = |wanted: &str| match Plan::to_snapshot(&state.0, wanted) {
            Err(error @ PlanError::NoSnapshot { .. }) => error.to_string(),
            other => panic!("{other:#?}"),
        };
        let words = refused("snapshot-1-1-1");
        assert!(words.contains(&newest) && words.contains(&older), "{words}");
        state.flip(&newest, 400);
        let words = refused(&newest);
        assert!(words.ends_with(&format!("it has {older}")), "{words}");
        state.remove(&format!("{older}.meta"));
        assert!(refused(&older).ends_with("it has none that is sound"));
    });
}
