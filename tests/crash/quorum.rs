//! The keepers of the votes on both nodes, with their agents killed before each program that they run. The model of
//! Corosync fails the test if a node loses its quorum on the way. Votes do not outlast a power cut.

use std::cell::Cell;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use two_node_ha_agent::keepers::Board;
use two_node_ha_agent::keepers::driver::Scope;
use two_node_ha_agent::keepers::keeper::{Keeper, Outside};
use two_node_ha_agent::keepers::place::Place;
use two_node_ha_agent::keepers::quorum::Quorum;
use two_node_ha_command::scripted::Scripted;
use two_node_ha_command::{Call, Output, Runner};
use two_node_ha_config::{Backing, Config};
use two_node_ha_node::Paths;
use two_node_ha_pacemaker::corosync;
use two_node_ha_peer::client;
use two_node_ha_peer::client::Peer;
use two_node_ha_planner::keepers::quorum::{EXPECTED, Step};
use two_node_ha_planner::world;
use two_node_ha_protocol::peer::{Order, Request, Response};
use two_node_ha_quorum::votequorum::Pair;
use two_node_ha_quorum::{COMMAND, hand_over, read_votes, set_own_votes, take_second_vote};

/// DRBD's flags of a copy that is consistent and current, and whose peer is outdated.
const ONLY_COPY: u8 = 0x31;

fn lay_out(root: &Path, flags: u8) -> (Config, Paths) {
    let (mut config, paths) = (world::witness_config(), Paths::rooted(root.into()));
    config.volume.backing = Backing::Device("/disk".into());
    let mut disk = super::keepers::data();
    disk[4096 + 59] = flags;
    for (path, bytes) in [
        (paths.at("/disk".as_ref()), &disk[..]),
        (paths.at(corosync::CONFIGURATION.as_ref()), b"model: net"),
        (paths.peer_returns_votes(), b""),
    ] {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, bytes).unwrap();
    }
    (config, paths)
}

/// New agents on these nodes take turns for a minute, unless they are killed before.
fn play(pair: &Pair, nodes: &[(Config, Paths)]) {
    let start = |(config, paths): &(Config, Paths)| {
        Scope::new(config, paths, &Arc::new(Board::new(config))).drive(Quorum::default())
    };
    let mut keepers: Vec<_> = nodes.iter().map(start).collect();
    for now in (0..60).step_by(5).take_while(|_| !pair.is_cut()) {
        for (index, keeper) in keepers.iter_mut().enumerate() {
            let outside = Outside {
                runner: &pair.on(index),
                peer: &pair.on(1 - index),
                network: &[],
                find_device: &|_, _| None,
            };
            keeper.turn(&outside, Duration::from_secs(now));
        }
    }
}

fn cut_before_each_program(members: usize, begin: impl Fn() -> Pair, check: impl Fn(&Pair)) {
    let root = tempfile::tempdir().unwrap();
    let nodes = [("last", ONLY_COPY), ("other", 0)]
        .map(|(name, flags)| lay_out(&root.path().join(name), flags));
    let cuts = (1..).take_while(|nth| {
        let pair = begin();
        pair.fail_at(Some(*nth));
        play(&pair, &nodes[..members]);
        let was_cut = pair.is_cut();
        pair.fail_at(None);
        play(&pair, &nodes[..members]);
        check(&pair);
        was_cut
    });
    assert!(cuts.count() > 10);
}

#[test]
fn a_last_node_gets_its_second_vote_after_a_cut_anywhere() {
    for begin in [Pair::after_loss, Pair::started_alone] {
        cut_before_each_program(1, begin, |pair| {
            assert!(pair.has_device(0));
            pair.lose_witness();
            assert!(read_votes(&pair.on(0), COMMAND).unwrap().is_last_node());
        });
    }
}

#[test]
fn both_nodes_get_one_vote_and_the_witness_after_a_cut_anywhere() {
    let begin = || {
        let pair = Pair::well();
        hand_over(&pair.on(1)).unwrap();
        pair.leave();
        pair.join();
        pair
    };
    cut_before_each_program(2, begin, |pair| {
        for node in [0, 1] {
            let votes = read_votes(&pair.on(node), COMMAND).unwrap();
            assert!(
                votes.are_even() && votes.expected == EXPECTED && pair.has_device(node),
                "{votes:?}"
            );
        }
    });
}

