//! A peer that is back before the takeover has ended.

use std::cell::Cell;
use std::path::Path;

use two_node_ha_peer::client::{Error, Peer};
use two_node_ha_protocol::peer::{Request, Response};

use super::*;
use crate::workloads::reboot::Reboot;

/// Its boot, unless it is older than the question; and how often it was asked.
#[derive(Debug)]
struct Booted(Option<&'static str>, Cell<u8>);

impl Peer for Booted {
    fn ask(&self, _: &Request, _: Duration) -> Result<Response, Error> {
        self.1.set(self.1.get() + 1);
        Ok(match self.0 {
            Some(id) => Response::Boot { id: id.into() },
            None => Response::Refused {
                reason: "this is no request".into(),
            },
        })
    }

    fn fetch(&self, _: &Request, _: &Path, _: Duration) -> Result<Response, Error> {
        unreachable!()
    }
}

/// A takeover with a turn for each of the kubelet's reports. `connected` is DRBD's state before and after it. Returns
/// the changes, and the number of questions.
fn take_over(
    boot: Option<&'static str>,
    connected: [bool; 2],
    reports: &[(&str, &str)],
) -> (Vec<(String, Value)>, u8) {
    let root = tempfile::tempdir().unwrap();
    let (config, runner, state) = (config(), pacemaker("failed", ""), started(&root));
    state.set_ended_boot(Some("halted".into()));
    let peer = Booted(boot, Cell::new(0));
    let mut mover = Mover::new(&config, &runner, &state)
        .unwrap()
        .with_reboot(Reboot::new(&peer, &config));
    state.set_situation(Situation {
        voter: false,
        connected: connected[0],
    });
    mover.stand_by(connected[0]);
    state.set_situation(Situation {
        voter: true,
        connected: connected[1],
    });
    // A node that becomes the spare asks the voter again and again.
    let visit = |_: &str| {
        if connected[1] {
            state.contact();
        }
        None
    };
    let mut api = ScriptedApi {
        on_request: Some(&visit),
        ..cluster()
    };
    api.pods = vec![pod("web", "beta", "DaemonSet")];
    for (boot, ready) in reports {
        api.nodes[1]["status"]["nodeInfo"] = json!({"bootID": boot});
        api.nodes[1]["status"]["conditions"][0]["status"] = json!(ready);
        mover.turn(&api, Instant::now());
        api.pods[0]["status"]["conditions"] = json!([]);
    }
    (api.changes.take(), peer.1.get())
}

#[test]
fn the_pods_of_an_ended_boot_get_no_clients_and_a_later_report_stands() {
    let reports = [
        ("one", "True"),
        ("one", "True"),
        ("one", "Unknown"),
        ("two", "True"),
        ("three", "True"),
    ];
    let (changes, asked) = take_over(Some("two"), [false, true], &reports);
    let [pod, node] = changes.try_into().unwrap();
    assert_eq!(pod.0, "PATCH /api/v1/namespaces/shop/pods/web/status");
    assert_eq!(node.0, format!("{PATCH_BETA}/status"));
    assert_eq!(node.1["metadata"]["resourceVersion"], "7");
    assert_eq!(asked, 1);
}

#[test]
fn nothing_changes_without_another_boot_and_neither_a_move_nor_a_dead_peer_costs_a_question() {
    for (boot, connected, reported, asked) in [
        (Some("one"), [false, true], "one", 1),
        (None, [false, true], "one", 3),
        (Some("two"), [false, true], "", 0),
        (Some("two"), [true, true], "one", 0),
        (Some("two"), [false, false], "one", 0),
    ] {
        let seen = take_over(boot, connected, &[(reported, "True"); 5]);
        assert_eq!(seen, (vec![], asked), "{boot:?} {connected:?} {reported}");
    }
}

#[test]
fn a_peer_that_has_named_its_boot_at_the_shutdown_loses_its_clients_once_and_without_a_question() {
    for is_back in [false, true] {
        let (changes, asked) = take_over(
            None,
            [false, is_back],
            &["True", "True", "Unknown", "True"].map(|ready| ("halted", ready)),
        );
        let of_node = changes
            .iter()
            .filter(|change| change.0.starts_with(PATCH_BETA));
        assert_eq!((of_node.count(), asked), (1, 0));
    }
}

#[test]
fn after_a_halt_the_clients_do_not_wait_for_pacemaker() {
    let root = tempfile::tempdir().unwrap();
    let (config, runner, state) = (
        config(),
        pacemaker("failed", "").absent("corosync-cmapctl"),
        started(&root),
    );
    let peer = Booted(None, Cell::new(0));
    let mut mover = Mover::new(&config, &runner, &state)
        .unwrap()
        .with_reboot(Reboot::new(&peer, &config));
    mover.stand_by(false);
    state.set_ended_boot(Some("halted".into()));
    assert!(state.note_halt(&state.issue_ticket("1".into())));
    let (before, early) = (runner.calls().len(), Cell::new(0));
    let count = |request: &str| {
        let is_step = request.ends_with("/endpointslices") || request.ends_with("/web/status");
        early.set(early.get() + u8::from(is_step && runner.calls().len() == before));
        None
    };
    let mut api = ScriptedApi {
        on_request: Some(&count),
        pods: vec![pod("web", "beta", "DaemonSet")],
        ..cluster()
    };
    api.nodes[1]["status"]["nodeInfo"] = json!({"bootID": "halted"});
    mover.turn(&api, Instant::now());
    assert_eq!(early.get(), 2);
}
