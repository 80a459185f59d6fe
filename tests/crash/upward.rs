//! File systems are full or read-only from any change of a start on: `/`, `/var`, `/run`, the volume, and all of them.
//! No acknowledged write is lost, and there are never two voters. A node that is stuck reports the file system and what
//! to do, can be left without a write, and goes on by itself once there is space again.

use std::cell::RefCell;
use std::rc::Rc;

use two_node_ha_disk::effects::Change;
use two_node_ha_disk::power::{self, Loss};
use two_node_ha_host::store::Record;
use two_node_ha_planner::{Database, State};

use super::bench::Bench;
use super::handover::handed_over;
use super::refuse::{self, Fault, FileSystem, Refusing};
use super::{
    BOTH_ON_FIRST, BOTH_ON_SECOND, Goal, PrintOnPanic, SECOND_ALONE, after, disk, invariants, log,
    plug_in, snap, step_size,
};

const PLACES: [&[FileSystem]; 7] = [
    &[FileSystem::Root],
    &[FileSystem::Var],
    &[FileSystem::Root, FileSystem::Var],
    &[FileSystem::Run],
    &[FileSystem::Root, FileSystem::Var, FileSystem::Run],
    &[FileSystem::Volume],
    &[
        FileSystem::Root,
        FileSystem::Var,
        FileSystem::Run,
        FileSystem::Volume,
    ],
];

/// The events once a node is stuck.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Then {
    /// There is space again.
    Space,
    /// Pacemaker takes the role away, and gives it back when there is space again.
    Leave,
    /// Pacemaker takes the role away, and gives it to the other node at once.
    Other,
}

const ALL: [Then; 3] = [Then::Space, Then::Leave, Then::Other];

/// A combination of node, fault and file systems.
#[derive(Debug, Clone)]
struct Case {
    node: usize,
    fault: Fault,
    places: &'static [FileSystem],
    /// The numbers of the changes that it would refuse.
    refused: Vec<u64>,
}

fn cases(act: Goal) -> Vec<Case> {
    let mut cases = Vec::new();
    for places in PLACES {
        for fault in [Fault::Full, Fault::ReadOnly] {
            for node in [0, 1] {
                // The disk of a dead node does not matter, and the volume belongs to both.
                if act.up[node] && (places != [FileSystem::Volume] || node == act.holder) {
                    cases.push(Case {
                        node,
                        fault,
                        places,
                        refused: Vec::new(),
                    });
                }
            }
        }
    }
    cases
}

/// Plays the act without a fault, to find out which changes each case would refuse.
fn look_for_changes(bench: &Rc<Bench>, act: Goal) -> Vec<Case> {
    let found = Rc::new(RefCell::new((0, cases(act))));
    let (weak, noted) = (Rc::downgrade(bench), Rc::clone(&found));
    power::before_each(Some(Rc::new(move |index, change: &Change<'_>| {
        let bench = weak.upgrade().unwrap();
        let (seen, cases) = &mut *noted.borrow_mut();
        *seen += 1;
        for case in cases {
            let would = Refusing::new(case.node, case.fault, case.places, 1);
            if would.would_refuse(&bench, index, change) {
                case.refused.push(*seen);
            }
        }
        Ok(())
    })));
    bench.reach(act).unwrap();
    power::before_each(None);
    found.take().1
}

fn begin(bench: &Rc<Bench>, before: &disk::Saved) {
    disk::restore(bench, before);
    plug_in(bench, Loss::Nothing, before.flags.clone());
}

/// Plays an act with each of the cases, from each of the changes on that the case refuses.
fn refuse_everywhere(bench: &Rc<Bench>, act: Goal) {
    log();
    let before = disk::save(bench);
    begin(bench, &before);
    let (mut tried, mut stuck) = (0, 0);
    let cases = look_for_changes(bench, act);
    let all: usize = cases.iter().map(|case| case.refused.len()).sum();
    for (number, case) in cases.into_iter().enumerate() {
        let nth = step_size(40);
        // Each case begins with another change.
        let first = number % nth.min(case.refused.len().max(1));
        for (point, from) in case.refused.iter().skip(first).step_by(nth).enumerate() {
            // Neighbouring changes differ little, so each is tried with another outcome.
            let then = ALL[(point + number) % ALL.len()];
            begin(bench, &before);
            let Case {
                node,
                fault,
                places,
                ..
            } = &case;
            let tell = PrintOnPanic(format!(
                "{act:?}: {places:?} of node {node} {fault:?} from change {from} on, then {then:?}"
            ));
            stuck += usize::from(refuse(bench, act, &case, *from, then));
            tried += 1;
            drop(tell);
        }
    }
    assert!(tried > 15 && stuck > 5, "{tried} tried, {stuck} stuck");
    eprintln!(
        "{act:?} on disks that are full or read-only: {tried} of {all} tried, {stuck} of them stuck"
    );
}

