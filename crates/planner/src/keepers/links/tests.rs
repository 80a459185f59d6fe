use super::*;
use crate::condition::expect_raised;
use crate::keepers::quorum::Member;

const FIRST: IpAddr = IpAddr::V4(core::net::Ipv4Addr::new(10, 0, 0, 2));

/// After samples with so many answers, two seconds apart.
fn judge(answers: &[u8]) -> Quality {
    let (mut samples, mut now) = (Samples::default(), Duration::ZERO);
    for answers in answers {
        now += INTERVAL;
        samples.add(*answers, now);
    }
    samples.judge(now)
}

#[test]
fn only_lasting_loss_on_a_link_that_has_been_whole_makes_it_lossy() {
    assert_eq!(judge(&[16, 8, 16, 8, 0, 8]), Quality::Lossy(50));
    for (what, answers) in [
        ("a gap", [16, 16, 9, 0, 0, 7]),
        ("a peer that is off", [16, 0, 0, 0, 0, 0]),
        ("a firewall's limit", [5; 6]),
        ("a little loss", [16, 14, 14, 15, 14, 14]),
    ] {
        assert_eq!(judge(&answers), Quality::Unknown, "{what}");
    }
}

#[test]
fn a_link_has_recovered_only_after_twenty_seconds_without_loss() {
    assert_eq!(judge(&[15; 11]), Quality::Sound);
    let relapse = [&[16; 11][..], &[8], &[16; 10]].concat();
    assert_eq!(judge(&relapse), Quality::Unknown);
}

/// A voter with a witness, whose first link is lossy and has stalled its writes.
fn stalled(links: u8) -> View {
    let link = |at| Link {
        address: IpAddr::from([10, at, 0, 2]),
        quality: [Quality::Lossy(50), Quality::Sound][usize::from(at)],
        carries_drbd: at == 0,
        is_connected: Some(true),
        is_shut: false,
    };
    View {
        links: (0..links).map(link).collect(),
        has_stalled: true,
        may_write_alone: Some(true),
        keeps_quorum: Some(Ok(())),
        ..View::default()
    }
}

fn step_after(mut view: View, change: fn(&mut View)) -> Option<Step> {
    change(&mut view);
    match decide(&view) {
        Next::Take(step, _) => Some(step),
        _ => None,
    }
}

#[test]
fn the_only_link_is_shut_only_by_a_stalled_voter_that_can_go_on_alone() {
    assert_eq!(
        step_after(stalled(1), |_| {}),
        Some(Step::ShutWithDrbd(FIRST))
    );
    let obstacles: [fn(&mut View); 6] = [
        |view| view.has_stalled = false,
        |view| view.may_write_alone = Some(false),
        |view| view.may_write_alone = None,
        |view| view.keeps_quorum = None,
        |view| view.keeps_quorum = Some(Err("no witness")),
        |view| view.links[0].quality = Quality::Unknown,
    ];
    for (at, obstacle) in obstacles.into_iter().enumerate() {
        assert_eq!(step_after(stalled(1), obstacle), None, "{at}");
    }
}

#[test]
fn a_voter_says_what_keeps_it_on_a_lossy_link() {
    let view = View {
        keeps_quorum: Some(Err("the witness is away")),
        ..stalled(1)
    };
    assert!(
        matches!(decide(&view), Next::Wait(why, _) if why.ends_with("but the witness is away"))
    );
}

#[test]
fn with_a_second_cable_any_node_shuts_a_lossy_link_while_the_other_works() {
    let spare = View {
        links: stalled(2).links,
        has_detour: true,
        ..View::default()
    };
    assert_eq!(step_after(spare.clone(), |_| {}), Some(Step::Shut(FIRST)));
    let obstacles: [fn(&mut View); 3] = [
        |view| view.links[1].is_connected = Some(false),
        |view| view.links[1].is_connected = None,
        |view| view.links[1].quality = Quality::Lossy(20),
    ];
    for (at, obstacle) in obstacles.into_iter().enumerate() {
        assert_eq!(step_after(spare.clone(), obstacle), None, "{at}");
    }
}

#[test]
fn a_link_of_drbds_own_is_shut_without_a_witness() {
    let step = step_after(stalled(2), |view| view.keeps_quorum = None);
    assert_eq!(step, Some(Step::ShutWithDrbd(FIRST)));
}

#[test]
fn a_link_stays_shut_until_it_has_recovered_or_is_needed_or_an_hour_has_passed() {
    let shut = |links| {
        let mut view = stalled(links);
        (view.links[0].is_shut, view.is_drbd_cut) = (true, links == 1);
        view
    };
    let opens = |links, change| step_after(shut(links), change) == Some(Step::OpenAll);
    assert!(!opens(1, |view| view.links[0].quality = Quality::Unknown));
    assert!(!opens(1, |view| view.may_write_alone = None));
    assert!(!opens(2, |view| view.links[1].is_connected = None));
    assert!(opens(1, |view| view.links[0].quality = Quality::Sound));
    assert!(opens(1, |view| view.shut_for = LONGEST_SHUT));
    assert!(opens(1, |view| view.may_write_alone = Some(false)));
    assert!(opens(2, |view| view.links[1].is_connected = Some(false)));
    let said = format!(
        "{:?}",
        expect_raised("link-lossy", &shut(1).find_conditions())
    );
    assert!(said.contains("10.0.0.2 loses packets: 50 %") && said.contains("goes on alone"));
}

#[test]
fn a_member_is_left_only_with_even_votes_and_a_witness_to_rely_on() {
    let keeps = |quorate, tally: &[u32], has_witness, is_reliable| {
        let member = |(at, votes): (usize, &u32)| Member {
            is_local: at == 0,
            votes: *votes,
            has_witness,
            ..Member::default()
        };
        let votes = Votes {
            quorate,
            members: tally.iter().enumerate().map(member).collect(),
            ..Votes::default()
        };
        check_quorum_alone(&votes, || bool::then_some(is_reliable, ()).ok_or("lossy")).is_ok()
    };
    assert!(keeps(true, &[1, 1], true, true) && keeps(true, &[2], false, false));
    assert!(!keeps(true, &[1, 1], false, true) && !keeps(true, &[1, 1], true, false));
    assert!(!keeps(true, &[2, 2], true, true) && !keeps(false, &[1], false, true));
}
