mod eviction;
mod reboot;
mod services;
mod witness;

use std::time::{Duration, Instant, SystemTime};

use serde_json::{Value, json};
use two_node_ha_command::scripted::Scripted;
use two_node_ha_config::{Config, Host, parse};
use two_node_ha_kube::scripted::{ScriptedApi, node, pod};
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::expect_raised;

use super::mover::{Mover, Next};
use super::state::{Situation, WorkloadState};

const PATCH_BETA: &str = "PATCH /api/v1/nodes/beta";
const DELETE: &str = "DELETE /api/v1/namespaces/shop/pods/db-0";
const ALONE: Situation = Situation {
    voter: true,
    connected: false,
};

fn config() -> Config {
    parse(two_node_ha_sample::FENCED, "sample", Host::Node("alpha")).unwrap()
}

/// The state of an agent that has just started on the voter, without its peer.
fn started(root: &tempfile::TempDir) -> WorkloadState {
    let paths = Paths::rooted(root.path().into());
    std::fs::create_dir_all(paths.run()).unwrap();
    let state = WorkloadState::new(paths);
    state.load();
    state.set_situation(ALONE);
    state
}

/// A cluster without beta, with one fencing of it. `record` is what the CIB says has run there.
fn pacemaker(status: &str, record: &str) -> Scripted {
    fenced_by("alpha", status, record)
}

fn fenced_by(delegate: &str, status: &str, record: &str) -> Scripted {
    with_history(
        &format!("action='reboot' target='beta' status='{status}' delegate='{delegate}'"),
        record,
    )
}

fn with_history(event: &str, record: &str) -> Scripted {
    let history = format!(
        "<pacemaker-result><fence_event {event} client='c' origin='alpha' completed='noon'/></pacemaker-result>"
    );
    let cib = format!(
        "<cib dc-uuid='1'><configuration><crm_config/><nodes><node id='2' uname='beta'/></nodes><resources/>\
         <constraints/></configuration><status><node_state id='2' uname='beta' in_ccm='0' crmd='0' join='down' \
         expected='down'>{record}</node_state></status></cib>"
    );
    Scripted::new()
        .answer("stonith_admin", 0, history)
        .answer("cibadmin", 0, cib)
}

fn lease(name: &str, holder: &str) -> Value {
    json!({"metadata": {"name": name, "resourceVersion": "9"}, "spec": {"holderIdentity": holder}})
}

/// Both nodes, and a terminating pod on beta.
fn cluster<'a>() -> ScriptedApi<'a> {
    let mut db = pod("db-0", "beta", "StatefulSet");
    db["metadata"]["deletionGracePeriodSeconds"] = json!(30);
    ScriptedApi {
        nodes: vec![node("alpha"), node("beta")],
        pods: vec![db],
        ..ScriptedApi::default()
    }
}

fn marked<'a>() -> ScriptedApi<'a> {
    let mut api = cluster();
    api.nodes[1]["metadata"]["annotations"] = json!({"two-node-ha/out-of-service": "noon"});
    api.nodes[1]["spec"]["taints"]
        .as_array_mut()
        .unwrap()
        .push(taint());
    api.nodes[1]["status"]["conditions"][0]["status"] = json!("Unknown");
    api
}

fn taint() -> Value {
    json!({"key": "node.kubernetes.io/out-of-service", "value": "nodeshutdown", "effect": "NoExecute"})
}

/// One turn of a new thread, after a fencing.
fn turn(state: &WorkloadState, api: &ScriptedApi<'_>) -> Next {
    Mover::new(&config(), &pacemaker("success", ""), state)
        .unwrap()
        .turn(api, Instant::now())
}

