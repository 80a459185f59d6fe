use super::Lead::{Ahead, Behind, Chosen, Even};
use super::OwnCopy::{Attached, Empty, Failed, Idle, Partial};
use super::*;

/// A node with DRBD up and a current record, whose isolation and ban are there if `is_guarded`.
fn view(copy: OwnCopy, lead: Lead, is_guarded: bool) -> View {
    View {
        own: Holding {
            copy,
            lead: Some(lead),
        },
        recorded: Some(lead),
        has_record_failed: false,
        is_drbd_up: true,
        is_promotable_alone: false,
        is_isolated: Some(is_guarded),
        is_unfenced: false,
        cluster: Some(Cluster {
            has_ban: is_guarded && lead.is_ahead(),
            ..Cluster::default()
        }),
        may_have_ban: is_guarded && lead.is_ahead(),
        peer: None,
        may_attach: false,
    }
}

fn change(mut view: View, change: impl FnOnce(&mut View, &mut Cluster)) -> View {
    let mut cluster = view.cluster.unwrap();
    change(&mut view, &mut cluster);
    view.cluster = view.cluster.and(Some(cluster));
    view
}

fn answer(view: View, lead: Option<Lead>) -> View {
    let peer = Some(Holding {
        copy: Attached,
        lead,
    });
    View { peer, ..view }
}

fn find_step(view: View) -> Option<Step> {
    match decide(&view) {
        Next::Take(step, _) => Some(step),
        Next::Rest(_) | Next::Wait(..) | Next::Blocked(..) => None,
    }
}

#[test]
fn a_node_without_its_copy_is_isolated_unless_the_peer_has_every_write() {
    for copy in [Partial, Empty, Failed] {
        for lead in [Even, Ahead, Chosen] {
            assert_eq!(find_step(view(copy, lead, false)), Some(Step::Isolate));
        }
        assert_eq!(find_step(view(copy, Behind, false)), None);
        assert_eq!(
            find_step(answer(view(copy, Behind, true), Some(Ahead))),
            Some(Step::EndIsolation)
        );
    }
}

#[test]
fn the_isolation_of_a_lost_copy_that_is_behind_lasts_until_a_peer_with_a_copy_confirms_that() {
    for copy in [Empty, Failed] {
        let isolated = view(copy, Behind, true);
        let lacking = View {
            peer: Some(view(Failed, Ahead, true).own),
            ..isolated
        };
        for (view, is_contradicted) in [
            (isolated, false),
            (lacking, false),
            (answer(isolated, Some(Behind)), true),
        ] {
            assert_eq!(
                (find_step(view), view.is_contradicted()),
                (None, is_contradicted)
            );
        }
    }
    assert_eq!(
        find_step(view(Partial, Behind, true)),
        Some(Step::EndIsolation)
    );
}

#[test]
fn a_copy_that_is_ahead_stays_isolated_until_drbd_has_it() {
    assert_eq!(find_step(view(Idle, Ahead, false)), Some(Step::Isolate));
    assert_eq!(find_step(view(Idle, Ahead, true)), None);
    assert_eq!(find_step(view(Idle, Even, false)), None);
    assert_eq!(
        find_step(view(Attached, Ahead, true)),
        Some(Step::EndIsolation)
    );
}

#[test]
fn a_new_agent_sets_or_removes_the_rules_once() {
    for (copy, step) in [(Failed, Step::Isolate), (Attached, Step::EndIsolation)] {
        let new = change(view(copy, Even, false), |view, _| view.is_isolated = None);
        assert_eq!(find_step(new), Some(step));
    }
}

#[test]
fn a_node_that_has_never_had_a_record_is_neither_isolated_nor_waits_for_its_peer() {
    let new = change(view(Empty, Even, false), |view, _| {
        (view.own.lead, view.recorded) = (None, None)
    });
    assert!(matches!(decide(&new), Next::Rest(_)));
    assert_eq!(find_step(answer(new, Some(Even))), None);
    assert_eq!(
        find_step(answer(new, Some(Ahead))),
        Some(Step::Record(Behind))
    );
}

