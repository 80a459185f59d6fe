use std::cell::Cell;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::{fs, io};

use serde_json::{Value, json};
use two_node_ha_command::{Call, Error, Exit, Output};
use two_node_ha_config::{Config, Node};
use two_node_ha_host::lock;
use two_node_ha_kube::scripted::{ScriptedApi, node, pod};
use two_node_ha_kube::{Api, ApiError};
use two_node_ha_node::Paths;
use two_node_ha_peer::client;
use two_node_ha_peer::client::Peer;
use two_node_ha_planner::world;
use two_node_ha_protocol::{control, peer};
use two_node_ha_site::{Outside, SharedOutside, Site};

use super::*;

const HEALTHY: &str = include_str!("../../../../crates/pacemaker/tests/fixtures/healthy.3.0.0.xml");
/// Only a hang reaches it.
const LONG: Duration = Duration::from_secs(600);

/// Programs that print what they are given, one text after the other, and a peer that takes every order.
#[derive(Debug, Clone, Default)]
struct Machine {
    answers: Arc<Mutex<Vec<String>>>,
    orders: Arc<Mutex<Vec<peer::Order>>>,
}

impl Runner for Machine {
    fn run(&self, _: &Call) -> Result<Output, Error> {
        let stdout = self.answers.lock().unwrap().remove(0).into();
        Ok(Output {
            exit: Exit::Code(0),
            stdout,
            stderr: Vec::new(),
        })
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        panic!("{} is read", path.display())
    }
}

impl Peer for Machine {
    fn ask(&self, request: &peer::Request, _: Duration) -> Result<peer::Response, client::Error> {
        let peer::Request::Order { order, .. } = request else {
            panic!("{request:?}")
        };
        self.orders.lock().unwrap().push(order.clone());
        Ok(peer::Response::Ticket {
            ticket: "noon".into(),
        })
    }

    fn fetch(
        &self,
        _: &peer::Request,
        _: &Path,
        _: Duration,
    ) -> Result<peer::Response, client::Error> {
        panic!("nothing is fetched")
    }
}

impl Outside for Machine {
    fn ask_agent(
        &self,
        _: &Paths,
        _: &control::Request,
        _: Option<Duration>,
    ) -> Result<control::Response, Failure> {
        panic!("a shutdown needs no agent")
    }

    fn peer(&self, _: &Paths, _: &Config, _: &Node) -> Box<dyn Peer> {
        Box::new(self.clone())
    }

    fn kube(&self, _: &Paths, _: &Config) -> Result<Box<dyn Api>, String> {
        panic!("the tests pass the API themselves")
    }

    fn read_datastore(&self, _: &Paths, _: &Config, _: &Node) -> Result<(), String> {
        panic!("the datastore is not read")
    }
}

/// haone, with a storage. Its `/proc` has no process.
fn haone(answers: &[&str]) -> (tempfile::TempDir, Site, Machine) {
    let (root, machine) = (tempfile::tempdir().unwrap(), Machine::default());
    machine
        .answers
        .lock()
        .unwrap()
        .extend(answers.iter().map(ToString::to_string));
    let config = Config {
        storage: world::storage(),
        ..world::config()
    };
    let mut site = Site::new(Paths::rooted(root.path().into()), config).unwrap();
    site.runner = SharedOutside(Arc::new(machine.clone()));
    for directory in [&site.paths.run(), site.paths.boot_id().parent().unwrap()] {
        fs::create_dir_all(directory).unwrap();
    }
    fs::write(site.paths.boot_id(), "seven\n").unwrap();
    (root, site, machine)
}

/// An API whose kubelet ends a pod as soon as that is deleted.
struct Kubelet<'a>(ScriptedApi<'a>);

