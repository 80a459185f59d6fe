//! The keepers of one node run beside both machines. The agent is killed, or the power is cut, before each of their
//! effects. The next agent finishes their work, and the programs below fail the test for any harm on the way.

mod troubles;

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use two_node_ha_agent::keepers;
use two_node_ha_agent::keepers::Board;
use two_node_ha_agent::keepers::driver::Driven;
use two_node_ha_agent::keepers::keeper;
use two_node_ha_agent::keepers::keeper::Found;
use two_node_ha_command::{Call, Error, Exit, Output, Runner};
use two_node_ha_config::{Backing, Config};
use two_node_ha_copies::Copies;
use two_node_ha_copies::postponed::{Postponed, When};
use two_node_ha_copies::unconfirmed::Unconfirmed;
use two_node_ha_disk::effects::{self, Change};
use two_node_ha_disk::power::{self, Loss};
use two_node_ha_network::{Address, Interface, Network, Route};
use two_node_ha_node::Paths;
use two_node_ha_pacemaker::FencingConstraint;
use two_node_ha_peer::client;
use two_node_ha_peer::client::Peer;
use two_node_ha_planner::keepers::disk::Disk;
use two_node_ha_planner::record::Trust;
use two_node_ha_planner::split_brain::side;
use two_node_ha_planner::world;
use two_node_ha_protocol::control;
use two_node_ha_protocol::peer::{Request, Response};

use super::bench::BenchGuard;
use super::outside::Outside;
use super::{BOTH_ON_FIRST, after, invariants, log, plug_in};

const CIB: &str = include_str!("../../crates/pacemaker/tests/fixtures/cib.2.1.5.xml");
const CLUSTER: &str = include_str!("../../crates/pacemaker/tests/fixtures/healthy.3.0.0.xml");
const VOTER: usize = 0;
const SPARE: usize = 1;

/// What the keepers look after, beyond the bench's own DRBD.
#[derive(Debug, Default)]
struct State {
    /// Corosync has failed, and Pacemaker waits for it.
    is_cluster_down: bool,
    has_leftover_daemons: bool,
    /// The handler is called at the next connection.
    needs_resync: bool,
    is_diskless: bool,
    /// How often the disk has returned.
    appearance: u32,
    is_invalidated: bool,
    /// The routing rules that keep DRBD from its peer.
    rules: BTreeSet<String>,
    is_storage_suspended: bool,
    is_storage_alone: bool,
    is_storage_lost: bool,
    is_cable_out: bool,
    is_address_removed: bool,
    is_address_held: bool,
    /// The elements of the storage's constraints.
    constraints: Vec<String>,
    /// What `storage-trust.json` has.
    trust: Trust,
}

struct Site {
    bench: BenchGuard,
    index: usize,
    config: Config,
    state: RefCell<State>,
    keepers: RefCell<Vec<Box<dyn Driven>>>,
    board: RefCell<Arc<Board>>,
    now: Cell<Duration>,
}

impl std::fmt::Debug for Site {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.state.fmt(f)
    }
}

/// A disk with DRBD's magic number.
pub(super) fn data() -> Vec<u8> {
    let mut data = vec![b'a'; 4096];
    data.resize(8192, 0);
    data[4096 + 60..][..4].copy_from_slice(&0x8374_026b_u32.to_be_bytes());
    data
}

impl Site {
    /// A pair that is well, with a backing device and a storage.
    fn new(index: usize) -> Self {
        let bench = after(&[BOTH_ON_FIRST]);
        let mut config = Config::clone(&bench.nodes[index].config);
        (config.volume.backing, config.storage) =
            (Backing::Device("/disk".into()), world::storage());
        let site = Self {
            bench,
            index,
            config,
            state: RefCell::default(),
            keepers: RefCell::default(),
            board: RefCell::default(),
            now: Cell::default(),
        };
        let boot = site.paths().at("/proc/sys/kernel/random/boot_id".as_ref());
        fs::create_dir_all(boot.parent().unwrap()).unwrap();
        fs::write(boot, "1").unwrap();
        fs::write(site.paths().at("/disk".as_ref()), data()).unwrap();
        site.start_keepers();
        site.play(&|| false);
        site
    }

