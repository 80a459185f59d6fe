use super::*;

/// The votes of this node and of its peer, with a witness that votes.
fn count(own: u32, peer: Option<u32>) -> Votes {
    let member = |id, votes| Member {
        id,
        is_local: id == 1,
        votes,
        has_witness: true,
        has_device: true,
    };
    Votes {
        quorate: true,
        expected: EXPECTED,
        members: [member(1, own)]
            .into_iter()
            .chain(peer.map(|votes| member(2, votes)))
            .collect(),
        ..Votes::default()
    }
}

fn next(votes: Votes, change: impl FnOnce(&mut View)) -> Next<Step> {
    let mut view = View {
        votes,
        device: Device::Runs,
        is_witness_waived: false,
        has_only_copy: false,
        has_consent: false,
        is_drbd_apart: false,
        is_fencing: false,
        has_waited: false,
        peer_agent: PeerAgent::Helps,
        is_pause_deferred: false,
        is_reset_overdue: false,
        resume: Resume::Needless,
    };
    change(&mut view);
    decide(&Some(view))
}

fn step(votes: Votes, change: impl FnOnce(&mut View)) -> Option<Step> {
    match next(votes, change) {
        Next::Take(step, _) => Some(step),
        Next::Rest(_) | Next::Wait(..) | Next::Blocked(..) => None,
    }
}

fn without_quorum() -> Votes {
    Votes {
        quorate: false,
        ..count(1, None)
    }
}

#[test]
fn only_a_node_that_is_alone_with_the_only_current_data_takes_a_second_vote() {
    let proven = |view: &mut View| view.has_only_copy = true;
    assert_eq!(step(count(1, None), proven), Some(Step::TakeSecondVote));
    assert_eq!(step(count(1, None), |view| view.has_waited = true), None);
    assert_eq!(step(count(1, Some(1)), proven), None);
    assert_eq!(step(count(2, None), proven), None);
    assert_eq!(
        step(count(1, None), |view| (
            view.has_only_copy,
            view.is_fencing
        ) = (true, true)),
        None
    );
    let beside_older =
        |view: &mut View| (view.has_only_copy, view.peer_agent) = (true, PeerAgent::NotAsked);
    assert_eq!(step(count(1, None), beside_older), None);
}

#[test]
fn after_a_start_it_asks_the_witness_first_and_yields_to_a_peer_that_has_its_vote() {
    let started = |device, has_waited, is_outvoted| {
        step(
            Votes {
                is_outvoted,
                ..without_quorum()
            },
            |view| {
                (view.has_only_copy, view.device, view.has_waited) = (true, device, has_waited);
            },
        )
    };
    assert_eq!(
        started(Device::Stopped, false, false),
        Some(Step::StartDevice)
    );
    assert_eq!(started(Device::Runs, false, false), None);
    assert_eq!(
        started(Device::Runs, true, false),
        Some(Step::TakeSecondVote)
    );
    assert_eq!(started(Device::Runs, true, true), None);
}

#[test]
fn a_node_that_may_be_stale_leaves_the_witness_alone_unless_that_would_cost_its_quorum() {
    assert_eq!(step(without_quorum(), |_| {}), Some(Step::StopDevice));
    assert_eq!(step(without_quorum(), |view| view.has_consent = true), None);
    assert_eq!(
        step(without_quorum(), |view| view.device = Device::Stopped),
        None
    );
    assert_eq!(step(count(1, None), |_| {}), None);
    assert!(!may_ask_witness(&without_quorum(), false, false));
    assert!(
        may_ask_witness(&without_quorum(), true, false)
            && may_ask_witness(&without_quorum(), false, true)
    );
    assert!(may_ask_witness(&count(1, Some(1)), false, false));
    assert!(
        !may_ask_witness(&count(1, Some(2)), true, true)
            && !may_ask_witness(&count(2, None), true, true)
    );
}