#[derive(Debug)]
struct Refusing(String);

impl Peer for Refusing {
    fn ask(&self, _: &Request, _: Duration) -> Result<Response, client::Error> {
        Ok(Response::Refused {
            reason: self.0.clone(),
        })
    }

    fn fetch(&self, _: &Request, _: &Path, _: Duration) -> Result<Response, client::Error> {
        panic!("nothing is fetched")
    }
}

#[test]
fn a_peer_is_relied_on_only_once_it_runs_with_the_witness() {
    let (root, pair) = (tempfile::tempdir().unwrap(), Pair::well());
    let (config, paths) = lay_out(root.path(), 0);
    let board = Arc::new(Board::new(&config));
    let mut keeper = Scope::new(&config, &paths, &board).drive(Quorum::default());
    fs::remove_file(paths.peer_returns_votes()).unwrap();
    let mut now = Duration::ZERO;
    let mut relies_on = |peer: &dyn Peer| {
        now += Duration::from_secs(15);
        keeper.turn(
            &Outside {
                runner: &pair.on(0),
                peer,
                network: &[],
                find_device: &|_, _| None,
            },
            now,
        );
        paths.peer_returns_votes().exists()
    };
    assert!(!relies_on(&Refusing("it runs without [witness]".into())));
    assert!(relies_on(&pair.on(1)));
}

#[test]
fn a_last_node_runs_no_program_until_the_members_change_or_five_seconds_are_over() {
    let (root, pair) = (tempfile::tempdir().unwrap(), Pair::after_loss());
    let (config, paths) = lay_out(root.path(), ONLY_COPY);
    let store_ring = || {
        let ring = read_votes(&pair.on(0), COMMAND).unwrap().ring;
        let number = u64::from_str_radix(ring.split_once('.').unwrap().1, 16).unwrap();
        let directory = root.path().join("var/lib/corosync");
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("ringid_1"), number.to_ne_bytes()).unwrap();
    };
    let mut keeper =
        Scope::new(&config, &paths, &Arc::new(Board::new(&config))).drive(Quorum::default());
    let mut turn = |runner: &dyn Runner, now| {
        keeper.turn(
            &Outside {
                runner,
                peer: &pair.on(1),
                network: &[],
                find_device: &|_, _| None,
            },
            Duration::from_secs(now),
        );
    };
    store_ring();
    turn(&pair.on(0), 0);
    turn(&pair.on(0), 0);
    for (now, programs) in [(4, 0), (5, 1)] {
        let runner = Scripted::new().answer("systemctl", 0, "");
        turn(&runner, now);
        assert_eq!(runner.calls().len(), programs, "after {now} s");
    }
    turn(&pair.on(0), 6);
    pair.join();
    store_ring();
    turn(&pair.on(0), 7);
    assert!(read_votes(&pair.on(0), COMMAND).unwrap().are_even());
}

#[test]
fn a_keeper_that_drbd_wakes_before_corosync_has_lost_the_peer_looks_again() {
    let (root, pair) = (tempfile::tempdir().unwrap(), Pair::well());
    let (config, paths) = lay_out(root.path(), 0);
    let board = Arc::new(Board::new(&config));
    let mut keeper = Scope::new(&config, &paths, &board).drive(Quorum::default());
    let outside = Outside {
        runner: &pair.on(0),
        peer: &pair.on(1),
        network: &[],
        find_device: &|_, _| None,
    };
    let mut turn = || keeper.turn(&outside, Duration::ZERO);
    turn();
    assert_eq!(turn(), Duration::MAX);
    board.is_drbd_apart.store(true, Ordering::SeqCst);
    assert!(turn() <= Duration::from_secs(3));
}

/// A node whose CIB has this maintenance mode, with a peer that refuses its first order to pause.
#[derive(Debug)]
struct Maintained<'a> {
    pair: &'a Pair,
    is_on: bool,
    pauses: Cell<usize>,
}