#[test]
fn the_isolation_comes_first_then_the_record_then_the_ban() {
    let mut view = change(view(Failed, Ahead, false), |view, _| {
        view.recorded = Some(Even)
    });
    assert_eq!(find_step(view), Some(Step::Isolate));
    view.is_isolated = Some(true);
    assert_eq!(find_step(view), Some(Step::Record(Ahead)));
    view.recorded = Some(Ahead);
    assert_eq!(find_step(view), Some(Step::Ban));
}

#[test]
fn a_record_that_cannot_be_written_delays_no_other_step_and_is_tried_again() {
    let fail = |view| {
        change(view, |view, _| {
            (view.recorded, view.has_record_failed) = (Some(Even), true)
        })
    };
    let unbanned = change(view(Failed, Ahead, true), |_, cluster| {
        cluster.has_ban = false
    });
    assert_eq!(find_step(fail(unbanned)), Some(Step::Ban));
    assert_eq!(
        decide(&fail(view(Attached, Ahead, false))),
        Next::Wait("the record of the lead cannot be written".into(), AGAIN)
    );
}

#[test]
fn a_node_that_was_even_when_it_lost_its_copy_goes_by_the_peers_answer() {
    for (theirs, own) in [
        (Some(Ahead), Behind),
        (Some(Chosen), Behind),
        (Some(Even), Behind),
        (Some(Behind), Ahead),
        (None, Ahead),
    ] {
        let asked = answer(view(Failed, Even, true), theirs);
        assert_eq!(find_step(asked), Some(Step::Record(own)), "{theirs:?}");
        assert_eq!(find_step(answer(view(Attached, Even, false), theirs)), None);
        assert_eq!(find_step(answer(view(Failed, Behind, false), theirs)), None);
    }
}

#[test]
fn a_peer_whose_disk_has_failed_too_is_an_answer_only_if_it_has_recorded_a_lead() {
    for (theirs, step) in [(Even, None), (Ahead, Some(Step::Record(Behind)))] {
        let peer = Some(view(Failed, theirs, true).own);
        let asked = View {
            peer,
            ..view(Failed, Even, true)
        };
        assert_eq!(
            (find_step(asked), asked.is_undecided()),
            (step, step.is_none())
        );
    }
}

#[test]
fn a_promoted_peer_is_no_answer_because_it_may_have_written_to_this_disk_alone() {
    let promote = |view| {
        change(view, |_, cluster| {
            (cluster.is_peer_promoted, cluster.has_ban) = (true, false)
        })
    };
    assert_eq!(find_step(promote(view(Failed, Even, true))), None);
    for theirs in [Behind, Ahead] {
        let replaced = answer(view(Empty, Ahead, true), Some(theirs));
        assert_eq!(find_step(promote(replaced)), None);
    }
}

#[test]
fn lost_writes_are_forgotten_only_on_a_new_disk_beside_a_copy_that_a_person_has_chosen() {
    for (copy, step) in [
        (Empty, Step::Record(Behind)),
        (Failed, Step::Unban),
        (Partial, Step::Unban),
    ] {
        let asked = answer(view(copy, Ahead, true), Some(Chosen));
        assert_eq!(find_step(asked), Some(step));
    }
}

#[test]
fn the_ban_lasts_until_the_peer_has_the_writes_or_has_gone_on() {
    let ban = |view| change(view, |_, cluster| cluster.has_ban = true);
    assert_eq!(find_step(ban(view(Attached, Ahead, false))), None);
    assert_eq!(
        find_step(ban(view(Attached, Even, false))),
        Some(Step::Unban)
    );
    let promoted = change(view(Failed, Ahead, true), |_, cluster| {
        cluster.is_peer_promoted = true
    });
    assert_eq!(find_step(promoted), Some(Step::Unban));
}

