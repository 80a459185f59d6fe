//! The lab's scenarios have the real containerd, and the transfers.

use std::cell::RefCell;
use std::fs;
use std::path::Path;

use serde_json::json;
use two_node_ha_command::scripted::Scripted;
use two_node_ha_kube::scripted::{ScriptedApi, node, pod};
use two_node_ha_node::Paths;
use two_node_ha_peer::client;
use two_node_ha_peer::client::Peer;
use two_node_ha_planner::condition::expect_raised;
use two_node_ha_planner::images::{Blob, Description, Rank};
use two_node_ha_planner::keepers::Next;
use two_node_ha_planner::keepers::images::INCOMING;
use two_node_ha_planner::world;

use super::*;
use crate::keepers::tests::{Place, describe_drbd, play};

pub fn digest(digit: char) -> Digest {
    format!("sha256:{}", String::from_iter([digit; 64]))
        .try_into()
        .unwrap()
}

pub fn need(digit: char) -> Needed {
    Needed {
        name: "localhost/shop:1".to_owned().try_into().unwrap(),
        digest: Some(digest(digit)),
        arrived: Some(200),
        rank: Rank::WithClaimOnVoter,
        pod: "default/shop-0".into(),
        runs: true,
    }
}

/// A voter with one pod, whose image is larger than any disk.
#[derive(Debug, Default)]
struct Voter {
    has_no_pod: bool,
    asked: RefCell<usize>,
}

impl Peer for Voter {
    fn ask(&self, request: &Request, _: Duration) -> Result<Response, client::Error> {
        *self.asked.borrow_mut() += 1;
        Ok(match request {
            _ if self.has_no_pod => Response::Images {
                images: Some(Vec::new()),
            },
            Request::Order {
                order: Order::DescribeImage { image },
                ..
            } => Response::Description(Description {
                target: Blob {
                    media_type: String::new(),
                    digest: image.clone(),
                    size: 1 << 60,
                },
                parts: Vec::new(),
                platform: None,
                machine: std::env::consts::ARCH.into(),
            }),
            _ => Response::Images {
                images: Some(vec![need('a')]),
            },
        })
    }

    fn fetch(&self, _: &Request, _: &Path, _: Duration) -> Result<Response, client::Error> {
        panic!("nobody wants a bundle")
    }
}