impl Runner for Maintained<'_> {
    fn run(&self, call: &Call) -> Result<Output, two_node_ha_command::Error> {
        if !call.to_string().starts_with("cibadmin") {
            return self.pair.on(0).run(call);
        }
        let cib = format!(
            r#"<cib><configuration><crm_config><cluster_property_set id="cib-bootstrap-options">
            <nvpair id="mode" name="maintenance-mode" value="{}"/></cluster_property_set></crm_config>
            <nodes/><resources/><constraints/></configuration><status/></cib>"#,
            self.is_on
        );
        Scripted::new().answer("cibadmin", 0, cib).run(call)
    }

    fn read(&self, path: &Path) -> std::io::Result<Vec<u8>> {
        self.pair.on(0).read(path)
    }
}

impl Peer for Maintained<'_> {
    fn ask(&self, request: &Request, within: Duration) -> Result<Response, client::Error> {
        let is_pause = matches!(
            request,
            Request::Order {
                order: Order::Pause,
                ..
            }
        );
        if is_pause && self.pauses.replace(self.pauses.get() + 1) == 0 {
            return Refusing("not yet".into()).ask(request, within);
        }
        self.pair.on(1).ask(request, within)
    }

    fn fetch(&self, _: &Request, _: &Path, _: Duration) -> Result<Response, client::Error> {
        panic!("nothing is fetched")
    }
}

#[test]
fn a_deferred_pause_is_repeated_until_it_is_taken_and_dropped_after_the_maintenance() {
    for (is_on, pauses) in [(true, 2), (false, 0)] {
        let (root, pair) = (tempfile::tempdir().unwrap(), Pair::well());
        let (config, paths) = lay_out(root.path(), 0);
        two_node_ha_quorum::pause::defer(&paths).unwrap();
        let node = Maintained {
            pair: &pair,
            is_on,
            pauses: Cell::new(0),
        };
        let outside = Outside {
            runner: &node,
            peer: &node,
            network: &[],
            find_device: &|_, _| None,
        };
        let mut keeper =
            Scope::new(&config, &paths, &Arc::new(Board::new(&config))).drive(Quorum::default());
        for now in (0..60).step_by(5) {
            keeper.turn(&outside, Duration::from_secs(now));
        }
        assert_eq!(node.pauses.get(), pauses);
        assert!(!paths.peer_to_pause().exists());
    }
}

/// A paused peer, which gives these refusals to the first orders.
#[derive(Debug)]
struct Paused {
    refusals: Vec<String>,
    resumes: Cell<usize>,
}

impl Peer for Paused {
    fn ask(&self, request: &Request, within: Duration) -> Result<Response, client::Error> {
        let is_resume = matches!(request, Request::Order { order, .. } if *order == Order::Resume);
        assert!(is_resume, "{request:?}");
        let before = self.resumes.replace(self.resumes.get() + 1);
        match self.refusals.get(before) {
            Some(reason) => Refusing(reason.clone()).ask(request, within),
            None => Ok(Response::Taken),
        }
    }

    fn fetch(&self, _: &Request, _: &Path, _: Duration) -> Result<Response, client::Error> {
        panic!("nothing is fetched")
    }
}

#[test]
fn a_deferred_resume_is_repeated_at_intervals_until_the_peer_takes_it() {
    for (refusals, resumes, is_left) in [
        (vec!["away".to_owned()], 2, false),
        (vec!["away".to_owned(); 60], 4, true),
    ] {
        let (root, pair) = (tempfile::tempdir().unwrap(), Pair::well());
        hand_over(&pair.on(1)).unwrap();
        pair.leave();
        let (config, paths) = lay_out(root.path(), 0);
        two_node_ha_quorum::pause::defer_resume(&paths).unwrap();
        let peer = Paused {
            refusals,
            resumes: Cell::new(0),
        };
        let outside = Outside {
            runner: &pair.on(0),
            peer: &peer,
            network: &[],
            find_device: &|_, _| None,
        };
        let mut keeper =
            Scope::new(&config, &paths, &Arc::new(Board::new(&config))).drive(Quorum::default());
        for now in (0..60).step_by(3) {
            keeper.turn(&outside, Duration::from_secs(now));
        }
        assert_eq!(peer.resumes.get(), resumes);
        assert_eq!(paths.peer_to_resume().exists(), is_left);
    }
}

#[test]
fn a_deferred_resume_is_dropped_once_the_peer_has_joined() {
    let (root, pair) = (tempfile::tempdir().unwrap(), Pair::well());
    let node = lay_out(root.path(), 0);
    let mark = node.1.peer_to_resume();
    two_node_ha_quorum::pause::defer_resume(&node.1).unwrap();
    play(&pair, &[node]);
    assert!(!mark.exists());
}