#[test]
fn a_working_copy_that_is_ahead_bans_the_peer_only_without_fencing() {
    let unfence = |view| change(view, |view, _| view.is_unfenced = true);
    assert_eq!(find_step(view(Attached, Ahead, false)), None);
    assert_eq!(find_step(unfence(view(Attached, Even, false))), None);
    let ahead = unfence(view(Attached, Ahead, false));
    assert_eq!(find_step(ahead), Some(Step::Ban));
    assert_eq!(
        decide(&change(ahead, |_, cluster| cluster.has_ban = true)),
        Next::Wait("the peer's copy may lack writes".into(), AGAIN)
    );
}

#[test]
fn only_a_copy_that_is_behind_and_could_be_promoted_is_outdated() {
    for (lead, is_promotable, step) in [
        (Behind, true, Some(Step::Outdate)),
        (Behind, false, None),
        (Even, true, None),
    ] {
        let alone = change(view(Attached, lead, false), |view, _| {
            view.is_promotable_alone = is_promotable
        });
        assert_eq!(find_step(alone), step);
    }
}

#[test]
fn drbd_is_started_without_a_failed_disk_that_is_behind_once_pacemaker_has_given_up() {
    let stop = |view| {
        change(view, |view, cluster| {
            (view.is_drbd_up, cluster.has_given_up) = (false, true)
        })
    };
    let down = stop(view(Failed, Behind, true));
    assert_eq!(
        find_step(stop(view(Failed, Behind, false))),
        Some(Step::Isolate)
    );
    assert_eq!(find_step(down), Some(Step::StartWithoutDisk));
    for other in [
        stop(view(Failed, Even, true)),
        stop(view(Idle, Behind, false)),
        change(down, |view, _| view.is_drbd_up = true),
        change(down, |_, cluster| cluster.has_given_up = false),
    ] {
        assert_eq!(find_step(other), None, "{other:?}");
    }
}

#[test]
fn a_disk_that_can_be_read_again_is_attached() {
    let back = change(view(Failed, Behind, false), |view, _| {
        view.may_attach = true
    });
    assert_eq!(find_step(back), Some(Step::Attach));
}

#[test]
fn without_a_step_the_keeper_says_what_it_waits_for() {
    assert!(matches!(
        decide(&view(Failed, Ahead, true)),
        Next::Blocked(_, AGAIN)
    ));
    let well = view(Attached, Even, false);
    let silent = change(well, |view, _| view.cluster = None);
    for (view, words, pause) in [
        (view(Failed, Even, true), "waits for the peer", AGAIN),
        (view(Failed, Behind, false), "the disk has failed", AGAIN),
        (
            change(view(Idle, Even, false), |view, _| view.is_drbd_up = false),
            "DRBD is down",
            LATER,
        ),
        (
            View {
                may_have_ban: true,
                ..silent
            },
            "Pacemaker does not answer",
            LATER,
        ),
    ] {
        let next = decide(&view);
        assert!(
            matches!(&next, Next::Wait(why, it) if why.contains(words) && *it == pause),
            "{next:?}"
        );
    }
    assert!(matches!(
        [well, silent].map(|view| decide(&view)),
        [Next::Rest(_), Next::Rest(_)]
    ));
}

#[test]
fn pacemaker_is_asked_only_if_a_decision_depends_on_it() {
    let well = view(Attached, Even, false);
    let ahead = view(Attached, Ahead, false);
    for (view, is_needed) in [
        (ahead, false),
        (
            View {
                is_unfenced: true,
                ..well
            },
            false,
        ),
        (
            View {
                is_unfenced: true,
                ..ahead
            },
            true,
        ),
        (
            View {
                is_drbd_up: false,
                ..well
            },
            true,
        ),
        (
            View {
                may_have_ban: true,
                ..well
            },
            true,
        ),
        (view(Failed, Even, true), true),
    ] {
        assert_eq!(view.needs_cluster(), is_needed, "{view:?}");
    }
}
