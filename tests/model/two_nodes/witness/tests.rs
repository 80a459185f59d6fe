//! The explorations with a witness, and each safeguard taken out once.
//!
//! `TWO_NODE_HA_TEST_ALL` combines all faults in pairs. With `TWO_NODE_HA_MODEL_BOOTS` a node may boot at any moment of
//! a takeover.

use std::collections::HashMap;

use two_node_ha_planner::world::witness_config;

use super::super::agents::{Agents, Driver, Mutant};
use super::super::explore::{Explored, Search, fair};
use super::super::handler::Operation;
use super::super::model::*;
use super::super::step::{Broken, Did};
use super::super::{number, print, settled, trace};
use super::{Watched, Witness};

const POWER: [Did; 2] = [Did::PowerCut(0), Did::PowerCut(1)];

const FAULTS: [Did; 14] = [
    Did::PowerCut(0),
    Did::PowerCut(1),
    Did::LinkLost,
    Did::Partition,
    Did::Leaves(0),
    Did::Leaves(1),
    Did::CutOff(0),
    Did::CutOff(1),
    Did::WitnessFails,
    Did::WitnessRestarts,
    Did::Move(0),
    Did::Move(1),
    Did::Relieves(0),
    Did::Relieves(1),
];

/// One way through the model, to the world in which a search begins.
struct Story<'a> {
    driver: Driver<'a>,
    world: World,
}

impl<'a> Story<'a> {
    /// haone is the voter, and all is well.
    fn new(agents: &'a Agents) -> Self {
        let node = Watched {
            attached: true,
            saw_member: true,
            ..Watched::default()
        };
        let witness = Some(Witness {
            nodes: [node; 2],
            ..Witness::default()
        });
        Self {
            driver: Driver::new(agents),
            world: World {
                witness,
                ..settled(agents, true)
            },
        }
    }

    /// The last node needs no vote.
    fn with_last_node(mut self, devices: bool) -> Self {
        self.world = self
            .world
            .with(|w| (w.has_last_node, w.devices) = (true, devices));
        self
    }

    fn event(mut self, did: Did) -> Self {
        (self.world.faults, self.world.writes) = (1, 1);
        let all = self.driver.successors(&self.world, &[did]);
        let next = all.into_iter().find(|next| next.did == did);
        let next = next.unwrap_or_else(|| panic!("{did:?} cannot happen"));
        assert_eq!(next.broken, None);
        self.world = next.world;
        self
    }

    /// Lets everything happen that can, until just before `end`.
    fn until(mut self, end: Option<Did>) -> Self {
        let mut last = HashMap::new();
        for turn in 1..400 {
            match fair(&mut self.driver, &self.world, &mut last, turn) {
                Some(next) if Some(next.did) == end => return self,
                Some(next) => {
                    assert_eq!(next.broken, None);
                    self.world = next.world;
                }
                None => break,
            }
        }
        assert_eq!(end, None, "it does not happen");
        self
    }

    /// Lets everything happen while a node stays off.
    fn without(mut self, n: N) -> Self {
        self.world = self.world.with(|w| w.broken_down = Some(n));
        self = self.until(None);
        self.world = self.world.with(|w| w.broken_down = None);
        self
    }

    /// The node that is the voter and accepts writes.
    fn voter(&self) -> Option<N> {
        (0..2).find(|n| self.world.nodes[*n].stage == Stage::Up && self.world.serves(*n).is_some())
    }

    /// hatwo has lost its power, and haone has written on alone.
    fn spare_is_behind(self) -> Self {
        let story = self.event(Did::PowerCut(1)).without(1);
        story.event(Did::Writes(0))
    }

    /// Follows each takeover to its end, with this many faults anywhere.
    fn search(&self, count: u8, faults: &[Did], sample: u64) -> (World, Explored) {
        let start = World {
            faults: count,
            writes: 1,
            ..self.world
        };
        let search = Search {
            agents: self.driver.agents,
            start,
            faults,
            most: number("TWO_NODE_HA_MODEL_WORLDS").unwrap_or(30_000_000),
            depth: usize::MAX,
            sample,
            orderly: true,
            boots: number("TWO_NODE_HA_MODEL_BOOTS").is_some(),
        };
        (start, search.run())
    }

