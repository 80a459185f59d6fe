use std::cell::Cell;

use two_node_ha_peer::client;
use two_node_ha_peer::client::Peer;
use two_node_ha_protocol::peer::{Order, Request, Response};

use super::*;

const UID: &str = "1b2c3d4e-0000-4000-8000-00000000abcd";
const DEAD: &str = "Id=snap.k8s.kubelet.service\nActiveState=failed\n";
/// It outlives its kill.
const ALIVE: &str = "Id=snap.k8s.kubelet.service\nActiveState=active\n";

/// A node without processes, and a cluster in which `db` is terminating on `node`.
fn with_terminating_pod<'a>(node: &str) -> (Site, ScriptedApi<'a>) {
    let site = Site::new();
    fs::create_dir_all(site.dir.path().join("proc/self")).unwrap();
    let mut api = with_database(&site);
    api.pods[0]["metadata"]["deletionGracePeriodSeconds"] = 30.into();
    api.pods[0]["metadata"]["uid"] = UID.into();
    api.pods[0]["spec"]["nodeName"] = node.into();
    (site, api)
}

/// Gives `db` a process below another kubelet's root, which is never signalled.
fn start_immortal_process(site: &Site) {
    let process = site.dir.path().join(format!("proc/{}", std::process::id()));
    fs::create_dir_all(&process).unwrap();
    fs::copy("/proc/self/stat", process.join("stat")).unwrap();
    let group = format!("0::/other/kubepods/pod{UID}/one\n");
    fs::write(process.join("cgroup"), group).unwrap();
}

fn has_freed_name(api: &ScriptedApi<'_>) -> bool {
    let changes = api.changes.take();
    changes
        .iter()
        .any(|(_, body)| body["gracePeriodSeconds"] == 0)
}

fn systemd(kubelet: &str) -> Scripted {
    Scripted::new().answer("systemctl", 0, kubelet)
}

#[test]
fn a_voter_frees_a_name_only_for_its_own_terminating_pod_whose_processes_are_gone() {
    let (site, mut api) = with_terminating_pod("haone");
    let frees = |api: &ScriptedApi<'_>, kubelet| {
        let turn = site.state.take_turn_without_kubelet(api, &systemd(kubelet));
        (turn.is_ok(), has_freed_name(api))
    };
    assert_eq!(
        frees(&api, ALIVE),
        (false, false),
        "a kubelet that survives"
    );
    assert_eq!(frees(&api, DEAD), (true, true));
    assert_eq!(
        frees(&api, ALIVE),
        (true, true),
        "the kubelet is ended once"
    );
    // Not terminating, and kept only by a finalizer.
    for grace in [Value::Null, 0.into()] {
        api.pods[0]["metadata"]["deletionGracePeriodSeconds"] = grace;
        assert_eq!(frees(&api, DEAD), (true, false));
    }
    api.pods[0]["metadata"]["deletionGracePeriodSeconds"] = 30.into();
    start_immortal_process(&site);
    assert_eq!(frees(&api, DEAD), (false, false));
    api.pods[0]["spec"]["nodeName"] = "hatwo".into();
    assert_eq!(frees(&api, DEAD), (true, false));
}

/// The agent of a node that has lost the storage. It gets nothing from Kubernetes.
struct Sick {
    site: Site,
    questions: Cell<usize>,
}

impl std::fmt::Debug for Sick {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the sick node")
    }
}

impl Sick {
    fn new() -> Self {
        let site = with_terminating_pod("haone").0;
        Self {
            site,
            questions: Cell::default(),
        }
    }
}

impl Peer for Sick {
    fn ask(&self, request: &Request, _: Duration) -> Result<Response, client::Error> {
        let Request::Order {
            order:
                Order::EndPods {
                    uids,
                    grace,
                    overdue,
                },
            ..
        } = request
        else {
            panic!("{request:?}");
        };
        self.questions.set(self.questions.get() + 1);
        let ended = self
            .site
            .state
            .end_pods_for_peer(&systemd(DEAD), uids, *grace, *overdue);
        Ok(ended.map_or_else(
            |error| Response::Refused {
                reason: error.to_string(),
            },
            |()| Response::Taken,
        ))
    }

    fn fetch(&self, _: &Request, _: &Path, _: Duration) -> Result<Response, client::Error> {
        panic!("nothing is fetched")
    }
}

/// Whether the voter frees the pod's name in a turn at each of these seconds.
fn look<const N: usize>(
    site: &Site,
    api: &ScriptedApi<'_>,
    peer: &dyn Peer,
    seconds: [u64; N],
) -> [bool; N] {
    let (began, survey) = (Instant::now(), Survey::read(api).unwrap());
    locked(&site.state.peer_pods).terminating_since.clear();
    seconds.map(|second| {
        let now = began + Duration::from_secs(second);
        site.state.end_peers_pods(api, peer, &survey, now).unwrap();
        has_freed_name(api)
    })
}

#[test]
fn the_peer_ends_its_pods_once_they_are_overdue_or_it_knows_that_its_kubelet_has_failed() {
    let ((site, mut api), peer) = (with_terminating_pod("hatwo"), Sick::new());
    assert_eq!(look(&site, &api, &peer, [0, 59, 60]), [false, false, true]);
    // No pod has longer than `storage.stop_timeout`.
    api.pods[0]["spec"]["terminationGracePeriodSeconds"] = 1800.into();
    let due = site.state.storage.stop_timeout.as_secs() + 30;
    assert_eq!(
        look(&site, &api, &peer, [0, due - 1, due]),
        [false, false, true]
    );

    peer.site.state.keepers.health().lacks_kubelet = true;
    site.state.take_turn(&api, &peer, Presence::Served).unwrap();
    assert!(has_freed_name(&api));
}

#[test]
fn no_name_is_freed_while_a_process_runs_on_the_peer_or_the_peer_is_busy() {
    let ((site, api), peer) = (with_terminating_pod("hatwo"), Sick::new());
    let busy = locked(&peer.site.state.kubelet_killed_for);
    assert_eq!(look(&site, &api, &peer, [0, 600]), [false; 2]);
    drop(busy);
    start_immortal_process(&peer.site);
    assert_eq!(look(&site, &api, &peer, [0, 600]), [false; 2]);
}

#[test]
fn the_peer_is_asked_only_about_its_own_pods_and_not_during_a_takeover() {
    for node in ["haone", "worker"] {
        let (site, api) = with_terminating_pod(node);
        assert_eq!(look(&site, &api, &Nobody, [0, 600]), [false; 2]);
    }
    let ((site, api), peer) = (with_terminating_pod("hatwo"), Sick::new());
    site.state
        .keepers
        .is_drbd_apart
        .store(true, Ordering::SeqCst);
    assert_eq!(look(&site, &api, &peer, [0, 59, 60]), [false, false, true]);
    assert_eq!(peer.questions.get(), 1);
}

#[test]
fn a_node_that_has_the_storage_ends_no_pod_for_its_peer() {
    let site = with_terminating_pod("haone").0;
    let end = || {
        site.state
            .end_pods_for_peer(&systemd(DEAD), &[UID.into()], 0, true)
    };
    assert!(end().is_ok());
    let mount = format!(
        "9 1 147:1 / {} rw - xfs /dev/drbd1 rw\n",
        site.point().display()
    );
    fs::write(site.dir.path().join("proc/self/mountinfo"), mount).unwrap();
    assert!(end().is_err());
}
