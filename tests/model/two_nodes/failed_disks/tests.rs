//! The explorations, the sequences that lost writes up to version 0.4.0, and each safeguard and assumption taken out once.
//!
//! `TWO_NODE_HA_TEST_ALL` adds a fourth fault.

use std::time::Instant;

use two_node_ha_drbd::lead::Lead;

use super::super::model::N;
use super::assumptions::{ALL, Assumption};
use super::events::Event::{
    Boots, CableFails, DiskFails, DiskIsReplaced, DiskReturns, EndsStandby, GivesUpPeer, GoesAlone,
    GoesOnStandby, LosesPower, Writes,
};
use super::events::{CERTAIN, Event, FAULTS};
use super::promises::Broken;
use super::search::Search;
use super::world::{Fencing, Mutant, World};

fn prepare(fencing: Fencing, mutant: Mutant) -> Search<'static> {
    Search {
        start: World::new(fencing, mutant),
        mutant,
        faults: &FAULTS,
        most_faults: 3,
        assumptions: &ALL,
        checks_debts: true,
    }
}

/// The first violation.
fn explore(search: &Search<'_>) -> Option<Broken> {
    let began = Instant::now();
    let explored = search.run();
    println!(
        "{:?}, mutant {:?}, {} faults: {} distinct worlds, {:.1} s",
        search.start.fencing,
        search.mutant,
        search.most_faults,
        explored.worlds,
        began.elapsed().as_secs_f64()
    );
    let (broken, story) = explored.found?;
    println!("{broken:?}\n{story}");
    Some(broken)
}

fn is_loss(broken: Option<Broken>) -> bool {
    matches!(
        broken,
        Some(Broken::ServesOlderCopy(_) | Broken::Overwrites)
    )
}

/// Begins the search after these events. After each, all happens that can, but no node returns by itself.
fn play(mut search: Search<'static>, events: &[(Event, N)]) -> Search<'static> {
    let mut prompt = CERTAIN.to_vec();
    prompt.retain(|event| !matches!(event, Boots | EndsStandby));
    for (event, n) in events {
        let then = search.start.apply(*event, *n, search.mutant);
        let then = then.unwrap_or_else(|| panic!("{event:?} cannot happen"));
        search.start = search.settle(then, &prompt).0;
    }
    Search {
        most_faults: 0,
        ..search
    }
}

fn is_thorough() -> bool {
    std::env::var_os("TWO_NODE_HA_TEST_ALL").is_some()
}

fn check(fencing: Fencing) {
    let search = prepare(fencing, Mutant::None);
    assert_eq!(explore(&search), None);
    if is_thorough() {
        let further = Search {
            most_faults: 4,
            checks_debts: false,
            ..search
        };
        assert_eq!(explore(&further), None);
    }
}

#[test]
fn with_fence_devices_no_failed_disk_rolls_the_data_back_or_keeps_a_known_copy_down() {
    check(Fencing::Devices);
}

#[test]
fn the_same_holds_with_a_witness() {
    check(Fencing::Witness);
}

#[test]
fn the_same_holds_with_a_constraint_alone() {
    check(Fencing::Constraint);
}

#[test]
fn the_same_holds_without_fencing() {
    check(Fencing::None);
}

/// The spare is away, and the voter writes on until its disk fails.
fn lose_only_copy(fencing: Fencing, mutant: Mutant, absence: Event) -> Search<'static> {
    play(
        prepare(fencing, mutant),
        &[(absence, 1), (Writes, 0), (DiskFails, 0)],
    )
}

#[test]
fn only_the_lead_keeps_a_spare_that_returns_from_maintenance_from_serving_its_outdated_copy() {
    let find = |mutant| explore(&lose_only_copy(Fencing::Devices, mutant, GoesOnStandby));
    assert!(matches!(
        find(Mutant::KeepsNoLead),
        Some(Broken::ServesOlderCopy(_))
    ));
    assert_eq!(find(Mutant::None), None);
}

#[test]
fn only_the_lead_keeps_the_diskless_voter_from_serving_the_copy_of_a_spare_that_boots() {
    let find = |mutant| explore(&lose_only_copy(Fencing::Witness, mutant, LosesPower));
    assert_eq!(find(Mutant::KeepsNoLead), Some(Broken::ServesOlderCopy(0)));
    assert_eq!(find(Mutant::None), None);
}

#[test]
fn only_with_the_lead_a_voter_returns_after_a_power_cut_beside_a_spare_without_a_disk() {
    let events = [(DiskFails, 1), (Writes, 0)];
    for (mutant, broken) in [
        (Mutant::KeepsNoLead, Some(Broken::NoVoter)),
        (Mutant::NeverStartsWithoutDisk, Some(Broken::NoVoter)),
        (Mutant::None, None),
    ] {
        let mut search = play(prepare(Fencing::Witness, mutant), &events);
        for n in [0, 1] {
            search.start = search.start.apply(LosesPower, n, mutant).unwrap();
        }
        let (world, story) = search.settle(search.start, &CERTAIN);
        assert_eq!(world.find_debt(), broken, "{story}");
        if mutant == Mutant::None {
            assert_eq!((world.find_voter(), explore(&search)), (Some(0), None));
        }
    }
}

