//! A repository that is somebody else's, too.

use std::env::temp_dir;
use std::process::{Child, Stdio};
use std::time::Duration;

use two_node_ha_config::Schedule;
use two_node_ha_repository::{Error, Restic};
use two_node_ha_sample::skip_without;

use super::faults::{begin, count_files, list_whole};
use super::site::Site;

const RECORD: &str = "mnt/drbd0/backup-site.json";

fn wait_for_lock(site: &Site) {
    site.run("until restic list --quiet --no-lock locks | grep .; do sleep 0.1; done");
}

fn hold_lock(site: &Site) -> Child {
    let mut other = site.prepare("exec restic backup --quiet --stdin 2>/dev/null");
    let other = other.stdin(Stdio::piped()).spawn().unwrap();
    wait_for_lock(site);
    other
}

fn kill(mut child: Child) {
    child.kill().and_then(|()| child.wait()).unwrap();
}

#[test]
fn the_lock_of_another_machine_with_this_name_is_left_alone_whatever_the_clocks_say() {
    skip_without!(ROOT, XFS, RESTIC);
    let (mut site, _) = begin(&["db"]);
    site.config.backup.verify = Schedule::Weekly;
    // From here that machine's process looks like a dead one.
    kill(hold_lock(&site));
    site.wrap_restic("echo $1 >>$top/calls");
    assert!(
        site.back_up().backup.verified.count > 0,
        "a check needs no lock"
    );
    site.run("grep -x unlock calls && exit 1; echo 10600.0 >proc/uptime");
    // Now it was not refreshed for ten minutes, but restic has its own rule.
    site.back_up();
    site.run("grep -x unlock calls");
    assert_eq!(
        (count_files(&site, "locks"), list_whole(&site).len()),
        (1, 3)
    );
}

#[test]
fn the_lock_of_a_dead_process_of_this_boot_goes_at_once() {
    skip_without!(ROOT, XFS, RESTIC);
    let (site, _) = begin(&["db"]);
    let words = ["dump", "--tag", "claims", "latest", "/"].map(Into::into);
    let mut own = site
        .open(&|_| ())
        .unwrap()
        .prepare_interactive(&words)
        .unwrap();
    let own = own.stdout(Stdio::piped()).spawn().unwrap();
    wait_for_lock(&site);
    site.back_up();
    assert_eq!(list_whole(&site).len(), 2);
    kill(own);
    assert_eq!([site.back_up().backup.name], list_whole(&site)[..]);
}

#[test]
fn a_deletion_that_is_overdue_waits_for_a_lock_or_else_is_a_failure() {
    skip_without!(ROOT, XFS, RESTIC);
    let (mut site, _) = begin(&["db"]);
    (site.config.storage, site.config.backup.keep) = (None, 9);
    (0..3).for_each(|_| drop(site.back_up()));
    let other = std::cell::RefCell::new(hold_lock(&site));
    site.config.backup.keep = 1;
    assert!(matches!(
        site.send(&|_| ()).unwrap().failure,
        Some(Error::Locked(_))
    ));
    site.patience = Duration::from_secs(200);
    let finish = |line: &str| {
        if line.starts_with("waiting") {
            let mut other = other.borrow_mut();
            drop(other.stdin.take());
            other.wait().unwrap();
        }
    };
    let sent = site.send(&finish).unwrap();
    assert!(sent.failure.is_none(), "{sent:?}");
    assert_eq!([sent.backup.name], list_whole(&site)[..]);
}

#[test]
fn a_backup_is_kept_out_by_an_exclusive_lock_and_can_wait_for_its_end() {
    skip_without!(ROOT, XFS, RESTIC);
    let site = Site::new(&temp_dir(), "400M", &["db"]);
    // It has its lock while it asks for the new password.
    let mut other = site.prepare("exec restic key passwd --quiet 2>/dev/null");
    let other = std::cell::RefCell::new(other.stdin(Stdio::piped()).spawn().unwrap());
    wait_for_lock(&site);
    assert!(matches!(site.send(&|_| ()), Err(Error::Locked(_))));
    let finish = |_: &str| {
        let mut other = other.borrow_mut();
        drop(other.stdin.take());
        other.wait().unwrap();
    };
    let restic = site.open(&finish).unwrap();
    assert!(matches!(
        restic.wait_until_open(Duration::ZERO),
        Err(Error::Locked(_))
    ));
    restic.wait_until_open(Duration::from_secs(200)).unwrap();
}

#[test]
fn neither_a_rehearsal_nor_a_clone_of_the_pair_deletes_the_backups_of_the_other() {
    skip_without!(ROOT, XFS, RESTIC);
    let (mut site, good) = begin(&["db"]);
    site.config.storage = None;
    site.run(&format!("mv {RECORD} real"));
    let rehearsed = site.back_up().backup.name;
    assert_eq!(list_whole(&site), [good, rehearsed.clone()]);
    site.run(&format!("cp real {RECORD}"));
    let real = site.back_up().backup.name;
    site.run(&format!("cp real {RECORD}"));
    let cloned = site.back_up().backup.name;
    let mut all = [rehearsed, real, cloned];
    all.sort();
    assert_eq!(list_whole(&site), all);
}

