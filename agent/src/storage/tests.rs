mod claims;
mod snapshots;
mod watched;
mod without_kubelet;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use tempfile::TempDir;
use two_node_ha_command::System;
use two_node_ha_command::scripted::Scripted;
use two_node_ha_disk::effects::{self, Change};
use two_node_ha_disk::power::{self, Loss};
use two_node_ha_kube::scripted::{ScriptedApi, node, pod};
use two_node_ha_kube::survey::Survey;
use two_node_ha_planner::condition::expect_raised;
use two_node_ha_planner::world;

use super::directories::{Directories, data, root};
use super::placement::{Presence, place};
use super::provisioner::Provisioner;
use super::quota::{Quota, Xfs};
use super::*;
use crate::act::tests::Nobody;
use crate::keepers::tests::{Place, play};

#[derive(Default)]
struct Limits(RefCell<BTreeMap<u32, u64>>);

impl Quota for Limits {
    fn set(&self, _: &Path, directory: &Path, project: u32, size: u64) -> Result<(), String> {
        let set = || Ok(self.0.borrow_mut().insert(project, size));
        effects::apply(Change::Other("set the quota of", directory), set)
            .map(drop)
            .map_err(|error| error.to_string())
    }
}

/// A storage with the claims `grows`, `goes` and `unknown`, of 100 bytes and one file each.
struct Site {
    dir: TempDir,
    state: StorageState,
    limits: Limits,
}

impl Site {
    fn new() -> Self {
        let (dir, mut config) = (tempfile::tempdir().unwrap(), world::config());
        config.storage = world::storage();
        config.storage.as_mut().unwrap().volume.mount_point = dir.path().join("mnt");
        let (state, ..) =
            StorageState::new(&config, &Paths::rooted(dir.path().into()), Arc::default()).unwrap();
        fs::create_dir_all(state.paths.run_of_volume()).unwrap();
        let site = Self {
            dir,
            state,
            limits: Limits::default(),
        };
        for name in ["pvc-grows", "pvc-goes", "pvc-unknown"] {
            site.directories()
                .provide(name, "shop/old", 100, false)
                .unwrap();
            fs::write(data(site.point(), name).join("rows"), name).unwrap();
        }
        site
    }

    /// A turn of the storage's keeper. Returns whether something is left to do.
    fn keep(&self, runner: &Scripted) -> bool {
        let place = Place::new(&self.state.config, &self.state.paths);
        let mut keeper = crate::keepers::storage::Storage::default();
        play(&mut keeper, &place.context(&place.outside(runner, &Nobody)))
    }

    fn point(&self) -> &Path {
        &self.state.storage.volume.mount_point
    }

    fn directories(&self) -> Directories<'_> {
        Directories::read(self.point(), &self.limits).unwrap()
    }

    /// The size of a claim whose quota is what its record says.
    fn size(&self, name: &str) -> Option<u64> {
        let record = self.directories().records.remove(name)?;
        (data(self.point(), name).is_dir()
            && self.limits.0.borrow()[&record.project] == record.size)
            .then_some(record.size)
    }

    fn has_rows(&self, name: &str) -> bool {
        data(self.point(), name).join("rows").exists()
    }

    /// One claim is new, one grows, and one is given up.
    fn api(&self) -> ScriptedApi<'_> {
        let volume = |uid: &str, phase: &str| {
            json!({
                "metadata": {"name": format!("pvc-{uid}"), "annotations": {"pv.kubernetes.io/provisioned-by": "two-node-ha/storage"}},
                "spec": {
                    "hostPath": {"path": data(self.point(), &format!("pvc-{uid}"))},
                    "claimRef": {"uid": uid, "namespace": "shop", "name": uid},
                    "persistentVolumeReclaimPolicy": "Delete",
                },
                "status": {"phase": phase},
            })
        };
        let mut grows = claim("grows");
        grows["spec"]["volumeName"] = "pvc-grows".into();
        grows["status"] = json!({"capacity": {"storage": "100"}});
        ScriptedApi {
            volumes: vec![volume("grows", "Bound"), volume("goes", "Released")],
            claims: vec![claim("new"), grows],
            ..ScriptedApi::default()
        }
    }

    fn turn(&self, api: &ScriptedApi<'_>) -> Result<Report, String> {
        self.provision(api, |provisioner| {
            provisioner.take_turn(&Survey::read(api)?)
        })
    }

    fn provision<T>(
        &self,
        api: &dyn two_node_ha_kube::Api,
        work: impl FnOnce(&Provisioner<'_>) -> T,
    ) -> T {
        let provisioner = Provisioner {
            api,
            storage: &self.state.storage,
            runner: &System::new(),
            quota: &self.limits,
            is_served: &|| power::off().is_none(),
            snapshots: &self.state.snapshots,
            is_cloning: &|| false,
        };
        work(&provisioner)
    }
}