/// A spare with the storage, whose containerd has a database.
fn with_spare(
    listed: &str,
    drbd: &str,
    voter: &Voter,
    test: impl FnOnce(&mut Images, &mut Context<'_>, &Scripted),
) {
    let (root, mut config) = (tempfile::tempdir().unwrap(), world::config());
    config.storage = world::storage();
    let place = Place::new(&config, &Paths::rooted(root.path().into()));
    let database = root
        .path()
        .join("var/lib/containerd/io.containerd.metadata.v1.bolt");
    for directory in [&database, &place.paths.state()] {
        fs::create_dir_all(directory).unwrap();
    }
    fs::write(database.join("meta.db"), "").unwrap();
    place.board.health().duty = Some(Duty::Spare);
    let runner = Scripted::new()
        .file("/sys/module/drbd/version", "8.4.11")
        .answer("drbdsetup", 0, describe_drbd(drbd))
        .answer(
            &format!("{}/snap/k8s/current/bin/ctr", root.path().display()),
            0,
            listed,
        )
        .answer(
            &format!("{}/snap/k8s/current/bin/containerd", root.path().display()),
            0,
            "",
        )
        .absent("");
    let outside = place.outside(&runner, voter);
    let mut keeper = Images {
        pods: Some(Vec::new()),
        thresholds: Some(DiskThresholds::default()),
        ..Images::default()
    };
    test(&mut keeper, &mut place.context(&outside), &runner);
}

const CONNECTED: &str = "Secondary UpToDate Connected UpToDate";

fn count_calls(runner: &Scripted, words: &str) -> usize {
    runner
        .calls()
        .iter()
        .filter(|call| call.to_string().contains(words))
        .count()
}

#[test]
fn a_spare_promises_nothing_before_it_knows_and_begins_no_transfer_that_does_not_fit() {
    let voter = Voter::default();
    with_spare("", CONNECTED, &voter, |keeper, cx, _| {
        expect_raised("images-unchecked", &find_conditions(cx.board, cx.config));
        for _ in 0..5 {
            play(keeper, cx);
        }
        let missing = expect_raised("image-missing", &find_conditions(cx.board, cx.config));
        assert!(
            missing
                .what
                .contains("before the kubelet would delete images"),
            "{missing:?}"
        );
        assert!(!cx.paths.image_transfer().exists());
        cx.now = Duration::MAX / 2;
        play(keeper, cx);
        assert_eq!(
            *voter.asked.borrow(),
            2,
            "one exchange, and one description"
        );
        cx.board.images().progress = Some((need('a').name, Default::default(), 1 << 20));
        expect_raised("image-transfer", &find_conditions(cx.board, cx.config));
    });
}

#[test]
fn nothing_is_copied_by_a_guess_at_the_kubelets_thresholds() {
    let voter = Voter::default();
    with_spare("", CONNECTED, &voter, |keeper, cx, _| {
        keeper.thresholds = None;
        for _ in 0..3 {
            play(keeper, cx);
        }
        let missing = expect_raised("image-missing", &find_conditions(cx.board, cx.config));
        assert!(
            missing.what.contains("how much space the kubelet wants"),
            "{missing:?}"
        );
        assert_eq!(*voter.asked.borrow(), 1, "only the exchange");
    });
}

#[test]
fn the_copy_for_a_pod_without_a_claim_is_unpinned_at_the_kubelets_threshold() {
    let listed = format!(
        "localhost/shop:1 type {} io.cri-containerd.pinned=pinned,two-node-ha/pinned=true",
        digest('a')
    );
    with_spare(
        &listed,
        CONNECTED,
        &Voter::default(),
        |keeper, cx, runner| {
            play(keeper, cx);
            let stateless = Needed {
                rank: Rank::WithoutClaim,
                ..need('a')
            };
            cx.board.images().exchange(Some(vec![stateless]), cx.config);
            for (bytes, unpinned) in [(0, 0), (u64::MAX, 1)] {
                keeper.thresholds.as_mut().unwrap().bytes = vec![kubelet::Threshold::Amount(bytes)];
                play(keeper, cx);
                assert_eq!(count_calls(runner, "images label"), unpinned);
            }
        },
    );
}

#[test]
fn the_next_agent_knows_which_tags_have_agreed_and_replaces_none_that_has_just_changed() {
    let listed = format!(
        "localhost/shop:1 type {} io.cri-containerd.pinned=pinned",
        digest('a')
    );
    with_spare(
        &listed,
        CONNECTED,
        &Voter::default(),
        |keeper, cx, runner| {
            for _ in 0..2 {
                play(keeper, cx);
            }
            cx.board.images().exchange(Some(vec![need('b')]), cx.config);
            let view = Images::default().observe(cx).unwrap();
            assert_eq!(view.list_missing(), [&need('b')]);
            for (seen, tagged) in [(Store::new(), 0), (view.store, 1)] {
                let _ = keeper.tag(INCOMING, &need('b').name, &digest('b'), &seen, cx);
                assert_eq!(count_calls(runner, "images tag"), tagged);
            }
        },
    );
}

#[test]
fn no_transfer_begins_while_drbd_is_apart() {
    let voter = Voter::default();
    with_spare(
        "",
        "Secondary UpToDate Connecting DUnknown",
        &voter,
        |keeper, cx, _| {
            play(keeper, cx);
            assert!(
                matches!(decide(&keeper.observe(cx).unwrap()), Next::Wait(why, _) if why.ends_with("DRBD is connected"))
            );
        },
    );
}

#[test]
fn a_pin_outlasts_its_pod_by_the_grace_but_not_the_key() {
    let listed = format!(
        "old type {} io.cri-containerd.pinned=pinned,two-node-ha/pinned=true",
        digest('b')
    );
    let voter = Voter {
        has_no_pod: true,
        ..Voter::default()
    };
    let unpins = |keeper: &mut Images, cx: &Context<'_>| {
        matches!(
            decide(&keeper.observe(cx).unwrap()),
            Next::Take(Step::Unpin(_), _)
        )
    };
    with_spare(&listed, CONNECTED, &voter, |keeper, cx, _| {
        play(keeper, cx);
        assert!(!unpins(keeper, cx));
        let mut off = cx.config.clone();
        off.workloads.keep_images = false;
        assert!(unpins(
            keeper,
            &Context {
                config: &off,
                ..*cx
            }
        ));
        play(keeper, cx);
        cx.now = GRACE;
        assert!(unpins(keeper, cx));
    });
}

