//! Tests what a takeover does about each kind of damage, on files that real dqlite has written.

use std::collections::BTreeSet;
use std::fs;
use std::rc::Rc;

use two_node_ha_command::Interrupt;
use two_node_ha_disk::power::{self, Loss};
use two_node_ha_dqlite::scan;
use two_node_ha_planner::observation::{Contents, Log};
use two_node_ha_planner::record::Phase;

use super::*;
use crate::effect::FailureKind;
use crate::logs::LogReader;
use crate::raft_repair::tests::real::{Fixture, GENERATIONS, State};
use crate::testing::{ID, Node, contents, write_log};

const DATABASE: Database = Database::K8sDqlite;

/// haone while it takes over a damaged database that real dqlite has written.
pub fn taking_over(generation: &str, name: &str, damage: &dyn Fn(&State)) -> (Node, State) {
    let node = Node::taking_over();
    let volume = node.volume(DATABASE);
    let fixture = Fixture::unpack(generation, name);
    fs::remove_file(volume.join("metadata1")).unwrap();
    for (file, _, content) in fixture.dir("state").files() {
        if !file.to_string_lossy().ends_with("yaml") {
            fs::write(volume.join(file), content.unwrap()).unwrap();
        }
    }
    // This node has the ID of the member that wrote the files.
    let me = fixture.dir("state").read("info.yaml");
    fs::write(node.spare(DATABASE).join("info.yaml"), me).unwrap();
    let state = State(volume);
    damage(&state);
    (node, state)
}

/// The damage that is left to a person.
fn verify(node: &Node) -> Option<String> {
    let verified = node.context().verify(DATABASE, Depth::Whole, &mut |_| {});
    verified.unwrap()
}

/// The directories that repairs of the database have left beside it.
fn asides(node: &Node) -> Vec<PathBuf> {
    let volume = node.volume(DATABASE);
    let beside = fs::read_dir(volume.parent().unwrap()).unwrap();
    let mut found: Vec<_> = beside
        .map(|entry| entry.unwrap().path())
        .filter(|path| raft_repair::is_aside(&path.to_string_lossy()))
        .collect();
    found.sort();
    found
}

#[derive(Debug, PartialEq, Eq)]
enum Made {
    /// Nothing was changed, and the takeover goes on.
    Nothing,
    /// The damage was repaired without loss.
    Mended,
    /// Nothing was changed, and a person has to decide.
    Waits,
}
use Made::{Mended, Nothing, Waits};

fn batch(state: &State, file: &str, nth: usize) -> u64 {
    state.batches(file)[nth]
}

/// Flips one bit of the newest snapshot. The older one and the log have the same entries, so nothing is lost.
pub fn newest_snapshot(state: &State) {
    state.flip(&state.snapshot(0), 200);
}

/// Flips one bit of each snapshot. The entries that the older one covers are nowhere else.
pub fn both_snapshots(state: &State) {
    newest_snapshot(state);
    state.flip(&state.snapshot(1), 200);
}

/// Flips one bit in the fourth batch of the newest closed segment, which is lost with all entries after it.
fn closed_segment(state: &State) {
    let file = state.closed();
    state.flip(&file, batch(state, &file, 3) + 99);
}

type Damage<'a> = &'a dyn Fn(&State);

/// What is damaged, in which fixture, by what, and the result.
type Case<'a> = (&'a str, &'a str, Damage<'a>, Made);

