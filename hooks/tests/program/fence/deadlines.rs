//! How long a handler waits for the fencer, for a silent peer, for a program that hangs, and for another handler; and
//! its answer then.

use std::fs;
use std::process::{Child, Command};
use std::time::Duration;

use two_node_ha_events::Event;

use super::node::{CIB, Node, SILENT};
use crate::machine::hold_lock;

const LOCK: &str = "run/two-node-ha/fence.r0.lock";

/// How long the call took, by the handler's clock.
fn duration(event: &Event) -> Duration {
    Duration::from_micros(event.duration_us)
}

/// Starts fence-peer, and returns once it has said that it waits for its lost peer.
fn start_waiting(node: &Node) -> Child {
    let mut child = node.command_in_real_time("fence-peer").spawn().unwrap();
    loop {
        assert!(child.try_wait().unwrap().is_none(), "did not wait");
        if let Some(record) = node.machine.records().first() {
            assert!(
                record["MESSAGE"].contains("waiting: beta is lost"),
                "{record:?}"
            );
            return child;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn a_peer_is_waited_for_until_it_is_fenced_and_then_the_answer_is_seven() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    for (lost, down) in [
        (
            "in_ccm=\"false\" crmd=\"offline\" join=\"down\" expected=\"member\"",
            "in_ccm=\"false\" crmd=\"offline\" join=\"down\" expected=\"down\"",
        ),
        // Pacemaker 2.1.7 and later.
        (
            "in_ccm=\"0\" crmd=\"0\" join=\"down\" expected=\"member\"",
            "in_ccm=\"0\" crmd=\"0\" join=\"down\" expected=\"down\"",
        ),
    ] {
        let node = Node::new("stonith", "60s");
        node.peer(lost);
        let mut child = start_waiting(&node);
        assert_eq!(node.constraint(), None, "placed without need");
        node.peer_that_ran(down, "");
        assert_eq!(child.wait().unwrap().code(), Some(7));
        let took = duration(&node.machine.events()[0]);
        assert!(took < Duration::from_secs(40), "slept through it");
        assert!(node.constraint().is_some());
        let records = node.machine.records();
        // On a busy machine, a line about a slow cibadmin comes first.
        assert!(
            records
                .iter()
                .any(|record| record["MESSAGE"].contains("12:00:00")),
            "{records:?}"
        );
    }
}

#[test]
fn a_peer_that_is_lost_for_good_is_answered_at_the_deadline_and_by_policy() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let lost = "in_ccm=\"0\" crmd=\"0\" join=\"down\" expected=\"member\"";
    for (mode, code, decision) in [("stonith", 1, "undecided"), ("constraint", 5, "assumed")] {
        let node = Node::new(mode, "4s");
        node.peer(lost);
        let event = node.run(node.command("fence-peer"));
        let answer = (event.exit_code, event.decision.as_str());
        assert_eq!(answer, (code, decision), "{}", event.reason);
        assert_eq!(duration(&event).as_secs(), 2);
        assert_eq!(node.constraint().is_some(), mode == "constraint");
    }
}

#[test]
fn a_peer_that_only_seems_alive_is_not_claimed_to_be_and_leaves_no_constraint() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let node = Node::new("stonith", "12s");
    node.program("crmadmin", SILENT);
    let (code, decision, reason) = node.call("fence-peer");
    assert_eq!((code, decision.as_str()), (Some(1), "undecided"));
    assert!(
        reason.contains("does not answer") && reason.contains("no reply"),
        "{reason}"
    );
    assert_eq!(node.constraint(), None, "{reason}");
}

/// A cibadmin that first runs `change` if it is to change the CIB; `real` is the installed program.
fn cibadmin(node: &Node, change: &str) {
    let script = format!(
        "real() {{ /usr/sbin/cibadmin \"$@\"; }}; {change}\nexec /usr/sbin/cibadmin \"$@\""
    );
    node.program("cibadmin", &script);
}

#[test]
fn a_call_that_gives_up_takes_its_constraint_away_although_the_first_tries_meet_no_dc() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let node = Node::new("stonith", "16s");
    node.program("crmadmin", SILENT);
    let tries = node.path("tries");
    cibadmin(
        &node,
        &format!(
            "case $1 in --delete) echo x >> {0}; [ $(wc -l < {0}) -gt 2 ] || exit 124;; esac",
            tries.display()
        ),
    );
    let (code, decision, reason) = node.call("fence-peer");
    assert_eq!((code, decision.as_str()), (Some(1), "undecided"));
    assert_eq!(node.constraint(), None, "{reason}");
    assert_eq!(fs::read_to_string(tries).unwrap().lines().count(), 3);
    assert!(!reason.contains("may still be there"), "{reason}");
}

#[test]
fn a_constraint_that_was_made_although_no_dc_answered_does_not_outlive_a_call_that_gives_up() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let node = Node::new("stonith", "12s");
    let old = node.path("old.xml");
    fs::copy(node.path("cib.xml"), &old).unwrap();
    // The first constraint is made and not answered, and this node's copy of the CIB never shows it.
    cibadmin(
        &node,
        &format!(
            "case $1 in --create) real \"$@\" || exit $?; exit 124;; \
             --query) export CIB_file={};; esac",
            old.display()
        ),
    );
    let (code, decision, reason) = node.call("fence-peer");
    assert_eq!((code, decision.as_str()), (Some(1), "undecided"));
    assert_eq!(node.constraint(), None, "{reason}");
}