impl Api for Kubelet<'_> {
    fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Vec<u8>, ApiError> {
        let is_deleted = |pod: &Value| {
            let changes = self.0.changes.borrow();
            changes
                .iter()
                .any(|(_, body)| body["preconditions"]["uid"] == pod["metadata"]["uid"])
        };
        let mut answer: Value = serde_json::from_slice(&self.0.get(path, query)?).unwrap();
        if let Some(items) = answer["items"]
            .as_array_mut()
            .filter(|_| path.ends_with("pods"))
        {
            items.retain(|pod| !is_deleted(pod));
        }
        Ok(answer.to_string().into())
    }

    fn change(&self, method: http::Method, path: &str, body: &Value) -> Result<(), ApiError> {
        self.0.change(method, path, body)
    }
}

fn cluster<'a>(site: &Site) -> ScriptedApi<'a> {
    let mut database = pod("db-0", "haone", "StatefulSet");
    database["spec"]["volumes"] =
        json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]);
    database["spec"]["terminationGracePeriodSeconds"] = json!(0);
    let mut web = pod("web", "haone", "ReplicaSet");
    web["spec"]["terminationGracePeriodSeconds"] = json!(45);
    let point = site
        .config
        .storage
        .as_ref()
        .unwrap()
        .volume
        .mount_point
        .display();
    let volume = json!({"metadata": {"name": "one"}, "spec": {
        "hostPath": {"path": format!("{point}/claims/one/data")}, "claimRef": {"namespace": "shop", "name": "data"},
    }});
    let others = [
        pod("cni", "haone", "DaemonSet"),
        pod("bare", "hatwo", ""),
        pod("far", "hatwo", "ReplicaSet"),
    ];
    ScriptedApi {
        nodes: vec![node("haone"), node("hatwo")],
        pods: [database, web].into_iter().chain(others).collect(),
        volumes: vec![volume],
        claims: vec![
            json!({"metadata": {"namespace": "shop", "name": "data"}, "spec": {"volumeName": "one"}}),
        ],
        ..ScriptedApi::default()
    }
}

#[test]
fn the_node_is_cordoned_and_its_pods_end_with_their_grace_those_with_claims_last() {
    let (_root, site, _) = haone(&[]);
    let api = Kubelet(cluster(&site));
    drain::end_pods(&site, &api, &|| {}).unwrap();
    let changes = api.0.changes.take();
    let requests: Vec<_> = changes
        .iter()
        .map(|(request, _)| request.rsplit('/').next().unwrap())
        .collect();
    assert_eq!(requests, ["haone", "web", "db-0"]);
    assert_eq!(
        changes[0].1["metadata"]["annotations"]["two-node-ha/cordoned"],
        "shutdown of boot seven"
    );
    assert_eq!(
        [1, 2].map(|at| changes[at].1["gracePeriodSeconds"].clone()),
        [45, 1]
    );
}

#[test]
fn a_pod_without_a_controller_is_kept_for_the_next_boot_also_with_a_claim() {
    let (_root, site, _) = haone(&[]);
    let mut api = Kubelet(cluster(&site));
    let tolerate = |key: &str, seconds: Value| json!({"key": format!("node.kubernetes.io/{key}"), "tolerationSeconds": seconds});
    api.0.pods.truncate(1);
    api.0.pods[0]["metadata"]["ownerReferences"] = json!([]);
    api.0.pods[0]["spec"]["tolerations"] = json!([
        tolerate("not-ready", json!(20)),
        tolerate("unreachable", json!(300))
    ]);
    drain::end_pods(&site, &api, &|| {}).unwrap();
    let [_, (request, patch)] = &api.0.changes.take()[..] else {
        panic!("not two changes")
    };
    assert_eq!(request, "PATCH /api/v1/namespaces/shop/pods/db-0");
    let ours = json!({"key": "node.kubernetes.io/out-of-service", "operator": "Exists"});
    let after = json!([
        tolerate("not-ready", json!(20)),
        tolerate("unreachable", Value::Null),
        ours
    ]);
    assert_eq!(patch["spec"]["tolerations"], after);

    api.0.pods[0]["spec"]["tolerations"] = after;
    drain::end_pods(&site, &api, &|| {}).unwrap();
    assert_eq!(api.0.requests(), ["PATCH /api/v1/nodes/haone"]);
}

