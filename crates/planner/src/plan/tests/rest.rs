//! The snap's services beside the datastore.

use super::exhaustive::invariants;
use super::observations::every_observation;
use crate::condition::expect_raised;
use crate::observation::*;
use crate::world::*;
use crate::{Database, State, Step, plan};

fn down(services: &[&str], due: bool) -> MissingServices {
    MissingServices {
        down: services.iter().map(|&name| name.to_owned()).collect(),
        due,
    }
}

/// haone, whose datastore runs on the volume.
fn voter() -> Observation {
    let mut o = booted();
    o.journal.highest_epoch = 1;
    given_the_volume(&mut o, Known::Present(first_epoch("haone")));
    each(&mut o, |d| d.leads = LinkTarget::ToVolume);
    (o.services, o.token, o.confirmed) = (Services::Running, true, true);
    o
}

/// haone, the spare of hatwo's voter.
fn spare() -> Observation {
    let mut o = booted();
    (o.services, o.token) = (Services::Running, true);
    o.peer_report = Asked::Answer(report(State::PrimaryRunning, o.journal.highest_epoch));
    o
}

#[test]
fn a_stopped_service_is_reported_and_restarted_without_changing_the_role() {
    for whole in [voter(), spare()] {
        let before = decide(&whole);
        assert!(before.settled, "{before:#?}");
        for (due, steps) in [(false, vec![]), (true, vec![Step::StartRest])] {
            let mut o = whole.clone();
            o.rest = down(&["k8sd"], due);
            let decision = decide(&o);
            assert_eq!((decision.state, decision.settled), (before.state, !due));
            assert_eq!(decision.steps, steps);
            let said = expect_raised("services-down", &decision.conditions).to_string();
            for words in [
                "the service k8sd of the snap does not run",
                "journalctl -b -u 'snap.*.k8sd.service'",
            ] {
                assert!(said.contains(words), "{said}");
            }
        }
    }
}

#[test]
fn several_stopped_services_share_one_sentence_and_one_command() {
    let mut o = voter();
    o.rest = down(&["kubelet", "containerd"], false);
    let said = decide(&o).warnings.join("; ");
    assert!(said.contains("services containerd, kubelet of the snap do not run"));
    let command = "`journalctl -b -u 'snap.*.containerd.service' -u 'snap.*.kubelet.service'`";
    assert!(said.contains(command), "{said}");
}

#[test]
fn a_spare_starts_no_k8sd_beside_a_waiting_or_silent_peer() {
    let mut o = spare();
    o.rest = down(&["k8sd"], true);
    o.peer_report = Asked::Answer(report(State::SecondaryWait, o.journal.highest_epoch));
    assert!(!decide(&o).steps.contains(&Step::StartRest));
    o.peer_report = Asked::Silent("no route to host".into());
    assert!(!decide(&o).steps.contains(&Step::StartRest));
}

#[test]
fn whatever_is_down_no_decision_breaks_an_invariant_and_none_waits_for_it() {
    let config = config();
    let mut started = 0_u64;
    every_observation(|o| {
        if o.services != Services::Running {
            return;
        }
        let without = plan(o, &config);
        let mut o = o.clone();
        o.rest = down(&["k8sd", "kubelet"], true);
        let mut with = plan(&o, &config);
        if let Err(broken) = invariants(&o, &config, &with) {
            panic!("{broken}\n{o:#?}\n{with:#?}");
        }
        if with.steps == [Step::StartRest] {
            started += 1;
            with.steps.clear();
            with.settled = without.settled;
        }
        with.conditions.clone_from(&without.conditions);
        with.warnings.clone_from(&without.warnings);
        assert_eq!(with, without, "it changes what is none of its business");
    });
    assert!(started > 0);
}

#[test]
fn a_service_that_writes_no_database_may_run_while_links_and_databases_change() {
    let mut o = taking_over();
    let decision = decide(&o);
    assert_eq!(
        decision.steps.first(),
        Some(&Step::BeginEpoch),
        "{decision:#?}"
    );
    assert!(!decision.steps.contains(&Step::StopServices));
    assert!(decision.steps.contains(&Step::StartServices));
    // The takeover is half done, and the links lead onto the volume.
    o.epoch = Known::Present(first_epoch("hatwo").taken_over_by("haone"));
    o.journal.highest_epoch = 2;
    each(&mut o, |d| d.leads = LinkTarget::ToVolume);
    let decision = decide(&o);
    assert_eq!(
        decision.steps.first(),
        Some(&Step::Recover(Database::DQLITE[0])),
        "{decision:#?}"
    );
}

/// haone takes over the volume of hatwo, which was fenced. Its databases are stopped, and its API server runs.
fn taking_over() -> Observation {
    let mut o = booted();
    o.journal.highest_epoch = 1;
    given_the_volume(&mut o, Known::Present(first_epoch("hatwo")));
    o.services = Services::Others;
    o.peer_report = Asked::Silent("it was fenced".into());
    o.peer_node = Asked::Answer(PeerNode::Down);
    o
}

#[test]
fn services_are_stopped_first_when_the_volume_has_a_new_owner() {
    let mut o = booted();
    each(&mut o, |d| d.leads = LinkTarget::ToVolume);
    o.services = Services::Others;
    assert_eq!(decide(&o).steps[0], Step::StopServices);
    let mut o = taking_over();
    each(&mut o, |d| d.leads = LinkTarget::ToVolume);
    assert_eq!(decide(&o).steps[0], Step::StopServices);
    // A node that is leaving the volume does not wait for the API server.
    o.request = Request::Release;
    assert!(!decide(&o).steps.contains(&Step::StopServices));
}
