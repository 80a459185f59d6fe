use std::fs;

use two_node_ha_config::Schedule;
use two_node_ha_disk::space::Fault;
use two_node_ha_host::disk_health::DiskTrouble;
use two_node_ha_host::lock;
use two_node_ha_host::store::Record as _;
use two_node_ha_host::store::last_backup::summarize;
use two_node_ha_planner::condition::{Severity, expect_raised};
use two_node_ha_planner::world;

use super::*;

const CERTIFICATE: &str = include_str!("../../host/tests/fixtures/certificates/with-names.crt");

fn node() -> (tempfile::TempDir, Paths) {
    let root = tempfile::tempdir().unwrap();
    let paths = Paths::rooted(root.path().into());
    (root, paths)
}

fn put(file: &Path, text: &str) {
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(file, text).unwrap();
}

fn found(paths: &Paths) -> Vec<Condition> {
    find(paths, &world::config(), false, 0)
}

#[test]
fn each_mark_of_an_unfinished_command_is_a_condition() {
    let (_root, paths) = node();
    assert_eq!(found(&paths), []);
    for mark in [
        paths.restoring(),
        paths.rotating(),
        paths.readdressing(),
        paths.former_config(),
    ] {
        put(&mark, "");
    }
    let all = found(&paths);
    assert_eq!(expect_raised("restoring", &all).to_string(), hold::WARNING);
    expect_raised("rotating", &all);
    expect_raised("readdressing", &all);
    expect_raised("relocating", &all);
}

#[test]
fn a_helper_that_the_kernel_cannot_run_keeps_the_node_from_taking_over() {
    let (_root, paths) = node();
    put(&paths.at("/sbin/drbdadm".as_ref()), "");
    let with = |value: &str| {
        put(&paths.at(HELPER.as_ref()), value);
        found(&paths)
    };
    assert_eq!(with("/sbin/drbdadm\n"), []);
    for value in ["disabled\n", "\n", "/sbin/gone\n", "/sbin/drbdadm\n\n"] {
        let condition = expect_raised("handlers-off", &with(value));
        assert_eq!(condition.severity, Severity::Degraded, "{value:?}");
    }
}

#[test]
fn a_full_disk_keeps_the_node_from_taking_over_and_a_full_volume_does_not() {
    let full = |volume| {
        let trouble = DiskTrouble {
            directory: "/d".into(),
            volume,
            fault: Fault::Full,
        };
        [trouble.condition()]
    };
    let own = expect_raised("disk-full", &full(false));
    assert_eq!(own.severity, Severity::Degraded);
    assert_eq!(own.headline(), "the file system of /d is full");
    let volume = expect_raised("volume-full", &full(true));
    assert_eq!(volume.severity, Severity::Warning);
}

#[test]
fn a_second_mount_of_the_volume_is_named_with_what_to_type_and_a_first_one_is_none() {
    let (_root, paths) = node();
    let mounts = paths.at("/proc/self/mountinfo".as_ref());
    let own = "40 21 147:0 / /mnt/drbd0 rw - ext4 /dev/drbd0 rw\n";
    put(&mounts, own);
    assert_eq!(found(&paths), []);
    // The other mount is the older one: only the configuration says which one is right.
    let look = "39 21 147:0 / /srv/look rw - ext4 /dev/drbd0 rw\n";
    put(&mounts, &format!("{look}{own}"));
    let second = expect_raised("second-mount", &found(&paths));
    assert!(second.what.contains("at /srv/look"), "{second:?}");
    assert_eq!(second.remedy.unwrap(), "umount /srv/look");
}

#[test]
fn a_certificate_of_microk8s_is_renewed_by_its_name() {
    let (root, paths) = node();
    let config = world::microk8s_config();
    let file = root
        .path()
        .join("var/snap/microk8s/current/certs/server.crt");
    put(&file, CERTIFICATE);
    let remedy = || {
        let all = find(&paths, &config, false, u64::MAX / 2);
        expect_raised("certificate-expired", &all).remedy
    };
    assert_eq!(
        remedy().unwrap(),
        "`microk8s refresh-certs --cert server.crt`, which restarts the node's control plane and kubelet"
    );
    fs::rename(&file, file.with_file_name("ca.crt")).unwrap();
    assert_eq!(remedy(), None);
}