fn claim(uid: &str) -> Value {
    json!({
        "metadata": {
            "namespace": "shop", "name": uid, "uid": uid,
            "annotations": {"volume.kubernetes.io/storage-provisioner": "two-node-ha/storage"},
        },
        "spec": {"storageClassName": "two-node-ha", "resources": {"requests": {"storage": "200"}}},
    })
}

#[test]
fn after_a_cut_before_any_change_kubernetes_was_promised_nothing_false_and_the_next_turn_finishes()
{
    for loss in [Loss::Nothing, Loss::Unsynced] {
        for nth in 1.. {
            let site = Site::new();
            let api = site.api();
            let (_, cut) =
                power::cut_before(nth, loss, &site.dir.path().join("undo"), || site.turn(&api));
            for (request, body) in api.changes.take() {
                match request.as_str() {
                    "POST /api/v1/persistentvolumes" => {
                        assert_eq!(site.size("pvc-new"), Some(200), "{cut:?}")
                    }
                    "PATCH /api/v1/persistentvolumes/pvc-grows" => {
                        assert_eq!(site.size("pvc-grows"), Some(200), "{cut:?}")
                    }
                    "DELETE /api/v1/persistentvolumes/pvc-goes" if body["dryRun"].is_null() => {
                        assert!(!site.has_rows("pvc-goes"), "{cut:?}")
                    }
                    _ => {}
                }
            }
            assert_eq!(site.turn(&api).unwrap().failure, None, "{cut:?}");
            assert_eq!(
                ["pvc-new", "pvc-grows", "pvc-goes"].map(|name| site.size(name)),
                [Some(200), Some(200), None],
                "{cut:?}"
            );
            assert!(
                site.has_rows("pvc-grows") && site.has_rows("pvc-unknown"),
                "{cut:?}"
            );
            assert_eq!(fs::read_dir(site.point()).unwrap().count(), 1, "{cut:?}");
            if cut.is_none() {
                // The other kind of cut is skipped wherever everything is flushed.
                assert!(nth > 8 || loss == Loss::Unsynced, "{nth}");
                break;
            }
        }
    }
}

#[test]
fn a_volume_that_is_retained_or_has_changed_keeps_its_data() {
    let site = Site::new();
    let mut retained = site.api();
    retained.volumes[1]["spec"]["persistentVolumeReclaimPolicy"] = "Retain".into();
    let conflict = |request: &str| request.starts_with("DELETE").then_some(409);
    for api in [
        retained,
        ScriptedApi {
            on_request: Some(&conflict),
            ..site.api()
        },
    ] {
        site.turn(&api).unwrap();
        assert!(site.has_rows("pvc-goes"));
        let made = api
            .changes
            .take()
            .into_iter()
            .find(|(request, _)| request.ends_with("volumes"))
            .unwrap();
        assert_eq!(made.1["spec"]["persistentVolumeReclaimPolicy"], "Retain");
    }
}

#[test]
fn a_record_of_the_first_version_is_read_and_never_shrinks() {
    let site = Site::new();
    fs::write(
        root(site.point()).join("pvc-grows/claim.json"),
        include_str!("../../tests/fixtures/v1/claim.json"),
    )
    .unwrap();
    site.turn(&site.api()).unwrap();
    assert_eq!(site.directories().records["pvc-grows"].size, 900);
}

#[test]
fn a_quota_counts_only_if_the_directory_has_it() {
    let (site, runner) = (Site::new(), Scripted::new().answer("xfs_quota", 0, ""));
    assert!(
        Xfs(&runner)
            .set(site.point(), site.point(), 7, 4096)
            .unwrap_err()
            .contains("has set no quota")
    );
}

