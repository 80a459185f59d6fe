//! With a witness, a fencing moves the pods only of a peer that was lost as a member.

use std::cell::Cell;

use two_node_ha_command::{Exit, Output};

use super::*;
use crate::workloads::watchdog::pacemaker_run;

const MEMBER: &str = "in_ccm='1' crmd='1' join='member' expected='member'><lrm/>";
const LEFT: &str = "in_ccm='0' crmd='0' join='down' expected='down'><lrm/>";

fn witness_config() -> Config {
    let witness = "[witness]\naddress = \"192.0.2.9\"\n";
    let text = format!("{}\n{witness}", two_node_ha_sample::FENCED);
    parse(&text, "sample", Host::Node("alpha")).unwrap()
}

/// The first run of Pacemaker, which has fenced nobody.
fn unfenced(peer: &str) -> Scripted {
    let cib = format!(
        "<cib dc-uuid='1'><configuration><crm_config/><nodes><node id='2' uname='beta'/></nodes><resources/>\
         <constraints/></configuration><status><node_state id='2' uname='beta' {peer}</node_state></status></cib>"
    );
    Scripted::new()
        .answer("systemctl show", 0, "InvocationID=first\n")
        .answer("stonith_admin", 0, "<pacemaker-result/>")
        .answer("cibadmin", 0, cib)
}

fn sees(state: &WorkloadState, peer: &str) {
    let (config, runner) = (witness_config(), unfenced(peer));
    let mut mover = Mover::new(&config, &runner, state).unwrap();
    mover.turn(&cluster(), Instant::now());
}

/// Whether a new agent moves the pods after a fencing in this run of Pacemaker.
fn moves_pods(root: &tempfile::TempDir, delegate: &str, run: &str) -> bool {
    let (state, api) = (started(root), cluster());
    let runner = fenced_by(delegate, "success", "").answer(
        "systemctl show",
        0,
        format!("InvocationID={run}"),
    );
    Mover::new(&witness_config(), &runner, &state)
        .unwrap()
        .turn(&api, Instant::now());
    !api.requests().is_empty()
}

#[test]
fn a_fencing_counts_if_the_peer_was_a_member_in_this_run_of_pacemaker_or_a_person_confirms_it() {
    for (seen, delegate, run, moves) in [
        (&[MEMBER][..], "alpha", "first", true),
        (&[MEMBER], "alpha", "second", false),
        (&[MEMBER, LEFT], "alpha", "first", false),
        (&[], "alpha", "first", false),
        (&[], "a human", "first", true),
    ] {
        let root = tempfile::tempdir().unwrap();
        let state = started(&root);
        seen.iter().for_each(|peer| sees(&state, peer));
        let moved = moves_pods(&root, delegate, run);
        assert_eq!(moved, moves, "{seen:?} {delegate} {run}");
    }
}

#[test]
fn after_a_contact_the_peer_has_to_be_seen_as_a_member_again_also_by_the_spare() {
    let lost = "in_ccm='0' crmd='0' join='member' expected='member'><lrm/>";
    for (peer, moves) in [(MEMBER, true), (lost, false)] {
        let root = tempfile::tempdir().unwrap();
        let state = started(&root);
        sees(&state, MEMBER);
        state.contact();
        let (config, runner) = (witness_config(), unfenced(peer));
        Mover::new(&config, &runner, &state).unwrap().stand_by(true);
        assert_eq!(moves_pods(&root, "alpha", "first"), moves, "{peer}");
    }
}

#[test]
fn an_idle_agent_asks_pacemaker_only_until_it_has_seen_the_peer_as_a_member() {
    let root = tempfile::tempdir().unwrap();
    let (state, config, runner) = (started(&root), witness_config(), unfenced(MEMBER));
    let mover = Mover::new(&config, &runner, &state).unwrap();
    mover.notice_membership();
    let calls = runner.calls().len();
    mover.notice_membership();
    assert_eq!(runner.calls().len(), calls + 1);
    assert!(moves_pods(&root, "alpha", "first"));
}

#[test]
fn the_fencing_of_a_pacemaker_that_starts_again_during_the_question_does_not_count() {
    let root = tempfile::tempdir().unwrap();
    let (state, api) = (started(&root), cluster());
    sees(&state, MEMBER);
    let run = Cell::new("first");
    let runner = pacemaker("success", "").answer_with("systemctl show", move |_| {
        Ok(Output {
            exit: Exit::Code(0),
            stdout: format!("InvocationID={}", run.replace("second")).into(),
            stderr: Vec::new(),
        })
    });
    Mover::new(&witness_config(), &runner, &state)
        .unwrap()
        .turn(&api, Instant::now());
    assert_eq!(api.requests(), [""; 0]);
}

#[test]
fn a_pacemaker_that_systemd_has_not_started_has_no_run_in_which_the_peer_was_a_member() {
    let runner = Scripted::new().answer("systemctl show", 0, "InvocationID=\n");
    assert!(pacemaker_run(&runner).is_err());
}

#[test]
fn no_name_is_freed_by_the_cib_of_a_pacemaker_that_has_started_again_since_the_evidence() {
    for (later, requests) in [("first", 2), ("second", 1)] {
        let root = tempfile::tempdir().unwrap();
        let (state, config, asked) = (started(&root), witness_config(), Cell::new(0));
        sees(&state, MEMBER);
        let runner = pacemaker("success", "").answer_with("systemctl show", move |_| {
            let is_early = asked.replace(asked.get() + 1) < 2;
            Ok(Output {
                exit: Exit::Code(0),
                stdout: format!("InvocationID={}", if is_early { "first" } else { later }).into(),
                stderr: Vec::new(),
            })
        });
        let api = ScriptedApi {
            pods: vec![pod("db-0", "beta", "StatefulSet")],
            ..marked()
        };
        let mut mover = Mover::new(&config, &runner, &state).unwrap();
        mover.turn(&api, Instant::now());
        assert_eq!(api.requests().len(), requests, "{later}");
    }
}
