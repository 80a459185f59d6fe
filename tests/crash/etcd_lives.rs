//! The acts and the rules of the bench, with etcd as the datastore.

use std::fs;
use std::io::{Read, Write};
use std::os::unix::net::UnixListener;

use two_node_ha_agent::forwarder::control::Mode;
use two_node_ha_disk::{link, power};
use two_node_ha_planner::Database::Etcd;
use two_node_ha_planner::Step;

use super::bench::{Bench, BenchGuard};
use super::pause::{World, pause_everywhere};
use super::rules::noticed;
use super::{
    BOTH_ON_FIRST, BOTH_ON_SECOND, Goal, SECOND_ALONE, Then, cut_everywhere, etcd, invariants,
    with_distribution,
};

fn after(acts: &[Goal]) -> BenchGuard {
    with_distribution(two_node_ha_config::Distribution::K8S_ETCD, acts)
}

#[test]
fn the_way_from_two_members_to_one_survives_a_cut_anywhere() {
    cut_everywhere(&after(&[]), BOTH_ON_FIRST, Then::Boot);
}

#[test]
fn a_takeover_of_etcd_survives_a_cut_anywhere() {
    cut_everywhere(&after(&[BOTH_ON_FIRST]), SECOND_ALONE, Then::Boot);
}

#[test]
fn a_move_of_etcd_that_is_cut_anywhere_can_be_taken_over() {
    cut_everywhere(&after(&[BOTH_ON_FIRST]), BOTH_ON_SECOND, Then::Other);
}

#[test]
fn a_pause_anywhere_in_a_first_start_or_a_move_of_etcd_harms_nobody() {
    pause_everywhere(&after(&[]), BOTH_ON_FIRST, World::TakesAway);
    pause_everywhere(&after(&[BOTH_ON_FIRST]), BOTH_ON_SECOND, World::TakesAway);
}

#[test]
fn a_first_start_starts_both_members_if_they_are_stopped() {
    let bench = after(&[]);
    bench.power_off(0);
    bench.power_off(1);
    bench.reach(BOTH_ON_FIRST).unwrap();
    invariants::at_rest(&bench, 0);
}

/// The gate refuses the start on haone, and without the gate the bench reports this rule.
fn only_the_gate_prevents(rule: &str, bench: &BenchGuard) {
    etcd::start(bench, 0).unwrap();
    assert!(!etcd::runs(bench, 0));
    bench.gates_open.set(true);
    noticed(rule, bench, |bench| drop(etcd::start(bench, 0)));
    bench.gates_open.set(false);
}

#[test]
fn the_founder_as_the_spare_starts_no_etcd_whatever_its_directory_is() {
    let bench = after(&[BOTH_ON_FIRST, BOTH_ON_SECOND]);
    let node = &bench.nodes[0];
    let (state, placeholder) = (node.state(Etcd), node.paths.spare(Etcd));
    bench.gates_open.set(true);
    assert_eq!(
        etcd::start(&bench, 0).unwrap_err(),
        "cannot access data directory"
    );
    bench.gates_open.set(false);
    fs::remove_file(&placeholder).unwrap();
    fs::create_dir(&placeholder).unwrap();
    only_the_gate_prevents("I6", &bench);
    // The agent replaces that directory by the placeholder.
    bench.reach(BOTH_ON_SECOND).unwrap();
    invariants::at_rest(&bench, 1);
    fs::remove_file(&state).unwrap();
    only_the_gate_prevents("I6", &bench);
    // Somebody puts the directory from before the initial set-up back.
    fs::remove_dir_all(&state).unwrap();
    fs::rename(link::kept_name(&state), &state).unwrap();
    only_the_gate_prevents("I9", &bench);
}

#[test]
fn etcd_does_not_start_on_a_volume_without_its_log_or_without_the_role() {
    let bench = after(&[BOTH_ON_FIRST]);
    let node = &bench.nodes[0];
    node.running.borrow_mut().remove(Etcd.name());
    let (log, aside) = (etcd::log(node), bench.dir.join("log"));
    fs::rename(&log, &aside).unwrap();
    only_the_gate_prevents("I6", &bench);
    fs::rename(&aside, &log).unwrap();
    let (hold, _) = node.held.borrow_mut().take().unwrap();
    node.shared.borrow().as_ref().unwrap().drop_hold(hold);
    only_the_gate_prevents("I8", &bench);
}

fn refusal(bench: &Bench, step: &Step) -> String {
    let mut worker = bench.nodes[0].worker.borrow_mut();
    let actor = &mut worker.as_mut().unwrap().actor;
    power::as_node(0, || actor.take(step, &mut |_| {}))
        .unwrap_err()
        .to_string()
}

#[test]
fn the_steps_about_members_are_refused_on_the_wrong_node_and_at_the_wrong_time() {
    let bench = after(&[]);
    bench.start_agent(0);
    bench.turn_all(false).unwrap();
    assert!(refusal(&bench, &Step::MarkOnlyMember).contains("not mounted"));
    bench.mount(0);
    assert!(refusal(&bench, &Step::RemoveOwnMember).contains("is mounted"));
    bench.release_by_unit(0);
    assert!(refusal(&bench, &Step::MoveOntoVolume).contains("may still have a member on hatwo"));
    bench.reach(BOTH_ON_FIRST).unwrap();
    for step in [Step::StartMember, Step::MarkOnlyMember] {
        assert!(refusal(&bench, &step).contains("no member of etcd of its own"));
    }
    bench.release_by_unit(0);
    fs::remove_file(etcd::log(&bench.nodes[0])).unwrap();
    assert!(refusal(&bench, &Step::Recover(Etcd)).contains("no database of etcd"));
}

#[test]
fn a_spare_with_a_new_member_beside_its_first_one_becomes_the_spare_again() {
    let bench = after(&[BOTH_ON_FIRST]);
    let node = &bench.nodes[1];
    fs::remove_file(node.state(Etcd)).unwrap();
    etcd::found(node);
    fs::write(etcd::log(node), "removed\n").unwrap();
    bench.reach(BOTH_ON_FIRST).unwrap();
    invariants::at_rest(&bench, 0);
}

#[test]
fn an_interrupted_removal_of_the_spare_is_undone_once_k8sd_is_stopped() {
    let bench = after(&[BOTH_ON_FIRST]);
    let node = &bench.nodes[1];
    node.running.borrow_mut().remove("k8sd");
    fs::remove_dir_all(node.state(Etcd).parent().unwrap()).unwrap();
    // The bench reports a missing link at every change, so it does not watch the repair.
    power::plug_in(
        &bench.dir.join("attic"),
        power::Loss::Nothing,
        std::rc::Rc::new(|_, _| {}),
        power::flags(),
    );
    bench.reach(BOTH_ON_FIRST).unwrap();
    invariants::at_rest(&bench, 0);
}

#[test]
fn a_former_voter_makes_its_forwarder_listen_again() {
    let bench = after(&[BOTH_ON_FIRST]);
    let socket = bench.nodes[0].paths.forwarder_socket();
    fs::create_dir_all(socket.parent().unwrap()).unwrap();
    let forwarder = UnixListener::bind(socket).unwrap();
    let (received, requests) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let (mut stream, mut byte) = (forwarder.accept().unwrap().0, [0]);
        stream.read_exact(&mut byte).unwrap();
        received.send(byte[0]).unwrap();
        stream.write_all(&byte).unwrap();
    });
    bench.reach(BOTH_ON_SECOND).unwrap();
    assert_eq!(requests.try_recv(), Ok(Mode::Listen as u8));
}
