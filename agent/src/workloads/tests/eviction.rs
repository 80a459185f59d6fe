//! The way from a fencing to the free names of the pods.

use std::cell::Cell;
use std::rc::Rc;

use two_node_ha_command::Runner as _;
use two_node_ha_kube::served::Served;
use two_node_ha_kube::{Api, ApiError, KubeClient, Method};

use super::*;
use crate::view::kubernetes::scale::compare;
use crate::view::kubernetes::tests::Cluster;

fn list_graces(api: &ScriptedApi<'_>) -> Vec<u64> {
    let changes = api.changes.take().into_iter();
    changes
        .filter_map(|(_, body)| body["gracePeriodSeconds"].as_u64())
        .collect()
}

#[test]
fn a_name_is_freed_in_the_same_turn_only_if_the_pod_terminates_and_the_peer_is_still_fenced_and_marked()
 {
    for (trouble, graces) in [
        ("", &[30, 0][..]),
        ("join", &[30]),
        ("contact", &[30]),
        ("mark", &[30]),
        ("pod", &[]),
    ] {
        let root = tempfile::tempdir().unwrap();
        let (config, state, has_joined) = (config(), started(&root), Rc::new(Cell::new(false)));
        let seen = Rc::clone(&has_joined);
        let runner = Scripted::new().answer_with("", move |call| {
            pacemaker("success", if seen.get() { "<lrm/>" } else { "" }).run(call)
        });
        let meanwhile = |request: &str| {
            match (trouble, request) {
                ("join", DELETE) => has_joined.set(true),
                ("contact", DELETE) => state.contact(),
                ("mark", PATCH_BETA) | ("pod", DELETE) => return Some(409),
                _ => {}
            }
            None
        };
        let api = ScriptedApi {
            pods: vec![pod("db-0", "beta", "StatefulSet")],
            on_request: Some(&meanwhile),
            ..cluster()
        };
        let mut mover = Mover::new(&config, &runner, &state).unwrap();
        mover.turn(&api, Instant::now());
        assert_eq!(list_graces(&api), graces, "{trouble}");
    }
}

#[test]
fn a_node_evicts_only_after_the_deletion_of_its_statefulsets_pods_and_keeps_no_taint_of_ours() {
    let root = tempfile::tempdir().unwrap();
    let (state, mut api) = (started(&root), cluster());
    let closing = json!({"key": "two-node-ha/fenced", "effect": "NoSchedule"});
    let theirs = node("beta")["spec"]["taints"][0].clone();
    let play = |api: &ScriptedApi<'_>| {
        turn(&state, api);
        let changes = api.changes.take().into_iter();
        Vec::from_iter(changes.map(|(_, body)| body["spec"]["taints"].clone()))
    };
    assert_eq!(play(&api), [json!([theirs, closing]), Value::Null]);
    api.nodes[1]["spec"]["taints"] = json!([theirs, closing]);
    assert_eq!(play(&api), [Value::Null, json!([theirs, taint()])]);

    state.contact();
    assert_eq!(play(&api), [json!([theirs])]);
    // Somebody else has marked the node meanwhile.
    api.nodes[1]["spec"]["taints"] = json!([closing, taint()]);
    assert_eq!(play(&api), [json!([taint()])]);
}

#[test]
fn pacemaker_is_asked_once_while_the_datastore_loads() {
    let root = tempfile::tempdir().unwrap();
    let (config, runner, state) = (config(), pacemaker("success", ""), started(&root));
    let mut mover = Mover::new(&config, &runner, &state).unwrap();
    mover.stand_by(false);
    let api = OnlyCache(cluster());
    mover.turn(&api, Instant::now());
    assert_eq!(api.0.requests(), [PATCH_BETA, DELETE]);
    let asked = runner.calls().len();
    assert_eq!(mover.turn(&api, Instant::now()), Next::Soon);
    assert_eq!(runner.calls().len(), asked);
}

/// An API server that fails each read that needs the datastore.
struct OnlyCache<'a>(ScriptedApi<'a>);

impl Api for OnlyCache<'_> {
    fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Vec<u8>, ApiError> {
        match query.contains(&("resourceVersion", "0")) || !query.contains(&("continue", "")) {
            true => self.0.get(path, query),
            false => ScriptedApi {
                on_request: Some(&|_| Some(500)),
                ..cluster()
            }
            .get(path, query),
        }
    }

    fn change(&self, method: Method, path: &str, body: &Value) -> Result<(), ApiError> {
        self.0.change(method, path, body)
    }
}

#[test]
fn the_pods_with_claims_are_ended_and_deleted_first() {
    let root = tempfile::tempdir().unwrap();
    let mut api = ScriptedApi {
        pods: vec![
            pod("web", "beta", "ReplicaSet"),
            pod("cache", "beta", "StatefulSet"),
        ],
        ..marked()
    };
    api.add_with_volume(pod("db", "beta", "StatefulSet"), json!({}));
    turn(&started(&root), &api);
    let requests = api.requests();
    let names = requests.iter().filter_map(|one| one.split("/pods/").nth(1));
    let wanted = ["db", "cache", "db", "cache", "web/status"];
    assert_eq!(Vec::from_iter(names), wanted);
}

#[test]
fn no_pod_is_deleted_by_what_a_lost_watch_has_last_shown() {
    let (root, config, runner) = (
        tempfile::tempdir().unwrap(),
        config(),
        pacemaker("success", ""),
    );
    let (state, kubernetes) = (started(&root), Cluster::start(config.clone()));
    kubernetes.server.lock().put("pods", &cluster().pods[0]);
    let api = kubernetes.watch();
    two_node_ha_kube::pod::list(&api).unwrap();
    kubernetes.wait_for_watches(1);
    kubernetes.put_unseen("pods", &pod("db-0", "alpha", "StatefulSet"));
    kubernetes.server.lock().watches.clear();
    kubernetes.wait_for_change();
    let mut mover = Mover::new(&config, &runner, &state).unwrap();
    mover.turn(&api, Instant::now());
    let requests = &kubernetes.server.lock().requests;
    assert!(requests.iter().any(|one| one == PATCH_BETA));
    assert!(!requests.iter().any(|one| one == DELETE));
}

#[test]
fn scale_of_eviction() {
    let work = |config: &Config, paths: &Paths| {
        std::fs::create_dir_all(paths.run()).unwrap();
        let (state, runner) = (WorkloadState::new(paths.clone()), pacemaker("success", ""));
        state.load();
        state.set_situation(ALONE);
        let api = KubeClient::new(config, paths).unwrap();
        let mut mover = Mover::new(config, &runner, &state).unwrap();
        mover.stand_by(false);
        mover.turn(&api, Instant::now());
        // A busy machine may have made some steps slow.
        let list = || two_node_ha_kube::pod::list(&api).unwrap();
        while list().iter().any(|pod| pod.keeps_name) {
            mover.turn(&api, Instant::now());
        }
    };
    let check = |served: &Served, claims| assert_eq!(served.count("pods"), claims * 3 / 2);
    compare(
        (module_path!(), "scale_of_eviction"),
        // Two for each pod, and the lists of as many turns as a busy machine needs.
        [150, 1200],
        |_, _| (),
        work,
        check,
    );
}
