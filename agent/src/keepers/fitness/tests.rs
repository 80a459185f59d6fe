//! From what a node's programs say to its request, and from that request to the spare's command.

use std::fs;
use std::sync::Mutex;

use serde_json::json;
use two_node_ha_command::scripted::Scripted;
use two_node_ha_host::store::Record as _;
use two_node_ha_kube::scripted::{ScriptedApi, node, pod};
use two_node_ha_network::LastInterfaces;
use two_node_ha_node::Paths;
use two_node_ha_peer::client;
use two_node_ha_peer::client::Peer;
use two_node_ha_planner::condition::expect_raised;
use two_node_ha_planner::keepers::detour::State;
use two_node_ha_planner::world;

use super::*;
use crate::act::tests::{Nobody, drbd};
use crate::keepers::relief::Relief;
use crate::keepers::tests::{Place, play};

/// A spare that gives this answer, and keeps the requests.
#[derive(Debug)]
struct Spare(Response, Mutex<Vec<Request>>);

impl Peer for Spare {
    fn ask(&self, request: &Request, _: Duration) -> Result<Response, client::Error> {
        self.1.lock().unwrap().push(request.clone());
        Ok(self.0.clone())
    }

    fn fetch(
        &self,
        _: &Request,
        _: &std::path::Path,
        _: Duration,
    ) -> Result<Response, client::Error> {
        unreachable!()
    }
}

/// A node whose address is on eno1.
fn create_node(duty: Duty, carrier: &str) -> (tempfile::TempDir, Place) {
    let root = tempfile::tempdir().unwrap();
    let place = Place::new(&world::config(), &Paths::rooted(root.path().into()));
    let link = root.path().join("sys/class/net/eno1");
    for directory in [&link, &place.paths.state(), &place.paths.run()] {
        fs::create_dir_all(directory).unwrap();
    }
    fs::write(link.join("carrier"), carrier).unwrap();
    let mut known = LastInterfaces::load(&place.paths);
    known
        .interfaces
        .insert(place.config.nodes[0].address, "eno1".into());
    known.write(&place.paths.last_interfaces()).unwrap();
    place.board.health().duty = Some(duty);
    (root, place)
}

/// Plays 40 s, and returns how often the peer was asked.
fn count_requests(place: &Place, answer: Response) -> usize {
    let (runner, spare) = (
        Scripted::new().answer("", 1, ""),
        Spare(answer, Mutex::default()),
    );
    let (outside, mut keeper) = (place.outside(&runner, &spare), Fitness::default());
    for second in 0..40 {
        play(
            &mut keeper,
            &Context {
                now: Duration::from_secs(second),
                ..place.context(&outside)
            },
        );
    }
    spare.1.lock().unwrap().len()
}

#[test]
fn only_a_voter_that_is_unfit_and_may_move_asks_its_spare() {
    for (duty, carrier, move_after, requests) in [
        (Duty::Voter, "0", 20, 2),
        (Duty::Voter, "1", 20, 0),
        (Duty::Spare, "0", 20, 0),
        (Duty::Voter, "0", 0, 0),
    ] {
        let (_root, mut place) = create_node(duty, carrier);
        place.config.agent.move_after = Duration::from_secs(move_after);
        assert_eq!(count_requests(&place, Response::Taken), requests);
        assert_eq!(
            place.board.health().find_conditions().len(),
            usize::from(carrier == "0")
        );
    }
    let (_root, restoring) = create_node(Duty::Voter, "0");
    fs::write(restoring.paths.restoring(), "").unwrap();
    assert_eq!(count_requests(&restoring, Response::Taken), 0);
}

#[test]
fn a_voter_says_why_its_spare_refuses_to_relieve_it() {
    let (_root, place) = create_node(Duty::Voter, "0");
    count_requests(
        &place,
        Response::Refused {
            reason: "its disk has failed".into(),
        },
    );
    let all = place.board.health().find_conditions();
    assert!(
        expect_raised("move-withheld", &all)
            .what
            .ends_with("its disk has failed")
    );
}

