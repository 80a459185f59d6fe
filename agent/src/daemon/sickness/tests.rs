use std::fs;
use std::time::Duration;

use two_node_ha_planner::condition::expect_raised;
use two_node_ha_planner::observation::Log;
use two_node_ha_planner::world::{booted, config, etcd_config, first_epoch, given_the_volume};

use super::*;

/// A voter that has stopped at these seconds, and whose datastore has failed at those.
fn past(stops: &[u64], failures: &[u64], cause: &str) -> Past {
    let mut past = Past::default();
    for &at in stops {
        for state in [State::PrimaryRunning, State::Recovering] {
            past.note(&booted(), state, &config(), Duration::from_secs(at));
        }
    }
    past.failures.times = failures.iter().copied().map(Duration::from_secs).collect();
    past.failures.cause = cause.into();
    past
}

#[test]
fn a_datastore_that_ends_at_each_start_has_its_cause_and_only_damage_calls_for_a_restore() {
    let after = |stops, cause, free| {
        let room = Some(Room {
            free,
            ..Room::default()
        });
        explain_stop(
            &past(stops, &[11, 12, 13], cause),
            &etcd_config(),
            &Files::default(),
            room,
        )
    };
    let damaged = expect_raised(
        "datastore-damaged",
        after(&[10], "crc mismatch in 7.wal", 1 << 30).as_slice(),
    );
    assert!(damaged.what.contains("7.wal") && damaged.advice().contains("restore"));
    for (free, advice) in [(1 << 30, "journalctl"), (22 << 20, "two-node-ha apply")] {
        let down = expect_raised("datastore-down", after(&[10], "status 2", free).as_slice());
        assert!(down.advice().contains(advice) && !down.advice().contains("restore"));
    }
    assert_eq!(
        after(&[10, 50], "crc mismatch", 0),
        None,
        "it has worked since"
    );
}

#[test]
fn three_failures_of_a_working_voter_within_an_hour_are_a_warning_and_moves_are_none() {
    let after = |stops, failures| check_restarts(&past(stops, failures, "oom-kill"), &config());
    expect_raised(
        "datastore-restarts",
        after(&[100, 200, 300], &[99, 199, 299]).as_slice(),
    );
    assert_eq!(after(&[100, 200, 300], &[99, 100, 101]), None);
    assert_eq!(after(&[100, 200, 3800], &[99, 199, 3799]), None);
}

#[test]
fn a_missing_file_is_named_while_etcd_runs_and_a_cut_log_once_it_is_silent() {
    let (root, config) = (tempfile::tempdir().unwrap(), etcd_config());
    let paths = Paths::rooted(root.path().into());
    let with = |name: &str| {
        let file = paths
            .on_volume(&config, Database::Etcd)
            .join("member")
            .join(name);
        fs::create_dir_all(file.parent().unwrap())
            .and_then(|()| fs::write(file, ""))
            .unwrap();
        Files::read(&paths, &config)
    };
    assert!(
        check_running(&with("wal/01.wal"))
            .unwrap()
            .what
            .ends_with("snap/db is missing")
    );
    assert_eq!(check_running(&with("snap/db")), None);
    let mut past = Past::default();
    assert_eq!(
        explain_stop(&past, &config, &with("wal/01.wal.broken"), None),
        None
    );
    past.was_silent = true;
    let advice = |name| {
        explain_stop(&past, &config, &with(name), None)
            .unwrap()
            .advice()
    };
    assert!(
        advice("wal/1.tmp").contains("01.wal.broken") && !advice("wal/02.wal").contains("restore")
    );
}

#[test]
fn a_damaged_log_of_dqlite_has_both_ways_out() {
    let mut o = booted();
    given_the_volume(&mut o, Known::Present(first_epoch("haone")));
    assert_eq!(find_damage(&o, &config(), &Files::default(), true), None);
    o.databases
        .get_mut(&Database::K8sDqlite)
        .unwrap()
        .volume_log = Log::Unreadable("open-1".into());
    let advice = find_damage(&o, &config(), &Files::default(), true)
        .unwrap()
        .advice();
    assert!(
        advice.contains("restore FILE") && advice.contains("raft repair"),
        "{advice}"
    );
    assert_eq!(find_damage(&o, &config(), &Files::default(), false), None);
}

#[test]
fn writes_that_fail_three_times_in_a_row_are_a_condition_until_one_succeeds() {
    let probe = WriteProbe::default();
    for _ in 0..5 {
        assert_eq!(probe.condition(&config()), None);
        probe.probe_by(|_| Err("disk I/O error".into()));
    }
    assert!(
        expect_raised("datastore-no-writes", probe.condition(&config()).as_slice())
            .what
            .ends_with("I/O error")
    );
    probe.probe_by(|_| Ok(7));
    assert_eq!(probe.condition(&config()), None);
}
