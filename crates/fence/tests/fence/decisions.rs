//! Single decisions, in situations that a whole call hardly reaches.

use std::time::Duration;

use two_node_ha_config::FencingMode;
use two_node_ha_drbd::{Decision, DiskState};
use two_node_ha_pacemaker::{FencingConstraint, PeerMembership, parse_cib};

use two_node_ha_fence::answer::{Answer, Level};
use two_node_ha_fence::decide::{Next, decide};
use two_node_ha_fence::situation::{Cluster, Done, Situation};
use two_node_ha_fence::{ConstraintState, Data, Disks, KnownNodes, Subject, View};

/// The input of a decision: a cut link in a healthy cluster, unless a test changes it.
pub(super) struct Case {
    pub(super) subject: Subject,
    pub(super) disks: Disks,
    pub(super) cluster: Cluster,
    pub(super) done: Done,
    pub(super) elapsed: u64,
    pub(super) last: bool,
    pub(super) over: bool,
}

pub(super) fn constraint() -> FencingConstraint {
    FencingConstraint::new("r0", "drbd_master_slave", "alpha").marked()
}

pub(super) fn view() -> View {
    View {
        peer: PeerMembership::Online,
        returns: None,
        has_left: false,
        quorum: true,
        fencing_enabled: true,
        maintenance: false,
        knows: KnownNodes::Both,
        ours: Some(constraint()),
        role: "Promoted",
        constraint: ConstraintState::Absent,
    }
}

pub(super) fn case(view: View) -> Case {
    Case {
        subject: Subject {
            volume: two_node_ha_config::VolumeKind::Datastore,
            resource: "r0".into(),
            me: "alpha".into(),
            peer: "beta".into(),
            mode: FencingMode::Stonith,
            witness: false,
            consent: false,
            unconfirmed: false,
            peer_doubts: false,
        },
        disks: Disks {
            local: vec![DiskState::UpToDate],
            peer: vec![DiskState::DUnknown],
            primary: true,
            peer_primary: true,
        },
        cluster: Cluster::Seen(view),
        done: Done::default(),
        elapsed: 1,
        last: false,
        over: false,
    }
}

impl Case {
    pub(super) fn decide(self) -> Next {
        decide(&Situation {
            subject: &self.subject,
            disks: &Ok(self.disks),
            cluster: &self.cluster,
            done: &self.done,
            elapsed: Duration::from_secs(self.elapsed),
            last: self.last,
            over: self.over,
        })
    }

    pub(super) fn answer(self) -> Answer {
        match self.decide() {
            Next::Answer(answer) => answer,
            other => panic!("no answer: {other:?}"),
        }
    }

    /// The decision of the answer, and its reason.
    pub(super) fn answers(self) -> (Decision, String) {
        let answer = self.answer();
        (answer.decision, answer.reason)
    }
}

#[test]
fn a_pacemaker_that_does_not_run_is_given_the_time_of_a_restart_and_one_that_runs_more() {
    let silent = |running, elapsed| Case {
        cluster: Cluster::Silent {
            why: "no socket".into(),
            running,
        },
        elapsed,
        ..case(view())
    };
    assert!(matches!(silent(false, 4).decide(), Next::Wait(_)));
    assert_eq!(silent(false, 5).answers().0, Decision::NoCluster);
    assert!(matches!(silent(true, 60).decide(), Next::Wait(_)));
}

#[test]
fn an_unknown_clone_or_node_is_named_and_nothing_is_placed() {
    let no_clone = View {
        ours: None,
        ..view()
    };
    assert_eq!(case(no_clone).answers().0, Decision::NoClone);
    for (knows, name) in [(KnownNodes::NotMe, "alpha"), (KnownNodes::NotPeer, "beta")] {
        let (decision, reason) = case(View { knows, ..view() }).answers();
        assert_eq!(decision, Decision::NoNode);
        assert!(reason.contains(name), "{reason}");
    }
}

#[test]
fn beside_a_live_peer_a_copy_that_is_only_consistent_needs_a_persons_consent() {
    let secondary = |consent| {
        let mut case = case(view());
        case.subject.consent = consent;
        (case.disks.local, case.disks.primary) = (vec![DiskState::Consistent], false);
        case
    };
    assert_eq!(secondary(false).answers().0, Decision::Stale);
    assert_eq!(secondary(true).decide(), Next::Place);
}

#[test]
fn data_that_may_be_old_needs_a_constraint_that_stood_before_and_stands_now() {
    let down = |standing, found| {
        let mut case = case(View {
            peer: PeerMembership::CleanOffline,
            constraint: standing,
            ..view()
        });
        case.disks.local = vec![DiskState::Consistent];
        case.done.found = found;
        case
    };
    let mine = || ConstraintState::Mine(constraint());
    // A constraint that this call has placed does not show whose data is newer; nor does one that is gone.
    assert_eq!(down(mine(), false).answers().0, Decision::Stale);
    assert_eq!(
        down(ConstraintState::Absent, true).answers().0,
        Decision::Stale
    );
    assert_eq!(
        down(ConstraintState::Absent, false).answers().0,
        Decision::Stale
    );
    assert_eq!(down(mine(), true).decide(), Next::Renew);
}

#[test]
fn under_constraint_a_peer_that_is_on_its_way_is_waited_for_although_nobody_will_fence_it() {
    for (peer, waits) in [
        (PeerMembership::Pending, true),
        (PeerMembership::Unknown, true),
        (PeerMembership::UncleanOffline, false),
    ] {
        let standing = constraint();
        let mut case = case(View {
            peer,
            fencing_enabled: false,
            constraint: ConstraintState::Mine(standing.clone()),
            ..view()
        });
        case.subject.mode = FencingMode::Constraint;
        case.done.placed = true;
        case.done.marks.extend(standing.mark);
        assert_eq!(matches!(case.decide(), Next::Wait(_)), waits, "{peer:?}");
    }
}