#[test]
fn a_port_with_a_carrier_is_dead_only_if_a_machine_that_has_answered_no_longer_does() {
    let (_root, mut place) = create_node(Duty::Voter, "1");
    let witness = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    place.config.witness = world::witness_config().witness;
    let at = place.config.witness.as_mut().unwrap();
    (at.address, at.port) = ([127, 0, 0, 1].into(), witness.local_addr().unwrap().port());
    let runner = Scripted::new();
    let outside = place.outside(&runner, &Nobody);
    let look = |uplink: &mut uplink::Uplink, is_connected| {
        let cable = State {
            has_carrier: true,
            is_connected: true,
            is_bypassed: false,
        };
        place.board.health().links = Some([
            State {
                is_connected,
                is_bypassed: !is_connected,
                ..cable
            },
            cable,
        ]);
        uplink
            .find_flaw(&place.context(&outside))
            .map(|flaw| flaw.part)
    };
    let mut uplink = uplink::Uplink::default();
    assert_eq!(
        [
            look(&mut uplink, false),
            look(&mut uplink, true),
            look(&mut uplink, false)
        ],
        [None; 3]
    );
    assert!(place.board.health().reaches_others);
    // A listener whose queue is full is as silent as a machine behind a dead port.
    socket2::SockRef::from(&witness).listen(0).unwrap();
    assert_eq!(look(&mut uplink, false), Some(Part::Port));
    assert!(!place.board.health().reaches_others);
    assert_eq!(
        look(&mut uplink::Uplink::default(), false),
        None,
        "it has never answered this agent"
    );
    expect_raised("link-bypassed", &place.board.health().find_conditions());
}

#[test]
fn a_cordon_or_a_taint_counts_only_if_it_displaces_a_pod_that_could_run_on_the_spare() {
    let mut config = world::config();
    config.storage = world::storage();
    let mut api = ScriptedApi {
        nodes: vec![node("haone"), node("hatwo")],
        ..ScriptedApi::default()
    };
    api.add_with_volume(
        pod("db", "haone", "StatefulSet"),
        json!({"hostPath": {"path": "/mnt/drbd1/claims/one/data"}}),
    );
    let look = |api: &ScriptedApi<'_>| {
        kubernetes::examine(api, &config, Duty::Voter, "", &[])
            .0
            .map(|flaw| flaw.part)
    };
    api.nodes[0]["spec"]["unschedulable"] = true.into();
    assert_eq!(look(&api), None);
    api.pods[0]["status"] =
        json!({"containerStatuses": [{"state": {"waiting": {"reason": "CrashLoopBackOff"}}}]});
    assert_eq!(look(&api), None);
    api.pods[0]["spec"]["nodeName"] = "".into();
    assert_eq!(look(&api), Some(Part::Drain));
    assert_eq!(
        kubernetes::examine(&api, &config, Duty::Spare, "", &[]).0,
        None
    );
    api.nodes[0]["metadata"]["annotations"] = json!({"two-node-ha/cordoned": "maintenance"});
    assert_eq!(look(&api), None);
    for (key, part) in [
        ("node.kubernetes.io/disk-pressure", Part::Pressure),
        ("node.cilium.io/agent-not-ready", Part::Network),
        ("theirs", Part::Taint),
    ] {
        api.nodes[0] = node("haone");
        assert_eq!(look(&api), None);
        api.nodes[0]["spec"]["taints"] = json!([{"key": key, "effect": "NoSchedule"}]);
        assert_eq!(look(&api), Some(part));
    }
    api.pods[0]["spec"]["nodeSelector"] = json!({"usb": "yes"});
    assert_eq!(look(&api), None);
    api.nodes[0]["status"]["conditions"][0]["status"] = "Unknown".into();
    assert_eq!(look(&api), Some(Part::Kubelet));
    api.nodes[0]["status"]["conditions"][0]["message"] =
        "container runtime network not ready: NetworkReady=false reason:NetworkPluginNotReady"
            .into();
    assert_eq!(look(&api), Some(Part::Network));
    for (refusal, part) in [
        (
            &(|_: &str| Some(500_u16)) as &dyn Fn(&str) -> Option<u16>,
            Some(Part::ApiServer),
        ),
        (&|_: &str| Some(401_u16), None),
    ] {
        let api = ScriptedApi {
            on_request: Some(refusal),
            ..ScriptedApi::default()
        };
        assert_eq!(look(&api), part);
        let (_, seen) = kubernetes::examine(&api, &world::config(), Duty::Spare, "", &[]);
        assert_eq!(seen.api_answers, part.is_none());
    }
}