    fn paths(&self) -> &Paths {
        &self.bench.nodes[self.index].paths
    }

    fn list_marks(&self) -> impl Iterator<Item = Unconfirmed> {
        self.config
            .volumes()
            .map(|volume| Unconfirmed::new(&self.paths().for_volume(volume).run_of_volume()))
    }

    fn start_keepers(&self) {
        self.keepers.borrow_mut().clear();
        let board = Arc::new(Board::new(&self.config));
        board.storage_trust().clone_from(&self.state.borrow().trust);
        *self.keepers.borrow_mut() = keepers::create(&self.config, self.paths(), &board).unwrap();
        *self.board.borrow_mut() = board;
    }

    /// Each keeper takes turns for some minutes, unless the agent ends before.
    fn play(&self, has_ended: &dyn Fn() -> bool) {
        let find_device = &|_: &Paths, _: &_| {
            let state = self.state.borrow();
            let disk = Disk {
                appearance: state.appearance.to_string(),
                ..Disk::default()
            };
            Some(Found {
                disk,
                is_held: !state.is_diskless,
            })
        };
        let outside = keeper::Outside {
            network: self,
            runner: self,
            peer: self,
            find_device,
        };
        for _ in 0..10 {
            for keeper in self.keepers.borrow_mut().iter_mut() {
                power::as_node(self.index, || keeper.turn(&outside, self.now.get()));
                if has_ended() {
                    return;
                }
            }
            self.now.set(self.now.get() + Duration::from_secs(20));
        }
        self.bench.turn_all(true).unwrap();
    }

    /// DRBD connects, and calls `before-resync-target` if it has to.
    fn connect(&self) {
        let (postponed, mut state) = (Postponed::new(&self.paths().run()), self.state.borrow_mut());
        // The handler is no part of the agent, and is not cut with it.
        let needs_resync = state.needs_resync;
        let turn = as_handler(|| needs_resync.then(|| postponed.take_turn(true)));
        self.bench.nodes[self.index]
            .alone
            .set(turn == Some(When::Later));
        match turn {
            None => {}
            Some(When::Later) => as_handler(|| postponed.ask()).unwrap(),
            Some(When::Done(Ok(name))) => {
                let copy = Copies::open(&self.config, self.paths().root())
                    .get(&name)
                    .unwrap();
                assert!(
                    fs::read(copy.path).unwrap() == data(),
                    "the copy is not whole"
                );
                state.needs_resync = false;
            }
            Some(other) => panic!("the data is overwritten without the agent's copy: {other:?}"),
        }
    }

    fn show_drbd(&self, call: &Call) -> String {
        let (state, bench) = (
            self.state.borrow(),
            Outside::new(&self.bench, self.index)
                .run(call)
                .unwrap()
                .stdout,
        );
        let disk = if state.is_diskless {
            "Diskless"
        } else {
            "UpToDate"
        };
        let datastore = String::from_utf8(bench)
            .unwrap()
            .replace(" disk:UpToDate", &format!(" disk:{disk} written:0"));
        let (connection, peer) = match (state.is_storage_alone, state.is_storage_lost) {
            (true, _) => ("StandAlone", "Off peer-disk:DUnknown"),
            (false, true) => ("Connecting", "Off peer-disk:DUnknown"),
            (false, false) => ("Connected", "Established peer-disk:UpToDate"),
        };
        let suspended = if state.is_storage_suspended {
            "fencing"
        } else {
            "no"
        };
        datastore.replace("exists -\n", &format!(
            "exists resource name:r1 role:Primary suspended:{suspended}\n\
             exists connection name:r1 peer-node-id:2 conn-name:peer connection:{connection} role:Unknown\n\
             exists device name:r1 volume:0 minor:1 disk:UpToDate\n\
             exists peer-device name:r1 peer-node-id:2 conn-name:peer volume:0 replication:{peer}\nexists -\n"
        ))
    }