#[test]
fn backups_of_version_0_4_0_are_deleted_only_by_the_pair_that_has_sent_such() {
    skip_without!(ROOT, XFS, RESTIC);
    let mut site = Site::new(&temp_dir(), "400M", &[]);
    (site.config.storage, site.config.backup.keep) = (None, 1);
    let cluster = &site.config.cluster.name;
    site.run(&format!("restic backup --host {cluster} --tag two-node-ha,datastore,backup=20270101T000000Z,uid= password"));
    site.back_up();
    assert_eq!(list_whole(&site).len(), 2);
    site.run(&format!(r#"rm {RECORD}; echo '{{"format": 1, "succeeded": 7, "failure": null}}' >mnt/drbd0/backup.json"#));
    site.back_up();
    assert!(!list_whole(&site).contains(&"20270101T000000Z".into()));
}

#[test]
fn the_oldest_backup_goes_first_whatever_the_clock_has_said() {
    skip_without!(ROOT, XFS, RESTIC);
    let mut site = Site::new(&temp_dir(), "400M", &[]);
    (site.config.storage, site.config.backup.keep) = (None, 2);
    let made = [4_000_000_000, 7, 1_800_000_000].map(|time| {
        site.time = Some(time);
        site.back_up().backup.name
    });
    assert_eq!(list_whole(&site), made[1..]);
}

#[test]
fn the_last_backup_of_a_day_stays_for_keep_daily() {
    skip_without!(ROOT, XFS, RESTIC);
    let mut site = Site::new(&temp_dir(), "400M", &[]);
    site.config.storage = None;
    (site.config.backup.keep, site.config.backup.keep_daily) = (1, 2);
    let made = [1, 25, 49].map(|hour| {
        site.time = Some(hour * 3600);
        site.back_up().backup.name
    });
    assert_eq!(list_whole(&site), made[1..]);
}

#[test]
fn nothing_is_deleted_after_a_listing_that_has_warned() {
    skip_without!(ROOT, XFS, RESTIC);
    let (site, good) = begin(&["db"]);
    let listed = site.open(&|_| ()).unwrap().list(Restic::PATIENCE).unwrap();
    let snapshot = format!(
        "repo/snapshots/{}",
        listed.backups[0].datastore_snapshot.as_ref().unwrap()
    );
    site.run(&format!(
        "mv {snapshot} sound; printf %0200d 0 >{snapshot}; rm -r var/lib/two-node-ha/restic/cache"
    ));
    let sent = site.send(&|_| ()).unwrap();
    assert!(matches!(sent.failure, Some(Error::Unlisted(_))), "{sent:?}");
    site.run(&format!(
        "mv sound {snapshot}; rm -r var/lib/two-node-ha/restic/cache"
    ));
    assert_eq!(list_whole(&site), [good, sent.backup.name]);
}

#[test]
fn an_append_only_server_is_named_as_the_cause_and_can_be_left_to_delete() {
    skip_without!(ROOT, XFS, RESTIC, RCLONE, IPROUTE);
    let mut site = Site::new(&temp_dir(), "400M", &["db"]);
    (site.config.backup.keep, site.config.backup.verify) = (1, Schedule::Weekly);
    site.serve(
        "--append-only --user backup --pass Se/same",
        "backup:Se%2Fsame",
    );
    site.back_up();
    let why = site.send(&|_| ()).unwrap().failure.unwrap().to_string();
    assert!(
        why.contains("403") && why.contains("backup.append_only"),
        "{why}"
    );
    site.config.backup.append_only = true;
    assert_eq!(site.back_up().backup.verified.count, 1);
    assert_eq!(
        (list_whole(&site).len(), count_files(&site, "snapshots")),
        (3, 6)
    );
}

#[test]
fn a_refused_login_is_not_taken_for_a_missing_repository_and_its_password_is_not_shown() {
    skip_without!(ROOT, XFS, RESTIC, RCLONE, IPROUTE);
    let mut site = Site::new(&temp_dir(), "400M", &[]);
    site.serve("--user backup --pass other", "backup:Sesame%21Open");
    for (location, advice) in [
        (None, "Check the login"),
        (
            Some("rest:http://backup:Sesame@127.0.0.1:9/"),
            "reaches its port",
        ),
    ] {
        let own = site.config.backup.repository.as_mut().unwrap();
        own.location = location.map_or(own.location.clone(), Into::into);
        let listed = site.open(&|_| ()).unwrap().list(Duration::from_secs(20));
        let why = listed.unwrap_err().to_string();
        assert!(
            why.contains(advice) && !why.contains("Sesame") && !why.contains("Open"),
            "{why}"
        );
    }
}