#[test]
fn together_both_get_one_vote_and_the_witness_but_not_while_one_leaves() {
    let stopped = |view: &mut View| view.device = Device::Stopped;
    assert_eq!(step(count(2, Some(1)), stopped), Some(Step::EvenVotes));
    assert_eq!(step(count(1, Some(2)), stopped), Some(Step::EvenVotes));
    let mut second = count(2, Some(1));
    second.members[0].id = 3;
    assert_eq!(step(second.clone(), |view| view.has_waited = true), None);
    second.expected = 4;
    assert_eq!(step(second.clone(), stopped), None);
    assert_eq!(
        step(second, |view| view.has_waited = true),
        Some(Step::OutweighPeer(3))
    );
    assert_eq!(step(count(2, Some(0)), stopped), None);
    assert_eq!(
        step(count(1, Some(1)), |view| view.is_witness_waived = true),
        Some(Step::CountWitness)
    );
    assert_eq!(step(count(1, Some(1)), stopped), Some(Step::StartDevice));
    assert_eq!(
        step(count(1, Some(1)), |view| view.peer_agent =
            PeerAgent::NotAsked),
        Some(Step::AskPeer)
    );
}

#[test]
fn a_reload_is_safe_only_if_one_vote_would_do() {
    let mut unvoted = count(2, None);
    unvoted.members[0].has_witness = false;
    assert!(count(2, None).survives_reload() && count(1, Some(1)).survives_reload());
    assert!(!unvoted.survives_reload() && !count(2, Some(1)).survives_reload());
}

#[test]
fn a_peer_that_has_missed_the_maintenance_is_paused_once_the_votes_are_even() {
    let deferred = |view: &mut View| view.is_pause_deferred = true;
    assert_eq!(step(count(2, None), deferred), None);
    assert_eq!(step(count(2, Some(1)), deferred), Some(Step::EvenVotes));
    assert_eq!(step(count(1, Some(1)), deferred), Some(Step::PausePeer));
}

#[test]
fn the_keeper_does_not_rest_while_only_drbd_has_lost_the_peer() {
    let together = |is_apart| next(count(1, Some(1)), |view| view.is_drbd_apart = is_apart);
    assert!(matches!(together(false), Next::Rest(_)));
    assert!(matches!(together(true), Next::Wait(..)));
}

#[test]
fn a_peer_that_has_missed_the_end_of_the_maintenance_is_resumed_until_it_has_joined() {
    let due = |view: &mut View| view.resume = Resume::Due;
    let tried = |view: &mut View| view.resume = Resume::Tried;
    assert_eq!(step(count(2, None), due), Some(Step::ResumePeer));
    assert!(matches!(next(count(2, None), tried), Next::Wait(..)));
    let after_boot = |view: &mut View| (view.resume, view.device) = (Resume::Due, Device::Stopped);
    assert_eq!(step(without_quorum(), after_boot), Some(Step::ResumePeer));
    assert_eq!(step(count(1, Some(1)), due), Some(Step::ForgetResume));
    assert_eq!(step(count(1, Some(1)), tried), Some(Step::ForgetResume));
}

#[test]
fn the_votes_do_not_wait_for_a_resume() {
    let due = |view: &mut View| view.resume = Resume::Due;
    assert_eq!(step(without_quorum(), due), Some(Step::StopDevice));
    assert_eq!(step(count(1, None), due), None);
    assert_eq!(step(count(2, Some(1)), due), Some(Step::EvenVotes));
}

#[test]
fn only_a_node_that_is_alone_without_a_quorum_is_reset_in_pacemakers_place() {
    let overdue = |view: &mut View| view.is_reset_overdue = true;
    assert_eq!(step(without_quorum(), overdue), Some(Step::Reset));
    assert_ne!(
        step(without_quorum(), |view| view.has_waited = true),
        Some(Step::Reset)
    );
    assert_eq!(step(count(1, None), overdue), None);
    assert_eq!(step(count(1, Some(1)), overdue), None);
}
