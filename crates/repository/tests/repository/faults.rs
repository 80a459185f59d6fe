use std::cell::RefCell;
use std::env::temp_dir;
use std::time::Duration;

use serde_json::json;
use two_node_ha_config::Schedule;
use two_node_ha_host::{freezer, lock};
use two_node_ha_planner::claims::listing::State;
use two_node_ha_repository::{Error, Restic};
use two_node_ha_sample::skip_without;

use super::site::{POD, Site};

/// With one good backup, whose name it returns, and room for no second.
pub fn begin(claims: &[&str]) -> (Site, String) {
    let mut site = Site::new(&temp_dir(), "400M", claims);
    site.config.backup.keep = 1;
    site.run("head -c 99999 /dev/urandom >db/file");
    let good = site.back_up().backup.name;
    (site, good)
}

pub fn list_whole(site: &Site) -> Vec<String> {
    site.open(&|_| ())
        .unwrap()
        .list(Restic::PATIENCE)
        .unwrap()
        .backups
        .into_iter()
        .filter(|one| one.is_whole())
        .map(|one| one.name)
        .collect()
}

/// Asks restic, since its directories also hold files that are half written.
pub fn count_files(site: &Site, kind: &str) -> usize {
    let ids = site.run(&format!("restic list --quiet --no-lock {kind}"));
    ids.matches("\\n").count()
}

#[test]
fn no_fault_during_a_backup_passes_for_success_or_costs_the_good_one() {
    skip_without!(ROOT, XFS, RESTIC);
    let (site, good) = begin(&["db"]);
    for (fault, words, mend) in [
        (
            "echo other >password",
            "wrong password",
            "echo secret >password",
        ),
        (
            "mount -t tmpfs -o size=1M full var/lib/two-node-ha/restic; head -c 1000K /dev/zero >var/lib/two-node-ha/restic/other",
            "own disk",
            "umount var/lib/two-node-ha/restic",
        ),
        ("mv repo away", "--restic init", "mv away repo"),
        (
            "fallocate -l $(($(df -B1 --output=avail db/ | tail -1) - 5000000)) db/large",
            "too little room",
            "truncate -s 0 db/large",
        ),
        (
            "cd mnt/drbd1; mv .two-node-ha-clone gone; mkdir -p .two-node-ha-clone/claims/shop",
            "taken the clone",
            "true",
        ),
    ] {
        let sent = site.send(&|line| drop((line == "sending the claims").then(|| site.run(fault))));
        let sent = sent.and_then(|sent| sent.failure.map_or(Ok(()), Err));
        assert!(
            sent.as_ref()
                .is_err_and(|why| why.to_string().contains(words)),
            "{fault}: {sent:?}"
        );
        assert!(!site.at("mnt/drbd1/.two-node-ha-clone").exists());
        site.run(mend);
    }
    let leaving = RefCell::new(None);
    let sent = site.send(&|line| {
        if line.starts_with("  ") {
            leaving
                .borrow_mut()
                .get_or_insert_with(|| lock::take(&site.paths, &site.paths.storage_leaving()));
        }
    });
    assert!(matches!(sent, Err(Error::StorageLeft)), "{sent:?}");
    drop(leaving);
    assert_eq!(list_whole(&site), [good]);
    // What restic leaves if it is interrupted while it writes one.
    site.run(
        "for kind in snapshots locks; do printf half >repo/$kind/$(printf %064d 1)-tmp-1; done",
    );
    site.back_up();
    assert_eq!(
        ["snapshots", "locks"].map(|kind| count_files(&site, kind)),
        [2, 0]
    );
    site.run("chmod 644 password");
    assert!(
        site.send(&|_| ())
            .unwrap_err()
            .to_string()
            .contains("chmod 600")
    );
}

