//! Restores against a model of Kubernetes and the agent, with one pod that has two claims. The lab has the real ones.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use two_node_ha_kube::scripted::{ScriptedApi, pod};
use two_node_ha_kube::{Api, ApiError, Method, claim};
use two_node_ha_planner::claims::listing::{self, Content, Entry, State};
use two_node_ha_planner::claims::{Directory, View};
use two_node_ha_planner::world;
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_repository::fill::Quota;
use two_node_ha_repository::manifest::Saved;
use two_node_ha_site::workloads::claim_pods::ClaimPods;

use super::*;

const BOTH: [&str; 2] = ["db", "log"];
const POLICY: &str = "persistentVolumeReclaimPolicy";

#[derive(Default)]
struct Cluster {
    objects: RefCell<ScriptedApi<'static>>,
    /// With a word for its files.
    directories: RefCell<BTreeMap<String, (Directory, &'static str)>>,
    /// The files on which the pod runs.
    running: Cell<Option<&'static str>>,
    /// After so many more changes nothing has an effect, as if the command were killed.
    changes_left: Cell<usize>,
    is_all: bool,
    quota: Quota,
    /// The largest directory that it has room for.
    room: Option<u64>,
    /// Each size that a directory has got.
    sizes: RefCell<Vec<u64>>,
}

fn refuse(status: u16) -> ApiError {
    ApiError {
        request: String::new(),
        status: Some(status),
        why: status.to_string(),
    }
}

impl Cluster {
    fn new(has_data: bool) -> Self {
        let mut cluster = Self {
            changes_left: usize::MAX.into(),
            is_all: !has_data,
            ..Self::default()
        };
        let objects = cluster.objects.get_mut();
        for name in BOTH {
            objects.add_with_volume(
                pod(name, "haone", "StatefulSet"),
                json!({"hostPath": {"path": format!("/mnt/drbd1/claims/{name}/data")}, POLICY: "Delete"}),
            );
            objects.volumes.last_mut().unwrap()["metadata"]["labels"] = json!({"tier": name});
            cluster.directories.get_mut().extend(has_data.then(|| {
                (
                    name.into(),
                    (
                        Directory {
                            claim: format!("shop/{name}"),
                            ..Directory::default()
                        },
                        "old",
                    ),
                )
            }));
        }
        objects.pods.truncate(1);
        objects.pods[0]["spec"]["volumes"] =
            json!(BOTH.map(|name| json!({"persistentVolumeClaim": {"claimName": name}})));
        cluster
    }

    fn restore(&self, claims: &[&str], new_name: Option<&str>) -> Result<Vec<String>, Error> {
        let saved: Vec<_> = claims
            .iter()
            .map(|name| Saved {
                claim: format!("shop/{name}"),
                ..Saved::default()
            })
            .collect();
        let restore = Restore {
            storage: &world::storage().unwrap(),
            pods: ClaimPods {
                api: self,
                within: Duration::ZERO,
            },
            order: &|order| self.obey(order),
            fill: &|_, data| {
                for files in ["half", "saved"] {
                    self.admit(1)?;
                    self.directories
                        .borrow_mut()
                        .get_mut(data.iter().nth(4).unwrap().to_str().unwrap())
                        .unwrap()
                        .1 = files;
                }
                Ok(())
            },
            wanted: &Vec::from_iter(saved.iter().map(|one| {
                let mut wanted = Wanted::new("", one, new_name);
                wanted.quota = self.quota;
                wanted
            })),
            is_all: self.is_all,
        };
        restore.check()?;
        restore.fetch()?;
        restore.replace()?;
        restore.list_unrestored().map(Vec::from_iter)
    }

    fn cancel(&self) -> Result<(), Error> {
        let cancel = Cancel {
            storage: &world::storage().unwrap(),
            pods: ClaimPods {
                api: self,
                within: Duration::ZERO,
            },
            order: &|order| self.obey(order),
        };
        cancel.carry_out(&cancel.plan(&[])?)
    }

