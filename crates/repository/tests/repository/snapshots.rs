use std::env::temp_dir;
use std::time::Duration;

use two_node_ha_host::claim_snapshots::{Listed, Snapshots};
use two_node_ha_planner::claims::snapshots::sum;
use two_node_ha_repository::cloner::Cloner;
use two_node_ha_sample::skip_without;

use super::site::Site;

#[test]
fn the_counted_room_is_what_the_snapshots_hold_once_their_claim_is_gone() {
    skip_without!(ROOT, XFS, RESTIC);
    let site = Site::new(&temp_dir(), "400M", &["db"]);
    let point = &site.at("mnt/drbd1");
    let cloner = Cloner {
        paths: &site.paths,
        point,
        freeze_timeout: Duration::MAX,
    };
    let list = || Snapshots(point).list(&Listed::default()).unwrap();
    let measure_used = || {
        site.run("umount mnt/drbd1; mount -o loop image mnt/drbd1; echo -n $(df --output=used -B1 mnt/drbd1 | tail -1)").parse::<u64>().unwrap()
    };
    let empty = measure_used();
    site.run("head -c 20M /dev/urandom >db/file; ln db/file db/link; truncate -s 9G db/holes");
    site.take_snapshot("first").unwrap();
    site.take_snapshot("same").unwrap();
    site.run("for at in $(seq 0 10 2559); do dd if=/dev/urandom of=db/file bs=8k seek=$at count=1 conv=notrunc status=none; done");
    let claims = cloner.read_manifest("first").unwrap().claims;
    assert_eq!(
        cloner.measure(&claims, &list()).unwrap(),
        (2 << 20) + 4 * 4096
    );
    site.take_snapshot("changed").unwrap();
    site.run("rm db/*");
    let (counted, held) = (sum(&list().all), measure_used() - empty);
    assert_eq!(counted, (22 << 20) + 12 * 4096);
    assert!(held.abs_diff(counted) < 128 << 10, "{held}");
}

#[test]
fn claims_that_share_no_pod_are_of_one_moment_and_come_back_with_every_kind_of_file() {
    skip_without!(ROOT, XFS, RESTIC);
    let mut site = Site::new(&temp_dir(), "400M", &["data", "log", "new"]);
    // Only `log` is the pod's, so `data` would be cloned while it runs.
    site.add_pod(&["log"]);
    site.run(r#"cd data; echo b >one; ln one two; ln -s /nowhere link; mkfifo pipe; mkdir -m 2750 claims; chown 999:26 claims .; chmod 700 ."#);
    site.start_container("while :; do echo >>data/count; echo >>log/count; done");
    site.run("until [ -s log/count ]; do sleep 0.1; done");
    site.take_snapshot("one").unwrap();
    site.run("cd mnt/drbd1/snapshots/one/claims/shop; ahead=$(($(wc -l <data/count) - $(wc -l <log/count))); [ $ahead = 0 -o $ahead = 1 ]");

    let cloner = Cloner {
        paths: &site.paths,
        point: &site.at("mnt/drbd1"),
        freeze_timeout: Duration::MAX,
    };
    let (saved, data) = (
        &cloner.read_manifest("one").unwrap().claims[0],
        site.at("mnt/drbd1/claims/new/data"),
    );
    let list = |top: &str| {
        site.run(&format!("cd {top}; (find . -printf '%p %y %m %U:%G %n %l %T@\n' -type f -exec cksum {{}} +) | sort"))
    };
    site.run("touch new/left-by-an-earlier-try");
    cloner.fill_from_snapshot("one", saved, &data).unwrap();
    assert_eq!(
        list("new"),
        list("mnt/drbd1/snapshots/one/claims/shop/data")
    );
    assert!(cloner.fill_from_snapshot("gone", saved, &data).is_err());
}

#[test]
fn a_persons_snapshot_fails_if_one_claim_cannot_be_frozen() {
    skip_without!(ROOT, XFS, RESTIC);
    let mut site = Site::new(&temp_dir(), "400M", &["db", "documents"]);
    site.api.claims[1]["metadata"]["annotations"] =
        serde_json::json!({"two-node-ha/backup": "live"});
    site.add_pod(&["db"]);
    assert!(
        site.take_snapshot("one")
            .unwrap_err()
            .to_string()
            .starts_with("cloning shop/db")
    );
}
