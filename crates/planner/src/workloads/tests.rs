use std::time::Duration;

use two_node_ha_config::PodFailover::{Fenced, Never};

use super::WorkloadStep::{Close, Delete, Mark, Release, SetUnready, Terminate, Unmark};
use super::*;
use crate::world::workloads::{pod, view};

fn terminating(name: &str, node: &str, grace: u64) -> Pod {
    Pod {
        terminating: Some(grace),
        ..pod(name, node)
    }
}

fn busy(taint: Taint) -> View {
    let lease = |of_peer, seconds| Lease {
        name: "lease".into(),
        version: "1".into(),
        of_peer,
        idle_for: Duration::from_secs(seconds),
    };
    let stays = |node, ready| Pod {
        stays: true,
        keeps_name: true,
        ready,
        ..pod("cni", node)
    };
    let named = |node| Pod {
        keeps_name: true,
        ..pod("store-0", node)
    };
    let pods = [
        terminating("db-0", "beta", 30),
        stays("beta", true),
        stays("beta", false),
        stays("alpha", true),
        terminating("finalized", "beta", 0),
        terminating("db-1", "alpha", 30),
        terminating("db-2", "worker", 30),
        pod("web", "beta"),
        named("beta"),
        named("alpha"),
    ];
    View {
        leases: vec![lease(true, 0), lease(false, 10), lease(false, 9)],
        has_endpoints: true,
        ..view(taint, &pods)
    }
}

#[test]
fn after_a_fencing_only_dead_leases_and_the_peers_pods_are_touched() {
    for taint in [Taint::Absent, Taint::Removed] {
        let view = busy(taint);
        let steps = [
            Release(view.leases[0].clone()),
            Release(view.leases[1].clone()),
            WorkloadStep::Withdraw("beta".into()),
            Close("beta".into()),
            Delete(view.pods[0].clone()),
            SetUnready(view.pods[1].clone()),
            SetUnready(view.pods[7].clone()),
            Terminate(view.pods[8].clone()),
        ];
        assert_eq!(plan(&view, Some("noon"), Fenced), steps);
    }
}

#[test]
fn the_mark_follows_the_deletion_of_each_pod_whose_replacement_has_its_name() {
    let mark = Mark {
        node: "beta".into(),
        fencing: "noon".into(),
    };
    let steps = |taint, pod: &Pod| {
        plan(
            &view(taint, std::slice::from_ref(pod)),
            Some("noon"),
            Fenced,
        )
    };
    let named = |grace| Pod {
        keeps_name: true,
        ..terminating("db-0", "beta", grace)
    };
    let (db, web) = (named(30), terminating("web", "beta", 30));
    let close = Close("beta".into());
    assert_eq!(steps(Taint::Absent, &db), [close, Delete(db.clone())]);
    assert_eq!(steps(Taint::Closed, &db), [Delete(db), mark.clone()]);
    assert_eq!(steps(Taint::Absent, &web), [mark.clone(), Delete(web)]);
    assert_eq!(steps(Taint::Absent, &named(0)), [mark]);
}

#[test]
fn without_evidence_or_with_never_only_our_own_marks_are_removed() {
    for (fencing, policy) in [(None, Fenced), (Some("noon"), Never)] {
        for taint in [Taint::Absent, Taint::Foreign] {
            assert_eq!(plan(&busy(taint), fencing, policy), []);
        }
        for taint in [Taint::Closed, Taint::Ours, Taint::Removed] {
            assert_eq!(plan(&busy(taint), fencing, policy), [Unmark("beta".into())]);
        }
    }
}

#[test]
fn the_taint_of_somebody_else_does_not_become_ours() {
    assert_eq!(plan(&view(Taint::Foreign, &[]), Some("noon"), Fenced), []);
}

#[test]
fn a_voter_that_was_marked_unmarks_itself_first() {
    let mut view = busy(Taint::Absent);
    view.here.as_mut().unwrap().taint = Taint::Ours;
    assert_eq!(plan(&view, Some("noon"), Fenced)[0], Unmark("alpha".into()));
}