    fn change(&self, words: &[&str], line: &str) {
        if words == ["drbdadm", "connect", "r0"] {
            return self.connect();
        }
        let state = &mut *self.state.borrow_mut();
        match words {
            ["rm", .., tree] => fs::remove_dir_all(tree).unwrap(),
            ["systemctl", "kill", ..] => {
                assert!(
                    state.is_cluster_down,
                    "Pacemaker's daemons are killed at work"
                );
                state.has_leftover_daemons = false;
            }
            ["systemctl", "start", ..] => {
                assert!(
                    !state.has_leftover_daemons,
                    "Pacemaker starts beside its old daemons"
                );
                state.is_cluster_down = false;
            }
            ["drbdmeta", .., verb] => {
                assert!(
                    state.is_diskless,
                    "the metadata of a disk in use is changed"
                );
                state.is_invalidated |= *verb == "invalidate";
            }
            ["drbdadm", "attach", "r0"] => {
                assert!(
                    state.is_invalidated,
                    "a disk that has lost its cache passes for current"
                );
                state.is_diskless = false;
            }
            // The handler answers at once.
            ["drbdadm", "disconnect", "r1"] => {
                (state.is_storage_alone, state.is_storage_suspended) = (true, false)
            }
            ["drbdadm", "connect", "r1"] => {
                assert!(
                    !state.is_address_removed || state.is_address_held,
                    "DRBD cannot bind"
                );
                state.is_storage_alone = false;
            }
            ["ip", "address", verb, _, "dev", "lo", ..] => state.is_address_held = *verb == "add",
            ["ip", _, "rule", "add", .., way, port, "to", _, _] => {
                state.rules.insert(format!("{way} {port}"));
            }
            ["ip", _, "rule", "del", .., way, port] => {
                state.rules.remove(&format!("{way} {port}"));
            }
            ["cibadmin", "--create", "--xml-text", xml @ .., "--scope", _] => {
                state.constraints.push(xml.join(" "))
            }
            ["cibadmin", "--delete", ..] => {
                state
                    .constraints
                    .retain(|one| !line.contains(one.split('"').nth(1).unwrap()));
                assert!(
                    state.trust.doubt.is_none()
                        || state.constraints.iter().any(|one| one.contains("of-hatwo")),
                    "V3: a doubted copy may be promoted"
                );
            }
            _ => panic!("nobody knows {line}"),
        }
    }
}

/// On a thread of its own, which has no power supply.
fn as_handler<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| scope.spawn(work).join().unwrap())
}

impl Runner for Site {
    fn run(&self, call: &Call) -> Result<Output, Error> {
        let args = call.args.iter().map(|arg| arg.to_str().unwrap());
        let line = [call.program.to_str().unwrap()]
            .into_iter()
            .chain(args)
            .collect::<Vec<_>>()
            .join(" ");
        let words: Vec<&str> = line.split(' ').collect();
        let rename = |text: &str| text.replace("alpha", "haone").replace("beta", "hatwo");
        let stdout = match words[..] {
            ["drbdsetup", ..] => self.show_drbd(call),
            ["systemctl", "show", ..] if self.state.borrow().is_cluster_down => {
                "ActiveState=failed\n\nActiveState=activating\n".into()
            }
            ["systemctl", "show", ..] => "ActiveState=active\n\nActiveState=active\n".into(),
            // There is no second cable, and so no detour to end.
            ["ip", .., "table", "5405"] => String::new(),
            ["crm_mon", ..] => rename(CLUSTER),
            ["cibadmin", "--query", ..] if line.contains("constraints") => format!(
                "<constraints>{}</constraints>",
                self.state.borrow().constraints.concat()
            ),
            ["cibadmin", "--query", ..] => rename(CIB),
            _ => {
                let lost = |source| Error::Io {
                    call: line.clone(),
                    source,
                };
                effects::apply(Change::Other("run", Path::new(&line)), || Ok(())).map_err(lost)?;
                self.change(&words, &line);
                String::new()
            }
        };
        Ok(Output {
            exit: Exit::Code(0),
            stdout: stdout.into(),
            stderr: Vec::new(),
        })
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        Outside::new(&self.bench, self.index).read(path)
    }
}