#[test]
fn the_kubelet_is_waited_for_until_it_has_reported_the_attached_volumes_as_free() {
    /// The volume is free from the third list of the nodes on.
    struct Reporting<'a>(Kubelet<'a>, Cell<u32>);

    impl Api for Reporting<'_> {
        fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Vec<u8>, ApiError> {
            if !path.ends_with("nodes") {
                return self.0.get(path, query);
            }
            let mut own = node("haone");
            if self.1.replace(self.1.get() + 1) < 2 {
                own["status"]["volumesInUse"] = json!(["kubernetes.io/csi/theirs^data"]);
            }
            Ok(json!({"metadata": {}, "items": [own]}).to_string().into())
        }

        fn change(&self, method: http::Method, path: &str, body: &Value) -> Result<(), ApiError> {
            self.0.change(method, path, body)
        }
    }

    let (_root, site, _) = haone(&[]);
    let api = Reporting(Kubelet(cluster(&site)), Cell::new(0));
    drain::end_pods(&site, &api, &|| {}).unwrap();
    assert_eq!(api.1.get(), 3);
}

#[test]
fn no_pod_is_waited_for_without_a_kubelet_or_while_pacemaker_waits_for_the_role() {
    let (_root, site, _) = haone(&[]);
    let mut api = cluster(&site);
    api.nodes[0]["status"]["conditions"][0]["status"] = json!("Unknown");
    drain::end_pods(&site, &api, &|| {}).unwrap();
    assert!(api.requests().is_empty());

    let _stopping = lock::take(&site.paths, &site.paths.role_stopping()).unwrap();
    let (api, looks) = (cluster(&site), Cell::new(0));
    drain::end_pods(&site, &api, &|| {
        assert!(looks.replace(looks.get() + 1) < 10)
    })
    .unwrap();
    assert_eq!(api.requests(), ["PATCH /api/v1/nodes/haone"]);
}

#[test]
fn an_api_that_hangs_is_left_behind() {
    let (_never, hang) = std::sync::mpsc::channel::<()>();
    let result = drain::give_up_if_silent(Duration::from_millis(1), move |_| {
        hang.recv().map_err(|error| error.to_string())
    });
    assert!(result.unwrap_err().contains("has not answered"));
    assert_eq!(
        drain::give_up_if_silent(LONG, |_| Err("refused".into())),
        Err("refused".into())
    );
}

#[test]
fn the_voter_waits_only_for_a_spare_that_is_going_too_and_only_until_that_has_left() {
    let there = HEALTHY.replace("alpha", "haone").replace("beta", "hatwo");
    let gone = there.replace("online=\"true\"", "online=\"false\"");
    for answers in [
        &["name=\"it\" host=\"hatwo\" value=\"\""][..],
        &["name=\"it\" host=\"hatwo\" value=\"yes\"", &there, &gone],
    ] {
        let (_root, site, machine) = haone(answers);
        drain::wait_for_spare(&site, LONG);
        assert!(machine.answers.lock().unwrap().is_empty());
    }
}

#[test]
fn the_peer_is_told_only_once_no_service_could_start_a_container() {
    let (_root, site, machine) = haone(&["inactive\n\ndeactivating\n", "inactive\n\nfailed\n"]);
    assert!(halt::halt(&site).is_err() && machine.orders.lock().unwrap().is_empty());
    halt::halt(&site).unwrap();
    let ticket = "noon".into();
    assert_eq!(
        *machine.orders.lock().unwrap(),
        [
            peer::Order::AskTicket,
            peer::Order::NoteHalt {
                ticket,
                boot: Some("seven".into())
            }
        ]
    );
}

#[test]
fn nothing_is_ended_unless_the_machine_shuts_down() {
    let (_root, site, _) = haone(&["running\n", "degraded\n", "stopping\n"]);
    assert_eq!(
        [(); 3].map(|()| is_shutting_down(&site.runner)),
        [false, false, true]
    );
}