#[test]
fn what_is_wrong_with_claims_is_named() {
    let site = Site::new();
    let mut api = site.api();
    api.claims[0]["spec"]["dataSource"] = json!({"name": "snapshot"});
    fs::remove_dir_all(root(site.point()).join("pvc-grows")).unwrap();
    let all = site.turn(&api).unwrap().conditions;
    assert!(
        expect_raised("claim-refused", &all)
            .what
            .ends_with(": shop/new")
    );
    assert!(
        expect_raised("claim-without-data", &all)
            .what
            .ends_with(": shop/grows")
    );
    assert!(
        expect_raised("data-without-claim", &all)
            .what
            .ends_with(": pvc-unknown of shop/old")
    );
    assert_eq!([site.size("pvc-new"), site.size("pvc-grows")], [None, None]);

    api.classes
        .push(json!({"metadata": {"name": "two-node-ha"}, "provisioner": "theirs"}));
    *locked(&site.state.report) = site
        .state
        .take_turn(&api, &Nobody, Presence::Served)
        .unwrap();
    expect_raised(
        "claims-not-served",
        &site.state.find_conditions(&site.state.status(&drbd(EQUAL))),
    );
    let sizes = volume_size::Sizes {
        disk: 1 << 20,
        recorded: None,
        drbd: 1 << 20,
        file_system: None,
    };
    let any = sizes.condition(&site.state.config.volume);
    let all = StorageState::adopt(any.clone(), any);
    assert!(
        expect_raised("storage-growing", &all)
            .what
            .starts_with("storage.size is not applied")
    );
    expect_raised("storage-disk", &all);
}

#[test]
fn the_label_leaves_first_and_only_pods_with_our_claims_end_and_never_by_force() {
    let site = Site::new();
    let mut api = ScriptedApi {
        nodes: vec![node("haone"), node("hatwo")],
        ..site.api()
    };
    api.nodes[1]["metadata"]["labels"] = json!({"two-node-ha/storage": "mounted"});
    for (name, node, claim) in [
        ("here", "haone", "grows"),
        ("there", "hatwo", "grows"),
        ("other", "hatwo", "theirs"),
        ("waits", "", "grows"),
    ] {
        let mut pod = pod(name, node, "StatefulSet");
        pod["spec"]["terminationGracePeriodSeconds"] = 0.into();
        pod["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": claim}}]);
        api.pods.push(pod);
    }
    for (presence, changed) in [
        (Presence::Arrived, &["hatwo", "haone", "there"][..]),
        (Presence::Leaving, &["hatwo", "here"]),
        (Presence::Absent, &["hatwo"]),
    ] {
        place(
            &api,
            &site.state.config.nodes[0],
            &site.state.storage,
            presence,
        )
        .unwrap();
        let changes = api.changes.take();
        assert_eq!(
            changes
                .iter()
                .map(|(request, _)| request.rsplit('/').next().unwrap())
                .collect::<Vec<_>>(),
            changed
        );
        assert!(
            changes
                .iter()
                .all(|(_, body)| body["gracePeriodSeconds"] != 0)
        );
    }
    expect_raised(
        "claim-pods-behind",
        &site
            .state
            .take_turn(&api, &Nobody, Presence::Served)
            .unwrap()
            .conditions,
    );
}

#[test]
fn a_pod_without_a_controller_that_a_shutdown_has_kept_is_named_and_not_deleted() {
    let site = Site::new();
    let mut api = site.api();
    for (name, kind) in [("kept", ""), ("replaced", "StatefulSet")] {
        let mut pod = pod(name, "hatwo", kind);
        pod["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": "grows"}}]);
        pod["spec"]["tolerations"][0]["key"] = json!("node.kubernetes.io/out-of-service");
        api.pods.push(pod);
    }
    let report = site
        .state
        .take_turn(&api, &Nobody, Presence::Served)
        .unwrap();
    assert!(
        expect_raised("claim-pods-kept", &report.conditions)
            .what
            .ends_with(": shop/kept on hatwo")
    );
    let mut requests = api.requests();
    requests.retain(|request| request.contains("/pods/"));
    assert_eq!(requests, ["DELETE /api/v1/namespaces/shop/pods/replaced"]);
}

const EQUAL: [&str; 3] = [
    "no",
    "Connected",
    "replication:Established peer-disk:UpToDate",
];
const LOST: [&str; 3] = [
    "fencing",
    "Connecting",
    "replication:Off peer-disk:DUnknown",
];

