//! Steps that are taken before Pacemaker starts the failover unit.

use two_node_ha_dqlite::Position;

use crate::observation::*;
use crate::record::Phase;
use crate::world::*;
use crate::{Database, Decision, State, Step, Target};

/// haone, the running spare of hatwo's epoch 2.
fn spare() -> Observation {
    let mut o = booted();
    (o.services, o.token) = (Services::Running, true);
    o
}

/// The same node with hatwo's volume mounted, and hatwo dead.
fn mounted() -> Observation {
    let mut o = spare();
    given_the_volume(&mut o, Known::Present(first_epoch("hatwo")));
    o.journal.highest_epoch = 1;
    o.request = Request::None;
    (o.failover_unit, o.just_mounted) = (false, true);
    o.peer_node = Asked::Answer(PeerNode::Down);
    o
}

fn waits(decision: &Decision) {
    assert_eq!(decision.state, State::PrimaryPrep, "{decision:?}");
    assert!(
        decision.steps.is_empty() && !decision.settled,
        "{decision:?}"
    );
}

#[test]
fn a_spares_datastore_runs_until_the_volume_is_mounted_unless_it_votes_for_itself() {
    let mut o = spare();
    o.drbd.role = Role::Primary;
    let decision = decide(&o);
    assert_eq!(decision.steps, [Step::AskPeer], "{decision:?}");
    assert_eq!(decision.state, State::PrimaryPrep);
    let votes = End {
        last: Position { term: 1, index: 90 },
        voters: Voters {
            here: true,
            elsewhere: false,
        },
    };
    each(&mut o, |d| d.spare_log = Log::Ends(votes.clone()));
    // The question and the stop do not wait for each other.
    let both = [Step::AskPeer, Step::StopServices];
    assert_eq!(decide(&o).steps, both);
    each(&mut o, |d| d.spare_log = Log::None);
    // A planned move: the peer is alive, and its agent answers.
    o.drbd.connected = true;
    o.peer_report = Asked::NotYet;
    let decision = decide(&o);
    assert_eq!(decision.steps, [Step::AskPeer], "{decision:?}");
    o.peer_report = Asked::Silent("no answer".into());
    waits(&decide(&o));
    o.drbd.connected = false;
    let decision = decide(&o);
    assert_eq!(decision.steps, [Step::AskPacemaker], "{decision:?}");
    for known in [
        Asked::Answer(PeerNode::Down),
        Asked::Answer(PeerNode::Online),
        Asked::Silent("no answer".into()),
    ] {
        o.peer_node = known;
        waits(&decide(&o));
    }
}

#[test]
fn a_dead_peers_databases_are_taken_over_early_but_not_started() {
    let mut o = mounted();
    let peer = report(State::SecondaryWait, 1);
    let decision = decide(&o);
    assert_eq!(
        decision.steps,
        [
            Step::StopServices,
            Step::BeginEpoch,
            Step::Flip(Database::K8sDqlite, Target::Volume),
            Step::Flip(Database::K8sd, Target::Volume),
            Step::Recover(Database::K8sd),
            Step::Recover(Database::K8sDqlite),
        ],
        "{decision:?}"
    );
    assert_eq!(decision.state, State::Recovering);
    for step in &decision.steps {
        take(&mut o, step, &peer);
    }
    waits(&decide(&o));
    let Known::Present(epoch) = &o.epoch else {
        panic!("{:?}", o.epoch);
    };
    assert!(epoch.is_complete() && epoch.owner == o.node);
    // When the failover unit starts, the takeover is done.
    o.request = Request::Hold;
    o.failover_unit = true;
    let decision = decide(&o);
    assert_eq!(decision.steps, [Step::StartServices, Step::ConfirmVoter]);
}

#[test]
fn a_node_that_pacemaker_may_have_given_up_says_where_to_read_on() {
    let mut o = mounted();
    let told = |o: &Observation| decide(o).reasons.join(" ").contains("two-node-ha-runbook");
    assert!(!told(&o), "it has just been given the volume");
    o.just_mounted = false;
    assert!(told(&o));
}

#[test]
fn a_half_done_takeover_continues_with_or_without_pacemakers_request() {
    let mut o = mounted();
    let mut epoch = first_epoch("hatwo").taken_over_by("haone");
    epoch.mark_recovered(Database::K8sd);
    assert_eq!(epoch.phase(Database::K8sDqlite), Phase::Pending);
    o.journal.highest_epoch = epoch.epoch;
    o.epoch = Known::Present(epoch);
    (o.services, o.token) = (Services::Stopped, false);
    each(&mut o, |d| d.leads = LinkTarget::ToVolume);
    assert_eq!(decide(&o).steps, [Step::Recover(Database::K8sDqlite)]);
}

#[test]
fn no_early_takeover_happens_unless_the_peer_is_known_dead() {
    for node in [PeerNode::Online, PeerNode::Lost, PeerNode::Unknown] {
        for answers in [true, false] {
            let mut o = mounted();
            o.peer_node = Asked::Answer(node);
            o.peer_report = if answers {
                let mut report = report(State::SecondaryWait, 1);
                report.datastore_running = false;
                Asked::Answer(report)
            } else {
                Asked::Silent("no route to host".into())
            };
            let decision = decide(&o);
            let harmless = |step: &Step| *step == Step::StopServices;
            assert!(decision.steps.iter().all(harmless), "{decision:?}");
            assert_eq!(decision.state, State::PrimaryPrep);
        }
    }
    let mut o = mounted();
    o.peer_node = Asked::NotYet;
    assert_eq!(decide(&o).steps, [Step::AskPacemaker, Step::AskPeer]);
}

#[test]
fn no_early_takeover_on_a_suspended_read_only_older_or_new_volume() {
    let changes: [fn(&mut Observation); 8] = [
        |o| o.just_mounted = false,
        |o| o.drbd.suspended = Some(Suspended::Fencing),
        |o| o.volume_silent = true,
        |o| (o.drbd.alone, o.drbd.seeking, o.own_disconnect) = (true, false, true),
        |o| o.mount = Mount::ReadOnly,
        |o| o.drbd.role = Role::Secondary,
        |o| o.journal.highest_epoch = 9,
        |o| o.epoch = Known::Absent,
    ];
    for change in changes {
        let mut o = mounted();
        change(&mut o);
        waits(&decide(&o));
    }
}
