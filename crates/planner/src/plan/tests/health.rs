//! A voter that runs and does not answer.

use super::observations::every_observation;
use crate::condition::expect_raised;
use crate::observation::*;
use crate::world::*;
use crate::{Decision, State, Step, plan};

fn voter() -> Observation {
    let mut o = booted();
    given_the_volume(
        &mut o,
        Known::Present(first_epoch("hatwo").taken_over_by("haone")),
    );
    for database in crate::Database::DQLITE {
        if let Known::Present(epoch) = &mut o.epoch {
            epoch.databases.insert(database, crate::record::Phase::Done);
        }
    }
    each(&mut o, |d| d.leads = LinkTarget::ToVolume);
    (o.services, o.token, o.confirmed) = (Services::Running, true, true);
    o
}

fn missed(misses: u32) -> Health {
    Health {
        misses,
        last: Some("nothing within 5.0 s".into()),
    }
}

fn fails(decision: &Decision) -> bool {
    decision.state == State::Blocked && decision.only_here
}

#[test]
fn a_voter_whose_datastore_does_not_answer_fails_after_three_misses_in_a_row_and_not_before() {
    let mut o = voter();
    let well = decide(&o);
    assert_eq!(well.state, State::PrimaryRunning);
    assert_eq!(well.warnings, [""; 0]);
    for misses in [1, 2] {
        o.health = missed(misses);
        let decision = decide(&o);
        assert_eq!(decision.state, State::PrimaryRunning);
        assert_eq!(decision.steps, well.steps);
        let [warning] = &decision.warnings[..] else {
            panic!("{decision:#?}");
        };
        expect_raised("datastore-slow", &decision.conditions);
        assert!(warning.contains(&format!("{misses} of 3")), "{warning}");
        assert!(warning.contains("nothing within 5.0 s"), "{warning}");
    }
    for misses in [3, 4] {
        o.health = missed(misses);
        let decision = decide(&o);
        assert!(fails(&decision), "{decision:#?}");
        // The failover unit receives this reason, and logs it.
        assert!(decision.reasons[0].contains(&format!("last {misses} reads")));
        assert!(decision.reasons[0].contains("nothing within 5.0 s"));
        // The reason is not repeated as a warning.
        assert_eq!(decision.warnings, [""; 0]);
        assert!(decision.steps.is_empty());
    }
}

#[test]
fn misses_do_not_count_while_writes_are_suspended() {
    let mut o = voter();
    for (misses, suspended, silent) in [
        (7, Some(Suspended::Fencing), true),
        (7, Some(Suspended::Other("quorum is lost".into())), true),
        (7, None, true),
        (2, None, true),
    ] {
        o.health = missed(misses);
        (o.drbd.suspended, o.volume_silent) = (suspended, silent);
        let decision = decide(&o);
        assert!(!fails(&decision), "{decision:#?}");
        let told = |warning: &String| warning.contains("datastore did not answer");
        assert!(!decision.warnings.iter().any(told), "{decision:#?}");
    }
}

#[test]
fn an_agent_that_was_restarted_on_a_running_voter_confirms_it_whatever_is_known_of_its_peer() {
    let mut o = voter();
    o.confirmed = false;
    for report in [
        Asked::NotYet,
        Asked::Silent("no route to host".into()),
        Asked::Answer(report(State::SecondaryRunning, 2)),
    ] {
        for node in [PeerNode::Online, PeerNode::Down, PeerNode::Lost] {
            (o.peer_report, o.peer_node) = (report.clone(), Asked::Answer(node));
            assert_eq!(
                decide(&o).steps,
                [Step::ConfirmVoter],
                "{report:?} {node:?}"
            );
        }
    }
    // A service that does not run is started only after a check of the peer.
    o.services = Services::Partly;
    o.peer_report = Asked::NotYet;
    assert_eq!(decide(&o).steps, [Step::AskPeer]);
}