#[test]
fn under_constraint_a_promotion_does_not_wait_for_a_join_that_ends_after_it() {
    for (primary, waits) in [(true, true), (false, false)] {
        let standing = constraint();
        let mut case = case(View {
            peer: PeerMembership::Pending,
            constraint: ConstraintState::Mine(standing.clone()),
            ..view()
        });
        case.subject.mode = FencingMode::Constraint;
        case.disks.primary = primary;
        case.done.placed = true;
        case.done.marks.extend(standing.mark);
        match case.decide() {
            Next::Wait(_) => assert!(waits, "primary {primary}"),
            Next::Answer(answer) => {
                assert_eq!((waits, answer.decision), (false, Decision::Assumed));
            }
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn at_the_end_nothing_is_renewed_or_assumed_where_no_constraint_stands() {
    let mut case = case(view());
    case.subject.mode = FencingMode::Constraint;
    case.last = true;
    assert_eq!(case.answers().0, Decision::Undecided);
}

#[test]
fn only_a_suspended_primary_is_critical_and_alerted() {
    let no_clone = View {
        ours: None,
        ..view()
    };
    let time_is_up = View {
        quorum: false,
        ..view()
    };
    for (mode, primary, critical) in [
        (FencingMode::Stonith, true, true),
        (FencingMode::Stonith, false, false),
        (FencingMode::Constraint, true, false),
        (FencingMode::Constraint, false, false),
    ] {
        for (seen, decision) in [
            (no_clone.clone(), Decision::NoClone),
            (time_is_up.clone(), Decision::Undecided),
        ] {
            let mut case = case(seen);
            case.subject.mode = mode;
            case.disks.primary = primary;
            case.last = decision == Decision::Undecided;
            let answer = case.answer();
            assert_eq!(answer.decision, decision);
            let said = (answer.level == Level::Critical, answer.alert);
            assert_eq!(
                said,
                (critical, critical),
                "{mode:?} {primary} {decision:?}"
            );
            assert!(critical || answer.level == Level::Error);
        }
    }
}

#[test]
fn a_peer_that_is_back_keeps_no_constraint_but_one_that_is_worth_more_than_this_nodes_data() {
    let back = |local: DiskState, placed| {
        let mut case = case(View {
            constraint: ConstraintState::Mine(constraint()),
            ..view()
        });
        case.disks.local = vec![local];
        case.disks.peer = vec![DiskState::UpToDate];
        case.done.placed = placed;
        case
    };
    assert_eq!(back(DiskState::UpToDate, false).decide(), Next::Remove);
    assert_eq!(back(DiskState::Consistent, true).decide(), Next::Remove);
    assert_eq!(
        back(DiskState::Consistent, false).answers().0,
        Decision::NotNeeded
    );
}

#[test]
fn a_resource_that_is_not_up_has_no_usable_data() {
    assert_eq!(Disks::default().data(), Data::Unusable);
    assert!(!Disks::default().peer_up_to_date());
}

#[test]
fn a_cluster_that_does_not_say_whether_it_has_quorum_has_none() {
    const CIB: &str = include_str!("../../../pacemaker/tests/fixtures/cib.2.1.5.xml");
    let subject = case(view()).subject;
    let seen = |text: &str| View::of(&parse_cib(text).unwrap(), &subject).quorum;
    assert!(seen(CIB));
    assert!(!seen(&CIB.replace("have-quorum=\"1\"", "")));
}

#[test]
fn an_unfenced_lost_peer_is_fenced_from_here_once_where_pacemaker_would() {
    let lost = || View {
        peer: PeerMembership::UncleanOffline,
        ..view()
    };
    let since = |seconds| Done {
        lost_since: Some(Duration::from_secs(seconds)),
        ..Done::default()
    };
    let at_20 = |view, done| Case {
        done,
        elapsed: 20,
        ..case(view)
    };
    assert_eq!(at_20(lost(), since(15)).decide(), Next::FencePeer);
    let stale = |mut case: Case| {
        case.disks.local = vec![DiskState::Consistent];
        case
    };
    let constraint = |mut case: Case| {
        case.subject.mode = FencingMode::Constraint;
        case
    };
    let unfenced = View {
        fencing_enabled: false,
        ..lost()
    };
    let maintained = View {
        maintenance: true,
        ..lost()
    };
    let joining = View {
        peer: PeerMembership::Pending,
        ..view()
    };
    let shot = Done {
        fencing_requested: true,
        ..since(1)
    };
    for (why, case) in [
        (
            "Pacemaker has had too little time",
            at_20(lost(), since(16)),
        ),
        (
            "it is not lost by the last look",
            at_20(lost(), Done::default()),
        ),
        ("it was tried", at_20(lost(), shot)),
        ("nobody is fenced here", at_20(unfenced, since(1))),
        ("somebody works on the cluster", at_20(maintained, since(1))),
        ("it comes back", at_20(joining, since(1))),
        (
            "this node's data may be old",
            stale(at_20(lost(), since(1))),
        ),
        ("the policy is another", constraint(at_20(lost(), since(1)))),
    ] {
        assert_ne!(case.decide(), Next::FencePeer, "{why}");
    }
    let mut late = at_20(lost(), since(1));
    late.last = true;
    assert_ne!(late.decide(), Next::FencePeer);
}