#[test]
fn pressure_that_has_followed_the_role_moves_nothing_and_its_pod_is_named() {
    let (_root, mut place) = create_node(Duty::Voter, "1");
    place.config.storage = world::storage();
    let mut api = ScriptedApi {
        nodes: vec![node("haone"), node("hatwo")],
        ..ScriptedApi::default()
    };
    api.nodes[0]["spec"]["taints"] =
        json!([{"key": "node.kubernetes.io/disk-pressure", "effect": "NoSchedule"}]);
    for name in ["db", "hog"] {
        let mut evicted = pod(name, "", "ReplicaSet");
        evicted["status"] = json!({});
        let path = format!("/mnt/drbd1/claims/{name}/data");
        api.add_with_volume(evicted, json!({"hostPath": {"path": path}}));
    }
    let (runner, day) = (Scripted::new(), FORGOTTEN.as_secs());
    let outside = place.outside(&runner, &Nobody);
    for (claim, ago, greedy_seen, moves) in [
        ("shop/hog", 60, None, false),
        ("shop/other", 60, None, true),
        ("shop/hog", day, None, true),
        ("shop/hog", day, Some(Duration::ZERO), false),
    ] {
        let mut last = LastMove::begin(&place.paths, "hatwo", "", clock::now() - ago);
        (last.epoch, last.evicted) = (Some(2), vec![claim.into()]);
        last.write(&place.paths.last_move()).unwrap();
        let keeper = Fitness {
            greedy_seen,
            ..Fitness::default()
        };
        let before = keeper.list_evicted_before(&place.context(&outside));
        let (flaw, seen) = kubernetes::examine(&api, &place.config, Duty::Voter, "", &before);
        assert_eq!(flaw.is_some(), moves, "{claim}, {ago} s ago");
        place.board.health().kubernetes = Some(seen);
        if !moves {
            let all = place.board.health().find_conditions();
            assert!(
                expect_raised("pod-causes-pressure", &all)
                    .what
                    .contains("shop/hog")
            );
        }
    }
}

#[test]
fn a_link_is_watched_under_its_alternative_name_and_an_unknown_one_lacks_no_carrier() {
    for (nic, carrier, has_flaw) in [
        ("enp0s18", "1", false),
        ("enp0s18", "0", true),
        ("eth9", "0", false),
    ] {
        let (root, mut place) = create_node(Duty::Voter, "1");
        let link = root.path().join("sys/class/net/eth0");
        fs::create_dir_all(&link).unwrap();
        fs::write(link.join("carrier"), carrier).unwrap();
        place.config.addresses = vec![two_node_ha_config::FloatingAddress {
            ip: [192, 0, 2, 100].into(),
            prefix: 24,
            nic: Some(nic.into()),
        }];
        let links = [two_node_ha_network::Interface {
            name: "eth0".into(),
            other_names: vec!["enp0s18".into()],
            ..Default::default()
        }];
        let runner = Scripted::new();
        let mut outside = place.outside(&runner, &Nobody);
        outside.network = &links;
        let flaw = uplink::Uplink::default().find_flaw(&place.context(&outside));
        assert_eq!(flaw.is_some(), has_flaw, "{nic} {carrier}");
    }
}

