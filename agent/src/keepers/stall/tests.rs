use two_node_ha_command::scripted::Scripted;
use two_node_ha_config::Backing;
use two_node_ha_planner::condition::{Condition, expect_raised};
use two_node_ha_planner::keepers::stall::PROBES;
use two_node_ha_planner::world;

use super::*;
use crate::act::tests::Nobody;
use crate::keepers::disk::Disk;
use crate::keepers::keeper::{Found, Outside};
use crate::keepers::lead::conditions;
use crate::keepers::tests::{Place, describe_drbd, play};

const PRIMARY: &str = "Primary UpToDate Connected UpToDate";
const SECONDARY: &str = "Secondary UpToDate Connected UpToDate";
const DISKLESS: &str = "Secondary Diskless Connected UpToDate";
const ATTACH: &str = "drbdadm attach r0";

/// A node with both keepers of its disk, on which DRBD always has a request.
struct Node {
    place: Place,
    keeper: Stall,
    device_keeper: Disk,
    now: Duration,
    /// The kernel's count, and their milliseconds.
    writes: (u64, u64),
    in_flight: u64,
    drbd_kib: u64,
    has_drbd_9: bool,
    appearance: u32,
    attach_exit: i32,
    root: tempfile::TempDir,
}

impl Node {
    fn new() -> Self {
        let (root, mut config) = (tempfile::tempdir().unwrap(), world::config());
        let paths = Paths::rooted(root.path().into());
        config.volume.backing = Backing::Device("/disk".into());
        fs::create_dir_all(paths.run()).unwrap();
        fs::create_dir_all(root.path().join("sys/dev/block/0:0/queue")).unwrap();
        fs::create_dir_all(root.path().join("proc")).unwrap();
        let node = Self {
            keeper: Stall::new(&paths, &config.volume),
            device_keeper: Disk::new(&paths, &config.volume),
            place: Place::new(&config, &paths),
            now: Duration::ZERO,
            writes: (31, 90),
            in_flight: 2,
            drbd_kib: 0,
            has_drbd_9: false,
            appearance: 0,
            attach_exit: 0,
            root,
        };
        node.write_metadata(1);
        node
    }

    /// One whose agent has just detached the disk.
    fn detached() -> Self {
        let mut node = Self::new();
        node.be_slow();
        node
    }

    fn write(&self, file: &str, content: impl AsRef<[u8]>) {
        fs::write(self.root.path().join(file), content).unwrap();
    }

    fn write_metadata(&self, generation: u8) {
        let mut block = [0; 4096];
        block[8] = generation;
        block[60..64].copy_from_slice(&0x8374_026b_u32.to_be_bytes());
        self.write("disk", block);
    }

    fn script(&self, drbd: &str) -> Scripted {
        let kib = self.drbd_kib;
        let statistics = format!("minor:0 read:0 written:{kib} lower-pending:1");
        let state = describe_drbd(drbd).replace("minor:0", &statistics);
        let runner = Scripted::new()
            .answer("journalctl --sync", 0, "")
            .answer("drbdsetup detach", 0, "")
            .answer("drbdmeta", 0, "")
            .answer(ATTACH, self.attach_exit, "")
            .answer("drbdsetup events2", 0, state);
        if self.has_drbd_9 {
            return runner.file("/sys/module/drbd/version", "9.2.18\n");
        }
        let proc = format!(
            " 0: cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----\n    dw:{kib} dr:0 lo:1 oos:0\n"
        );
        (runner.file("/sys/module/drbd/version", "8.4.11\n")).file("/proc/drbd", proc)
    }

    /// Plays one interval, and returns the commands that change something.
    fn turn(&mut self, drbd: &str) -> Vec<String> {
        let ((writes, time), runner) = (self.writes, self.script(drbd));
        self.write(
            "sys/dev/block/0:0/stat",
            format!("9 0 72 4 {writes} 0 248 {time} 2 80 94\n"),
        );
        self.write(
            "sys/dev/block/0:0/inflight",
            format!("0 {}\n", self.in_flight),
        );
        let found = Found {
            disk: disk::Disk {
                appearance: self.appearance.to_string(),
                ..disk::Disk::default()
            },
            is_held: !drbd.contains("Diskless"),
        };
        let outside = Outside {
            network: &[],
            find_device: &|_, _| Some(found.clone()),
            ..self.place.outside(&runner, &Nobody)
        };
        self.now += INTERVAL;
        let cx = Context {
            now: self.now,
            ..self.place.context(&outside)
        };
        play(&mut self.keeper, &cx);
        play(&mut self.device_keeper, &cx);
        let mut calls = runner.calls();
        calls.retain(|call| !call.contains("events2"));
        calls
    }

    /// Plays until something is changed, for at most ten minutes. Returns the seconds and the commands.
    fn wait(&mut self, drbd: &str) -> Option<(u64, Vec<String>)> {
        (1..=300).find_map(|turns| {
            self.in_flight *= u64::from(!drbd.contains("Diskless"));
            let calls = self.turn(drbd);
            (!calls.is_empty()).then_some((turns * INTERVAL.as_secs(), calls))
        })
    }

    fn be_slow(&mut self) {
        self.in_flight = 2;
        let calls = (0..ABANDONED).find_map(|_| {
            self.writes = (self.writes.0 + 1, self.writes.1 + 1_500);
            self.drbd_kib += 4;
            Some(self.turn(SECONDARY)).filter(|calls| !calls.is_empty())
        });
        assert_eq!(calls.unwrap(), ["drbdsetup detach 0"]);
    }