fn drbd([suspended, connection, peer]: [&str; 3]) -> Scripted {
    let events = format!(
        "exists resource name:r1 role:Primary suspended:{suspended}\n\
         exists connection name:r1 conn-name:peer connection:{connection} role:Secondary\n\
         exists device name:r1 volume:0 minor:1 disk:UpToDate\n\
         exists peer-device name:r1 conn-name:peer volume:0 {peer}\nexists -\n"
    );
    let cluster = include_str!("../../../crates/pacemaker/tests/fixtures/healthy.3.0.0.xml");
    Scripted::new()
        .file("/proc/drbd", "version: 8.4.11 (api:1/proto:86-101)\n")
        .answer("drbdsetup", 0, events)
        .answer("drbdadm", 0, "")
        .answer(
            "crm_mon",
            0,
            cluster.replace("alpha", "haone").replace("beta", "hatwo"),
        )
        .answer("cibadmin", 0, "<constraints/>")
}

#[test]
fn fence_peer_is_asked_again_for_suspended_writes_except_in_a_split_brain() {
    for (state, is_split, asks) in [
        (EQUAL, false, false),
        (LOST, false, true),
        (LOST, true, false),
    ] {
        let (site, runner) = (Site::new(), drbd(state));
        let event = |resource: &str| two_node_ha_events::Event {
            resource: Some(resource.into()),
            ..two_node_ha_events::Event::new(Handler::SplitBrain)
        };
        assert_eq!(
            site.state
                .take_event(&event(if is_split { "r1" } else { "r0" })),
            is_split
        );
        assert_eq!(site.keep(&runner), state != EQUAL);
        assert_eq!(runner.calls().contains(&"drbdadm connect r1".into()), asks);
        assert_eq!(site.state.confirm(&runner).is_ok(), state == EQUAL);
    }
}

#[test]
fn drbd_is_not_connected_again_during_a_resolution() {
    let (site, runner) = (Site::new(), drbd(LOST));
    fs::create_dir_all(site.state.paths.state()).unwrap();
    fs::write(site.state.paths.resolution(), "").unwrap();
    assert!(site.keep(&runner));
    assert!(!runner.calls().contains(&"drbdadm connect r1".into()));
}

#[test]
fn a_report_of_drbd_counts_as_news_until_it_is_recorded() {
    let (dir, mut config) = (tempfile::tempdir().unwrap(), world::config());
    config.storage = world::storage();
    let (state, _, replica) =
        StorageState::new(&config, &Paths::rooted(dir.path().into()), Arc::default()).unwrap();
    let (name, mut follow) = (&state.config.volume.resource, state.follow_drbd());
    let peer = format!("name:{name} peer-node-id:0 conn-name:peer");
    for line in [
        format!("exists resource name:{name} role:Primary suspended:no"),
        format!("exists connection {peer} connection:Connected role:Secondary"),
        format!("exists device name:{name} volume:0 minor:1 disk:UpToDate"),
        format!("exists peer-device {peer} volume:0 replication:Established peer-disk:UpToDate"),
        "exists -".into(),
        format!("change peer-device {peer} volume:0 replication:VerifyS"),
        format!("change peer-device {peer} volume:0 replication:Established"),
    ] {
        follow(&line);
    }
    let news = || state.keepers.storage_news.load(Ordering::SeqCst);
    let (forward, messages) = channel();
    let sent = replica.try_iter().flat_map(|one| forward.send(one)).count();
    assert!(sent > 0 && news() == sent, "{sent} {}", news());
    drop(forward);
    state.keep_trust(CopyTrust::read_or_doubt(&state.paths), &messages);
    assert_eq!(news(), 0);
}

/// A cluster in which the pod `db` has a claim on the storage.
fn with_database<'a>(site: &Site) -> ScriptedApi<'a> {
    let mut api = ScriptedApi {
        nodes: vec![node("haone"), node("hatwo")],
        ..ScriptedApi::default()
    };
    api.add_with_volume(
        pod("db", "haone", "StatefulSet"),
        json!({"hostPath": {"path": data(site.point(), "pvc-grows")}}),
    );
    api
}

#[test]
fn a_pod_without_a_ready_container_is_reported_after_minutes() {
    let (site, mut unready, began) = (Site::new(), conditions::Unready::default(), Instant::now());
    let mut api = with_database(&site);
    let mut look = |ready: bool, second| {
        api.pods[0]["status"]["containerStatuses"] = json!([{"ready": false}, {"ready": ready}]);
        let survey = Survey::read(&api).unwrap();
        unready.update(
            &survey.list_on_storage(&site.state.storage),
            began + Duration::from_secs(second),
        )
    };
    assert_eq!(
        [
            look(false, 0),
            look(true, 100),
            look(false, 200),
            look(false, 379)
        ],
        [None, None, None, None]
    );
    assert!(
        expect_raised("claim-pods-down", look(false, 380).as_slice())
            .what
            .contains("shop/db")
    );
}
