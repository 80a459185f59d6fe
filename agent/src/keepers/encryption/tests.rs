use std::cell::Cell;
use std::path::Path;

use two_node_ha_config::Config;
use two_node_ha_network::encryption::scripted_kernel::ScriptedKernel;
use two_node_ha_node::Paths;
use two_node_ha_peer::client;
use two_node_ha_peer::client::Peer;
use two_node_ha_planner::condition::expect_raised;
use two_node_ha_planner::keepers::Next;
use two_node_ha_planner::world;
use two_node_ha_protocol::peer::{self, Order, Response};

use super::*;
use crate::keepers::tests::Place;

#[derive(Debug)]
struct Other {
    config: Config,
    paths: Paths,
    kernel: ScriptedKernel,
    is_off: Cell<bool>,
}

impl Peer for Other {
    fn ask(&self, request: &peer::Request, within: Duration) -> Result<Response, client::Error> {
        let peer::Request::Order {
            order: Order::Encryption(request),
            ..
        } = request
        else {
            panic!("{request:?}");
        };
        if self.is_off.get() {
            return Err(client::Error::Slow {
                host: "hatwo".into(),
                within,
            });
        }
        let own = Encryption {
            config: &self.config,
            paths: &self.paths,
            runner: &self.kernel,
        };
        Ok(match own.answer(request) {
            Ok(answer) => Response::Encryption { answer },
            Err(error) => Response::Refused {
                reason: error.to_string(),
            },
        })
    }

    fn fetch(&self, _: &peer::Request, _: &Path, _: Duration) -> Result<Response, client::Error> {
        panic!("nothing is fetched")
    }
}

struct Scene {
    _root: tempfile::TempDir,
    place: Place,
    kernel: ScriptedKernel,
    other: Other,
    keeper: Keys,
}

impl Scene {
    /// A command has begun to switch the encryption on, and was killed.
    fn new() -> Self {
        let (root, config) = (tempfile::tempdir().unwrap(), world::config());
        let paths = |name| Paths::rooted(root.path().join(name));
        let scene = Self {
            place: Place::new(&config, &paths("own")),
            kernel: ScriptedKernel::default(),
            other: Other {
                config: Config {
                    this: Some(1),
                    ..config
                },
                paths: paths("other"),
                kernel: ScriptedKernel::default(),
                is_off: false.into(),
            },
            keeper: Keys::default(),
            _root: root,
        };
        let outside = scene.place.outside(&scene.kernel, &scene.other);
        reach(&scene.place.context(&outside))
            .answer(&Request::Begin)
            .unwrap();
        scene
    }

    /// Takes all steps that are due at that second, and returns them.
    fn play(&mut self, second: u64) -> Vec<Step> {
        let (outside, mut steps) = (self.place.outside(&self.kernel, &self.other), Vec::new());
        let cx = &Context {
            now: Duration::from_secs(second),
            ..self.place.context(&outside)
        };
        while let Next::Take(step, _) = decide(&self.keeper.observe(cx).unwrap()) {
            let _ = self.keeper.take(&step, cx);
            steps.push(step);
            assert!(steps.len() < 5, "{steps:?}");
        }
        steps
    }

    fn list_conditions(&self) -> Vec<two_node_ha_planner::condition::Condition> {
        self.place.board.health().find_conditions()
    }
}

#[test]
fn the_agent_ends_what_a_command_has_begun_renews_daily_and_otherwise_starts_no_program() {
    let mut scene = Scene::new();
    scene.other.is_off.set(true);
    assert_eq!(scene.play(0), [Step::Renew]);
    expect_raised("clear-text", &scene.list_conditions());
    scene.other.is_off.set(false);
    assert_eq!(scene.play(5), [Step::Renew]);
    assert_eq!(
        [&scene.place.paths, &scene.other.paths].map(read_stage),
        [Stage::Required; 2]
    );
    let (states, calls) = (scene.kernel.tables().states.clone(), |scene: &Scene| {
        scene.kernel.tables().arguments.len()
    });
    let before = calls(&scene);
    assert!(
        scene.play(86_404).is_empty()
            && calls(&scene) == before
            && scene.list_conditions().is_empty()
    );
    assert_eq!(scene.play(86_405), [Step::Renew]);
    assert_ne!(scene.kernel.tables().states, states);
}

#[test]
fn what_another_program_flushes_is_put_back() {
    let mut scene = Scene::new();
    scene.play(0);
    scene.kernel = ScriptedKernel::default();
    scene.place.board.note_change(Source::Encryption);
    assert_eq!(scene.play(10), [Step::Protect, Step::Exchange]);
    assert!(
        scene.kernel.protects("10.0.0.1", 7788) == [true; 2]
            && scene.kernel.tables().states.len() == 2
    );
}

#[test]
fn a_firewall_that_comes_later_is_named_until_drbd_connects_and_a_dead_peer_is_not_taken_for_one() {
    let mut scene = Scene::new();
    scene.play(0);
    scene.other.kernel.tables().is_blocked = true;
    scene
        .place
        .board
        .is_drbd_apart
        .store(true, Ordering::SeqCst);
    assert_eq!(scene.play(100), []);
    scene.other.is_off.set(true);
    assert!(scene.play(160) == [Step::Exchange] && scene.list_conditions().is_empty());
    scene.other.is_off.set(false);
    assert_eq!(scene.play(220), [Step::Exchange, Step::Probe]);
    let raised = expect_raised("encryption-failed", &scene.list_conditions());
    assert!(raised.what.contains("On hatwo, with ufw"), "{raised}");
    scene
        .place
        .board
        .is_drbd_apart
        .store(false, Ordering::SeqCst);
    assert!(scene.play(230).is_empty() && scene.list_conditions().is_empty());
}

#[test]
fn a_refusal_is_a_condition_only_once_it_has_been_repeated() {
    let mut scene = Scene::new();
    scene.play(0);
    scene.other.kernel.tables().refuses_states = true;
    for second in [86_400, 86_450] {
        scene.play(second);
        assert_eq!(scene.list_conditions(), []);
    }
    scene.play(86_460);
    expect_raised("encryption-failed", &scene.list_conditions());
}