/// Plays an act with one case. Returns whether a node was stuck.
fn refuse(bench: &Rc<Bench>, act: Goal, case: &Case, from: u64, then: Then) -> bool {
    let refusing = refuse::begin(bench, case.node, case.fault, case.places, from);
    let arrived = bench.come_to(act, 4).unwrap();
    assert!(refusing.has_begun(), "it never came to that change");
    one_voter_at_most(bench);
    if arrived {
        invariants::at_rest(bench, act.holder);
    } else {
        check_reasons(bench, &refusing);
    }
    let on = bench.volume_on.get().unwrap();
    let other = Bench::other(on);
    let mut holder = act.holder;
    if then != Then::Space {
        bench.release(on).unwrap();
        nothing_runs(bench, on, &refusing);
        bench.unmount(on);
        let begun = two_node_ha_planner::record::Epoch::read(&bench.volume().join("epoch.json"));
        // Only the voter of the initial set-up may use an empty volume.
        if then == Then::Other && act.up[other] && begun.unwrap().is_some() {
            holder = other;
            bench.mount(other);
            for _ in 0..5 {
                if bench.nodes[other].held.borrow().is_none() {
                    bench.hold(other, false);
                }
                bench.turn_all(true).unwrap();
            }
            one_voter_at_most(bench);
        }
    }
    refuse::end(bench);
    bench.reach(Goal { up: act.up, holder }).unwrap();
    invariants::at_rest(bench, holder);
    !arrived
}

fn one_voter_at_most(bench: &Bench) {
    for database in Database::DQLITE {
        let runs = |index: &usize| {
            let running = bench.nodes[*index].running.borrow();
            bench.alive(*index) && running.get(database.name()).is_some_and(|r| r.voter)
        };
        let voters = [0, 1].iter().filter(|index| runs(index)).count();
        assert!(voters <= 1, "I8: {voters} voters of {database}");
    }
}

/// Checks that nothing runs after a release, even if something could not be written.
fn nothing_runs(bench: &Bench, index: usize, refusing: &Refusing) {
    let node = &bench.nodes[index];
    let stays = refusing.node == index
        && refusing.fault == Fault::ReadOnly
        && refusing.places.contains(&FileSystem::Run);
    assert!(stays || !node.paths.token().exists(), "the token is there");
    for database in Database::DQLITE {
        let running = || node.running.borrow().contains_key(database.name());
        assert!(!running(), "{database} runs");
        // A start by k8sd or a person has to fail, too, even if the token could not be removed.
        let _ = snap::start(bench, index, database.name());
        assert!(!running(), "{database} could be started again");
    }
}

/// Checks that a node that has not settled reports the file system and what to do about it.
fn check_reasons(bench: &Bench, refusing: &Refusing) {
    let statuses = bench.statuses();
    let words = match refusing.fault {
        Fault::Full => ["is full", "df -h"],
        Fault::ReadOnly => ["is read-only", "journalctl -k"],
    };
    let says = |place: &FileSystem| {
        let index = match place {
            FileSystem::Volume => bench.volume_on.get().unwrap(),
            FileSystem::Root | FileSystem::Var | FileSystem::Run => refusing.node,
        };
        let Some(status) = &statuses[index] else {
            // An agent that could not even start has written the reason to the log of its unit.
            return true;
        };
        let node = &bench.nodes[index];
        let path = match place {
            FileSystem::Root => node.paths.root().join("mnt"),
            FileSystem::Var => node.paths.root().join("var"),
            FileSystem::Run => node.paths.root().join("run"),
            FileSystem::Volume => node.paths.mount_point(&node.config),
        };
        let mut said = status.reasons.iter().chain(&status.warnings);
        said.any(|said| {
            said.contains(path.to_str().unwrap()) && words.iter().all(|words| said.contains(words))
        })
    };
    assert!(
        refusing.places.iter().any(says),
        "nobody says why it is stuck, and what to do: {statuses:#?}"
    );
    for status in statuses.iter().flatten() {
        assert!(status.state != State::Blocked || status.remedy.is_some());
    }
}

#[test]
fn a_full_or_read_only_disk_in_a_first_start_loses_nothing() {
    refuse_everywhere(&after(&[]), BOTH_ON_FIRST);
}

#[test]
fn a_full_or_read_only_disk_in_a_takeover_loses_nothing() {
    refuse_everywhere(&after(&[BOTH_ON_FIRST]), SECOND_ALONE);
}

#[test]
fn a_full_or_read_only_disk_in_a_return_as_the_spare_loses_nothing() {
    refuse_everywhere(&after(&[BOTH_ON_FIRST, SECOND_ALONE]), BOTH_ON_SECOND);
}

#[test]
fn a_full_or_read_only_disk_in_a_planned_move_loses_nothing() {
    let bench = after(&[BOTH_ON_FIRST, SECOND_ALONE, BOTH_ON_SECOND]);
    refuse_everywhere(&bench, BOTH_ON_FIRST);
}

#[test]
fn a_full_or_read_only_disk_while_a_handed_over_log_comes_back_loses_nothing() {
    refuse_everywhere(&handed_over(), BOTH_ON_FIRST);
}

#[test]
fn a_full_or_read_only_disk_where_a_role_was_handed_to_loses_nothing_in_its_takeover() {
    refuse_everywhere(&handed_over(), SECOND_ALONE);
}
