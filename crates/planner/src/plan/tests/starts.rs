//! A start of the voter that waits for something that Pacemaker does only after that start: it lets the peer join, or
//! fences it.

use two_node_ha_config::FencingMode;

use crate::observation::*;
use crate::world::*;
use crate::{Decision, State, Step, plan};

/// haone is starting the voter of its own epoch, and DRBD has lost hatwo.
fn starting() -> Observation {
    let mut o = booted();
    given_the_volume(&mut o, Known::Present(first_epoch("haone")));
    o.journal.highest_epoch = 1;
    o.starting = true;
    (o.drbd.connected, o.drbd.equal) = (false, false);
    o
}

/// Whether the agent reports to Pacemaker at once that this node cannot be the voter.
fn is_given_up(decision: &Decision) -> bool {
    decision.state == State::Blocked && decision.only_here
}

#[test]
fn a_start_without_a_usable_copy_is_always_abandoned_at_once() {
    for suspended in [
        None,
        Some(Suspended::Fencing),
        Some(Suspended::Other("x".into())),
    ] {
        for fence_peer in [FencePeer::Idle, FencePeer::Running, FencePeer::Requested] {
            for node in [PeerNode::Down, PeerNode::Lost, PeerNode::Unknown] {
                let mut o = starting();
                (o.drbd.suspended, o.fence_peer) = (suspended.clone(), fence_peer);
                o.peer_node = Asked::Answer(node);
                assert!(!is_given_up(&decide(&o)), "{o:#?}");
                o.drbd.up_to_date = false;
                let decision = decide(&o);
                assert!(is_given_up(&decision), "{decision:#?}");
                assert!(decision.reasons[0].contains("no usable copy"));
            }
        }
    }
}

#[test]
fn a_diskless_start_uses_the_peers_copy_and_a_running_voter_waits() {
    let mut o = starting();
    o.drbd.up_to_date = false;
    o.drbd.connected = true;
    o.peer_report = Asked::Answer(report(State::SecondaryRunning, 1));
    assert_eq!(decide(&o).state, State::Recovering);
    // A voter that runs does not keep the peer out of the cluster.
    let mut o = starting();
    (o.starting, o.drbd.up_to_date) = (false, false);
    o.drbd.suspended = Some(Suspended::Fencing);
    (o.services, o.token, o.confirmed) = (Services::Running, true, true);
    each(&mut o, |d| d.leads = LinkTarget::ToVolume);
    assert_eq!(decide(&o).state, State::PrimaryRunning);
    // After a disconnect by this node's own agent DRBD is connected first, since the peer's copy may be reachable.
    let mut o = starting();
    (o.drbd.up_to_date, o.drbd.alone, o.own_disconnect) = (false, true, true);
    assert_eq!(decide(&o).steps, [Step::AskFencePeer]);
}

#[test]
fn a_start_whose_lost_peer_was_not_fenced_has_fence_peer_do_it_and_is_not_given_up() {
    let mut o = starting();
    o.drbd.suspended = Some(Suspended::Fencing);
    o.peer_node = Asked::Answer(PeerNode::Lost);
    let decision = decide(&o);
    assert_eq!(decision.steps, [Step::AskFencePeer]);
    assert!(decision.warnings[0].contains("`two-node-ha alone`"));
    // A handler that runs or is about to start is waited for.
    for fence_peer in [FencePeer::Running, FencePeer::Requested] {
        o.fence_peer = fence_peer;
        let decision = decide(&o);
        assert!(decision.steps.is_empty() && !is_given_up(&decision));
    }
    // While a confirmed voter runs, Pacemaker fences the peer by itself.
    (o.fence_peer, o.starting) = (FencePeer::Idle, false);
    assert!(decide(&o).steps.is_empty());
}

#[test]
fn a_start_that_needs_a_fencing_of_pacemakers_is_given_up_so_that_it_begins() {
    let mut o = starting();
    // DRBD's own link is up, and no I/O is suspended.
    (o.drbd.connected, o.drbd.equal) = (true, true);
    o.epoch = Known::Present(first_epoch("hatwo"));
    o.peer_report = Asked::Silent("no route to host".into());
    o.peer_node = Asked::Answer(PeerNode::Lost);
    assert!(is_given_up(&decide(&o)));
    // Giving up does not help if there is no fencing, or if Pacemaker does not know that the peer is lost.
    let mut config = config();
    config.fencing.mode = FencingMode::Constraint;
    assert!(!is_given_up(&plan(&o, &config)));
    for node in [
        Asked::Answer(PeerNode::Unknown),
        Asked::Silent("no answer".into()),
    ] {
        o.peer_node = node;
        let decision = decide(&o);
        assert_eq!(decision.state, State::Blocked);
        assert!(!is_given_up(&decision));
    }
    (o.peer_node, o.starting) = (Asked::Answer(PeerNode::Lost), false);
    assert!(!is_given_up(&decide(&o)));
}
