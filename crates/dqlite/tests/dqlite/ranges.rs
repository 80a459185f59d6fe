//! The reported loss must be possible, and remedies that rest on circumstantial evidence must be offers.
#![allow(clippy::unwrap_used)]

use std::fs::File;
use std::time::SystemTime;

use crate::checks;
use crate::real::{Fixture, GENERATIONS, State, generation, repairs, start};
use two_node_ha_dqlite::repair::{Plan, RepairTrust, Scope, apply};
use two_node_ha_dqlite::{
    EntryType, Offer, ProblemKind, Relation, Report, Verdict, compare, encode_batch,
};

const FORMAT: [u8; 8] = 1_u64.to_le_bytes();

/// Runs a check on a fixture of each generation.
fn each(place: &str, check: impl Fn(&State)) {
    for generation in GENERATIONS {
        check(&Fixture::unpack(generation, place).dir("state"));
    }
}

fn name(first: u64, last: u64) -> String {
    format!("{first:016}-{last:016}")
}

/// Sets the file's modification time.
fn dated(state: &State, file: &str, when: SystemTime) {
    let file = File::options().write(true).open(state.path(file)).unwrap();
    file.set_modified(when).unwrap();
}

fn checked(state: &State) -> Report {
    let report = state.report();
    checks::well_formed(&report);
    repairs(state, &report);
    report
}

/// Maximum number of entries in a segment of 8 MiB.
const MOST: u64 = (8 << 20) / 16;

#[test]
fn a_name_does_not_make_entries_lost_that_no_segment_can_hold() {
    let damages: [fn(&State, &str); 4] = [
        |_, _| {},
        |s, file| s.cut(file, s.batches(file)[5]),
        |s, file| s.flip(file, s.batches(file)[3] + 99),
        // Another segment has all entries of this one.
        |s, file| {
            let content = s.read(file);
            s.write(&name(2, 14), &content);
        },
    ];
    for damage in damages {
        each("healthy", |state| {
            let file = name(2, 9_999_999_999_999_999);
            state.rename(&state.closed(), &file);
            damage(state, &file);
            let report = checked(state);
            let Verdict::Lossy(lost) = report.verdict else {
                panic!("{report:#?}")
            };
            assert!(lost.last <= 1 + MOST, "{lost:?}");
            for problem in &report.problems {
                let missing = problem.missing.iter().map(|missing| missing.range);
                for range in missing.chain(problem.lost) {
                    assert!(range.last <= 1 + MOST, "{problem:#?}");
                }
            }
        });
    }
}

/// Makes all segments end with the snapshot, and damages the closed one, `41` to `44`.
fn ending_with_the_snapshot(state: &State, damage: impl Fn(&State, &str)) {
    let scan = state.scan();
    let content = state.read(&name(33, 48));
    let starts = state.batches(&name(33, 48));
    let at = |nth: usize| usize::try_from(starts[nth]).unwrap();
    for segment in scan.closed.iter().map(|s| &s.file) {
        state.remove(segment);
    }
    for segment in scan.open.iter().map(|s| &s.file) {
        state.remove(segment);
    }
    state.write(&name(41, 44), &content[..at(4)]);
    state.write("open-1", &[&FORMAT, &content[at(4)..at(8)]].concat());
    damage(state, &name(41, 44));
}

#[test]
fn nothing_is_lost_of_segments_that_end_with_the_snapshot() {
    let damages: [fn(&State, &str); 3] = [
        |s, file| s.flip(file, s.batches(file)[1] + 99),
        |s, file| s.cut(file, s.batches(file)[2]),
        |s, file| s.cut(file, 5),
    ];
    for damage in damages {
        each("snapshots", |state| {
            ending_with_the_snapshot(state, damage);
            let report = checked(state);
            assert_eq!(report.verdict, Verdict::Repairable, "{report:#?}");
            assert_eq!(report.last_index, 48);
            let plan = Plan::of(&state.0, &[]).unwrap();
            assert_eq!((plan.lost, plan.after.last_index), (None, 48));
        });
    }
}

