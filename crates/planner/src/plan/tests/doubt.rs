//! Copies of the volume that may differ although DRBD says that they are the same.

use crate::condition::expect_raised;
use crate::observation::*;
use crate::record::{Doubt, Epoch, Trust};
use crate::world::*;
use crate::{Database, State};

fn doubt(copy: Option<&str>, found_kib: Option<u64>) -> Trust {
    Trust {
        doubt: Some(Doubt {
            mark: 7,
            copy: copy.map(ToOwned::to_owned),
            found_kib,
            by_verification: found_kib.is_some(),
        }),
        ..Trust::default()
    }
}

fn hatwos() -> Epoch {
    let mut epoch = first_epoch("haone").taken_over_by("hatwo");
    Database::DQLITE
        .into_iter()
        .for_each(|d| epoch.mark_recovered(d));
    epoch
}

/// haone was the spare, and Pacemaker gives it the volume of hatwo's epoch.
fn about_to_take_over() -> Observation {
    let mut o = booted();
    given_the_volume(&mut o, Known::Present(hatwos()));
    o.drbd.connected = false;
    o.drbd.equal = false;
    o.peer_node = Asked::Answer(PeerNode::Down);
    o.peer_report = Asked::Silent("no answer".into());
    o
}

fn voter() -> Observation {
    let mut o = about_to_take_over();
    let (_, decision) = live(&mut o, &report(State::SecondaryRunning, 2));
    assert_eq!(decision.state, State::PrimaryRunning, "{decision:?}");
    o
}

fn spare() -> Observation {
    let mut o = booted();
    let (_, decision) = live(&mut o, &report(State::PrimaryRunning, 2));
    assert_eq!(decision.state, State::SecondaryRunning, "{decision:?}");
    o
}

#[test]
fn a_copy_that_may_lack_writes_is_not_taken_over_whether_that_was_skipped_or_found() {
    let safe = decide(&about_to_take_over());
    assert_ne!(safe.state, State::Blocked, "{safe:?}");
    for (copy, found) in [
        (Some("haone"), None),
        (Some("haone"), Some(12)),
        (None, Some(12)),
    ] {
        let mut o = about_to_take_over();
        o.trust = doubt(copy, found);
        let decision = decide(&o);
        assert_eq!(
            decision.state,
            State::Blocked,
            "{copy:?} {found:?}: {decision:?}"
        );
        assert!(decision.only_here, "the other node's copy may be good");
        let remedy = decision.remedy.unwrap_or_default();
        assert!(remedy.contains("two-node-ha verify --trust"), "{remedy}");
    }
    // The doubt is about the peer's copy, so this node's is good.
    let mut o = about_to_take_over();
    o.trust = doubt(Some("hatwo"), None);
    assert_eq!(decide(&o).state, safe.state);
}

#[test]
fn nothing_of_it_is_begun_at_the_mount_either() {
    let mut o = about_to_take_over();
    o.request = Request::None;
    o.just_mounted = true;
    assert!(!decide(&o).steps.is_empty());
    o.trust = doubt(Some("haone"), None);
    assert_eq!(decide(&o).steps, []);
}

#[test]
fn a_voter_that_runs_is_not_stopped_for_a_doubt_and_both_nodes_are_warned() {
    for copy in ["haone", "hatwo"] {
        for mut o in [voter(), spare()] {
            let before = decide(&o);
            o.trust = doubt(Some(copy), None);
            let after = decide(&o);
            assert_eq!((&after.state, &after.steps), (&before.state, &before.steps));
            let new: Vec<_> = after
                .warnings
                .iter()
                .filter(|w| !before.warnings.contains(w))
                .collect();
            assert_eq!(new.len(), 1, "{after:?}");
            assert!(new[0].contains("`two-node-ha verify`"), "{new:?}");
            assert!(new[0].contains("does not take over"), "{new:?}");
        }
    }
}

#[test]
fn found_differences_are_repaired_from_the_good_copy() {
    for (copy, on) in [("haone", "on hatwo"), ("hatwo", "on haone")] {
        let mut o = voter();
        o.trust = doubt(Some(copy), Some(12));
        let warnings = expect_raised("copies-may-differ", &decide(&o).conditions).to_string();
        assert!(
            warnings.contains(&format!("`two-node-ha verify --mend` {on}")),
            "{warnings}"
        );
        assert!(warnings.contains("12 KiB"), "{warnings}");
    }
}

#[test]
fn a_takeover_that_was_begun_goes_on() {
    let mut o = about_to_take_over();
    let before = hatwos();
    o.journal.highest_epoch = 3;
    o.epoch = Known::Present(before.taken_over_by("haone"));
    let before = decide(&o);
    assert!(!before.steps.is_empty());
    o.trust = doubt(Some("haone"), None);
    assert_eq!(decide(&o).steps, before.steps);
}
