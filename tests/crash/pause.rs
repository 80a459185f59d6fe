//! Pauses the agent right before any change that it is about to make, between any guard and its effect. The cluster
//! goes on without it: the failover unit gives up on the agent and releases the volume, Pacemaker unmounts it, and the
//! other node mounts it, takes over and writes. Then the agent wakes, makes its change, and goes on as if nothing had
//! happened.
//!
//! An agent that pins the volume at that point does not wake: the release kills every process on the volume.

use std::cell::Cell;
use std::rc::Rc;
use std::{fs, io};

use two_node_ha_datastore::effect;
use two_node_ha_disk::effects::Change;
use two_node_ha_disk::power::{self, Loss};
use two_node_ha_planner::{Database, State};

use super::bench::Bench;
use super::{
    BOTH_ON_FIRST, BOTH_ON_SECOND, Cut, Goal, PrintOnPanic, SECOND_ALONE, after, disk, invariants,
    log, plug_in, snap, step_size,
};

thread_local! {
    /// The node whose agent is paused now.
    static PAUSED: Cell<Option<usize>> = const { Cell::new(None) };
    /// The node whose agent was paused, once the cluster has gone on.
    static STRUCK: Cell<Option<usize>> = const { Cell::new(None) };
}

/// Whether a node's agent is paused, and answers nobody.
pub fn is_paused(index: usize) -> bool {
    PAUSED.get() == Some(index)
}

/// Ends the act once a paused agent has finished its turn.
pub fn check_cut() -> Result<(), Cut> {
    match STRUCK.get() {
        Some(index) => Err(Cut(index)),
        None => Ok(()),
    }
}

/// Resets everything after an act.
pub fn is_over() {
    power::before_each(None);
    PAUSED.set(None);
    STRUCK.set(None);
}

/// The events in the cluster during the pause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum World {
    /// The volume leaves the node of the paused agent, if it is there, and the other node takes over.
    TakesAway,
    /// The volume comes to the node of the paused agent, if the other node has it.
    Gives,
}

impl Bench {
    /// The failover unit releases the volume, and Pacemaker unmounts it. Returns whether the agent was killed for it.
    fn taken_from(&self, index: usize) -> bool {
        let node = &self.nodes[index];
        self.release_by_unit(index);
        if let Some((id, _)) = node.held.borrow_mut().take() {
            node.shared.borrow().as_ref().unwrap().drop_hold(id);
        }
        let killed = effect::pinned() && !self.pins_fail.get();
        self.unmount(index);
        killed
    }

    /// The release by the failover unit, which needs no agent.
    pub fn release_by_unit(&self, index: usize) {
        let node = &self.nodes[index];
        let _ = fs::remove_file(node.paths.token());
        for database in Database::ALL {
            node.running.borrow_mut().remove(database.name());
        }
        let _ = fs::remove_file(snap::control_socket(node));
    }

    /// The other node's agent goes on as far as it can.
    fn run_other_agent(&self, paused: usize) {
        let other = Self::other(paused);
        if !self.alive(other) {
            return;
        }
        for _ in 0..12 {
            let holds = self.volume_on.get() == Some(other);
            if holds && self.nodes[other].held.borrow().is_none() {
                self.hold(other, false);
            }
            self.turn_one(other, true).unwrap();
            let shared = self.nodes[other].shared.borrow();
            let status = shared.as_ref().and_then(|shared| shared.status());
            if status.is_some_and(|s| holds && s.state == State::PrimaryRunning) {
                break;
            }
        }
        self.write();
    }

    /// The cluster goes on. Returns whether the paused agent was killed.
    fn run_cluster(&self, paused: usize, world: World) -> bool {
        PAUSED.set(Some(paused));
        let other = Self::other(paused);
        let on = self.volume_on.get();
        let mut killed = false;
        match world {
            World::TakesAway => {
                if on == Some(paused) {
                    killed = self.taken_from(paused);
                    if self.alive(other) {
                        self.mount(other);
                    }
                }
            }
            World::Gives => {
                if on == Some(other) {
                    // The other node's agent is well, and leaves the volume.
                    let id = self.nodes[other].held.borrow().as_ref().map(|held| held.0);
                    if let Some(id) = id {
                        let shared = self.nodes[other].shared.borrow().clone();
                        shared.unwrap().release(id);
                    } else {
                        self.hold(other, true);
                    }
                    for _ in 0..10 {
                        if self.nodes[other].held.borrow().is_none() {
                            break;
                        }
                        self.turn_one(other, true).unwrap();
                    }
                    self.unmount(other);
                    self.mount(paused);
                    self.hold(paused, false);
                }
            }
        }
        self.run_other_agent(paused);
        PAUSED.set(None);
        // The loop goes on as soon as the worker does.
        self.listen(paused);
        killed
    }
}