#[test]
fn uncountable_entries_may_lie_beyond_the_snapshot() {
    each("snapshots", |state| {
        ending_with_the_snapshot(state, |s, file| s.cut(file, 5));
        state.flip("open-1", state.batches("open-1")[3] + 17);
        let report = checked(state);
        assert!(matches!(report.verdict, Verdict::Lossy(_)), "{report:#?}");
    });
}

/// Divides the end of the log: its first entries go into an open segment, and the others into a closed one. Returns the
/// number of the first ones.
fn closed_behind_an_open_one(state: &State) -> u64 {
    let open = state.open();
    let content = state.read(&open);
    let starts = state.batches(&open);
    let at = |nth: usize| usize::try_from(starts[nth]).unwrap();
    let (first, all) = (2, starts.len() - 1);
    assert!(all > first + 1);
    state.remove(&open);
    state.write("open-1", &content[..at(first)]);
    let rest = [&FORMAT, &content[at(first)..at(all)]].concat();
    state.write(&name(49 + first as u64, 48 + all as u64), &rest);
    first as u64
}

fn offered(report: &Report) -> Option<&Offer> {
    let gap = report.problems.iter().find(|p| p.kind == ProblemKind::Gap);
    gap.unwrap().offer.as_ref()
}

#[test]
fn an_open_segment_of_the_missing_length_is_offered_and_taken_only_when_that_is_trusted() {
    each("snapshots", |state| {
        let (_whole_beside, whole) = state.copy();
        let missing = closed_behind_an_open_one(state);
        let report = checked(state);
        assert!(matches!(report.verdict, Verdict::Lossy(lost) if lost.first == 49));
        let offer = offered(&report).unwrap();
        let evidence = &offer.evidence;
        assert!(evidence.contains(&format!("are missing here, {missing},")));
        assert!(evidence.contains("open-1") && evidence.contains("no index"));
        assert!(Plan::of(&state.0, &[]).unwrap().lost.is_some());

        let plan = Plan::trusting(RepairTrust::Offered, Scope::Whole, &state.0, &[]).unwrap();
        assert_eq!(plan.lost, None, "{plan:#?}");
        assert!(plan.problems.iter().any(|p| p.detail == *evidence));
        let (_beside, copy) = state.copy();
        apply(&copy.0, &plan).unwrap();
        assert_eq!(copy.report(), plan.after);
        let comparison = compare(&whole.0, &copy.0).unwrap();
        assert_eq!(comparison.relation, Relation::Same, "{comparison:#?}");
        // A complete copy is preferred to the offer.
        let sources = [whole.0.as_path()];
        let plan = Plan::trusting(RepairTrust::Offered, Scope::Whole, &state.0, &sources).unwrap();
        assert!(plan.problems.iter().all(|p| p.detail != *evidence));
    });
}

/// Ends the closed segments before the snapshot's end at 40, and turns the segment that began at 41 into an open one.
/// Returns the number of its entries.
fn open_across_the_snapshots_end(state: &State) -> u64 {
    let (covering, open) = (name(33, 48), state.open());
    let (content, behind) = (state.read(&covering), state.read(&open));
    let (starts, next) = (state.batches(&covering), state.batches(&open));
    let at = |nth: usize| usize::try_from(starts[nth]).unwrap();
    let next_at = |nth: usize| usize::try_from(next[nth]).unwrap();
    let all = next.len() - 1;
    assert!(all > 3);
    state.remove(&covering);
    state.remove(&open);
    state.write(&name(33, 40), &content[..at(8)]);
    let first = &content[at(8)..at(16)];
    let across = [&FORMAT, first, &behind[next_at(0)..next_at(2)]].concat();
    state.write("open-1486", &across);
    let rest = [&FORMAT, &behind[next_at(2)..next_at(all)]].concat();
    state.write(&name(51, 48 + all as u64), &rest);
    10
}