#[test]
fn a_spare_runs_the_command_only_for_a_recent_request_and_if_pacemaker_has_nothing_against_it() {
    let ban = r#"<rsc_location id="cli-ban-fs_res-on-haone" node="haone"/>"#;
    for (second, peer_disk, applied, constraint, hindrance) in [
        (44, "UpToDate", "true\n", "", Some("")),
        (45, "UpToDate", "true\n", "", None),
        (0, "Inconsistent", "true\n", "", Some("is not current")),
        (0, "UpToDate", "", "", Some("two-node-ha apply")),
        (0, "UpToDate", "true\n", ban, Some("cli-ban")),
    ] {
        let (_root, place) = create_node(Duty::Spare, "1");
        place.board.health().verdict = Some((Duty::Spare, fitness::Fitness::Fit));
        place.board.health().request = Some((
            AskForRelief {
                reason: "it is cordoned".into(),
                is_drain: true,
                is_cut_off: false,
                loss: fitness::Loss::Api,
            },
            Duration::ZERO,
        ));
        let runner = drbd("Secondary", "no", "Connected", "Established", peer_disk)
            .answer(
                "crm_resource",
                if applied.is_empty() { 105 } else { 0 },
                applied,
            )
            .answer(
                "cibadmin",
                0,
                format!("<constraints>{constraint}</constraints>"),
            )
            .answer("/proc/self/exe", 0, "");
        let outside = place.outside(&runner, &Nobody);
        let acts = play(
            &mut Relief::default(),
            &Context {
                now: Duration::from_secs(second),
                ..place.context(&outside)
            },
        );
        assert_eq!(acts, hindrance.is_some());
        assert_eq!(
            runner
                .calls()
                .contains(&"/proc/self/exe relieve --drain".into()),
            hindrance == Some("")
        );
        let said = place.board.health().hindrance.clone().unwrap_or_default();
        assert!(said.contains(hindrance.unwrap_or_default()), "{said}");
    }
}

#[test]
fn a_node_without_its_node_object_cannot_serve_and_one_of_another_name_is_warned_of() {
    let examine = |nodes| {
        let api = ScriptedApi {
            nodes,
            ..ScriptedApi::default()
        };
        kubernetes::examine(&api, &world::config(), Duty::Spare, "this boot", &[])
    };
    let flaw = examine(vec![node("hatwo")]).0.unwrap();
    assert!(
        flaw.remedy.starts_with("`snap restart k8s.kubelet`"),
        "{flaw:?}"
    );
    assert_eq!(examine(Vec::new()).0, None);
    let mut renamed = node("edge");
    renamed["status"]["nodeInfo"] = json!({"bootID": "this boot"});
    let (flaw, seen) = examine(vec![node("hatwo"), renamed]);
    assert_eq!(flaw, None);
    let health = crate::keepers::health::Health {
        kubernetes: Some(seen),
        ..Default::default()
    };
    assert!(
        expect_raised("node-misnamed", &health.find_conditions())
            .what
            .contains("edge")
    );
}

#[test]
fn the_api_answers_once_it_reads_the_datastore_and_not_by_a_sample_from_another_role() {
    let (_root, place) = create_node(Duty::Spare, "1");
    let mut health = place.board.health();
    health.verdict = Some((Duty::Spare, fitness::Fitness::Fit));
    assert_eq!(health.does_api_answer(), None);
    for (refused, answers) in [("/readyz", false), ("/nodes", false), ("nothing", true)] {
        let api = ScriptedApi {
            on_request: Some(&|request| request.contains(refused).then_some(503)),
            ..ScriptedApi::default()
        };
        health.kubernetes = Some(kubernetes::examine(&api, &place.config, Duty::Spare, "", &[]).1);
        assert_eq!(health.does_api_answer(), Some(answers), "{refused}");
    }
    health.duty = Some(Duty::Voter);
    assert_eq!(health.does_api_answer(), Some(false));
}

#[test]
fn a_flaw_that_only_a_watch_shows_is_none() {
    let config = world::config();
    let cluster = crate::view::kubernetes::tests::Cluster::start(config.clone());
    let mut unready = node("haone");
    unready["status"]["conditions"][0]["status"] = "Unknown".into();
    cluster.server.lock().put("nodes", &unready);
    let examine = || kubernetes::examine(&cluster.watch(), &config, Duty::Spare, "", &[]).0;
    assert_eq!(examine().map(|flaw| flaw.part), Some(Part::Kubelet));
    cluster.wait_for_watches(1);
    cluster.put_unseen("nodes", &node("haone"));
    assert_eq!(examine(), None);
}
