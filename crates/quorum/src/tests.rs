use two_node_ha_command::scripted::Scripted;

use super::votequorum::Pair;
use super::*;

/// A node of the lab, as Corosync 3.1.9 and its quorum device 3.0.3 describe it.
fn ask(quorate: &str, members: &str, state: &str) -> Votes {
    let text = format!(
        "Nodes:            2\nNode ID:          1\nQuorate:          {quorate}\n\nExpected votes:   3\n\n\
             Membership information\n----------------------\n    Nodeid      Votes    Qdevice Name\n{members}\n         \
             0          1            Qdevice\n"
    );
    let runner = Scripted::new()
        .answer(
            "corosync-quorumtool",
            if quorate == "Yes" { 0 } else { 2 },
            text,
        )
        .answer(
            "corosync-qdevice-tool",
            0,
            format!("Model:\t\t\tNet\nState:\t\t\t{state}\n"),
        );
    read_votes(&runner, COMMAND).unwrap()
}

#[test]
fn the_witness_votes_only_for_a_node_whose_device_is_alive_and_votes() {
    for (flags, wanted) in [
        ("A,V,NMW", true),
        ("A,NV,NMW", false),
        ("NA,V,NMW", false),
        ("NR", false),
    ] {
        let members = format!("  1   1   A,V,NMW 10.77.0.1 (local)\n  2   1   {flags} 10.77.0.2");
        let votes = ask("Yes", &members, "Connected");
        let found: Vec<_> = votes
            .members
            .iter()
            .map(|one| (one.id, one.has_witness))
            .collect();
        assert_eq!(found, [(1, true), (2, wanted)], "{flags}");
        assert!(votes.quorate && !votes.is_outvoted);
        assert_eq!(votes.are_settling(), ["NA,V,NMW", "NR"].contains(&flags));
    }
    let stopped = Scripted::new().answer("corosync-quorumtool", 1, "");
    assert!(read_votes(&stopped, COMMAND).is_err());
}

#[test]
fn a_node_without_a_vote_is_outvoted_only_while_it_reaches_the_witness() {
    let alone = |state| ask("No", "  1   1   A,NV,NMW 10.77.0.1 (local)", state);
    assert!(alone("Connected").is_outvoted);
    assert!(!alone("Connect failed").is_outvoted);
}

const LAST: usize = 0;
const OTHER: usize = 1;

/// The steps of the keeper on `leader`, with the agent killed before its `nth` program. Returns whether it was.
fn give_back(pair: &Pair, leader: usize, nth: usize) -> bool {
    let (config, node) = (two_node_ha_planner::world::config(), pair.on(leader));
    let settle = || {
        if !read_votes(&node, COMMAND)?.are_even() {
            even_votes(&node, &pair.on(1 - leader), &config)?;
        }
        [LAST, OTHER]
            .into_iter()
            .try_for_each(|n| count_witness(&pair.on(n)))
    };
    pair.fail_at(Some(nth));
    let was_cut = settle().is_err();
    pair.fail_at(None);
    settle().unwrap();
    was_cut
}

#[test]
fn a_last_node_keeps_its_quorum_device_and_outlives_the_witness() {
    for pair in [Pair::after_loss(), Pair::started_alone()] {
        take_second_vote(&pair.on(LAST)).unwrap();
        assert!(pair.has_device(LAST));
        pair.lose_witness();
        assert!(read_votes(&pair.on(LAST), COMMAND).unwrap().is_last_node());
    }
    assert!(matches!(
        take_second_vote(&Pair::well().on(LAST)),
        Err(Error::Changed)
    ));
}

#[test]
fn a_node_that_leaves_gives_its_peer_a_quorum_with_or_without_the_witness() {
    for has_witness in [true, false] {
        let pair = Pair::well();
        if !has_witness {
            pair.lose_witness();
        }
        hand_over(&pair.on(OTHER)).unwrap();
        pair.leave();
        assert_eq!(pair.has_device(LAST), has_witness);
        pair.lose_witness();
        assert!(read_votes(&pair.on(LAST), COMMAND).unwrap().is_last_node());
    }
}

#[test]
fn the_votes_are_given_back_without_a_moment_without_quorum_wherever_the_agent_dies() {
    let second_vote: fn(&Pair) = |pair| {
        pair.leave();
        take_second_vote(&pair.on(LAST)).unwrap();
    };
    let three_votes: fn(&Pair) = |pair| {
        pair.lose_witness();
        hand_over(&pair.on(OTHER)).unwrap();
        pair.leave();
    };
    for (stand, leader) in [
        (second_vote, LAST),
        (second_vote, OTHER),
        (three_votes, LAST),
        (three_votes, OTHER),
    ] {
        let cuts = (1..).take_while(|nth| {
            let pair = Pair::well();
            stand(&pair);
            pair.join();
            let was_cut = give_back(&pair, leader, *nth);
            for n in [LAST, OTHER] {
                let votes = read_votes(&pair.on(n), COMMAND).unwrap();
                assert!(
                    votes.are_even() && votes.quorate && votes.expected == EXPECTED,
                    "{nth}: {votes:?}"
                );
            }
            was_cut
        });
        assert!(cuts.count() > 10);
    }
}

#[test]
#[should_panic = "loses its quorum"]
fn without_the_peers_part_one_vote_would_cost_that_its_quorum() {
    let pair = Pair::after_loss();
    let node = pair.on(LAST);
    take_second_vote(&node).unwrap();
    pair.join();
    let theirs = give_two_each(&node).unwrap().peer().unwrap();
    waive_witness(&node)
        .and_then(|()| set_votes(&node, theirs.id, 1))
        .unwrap();
}

#[test]
fn the_witness_is_waived_only_while_both_nodes_have_two_votes() {
    assert!(matches!(
        waive_witness(&Pair::well().on(OTHER)),
        Err(Error::Changed)
    ));
}

#[test]
fn an_order_waives_the_witness_again_after_a_message_of_the_peer_has_raised_its_vote() {
    let (pair, config) = (Pair::after_loss(), two_node_ha_planner::world::config());
    let (leader, other) = (pair.on(LAST), pair.on(OTHER));
    take_second_vote(&leader).unwrap();
    pair.join();
    even_votes(&leader, &other, &config).unwrap();
    count_witness(&leader).unwrap();
    set_own_votes(&leader, 3).unwrap();
    even_votes(&leader, &other, &config).unwrap();
    assert!(read_votes(&other, COMMAND).unwrap().are_even());
}