#[test]
fn lossless_damage_is_repaired_and_lossy_damage_waits() {
    let cases: [Case<'_>; 16] = [
        ("nothing", "healthy", &|_| {}, Nothing),
        (
            "killed within a write",
            "killed",
            &|s| {
                let file = s.open();
                let starts = s.batches(&file);
                let [from, end] = [starts[starts.len() - 2], starts[starts.len() - 1]];
                let sector = (from + 512) / 512 * 512;
                s.patch(
                    &file,
                    sector,
                    &vec![0; usize::try_from(end - sector).unwrap()],
                );
            },
            Nothing,
        ),
        (
            "an older snapshot",
            "snapshots",
            &|s| s.flip(&s.snapshot(1), 200),
            Nothing,
        ),
        (
            "info.yaml, which is replaced",
            "killed",
            &|s| s.write("info.yaml", b"["),
            Nothing,
        ),
        (
            "a leftover join",
            "killed",
            &|s| s.write("join", b""),
            Nothing,
        ),
        (
            "metadata of 33 bytes",
            "killed",
            &|s| s.write("metadata1", &[1; 33]),
            Mended,
        ),
        (
            "metadata of another format",
            "killed",
            &|s| s.patch("metadata1", 0, &[9]),
            Mended,
        ),
        (
            "zeros behind a closed segment",
            "healthy",
            &|s| {
                let file = s.closed();
                let size = s.read(&file).len() as u64;
                s.cut(&file, size + 4096);
            },
            Mended,
        ),
        (
            "an open segment cut off in its zeros",
            "killed",
            &|s| {
                let file = s.open();
                s.cut(&file, s.batches(&file).last().unwrap() + 15);
            },
            Mended,
        ),
        (
            "a closed segment of another's range",
            "clobbered-rename",
            &|_| {},
            Mended,
        ),
        ("the newest snapshot", "snapshots", &newest_snapshot, Mended),
        (
            "a bit of a closed segment",
            "healthy",
            &closed_segment,
            Waits,
        ),
        (
            "a bit in the middle of an open segment",
            "killed",
            &|s| {
                let file = s.open();
                s.flip(&file, batch(s, &file, 2) + 99);
            },
            Waits,
        ),
        (
            "an open segment cut off in a batch",
            "killed",
            &|s| {
                let file = s.open();
                s.cut(&file, batch(s, &file, 2) + 99);
            },
            Waits,
        ),
        ("both snapshots", "snapshots", &both_snapshots, Waits),
        (
            "a missing first segment",
            "healthy",
            &|s| s.remove("0000000000000001-0000000000000001"),
            Waits,
        ),
    ];
    for generation in GENERATIONS {
        for (what, fixture, damage, expected) in &cases {
            let (node, state) = taking_over(generation, fixture, *damage);
            let original = contents(&state.0);
            // Otherwise the planner would wait for a person, and the database would never be verified.
            let planned = !matches!(seen(&node), Log::Unreadable(_)) && holds(&node);
            assert!(planned || *expected == Waits, "{generation}, {what}");
            let damage = verify(&node);
            let made = match (&damage, &asides(&node)[..]) {
                (None, []) => Nothing,
                (None, [aside]) => {
                    assert!(contents(&aside.join("state")) == original, "{what}");
                    let after = assess(&PART.of(scan(&state.0).unwrap()));
                    assert_eq!(after.verdict, Verdict::Sound, "{what}: {after:#?}");
                    Mended
                }
                (Some(_), []) => Waits,
                other => panic!("{generation}, {what}: {other:?}"),
            };
            assert_eq!(&made, expected, "{generation}, {what}: {damage:?}");
            if made != Mended {
                assert!(contents(&state.0) == original, "{generation}, {what}");
            }
        }
    }
}

#[test]
fn with_repair_never_lossless_damage_waits_and_is_reported_as_lossless() {
    let (mut node, state) = taking_over("1.18", "clobbered-rename", &|_| {});
    let mut config = (*node.config).clone();
    config.agent.repair = RepairPolicy::Never;
    node.config = config.into();
    let original = contents(&state.0);
    let why = verify(&node).unwrap();
    assert!(why.contains("nothing of it is lost"), "{why}");
    assert!(why.contains("agent.repair"), "{why}");
    assert!(contents(&state.0) == original && asides(&node).is_empty());
}

#[test]
fn only_the_first_recovery_of_the_datastore_takes_its_snapshot_on_trust() {
    for database in Database::DQLITE {
        for first in [true, false] {
            let trusts = (database, first) == (DATABASE, true);
            let depth = Depth::of(database, first);
            assert_eq!(depth == Depth::Tail, trusts, "{database}, {first}");
        }
    }
}

fn observed(node: &Node) -> (Contents, Log) {
    let (epoch, mut reader) = (node.context().read_epoch(), LogReader::default());
    let (contents, beside) =
        crate::engine(DATABASE).on_volume(&node.paths, &node.config, &epoch, &mut reader);
    (contents, beside.log)
}

/// The database's log as this node observes it.
fn seen(node: &Node) -> Log {
    observed(node).1
}

/// Whether the planner would have the database on the volume taken over.
fn holds(node: &Node) -> bool {
    observed(node).0 == Contents::Database
}