    /// The pod starts as soon as it can.
    fn admit(&self, cost: usize) -> Result<(), ApiError> {
        let find = |name| {
            self.find_volume(name)
                .and_then(|_| Some(self.directories.borrow().get(name)?.1))
        };
        if let (None, [Some(db), Some(log)]) = (self.running.get(), BOTH.map(find)) {
            assert!(
                db != "half" && (db == log || log == "empty"),
                "the pod starts on {db} and {log}"
            );
            self.running.set(Some(db));
        }
        let left = self.changes_left.get();
        self.changes_left.set(left.saturating_sub(cost));
        if left == 0 { Err(refuse(403)) } else { Ok(()) }
    }

    fn find_volume(&self, name: &str) -> Option<usize> {
        self.objects
            .borrow()
            .volumes
            .iter()
            .position(|one| one["metadata"]["name"] == name)
    }

    fn list(&self) -> Vec<Entry> {
        let (api, all) = (&*self.objects.borrow(), self.directories.borrow());
        let directories = all
            .iter()
            .map(|(name, own)| (name.clone(), own.0.clone()))
            .collect();
        let view = View {
            root: "/mnt/drbd1/claims".into(),
            volumes: claim::list_volumes(api).unwrap(),
            claims: claim::list(api).unwrap(),
            directories,
            ..View::default()
        };
        listing::list(&view)
            .into_iter()
            .map(|one| Entry {
                content: all.get(&one.volume).map(|_| Content::default()),
                ..one
            })
            .collect()
    }

    fn obey(&self, order: ClaimsOrder) -> Result<Vec<Entry>, Error> {
        self.admit((order != ClaimsOrder::Look).into())?;
        let (before, mut all) = (self.list(), self.directories.borrow_mut());
        if let ClaimsOrder::Reserve { size, .. } | ClaimsOrder::Resize { size, .. } = order {
            if self.room.is_some_and(|room| size > room) {
                return Err(Error::Refused("no room".into()));
            }
            self.sizes.borrow_mut().push(size);
        }
        match order {
            ClaimsOrder::Reserve { volume, claim, .. } => assert!(
                all.entry(volume)
                    .or_insert((
                        Directory {
                            claim,
                            is_importing: true,
                            ..Directory::default()
                        },
                        "empty"
                    ))
                    .0
                    .is_importing
            ),
            ClaimsOrder::Complete(volume) => all.get_mut(&volume).unwrap().0.is_importing = false,
            ClaimsOrder::Adopt { from, to, claim } => {
                assert!(
                    before
                        .iter()
                        .any(|one| one.volume == from && one.state == State::NoVolume)
                );
                assert!(
                    !BOTH.contains(&&*from) || self.running.get().is_none(),
                    "it is renamed beneath its pod"
                );
                let (own, files) = all.remove(&from).unwrap();
                assert!(
                    all.insert(to, (Directory { claim, ..own }, files))
                        .is_none()
                );
            }
            ClaimsOrder::Abandon(volume) => assert_ne!(all.remove(&volume).unwrap().1, "old"),
            _ => {}
        }
        drop(all);
        Ok(self.list())
    }

    /// Fails unless there are only the two volumes, as they were at first.
    #[track_caller]
    fn expect_same_volumes(&self) {
        let volumes = &self.objects.borrow().volumes;
        assert_eq!(volumes.len(), 2, "{volumes:?}");
        for name in BOTH {
            let own = &volumes[self.find_volume(name).unwrap()];
            let path = format!("/mnt/drbd1/claims/{name}/data");
            assert_eq!(own["spec"]["hostPath"]["path"], path);
            assert_eq!(own["spec"][POLICY], "Delete");
            assert_eq!(own["metadata"]["labels"], json!({"tier": name}));
            let metadata = own["metadata"].to_string();
            assert!(!metadata.contains("-policy") && !metadata.contains("deletionTimestamp"));
        }
    }

    fn count(&self, files: &str) -> usize {
        self.directories
            .borrow()
            .values()
            .filter(|one| one.1 == files)
            .count()
    }
}

impl Api for Cluster {
    fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Vec<u8>, ApiError> {
        self.admit(0)?;
        match path.split_once("persistentvolumes/") {
            Some((_, name)) => Ok(self.objects.borrow().volumes
                [self.find_volume(name).ok_or(refuse(404))?]
            .to_string()
            .into()),
            None => self.objects.borrow().get(path, query),
        }
    }

