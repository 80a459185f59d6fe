//! Imports with the real rsync. The lab has the real Kubernetes.

mod cluster;
mod export;

use std::fs;
use std::path::Path;

use serde_json::json;
use two_node_ha_kube::scripted::{ScriptedApi, pod};
use two_node_ha_sample::skip_without;
use two_node_ha_trees::random::{expect_same, grow, make_acl, set_attribute, write_small_holes};

use cluster::Cluster;

fn run_in(directory: &Path, script: &str) -> Vec<u8> {
    let output = std::process::Command::new("sh")
        .args(["-ec", script])
        .current_dir(directory)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    output.stdout
}

#[test]
fn an_import_that_is_killed_after_any_change_goes_on_or_is_given_up_with_every_row() {
    skip_without!(ROOT, RSYNC);
    for (host, then) in [("haone", ""), ("hatwo", "--cancel")] {
        for changes in 1.. {
            let cluster = Cluster::new(host);
            cluster.changes_left.set(changes);
            let has_ended = cluster.import("").is_ok();
            cluster.changes_left.set(usize::MAX);
            if then.is_empty() || cluster.is_complete.get() == Some(true) {
                cluster.import("").unwrap();
                assert!(cluster.import("--cancel").is_err());
                cluster.expect_running_in(cluster.target());
                assert_eq!(
                    cluster.objects.borrow().volumes[0]["spec"]["hostPath"]["path"],
                    json!(cluster.source())
                );
            } else {
                cluster.import(then).unwrap();
                cluster.expect_running_in(cluster.source());
                let left = &cluster.objects.borrow().volumes;
                assert!(left.len() == 1 && left[0]["metadata"]["deletionTimestamp"].is_null());
                assert_eq!(left[0]["spec"]["persistentVolumeReclaimPolicy"], "Delete");
            }
            if has_ended {
                assert!(changes > 8);
                break;
            }
        }
    }
}

#[test]
fn last_changes_arrive_also_those_that_keep_size_and_time_or_part_a_link() {
    skip_without!(ROOT, RSYNC);
    let mut cluster = Cluster::new("hatwo");
    run_in(
        &cluster.source(),
        r#"echo a >same; touch -d @7 same; echo b >one; ln one two; ln one three; ln -s /nowhere link; mkfifo pipe
        truncate -s 9M holes; echo c >"$(printf 'new\nline\377')"; echo d >'#x'; mkdir -m 2750 own gone; chown 999:26 own ."#,
    );
    cluster.after_stop = |cluster| {
        drop(run_in(
            &cluster.source(),
            "echo z >same; touch -d @7 same; rm two; cp -p one two; rmdir gone",
        ))
    };
    cluster.import("").unwrap();
    let list = "(find . ! -name rows -printf '%p %y %m %U:%G %n %T@ %l\n' -type f -exec cksum {} +) | sort";
    let [old, new] = [cluster.source(), cluster.target()]
        .map(|one| run_in(&one, list).escape_ascii().to_string());
    assert_eq!(old, new);
    run_in(&cluster.target(), "[ $(stat -c %b holes) -lt 99 ]");
}

/// The application writes a row at each request, so it is taken away.
fn import_at_rest(cluster: &Cluster, host: &str) -> Result<(), String> {
    cluster.objects.borrow_mut().pods.clear();
    cluster.mounted.take();
    cluster.import(&format!("--from {host}"))
}

#[test]
fn random_trees_arrive_on_xfs_with_all_that_they_had() {
    skip_without!(ROOT, RSYNC, XFS);
    for (seed, host) in (0..6).zip(["haone", "hatwo"].into_iter().cycle()) {
        let cluster = Cluster::new(host);
        cluster.mount_storage("900M");
        grow(&cluster.source(), seed, 60);
        import_at_rest(&cluster, host).unwrap();
        expect_same(&cluster.source(), &cluster.target());
        cluster.unmount_storage();
    }
}

#[test]
fn acls_outlast_every_pass_of_rsync_onto_xfs() {
    skip_without!(ROOT, RSYNC, XFS);
    let mut cluster = Cluster::new("hatwo");
    cluster.mount_storage("400M");
    run_in(&cluster.source(), "mkdir uploads; touch uploads/a");
    for (path, which) in [
        ("uploads/a", "access"),
        ("uploads", "access"),
        ("uploads", "default"),
    ] {
        let name = format!("system.posix_acl_{which}");
        set_attribute(&cluster.source().join(path), name.as_bytes(), &make_acl(33));
    }
    cluster.after_stop = |cluster| drop(run_in(&cluster.source(), "echo late >uploads/a"));
    cluster.import("").unwrap();
    expect_same(
        &cluster.source().join("uploads"),
        &cluster.target().join("uploads"),
    );
    cluster.unmount_storage();
}

#[test]
fn small_holes_are_never_filled_and_a_copy_without_room_says_what_to_type() {
    skip_without!(ROOT, RSYNC, XFS);
    let cluster = Cluster::new("haone");
    // The file is longer than the file system is large.
    cluster.mount_storage("310M");
    write_small_holes(&cluster.source().join("table"), 6000);
    run_in(
        &cluster.source(),
        "ln table link; head -c 9M /dev/urandom >large",
    );
    let storage = cluster.target().ancestors().nth(3).unwrap().to_owned();
    run_in(
        &storage,
        "fallocate -l $(($(df -B1 --output=avail . | tail -1) - 5000000)) other",
    );
    let why = import_at_rest(&cluster, "haone").unwrap_err();
    assert!(
        why.contains("--size") && why.contains("has its old volume"),
        "{why}"
    );
    run_in(&storage, "truncate -s 150M other");
    import_at_rest(&cluster, "haone").unwrap();
    expect_same(&cluster.source(), &cluster.target());
    cluster.unmount_storage();
}

