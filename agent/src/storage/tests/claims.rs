use two_node_ha_planner::claims::listing::{Content, State};

use super::super::conditions::{Unscheduled, check};
use super::*;

fn user(node: &str, claim: &str) -> Value {
    let mut pod = pod(claim, node, "StatefulSet");
    pod["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": claim}}]);
    pod
}

#[test]
fn a_pod_stays_whose_claim_only_has_the_name_of_a_released_volumes() {
    let site = Site::new();
    let mut api = site.api();
    let mut reused = claim("goes");
    (reused["metadata"]["uid"], reused["spec"]["volumeName"]) =
        ("another".into(), "on-the-spare".into());
    api.claims.push(reused);
    api.pods.push(user("hatwo", "goes"));
    site.state
        .take_turn(&api, &Nobody, Presence::Served)
        .unwrap();
    assert!(
        !api.requests()
            .iter()
            .any(|request| request.contains("/pods/"))
    );
}

#[test]
fn the_volume_of_a_pods_scratch_claim_goes_with_it() {
    let site = Site::new();
    let mut api = site.api();
    api.claims[0]["metadata"]["ownerReferences"] = json!([{"kind": "Pod", "controller": true}]);
    site.turn(&api).unwrap();
    let made = api
        .changes
        .take()
        .into_iter()
        .find(|(request, _)| request.ends_with("volumes"));
    assert_eq!(
        made.unwrap().1["spec"]["persistentVolumeReclaimPolicy"],
        "Delete"
    );
}

#[test]
fn one_damaged_record_holds_up_no_other_claim() {
    let site = Site::new();
    let damaged = root(site.point()).join("pvc-damaged");
    fs::create_dir(&damaged).unwrap();
    fs::write(damaged.join("claim.json"), "{").unwrap();
    expect_raised(
        "claim-record-damaged",
        &site.turn(&site.api()).unwrap().conditions,
    );
    assert_eq!(site.size("pvc-new"), Some(200));
}

#[test]
fn a_claim_is_full_by_its_bytes_or_by_its_files_and_a_released_one_never() {
    let find = |state, bytes, files| {
        let content = Some(Content {
            bytes,
            files,
            max_files: 100,
            ..Content::default()
        });
        check(
            &vec![
                Entry {
                    claim: "a".into(),
                    state,
                    size: 100,
                    content,
                    ..Entry::default()
                };
                7
            ],
            "",
        )
    };
    assert!(
        expect_raised("claim-full", &find(State::Bound, 96, 2))
            .what
            .ends_with("a and 2 more")
    );
    expect_raised("claim-full", &find(State::Bound, 2, 96));
    assert_eq!(find(State::Bound, 95, 95), []);
    assert_eq!(find(State::Released, 100, 100), []);
}

#[test]
fn the_list_has_each_state_with_its_pods() {
    let site = Site::new();
    let api = ScriptedApi {
        pods: vec![user("haone", "grows"), user("hatwo", "goes")],
        ..site.api()
    };
    let report = site.turn(&api).unwrap();
    let lines: Vec<_> = report
        .entries
        .iter()
        .map(|one| format!("{} {} {}", one.claim, one.state.name(), one.pods.len()))
        .collect();
    assert_eq!(
        lines,
        [
            "shop/goes released 0",
            "shop/grows bound 1",
            "shop/new pending 0",
            "shop/old no-volume 0"
        ]
    );
    assert_eq!(report.usage.unwrap().released, 200);
}

#[test]
fn a_mode_is_set_when_the_annotation_changes_and_is_then_left_to_the_pods() {
    let site = Site::new();
    let mut api = site.api();
    let mode = |name| site.directories().measure(name).unwrap().mode;
    api.claims
        .iter_mut()
        .for_each(|one| one["metadata"]["annotations"]["two-node-ha/mode"] = "750".into());
    site.turn(&api).unwrap();
    assert_eq!(["pvc-new", "pvc-grows"].map(mode), ["0750"; 2]);
    effects::set_mode(&data(site.point(), "pvc-grows"), 0o700).unwrap();
    site.turn(&api).unwrap();
    assert_eq!(mode("pvc-grows"), "0700");
}

#[test]
fn a_cordoned_spare_and_a_pod_that_stays_without_a_node_are_reported() {
    let site = Site::new();
    let mut api = ScriptedApi {
        nodes: vec![node("haone"), node("hatwo")],
        pods: vec![
            user("haone", "grows"),
            user("", "grows"),
            user("", "theirs"),
        ],
        ..site.api()
    };
    assert_eq!(
        site.state
            .take_turn(&api, &Nobody, Presence::Served)
            .unwrap()
            .spare_unfit,
        None
    );
    api.nodes[1]["spec"]["unschedulable"] = true.into();
    let report = site
        .state
        .take_turn(&api, &Nobody, Presence::Served)
        .unwrap();
    assert_eq!(report.spare_unfit.unwrap().0, "it is cordoned");
    let (mut waiting, survey, now) = (
        Unscheduled::default(),
        Survey::read(&api).unwrap(),
        Instant::now(),
    );
    let late = [0, 30, 60].map(|seconds| {
        waiting
            .update(&survey, &report.entries, now + Duration::from_secs(seconds))
            .join(" ")
    });
    assert_eq!(late, ["", "", "shop/grows"]);
}