#[test]
fn a_call_that_could_not_take_its_constraint_away_says_so_in_time() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let node = Node::new("stonith", "8s");
    node.program("crmadmin", SILENT);
    cibadmin(&node, "case $1 in --delete) exit 124;; esac");
    let event = node.run(node.command("fence-peer"));
    assert_eq!((event.exit_code, event.decision.as_str()), (1, "undecided"));
    assert!(duration(&event) < Duration::from_secs(8), "the watchdog's");
    let reason = event.reason;
    assert!(
        reason.contains("may still be there and keep beta from being promoted"),
        "{reason}"
    );
    assert!(
        reason.contains("`cibadmin --delete --xml-text '<rsc_location "),
        "{reason}"
    );
}

#[test]
fn a_cibadmin_that_hangs_is_killed_and_the_answer_comes_in_time() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let node = Node::new("stonith", "4s");
    let (pids, own_end) = (node.path("pids"), node.path("own-end"));
    node.program(
        "cibadmin",
        &format!(
            "(sleep 100; echo child >> {1}) & echo $$ $! >> {0}; wait; echo itself >> {1}",
            pids.display(),
            own_end.display()
        ),
    );
    // On a busy machine the program may reach its time limit before it has begun to hang.
    let hung = loop {
        let mut handler = node.command_in_real_time("fence-peer");
        // This tests the handler's own limits; the watchdog would end the handler.
        handler.env("TWO_NODE_HA_HOOK_DEADLINE_MS", "600000");
        assert_eq!(handler.status().unwrap().code(), Some(1));
        let hung = fs::read_to_string(&pids).unwrap_or_default();
        if !hung.is_empty() {
            break hung;
        }
    };
    let event = node.machine.events().pop().unwrap();
    let (decision, reason) = (event.decision.to_string(), event.reason);
    assert_eq!(decision, "undecided", "{reason}");
    // The program's time limit, by the handler's clock.
    let given = reason.split_once("had not ended after ").unwrap().1;
    let given: f64 = given.split(' ').next().unwrap().parse().unwrap();
    assert!(given < 4.0, "{reason}");
    // The processes may end later, but none may have reached its own end.
    for pid in hung.split_whitespace() {
        let stat = format!("/proc/{pid}/stat");
        while fs::read_to_string(&stat).is_ok_and(|state| !state.contains(") Z ")) {
            std::thread::sleep(Duration::from_millis(20));
        }
    }
    let survived = fs::read_to_string(own_end).unwrap_or_default();
    assert!(survived.is_empty(), "not killed: {survived}");
}

#[test]
fn a_stale_cib_is_tried_again_at_once() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    for stale in [103, 205] {
        let node = Node::new("stonith", "60s");
        let script = format!(
            "case $1 in --create) echo x >> {0}; [ $(wc -l < {0}) -gt 2 ] || exit {stale};; esac; \
             exec /usr/sbin/cibadmin \"$@\"",
            node.path("tries").display()
        );
        node.program("cibadmin", &script);
        let event = node.run(node.command("fence-peer"));
        assert_eq!(event.exit_code, 4, "{}", event.reason);
        assert!(duration(&event) < Duration::from_secs(1));
        assert!(node.constraint().is_some());
    }
}

#[test]
fn two_handlers_of_a_resource_take_turns_and_a_killed_one_leaves_no_lock() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let node = Node::new("stonith", "60s");
    node.peer("in_ccm=\"0\" crmd=\"0\" join=\"down\" expected=\"member\"");
    let mut first = start_waiting(&node);
    first.kill().unwrap();
    first.wait().unwrap();
    node.file("cib.xml", CIB);
    assert_eq!(node.call("fence-peer").0, Some(4));
    let went_without_lock = || {
        let told = node.machine.records();
        told.iter()
            .any(|r| r["MESSAGE"].contains("continues without a lock"))
    };
    assert!(!went_without_lock(), "waited for the dead");
    // The handler does not wait for a lock that is held for too long.
    let mut flock = hold_lock(&node.path(LOCK));
    node.drbd("Connected", "UpToDate/UpToDate");
    let (code, decision, reason) = node.call("unfence-peer");
    flock.kill().unwrap();
    flock.wait().unwrap();
    assert_eq!((code, decision.as_str()), (Some(0), "unfenced"), "{reason}");
    assert!(went_without_lock());
}

#[test]
fn a_stopped_process_that_holds_the_lock_does_not_keep_fence_peer_from_answering_in_time() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let node = Node::new("stonith", "40s");
    let mut holder = hold_lock(&node.path(LOCK));
    let stop = Command::new("kill")
        .args(["-STOP", &holder.id().to_string()])
        .status();
    assert!(stop.unwrap().success());
    let event = node.run(node.command_in_real_time("fence-peer"));
    holder.kill().unwrap();
    holder.wait().unwrap();
    // The handler waits for the lock for a quarter of its deadline. At the deadline the watchdog would answer 1.
    let answer = (event.exit_code, event.decision.as_str());
    assert_eq!(answer, (4, "excluded"), "{}", event.reason);
    assert!(duration(&event) >= Duration::from_secs(10), "{event:?}");
}
