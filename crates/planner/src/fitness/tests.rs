use super::*;
use crate::condition::expect_raised;

fn flaw(part: Part) -> Flaw {
    Flaw {
        part,
        what: format!("{part:?} fails"),
        remedy: "look".into(),
    }
}

/// Plays ten minutes, of which the first three are uneventful. `at` gets the seconds since those, and returns the
/// kubelet's run and whether the part works. Returns the first second at which the node is unfit, and the last verdict.
fn play(part: Part, at: impl Fn(u64) -> (Option<u64>, bool)) -> (Option<u64>, Fitness) {
    play_with(part, true, at)
}

/// Unless `are_crashes`, somebody has asked for each stop and each restart.
fn play_with(
    part: Part,
    are_crashes: bool,
    at: impl Fn(u64) -> (Option<u64>, bool),
) -> (Option<u64>, Fitness) {
    let (mut tracker, mut first, mut last) = (Tracker::default(), None, Fitness::default());
    for second in (0..600_u64).step_by(3) {
        let since = second.checked_sub(180);
        let (run, works) = since.map_or((Some(0), true), &at);
        let sample = Sample {
            services: vec![Service {
                part: Part::Kubelet,
                unit: "kubelet".into(),
                run: run.map(|run| run.to_string()),
                is_stopping: false,
                has_failed: are_crashes && run.is_none(),
                crashes: run.filter(|_| are_crashes).unwrap_or(0).try_into().unwrap(),
            }],
            flaws: Vec::from_iter((!works).then(|| flaw(part))),
        };
        last = tracker.add(&sample, Duration::from_secs(second), USUAL_DELAY);
        first = first.or(since.filter(|_| matches!(last, Fitness::Unfit(_))));
    }
    (first, last)
}

#[test]
fn a_part_that_stays_broken_makes_the_node_unfit_after_the_delay_and_a_drain_at_once() {
    for part in [Part::Uplink, Part::SystemDisk, Part::Kubelet, Part::Taint] {
        assert_eq!(
            play(part, |_| (Some(0), false)),
            (Some(21), Fitness::Unfit(flaw(part)))
        );
    }
    assert_eq!(play(Part::Drain, |_| (Some(0), false)).0, Some(0));
    let (first, dead) = play(Part::Kubelet, |_| (None, true));
    assert_eq!(first, Some(21));
    let of_voter = expect_raised("voter-cannot-serve", dead.raise(true).as_slice());
    assert_eq!(of_voter.what, "its kubelet does not run");
    expect_raised("spare-cannot-serve", dead.raise(false).as_slice());
}

#[test]
fn a_restart_may_take_two_minutes_and_be_repeated_once() {
    assert_eq!(
        play(Part::Kubelet, |second| (Some(1), second > 100)),
        (None, Fitness::Fit)
    );
    assert_eq!(
        play(Part::Kubelet, |second| (
            Some(1 + u64::from(second > 15)),
            second > 60
        )),
        (None, Fitness::Fit)
    );
    assert_eq!(play(Part::Kubelet, |_| (Some(1), false)).0, Some(120));
}

#[test]
fn a_stop_and_restarts_that_were_asked_for_and_a_network_plugin_get_two_minutes() {
    let play = |at: fn(u64) -> (Option<u64>, bool)| play_with(Part::Kubelet, false, at);
    assert_eq!(
        play(|second| ((second > 45).then_some(1), second > 60)),
        (None, Fitness::Fit)
    );
    assert_eq!(play(|_| (None, false)).0, Some(120));
    assert_eq!(
        play(|second| (Some(1 + second.min(72) / 9), second > 80)),
        (None, Fitness::Fit)
    );
    assert_eq!(
        play_with(Part::Network, false, |_| (Some(0), false)).0,
        Some(120)
    );
}

#[test]
fn a_kubelet_that_is_stopped_ends_no_pods_although_it_is_given_time() {
    let mut tracker = Tracker::default();
    let sample = Sample {
        services: vec![Service {
            part: Part::Kubelet,
            unit: String::new(),
            run: None,
            is_stopping: false,
            has_failed: false,
            crashes: 0,
        }],
        flaws: Vec::new(),
    };
    for second in [0, 3, 6] {
        tracker.add(&sample, Duration::from_secs(second), USUAL_DELAY);
    }
    assert!(tracker.lacks_kubelet());
}

#[test]
fn a_crash_loop_counts_although_the_service_runs_whenever_it_is_sampled() {
    assert_eq!(
        play(Part::Kubelet, |second| (Some(1 + second), true)).0,
        Some(21)
    );
    assert!(
        play(Part::Kubelet, |second| (Some(1 + second / 10), true))
            .0
            .is_some_and(|at| at < 45)
    );
}

#[test]
fn rare_misses_wear_off_and_keep_the_node_from_counting_as_fit() {
    let (first, last) = play(Part::Uplink, |second| (Some(0), second % 18 > 3));
    assert!(
        first.is_none() && matches!(last, Fitness::Doubtful(_)),
        "{last:?}"
    );
    assert!(
        play(Part::Uplink, |second| (Some(0), second % 18 > 12))
            .0
            .is_some()
    );
}

#[test]
fn a_machine_that_was_paused_has_neither_failed_nor_worked_meanwhile() {
    for flaws in [vec![flaw(Part::Uplink)], Vec::new()] {
        let (mut tracker, sample) = (
            Tracker::default(),
            Sample {
                flaws,
                ..Sample::default()
            },
        );
        tracker.add(&sample, Duration::ZERO, USUAL_DELAY);
        let verdict = tracker.add(&sample, Duration::from_secs(900), USUAL_DELAY);
        assert!(matches!(verdict, Fitness::Doubtful(_)), "{verdict:?}");
    }
}

#[test]
fn a_service_that_never_works_is_not_excused_by_each_of_its_slow_restarts() {
    assert_eq!(
        play(Part::Kubelet, |second| (Some(1 + second / 70), false)).0,
        Some(120)
    );
}

#[test]
fn a_node_may_be_unready_while_its_runtime_starts_and_its_kubelet_is_left_alone_meanwhile() {
    let mut tracker = Tracker::default();
    for second in (0..450).step_by(3) {
        let service = |part, run: bool| Service {
            part,
            unit: String::new(),
            run: Some(run.to_string()),
            is_stopping: false,
            has_failed: false,
            crashes: 0,
        };
        let sample = Sample {
            services: vec![
                service(Part::Kubelet, true),
                service(Part::Runtime, second >= 300),
            ],
            flaws: Vec::from_iter((second >= 300).then(|| flaw(Part::Kubelet))),
        };
        let verdict = tracker.add(&sample, Duration::from_secs(second), USUAL_DELAY);
        assert_eq!(
            [
                matches!(verdict, Fitness::Unfit(_)),
                tracker.lacks_kubelet()
            ],
            [second >= 420; 2],
            "{second}"
        );
    }
}