impl Network for Site {
    fn list_interfaces(&self) -> io::Result<Vec<Interface>> {
        let (state, ip) = (self.state.borrow(), self.config.nodes[self.index].address);
        let link = |name: &str, has_address: bool, metric| Interface {
            name: name.into(),
            has_carrier: !state.is_cable_out,
            addresses: vec![Address {
                ip: has_address.then_some(ip),
                metric,
                ..Address::default()
            }],
            ..Interface::default()
        };
        Ok(vec![
            link("lo", state.is_address_held, 147),
            link("eno1", !state.is_address_removed, 0),
        ])
    }

    fn list_routes(&self, _: u32, _: std::net::IpAddr) -> io::Result<Vec<Route>> {
        Ok(Vec::new())
    }
}

impl Peer for Site {
    fn ask(&self, request: &Request, _: Duration) -> Result<Response, client::Error> {
        let answers =
            include_str!("../../crates/protocol/tests/fixtures/v1/control-responses.jsonl");
        let Ok(control::Response::Side(mut own)) =
            serde_json::from_str(answers.lines().nth(1).unwrap())
        else {
            panic!("no side");
        };
        (own.link, own.disk) = (side::Link::Connected, side::Disk::UpToDate);
        Ok(if matches!(request, Request::Side { .. }) {
            Response::Side(own)
        } else {
            Response::Taken
        })
    }

    fn fetch(&self, _: &Request, _: &Path, _: Duration) -> Result<Response, client::Error> {
        panic!("no keeper fetches")
    }
}

/// Brings a trouble about, once for each effect of the keepers and each way to end before it. `effects` is how many
/// there are at least.
fn cut_before_each_effect(
    index: usize,
    effects: u64,
    trouble: fn(&Site),
    is_over: fn(&Site) -> bool,
) {
    log();
    let cuts = [None, Some(Loss::Nothing), Some(Loss::Unsynced)];
    let each = super::step_size(cuts.len());
    // In a sample, the ways to end take turns.
    for (turn, cut) in cuts.into_iter().enumerate() {
        for nth in (1 + (turn % each) as u64..).step_by(each) {
            let site = Site::new(index);
            let bench = &site.bench;
            trouble(&site);
            site.board
                .borrow()
                .storage_trust()
                .clone_from(&site.state.borrow().trust);
            assert!(!is_over(&site));
            plug_in(bench, cut.unwrap_or(Loss::Nothing), power::flags());
            let changes = match cut {
                None => super::fence_peer::kill_before(nth),
                Some(_) => Rc::default(),
            };
            power::cut_at(cut.map(|_| nth));
            let has_ended = || changes.get() >= nth || power::off().is_some();
            site.play(&has_ended);
            let was_cut = has_ended();
            power::before_each(None);
            power::cut_at(None);
            if was_cut && cut.is_some() {
                bench.power_off(index);
                power::back();
                bench.reach(BOTH_ON_FIRST).unwrap();
                site.start_keepers();
                // Pacemaker brings DRBD up, with whatever disk is there.
                let mut state = site.state.borrow_mut();
                *state = State {
                    needs_resync: state.needs_resync,
                    is_cable_out: state.is_cable_out,
                    is_address_removed: state.is_address_removed,
                    constraints: state.constraints.clone(),
                    trust: state.trust.clone(),
                    ..State::default()
                };
                drop(state);
                site.connect();
            } else if was_cut {
                site.start_keepers();
            }
            site.play(&|| false);
            assert!(
                is_over(&site) && site.state.borrow().rules.is_empty(),
                "{cut:?} before effect {nth}: {site:#?} {:#?}",
                site.board.borrow().list_intents()
            );
            bench.reach(BOTH_ON_FIRST).unwrap();
            invariants::at_rest(bench, VOTER);
            if !was_cut {
                // The other kind of cut is skipped wherever everything is flushed.
                assert!(
                    nth > effects || cut == Some(Loss::Unsynced),
                    "{cut:?}: fewer than {nth} effects"
                );
                break;
            }
        }
    }
}
