//! Tests that a power cut at any point leaves the original or the repaired directory, complete.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::*;

#[path = "../../../dqlite/tests/dqlite/real/mod.rs"]
pub(crate) mod real;

use real::{Fixture, State};
use two_node_ha_disk::power::{self, Loss};

/// A directory that can be repaired without loss.
fn damaged() -> (Fixture, State) {
    let fixture = Fixture::unpack("1.18", "clobbered-rename");
    let state = fixture.dir("state");
    (fixture, State(place(&state.0).unwrap()))
}

fn contents(state: &State) -> Vec<(std::ffi::OsString, Option<Vec<u8>>)> {
    let files = state.files().into_iter();
    files.map(|(name, _, content)| (name, content)).collect()
}

fn repaired(state: &State) -> Result<Repaired, Error> {
    let plan = Plan::of(&state.0, &[])?;
    repair(&state.0, &plan, &Interrupt::default(), &mut |_| {})
}

#[test]
fn a_repair_is_undone_to_the_byte_and_what_it_made_is_kept() {
    let (_fixture, state) = damaged();
    let original = contents(&state);
    let done = repaired(&state).unwrap();
    assert_eq!(done.report.verdict, Verdict::Sound);
    assert!(contents(&State(done.original())) == original);
    let made = contents(&state);
    assert_eq!(undo(&done.aside).unwrap(), state.0);
    assert!(contents(&state) == original);
    assert!(contents(&State(done.original())) == made);
    // A repair can be undone only once.
    assert!(matches!(
        undo(&done.aside),
        Err(Error::NothingToUndo { .. })
    ));
    assert!(contents(&state) == original);
}

#[test]
fn a_second_repair_keeps_the_first_one_s_original() {
    let (_fixture, state) = damaged();
    let first = repaired(&state).unwrap();
    state.remove("cluster.yaml");
    let second = repaired(&state).unwrap();
    assert_ne!(first.aside, second.aside);
    assert!(first.original().is_dir() && second.original().is_dir());
    // The later repair has to be undone first.
    assert!(matches!(
        undo(&first.aside),
        Err(Error::NothingToUndo { .. })
    ));
    undo(&second.aside).unwrap();
    undo(&first.aside).unwrap();
}

#[test]
fn a_directory_in_use_is_left_alone() {
    let (_fixture, state) = damaged();
    let original = contents(&state);
    let mut other = std::process::Command::new("sleep");
    let mut other = other.arg("60").current_dir(&state.0).spawn().unwrap();
    let result = repaired(&state);
    other.kill().unwrap();
    other.wait().unwrap();
    assert!(matches!(result, Err(Error::Busy { .. })), "{result:?}");
    assert!(contents(&state) == original);
    assert!(journal::all(&state.0).unwrap().is_empty());
}

#[test]
fn a_repair_under_way_keeps_others_from_taking_it_for_a_leftover() {
    let (_fixture, state) = damaged();
    let held = lock(&state.0).unwrap();
    assert!(matches!(lock(&state.0), Err(Error::Busy { .. })));
    drop(held);
    let done = repaired(&state).unwrap();
    let held = lock(&state.0).unwrap();
    assert!(matches!(undo(&done.aside), Err(Error::Busy { .. })));
    drop(held);
    undo(&done.aside).unwrap();
}

#[test]
fn a_directory_that_changes_meanwhile_is_left_alone() {
    let (_fixture, state) = damaged();
    let plan = Plan::of(&state.0, &[]).unwrap();
    let mut changed = false;
    let result = repair(&state.0, &plan, &Interrupt::default(), &mut |_| {
        if !std::mem::replace(&mut changed, true) {
            state.write("metadata1", &[1; 32]);
        }
    });
    assert!(
        matches!(result, Err(Error::Changed(_) | Error::Copy(_))),
        "{result:?}"
    );
    assert_eq!(
        std::fs::read_dir(state.0.parent().unwrap())
            .unwrap()
            .count(),
        2
    );
}

#[test]
fn owners_and_modes_are_those_of_the_original() {
    use std::os::unix::fs::PermissionsExt;
    let (_fixture, state) = damaged();
    let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode();
    let set = |path: &Path, mode| {
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    };
    set(&state.0, 0o750);
    set(&state.path("info.yaml"), 0o640);
    let done = repaired(&state).unwrap();
    assert_eq!(mode(&state.0) & 0o777, 0o750);
    assert_eq!(mode(&state.path("info.yaml")) & 0o777, 0o640);
    assert_eq!(mode(&done.aside) & 0o777, 0o700);
}