    fn restart_agent(&mut self) {
        self.place = Place::new(&self.place.config, &self.place.paths);
        self.keeper = Stall::new(&self.place.paths, &self.place.config.volume);
        self.device_keeper = Disk::new(&self.place.paths, &self.place.config.volume);
    }

    fn conditions(&self) -> Vec<Condition> {
        let Place {
            config,
            paths,
            board,
        } = &self.place;
        let mut all = conditions::find(paths, config, board);
        all.extend(two_node_ha_host::backing_disk::check(paths, &config.volume));
        all
    }

    fn is_reset(&self) -> bool {
        fs::read(self.root.path().join("proc/sysrq-trigger")).is_ok_and(|key| key == b"b")
    }
}

#[test]
fn a_primarys_disk_that_hangs_is_called_failed_and_then_its_node_is_reset() {
    for (has_drbd_9, seconds) in [(false, 52), (true, 54)] {
        let mut node = Node::new();
        node.has_drbd_9 = has_drbd_9;
        assert_eq!(node.wait(PRIMARY).unwrap().0, seconds);
        assert!(node.is_reset());
        let found = expect_raised("disk-failed", &node.conditions());
        assert!(found.what.contains("/disk hangs"), "{found}");
    }
}

#[test]
fn a_disk_whose_counters_are_off_or_stay_at_zero_is_left_alone() {
    for (iostats, writes) in [("0\n", 31), ("1\n", 0)] {
        let mut node = Node::new();
        node.write("sys/dev/block/0:0/queue/iostats", iostats);
        (node.writes.0, node.in_flight) = (writes, 0);
        assert_eq!(node.wait(PRIMARY), None);
        assert_eq!(node.conditions(), []);
    }
}

#[test]
fn a_disk_that_completes_drbds_writes_is_left_alone_though_its_counters_stand_still() {
    for has_drbd_9 in [false, true] {
        let mut node = Node::new();
        node.has_drbd_9 = has_drbd_9;
        for _ in 0..2 * ABANDONED {
            node.drbd_kib += 400;
            assert_eq!(node.turn(PRIMARY), [""; 0]);
            assert_eq!(node.conditions(), []);
        }
        assert!(!node.is_reset());
    }
}

#[test]
fn a_disk_that_was_slow_is_attached_as_it_is_also_by_the_next_agent_and_no_error_is_claimed() {
    let mut node = Node::detached();
    node.restart_agent();
    for _ in 1..PROBES {
        assert!(node.turn(DISKLESS).is_empty());
    }
    let all = node.conditions();
    let found = expect_raised("disk-failed", &all);
    assert!(found.what.contains("the agent has detached it"), "{found}");
    assert_eq!(all.len(), 1, "{all:?}");
    assert_eq!(node.wait(DISKLESS).unwrap().1, [ATTACH]);
    node.turn(SECONDARY);
    assert_eq!(node.conditions(), []);
}

#[test]
fn a_disk_that_is_slow_again_or_cannot_be_attached_waits_longer() {
    let mut node = Node::detached();
    node.wait(DISKLESS).unwrap();
    node.be_slow();
    node.attach_exit = 10;
    assert!(node.wait(DISKLESS).unwrap().0 > 2 * 60);
    assert!(node.wait(DISKLESS).unwrap().0 > 8 * 60);
}

#[test]
fn a_disk_is_not_attached_while_it_cannot_be_read_or_no_current_copy_is_in_reach() {
    let mut node = Node::detached();
    node.write("disk", "");
    assert_eq!(node.wait(DISKLESS), None);
    node.write_metadata(1);
    assert_eq!(node.wait("Secondary Diskless Connecting DUnknown"), None);
    let paths = node.place.paths.clone();
    let lock = lock::take(&paths, &paths.pair_lock()).unwrap();
    assert_eq!(node.wait(DISKLESS), None);
    drop(lock);
    assert_eq!(node.wait(DISKLESS).unwrap().1, [ATTACH]);
}

#[test]
fn a_disk_that_a_person_has_detached_or_that_has_had_errors_is_never_attached() {
    let stories: [fn(&mut Node); 4] = [
        // The agent has had no part in it.
        |node| drop(node.turn(SECONDARY)),
        // A person has attached it in between.
        |node| {
            node.be_slow();
            node.turn(DISKLESS);
            node.turn(SECONDARY);
        },
        // The same while no agent ran.
        |node| {
            node.be_slow();
            node.turn(DISKLESS);
            node.write_metadata(2);
            node.restart_agent();
        },
        // DRBD has dropped it right after the agent's attach.
        |node| {
            node.be_slow();
            node.wait(DISKLESS).unwrap();
        },
    ];
    for (number, story) in stories.into_iter().enumerate() {
        let mut node = Node::new();
        story(&mut node);
        assert_eq!(node.wait(DISKLESS), None, "{number}");
        expect_raised("disk-detached", &node.conditions());
    }
}

#[test]
fn a_slow_disk_that_was_pulled_meanwhile_is_never_attached_as_it_is() {
    let mut node = Node::detached();
    node.turn(DISKLESS);
    node.appearance += 1;
    let (_, calls) = node.wait(DISKLESS).unwrap();
    assert!(calls[1].ends_with("invalidate"), "{calls:?}");
    assert_eq!(node.wait(DISKLESS), None);
}