#[test]
fn each_change_names_the_version_or_the_uid_and_other_taints_stay() {
    let root = tempfile::tempdir().unwrap();
    let mut api = cluster();
    api.pods[0]["metadata"]["ownerReferences"][0]["kind"] = json!("ReplicaSet");
    api.pods.push(pod("cni", "beta", "DaemonSet"));
    api.pods[1]["spec"]["tolerations"] = json!([{"operator": "Exists"}]);
    api.leases = vec![
        lease("kube-scheduler", "beta_1"),
        lease("kube-controller-manager", "beta2_1"),
        lease("operator", "beta_1"),
    ];
    assert_eq!(turn(&started(&root), &api), Next::Soon);
    let [release, mark, delete, unready] = api.changes.take().try_into().unwrap();
    assert!(release.0.ends_with("/kube-scheduler"));
    let versions =
        [&release, &mark, &unready].map(|(_, body)| body["metadata"]["resourceVersion"].clone());
    assert_eq!(versions, ["9", "7", "8"]);
    assert_eq!(
        mark.1["spec"]["taints"],
        marked().nodes[1]["spec"]["taints"]
    );
    assert_eq!(
        mark.1["metadata"]["annotations"],
        marked().nodes[1]["metadata"]["annotations"]
    );
    assert_eq!(
        delete,
        (
            DELETE.into(),
            json!({"gracePeriodSeconds": 0, "preconditions": {"uid": "db-0@beta"}})
        )
    );
}

#[test]
fn the_peer_is_kept_away_for_a_replacement_that_starts_and_not_for_one_without_its_image() {
    let root = tempfile::tempdir().unwrap();
    let (state, config, runner) = (started(&root), config(), pacemaker("success", ""));
    let mut mover = Mover::new(&config, &runner, &state).unwrap();
    mover.turn(&cluster(), Instant::now());
    let mut api = marked();
    for (reason, is_kept_away) in [
        (None, true),
        (Some("ContainerCreating"), true),
        (Some("ErrImageNeverPull"), false),
    ] {
        api.pods = Vec::from_iter(reason.map(|reason| {
            let mut new = pod("db-0", "alpha", "StatefulSet");
            new["status"] =
                json!({"containerStatuses": [{"state": {"waiting": {"reason": reason}}}]});
            new
        }));
        assert_eq!(mover.turn(&api, Instant::now()), Next::UntilReady);
        assert_eq!(state.stage().is_some(), is_kept_away, "{reason:?}");
    }
}

#[test]
fn a_clean_leave_or_a_failed_fencing_changes_nothing_and_names_alone() {
    for runner in [
        pacemaker("success", "<lrm/>"),
        pacemaker("failed", ""),
        pacemaker("pending", ""),
        with_history("action='on' target='beta' status='success'", ""),
        with_history("action='reboot' target='alpha' status='success'", ""),
    ] {
        let root = tempfile::tempdir().unwrap();
        let (state, api) = (started(&root), cluster());
        Mover::new(&config(), &runner, &state)
            .unwrap()
            .turn(&api, Instant::now());
        assert_eq!(api.requests(), [""; 0]);
        assert!(
            expect_raised("pods-do-not-move", state.report().warning.as_slice())
                .to_string()
                .contains("`two-node-ha alone`")
        );
    }
}

#[test]
fn a_pacemaker_that_does_not_answer_changes_nothing_and_is_no_reason_for_alone() {
    let (root, runner) = (
        tempfile::tempdir().unwrap(),
        Scripted::new().absent("stonith_admin"),
    );
    let (state, api) = (started(&root), cluster());
    Mover::new(&config(), &runner, &state)
        .unwrap()
        .turn(&api, Instant::now());
    assert_eq!(api.requests(), [""; 0]);
    let said = expect_raised("pods-do-not-move", state.report().warning.as_slice()).to_string();
    assert!(
        said.contains("NOT KNOWN") && !said.contains("alone"),
        "{said}"
    );
}

#[test]
fn after_a_fencing_that_leaves_the_power_on_only_a_person_can_move_the_pods() {
    let mut config = config();
    config.fencing.devices[1].agent = "fence_ifmib".into();
    for (delegate, changes) in [("alpha", vec![]), ("a human", vec![PATCH_BETA, DELETE])] {
        let root = tempfile::tempdir().unwrap();
        let (state, api) = (started(&root), cluster());
        let runner = fenced_by(delegate, "success", "");
        Mover::new(&config, &runner, &state)
            .unwrap()
            .turn(&api, Instant::now());
        assert_eq!(api.requests(), changes);
    }
}

