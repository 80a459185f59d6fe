//! Faults of earlier versions, put back one at a time. The search finds each of them, and shows how it came about.
//! Other tests show what nothing but fencing prevents.

use two_node_ha_config::{Host, parse};
use two_node_ha_planner::world::TOML;

use super::agents::{Agents, Mutant};
use super::explore::{Explored, Search};
use super::model::*;
use super::step::{Broken, Did};
use super::{print, settled, trace};

/// The violation that the search finds with this fault, and the trace that leads to it.
fn found(mutant: Mutant, faults: &[Did], sample: u64) -> (Broken, String) {
    let agents = Agents::new(two_node_ha_planner::world::config(), mutant);
    let mut start = settled(&agents, true);
    start.faults = 2;
    start.writes = 1;
    search(&format!("{mutant:?}"), &agents, start, faults, sample)
}

fn explore(agents: &Agents, start: World, faults: &[Did], sample: u64) -> Explored {
    in_order(agents, start, faults, sample).run()
}

fn in_order<'a>(agents: &'a Agents, start: World, faults: &'a [Did], sample: u64) -> Search<'a> {
    Search {
        agents,
        start,
        faults,
        most: 1_500_000,
        depth: usize::MAX,
        sample,
        orderly: true,
        boots: agents.mutant == Mutant::WaitsForJoin,
    }
}

/// Asserts that the search was complete and found nothing.
fn holds(what: &str, agents: &Agents, start: World, explored: &Explored) {
    print(what, explored);
    if let Some((broken, way)) = &explored.found {
        panic!("{what}: {broken:?}\n{}", trace::render(agents, &start, way));
    }
    assert!(explored.all);
}

fn search(
    what: &str,
    agents: &Agents,
    start: World,
    faults: &[Did],
    sample: u64,
) -> (Broken, String) {
    let explored = explore(agents, start, faults, sample);
    print(what, &explored);
    let (broken, way) = explored
        .found
        .unwrap_or_else(|| panic!("{what}: nothing is found"));
    let story = trace::render(agents, &start, &way);
    println!("{what}: {broken:?}\n{story}");
    (broken, story)
}

#[test]
fn if_the_epochs_number_alone_decided_a_handover_would_lose_a_write() {
    let faults = [Did::Sigterm(0), Did::PowerCut(0)];
    // A search for voters would first find that the handover goes unnoticed.
    let (broken, story) = found(Mutant::EpochAlone, &faults, 0);
    assert!(matches!(broken, Broken::StartedBehind(_)), "{broken:?}");
    assert!(story.contains("IS ASKED TO STOP"), "{story}");
}

#[test]
fn if_the_release_waited_for_the_journal_a_full_disk_would_keep_the_database_running() {
    let faults = [Did::Full(0), Did::AgentKilled(0)];
    let (broken, story) = found(Mutant::JournalFirst, &faults, 0);
    assert_eq!(broken, Broken::UnmountedBeneath(0));
    assert!(story.contains("THE DISK IS FULL"), "{story}");
}

#[test]
fn if_a_silent_member_were_waited_for_without_end_there_would_be_no_voter_again() {
    let faults = [Did::AgentGone(0), Did::AgentGone(1), Did::PowerCut(0)];
    let (broken, story) = found(Mutant::NoEscalation, &faults, 1);
    assert_eq!(broken, Broken::NoVoter);
    assert!(story.contains("THE AGENT IS GONE"), "{story}");
}

#[test]
fn if_a_snapshot_were_trusted_for_good_a_damaged_one_would_keep_the_voter_from_coming_up() {
    let faults = [Did::SnapshotDamaged(0), Did::PowerCut(0)];
    let (broken, story) = found(Mutant::AlwaysTrusts, &faults, 1);
    assert_eq!(broken, Broken::NoVoter);
    assert!(story.contains("SNAPSHOT IS DAMAGED"), "{story}");
}

#[test]
fn if_a_fencing_counted_until_the_node_has_joined_the_pods_of_a_running_kubelet_would_move() {
    let faults = [Did::PowerCut(1)];
    for mutant in [Mutant::FencingLasts, Mutant::None] {
        let agents = Agents::new(two_node_ha_planner::world::config(), mutant);
        let start = World {
            faults: 1,
            ..settled(&agents, true)
        };
        let search = Search {
            orderly: false,
            ..in_order(&agents, start, &faults, 0)
        };
        let explored = search.run();
        match mutant {
            Mutant::None => holds("the spare is fenced and returns", &agents, start, &explored),
            _ => assert_eq!(explored.found.unwrap().0, Broken::MovesRunningPods(0)),
        }
    }
}

#[test]
fn if_a_fenced_node_that_is_back_were_waited_for_the_takeover_would_wait_for_itself() {
    let (broken, story) = found(Mutant::WaitsForJoin, &[Did::PowerCut(0)], 0);
    assert_eq!(broken, Broken::WaitsForItself(1));
    assert!(
        story.contains("haone is back, and waits to be let in"),
        "{story}"
    );
}

