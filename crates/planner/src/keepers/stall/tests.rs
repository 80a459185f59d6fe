use super::samples::SLUGGISH;
use super::*;

/// A disk that is never idle, and completes so many of DRBD's writes of 4 KiB in each interval, each in so many
/// milliseconds.
fn disk(intervals: usize, writes: u64, each: u64) -> Vec<Sample> {
    let sample = |number| Sample {
        counters: Counters {
            completed: [7, 1 + number * writes],
            in_flight: [0, 2],
            sectors: number * writes * 8,
            milliseconds: number * writes * each,
            is_counting: true,
        },
        drbd: Some(Requests {
            is_waiting: true,
            completed_kib: number * writes * 4,
        }),
    };
    (0..=intervals as u64).map(sample).collect()
}

/// A disk that hangs, but for what `change` does to each sample. It also gets the sample's number.
fn hanging_but(change: impl Fn(&mut Sample, u64)) -> Vec<Sample> {
    let mut samples = disk(ABANDONED, 0, 0);
    for (sample, number) in samples.iter_mut().zip(0..) {
        change(sample, number);
    }
    samples
}

/// A disk that completes a request of ten seconds just before each of these samples, and no other.
fn completing_at(intervals: usize, ends: &[usize]) -> Vec<Sample> {
    let mut samples = disk(intervals, 0, 0);
    for end in ends {
        for sample in &mut samples[*end..] {
            sample.counters.completed[1] += 1;
            sample.counters.milliseconds += 10_000;
        }
    }
    samples
}

fn view(samples: Vec<Sample>, has_peer: bool, is_primary: bool) -> View {
    View {
        samples,
        drbd: Some(Drbd {
            can_do_without: has_peer,
            can_be_filled: has_peer,
            is_primary,
        }),
        is_saved: true,
        ..View::default()
    }
}

fn step(view: &View) -> Option<Step> {
    match decide(view) {
        Next::Take(step, _) => Some(step),
        _ => None,
    }
}

#[test]
fn a_disk_hangs_only_if_it_keeps_its_requests_waiting_all_the_time() {
    assert_eq!(judge(&disk(HANGING, 0, 0)), Some(Stall::Hangs));
    assert_eq!(judge(&disk(HANGING - 1, 0, 0)), None);
    let flush = hanging_but(|one, _| one.counters.in_flight = [0, 0]);
    assert_eq!(judge(&flush), Some(Stall::Hangs));
    let reads_go_on = hanging_but(|one, number| one.counters.completed[0] += 900 * number);
    assert_eq!(judge(&reads_go_on), Some(Stall::Hangs));
    let mut rested = disk(HANGING, 0, 0);
    rested[3].drbd.as_mut().unwrap().is_waiting = false;
    assert_eq!(judge(&rested), None);
}

#[test]
fn a_disk_without_counters_never_stalls() {
    let samples = hanging_but(|one, _| one.counters = Counters::default());
    assert_eq!(judge(&samples), None);
}

#[test]
fn a_disk_that_completes_drbds_requests_does_not_hang_whatever_the_kernel_counts() {
    let samples = hanging_but(|one, number| one.drbd.as_mut().unwrap().completed_kib = number);
    assert_eq!(judge(&samples), None);
}

#[test]
fn requests_in_flight_are_no_hang_unless_drbd_is_known_to_wait() {
    let idle = hanging_but(|one, _| one.drbd.as_mut().unwrap().is_waiting = false);
    assert_eq!(judge(&idle), None);
    assert_eq!(judge(&hanging_but(|one, _| one.drbd = None)), None);
}

#[test]
fn a_disk_is_slow_only_if_it_does_little_and_still_takes_long_for_it() {
    assert_eq!(judge(&disk(SLUGGISH, 3, 2_000)), Some(Stall::Slow));
    assert_eq!(judge(&disk(SLUGGISH - 1, 3, 2_000)), None);
    assert_eq!(judge(&disk(HANGING, 10, 200)), None);
    assert_eq!(judge(&disk(HANGING, 500, 8_000)), None, "a long queue");
    let mut large = disk(HANGING, 16, 2_000);
    for sample in &mut large {
        sample.counters.sectors *= 256;
    }
    assert_eq!(judge(&large), None, "requests of 1 MiB");
    let mut recovered = disk(HANGING, 3, 2_000);
    recovered[HANGING].counters.completed[1] += 100;
    assert_eq!(judge(&recovered), None);
}

#[test]
fn one_long_wait_is_no_stall_and_two_are() {
    assert_eq!(judge(&completing_at(10, &[10])), None);
    assert_eq!(judge(&completing_at(10, &[9, 10])), None);
    assert_eq!(judge(&completing_at(12, &[5, 12])), Some(Stall::Slow));
}

#[test]
fn a_disk_is_dropped_only_beside_a_current_copy_and_only_a_primary_that_has_waited_is_reset() {
    for (samples, has_peer, is_primary, expected) in [
        (disk(HANGING, 3, 2_000), true, false, Some(Step::Detach)),
        (disk(HANGING, 3, 2_000), false, true, None),
        (disk(ABANDONED, 0, 0), true, true, Some(Step::Reset)),
        (disk(ABANDONED - 1, 0, 0), true, true, None),
        (disk(ABANDONED, 0, 0), true, false, None),
        (disk(ABANDONED, 0, 0), false, true, None),
    ] {
        let view = view(samples, has_peer, is_primary);
        assert_eq!(step(&view), expected, "{:?}", view.drbd);
    }
}

#[test]
fn a_slow_disk_is_detached_after_12_s_on_a_secondary_and_after_16_s_on_a_primary() {
    let seconds = |is_primary| {
        let acts = |n: &usize| step(&view(disk(*n, 1, 1_500), true, is_primary)).is_some();
        (0..ABANDONED).find(acts).unwrap() as u64 * INTERVAL.as_secs()
    };
    assert_eq!([seconds(false), seconds(true)], [12, 16]);
}

#[test]
fn a_disk_is_attached_only_after_the_agents_own_detach_and_its_probes_beside_a_current_copy() {
    let mut ready = View {
        quick_probes: PROBES,
        ..view(Vec::new(), true, false)
    };
    ready.probation.begin(None, 0);
    assert_eq!(step(&ready), Some(Step::Attach));
    let obstacles: [fn(&mut View); 4] = [
        |view| view.probation.end(),
        |view| view.quick_probes -= 1,
        |view| view.drbd.as_mut().unwrap().can_be_filled = false,
        |view| view.is_pair_locked = true,
    ];
    for obstacle in obstacles {
        let mut view = ready.clone();
        obstacle(&mut view);
        assert_eq!(step(&view), None, "{view:?}");
    }
}

#[test]
fn each_relapse_lengthens_the_pause_and_an_hour_of_good_work_ends_that() {
    let (mut probation, mut now) = (Probation::default(), 0);
    let minutes = [0, 60, 60, 60, 60, 60, 3600].map(|worked| {
        now += worked;
        probation.begin(None, now);
        let pause = (0..10_000).find(|pause| probation.is_pause_over(now + pause));
        now += pause.unwrap();
        probation.note_try(now);
        probation.end();
        pause.unwrap() / 60
    });
    assert_eq!(minutes, [0, 2, 8, 30, 120, 120, 0]);
}