#[test]
fn an_open_segment_filling_a_gap_from_within_the_snapshot_is_offered() {
    each("snapshots", |state| {
        let (_whole_beside, whole) = state.copy();
        let last = whole.report().last_index;
        let entries = open_across_the_snapshots_end(state);
        let report = checked(state);
        // The range must not include entries that have never existed.
        let Verdict::Lossy(lost) = report.verdict else {
            panic!("{report:#?}")
        };
        assert_eq!((lost.first, lost.last), (49, last));
        let evidence = &offered(&report).unwrap().evidence;
        assert!(evidence.contains(&format!("are missing here, {entries},")));

        let plan = Plan::trusting(RepairTrust::Offered, Scope::Whole, &state.0, &[]).unwrap();
        assert_eq!(plan.lost, None, "{plan:#?}");
        let (_beside, copy) = state.copy();
        apply(&copy.0, &plan).unwrap();
        assert_eq!(copy.report(), plan.after);
        let comparison = compare(&whole.0, &copy.0).unwrap();
        assert_eq!(comparison.relation, Relation::Same, "{comparison:#?}");
    });
}

#[test]
fn a_segment_is_renamed_in_the_place_of_a_damaged_twin_and_nothing_is_lost() {
    each("healthy", |state| {
        let (_whole_beside, whole) = state.copy();
        let first = name(1, 1);
        let content = state.read(&first);
        state.write(&name(1, 3), &content);
        state.flip(&first, 9);
        let report = checked(state);
        assert_eq!(report.verdict, Verdict::Repairable, "{report:#?}");
        let plan = Plan::of(&state.0, &[]).unwrap();
        let (_beside, copy) = state.copy();
        apply(&copy.0, &plan).unwrap();
        let comparison = compare(&whole.0, &copy.0).unwrap();
        assert_eq!(comparison.relation, Relation::Same, "{comparison:#?}");
    });
}

#[test]
fn nothing_is_offered_of_another_length_twice_damaged_or_of_terms_that_do_not_fit() {
    let others: [fn(&State); 6] = [
        // The segment has one entry less.
        |s| s.cut("open-1", s.batches("open-1")[1]),
        // Two segments fit equally well.
        |s| s.write("open-2", &s.read("open-1")),
        // Another segment has entries before this one.
        |s| {
            s.rename("open-1", "open-2");
            let content = s.read("open-2");
            let end = usize::try_from(s.batches("open-2")[1]).unwrap();
            s.write("open-1", &content[..end]);
        },
        |s| s.flip("open-1", s.batches("open-1")[1] + 99),
        // The number of entries fits, but a damaged batch follows them, which may have been valid.
        |s| {
            let content = s.read("open-1");
            let starts = s.batches("open-1");
            let at = |nth: usize| usize::try_from(starts[nth]).unwrap();
            let mut damaged = content[at(0)..at(1)].to_vec();
            *damaged.last_mut().unwrap() ^= 1;
            damaged.extend(&content[at(0)..at(1)]);
            s.write("open-1", &[&content[..], &damaged].concat());
        },
        // The term is higher than in the next segment.
        |s| {
            let entry = (9, EntryType::Barrier, &[0_u8; 8][..]);
            let batch = encode_batch(&[entry, entry]);
            s.write("open-1", &[&FORMAT[..], &batch].concat());
        },
    ];
    for (number, other) in others.iter().enumerate() {
        each("snapshots", |state| {
            closed_behind_an_open_one(state);
            other(state);
            let report = checked(state);
            assert_eq!(offered(&report), None, "{number}: {report:#?}");
            assert!(matches!(report.verdict, Verdict::Lossy(_)));
        });
    }
}