/// Pauses the agent that is about to make the `nth` change. The result is set once there was such a change, and tells
/// whether the agent was killed.
fn pause_at(bench: &Rc<Bench>, nth: u64, world: World) -> Rc<Cell<Option<bool>>> {
    let (seen, busy) = (Cell::new(0), Cell::new(false));
    let struck = Rc::new(Cell::new(None));
    let (weak, result) = (Rc::downgrade(bench), Rc::clone(&struck));
    power::before_each(Some(Rc::new(move |index, change: &Change<'_>| {
        let Some(bench) = weak.upgrade().filter(|_| !busy.get()) else {
            return Ok(());
        };
        if let Some(killed) = result.get() {
            return if killed && STRUCK.get() == Some(index) {
                Err(io::Error::other("the agent was killed"))
            } else {
                Ok(())
            };
        }
        if let Change::Sync(_) | Change::SyncDirectory(_) | Change::SyncAll(_) = change {
            return Ok(());
        }
        seen.set(seen.get() + 1);
        // The change may be made by the power switch, or by a node that answers the other one. Then there is no agent
        // to pause.
        if seen.get() < nth || !bench.nodes[index].is_working() {
            return Ok(());
        }
        busy.set(true);
        let killed = bench.run_cluster(index, world);
        busy.set(false);
        result.set(Some(killed));
        STRUCK.set(Some(index));
        if killed {
            return Err(io::Error::other("the agent was killed"));
        }
        Ok(())
    })));
    struck
}

/// Plays an act with a pause before each of its changes, and then goes on from where the volume is.
pub fn pause_everywhere(bench: &Rc<Bench>, act: Goal, world: World) {
    pause_in_steps(bench, act, world, step_size(11));
}

/// The same before every `step`th change. A test that has to find a fault takes 1: a sample can step over it.
pub fn pause_in_steps(bench: &Rc<Bench>, act: Goal, world: World, step: usize) {
    log();
    let before = disk::save(bench);
    let (mut paused, mut killed) = (0, 0);
    for nth in (1..).step_by(step) {
        disk::restore(bench, &before);
        plug_in(bench, Loss::Nothing, before.flags.clone());
        let struck = pause_at(bench, nth, world);
        let tell = PrintOnPanic(format!("{act:?} {world:?}: pause before change {nth}"));
        let played = bench.reach(act);
        power::before_each(None);
        STRUCK.set(None);
        let Err(Cut(hit)) = played else {
            drop(tell);
            break;
        };
        paused += 1;
        if struck.get() == Some(true) {
            killed += 1;
            bench.nodes[hit].end_agent();
            // The failover unit's connection ended with the agent.
            *bench.nodes[hit].held.borrow_mut() = None;
            bench.start_agent(hit);
        }
        // The agent's late changes were the end of its turn. None of them may have done harm.
        let holder = bench.volume_on.get().unwrap_or(act.holder);
        let node = &bench.nodes[holder];
        // Only the voter of the initial set-up may use an empty volume, and Pacemaker moves it back there.
        let holder = if node.paths.epoch(&node.config).exists() {
            holder
        } else {
            act.holder
        };
        bench.reach(Goal { up: act.up, holder }).unwrap();
        invariants::at_rest(bench, holder);
        drop(tell);
    }
    assert!(paused > 4, "{paused}");
    eprintln!("{act:?} {world:?}: {paused} pauses, {killed} of them while the volume was pinned");
}

#[test]
fn a_pause_anywhere_in_a_first_start_harms_nobody() {
    pause_everywhere(&after(&[]), BOTH_ON_FIRST, World::TakesAway);
}

#[test]
fn a_pause_anywhere_in_a_takeover_harms_nobody() {
    pause_everywhere(&after(&[BOTH_ON_FIRST]), SECOND_ALONE, World::TakesAway);
}

#[test]
fn a_pause_anywhere_in_a_takeover_before_pacemaker_asks_harms_nobody() {
    let bench = after(&[BOTH_ON_FIRST]);
    bench.slow.set(true);
    pause_everywhere(&bench, SECOND_ALONE, World::TakesAway);
}

#[test]
fn a_pause_anywhere_in_a_return_as_the_spare_harms_nobody() {
    let bench = after(&[BOTH_ON_FIRST, SECOND_ALONE]);
    pause_everywhere(&bench, BOTH_ON_SECOND, World::TakesAway);
}

#[test]
fn a_pause_anywhere_in_a_return_as_the_spare_that_is_given_the_volume_meanwhile_harms_nobody() {
    let bench = after(&[BOTH_ON_FIRST, SECOND_ALONE]);
    pause_everywhere(&bench, BOTH_ON_SECOND, World::Gives);
}

#[test]
fn a_pause_anywhere_in_a_planned_move_harms_nobody() {
    let bench = after(&[BOTH_ON_FIRST, SECOND_ALONE, BOTH_ON_SECOND]);
    pause_everywhere(&bench, BOTH_ON_FIRST, World::TakesAway);
}

#[test]
fn a_pause_anywhere_in_a_planned_move_of_the_node_given_the_volume_back_harms_nobody() {
    let bench = after(&[BOTH_ON_FIRST, SECOND_ALONE, BOTH_ON_SECOND]);
    pause_everywhere(&bench, BOTH_ON_FIRST, World::Gives);
}