#[test]
fn a_lost_copy_is_waited_for_until_it_returns_or_a_person_gives_it_up() {
    let lost = lose_only_copy(Fencing::Devices, Mutant::None, LosesPower);
    let ways: [(&[(Event, N)], _); 5] = [
        (&[], None),
        (&[(DiskIsReplaced, 0)], None),
        (&[(DiskReturns, 0)], Some(0)),
        (&[(GivesUpPeer, 1)], Some(1)),
        (&[(LosesPower, 0), (GoesAlone, 1)], Some(1)),
    ];
    for (events, voter) in ways {
        let search = play(play(lost, &[(Boots, 1)]), events);
        assert_eq!(search.start.find_voter(), voter, "{events:?}");
        assert_eq!(explore(&search), None, "{events:?}");
    }
}

#[test]
fn without_any_one_safeguard_a_write_is_lost() {
    let needs: [(_, _, &[Event]); 7] = [
        (Mutant::NeverIsolates, Fencing::Devices, &FAULTS),
        (Mutant::IsolatesLate, Fencing::Devices, &FAULTS),
        (Mutant::StartsUnguarded, Fencing::Devices, &FAULTS),
        (Mutant::NeverBans, Fencing::None, &FAULTS),
        (Mutant::FencePeerRecordsNothing, Fencing::Devices, &FAULTS),
        (Mutant::FailureRecordsNothing, Fencing::Devices, &FAULTS),
        (
            Mutant::NeverAsksPeer,
            Fencing::Devices,
            &[DiskFails, CableFails],
        ),
    ];
    for (mutant, fencing, faults) in needs {
        let search = Search {
            faults,
            checks_debts: false,
            ..prepare(fencing, mutant)
        };
        assert!(is_loss(explore(&search)), "{mutant:?}");
    }
}

#[test]
fn only_the_guard_of_a_promotion_keeps_a_copy_that_is_behind_from_serving_once_its_peer_is_fenced()
{
    for (mutant, voter) in [(Mutant::PromotesUnguarded, Some(1)), (Mutant::None, None)] {
        let search = prepare(Fencing::Devices, mutant);
        let mut world = search.start.apply(LosesPower, 0, mutant).unwrap();
        world.nodes[1].record = Some(Lead::Behind);
        let (world, story) = search.settle(world, &[Event::Fences, Event::Promotes]);
        let primary = world.nodes.iter().position(|node| node.is_primary());
        assert_eq!(primary, voter, "{story}");
    }
}

#[test]
fn a_record_that_is_late_on_either_node_does_not_have_the_older_copy_served() {
    use Event::{Attaches, Demotes, HandlesFailure, KeepsLead, Promotes, StopsDrbd};
    // hatwo's disk returns, and no agent records that. hatwo then writes alone.
    let events = |sees_failure: &[(Event, N)]| {
        let before = [
            (DiskFails, 1),
            (DiskReturns, 1),
            (GoesOnStandby, 0),
            (Demotes, 0),
            (HandlesFailure, 1),
        ];
        let after = [
            (Attaches, 1),
            (Promotes, 1),
            (StopsDrbd, 0),
            (Writes, 1),
            (LosesPower, 1),
            (DiskFails, 1),
        ];
        [&before, sees_failure, &after].concat()
    };
    for (mutant, events) in [
        (Mutant::TrustsBehind, events(&[])),
        (Mutant::ReportsRecord, events(&[(KeepsLead, 0)])),
    ] {
        let find = |mutant| {
            let mut search = prepare(Fencing::Devices, mutant);
            for (event, n) in &events {
                search.start = search.start.apply(*event, *n, mutant).unwrap();
            }
            explore(&Search {
                most_faults: 0,
                checks_debts: false,
                ..search
            })
        };
        assert!(is_loss(find(mutant)), "{mutant:?}");
        assert_eq!(find(Mutant::None), None);
    }
}

fn expect_loss_without(dropped: Assumption) {
    let fencing = match dropped {
        Assumption::UnfencedIsUndisturbed => Fencing::Constraint,
        _ => Fencing::Devices,
    };
    let mut assumptions = ALL.to_vec();
    assumptions.retain(|it| *it != dropped);
    let search = Search {
        assumptions: &assumptions,
        checks_debts: false,
        ..prepare(fencing, Mutant::None)
    };
    println!("without {dropped:?}:");
    assert!(is_loss(explore(&search)), "{dropped:?}");
}

#[test]
fn without_any_one_assumption_a_write_is_lost() {
    for dropped in ALL {
        expect_loss_without(dropped);
    }
}