#[test]
fn a_claim_that_cannot_be_copied_is_a_failure_that_holds_up_no_other() {
    skip_without!(ROOT, XFS, RESTIC);
    let (mut site, good) = begin(&["db", "other", "lost", "waiting"]);
    let expect_lack = |site: &Site, words, missing| {
        let sent = site.send(&|_| ()).unwrap();
        assert!(
            sent.failure
                .as_ref()
                .is_some_and(|why| why.to_string().contains(words))
                && (sent.backup.missing, sent.backup.claims) == (missing, 4 - missing),
            "{sent:?}"
        );
    };
    site.add_pod(&["db"]);
    expect_lack(&site, "cannot be frozen", 1);
    site.start_container("exec sleep 999");
    site.config.backup.freeze_timeout = Duration::ZERO;
    expect_lack(&site, "freeze_timeout", 1);
    site.run("grep -x 0 sys/fs/cgroup/kubepods/*/pod*/cgroup.freeze");
    site.api.claims[0]["metadata"]["annotations"] = json!({"two-node-ha/backup": "live"});
    (site.entries[2].content, site.entries[3].state, _) =
        (None, State::NoVolume, site.api.volumes.pop());
    expect_lack(&site, "shop/lost", 2);
    assert_eq!(list_whole(&site), [good]);
}

#[test]
fn a_clone_is_not_used_if_its_pod_was_thawed_or_another_has_started() {
    skip_without!(ROOT, XFS, RESTIC);
    let mut site = Site::new(&temp_dir(), "400M", &["db"]);
    site.add_pod(&["db"]);
    site.start_container("exec sleep 999");
    let group = freezer::list_pods(&site.paths)
        .remove(POD)
        .unwrap()
        .display()
        .to_string();
    site.run("cp /usr/bin/cp real; install /dev/null slow; mount --bind slow /usr/bin/cp");
    for number in 1..=3 {
        site.add_pod(&["db"]);
        let pending = site.api.pods.last_mut().unwrap();
        (pending["metadata"]["uid"], pending["status"]) =
            (format!("{POD}{number}").into(), json!({}));
    }
    for meanwhile in [
        format!("echo 0 >{group}/cgroup.freeze"),
        format!("for n in 1 2 3; do mkdir {group}$n && break; done"),
    ] {
        std::fs::write(
            site.at("slow"),
            format!(
                "#!/bin/sh\n{meanwhile}; exec {} \"$@\"",
                site.at("real").display()
            ),
        )
        .unwrap();
        let failure = site.send(&|_| ()).unwrap().failure;
        assert!(
            failure
                .as_ref()
                .is_some_and(|why| why.to_string().contains("while it was cloned")),
            "{meanwhile}: {failure:?}"
        );
    }
}

#[test]
fn damage_is_found_on_schedule_and_no_backup_is_deleted_until_it_is_mended() {
    skip_without!(ROOT, XFS, RESTIC);
    let (mut site, good) = begin(&["db"]);
    site.config.backup.verify = Schedule::Weekly;
    // The largest pack, whose part is next.
    site.run("p=$(ls -S repo/data/*/* | head -1); cp $p sound; ln -s $p pack; printf damage | dd of=pack bs=1 seek=999 conv=notrunc
        restic tag --tag datastore --add verified=$((16#${p:10:2})):1");
    for _ in 0..2 {
        assert!(matches!(
            site.send(&|_| ()).unwrap().failure,
            Some(Error::Unverified(_))
        ));
    }
    assert_eq!(list_whole(&site)[0], good);
    site.run("cat sound >pack");
    let verified = site.back_up().backup.verified;
    assert!(verified.at > 1);
    assert_eq!(site.back_up().backup.verified, verified);
}

#[test]
fn a_backup_that_cannot_be_read_back_is_not_whole_and_a_damaged_snapshot_hides_no_other() {
    skip_without!(ROOT, XFS, RESTIC);
    let (site, good) = begin(&["db"]);
    site.wrap_restic("case $1 in dump | forget) exit 1; esac");
    assert!(site.send(&|_| ()).is_err());
    site.run("umount /usr/bin/restic; printf %0200d 0 >repo/snapshots/$(printf %064d 1)");
    assert_eq!(list_whole(&site), [good]);
    let restic = site.open(&|_| ()).unwrap();
    two_node_ha_repository::fetch::open(
        &restic,
        &restic.list(Restic::PATIENCE).unwrap().backups[0],
    )
    .unwrap();
}
