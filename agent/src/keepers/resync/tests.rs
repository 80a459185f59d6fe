use std::cell::RefCell;
use std::path::Path;
use std::{fs, io};

use two_node_ha_command::{Error, Output, Runner};
use two_node_ha_copies::postponed::When;
use two_node_ha_planner::condition::expect_raised;

use super::*;
use crate::act::tests::{Nobody, config, drbd};
use crate::keepers::tests::{self, Place};

/// Role, connection and KiB written.
type State = (&'static str, &'static str, u32);
const WAITING: State = ("Secondary", "StandAlone", 0);

/// DRBD, which changes its state once a copy has begun.
#[derive(Debug)]
struct Kernel<'a> {
    states: [State; 2],
    copies: &'a Copies,
    /// Absent if the peer is, so that no handler is called.
    handler: Option<&'a Postponed>,
    /// What the handler has found at each connection.
    connections: RefCell<Vec<Option<When>>>,
}

impl Runner for Kernel<'_> {
    fn run(&self, call: &Call) -> Result<Output, Error> {
        let (role, mut link, written) = self.states[usize::from(self.copies.dir().exists())];
        let mut connections = self.connections.borrow_mut();
        if call.to_string() == "drbdadm connect r0" {
            connections.push(self.handler.map(|handler| handler.take_turn(true)));
        }
        if !connections.is_empty() {
            link = "Connecting";
        }
        let mut output = drbd(role, "no", link, "Off", "DUnknown")
            .answer("drbdadm", 0, "")
            .run(call)?;
        let text = String::from_utf8(output.stdout).unwrap();
        output.stdout = text
            .replace("minor:0", &format!("minor:0 written:{written}"))
            .into();
        Ok(output)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        drbd("", "", "", "", "").read(path)
    }
}

/// Does the job. Returns the connections, and the names of the copies.
fn play(states: [State; 2], has_peer: bool, has_data: bool) -> (Vec<Option<When>>, Vec<String>) {
    // Not in /tmp, which may be fuller than a copy may leave it.
    let root = tempfile::tempdir_in("/dev/shm").unwrap();
    let (paths, config) = (&Paths::rooted(root.path().into()), &config());
    for file in [
        config.volume.backing.path(),
        Path::new("/proc/sys/kernel/random/boot_id"),
    ] {
        fs::create_dir_all(paths.at(file).parent().unwrap()).unwrap();
        if has_data {
            fs::write(paths.at(file), "data").unwrap();
        }
    }
    let (postponed, copies) = (
        &Postponed::new(&paths.run()),
        &Copies::open(config, root.path()),
    );
    let mut keeper = Resync::new(paths).unwrap();
    postponed.ask().unwrap();
    expect_raised("resync-postponed", check(paths).as_slice());
    let kernel = Kernel {
        states,
        copies,
        handler: has_peer.then_some(postponed),
        connections: RefCell::default(),
    };
    let place = Place::new(config, paths);
    let outside = place.outside(&kernel, &Nobody);
    let mut cx = place.context(&outside);
    // The way ends with the handler's next call.
    while kernel.connections.borrow().iter().all(Option::is_none) && tests::play(&mut keeper, &cx) {
        cx.now += TIMEOUT / 2;
    }
    assert!(check(paths).is_none() && !postponed.has_result());
    let names = copies
        .list()
        .unwrap()
        .copies
        .into_iter()
        .map(|copy| copy.name);
    (kernel.connections.take(), names.collect())
}

#[test]
fn drbd_is_connected_once_the_copy_is_made_or_has_failed() {
    let (connections, copies) = play([WAITING; 2], true, true);
    assert_eq!(connections, [Some(When::Done(Ok(copies[0].clone())))]);
    let (connections, _) = play([WAITING; 2], true, false);
    assert!(
        matches!(&connections[..], [Some(When::Done(Err(why)))] if why.contains("No such file"))
    );
}

#[test]
fn a_result_does_not_wait_for_a_peer_that_stays_away() {
    assert_eq!(play([WAITING; 2], false, true).0, [None]);
}

#[test]
fn data_that_may_have_changed_meanwhile_leaves_no_copy_and_no_node_disconnected() {
    let promoted = ("Primary", "StandAlone", 0);
    for states in [
        [WAITING, promoted],
        [promoted, WAITING],
        [WAITING, ("Secondary", "StandAlone", 4)],
    ] {
        assert_eq!(play(states, true, true), (vec![Some(When::Later)], vec![]));
    }
    assert_eq!(
        play([("Secondary", "Connected", 0); 2], true, true),
        (vec![], vec![])
    );
}