fn reserve(volume: &str, size: u64) -> ClaimsOrder {
    ClaimsOrder::Reserve {
        volume: volume.into(),
        claim: "shop/db".into(),
        size,
    }
}

fn adopt(from: &str, to: &str) -> ClaimsOrder {
    ClaimsOrder::Adopt {
        from: from.into(),
        to: to.into(),
        claim: "shop/new".into(),
    }
}

#[test]
fn no_order_of_an_import_touches_data_that_pods_may_have_written() {
    let site = Site::new();
    let order = |order: &ClaimsOrder| {
        site.provision(&site.api(), |provisioner| provisioner.carry_out(order))
    };
    let abandon = |name: &str| ClaimsOrder::Abandon(name.into());
    expect_raised(
        "import-unfinished",
        &check(&order(&reserve("half", 5)).unwrap(), ""),
    );
    expect_raised(
        "claim-restore-unfinished",
        &check(&order(&reserve("restoring-1", 5)).unwrap(), ""),
    );
    order(&ClaimsOrder::Complete("restoring-1".into())).unwrap();
    let left = order(&abandon("restoring-1")).unwrap();
    assert!(left.iter().all(|one| one.volume != "restoring-1"));
    order(&reserve("whole", 5)).unwrap();
    order(&ClaimsOrder::Complete("whole".into())).unwrap();
    for refused in [
        reserve("whole", 5),
        reserve("pvc-grows", 5),
        reserve("../out", 5),
        reserve("huge", u64::MAX),
        abandon("whole"),
        ClaimsOrder::Resize {
            volume: "pvc-grows".into(),
            size: 1,
        },
        adopt("half", "pvc-new"),
        adopt("pvc-grows", "pvc-new"),
        adopt("pvc-goes", "pvc-new"),
        adopt("whole", "pvc-grows"),
        adopt("whole", "../out"),
    ] {
        assert!(order(&refused).is_err(), "{refused:?}");
    }
    order(&abandon("half")).unwrap();
    assert_eq!([site.size("half"), site.size("whole")], [None, Some(5)]);
}

#[test]
fn an_adoption_that_is_cut_anywhere_ends_with_the_claim_on_its_data() {
    for nth in 1.. {
        let site = Site::new();
        let order = || {
            site.provision(&site.api(), |provisioner| {
                provisioner.carry_out(&adopt("pvc-unknown", "pvc-new"))
            })
        };
        let (_, cut) = power::cut_before(nth, Loss::Nothing, &site.dir.path().join("undo"), order);
        let _ = order();
        site.turn(&site.api()).unwrap();
        assert!(
            site.has_rows("pvc-new") && site.size("pvc-new") == Some(200),
            "{cut:?}"
        );
        if cut.is_none() {
            return assert!(nth > 2);
        }
    }
}

#[test]
fn a_claim_in_use_on_a_nodes_own_disk_is_a_condition_until_it_is_annotated() {
    let site = Site::new();
    let mut api = ScriptedApi {
        pods: vec![user("haone", "grows")],
        ..site.api()
    };
    for name in ["local", "idle"] {
        api.add_with_volume(
            pod(name, "hatwo", "StatefulSet"),
            json!({"hostPath": {"path": "/var/snap/microk8s/common/x"}}),
        );
    }
    api.pods.pop();
    let all = site.turn(&api).unwrap().conditions;
    let found = expect_raised("claim-unreplicated", &all);
    assert!(
        found.what.ends_with(": shop/local") && found.advice().contains("claims import shop/local"),
        "{found:?}"
    );
    api.claims[2]["metadata"]["annotations"] = json!({"two-node-ha/unreplicated": "true"});
    assert!(!site.turn(&api).unwrap().conditions.contains(&found));
}

#[test]
fn an_unfinished_export_is_one_condition_with_its_command() {
    let site = Site::new();
    let mut api = site.api();
    for name in ["db", "exporting-db"] {
        api.add_with_volume(
            pod(name, "haone", ""),
            json!({"hostPath": {"path": "/srv"}}),
        );
    }
    api.pods.retain(|pod| pod["metadata"]["name"] != "db");
    api.claims.last_mut().unwrap()["spec"]["storageClassName"] = "san".into();
    let all = site.turn(&api).unwrap().conditions;
    let advice = expect_raised("export-unfinished", &all).advice();
    assert!(
        advice.contains("claims export shop/db --class san"),
        "{advice}"
    );
    assert!(all.iter().all(|one| !one.what.contains("exporting-db")));
}

#[test]
fn a_new_claim_has_the_group_of_its_pod_before_it_has_a_volume_and_a_reader_changes_nothing() {
    use std::os::unix::fs::MetadataExt as _;
    let site = Site::new();
    let mut api = ScriptedApi {
        pods: vec![user("", "new"), user("haone", "grows")],
        ..site.api()
    };
    let group = site.point().metadata().unwrap().gid();
    api.pods.iter_mut().for_each(|pod| {
        pod["spec"]["securityContext"] = json!({"fsGroup": group, "runAsUser": 999})
    });
    assert_eq!(site.turn(&api).unwrap().chores.len(), 1);
    assert_eq!(site.directories().measure("pvc-new").unwrap().mode, "2777");
    api.pods[1]["spec"]["volumes"][0]["persistentVolumeClaim"]["readOnly"] = true.into();
    assert_eq!(site.turn(&api).unwrap().chores, []);
}