#[test]
fn misses_change_no_decision_but_that_of_a_confirmed_voter() {
    let config = config();
    let mut failed = 0;
    every_observation(|o| {
        let before = plan(o, &config);
        let mut o = o.clone();
        o.health = missed(3);
        let after = plan(&o, &config);
        let voter = before.state == State::PrimaryRunning;
        if after != before {
            assert!(voter && fails(&after), "{o:#?}\n{after:#?}");
            failed += 1;
        } else {
            assert!(!voter, "{o:#?}");
        }
    });
    // The test proves nothing unless a voter has failed.
    assert!(failed > 0);
}

#[test]
fn nobody_settles_as_a_voter_without_a_replica_and_keeps_quiet_about_it() {
    let config = config();
    let mut settled = 0;
    every_observation(|o| {
        for (equal, connected, up_to_date, alone) in [
            (true, true, true, false),
            (false, true, true, false),
            (false, true, false, false),
            (false, false, true, false),
            (false, false, true, true),
        ] {
            let mut o = o.clone();
            (o.drbd.equal, o.drbd.connected) = (equal, connected);
            (o.drbd.up_to_date, o.drbd.alone) = (up_to_date, alone);
            let decision = plan(&o, &config);
            let told = decision
                .warnings
                .iter()
                .any(|w| w.contains("writes reach only"));
            if decision.settled && decision.state == State::PrimaryRunning {
                assert_eq!(told, !equal, "{o:#?}\n{decision:#?}");
                settled += 1;
            }
        }
    });
    assert!(settled > 0);
}

#[test]
fn a_voter_whose_drbd_does_not_answer_blames_no_disk() {
    let mut o = voter();
    (o.drbd.role, o.drbd.summary) = (Role::Unknown, Drbd::SILENT.into());
    (o.drbd.up_to_date, o.drbd.equal) = (false, false);
    let said = plan(&o, &config()).warnings.join("\n");
    assert!(
        said.contains("not known whether writes") && !said.contains("not current"),
        "{said}"
    );
}

#[test]
fn a_voter_without_a_replica_says_on_whose_disk_the_writes_are_and_what_to_type() {
    let mut o = voter();
    for (connected, up_to_date, alone, words) in [
        (
            true,
            true,
            false,
            "hatwo's copy of the volume is not current yet",
        ),
        (true, false, false, "only hatwo's disk"),
        (false, true, false, "does not reach hatwo"),
        (false, true, true, "`drbdadm connect r0`"),
    ] {
        (o.drbd.equal, o.drbd.connected) = (false, connected);
        (o.drbd.up_to_date, o.drbd.alone) = (up_to_date, alone);
        let decision = decide(&o);
        let [warning] = &decision.warnings[..] else {
            panic!("{decision:#?}");
        };
        expect_raised("no-replica", &decision.conditions);
        assert!(warning.contains(words), "{warning}");
    }
}

#[test]
fn a_silent_volume_and_a_split_brain_are_conditions_of_a_running_voter() {
    let mut o = voter();
    o.volume_silent = true;
    expect_raised("volume-silent", &decide(&o).conditions);
    o.split_brain = Some(crate::observation::SplitBrain::Reported);
    let split = expect_raised("split-brain", &decide(&o).conditions);
    assert!(split.advice().contains("split-brain show"), "{split}");
}

#[test]
fn misses_of_a_voter_that_does_not_run_any_more_are_no_warning() {
    let mut o = voter();
    (o.services, o.token, o.confirmed) = (Services::Stopped, false, false);
    o.health = missed(1);
    assert_eq!(decide(&o).warnings, [""; 0]);
}

#[test]
fn a_command_names_the_resource_without_which_it_is_refused() {
    let advises = |command: &str, fault: fn(&mut Observation)| {
        let mut o = voter();
        fault(&mut o);
        let said = format!("{:?}", decide(&o));
        assert!(said.contains(command), "{said}");
    };
    advises("`drbdadm resume-io r0`", |o| {
        o.drbd.suspended = Some(Suspended::Other("by a person".into()))
    });
    advises("`drbdadm connect r0`", |o| {
        o.drbd.suspended = Some(Suspended::Fencing);
        (o.drbd.connected, o.drbd.alone) = (false, true);
    });
    advises("--restart --resource fs_res --node haone`", |o| {
        o.mount = Mount::ReadOnly
    });
}