#[test]
fn a_certificate_expires_and_then_has_expired_with_the_command_that_keeps_its_names() {
    let (_root, paths) = node();
    let mut config = world::config();
    config.nodes[0].address = [192, 0, 2, 1].into();
    let file = paths.at(&config.k8s.pki_dir).join("apiserver.crt");
    put(&file, CERTIFICATE);
    let end = certificates::all(&paths, &config)[0].at;
    let before = |days: u64| find(&paths, &config, false, end - days * 86_400);
    assert_eq!(before(40), []);
    expect_raised("certificate-expires", &before(1));
    let remedy = || expect_raised("certificate-expired", &before(0)).remedy;
    let command = "`k8s refresh-certs --expires-in 20y --extra-sans haone --extra-sans k8s.example.org \
                   --extra-sans 2001:db8::7`, which renews nine certificates and restarts the node's control \
                   plane, kubelet, kube-proxy and containerd";
    // The snap does not renew an administrator's own file, which here comes first.
    fs::copy(&file, file.with_file_name("alice.crt")).unwrap();
    assert_eq!(remedy().unwrap(), command);
    fs::rename(&file, file.with_file_name("client-ca.crt")).unwrap();
    assert_eq!(remedy(), None);
}

#[test]
fn a_failed_backup_or_notification_is_a_condition_while_it_is_configured() {
    let (_root, paths) = node();
    fs::create_dir_all(paths.state()).unwrap();
    LastBackup::record(&paths, 0, Some("no space")).unwrap();
    let mut memory = Memory::default();
    memory.failure = Some("no route".into());
    memory.keep(&paths).unwrap();
    let mut off = world::config();
    off.backup.schedule = two_node_ha_config::Schedule::Off;
    assert_eq!(find(&paths, &off, false, 0), []);
    let on = "[notify]\ncommand = \"true\"\n";
    let text = format!("{}{on}", world::TOML);
    let config = two_node_ha_config::parse(&text, "t", two_node_ha_config::Host::Any).unwrap();
    let all = find(&paths, &config, false, 0);
    assert!(
        expect_raised("backup-failed", &all)
            .what
            .ends_with("no space")
    );
    assert!(
        expect_raised("notification-failed", &all)
            .what
            .ends_with("no route")
    );
}

#[test]
fn the_first_backup_is_not_overdue_just_after_the_upgrade_that_has_brought_its_schedule() {
    let root = tempfile::tempdir().unwrap();
    let paths = Paths::rooted(root.path().into());
    fs::create_dir_all(paths.state()).unwrap();
    fs::File::create(paths.accepted())
        .unwrap()
        .set_modified(std::time::UNIX_EPOCH)
        .unwrap();
    let is_overdue = |later| {
        find(
            &paths,
            &world::config(),
            false,
            two_node_ha_node::clock::now() + later,
        )
        .iter()
        .any(|one| one.id == "backup-failed")
    };
    assert!(is_overdue(0));
    fs::create_dir_all(root.path().join("usr/bin")).unwrap();
    fs::write(paths.at(Path::new(PROGRAM)), "").unwrap();
    assert_eq!([0, 50 * 3600].map(is_overdue), [false, true]);
}

#[test]
fn a_backup_that_another_voter_has_begun_is_a_failure_here() {
    let root = tempfile::tempdir().unwrap();
    let (paths, mut config) = (Paths::rooted(root.path().into()), world::config());
    config.backup.schedule = Schedule::Daily;
    config.backup.repository = Some(two_node_ha_config::Repository {
        location: "/r".into(),
        password_file: "/p".into(),
        environment_file: None,
    });
    [paths.run(), paths.mount_point(&config)]
        .iter()
        .for_each(|one| std::fs::create_dir_all(one).unwrap());
    let begun = LastBackup {
        succeeded: Some(7),
        begun_by: Some("hatwo".into()),
        ..LastBackup::read_sent(&paths, &config)
    };
    begun.write(&paths.last_sent_backup(&config)).unwrap();
    let all = find(&paths, &config, true, 8);
    assert!(
        expect_raised("repository-backup-failed", &all)
            .what
            .ends_with("interrupted on hatwo")
    );
    assert_eq!(
        summarize(&paths, &config, true).unwrap().repository,
        Some(7)
    );
    assert_eq!(summarize(&paths, &config, false), None);

    let _running = lock::take(&paths, &paths.backup_lock()).unwrap();
    assert_eq!(
        [8, 50 * 3600].map(|now| LastBackup::check_sent(&paths, &config, None, now).is_some()),
        [false, true]
    );
}