    fn change(&self, method: Method, path: &str, body: &Value) -> Result<(), ApiError> {
        self.admit(1)?;
        let (last, mut body) = (path.rsplit('/').next().unwrap(), body.clone());
        let (volume, mut objects) = (self.find_volume(last), self.objects.borrow_mut());
        if let Some(metadata) = body["metadata"].as_object_mut() {
            metadata.retain(|_, value| !value.is_null());
        }
        match (method, last) {
            _ if path.contains("/pods/") => {
                objects.pods[0]["metadata"]["uid"] = self.changes_left.get().to_string().into();
                self.running.take();
            }
            (Method::POST, "persistentvolumes") => objects.volumes.push(body),
            (Method::POST, "persistentvolumeclaims") => {
                (body["metadata"]["namespace"], body["metadata"]["uid"]) =
                    ("shop".into(), "new".into());
                objects.claims.push(body);
            }
            (Method::DELETE, _) if path.contains("persistentvolumes/") => {
                objects.volumes[volume.unwrap()]["metadata"]["deletionTimestamp"] = "now".into();
            }
            (Method::PATCH, _) if body["spec"].is_null() && path.contains("persistentvolumes/") => {
                drop(objects.volumes.remove(volume.unwrap()))
            }
            (Method::PATCH, _) if path.contains("persistentvolumes/") => {
                let own = &mut objects.volumes[volume.unwrap()];
                own["spec"][POLICY] = body["spec"][POLICY].take();
                own["metadata"]["annotations"] = body["metadata"]["annotations"].take();
            }
            _ => {}
        }
        Ok(())
    }
}

#[test]
fn a_restore_that_is_killed_after_any_change_goes_on_keeps_the_old_data_and_starts_no_pod_on_a_mixture()
 {
    for has_data in [true, false] {
        for changes in 1.. {
            let cluster = Cluster::new(has_data);
            cluster.changes_left.set(changes);
            if cluster.restore(&BOTH, None).is_ok() {
                assert!(changes > 10);
                break;
            }
            cluster.changes_left.set(usize::MAX);
            cluster.restore(&BOTH, None).unwrap();
            assert_eq!(
                (cluster.running.get(), cluster.count("old")),
                (Some("saved"), 2 * usize::from(has_data)),
                "{changes}"
            );
            cluster.expect_same_volumes();
        }
    }
}

#[test]
fn a_restore_that_is_killed_after_any_change_can_be_given_up_also_if_that_is_killed() {
    for changes in 1.. {
        for more in 1.. {
            let cluster = Cluster::new(true);
            cluster.changes_left.set(changes);
            if cluster.restore(&BOTH, None).is_ok() {
                assert!(changes > 10);
                assert!(cluster.cancel().is_err());
                return;
            }
            cluster.changes_left.set(more);
            if cluster
                .directories
                .borrow()
                .get("db")
                .is_some_and(|own| own.1 == "saved")
            {
                let why = cluster.cancel().unwrap_err().to_string();
                let is_whole = cluster.directories.borrow().contains_key("log");
                assert!(is_whole || why.contains("two different days"), "{why}");
                break;
            }
            let has_ended = cluster.cancel().is_ok();
            cluster.changes_left.set(usize::MAX);
            let _ = cluster.cancel();
            cluster.admit(0).unwrap();
            assert_eq!(cluster.running.get(), Some("old"), "{changes} {more}");
            assert!(
                cluster.list().iter().all(|one| one.state == State::Bound),
                "{changes} {more}: {:?}",
                cluster.list()
            );
            cluster.expect_same_volumes();
            if has_ended {
                break;
            }
        }
    }
}

#[test]
fn the_data_of_a_claim_that_was_deleted_during_a_restore_is_retained_when_that_is_given_up() {
    let without_volume = |changes: usize| {
        let cluster = Cluster::new(true);
        cluster.changes_left.set(changes);
        cluster.restore(&BOTH, None).unwrap_err();
        cluster.find_volume("db").is_none().then_some(cluster)
    };
    let cluster = (1..).find_map(without_volume).unwrap();
    cluster.changes_left.set(usize::MAX);
    cluster.objects.borrow_mut().claims[0]["metadata"]["deletionGracePeriodSeconds"] = 0.into();
    cluster.cancel().unwrap();
    let own = &cluster.objects.borrow().volumes[cluster.find_volume("db").unwrap()];
    assert_eq!(own["spec"][POLICY], "Retain");
}

#[test]
fn a_claim_has_the_ample_room_while_it_is_fetched_or_else_the_least() {
    let own = Content::default().choose_size();
    for (room, during) in [
        (90 << 20, Some(90 << 20)),
        (89 << 20, Some(9 << 20)),
        (8 << 20, None),
    ] {
        let cluster = Cluster {
            quota: Quota {
                ample: 90 << 20,
                least: 9 << 20,
            },
            room: Some(room),
            ..Cluster::new(true)
        };
        let restored = cluster.restore(&BOTH, None);
        assert_eq!(restored.is_ok(), during.is_some());
        let expected = during.map_or(vec![own, own], |during| {
            vec![own, own, during, own, during, own]
        });
        assert!(
            cluster.sizes.borrow().starts_with(&expected),
            "{:?}",
            cluster.sizes
        );
    }
}

#[test]
fn a_copy_under_a_new_name_goes_on_after_a_kill_and_touches_nothing_else() {
    // The ninth change is the last.
    for changes in 1..9 {
        let cluster = Cluster::new(true);
        cluster.changes_left.set(changes);
        assert!(cluster.restore(&["db"], Some("shop/copy")).is_err());
        cluster.changes_left.set(usize::MAX);
        cluster.restore(&["db"], Some("shop/copy")).unwrap();
        assert!(cluster.list().iter().all(|one| one.state == State::Bound));
        assert_eq!(
            (cluster.running.get(), cluster.count("saved")),
            (Some("old"), 1)
        );
        assert!(
            cluster
                .restore(&["db"], Some("shop/copy"))
                .unwrap_err()
                .to_string()
                .contains("exists already")
        );
    }
}

#[test]
fn only_a_claim_that_has_opted_out_begins_empty() {
    for mode in ["off", "freeze"] {
        let cluster = Cluster::new(false);
        cluster.objects.borrow_mut().claims[1]["metadata"]["annotations"] =
            json!({"two-node-ha/backup": mode});
        assert_eq!(
            cluster.restore(&["db"], None).unwrap().is_empty(),
            mode == "off"
        );
        assert_eq!(cluster.running.get().is_some(), mode == "off");
    }
}

#[test]
fn what_would_lose_a_pod_or_touch_other_files_is_refused_before_any_change() {
    type Change = fn(&mut ScriptedApi<'_>);
    let cases: [(&str, Change); 4] = [
        ("no controller", |all| {
            all.pods[0]["metadata"]["ownerReferences"] = json!([])
        }),
        ("being deleted", |all| {
            all.claims[0]["metadata"]["deletionGracePeriodSeconds"] = 0.into()
        }),
        ("no volume of its own", |all| {
            all.volumes[0]["spec"]["hostPath"]["path"] = "/srv".into()
        }),
        ("no volume of its own", |all| {
            all.volumes[1]["spec"]["hostPath"] = all.volumes[0]["spec"]["hostPath"].clone()
        }),
    ];
    for (words, change) in cases {
        let cluster = Cluster::new(true);
        change(&mut cluster.objects.borrow_mut());
        let why = cluster.restore(&["db"], None).unwrap_err().to_string();
        assert!(
            why.contains(words) && cluster.changes_left.get() == usize::MAX,
            "{why}"
        );
    }
}

#[test]
fn a_claim_that_is_refused_holds_up_no_other_of_a_whole_site() {
    let cluster = Cluster::new(false);
    cluster.objects.borrow_mut().volumes[0]["spec"]["hostPath"]["path"] = "/srv".into();
    cluster.objects.borrow_mut().volumes[1]["spec"]["hostPath"]["path"] =
        "/mnt/drbd1/claims/by-hand/data".into();
    assert_eq!(cluster.restore(&BOTH, None).unwrap(), ["shop/db"]);
    assert_eq!(cluster.directories.borrow()["by-hand"].1, "saved");
}

#[test]
fn a_refused_claim_with_data_is_not_left_beside_a_restored_one() {
    let cluster = Cluster {
        is_all: true,
        ..Cluster::new(true)
    };
    cluster.objects.borrow_mut().claims[0]["metadata"]["deletionGracePeriodSeconds"] = 0.into();
    assert!(cluster.restore(&BOTH, None).is_err());
    assert_eq!(cluster.running.get(), Some("old"));
}
