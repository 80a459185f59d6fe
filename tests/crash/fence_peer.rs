//! The agent makes DRBD ask its fence-peer handler again, and is killed before each change that it makes for that. The
//! next agent connects DRBD again, whatever it does before. A disconnect by anybody else is never undone.

use std::cell::Cell;
use std::io;
use std::rc::Rc;

use two_node_ha_disk::effects::Change;
use two_node_ha_disk::power;
use two_node_ha_planner::Step;

use super::bench::{Bench, BenchGuard};
use super::{BOTH_ON_FIRST, after, log};

/// The voter after its peer has lost power, with suspended writes.
fn suspended() -> BenchGuard {
    let bench = after(&[BOTH_ON_FIRST]);
    bench.power_off(1);
    bench.nodes[0].suspended.set(true);
    bench
}

/// Gives the agent time for more than one observation.
fn go_on(bench: &Bench) {
    for _ in 0..4 {
        bench.turn_one(0, true).unwrap();
    }
}

/// Kills the agent before its `nth` change from now on. Returns the count of its changes.
pub(super) fn kill_before(nth: u64) -> Rc<Cell<u64>> {
    let counted = Rc::new(Cell::new(0));
    let seen = Rc::clone(&counted);
    power::before_each(Some(Rc::new(move |_, _: &Change<'_>| {
        seen.set(seen.get() + 1);
        if seen.get() >= nth {
            return Err(io::ErrorKind::Interrupted.into());
        }
        Ok(())
    })));
    counted
}

/// systemd starts the next agent. The failover unit has gone on, and connects to it.
fn next_agent(bench: &Rc<Bench>) {
    power::before_each(None);
    bench.start_agent(0);
    bench.hold(0, false);
}

fn is_noted(bench: &Bench) -> bool {
    bench.nodes[0].paths.own_disconnect().exists()
}

#[test]
fn an_agent_that_is_killed_between_the_two_halves_is_followed_by_one_that_connects_drbd_again() {
    log();
    let mut between = 0;
    for other_steps in [false, true] {
        for nth in 1.. {
            let bench = suspended();
            let changes = kill_before(nth);
            go_on(&bench);
            let alive = changes.get() < nth;
            let alone = bench.nodes[0].alone.get();
            between += u64::from(alone);
            next_agent(&bench);
            if other_steps {
                // Each of these steps is written to the journal.
                let mut worker = bench.nodes[0].worker.borrow_mut();
                let actor = &mut worker.as_mut().unwrap().actor;
                power::as_node(0, || {
                    for step in [Step::RememberEpoch(1), Step::ConfirmVoter] {
                        actor.take(&step, &mut |_| {}).unwrap();
                    }
                });
            }
            go_on(&bench);
            let node = &bench.nodes[0];
            assert!(
                !node.alone.get(),
                "killed before change {nth}, other steps {other_steps}: DRBD stays alone"
            );
            assert!(!node.suspended.get(), "killed before change {nth}");
            assert!(!is_noted(&bench), "killed before change {nth}");
            if alive {
                assert!(nth > 4, "a step of {nth} changes");
                break;
            }
        }
    }
    assert_eq!(between, 2, "killed between the halves once each way");
}

#[test]
fn what_an_administrator_has_disconnected_stays_disconnected_whatever_the_agent_did_before() {
    let bench = suspended();
    go_on(&bench);
    let node = &bench.nodes[0];
    assert!(!node.alone.get() && !node.suspended.get());
    node.alone.set(true);
    go_on(&bench);
    next_agent(&bench);
    go_on(&bench);
    assert!(node.alone.get(), "it was connected again");
}

#[test]
fn a_mark_of_a_disconnecting_that_never_came_is_taken_back_before_somebody_else_disconnects() {
    let bench = suspended();
    let node = &bench.nodes[0];
    std::fs::write(node.paths.own_disconnect(), "").unwrap();
    // An administrator has resumed the writes.
    node.suspended.set(false);
    next_agent(&bench);
    go_on(&bench);
    assert!(!is_noted(&bench));
    node.alone.set(true);
    go_on(&bench);
    assert!(node.alone.get(), "it was connected again");
}