#[test]
fn a_pod_has_moved_once_a_new_pod_of_its_controller_is_ready() {
    let daemon = Pod {
        controller: Controller::OfNode,
        ..pod("log", "beta")
    };
    let first = view(
        Taint::Absent,
        &[
            pod("web-a", "alpha"),
            pod("web-b", "beta"),
            pod("db-0", "beta"),
            daemon,
        ],
    );
    let progress = Progress::begin(&first);
    assert_eq!(
        progress.summary(&first, false).reasons,
        [
            "shop/db-0: not replaced yet",
            "shop/web-b: not replaced yet"
        ]
    );

    let mut later = view(Taint::Ours, &[pod("web-a", "alpha"), pod("web-c", "alpha")]);
    assert_eq!(
        [true, false].map(|patient| progress.summary(&later, patient).waiting),
        [1, 0]
    );

    later.pods.push(Pod {
        ready: false,
        reason: Some("no volume".into()),
        ..pod("db-0", "")
    });
    assert_eq!(
        progress.summary(&later, false).describe("beta"),
        "beta is marked out of service; of its pods, 1 moved and 1 waiting (shop/db-0: no volume)"
    );
    let restarted = Progress::begin(&later);
    assert_eq!(
        restarted.summary(&later, true).reasons,
        ["shop/db-0: no volume"]
    );
}

#[test]
fn a_pod_that_kubernetes_has_replaced_already_is_not_waited_for() {
    let stateful = Pod {
        keeps_name: true,
        ..terminating("db-0", "beta", 30)
    };
    let late = view(
        Taint::Absent,
        &[
            terminating("web-a", "beta", 30),
            pod("web-b", "alpha"),
            stateful,
        ],
    );
    assert_eq!(
        Progress::begin(&late).summary(&late, true).reasons,
        ["shop/db-0: not replaced yet"]
    );
}

#[test]
fn a_node_is_set_unready_with_evidence_after_its_mark_and_before_its_pods_go() {
    for (taint, fencing, expected) in [
        (Taint::Ours, Some("noon"), true),
        (Taint::Ours, None, false),
        (Taint::Absent, Some("noon"), false),
    ] {
        let mut view = busy(taint);
        let mut steps = plan(&view, fencing, Fenced);
        if expected {
            let is_early = |step: &WorkloadStep| {
                matches!(step, WorkloadStep::Withdraw(_) | WorkloadStep::Release(_))
            };
            let of_pods = steps.iter().position(|step| !is_early(step)).unwrap();
            steps.insert(of_pods, WorkloadStep::SetNodeUnready("beta".into()));
        }
        view.peer.as_mut().unwrap().ready = true;
        assert_eq!(plan(&view, fencing, Fenced), steps);
    }
}

#[test]
fn a_peer_that_seems_to_have_left_while_its_fencing_is_recorded_was_still_lost_as_a_member() {
    let mut ledger = Ledger::new(None);
    let mut ask = |done: &[&str], peer, still_out| {
        ledger.asking();
        ledger.answered(&Fencings {
            join: None,
            done: done.iter().map(|&id| id.to_owned()).collect(),
            pending: false,
            still_out,
            watchdog: Some(Watchdog {
                run: "first".into(),
                peer,
                confirmed: Default::default(),
            }),
        })
    };
    assert_eq!(ask(&[], Presence::Member, false), None);
    assert_eq!(ask(&["noon"], Presence::Left, false), None);
    assert_eq!(ask(&["noon"], Presence::Other, true).unwrap(), "noon");
}

#[test]
fn a_contact_that_was_saved_only_in_part_has_ended_the_peers_membership() {
    let ledger = Ledger::new(None).with_member_in(Some("first".into()));
    assert_eq!(ledger.member_in(), None);
}

#[test]
fn a_peer_that_has_booted_again_loses_its_clients_and_nothing_else() {
    let pods = [
        pod("web", "beta"),
        pod("web", "alpha"),
        terminating("db", "beta", 30),
    ];
    let view = View {
        peer_has_rebooted: true,
        pods: pods.to_vec(),
        ..busy(Taint::Absent)
    };
    let [web, _, db] = pods.map(SetUnready);
    let [first, last] =
        [WorkloadStep::Withdraw, WorkloadStep::SetNodeUnready].map(|step| step("beta".into()));
    assert_eq!(plan(&view, None, Fenced), [first, web, db]);
    assert_eq!(plan(&view, None, Never), []);
    let plan_without_pods = |taint| {
        plan(
            &View {
                peer_has_rebooted: true,
                ..self::view(taint, &[])
            },
            None,
            Fenced,
        )
    };
    assert_eq!(plan_without_pods(Taint::Absent), [last]);
    assert_eq!(plan_without_pods(Taint::Ours), [Unmark("beta".into())]);
}