    fn holds(&self, what: &str, count: u8, faults: &[Did]) {
        let (start, explored) = self.search(count, faults, 64);
        print(what, &explored);
        if let Some((broken, way)) = &explored.found {
            let story = trace::render(self.driver.agents, &start, way);
            panic!("{what}: {broken:?}\n{story}");
        }
        assert!(explored.all);
    }
}

fn is_thorough() -> bool {
    std::env::var_os("TWO_NODE_HA_TEST_ALL").is_some()
}

fn agents(mutant: Mutant) -> Agents {
    Agents::new(witness_config(), mutant)
}

/// The violation that two faults lead to without a safeguard. With it, they lead to none.
fn needed(mutant: Mutant, begin: fn(Story<'_>) -> Story<'_>, faults: &[Did]) -> Broken {
    let (sound, faulty) = (agents(Mutant::None), agents(mutant));
    begin(Story::new(&sound)).holds(&format!("not {mutant:?}"), 2, faults);
    let (start, explored) = begin(Story::new(&faulty)).search(2, faults, 0);
    print(&format!("{mutant:?}"), &explored);
    let (broken, way) = explored.found.expect("nothing is found");
    println!("{}", trace::render(&faulty, &start, &way));
    broken
}

#[test]
fn no_fault_loses_a_write_makes_two_voters_or_runs_a_pod_twice() {
    let agents = agents(Mutant::None);
    let count = number("TWO_NODE_HA_MODEL_FAULTS").unwrap_or(if is_thorough() { 2 } else { 1 });
    for devices in [false, true] {
        let mut story = Story::new(&agents);
        story.world = story.world.with(|w| w.devices = devices);
        let what = format!("with a witness, devices: {devices}");
        story.holds(&what, u8::try_from(count).unwrap(), &FAULTS);
    }
}

#[test]
fn the_same_holds_if_the_last_node_needs_no_vote() {
    let agents = agents(Mutant::None);
    let count = if is_thorough() { 2 } else { 1 };
    for devices in [false, true] {
        let story = || Story::new(&agents).with_last_node(devices);
        story().holds("with a last node", count, &FAULTS);
        story()
            .spare_is_behind()
            .holds("from a last node", count, &FAULTS);
    }
}

#[test]
fn an_agent_that_is_killed_beside_a_power_cut_does_no_harm() {
    let agents = agents(Mutant::None);
    let faults = [POWER, [Did::AgentKilled(0), Did::AgentKilled(1)]].concat();
    let story = Story::new(&agents).with_last_node(false);
    story.holds("with a killed agent", 2, &faults);
}

/// hatwo stands still, and haone has written on before the wait for its watchdog has begun.
fn outvote_stalled_spare(story: Story<'_>) -> Story<'_> {
    let mut story = story
        .with_last_node(false)
        .event(Did::Stalls(1))
        .event(Did::LosesPeer(0));
    for operation in [Operation::AskCorosync, Operation::Place, Operation::Claim] {
        story = story
            .event(Did::HandlerObserves(0))
            .event(Did::Handler(0, operation));
    }
    story.event(Did::Writes(0))
}

#[test]
fn a_spare_that_stalls_loses_no_write_whatever_fails_before_it_wakes() {
    let agents = agents(Mutant::None);
    let story = Story::new(&agents)
        .with_last_node(false)
        .event(Did::Stalls(1));
    story.holds(
        "with a stalled spare",
        if is_thorough() { 2 } else { 1 },
        &FAULTS,
    );
}

#[test]
fn if_a_new_connection_to_the_witness_left_no_mark_a_stalled_spare_would_lose_writes() {
    let broken = needed(
        Mutant::ReconnectsUnmarked,
        |story| outvote_stalled_spare(story).event(Did::PowerCut(0)),
        &[],
    );
    assert!(is_loss(broken), "{broken:?}");
}

#[test]
fn if_the_voter_needed_no_witness_during_the_fencing_a_stalled_spare_could_outlive_that() {
    let broken = needed(
        Mutant::StandsBeforeFencing,
        outvote_stalled_spare,
        &[Did::CutOff(0)],
    );
    assert_eq!(broken, Broken::MovesRunningPods(0));
}

#[test]
fn if_the_quorum_in_the_cib_were_enough_a_voter_that_is_cut_off_would_write_on() {
    let broken = needed(
        Mutant::TrustsCibQuorum,
        |story| {
            story
                .with_last_node(false)
                .event(Did::CutOff(0))
                .event(Did::Partition)
        },
        &[],
    );
    assert!(is_loss(broken), "{broken:?}");
}

/// hatwo is stale and off, and haone, the last node, has lost all its cables.
fn cut_last_node_off(story: Story<'_>, devices: bool) -> Story<'_> {
    let story = story.with_last_node(devices).spare_is_behind();
    story.event(Did::CutOff(0)).event(Did::Partition)
}

#[test]
fn the_last_node_lives_through_the_loss_of_the_witness_and_boots_without_it() {
    let agents = agents(Mutant::None);
    let story = Story::new(&agents).with_last_node(false).spare_is_behind();
    let story = story.event(Did::WitnessRestarts).event(Did::WitnessFails);
    assert!(!story.world.watched(0).doomed && story.voter() == Some(0));
    let boot = [
        Did::PowerCut(0),
        Did::Boots(0),
        Did::AgentStarts(0),
        Did::TakesSecondVote(0),
    ];
    let story = boot.into_iter().fold(story, Story::event);
    assert!(story.world.watched(0).cut_off);
    assert_eq!(story.without(1).voter(), Some(0));
}

#[test]
fn a_stale_peer_that_has_the_witnesss_vote_gets_neither_the_data_nor_the_pods() {
    let agents = agents(Mutant::StaleAsks);
    let story = cut_last_node_off(Story::new(&agents), false);
    let story = story.event(Did::Boots(1)).event(Did::GetsVote(1));
    story.holds("a stale peer with the vote", 1, &FAULTS);
}

#[test]
fn if_a_stale_peer_got_a_quorum_it_would_fence_the_last_node() {
    for mutant in [Mutant::StaleAsks, Mutant::StandsWithoutProof] {
        let broken = needed(mutant, |story| cut_last_node_off(story, true), &[]);
        assert_eq!(broken, Broken::FencesLastNode(1));
    }
}

#[test]
fn no_pod_runs_twice_after_a_second_fencing_either() {
    if is_thorough() {
        println!("{} worlds", crate::pod_failover::holds(Some(2)));
    } else {
        two_node_ha_sample::skip::report("`make test-all` runs it");
    }
}

#[test]
fn whichever_node_loses_its_power_the_other_one_goes_on() {
    let agents = agents(Mutant::None);
    for n in [0, 1] {
        let story = Story::new(&agents).event(Did::PowerCut(n)).without(n);
        assert_eq!(story.voter(), Some(other(n)));
        assert!(story.world.would_move_pods(other(n)));
    }
}

#[test]
fn after_both_lost_their_power_a_node_goes_on_alone_only_if_its_metadata_proves_its_data() {
    let agents = agents(Mutant::None);
    for (spare_first, gone, voter) in [
        (true, 1, Some(0)),
        (true, 0, None),
        (false, 0, None),
        (false, 1, None),
    ] {
        let story = Story::new(&agents);
        let story = match spare_first {
            true => story.spare_is_behind(),
            false => story.event(Did::PowerCut(1)),
        };
        let story = story.event(Did::PowerCut(0)).without(gone);
        assert_eq!(story.voter(), voter, "{spare_first} {gone}");
        let n = other(gone);
        assert_eq!(story.world.nodes[n].is_primary(), voter.is_some());
        assert!(story.world.nodes[n].quorate && !story.world.would_move_pods(n));
        assert!(story.until(None).voter().is_some());
    }
}

#[test]
fn a_witness_that_is_away_resets_no_node_but_a_last_one_without_a_second_vote() {
    let agents = agents(Mutant::None);
    let story = Story::new(&agents).event(Did::WitnessFails);
    assert_eq!([0, 1].map(|n| story.world.watched(n).doomed), [false; 2]);
    let story = Story::new(&agents).spare_is_behind();
    let story = story.event(Did::WitnessFails).event(Did::Resets(0));
    assert_eq!(story.without(1).voter(), Some(0));
}

#[test]
fn if_a_node_outlived_the_loss_of_its_quorum_it_would_run_on_after_its_fencing() {
    let faults = [Did::Partition, Did::WitnessRestarts];
    let broken = needed(Mutant::OutlivesQuorum, |story| story, &faults);
    assert!(matches!(broken, Broken::MovesRunningPods(_)), "{broken:?}");
}

#[test]
fn if_every_wait_counted_for_the_pods_those_of_a_node_that_has_left_would_run_twice() {
    let faults = [Did::Leaves(1), Did::PowerCut(0)];
    let broken = needed(Mutant::EveryWaitCounts, |story| story, &faults);
    assert_eq!(broken, Broken::MovesRunningPods(0));
}

#[test]
fn if_an_old_constraint_proved_a_copy_a_node_that_boots_alone_would_lose_writes() {
    fn begin(story: Story<'_>) -> Story<'_> {
        story.event(Did::LinkLost).until(Some(Did::CibWritten))
    }
    let broken = needed(Mutant::TrustsOldConstraint, begin, &POWER);
    assert!(is_loss(broken), "{broken:?}");
}

#[test]
fn if_a_peer_in_the_cluster_proved_a_copy_the_cib_of_a_stale_node_would_lose_writes() {
    fn begin(story: Story<'_>) -> Story<'_> {
        let events = [
            Did::PowerCut(0),
            Did::Boots(1),
            Did::GetsVote(1),
            Did::WaitBegins(1),
            Did::WaitEnds(1),
            Did::Wanted(1),
            Did::Boots(0),
        ];
        events
            .into_iter()
            .fold(story.spare_is_behind(), Story::event)
    }
    let broken = needed(Mutant::TrustsOnlinePeer, begin, &[Did::LinkLost]);
    assert!(is_loss(broken), "{broken:?}");
}

#[test]
fn if_the_target_of_a_resync_were_not_marked_the_source_could_boot_alone_with_old_data() {
    fn begin(story: Story<'_>) -> Story<'_> {
        story.event(Did::Leaves(1)).until(Some(Did::Linked))
    }
    let broken = needed(Mutant::ResyncUnmarked, begin, &POWER);
    assert!(is_loss(broken), "{broken:?}");
}

#[test]
fn if_the_target_of_a_resync_did_not_ask_the_source_that_could_boot_alone_with_old_data() {
    fn begin(story: Story<'_>) -> Story<'_> {
        let story = story.spare_is_behind().event(Did::PowerCut(0));
        let story = story.event(Did::Boots(0)).event(Did::Boots(1));
        story.event(Did::Joined).event(Did::Linked)
    }
    let broken = needed(Mutant::TargetConfirms, begin, &POWER);
    assert!(is_loss(broken), "{broken:?}");
}

/// Whether a node was promoted without the other one's writes.
fn is_loss(broken: Broken) -> bool {
    matches!(broken, Broken::StartedBehind(_) | Broken::SplitBrain)
}

#[test]
fn a_stalled_spare_that_has_the_vote_beside_a_rebooted_last_node_does_no_harm() {
    let agents = agents(Mutant::None);
    let events = [
        Did::CutOff(0),
        Did::Resets(0),
        Did::Wakes(1),
        Did::LosesPeer(1),
        Did::Boots(0),
    ];
    let story = events
        .into_iter()
        .fold(outvote_stalled_spare(Story::new(&agents)), Story::event);
    story.holds("with a quorum on both nodes", 1, &[Did::Partition]);
}
