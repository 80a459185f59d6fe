//! A refresh of the snap, and services of an old revision after it.

use std::collections::BTreeSet;

use super::exhaustive::invariants;
use super::observations::every_observation;
use crate::condition::expect_raised;
use crate::observation::*;
use crate::world::*;
use crate::{State, Step, plan};

/// haone, the spare of hatwo's voter.
fn spare() -> Observation {
    let mut o = booted();
    (o.services, o.token) = (Services::Running, true);
    o.peer_report = Asked::Answer(report(State::PrimaryRunning, o.journal.highest_epoch));
    o.promotion = Asked::Answer(Promotion::Allowed);
    o
}

/// haone, the confirmed voter of its first epoch.
fn voter() -> Observation {
    let mut o = booted();
    o.journal.highest_epoch = 1;
    given_the_volume(&mut o, Known::Present(first_epoch("haone")));
    each(&mut o, |d| d.leads = LinkTarget::ToVolume);
    (o.services, o.token, o.confirmed) = (Services::Running, true, true);
    o
}

fn outdated(names: &[&str]) -> BTreeSet<String> {
    names.iter().map(|&name| name.to_owned()).collect()
}

#[test]
fn services_stopped_for_a_refresh_are_left_to_snapd_on_both_nodes() {
    for mut o in [spare(), voter()] {
        (o.services, o.confirmed) = (Services::Partly, false);
        o.peer_report = match o.request {
            Request::Hold => Asked::Answer(report(State::SecondaryRunning, 1)),
            _ => o.peer_report,
        };
        let before = decide(&o);
        assert!(before.steps.contains(&Step::StartServices), "{before:#?}");
        o.snap.refreshing = true;
        let decision = decide(&o);
        assert_eq!(decision.steps, [], "{decision:#?}");
        assert!(!decision.settled);
        let said = expect_raised("snap-refreshing", &decision.conditions).what;
        assert!(said.contains("snapd is refreshing the snap"), "{said}");
    }
}

#[test]
fn a_service_that_snapd_has_stopped_beside_a_running_datastore_is_not_called_broken() {
    let mut o = spare();
    o.rest = MissingServices {
        down: outdated(&["k8sd"]),
        due: true,
    };
    assert_eq!(decide(&o).steps, [Step::StartRest]);
    o.snap.refreshing = true;
    let decision = decide(&o);
    assert_eq!(decision.steps, []);
    assert!(!decision.warnings.join("; ").contains("does not run"));
}

#[test]
fn a_refresh_never_holds_up_the_release() {
    let mut o = voter();
    o.request = Request::Release;
    let before = decide(&o);
    o.snap.refreshing = true;
    o.snap.outdated = outdated(&["k8s-dqlite"]);
    assert_eq!(decide(&o), before);
}

#[test]
fn a_spare_restarts_what_still_runs_from_the_old_revision_the_databases_first() {
    let mut o = spare();
    o.snap.outdated = outdated(&["k8s-dqlite", "kubelet"]);
    let peer = report(State::PrimaryRunning, o.journal.highest_epoch);
    let (taken, decision) = live(&mut o, &peer);
    assert_eq!(
        taken,
        [Step::StopServices, Step::StartServices, Step::StartRest]
    );
    assert!(decision.settled, "{decision:#?}");
}

#[test]
fn a_voter_is_not_restarted_for_an_old_revision_and_says_what_does_it() {
    let mut o = voter();
    o.snap.outdated = outdated(&["k8s-dqlite", "kube-apiserver"]);
    let decision = decide(&o);
    assert_eq!(
        (decision.steps.as_slice(), decision.settled),
        (&[][..], true)
    );
    let said = expect_raised("old-revision", &decision.conditions).to_string();
    assert!(said.contains("k8s-dqlite, kube-apiserver"), "{said}");
    assert!(said.contains("`two-node-ha move hatwo`"), "{said}");
}

#[test]
fn whatever_snapd_does_no_decision_breaks_an_invariant_and_none_starts_a_service_meanwhile() {
    let config = config();
    every_observation(|o| {
        for refreshing in [true, false] {
            let mut o = o.clone();
            o.snap = Snap {
                refreshing,
                busy: false,
                outdated: outdated(&["k8sd"]),
            };
            let decision = plan(&o, &config);
            if let Err(broken) = invariants(&o, &config, &decision) {
                panic!("{broken}\n{o:#?}\n{decision:#?}");
            }
            let starts = [Step::StartServices, Step::StartRest];
            let starts = decision.steps.iter().any(|step| starts.contains(step));
            assert!(!(refreshing && starts), "{o:#?}\n{decision:#?}");
        }
    });
}

#[test]
fn no_service_is_started_or_restarted_beside_a_job_of_snapd_or_systemd() {
    let mut all = [voter(), spare(), spare(), spare()];
    (all[0].services, all[0].confirmed) = (Services::Partly, false);
    all[0].peer_report = Asked::Answer(report(State::SecondaryRunning, 1));
    all[1].services = Services::Partly;
    (all[2].rest.down, all[2].rest.due) = (outdated(&["k8sd"]), true);
    all[3].snap.outdated = outdated(&["k8sd"]);
    for mut o in all {
        assert_ne!(decide(&o).steps, []);
        o.snap.busy = true;
        let decision = decide(&o);
        assert_eq!((decision.steps, decision.settled), (vec![], false));
    }
}

#[test]
fn neither_a_takeover_nor_a_release_waits_for_a_job_of_snapd_or_systemd() {
    let mut takes_over = spare();
    let epoch = first_epoch("haone").taken_over_by("hatwo");
    given_the_volume(&mut takes_over, Known::Present(epoch));
    takes_over.peer_report = Asked::NotYet;
    let mut leaves = voter();
    leaves.request = Request::Release;
    for (mut o, step) in [
        (takes_over, Step::ConfirmVoter),
        (leaves, Step::ReportReleased),
    ] {
        o.snap.busy = true;
        let (taken, _) = live(&mut o, &report(State::SecondaryWait, 2));
        assert!(taken.contains(&step), "{taken:?}");
    }
}
