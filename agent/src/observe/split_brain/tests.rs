//! When the databases' logs are read, and when not.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use two_node_ha_command::Output;
use two_node_ha_command::scripted::Scripted;
use two_node_ha_planner::world;

use super::*;

/// Observes hatwo while it has the volume, with a log of each database on it. `asked` is called when Pacemaker is
/// asked.
fn looked_at(logs: Logs<'_>, asked: impl Fn() + 'static) -> Side {
    observed(logs, &VolumeAccess::default(), asked)
}

fn observed(logs: Logs<'_>, access: &VolumeAccess, asked: impl Fn() + 'static) -> Side {
    let root = tempfile::tempdir().unwrap();
    let (config, paths) = (world::config(), Paths::rooted(root.path().into()));
    for database in Database::DQLITE {
        let raft = raft_directory(database, &paths.on_volume(&config, database));
        fs::create_dir_all(&raft).unwrap();
        fs::write(raft.join("open-1"), [0; 4096]).unwrap();
    }
    fs::write(
        paths.epoch(&config),
        include_str!("../../../../crates/planner/tests/fixtures/v1/epoch.json"),
    )
    .unwrap();
    let mounts = root.path().join("proc/self/mountinfo");
    fs::create_dir_all(mounts.parent().unwrap()).unwrap();
    fs::write(mounts, "40 21 147:0 / /mnt/drbd0 rw - ext4 /dev/drbd0 rw\n").unwrap();
    let drbd = "exists resource name:r0 role:Primary suspended:no\nexists -\n";
    let runner = Scripted::new()
        .file("/sys/module/drbd/version", "8.4.11\n")
        .answer("drbdsetup events2", 0, drbd)
        .answer("drbdadm get-gi", 1, "")
        .answer_with("cibadmin --query", move |_| {
            asked();
            Ok(Output {
                exit: two_node_ha_command::Exit::Code(0),
                stdout: b"<constraints/>".into(),
                stderr: Vec::new(),
            })
        });
    let here = NodeContext {
        config: &config,
        paths: &paths,
        node: "hatwo",
    };
    side(here, &runner, true, logs, access)
}

#[test]
fn the_logs_are_read_before_pacemaker_is_asked_which_is_about_to_take_the_volume_away() {
    let read = Arc::new(AtomicBool::new(false));
    let before = Arc::clone(&read);
    let reading = || {
        read.store(true, Ordering::Relaxed);
        false
    };
    let side = looked_at(Logs::Until(&reading), move || {
        assert!(before.load(Ordering::Relaxed), "the logs come later");
    });
    assert_eq!(side.logs.len(), 2);
    assert!(side.logs.values().all(|log| matches!(log, Log::Read(_))));
    assert!(matches!(side.cluster, Cluster::Here { banned: None }));
}

#[test]
fn on_a_volume_that_is_being_left_no_log_is_read() {
    let side = looked_at(Logs::Until(&|| true), || {});
    assert_eq!(side.logs.len(), 2);
    for (database, log) in side.logs {
        let Log::Unknown(why) = log else {
            panic!("{database} was read");
        };
        assert!(why.contains("being released"), "{why}");
    }
}

#[test]
fn the_epoch_is_not_read_after_a_release_although_the_failover_unit_still_runs() {
    let access = VolumeAccess::default();
    assert!(observed(Logs::Unread, &access, || {}).volume.is_some());
    access.set_leaving(true);
    assert_eq!(observed(Logs::Unread, &access, || {}).volume, None);
}