#[test]
fn a_new_voter_runs_no_program_during_the_takeover() {
    with_spare("", CONNECTED, &Voter::default(), |keeper, cx, runner| {
        keeper.was_spare = true;
        cx.board.health().duty = Some(Duty::Voter);
        play(keeper, cx);
        assert!(runner.calls().is_empty());
        cx.now = TAKEOVER;
        play(keeper, cx);
        assert_eq!(count_calls(runner, "images list"), 1);
    });
}

#[test]
fn what_a_power_cut_has_left_is_removed_before_the_node_has_a_role() {
    let leases = "old containerd.io/gc.expire=1\nnew containerd.io/gc.expire=2\n";
    with_spare(
        leases,
        CONNECTED,
        &Voter::default(),
        |keeper, cx, runner| {
            cx.board.health().duty = None;
            let record = ImageTransfer::begin(&digest('a'), "the last boot", ["old".into()].into());
            record.write(&cx.paths.image_transfer()).unwrap();
            play(keeper, cx);
            assert_eq!(
                [
                    count_calls(runner, "delete"),
                    count_calls(runner, "leases delete --sync -- new")
                ],
                [1, 1]
            );
            assert!(!cx.paths.image_transfer().exists() && !play(keeper, cx));
        },
    );
}

#[test]
fn exchanges_that_cross_are_repeated_unless_they_agree() {
    for (answer, is_done) in [('a', true), ('b', false)] {
        let mut lists = crate::keepers::image_lists::Lists::default();
        let (told, round) = lists.begin_exchange();
        lists.exchange(Some(vec![need('a')]), &world::config());
        lists.end_exchange(round, told, Some(vec![need(answer)]));
        assert_eq!(lists.is_exchanged(), is_done);
    }
}

#[test]
fn a_node_names_the_images_of_those_of_its_pods_that_would_move() {
    let with_image = |name: &str, node: &str, kind: &str| {
        let mut pod = pod(name, node, kind);
        pod["spec"]["containers"] = json!([{"image": format!("localhost/{name}:1")}]);
        pod
    };
    let mut api = ScriptedApi {
        nodes: vec![node("haone"), node("hatwo")],
        ..ScriptedApi::default()
    };
    for (name, node, kind) in [
        ("web", "haone", "ReplicaSet"),
        ("theirs", "hatwo", "ReplicaSet"),
        ("daemon", "haone", "DaemonSet"),
        ("bare", "haone", ""),
        ("waiting", "", "ReplicaSet"),
    ] {
        api.pods.push(with_image(name, node, kind));
    }
    let mut db = with_image("db", "haone", "StatefulSet");
    db["spec"]["initContainers"] = json!([{"image": "localhost/init:1"}]);
    api.add_with_volume(db, json!({}));
    api.add_with_volume(with_image("evicted", "", "StatefulSet"), json!({}));
    let host = json!([{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["haone"]}]}]);
    api.add_with_volume(
        with_image("local", "haone", "StatefulSet"),
        json!({"nodeAffinity": {"required": {"nodeSelectorTerms": host}}}),
    );
    let sandbox = "localhost/pause:1".to_owned().try_into().unwrap();
    let listed = pods::list(&api, &world::config(), Duty::Voter, Some(&sandbox)).unwrap();
    assert_eq!(
        Vec::from_iter(listed.iter().map(|one| format!(
            "{} {:?}",
            &one.name.as_str()[10..],
            one.rank
        ))),
        [
            "db:1 WithClaimOnVoter",
            "init:1 WithClaimOnVoter",
            "pause:1 WithClaimOnVoter",
            "evicted:1 WithClaim",
            "web:1 WithoutClaim"
        ]
    );
}