#[test]
fn a_file_with_two_names_that_is_rewritten_in_place_arrives() {
    skip_without!(ROOT, RSYNC);
    let mut cluster = Cluster::new("haone");
    run_in(&cluster.source(), "echo old >a; ln a b; touch -d @7 a");
    cluster.after_stop = |cluster| drop(run_in(&cluster.source(), "echo new >a; touch -d @7 a"));
    cluster.import("").unwrap();
    assert_eq!(run_in(&cluster.target(), "[ a -ef b ]; cat b"), b"new\n");
}

#[test]
fn directories_that_change_places_at_the_last_moment_are_noticed() {
    skip_without!(ROOT, RSYNC);
    let mut cluster = Cluster::new("haone");
    run_in(
        &cluster.source(),
        "mkdir a b; echo a >a/file; echo b >b/file; touch -d @7 a/file b/file",
    );
    cluster.after_stop = |cluster| drop(run_in(&cluster.source(), "mv a c; mv b a; mv c b"));
    cluster.import("").unwrap();
    assert_eq!(run_in(&cluster.target(), "cat a/file b/file"), b"b\na\n");
}

#[test]
fn the_application_goes_on_with_its_old_volume_if_the_last_copy_fails_or_that_volume_returns() {
    skip_without!(ROOT, RSYNC);
    let faults: [fn(&Cluster); 2] = [
        |cluster| fs::remove_dir_all(cluster.target().parent().unwrap()).unwrap(),
        |cluster| {
            let again = json!({"metadata": {"name": "db"}, "spec": {"hostPath": {"path": cluster.source()}}});
            cluster.objects.borrow_mut().volumes.push(again);
        },
    ];
    for fault in faults {
        let mut cluster = Cluster::new("haone");
        cluster.after_stop = fault;
        let why = cluster.import("").unwrap_err();
        assert!(why.contains("The claim has its old volume"), "{why}");
        cluster.expect_running_in(cluster.source());
        assert_eq!(cluster.is_complete.get(), Some(false));
    }
}

#[test]
fn a_claim_without_pods_needs_its_node_named_and_files_there() {
    skip_without!(ROOT, RSYNC);
    let cluster = Cluster::new("haone");
    cluster.objects.borrow_mut().pods.clear();
    cluster.mounted.take();
    assert!(
        cluster
            .import("")
            .unwrap_err()
            .contains("Name it with --from")
    );
    assert!(
        cluster
            .import("--from hatwo")
            .unwrap_err()
            .contains("is empty")
    );
    fs::write(cluster.source().join("rows"), "x").unwrap();
    cluster.import("--from hatwo --dry-run").unwrap();
    assert_eq!(cluster.changes_left.get(), usize::MAX);
    cluster.import("--from hatwo --size 3GiB").unwrap();
    assert_eq!(
        cluster.objects.borrow().volumes[1]["spec"]["capacity"]["storage"],
        "3072Mi"
    );
    assert!(cluster.target().join("rows").exists());
}

#[test]
fn data_on_the_storage_replaces_the_volume_of_a_restored_claim_only_if_that_is_asked_for() {
    let cluster = Cluster::new("hatwo");
    fs::create_dir_all(cluster.target()).unwrap();
    cluster.is_complete.set(Some(true));
    assert!(cluster.import("").unwrap_err().contains("`--adopt db`"));
    cluster.import("--adopt db").unwrap();
    assert_eq!(cluster.mounted.take(), Some(cluster.target()));
}

#[test]
fn what_would_lose_a_pod_or_take_the_wrong_files_is_refused_before_any_change() {
    type Change = fn(&mut ScriptedApi<'_>);
    let cases: [(&str, Change); 10] = [
        ("does not exist", |all| all.claims.clear()),
        ("not bound", |all| {
            all.volumes[0]["spec"]["claimRef"]["uid"] = "another".into()
        }),
        ("ends with its pod", |all| {
            all.claims[0]["metadata"]["ownerReferences"] =
                json!([{"kind": "Pod", "controller": true}])
        }),
        ("no controller", |all| {
            all.pods[0]["metadata"]["ownerReferences"] = json!([])
        }),
        ("selects other nodes", |all| {
            all.pods[0]["spec"]["nodeSelector"] = json!({"usb": "yes"})
        }),
        ("name haone and hatwo", |all| {
            all.pods[0]["spec"]["nodeName"] = "haone".into()
        }),
        ("no rawfile", |all| {
            all.volumes[0]["spec"]["volumeMode"] = "Block".into()
        }),
        ("no rawfile", |all| {
            all.volumes[0]["spec"]["hostPath"] = json!(null)
        }),
        ("a replicated volume", |all| {
            all.volumes[0]["spec"]["hostPath"]["path"] = "/".into()
        }),
        ("by another volume", |all| {
            all.add_with_volume(
                pod("web", "hatwo", "ReplicaSet"),
                all.volumes[0]["spec"].clone(),
            )
        }),
    ];
    for (words, change) in cases {
        let cluster = Cluster::new("hatwo");
        change(&mut cluster.objects.borrow_mut());
        let why = cluster.import("--from hatwo").unwrap_err();
        assert!(why.contains(words), "{why}");
        assert_eq!(cluster.changes_left.get(), usize::MAX);
    }
}