#[test]
fn a_contact_spends_the_fencing_for_later_agents_too() {
    let (root, api) = (tempfile::tempdir().unwrap(), cluster());
    started(&root);
    std::fs::write(Paths::rooted(root.path().into()).token(), "").unwrap();
    turn(&started(&root), &api);
    assert_eq!(api.requests(), [PATCH_BETA, DELETE]);

    started(&root).contact();
    // The first agent finds an empty file, the second one the spent fencing.
    turn(&started(&root), &api);
    turn(&started(&root), &api);
    // This one follows a version that kept no ledger.
    std::fs::remove_file(Paths::rooted(root.path().into()).spent_fencings()).unwrap();
    turn(&started(&root), &api);
    assert_eq!(api.requests(), [""; 0]);
}

#[test]
fn a_contact_or_the_end_of_the_voter_stops_the_steps() {
    for event in [WorkloadState::contact, |state: &WorkloadState| {
        state.set_situation(Situation::default())
    }] {
        let root = tempfile::tempdir().unwrap();
        let state = started(&root);
        let meanwhile = |request: &str| (request == PATCH_BETA).then(|| event(&state)).and(None);
        let api = ScriptedApi {
            on_request: Some(&meanwhile),
            ..cluster()
        };
        turn(&state, &api);
        assert_eq!(api.requests(), [PATCH_BETA]);
    }
}

#[test]
fn pacemaker_is_asked_after_the_view_of_every_turn_that_changes_something() {
    let root = tempfile::tempdir().unwrap();
    let (config, runner, state) = (config(), pacemaker("success", ""), started(&root));
    let asked = std::cell::Cell::new(0);
    let check = |request: &str| {
        if request.ends_with("/endpointslices") {
            // That is a part of the first step.
            return None;
        }
        let before = asked.replace(runner.calls().len());
        assert_eq!(asked.get() > before, request == DELETE, "{request}");
        None
    };
    let api = ScriptedApi {
        on_request: Some(&check),
        ..marked()
    };
    let mut mover = Mover::new(&config, &runner, &state).unwrap();
    mover.turn(&api, Instant::now());
    mover.turn(&api, Instant::now());
    assert_eq!(api.requests(), [DELETE, DELETE]);
}

#[test]
fn a_refused_step_does_not_hold_up_the_next() {
    let root = tempfile::tempdir().unwrap();
    let api = ScriptedApi {
        on_request: Some(&|request| (request == PATCH_BETA).then_some(500)),
        ..cluster()
    };
    turn(&started(&root), &api);
    assert_eq!(api.requests(), [DELETE]);
}

#[test]
fn a_lease_of_this_node_is_released_once_it_is_no_longer_renewed() {
    let (now, minute) = (SystemTime::now(), Duration::from_secs(60));
    for (renewed, releases) in [(now, 0), (now - minute, 1), (now + minute, 1)] {
        let root = tempfile::tempdir().unwrap();
        let mut api = ScriptedApi {
            pods: Vec::new(),
            leases: vec![lease("kube-scheduler", "alpha_1")],
            ..marked()
        };
        api.leases[0]["spec"]["renewTime"] =
            json!(humantime::format_rfc3339_micros(renewed).to_string());
        turn(&started(&root), &api);
        assert_eq!(api.requests().len(), releases, "{renewed:?}");
    }
}

#[test]
fn the_name_of_a_pod_that_does_not_terminate_yet_is_not_freed_at_once() {
    let root = tempfile::tempdir().unwrap();
    let api = ScriptedApi {
        pods: vec![pod("db-0", "beta", "StatefulSet")],
        ..marked()
    };
    turn(&started(&root), &api);
    let unchanged = json!({"uid": "db-0@beta", "resourceVersion": "8"});
    let options = json!({"gracePeriodSeconds": 30, "preconditions": unchanged});
    assert_eq!(api.changes.take()[0], (DELETE.into(), options));
}