/// The programs of a node, which must not run while its agent could carry out an order to waive the witness.
#[derive(Debug)]
struct InTurn<'a>(&'a dyn Runner, &'a Board);

impl Runner for InTurn<'_> {
    fn run(&self, call: &Call) -> Result<Output, two_node_ha_command::Error> {
        assert!(self.1.try_vote_change().is_none(), "{call}");
        self.0.run(call)
    }

    fn read(&self, path: &Path) -> std::io::Result<Vec<u8>> {
        self.0.read(path)
    }
}

#[test]
fn a_node_outweighs_its_peer_only_after_the_votes_have_long_been_the_same_and_in_its_turn() {
    let root = tempfile::tempdir().unwrap();
    let (config, paths) = lay_out(root.path(), ONLY_COPY);
    let (place, pair) = (Place::new(&config, &paths), Pair::after_loss());
    let (node, peer, mut keeper) = (pair.on(0), pair.on(1), Quorum::default());
    take_second_vote(&node).unwrap();
    pair.join();
    let outside = place.outside(&node, &peer);
    let mut has_waited = |votes, minute: u64| {
        set_own_votes(&node, votes).unwrap();
        let mut cx = place.context(&outside);
        cx.now = Duration::from_secs(60 * minute);
        keeper.observe(&cx).unwrap().unwrap().has_waited
    };
    let looks = [(2, 0), (2, 5), (3, 10), (2, 15)].map(|(votes, at)| has_waited(votes, at));
    assert_eq!(looks, [false, true, false, false]);

    let in_turn = InTurn(&node, &place.board);
    let outside = place.outside(&in_turn, &peer);
    let mut cx = place.context(&outside);
    cx.now = Duration::from_secs(3600);
    keeper.take(&Step::OutweighPeer(3), &cx).unwrap();
    assert_eq!(read_votes(&node, COMMAND).unwrap().own().votes, 3);
}

/// A node whose Corosync may have lost its quorum, with this CIB.
#[derive(Debug)]
struct CutOff<'a> {
    node: &'a dyn Runner,
    is_quorate: bool,
    cib: &'a str,
}

impl Runner for CutOff<'_> {
    fn run(&self, call: &Call) -> Result<Output, two_node_ha_command::Error> {
        if call.to_string().starts_with("cibadmin") {
            return Scripted::new().answer("", 0, self.cib).run(call);
        }
        let mut output = self.node.run(call)?;
        if !self.is_quorate {
            let said = String::from_utf8_lossy(&output.stdout).replace("Yes", "No");
            output.stdout = said.into();
        }
        Ok(output)
    }

    fn read(&self, path: &Path) -> std::io::Result<Vec<u8>> {
        self.node.read(path)
    }
}

#[test]
fn a_reset_is_overdue_only_where_a_working_pacemaker_would_have_made_it() {
    let stuck = include_str!("../../crates/pacemaker/tests/fixtures/cib.2.1.5.xml")
        .replace("alpha", "haone")
        .replace(r#"policy" value="stop""#, r#"policy" value="suicide""#);
    for (had_quorum, (word, other), is_due) in [
        (true, ("", ""), true),
        (false, ("", ""), false),
        (true, ("suicide", "stop"), false),
        (true, (r#"have-quorum="1""#, r#"have-quorum="0""#), false),
        (true, (r#"crmd="online""#, r#"crmd="offline""#), false),
    ] {
        let root = tempfile::tempdir().unwrap();
        let (config, paths) = lay_out(root.path(), 0);
        let (place, pair) = (Place::new(&config, &paths), Pair::after_loss());
        let (node, peer, mut keeper) = (pair.on(0), pair.on(1), Quorum::default());
        let cib = &stuck.replace(word, other);
        let looks = [(had_quorum, 0), (false, 10), (false, 12)].map(|(is_quorate, second)| {
            let runner = CutOff {
                node: &node,
                is_quorate,
                cib,
            };
            let outside = place.outside(&runner, &peer);
            let mut cx = place.context(&outside);
            cx.now = Duration::from_secs(second);
            keeper.observe(&cx).unwrap().unwrap().is_reset_overdue
        });
        assert_eq!(looks, [false, false, is_due], "{had_quorum} {other}");
    }
}