/// The number of folders of repairs.
fn asides(state: &State) -> usize {
    let entries = fs::read_dir(state.0.parent().unwrap()).unwrap();
    entries
        .filter(|entry| {
            let name = entry.as_ref().unwrap().file_name();
            name.to_string_lossy().contains(".repair-")
        })
        .count()
}

/// A repair of a fixture, with the last index of the result if it is known.
struct Work {
    fixture: &'static str,
    done: fn(&State) -> Result<Repaired, Error>,
    last_index: Option<u64>,
}

impl Work {
    /// Repairs the directory, and tries again if it is in use: a program that another test is just starting has every
    /// file open that this process has, until it runs.
    fn undisturbed(&self, state: &State) -> Result<Repaired, Error> {
        let mut tries = 0;
        loop {
            match (self.done)(state) {
                Err(Error::Busy { .. }) if power::off().is_none() && tries < 100 => tries += 1,
                other => return other,
            }
        }
    }
}

/// Cuts the power before the nth change. Returns false if there were fewer changes.
fn cut(work: &Work, nth: u64, loss: Loss) -> bool {
    let fixture = Fixture::unpack("1.18", work.fixture);
    let state = State(place(&fixture.dir("state").0).unwrap());
    let repaired = |state: &State| work.undisturbed(state);
    let original = contents(&state);
    power::plug_in(
        &fixture.dir("attic").0,
        loss,
        Rc::new(|_, _| ()),
        BTreeSet::new(),
    );
    power::cut_at(Some(nth));
    let result = repaired(&state);
    let Some((_, change)) = power::off() else {
        assert_eq!(result.unwrap().report.verdict, Verdict::Sound);
        return false;
    };
    power::back();
    power::cut_at(None);
    let found = state.report();
    let untouched = contents(&state) == original;
    let ends = |report: &Report| {
        report.verdict == Verdict::Sound
            && work.last_index.is_none_or(|last| report.last_index == last)
    };
    assert!(
        untouched || ends(&found),
        "cut at {nth} ({change}): neither the original nor what it was to be"
    );
    // The next call cleans up, and the original still exists.
    clear_up(&state.0).unwrap();
    let again = repaired(&state).unwrap();
    assert!(ends(&again.report));
    let journals = journal::all(&state.0).unwrap();
    let kept = journals
        .iter()
        .any(|(aside, _)| contents(&State(aside.join(STATE))) == original);
    assert!(kept, "cut at {nth} ({change}): the original is gone");
    for (aside, journal) in journals {
        assert_eq!(journal.unwrap().phase, Phase::Done, "{}", aside.display());
    }
    assert!(
        asides(&state) <= 2,
        "cut at {nth} ({change}): something is left"
    );
    true
}

#[test]
fn a_power_cut_at_any_point_leaves_the_original_or_the_repaired_one() {
    let work = Work {
        fixture: "clobbered-rename",
        done: repaired,
        last_index: None,
    };
    for loss in [Loss::Nothing, Loss::Unsynced] {
        let cuts = (1..).take_while(|nth| cut(&work, *nth, loss)).count();
        assert!(cuts > 10, "only {cuts} points");
    }
}

/// Rolls the directory back to the older one of two snapshots.
fn rolled_back(state: &State) -> Result<Repaired, Error> {
    let scan = state.scan();
    let older = scan.snapshots.first().unwrap().name.to_string();
    let plan = Plan::to_snapshot(&state.0, &older)?;
    repair(&state.0, &plan, &Interrupt::default(), &mut |_| {})
}

#[test]
fn a_power_cut_at_any_point_leaves_the_original_or_the_one_that_is_rolled_back() {
    let work = Work {
        fixture: "snapshots",
        done: rolled_back,
        last_index: Some(32),
    };
    for loss in [Loss::Nothing, Loss::Unsynced] {
        let cuts = (1..).take_while(|nth| cut(&work, *nth, loss)).count();
        assert!(cuts > 10, "only {cuts} points");
    }
}

#[test]
fn a_rollback_is_undone_to_the_byte_and_a_directory_in_use_is_not_rolled_back() {
    let fixture = Fixture::unpack("1.18", "snapshots");
    let state = State(place(&fixture.dir("state").0).unwrap());
    let original = contents(&state);
    let mut other = std::process::Command::new("sleep");
    let mut other = other.arg("60").current_dir(&state.0).spawn().unwrap();
    let result = rolled_back(&state);
    other.kill().unwrap();
    other.wait().unwrap();
    assert!(matches!(result, Err(Error::Busy { .. })), "{result:?}");
    assert!(contents(&state) == original);
    let done = rolled_back(&state).unwrap();
    assert_eq!(done.report.last_index, 32);
    assert!(contents(&State(done.original())) == original);
    undo(&done.aside).unwrap();
    assert!(contents(&state) == original);
}
