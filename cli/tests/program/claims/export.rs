//! Exports with the real rsync, to a class that makes a directory.

use std::fs;

use serde_json::json;
use two_node_ha_kube::scripted::ScriptedApi;
use two_node_ha_sample::skip_without;
use two_node_ha_trees::random::{expect_same, grow};

use super::Cluster;

#[track_caller]
fn expect_only_own_objects(cluster: &Cluster) {
    let all = cluster.objects.borrow();
    assert_eq!(
        [all.volumes.len(), all.claims.len(), all.pods.len()],
        [1; 3]
    );
    assert!(all.volumes[0]["metadata"]["deletionTimestamp"].is_null());
    let policy = &all.volumes[0]["spec"]["persistentVolumeReclaimPolicy"];
    assert_eq!(policy, "Delete");
}

#[test]
fn an_export_that_is_killed_after_any_change_goes_on_or_is_given_up_with_every_row() {
    skip_without!(ROOT, RSYNC);
    for gives_up in [false, true] {
        for changes in 1.. {
            let cluster = Cluster::on_storage();
            cluster.changes_left.set(changes);
            let has_ended = cluster.export("--class san").is_ok();
            cluster.changes_left.set(usize::MAX);
            if gives_up && cluster.export("--cancel").is_ok() {
                cluster.expect_running_in(cluster.target());
                assert!(!cluster.source().exists(), "the copy is deleted");
            } else {
                cluster.export("--class san").unwrap();
                cluster.expect_running_in(cluster.source());
                assert!(cluster.target().join("rows").exists());
                let new = &cluster.objects.borrow().volumes[0]["spec"];
                assert!(new["nodeAffinity"].to_string().contains("haone"));
            }
            expect_only_own_objects(&cluster);
            if has_ended {
                assert!(changes > 15);
                break;
            }
        }
    }
}

#[test]
fn a_random_tree_and_an_empty_claim_leave_xfs_with_all_that_they_had() {
    skip_without!(ROOT, RSYNC, XFS);
    for files in [60, 0] {
        let cluster = Cluster::on_storage();
        cluster.objects.borrow_mut().pods.clear();
        cluster.mounted.take();
        fs::remove_dir_all(cluster.target().ancestors().nth(3).unwrap()).unwrap();
        cluster.mount_storage("900M");
        fs::create_dir_all(cluster.target()).unwrap();
        if files > 0 {
            grow(&cluster.target(), 7, files);
        }
        cluster.export("--class san").unwrap();
        expect_same(&cluster.target(), &cluster.source());
        cluster.unmount_storage();
    }
}

#[test]
fn a_volume_with_the_files_of_another_is_neither_overwritten_nor_deleted() {
    skip_without!(ROOT, RSYNC);
    let cluster = Cluster::on_storage();
    fs::create_dir_all(cluster.source().join("theirs")).unwrap();
    for _ in 0..2 {
        let why = cluster.export("--class san").unwrap_err();
        assert!(why.contains("has files already, such as theirs"), "{why}");
    }
    assert!(cluster.import("").unwrap_err().contains("an export of"));
    cluster.export("--cancel").unwrap();
    assert!(cluster.source().join("theirs").exists());
    cluster.expect_running_in(cluster.target());
}

#[test]
fn the_claim_keeps_its_old_volume_while_the_new_one_stays_attached() {
    skip_without!(ROOT, RSYNC);
    let cluster = Cluster::on_storage();
    let attachment = json!({"spec": {"source": {"persistentVolumeName": "fresh"}}});
    cluster.objects.borrow_mut().attachments.push(attachment);
    let why = cluster.export("--class san").unwrap_err();
    assert!(
        why.contains("the detaching") && why.contains("has its old volume"),
        "{why}"
    );
    cluster.expect_running_in(cluster.target());
}

#[test]
fn a_copy_whose_pod_has_ended_is_not_handed_over() {
    skip_without!(ROOT, RSYNC);
    let mut cluster = Cluster::on_storage();
    cluster.after_stop = |cluster| cluster.objects.borrow_mut().pods.truncate(1);
    let why = cluster.export("--class san").unwrap_err();
    assert!(why.contains("pod has ended during the copy"), "{why}");
    cluster.expect_running_in(cluster.target());
}

#[test]
fn an_export_that_could_not_end_well_is_refused_before_any_change() {
    type Change = fn(&mut ScriptedApi<'_>);
    let cases: [(&str, Change); 4] = [
        ("the cluster has nfs", |all| {
            all.classes[0]["metadata"]["name"] = "nfs".into()
        }),
        ("the cluster has none", |all| {
            all.classes[0]["provisioner"] = "two-node-ha/storage".into()
        }),
        ("no controller", |all| {
            all.pods[0]["metadata"]["ownerReferences"] = json!([])
        }),
        ("not on the storage", |all| {
            all.volumes[0]["spec"]["hostPath"]["path"] = "/srv".into()
        }),
    ];
    for (words, change) in cases {
        let cluster = Cluster::on_storage();
        change(&mut cluster.objects.borrow_mut());
        let why = cluster.export("--class san").unwrap_err();
        assert!(why.contains(words), "{why}");
        assert_eq!(cluster.changes_left.get(), usize::MAX);
    }
}
