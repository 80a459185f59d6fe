//! Every row of the table, for both generations of DRBD and both spellings of Pacemaker, from a real CIB; and all
//! combinations of some thousand worlds.
#![allow(clippy::unwrap_used)]

mod refusals;
mod table;
pub(super) mod world;

use std::time::Duration;

use two_node_ha_command::scripted::Scripted;
use two_node_ha_config::FencingMode::{Constraint, None as NoFencing, Stonith};

use self::table::{ALPHA, BETA};
use self::world::{Peer, World, cut};
use super::disks;
use two_node_ha_fence::answer::Level;

#[test]
fn the_minors_are_those_that_drbd_names_and_the_configured_one_where_it_names_none() {
    for (named, configured, minors) in [
        (vec![], Some(3), vec![3]),
        (vec![4, 5], Some(3), vec![4, 5]),
        (vec![], None, vec![]),
    ] {
        assert_eq!(super::minors(named, configured), minors);
    }
}

#[test]
fn a_suspended_primary_is_critical_and_alerted() {
    let played = World {
        peer: Peer::Lost,
        ..cut()
    }
    .play(8, 0);
    assert_eq!(
        (played.answer.level, played.answer.alert),
        (Level::Critical, true)
    );
    assert!(
        played.answer.reason.contains("`two-node-ha alone`"),
        "{}",
        played.answer.reason
    );
    let played = World {
        peer: Peer::Lost,
        mode: Constraint,
        ..cut()
    }
    .play(8, 0);
    assert_eq!(
        (played.answer.level, played.answer.alert),
        (Level::Warning, false)
    );
}

#[test]
fn no_state_of_the_world_is_answered_by_a_claim_without_the_constraint() {
    let mut count = 0;
    let disks = ["UpToDate", "Consistent"];
    for mode in [Stonith, Constraint, NoFencing] {
        for peer in [
            Peer::Online,
            Peer::Down,
            Peer::Leaving,
            Peer::Lost,
            Peer::Mute,
            Peer::Joining,
            Peer::Back,
            Peer::BackAndLost,
            Peer::Rebooted,
            Peer::Restarted,
            Peer::Unseen,
        ] {
            for local in disks {
                for constraint in [None, ALPHA, BETA] {
                    for bits in 0..1 << 7 {
                        let bit = |n: u32| bits >> n & 1 == 1;
                        if bit(6) && constraint.is_none() {
                            // Without a constraint there is none that another process could renew.
                            continue;
                        }
                        let world = World {
                            mode,
                            peer,
                            local,
                            constraint,
                            dc: bit(0),
                            quorum: bit(1),
                            fencing: bit(2),
                            alive: bit(3),
                            fenced: bit(4),
                            refused: bit(5).then_some("refused"),
                            overtaken: usize::from(bit(6)),
                            ..cut()
                        };
                        let played = world.play(8, 1);
                        let code = played.answer.code.number();
                        let at = format!("{world:?}: {code} {}", played.answer.reason);
                        assert!([1, 4, 5, 7].contains(&code), "{at}");
                        if code != 1 {
                            assert_eq!(
                                played.left.as_deref(),
                                Some(&["alpha".to_owned()][..]),
                                "{at}"
                            );
                            assert!(world.quorum, "{at}");
                            // No process that has read this mark has seen the link up before this call.
                            assert!(played.own, "{at}");
                        }
                        if code == 7 {
                            assert!(mode == Stonith && world.fenced && world.fencing, "{at}");
                            let was_down = matches!(
                                peer,
                                Peer::Down | Peer::Leaving | Peer::Back | Peer::BackAndLost
                            );
                            assert!(was_down, "{at}");
                        }
                        if code == 5 {
                            assert!(mode == Constraint && local == "UpToDate", "{at}");
                        }
                        if mode == Stonith && code == 1 && constraint.is_none() {
                            assert_eq!(played.left, None, "{at}");
                        }
                        count += 1;
                    }
                }
            }
        }
    }
    assert_eq!(count, 3 * 11 * 2 * (64 + 2 * 128));
}

#[test]
fn a_peer_whose_role_is_not_known_may_be_primary() {
    for (role, may_be) in [("Secondary", false), ("Unknown", true), ("Primary", true)] {
        let line = format!("0: cs:WFConnection ro:Primary/{role} ds:UpToDate/DUnknown C s-----");
        let runner = Scripted::new()
            .file("/sys/module/drbd/version", "8.4.11\n")
            .file("/proc/drbd", format!("version: 8.4.11\n {line}\n"));
        let disks = disks::read(&runner, "r0", &[0], Duration::from_secs(1)).unwrap();
        assert!(disks.primary, "{role}");
        assert_eq!(disks.peer_primary, may_be, "{role}");
    }
}

#[test]
fn a_cluster_in_maintenance_mode_is_said_to_promote_nobody() {
    for maintenance in [true, false] {
        let world = World {
            maintenance,
            ..cut()
        };
        let why = world.play(9, 0).answer.reason;
        assert_eq!(why.contains("in maintenance mode"), maintenance, "{why}");
    }
}