#[test]
fn damage_with_loss_stops_the_takeover_with_its_numbers_until_the_files_are_others() {
    // The first damage is in the end of the log. The second is found only if everything is read, as by the second
    // attempt of an epoch.
    let cases: [(&str, Damage<'_>); 2] =
        [("healthy", &closed_segment), ("snapshots", &both_snapshots)];
    for (fixture, damage) in cases {
        let (node, state) = taking_over("1.18", fixture, damage);
        if fixture == "snapshots" {
            node.context().begin_attempt(DATABASE, 2).unwrap();
            node.context().end_attempt(DATABASE, 2).unwrap();
        }
        let original = contents(&state.0);
        let why = node.recover(DATABASE).unwrap_err();
        assert_eq!(why.kind, FailureKind::Guard, "{why}");
        assert!(contents(&state.0) == original, "it is as it was found");
        assert_eq!(node.recorded().phase(DATABASE), Phase::Pending);
        let Log::Unreadable(found) = seen(&node) else {
            panic!("{:?}", seen(&node));
        };
        assert!(found.contains(&state.0.display().to_string()), "{found}");
        // The operator accepts the loss.
        let Ok(plan) = Plan::of_part(PART, &state.0, &[]) else {
            assert_eq!(fixture, "snapshots");
            state.write(&state.snapshot(0), b"");
            let record = node.paths.found_damaged(DATABASE);
            assert_eq!(damage::found(&record, &state.0), None, "it looks again");
            continue;
        };
        assert!(
            found.contains("at least") && found.contains("lost"),
            "{found}"
        );
        raft_repair::repair(&state.0, &plan, &Interrupt::default(), &mut |_| {}).unwrap();
        assert!(matches!(seen(&node), Log::Ends(_)), "{:?}", seen(&node));
        node.recover(DATABASE).unwrap();
        assert_eq!(node.recorded().phase(DATABASE), Phase::Done);
        assert!(!node.paths.found_damaged(DATABASE).exists());
    }
}

/// Cuts the power before the nth change of a takeover that repairs. Returns false if there were fewer changes.
fn cut(nth: u64, loss: Loss) -> bool {
    let (node, state) = taking_over("1.18", "clobbered-rename", &|_| {});
    let last = Plan::of_part(PART, &state.0, &[]).unwrap().after.last_index;
    let attic = tempfile::tempdir().unwrap();
    power::plug_in(attic.path(), loss, Rc::new(|_, _| ()), BTreeSet::new());
    power::cut_at(Some(nth));
    let result = node.recover(DATABASE);
    let off = power::off();
    power::cut_at(None);
    let Some((_, change)) = off else {
        result.unwrap();
        return false;
    };
    power::back();
    let again = node.recover(DATABASE);
    assert!(again.is_ok(), "cut at {nth} ({change}): {again:?}");
    let report = assess(&PART.of(scan(&state.0).unwrap()));
    assert_eq!(
        (report.verdict, report.last_index),
        (Verdict::Sound, last + 1),
        "cut at {nth} ({change})"
    );
    assert_eq!(node.recorded().phase(DATABASE), Phase::Done);
    true
}

#[test]
fn a_repairing_takeover_resumes_after_a_power_cut_at_any_point() {
    // Not every change is tried, to save time: the test of raft_repair covers a whole repair, and the crash bench a
    // whole takeover.
    for (loss, every) in [(Loss::Nothing, 4), (Loss::Unsynced, 2)] {
        let cuts = (1..).step_by(every);
        let cuts = cuts.take_while(|nth| cut(*nth, loss)).count();
        assert!(cuts > 10, "only {cuts} points");
    }
}

#[test]
fn an_interrupt_and_a_failed_read_are_told_apart_and_neither_is_damage() {
    let (node, state) = taking_over("1.18", "snapshots", &|_| {});
    let context = node.context();
    let verify = || context.verify(DATABASE, Depth::Whole, &mut |_| {});
    context.interrupt.set(true);
    assert_eq!(verify().unwrap_err().kind, FailureKind::Interruption);
    context.interrupt.set(false);
    fs::remove_dir_all(&state.0).unwrap();
    assert_eq!(verify().unwrap_err().kind, FailureKind::Disk);
}

#[test]
fn a_report_of_loss_names_the_damaged_file_and_the_other_copies_that_have_a_log() {
    let (node, state) = taking_over("1.18", "healthy", &closed_segment);
    let why = verify(&node).unwrap();
    assert!(why.contains(&state.closed()), "{why}");
    assert!(!why.contains("may be in"), "{why}");
    let spare = node.spare(DATABASE);
    write_log(&spare, 1, ID);
    let why = verify(&node).unwrap();
    assert!(
        why.ends_with(&format!("may be in {}", spare.display())),
        "{why}"
    );
}

#[test]
fn a_restart_on_a_log_that_dqlite_would_cut_off_becomes_a_recovery() {
    for generation in GENERATIONS {
        let (node, state) = taking_over(generation, "killed", &|_| {});
        node.record(&two_node_ha_planner::world::first_epoch("haone"));
        assert!(!node.context().recover_if_refused().unwrap());
        state.flip(&state.open(), batch(&state, &state.open(), 1) + 99);
        assert!(node.context().recover_if_refused().unwrap());
        assert_eq!(node.recorded().phase(DATABASE), Phase::Pending);
    }
}