#[test]
fn a_snapshot_with_a_wal_is_named_with_the_versions_that_abort_on_it() {
    each("snapshots", |state| {
        let report = state.report();
        let newest = state.snapshot(0);
        let has_wal = report.snapshots.last().unwrap().databases[0].wal > 0;
        let notes = report.notes.iter();
        let noted = notes
            .filter(|note| note.detail.contains("1.18.3 and 1.18.4 abort"))
            .all(|note| note.file.as_deref() == Some(&newest));
        let any = report.notes.iter().any(|note| note.detail.contains("WAL"));
        assert!(noted && any == has_wal, "{report:#?}");
    });
}

#[test]
fn a_segment_that_dqlite_has_left_behind_is_offered_to_be_left_out_and_nothing_is_lost() {
    each("killed", |state| {
        let (_whole_beside, whole) = state.copy();
        let open = state.open();
        let starts = state.batches(&open);
        let older = state.read(&open)[..usize::try_from(starts[2]).unwrap()].to_vec();
        state.rename(&open, "open-51");
        state.write("open-10", &older);
        dated(state, "open-10", SystemTime::UNIX_EPOCH);
        // This segment was prepared and not used.
        state.write("open-11", &[0; 4096]);
        let report = checked(state);
        assert!(matches!(report.verdict, Verdict::Lossy(_)), "{report:#?}");
        // Without permission the repair must not accept the offer.
        assert!(Plan::of(&state.0, &[]).unwrap().lost.is_some());

        let plan = Plan::trusting(RepairTrust::Offered, Scope::Whole, &state.0, &[]).unwrap();
        assert_eq!(plan.lost, None, "{plan:#?}");
        let (_beside, copy) = state.copy();
        apply(&copy.0, &plan).unwrap();
        assert_eq!(copy.report(), plan.after);
        let comparison = compare(&whole.0, &copy.0).unwrap();
        assert_eq!(comparison.relation, Relation::Same, "{comparison:#?}");
    });
}

/// Makes the directory that dqlite leaves if its file system took no writes for a while: the last entries of the open
/// segment are in another one with a higher number, with a prepared and unused one between them.
fn refused_for_a_while(state: &State) {
    let open = state.open();
    let starts = state.batches(&open);
    let content = state.read(&open);
    let (middle, end) = (starts[2], *starts.last().unwrap());
    let bytes = |from: u64, to: u64| {
        let range = usize::try_from(from).unwrap()..usize::try_from(to).unwrap();
        content[range].to_vec()
    };
    let zeros = vec![0; 4096];
    state.remove(&open);
    state.write("open-10", &[bytes(0, middle), zeros.clone()].concat());
    state.write("open-11", &zeros);
    state.write(
        "open-51",
        &[FORMAT.to_vec(), bytes(middle, end), zeros].concat(),
    );
}

#[test]
fn skipped_segment_numbers_are_no_loss_unless_segments_were_closed_since() {
    each("killed", |state| {
        let (_whole_beside, whole) = state.copy();
        refused_for_a_while(state);
        let report = checked(state);
        assert_eq!(report.verdict, Verdict::Sound, "{report:#?}");
        let comparison = compare(&whole.0, &state.0).unwrap();
        assert_eq!(comparison.relation, Relation::Same, "{comparison:#?}");
        // Without the unused segment of the refused attempt, a file may be missing.
        let unused = state.read("open-11");
        state.remove("open-11");
        assert!(matches!(state.report().verdict, Verdict::Lossy(_)));
        state.write("open-11", &unused);
        assert_eq!(state.report().verdict, Verdict::Sound);
        // With a newer closed segment, the first open segment may be older than that one.
        dated(state, &state.closed(), SystemTime::now());
        assert!(matches!(state.report().verdict, Verdict::Lossy(_)));
    });
}

#[test]
#[ignore = "needs real dqlite: run by tests/against-dqlite"]
fn real_dqlite_loads_what_follows_the_numbers_that_were_used_up() {
    let fixture = Fixture::unpack(&generation(), "killed");
    let state = fixture.dir("state");
    let all = start(&state).unwrap().rows;
    refused_for_a_while(&state);
    let started = start(&state).unwrap();
    assert!(!started.moved);
    assert_eq!(started.rows, all);
}
