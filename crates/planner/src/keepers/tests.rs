use super::*;
use crate::observation::{Drbd, PeerNode, Role, Suspended};
use crate::split_brain::side::{Disk, Link};
use crate::world;

/// The step, or the kind of the decision.
fn name<S: std::fmt::Debug>(next: Next<S>) -> String {
    match next {
        Next::Rest(_) => "rest".into(),
        Next::Wait(..) => "wait".into(),
        Next::Blocked(..) => "blocked".into(),
        Next::Take(step, _) => format!("{step:?}"),
    }
}

/// A change of a view, and the decision that follows.
type Case<'a, V> = (&'a dyn Fn(&mut V), &'a str);

fn expect<V: Clone + std::fmt::Debug, S: std::fmt::Debug>(
    view: &V,
    decide: fn(&V) -> Next<S>,
    cases: &[Case<'_, V>],
) {
    for (change, expected) in cases {
        let mut view = view.clone();
        change(&mut view);
        assert_eq!(name(decide(&view)), *expected, "{view:#?}");
    }
}

fn drbd(role: Role, link: &str) -> Drbd {
    Drbd {
        role,
        connected: link == "connected",
        equal: link == "connected",
        alone: link == "alone",
        seeking: link == "seeking" || link == "connected",
        suspended: None,
        ..world::booted().drbd
    }
}

#[test]
fn a_unit_is_down_if_it_has_failed_or_given_up_and_not_if_it_was_stopped() {
    let show = |words: &str| {
        let (state, code) = words.split_once(' ').unwrap_or((words, "0"));
        format!("ExecMainStatus={code}\nActiveState={state}\n")
    };
    for (states, down) in [
        (["active", "active"], 0..0),
        (["failed", "active"], 0..1),
        (["failed", "activating"], 0..2),
        (["active", "activating"], 1..2),
        (["inactive", "inactive"], 0..0),
        // Pacemaker has given up, and has taken Corosync with it.
        (["failed", "inactive 100"], 0..2),
        (["inactive", "inactive 100"], 1..2),
        (["active", "deactivating 100"], 0..0),
    ] {
        assert_eq!(
            corosync::find_down(&states.map(show).join("\n")),
            corosync::UNITS[down],
            "{states:?}"
        );
    }
}

#[test]
fn a_pacemaker_that_a_failed_corosync_has_kept_from_starting_at_the_boot_is_down_too() {
    for (state, file, started, count) in [
        ("failed", "enabled", 0, 2),
        ("failed", "enabled", 7, 1),
        ("failed", "disabled", 0, 1),
        ("active", "enabled", 0, 0),
    ] {
        let said = format!(
            "ActiveState={state}\n\nActiveState=inactive\nUnitFileState={file}\nInactiveExitTimestampMonotonic={started}\n"
        );
        assert_eq!(corosync::find_down(&said), corosync::UNITS[..count]);
    }
}

#[test]
fn units_that_stay_down_are_started_except_on_the_voter_and_daemons_are_killed_only_without_corosync()
 {
    use corosync::{GRACE, Start, UNITS, View, decide};
    let view = View {
        down: UNITS[1..].into(),
        down_for: GRACE,
        is_voter: false,
        peer: "hatwo".into(),
    };
    expect(
        &view,
        decide,
        &[
            (&|_| (), r#"Start(["pacemaker.service"])"#),
            (&|v| v.down.clear(), "rest"),
            (&|v| v.is_voter = true, "blocked"),
        ],
    );
    let early = decide(&View {
        down_for: GRACE / 4,
        ..view
    });
    assert!(matches!(early, Next::Wait(_, left) if left == GRACE * 3 / 4));
    assert_eq!(
        [0..2, 0..1, 1..2].map(|down| Start(UNITS[down].into()).kills_daemons()),
        [true, false, false]
    );
}

#[test]
fn a_copy_is_confirmed_only_by_a_member_that_sees_both_the_same_after_this_node_did() {
    use confirmation::{Answer, View, decide};
    let side = |link, disk| Some(Answer::Side(link, disk, String::new()));
    let view = View {
        is_marked: true,
        is_equal: true,
        is_joined: Ok(true),
        answer: side(Link::Connected, Disk::UpToDate),
    };
    expect(
        &view,
        decide,
        &[
            (&|_| (), "RemoveMarks"),
            (&|v| v.answer = Some(Answer::Confirmed), "RemoveMarks"),
            (&|v| v.is_marked = false, "rest"),
            (&|v| v.is_equal = false, "wait"),
            (&|v| v.is_joined = Ok(false), "wait"),
            (&|v| v.is_joined = Err("silent".into()), "wait"),
            (&|v| v.answer = None, "wait"),
            (&|v| v.answer = Some(Answer::Failed(String::new())), "wait"),
            (
                &|v| v.answer = side(Link::Resyncing, Disk::UpToDate),
                "wait",
            ),
            (&|v| v.answer = side(Link::Connected, Disk::None), "wait"),
        ],
    );
}

#[test]
fn a_postponed_resync_gets_a_copy_only_of_data_at_rest_and_drbd_never_stays_disconnected() {
    use Role::{Primary, Secondary};
    use resync::Stage::{Answered, Connected, Copied, Idle, Reconnected, Wanted};
    for (stage, role, link, in_time, late) in [
        (Idle, Secondary, "alone", "rest", "rest"),
        (Wanted, Secondary, "alone", "Copy", "Copy"),
        (Wanted, Secondary, "seeking", "Copy", "Copy"),
        (Wanted, Secondary, "leaving", "wait", "Copy"),
        (Wanted, Secondary, "connected", "wait", "AnswerNothing"),
        (Wanted, Primary, "alone", "AnswerNothing", "AnswerNothing"),
        (Wanted, Secondary, "silent", "wait", "wait"),
        (Copied, Secondary, "alone", "Answer", "Answer"),
        (Copied, Secondary, "connected", "wait", "Answer"),
        (Copied, Primary, "alone", "AnswerNothing", "AnswerNothing"),
        (Answered, Secondary, "alone", "Connect", "Connect"),
        (Answered, Primary, "alone", "Connect", "Connect"),
        (Answered, Secondary, "seeking", "wait", "Withdraw"),
        (Answered, Secondary, "silent", "wait", "AnswerNothing"),
        (Connected, Secondary, "seeking", "wait", "Withdraw"),
        (Connected, Secondary, "alone", "Connect", "Connect"),
        (Reconnected, Secondary, "alone", "Connect", "Withdraw"),
        (Connected, Primary, "seeking", "Withdraw", "Withdraw"),
    ] {
        let view = resync::View {
            stage,
            waited: Duration::ZERO,
            drbd: (link != "silent").then(|| drbd(role, link)),
            has_result: stage != Wanted,
        };
        expect(
            &view,
            resync::decide,
            &[(&|_| (), in_time), (&|v| v.waited = resync::TIMEOUT, late)],
        );
    }
}

#[test]
fn a_disk_that_is_back_is_recorded_first_and_attached_only_beside_a_good_copy_and_no_command() {
    use disk::{Distrust, Place, Record, TRIES, View, decide};
    let at = |place, distrust| {
        let mut record = Record::default();
        (record.place, record.distrust) = (place, distrust);
        Some(record)
    };
    let view = View {
        volume: world::config().volume,
        record: at(Place::Back, None),
        is_saved: true,
        can_be_filled: true,
        is_missed: false,
        claims_newest: false,
        is_pair_locked: false,
        failures: vec!["busy".into(); TRIES - 1],
    };
    expect(
        &view,
        decide,
        &[
            (&|_| (), "Attach"),
            (&|v| v.is_saved = false, "Save"),
            (&|v| v.can_be_filled = false, "wait"),
            (&|v| v.is_pair_locked = true, "wait"),
            (&|v| v.failures.push("again".into()), r#"GiveUp("again")"#),
            (&|v| v.record = None, "rest"),
            (&|v| v.record = at(Place::InUse, None), "rest"),
            (&|v| v.record = at(Place::Dropped(0), None), "wait"),
            (&|v| v.record = at(Place::Gone, None), "blocked"),
            (
                &|v| v.record = at(Place::Back, Some(Distrust::Errors)),
                "blocked",
            ),
        ],
    );
}

fn storage_view(link: &str) -> storage::View {
    storage::View {
        drbd: drbd(Role::Primary, link),
        has_split_mark: false,
        has_disconnect_mark: false,
        is_resolving: false,
        is_handler_running: false,
        has_just_asked: false,
        peer: None,
        has_ban_failed: false,
        has_news: false,
        doubted: None,
        constraints: Ok(storage::Constraints::default()),
    }
}

#[test]
fn the_storage_is_connected_anew_only_for_suspended_writes_or_after_the_agents_own_disconnect() {
    let (mut suspended, mut left) = (storage_view("seeking"), storage_view("alone"));
    (suspended.drbd.suspended, suspended.peer) = (Some(Suspended::Fencing), Some(PeerNode::Down));
    left.has_disconnect_mark = true;
    for view in [&suspended, &left] {
        expect(
            view,
            storage::decide,
            &[
                (&|_| (), "AskFencePeer"),
                (&|v| v.constraints = Err("silent".into()), "AskFencePeer"),
                (&|v| v.doubted = Some("hatwo".into()), r#"Ban("hatwo")"#),
                (
                    &|v| (v.doubted, v.has_ban_failed) = (Some("hatwo".into()), true),
                    "AskFencePeer",
                ),
                (&|v| v.has_split_mark = true, "wait"),
                (&|v| v.is_resolving = true, "wait"),
                (&|v| v.is_handler_running = true, "wait"),
                (&|v| v.has_just_asked = true, "wait"),
            ],
        );
    }
    expect(
        &suspended,
        storage::decide,
        &[
            (&|v| v.peer = Some(PeerNode::Online), "AskFencePeer"),
            (&|v| v.peer = Some(PeerNode::Lost), "wait"),
            (&|v| v.peer = None, "wait"),
            (&|v| v.drbd.suspended = None, "wait"),
            (&|v| v.drbd.alone = true, "wait"),
        ],
    );
}

#[test]
fn a_doubted_copy_of_the_storage_is_banned_before_any_constraint_goes() {
    fn constraints(view: &mut storage::View) -> &mut storage::Constraints {
        view.constraints.as_mut().unwrap()
    }
    let mut view = storage_view("connected");
    expect(
        &view,
        storage::decide,
        &[
            (&|_| (), "rest"),
            (&|v| v.has_split_mark = true, "ClearMarks"),
            (&|v| v.has_disconnect_mark = true, "ClearMarks"),
            (&|v| constraints(v).is_excluded = true, "wait"),
            (&|v| v.constraints = Err("silent".into()), "wait"),
        ],
    );
    constraints(&mut view).own_fencing.push("id".into());
    expect(
        &view,
        storage::decide,
        &[
            (&|_| (), r#"RemoveConstraint("id")"#),
            (&|v| v.drbd.equal = false, "wait"),
            (&|v| v.has_news = true, "wait"),
            (
                &|v| (v.doubted, v.has_ban_failed) = (Some("hatwo".into()), true),
                "wait",
            ),
            (&|v| v.doubted = Some("hatwo".into()), r#"Ban("hatwo")"#),
        ],
    );
    constraints(&mut view).own_bans.push("hatwo".into());
    expect(
        &view,
        storage::decide,
        &[
            (&|_| (), r#"Unban("hatwo")"#),
            (
                &|v| v.doubted = Some("hatwo".into()),
                r#"RemoveConstraint("id")"#,
            ),
            (&|v| v.doubted = Some("haone".into()), r#"Ban("haone")"#),
        ],
    );
}

#[test]
fn both_units_are_down_if_a_failed_sbd_has_kept_them_from_starting() {
    let waiting =
        "ActiveState=inactive\nUnitFileState=enabled\nInactiveExitTimestampMonotonic=0\n\n"
            .repeat(2);
    assert_eq!(
        corosync::find_down(&format!("{waiting}ActiveState=failed\n")),
        corosync::UNITS
    );
    assert!(corosync::find_down(&format!("{waiting}ActiveState=inactive\n")).is_empty());
}