#[test]
fn a_taint_that_stays_on_a_returned_node_is_a_warning_and_its_removal_ends_the_turns() {
    let root = tempfile::tempdir().unwrap();
    let (config, runner, state) = (config(), pacemaker("success", ""), started(&root));
    state.set_situation(Situation {
        connected: true,
        ..ALONE
    });
    let mut api = ScriptedApi {
        on_request: Some(&|request| (request == PATCH_BETA).then_some(403)),
        ..marked()
    };
    let (mut mover, began) = (
        Mover::new(&config, &runner, &state).unwrap(),
        Instant::now(),
    );
    assert_eq!(
        (mover.turn(&api, began), state.report().warning),
        (Next::Soon, None)
    );
    let later = began + Duration::from_secs(120);
    assert_eq!(mover.turn(&api, later), Next::Later);
    assert!(
        expect_raised("pods-do-not-move", state.report().warning.as_slice())
            .to_string()
            .contains("cannot be removed: PATCH /api/v1/nodes/beta: refused")
    );

    api.on_request = None;
    mover.turn(&api, later);
    let [(_, patch)] = api.changes.take().try_into().unwrap();
    assert_eq!(patch["spec"], node("beta")["spec"]);
    assert_eq!(mover.turn(&cluster(), later), Next::WhenWoken);
    assert_eq!(state.report(), Default::default());
}

#[test]
fn a_pod_that_cannot_start_is_named_with_its_reason_until_it_is_ready() {
    let root = tempfile::tempdir().unwrap();
    let (config, runner, state) = (config(), pacemaker("success", ""), started(&root));
    let (mut mover, began) = (
        Mover::new(&config, &runner, &state).unwrap(),
        Instant::now(),
    );
    mover.turn(&cluster(), began);
    let mut api = ScriptedApi {
        pods: vec![pod("db-0", "", "StatefulSet")],
        ..marked()
    };
    api.pods[0]["status"]["conditions"] =
        json!([{"type": "PodScheduled", "status": "False", "message": "no\nroom"}]);
    let later = began + Duration::from_secs(120);
    assert_eq!(mover.turn(&api, later), Next::Later);
    assert_eq!(
        state.report().summary.unwrap().reasons,
        ["shop/db-0: no\\nroom"]
    );
    assert!(
        expect_raised("pods-do-not-move", state.report().warning.as_slice())
            .to_string()
            .starts_with("not all pods of beta")
    );

    api.pods = vec![pod("db-0", "alpha", "StatefulSet")];
    mover.turn(&api, later);
    assert_eq!(
        (
            state.report().summary.unwrap().moved,
            state.report().warning
        ),
        (1, None)
    );
}

#[test]
fn a_pod_that_is_late_is_not_forgotten_while_pacemaker_does_not_answer() {
    let root = tempfile::tempdir().unwrap();
    let (config, runner, state) = (config(), pacemaker("success", ""), started(&root));
    let silent = Scripted::new().absent("stonith_admin");
    let (mut mover, began) = (
        Mover::new(&config, &runner, &state).unwrap(),
        Instant::now(),
    );
    mover.turn(&cluster(), began);
    let mut api = ScriptedApi {
        pods: vec![pod("db-0", "", "StatefulSet")],
        ..marked()
    };
    api.pods[0]["status"]["conditions"] = json!([]);
    let later = began + Duration::from_secs(120);
    for runner in [&silent, &runner] {
        mover.runner = runner;
        mover.turn(&api, later);
        expect_raised("pods-do-not-move", state.report().warning.as_slice());
    }
    api.pods = vec![pod("db-0", "alpha", "StatefulSet")];
    mover.turn(&api, later);
    assert_eq!(state.report().summary.unwrap().moved, 1);
}

#[test]
fn a_replica_that_tolerates_every_taint_is_ended_a_few_times_and_one_that_names_ours_never() {
    let root = tempfile::tempdir().unwrap();
    let (config, runner, state) = (config(), pacemaker("success", ""), started(&root));
    let (mut mover, mut api) = (Mover::new(&config, &runner, &state).unwrap(), marked());
    let mut is_ended = |name: &str, kind, key: &str| {
        api.pods = vec![pod(name, "beta", kind)];
        api.pods[0]["spec"]["tolerations"] = json!([{"operator": "Exists", "key": key}]);
        mover.turn(&api, Instant::now());
        api.requests()
            .iter()
            .any(|request| request.starts_with("DELETE"))
    };
    assert!(
        !is_ended("db-0", "StatefulSet", "")
            && !is_ended("web", "ReplicaSet", "node.kubernetes.io/out-of-service")
    );
    for nth in 1..=7 {
        assert_eq!(
            is_ended(&format!("operator-{nth}"), "ReplicaSet", ""),
            nth <= 5,
            "{nth}"
        );
    }
}