/// haone is about to remove a constraint that has stayed from the last loss of the link.
fn swept(mutant: Mutant) -> (Agents, World) {
    let agents = Agents::new(two_node_ha_planner::world::config(), mutant);
    let mut start = settled(&agents, true);
    for node in &mut start.nodes {
        node.constraint = Some(Constraint { allows: 0, mark: 1 });
    }
    start.nodes[0].pending_inputs = LINK;
    start.faults = 2;
    start.delays = 2;
    start.writes = 1;
    (agents, start)
}

const FLAP: [Did; 2] = [Did::LinkLost, Did::PowerCut(0)];

#[test]
fn if_a_constraint_were_deleted_by_its_name_one_that_is_relied_on_would_go() {
    let (agents, start) = swept(Mutant::DeletesByName);
    let (broken, story) = search("DeletesByName", &agents, start, &FLAP, 0);
    assert!(
        matches!(broken, Broken::StartedBehind(1) | Broken::SplitBrain),
        "{broken:?}"
    );
    assert!(
        story.contains("take the fencing constraint away"),
        "{story}"
    );
}

#[test]
fn a_constraint_that_is_deleted_by_its_mark_stays_where_it_is_relied_on() {
    let (agents, start) = swept(Mutant::None);
    let explored = explore(&agents, start, &FLAP, 16);
    holds("by its mark", &agents, start, &explored);
}

/// The voter's disk fails, and its peer loses power, in either order.
const NO_COPY: [Did; 2] = [Did::DiskFails(0), Did::PowerCut(1)];

#[test]
fn if_a_start_without_a_copy_of_the_volume_went_on_it_would_keep_the_only_good_one_out() {
    let (broken, story) = found(Mutant::WaitsWithoutCopy, &NO_COPY, 1);
    assert_eq!(broken, Broken::NoVoter);
    assert!(story.contains("DISK FAILS HERE"), "{story}");
}

#[test]
fn a_voter_that_loses_its_disk_and_then_its_peer_lets_the_peer_in_which_becomes_the_voter() {
    let agents = Agents::new(two_node_ha_planner::world::config(), Mutant::None);
    let mut start = settled(&agents, true);
    start.faults = 2;
    start.writes = 1;
    // The peer may boot at any moment.
    let search = Search {
        boots: true,
        ..in_order(&agents, start, &NO_COPY, 1)
    };
    let explored = search.run();
    holds("without a copy", &agents, start, &explored);
}

#[test]
fn a_voter_that_loses_its_disk_is_replaced_whatever_happens_to_an_agent() {
    let agents = Agents::new(two_node_ha_planner::world::config(), Mutant::None);
    let start = World {
        faults: 2,
        writes: 1,
        ..settled(&agents, true)
    };
    let mut faults = vec![Did::DiskFails(0)];
    for n in [0, 1] {
        faults.extend([Did::AgentKilled(n), Did::Paused(n), Did::Full(n)]);
    }
    let explored = explore(&agents, start, &faults, 16);
    holds("a disk and an agent", &agents, start, &explored);
}

/// The configuration without a fence device, with the operator's consent to the risk.
fn unfenced() -> String {
    let (common, _) = TOML.split_once("[[fencing.device]]").unwrap();
    format!("{common}[fencing]\nmode = \"constraint\"\npromote_without_fencing = true\n")
}

#[test]
fn without_fencing_a_partition_makes_two_voters_and_that_is_reported() {
    let config = parse(&unfenced(), "test.toml", Host::Node("haone")).unwrap();
    let agents = Agents::new(config, Mutant::None);
    let mut start = settled(&agents, false);
    start.faults = 1;
    start.writes = 1;
    let (broken, story) = search("without fencing", &agents, start, &[Did::Partition], 0);
    assert_eq!(broken, Broken::TwoVoters);
    assert!(story.contains("THE NETWORK IS CUT"), "{story}");
}

#[test]
fn without_fencing_a_node_that_loses_its_power_or_its_disk_leaves_a_voter() {
    let config = parse(&unfenced(), "test.toml", Host::Node("haone")).unwrap();
    let agents = Agents::new(config, Mutant::None);
    let mut start = settled(&agents, false);
    start.faults = 2;
    start.writes = 1;
    let power = [Did::PowerCut(0), Did::PowerCut(1)];
    for (what, faults, sample) in [("power", power, 16), ("a disk", NO_COPY, 1)] {
        let search = Search {
            boots: true,
            ..in_order(&agents, start, &faults, sample)
        };
        let explored = search.run();
        holds(
            &format!("without fencing, {what}"),
            &agents,
            start,
            &explored,
        );
    }
}