/// Reports each change, and keeps those of a node waiting while the lock is held.
#[derive(Clone)]
struct SlowWebhook(
    std::sync::mpsc::Sender<String>,
    std::sync::Arc<std::sync::Mutex<()>>,
);

impl two_node_ha_kube::Api for SlowWebhook {
    fn get(
        &self,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<Vec<u8>, two_node_ha_kube::ApiError> {
        cluster().get(path, query)
    }

    fn change(
        &self,
        method: two_node_ha_kube::Method,
        path: &str,
        _: &Value,
    ) -> Result<(), two_node_ha_kube::ApiError> {
        self.0.send(format!("{method} {path}")).unwrap();
        drop(path.contains("/nodes/").then(|| self.1.lock()));
        Ok(())
    }

    fn for_thread(&self) -> Option<Box<dyn two_node_ha_kube::Api + Send>> {
        Some(Box::new(self.clone()))
    }
}

#[test]
fn a_step_that_waits_for_a_webhook_holds_up_no_other_and_is_not_sent_twice() {
    let (root, (sender, requests)) = (tempfile::tempdir().unwrap(), std::sync::mpsc::channel());
    let (config, runner, state) = (config(), pacemaker("success", ""), started(&root));
    let (mut mover, api) = (
        Mover::new(&config, &runner, &state).unwrap(),
        SlowWebhook(sender, Default::default()),
    );
    let (_silent, mut sent) = (api.1.lock(), Vec::new());
    while sent.len() < 4 {
        assert_eq!(mover.turn(&api, Instant::now()), Next::Soon);
        sent.extend(requests.try_iter());
    }
    sent.retain(|request| request != DELETE);
    assert_eq!(sent, [PATCH_BETA]);
}

#[test]
fn a_halt_counts_like_a_fencing_also_for_the_next_agent_until_a_contact_or_a_join() {
    let root = tempfile::tempdir().unwrap();
    let marks = |state: &WorkloadState, joins: u8| {
        let runner = pacemaker("failed", "")
            .answer("corosync-cmapctl", 0, format!("it = {joins}"))
            .answer("systemctl", 0, "InvocationID=run");
        let api = cluster();
        Mover::new(&config(), &runner, state)
            .unwrap()
            .turn(&api, Instant::now());
        api.requests() == [PATCH_BETA, DELETE]
    };
    let state = started(&root);
    let ticket = state.issue_ticket("run/1".into());
    assert!(!marks(&state, 1) && !state.note_halt("another"));
    assert!(state.note_halt(&ticket) && marks(&state, 1));
    let next = started(&root);
    assert!(marks(&next, 1) && !marks(&next, 2));
    let ticket = next.issue_ticket("run/1".into());
    next.contact();
    assert!(!next.note_halt(&ticket) && !marks(&next, 1) && !marks(&started(&root), 1));
}

#[test]
fn only_the_cordon_of_an_earlier_boots_shutdown_is_lifted() {
    let root = tempfile::tempdir().unwrap();
    let paths = Paths::rooted(root.path().into());
    std::fs::create_dir_all(paths.boot_id().parent().unwrap()).unwrap();
    std::fs::write(paths.boot_id(), "two\n").unwrap();
    for (reason, changes) in [
        ("shutdown of boot one", 1),
        ("shutdown of boot two", 0),
        ("maintenance", 0),
    ] {
        let mut api = cluster();
        api.nodes[0]["metadata"]["annotations"] = json!({"two-node-ha/cordoned": reason});
        super::thread::uncordon(&api, &config(), &paths).unwrap();
        assert_eq!(api.requests().len(), changes, "{reason}");
    }
}
