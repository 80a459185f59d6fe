//! before-resync-target and after-resync-target: the real program, on a real backing file, with `/proc/drbd` as 8.4
//! prints it.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;
use two_node_ha_config::{Host, parse};
use two_node_ha_copies::postponed::Postponed;
use two_node_ha_copies::{Copies, Listing};
use two_node_ha_events::{Event, take_all};
use two_node_ha_sample::UNFENCED;

use crate::machine::{HOOK, SIMULATED_TIME, hold_lock};

const ENV: [(&str, &str); 4] = [
    ("DRBD_RESOURCE", "r0"),
    ("DRBD_PEERS", "beta"),
    ("DRBD_MINOR", "0"),
    ("DRBD_VOLUME", "0"),
];

struct Machine {
    root: TempDir,
    config: String,
    /// Whether the watchdog answers at the deadline. Without it, a busy machine delays the handler and changes nothing.
    watchdog: bool,
}

impl Machine {
    fn new(hooks: &str) -> Self {
        // /tmp is not used: a share of the file system has to stay free, and its disk may be fuller than that.
        let root = tempfile::tempdir_in("/dev/shm").unwrap();
        for dir in ["var/lib", "etc", "dev", "srv", "proc", "sys/module/drbd"] {
            fs::create_dir_all(root.path().join(dir)).unwrap();
        }
        let config = format!("{UNFENCED}[hooks]\n{hooks}\n");
        fs::write(root.path().join("etc/two-node-ha.toml"), &config).unwrap();
        fs::write(root.path().join("sys/module/drbd/version"), "8.4.11\n").unwrap();
        let machine = Self {
            root,
            config,
            watchdog: false,
        };
        machine.drbd("WFSyncUUID", "Outdated");
        fs::write(machine.backing(), vec![7; 1 << 20]).unwrap();
        machine
    }

    fn backing(&self) -> PathBuf {
        self.root.path().join("srv/drbd0")
    }

    fn drbd(&self, connection: &str, disk: &str) {
        let text = format!(
            "version: 8.4.11 (api:1/proto:86-101)\nsrcversion: 0\n 0: cs:{connection} \
             ro:Secondary/Primary ds:{disk}/UpToDate C r-----\n    ns:0 nr:0 dw:0 dr:0 al:0 bm:0 \
             lo:0 pe:0 ua:0 ap:0 ep:1 wo:f oos:1024\n"
        );
        fs::write(self.root.path().join("proc/drbd"), text).unwrap();
    }

    fn command(&self, handler: &str) -> Command {
        let mut command = Command::new(HOOK);
        command
            .arg(handler)
            .env_clear()
            .env("TWO_NODE_HA_ROOT", self.root.path())
            .envs(ENV)
            .envs((!self.watchdog).then_some((SIMULATED_TIME, "1")))
            .stdin(Stdio::null());
        command
    }

    fn call(&self, handler: &str) -> Output {
        self.command(handler).output().unwrap()
    }

    /// Calls the handler, and checks its exit code and decision; returns the reason.
    fn told(&self, handler: &str, code: i32, decision: &str) -> String {
        let output = self.call(handler);
        let event = self.events().pop().unwrap();
        assert_eq!(output.status.code(), Some(code), "{}", event.reason);
        assert_eq!(event.exit_code, code);
        assert_eq!(event.decision.as_str(), decision, "{}", event.reason);
        event.reason
    }

    fn events(&self) -> Vec<Event> {
        let dir = self.root.path().join("var/lib/two-node-ha/events");
        let taken = take_all(&dir).unwrap();
        taken
            .events
            .into_iter()
            .map(|pending| pending.event)
            .collect()
    }

    fn copies(&self) -> Listing {
        let config = parse(&self.config, "x", Host::Any).unwrap();
        Copies::open(&config, self.root.path()).list().unwrap()
    }
}

#[test]
fn a_resync_from_the_first_call_to_its_end() {
    let machine = Machine::new("");
    let reason = machine.told("before-resync-target", 0, "copied");
    let copy = machine.copies().copies.pop().unwrap();
    assert!(reason.contains(&copy.name), "{reason}");
    assert_eq!(fs::read(&copy.path).unwrap(), vec![7; 1 << 20]);
    assert_eq!(copy.record.disk_state.as_deref(), Some("Outdated"));

    // The link flaps during the resync.
    fs::write(machine.backing(), vec![8; 1 << 20]).unwrap();
    machine.drbd("WFSyncUUID", "Inconsistent");
    machine.told("before-resync-target", 0, "copy-kept");
    let reason = machine.told("after-resync-target", 0, "recorded");
    assert!(reason.contains("Inconsistent"), "{reason}");
    assert!(machine.copies().unfinished.is_some());

    machine.drbd("Connected", "UpToDate");
    let reason = machine.told("after-resync-target", 0, "recorded");
    assert!(reason.contains("UpToDate"), "{reason}");
    let listing = machine.copies();
    assert_eq!((listing.copies.len(), listing.unfinished), (1, None));
    assert_eq!(listing.copies[0].name, copy.name);

    machine.drbd("WFSyncUUID", "Outdated");
    machine.told("before-resync-target", 0, "copied");
    machine.drbd("Connected", "UpToDate");
    let reason = machine.told("after-resync-target", 0, "recorded");
    assert!(reason.contains(&copy.name), "{reason}");
    assert_eq!(machine.copies().copies.len(), 1);
}

#[test]
fn without_a_copy_the_policy_decides() {
    let machine = Machine::new("");
    fs::remove_file(machine.backing()).unwrap();
    let reason = machine.told("before-resync-target", 0, "no-copy");
    assert!(reason.contains("WITHOUT A COPY"), "{reason}");
    let machine = Machine::new("no_copy = \"refuse\"");
    fs::remove_file(machine.backing()).unwrap();
    let reason = machine.told("before-resync-target", 1, "refuse");
    assert!(reason.contains("drbdadm connect"), "{reason}");
    fs::write(machine.backing(), vec![7; 4096]).unwrap();
    machine.told("before-resync-target", 0, "copied");
}

#[test]
fn with_copies_turned_off_a_resync_proceeds_quietly() {
    let machine = Machine::new("copies = 0");
    let reason = machine.told("before-resync-target", 0, "proceed");
    assert!(reason.contains("hooks.copies = 0"), "{reason}");
}

#[test]
fn another_resource_and_another_minor_are_not_taken_for_the_volume() {
    for (variable, value) in [("DRBD_RESOURCE", "r1"), ("DRBD_MINOR", "5")] {
        let machine = Machine::new("no_copy = \"refuse\"");
        let mut command = machine.command("before-resync-target");
        let status = command.env(variable, value).status().unwrap();
        assert_eq!(status.code(), Some(1));
        let reason = machine.events().pop().unwrap().reason;
        assert!(reason.contains("is not the configured volume"), "{reason}");
        assert_eq!(machine.copies().copies, []);
    }
}

/// Another process holds the lock, and the call waits. It must answer by itself, without the watchdog.
#[test]
fn while_another_copies_the_call_waits_and_answers_by_the_policy_in_time() {
    for (policy, code) in [("proceed", 0), ("refuse", 1)] {
        let machine = Machine::new(&format!("no_copy = \"{policy}\"\nresync_deadline = \"1s\""));
        let mut holder = hold_lock(&machine.root.path().join("srv/.two-node-ha-copies/r0.lock"));
        let began = Instant::now();
        let decision = if code == 0 { "no-copy" } else { "refuse" };
        let reason = machine.told("before-resync-target", code, decision);
        assert!(reason.contains("r0.lock"), "{reason}");
        assert!(began.elapsed() >= Duration::from_millis(800));
        holder.kill().unwrap();
        holder.wait().unwrap();
        let unhurried = machine.config.replace("\"1s\"", "\"20s\"");
        fs::write(machine.root.path().join("etc/two-node-ha.toml"), unhurried).unwrap();
        machine.told("before-resync-target", 0, "copied");
    }
}

/// The backing file is a FIFO without a writer: even opening it hangs.
#[test]
fn a_disk_that_hangs_is_answered_for_by_the_policy_at_the_deadline() {
    for (policy, code) in [("proceed", 0), ("refuse", 1)] {
        let mut machine =
            Machine::new(&format!("no_copy = \"{policy}\"\nresync_deadline = \"1s\""));
        machine.watchdog = true;
        // Reading the state hangs, which has the same effect.
        let proc = machine.root.path().join("proc/drbd");
        fs::remove_file(&proc).unwrap();
        assert!(
            Command::new("mkfifo")
                .arg(&proc)
                .status()
                .unwrap()
                .success()
        );
        machine.told("before-resync-target", code, "deadline");
    }
}

/// There is more data than can be copied in the remaining time. The copy is given up early, or at the deadline, and no
/// part of it stays listed. A disk that is fast enough yields a copy.
#[test]
fn a_copy_that_is_too_slow_is_never_half_there() {
    let mut machine = Machine::new("resync_deadline = \"1s\"");
    machine.watchdog = true;
    let size: u64 = 512 << 20;
    let file = File::create(machine.backing()).unwrap();
    file.set_len(size).unwrap();
    for at in (0..size).step_by(64 << 20) {
        file.write_all_at(&vec![9; 64 << 20], at).unwrap();
    }
    let output = machine.call("before-resync-target");
    assert_eq!(output.status.code(), Some(0));
    let event = machine.events().pop().unwrap();
    let listing = machine.copies();
    match event.decision.as_str() {
        "copied" => assert_eq!(listing.copies.len(), 1),
        "no-copy" => assert_eq!((listing.copies.len(), listing.leftovers.len()), (0, 0)),
        "deadline" => assert_eq!(listing.copies.len(), 0),
        other => panic!("{other}: {}", event.reason),
    }
    println!("{}: {}", event.decision, event.reason);
}

#[test]
fn a_handler_that_dies_in_the_middle_leaves_no_copy_and_the_next_one_makes_it() {
    let machine = Machine::new("");
    fs::write(machine.backing(), vec![7; 64 << 20]).unwrap();
    let mut child = machine.command("before-resync-target").spawn().unwrap();
    let dir = machine.root.path().join("srv/.two-node-ha-copies");
    let begun = |dir: &Path| {
        let entries = fs::read_dir(dir).into_iter().flatten().flatten();
        entries
            .map(|entry| entry.path())
            .any(|path| path.extension().is_some_and(|e| e == "part"))
    };
    while !begun(&dir) && child.try_wait().unwrap().is_none() {}
    child.kill().unwrap();
    child.wait().unwrap();
    for copy in machine.copies().copies {
        assert_eq!(fs::read(copy.path).unwrap(), vec![7; 64 << 20]);
    }
    let output = machine.call("before-resync-target");
    assert_eq!(output.status.code(), Some(0));
    let listing = machine.copies();
    assert_eq!(
        (listing.copies.len(), listing.leftovers.len()),
        (1, 0),
        "{listing:?}"
    );
    assert_eq!(
        fs::read(&listing.copies[0].path).unwrap(),
        vec![7; 64 << 20]
    );
}

fn postponed(machine: &Machine) -> Postponed {
    Postponed::new(&machine.root.path().join("run/two-node-ha"))
}

#[test]
fn a_resync_is_refused_until_the_agent_has_made_the_copy() {
    let machine = Machine::new("");
    let agent = postponed(&machine);
    let offer = agent.offer().unwrap();
    machine.told("before-resync-target", 1, "postponed");
    assert!(agent.is_under_way() && machine.copies().copies.is_empty());
    assert!(machine.copies().unfinished.is_none());
    // Nothing may overwrite the data while the agent reads it.
    agent.exempt_next().unwrap();
    machine.told("before-resync-target", 1, "postponed");

    let copies = Copies::open(
        &parse(&machine.config, "x", Host::Any).unwrap(),
        machine.root.path(),
    );
    let name = copies
        .make_before_resync(&Default::default(), &mut ())
        .unwrap()
        .name;
    agent.answer(Some(&Ok(name.clone()))).unwrap();
    drop(offer);
    let _next_agent = agent.offer().unwrap();
    machine.told("before-resync-target", 1, "postponed");
    agent.answer(Some(&Ok(name.clone()))).unwrap();
    assert!(
        machine
            .told("before-resync-target", 0, "copied")
            .contains(&name)
    );
    assert!(machine.copies().unfinished.is_some() && !agent.has_result());
}

#[test]
fn a_copy_that_the_agent_could_not_make_is_judged_by_the_policy_once() {
    for (policy, code, decision) in [("proceed", 0, "no-copy"), ("refuse", 1, "refuse")] {
        let machine = Machine::new(&format!("no_copy = \"{policy}\""));
        let _offer = postponed(&machine).offer().unwrap();
        postponed(&machine)
            .answer(Some(&Err("the disk is full".into())))
            .unwrap();
        assert!(
            machine
                .told("before-resync-target", code, decision)
                .contains("the disk is full")
        );
        machine.told("before-resync-target", 1, "postponed");
    }
}

#[test]
fn the_handler_makes_the_copy_itself_where_a_disconnect_is_of_no_use_or_does_harm() {
    for case in ["no agent", "no primary", "split brain", "growth", "dropped"] {
        let machine = Machine::new("");
        let (agent, at) = (postponed(&machine), |path| machine.root.path().join(path));
        let _offer = (case != "no agent").then(|| agent.offer().unwrap());
        fs::create_dir_all(agent.directory()).unwrap();
        fs::create_dir_all(at("var/lib/two-node-ha")).unwrap();
        let state = fs::read_to_string(at("proc/drbd")).unwrap();
        match case {
            "no agent" => agent.ask().unwrap(),
            "no primary" => {
                fs::write(at("proc/drbd"), state.replace("Primary", "Secondary")).unwrap()
            }
            "split brain" => fs::write(at("var/lib/two-node-ha/split-brain.json"), "{}").unwrap(),
            "growth" => agent.exempt_next().unwrap(),
            _ => agent.answer(Some(&Ok("gone".into()))).unwrap(),
        }
        machine.told("before-resync-target", 0, "copied");
        assert_eq!(machine.copies().copies.len(), 1, "{case}");
    }
}

#[test]
fn the_storage_has_marks_of_its_own_and_neither_a_slow_copy_nor_evidence() {
    let machine =
        Machine::new("no_copy = 'refuse'\n[storage]\nbacking_file = '/srv/drbd1'\nsize = '1GiB'");
    let at = |path: &str| machine.root.path().join(path);
    fs::copy(machine.backing(), at("srv/drbd1")).unwrap();
    let marks = [
        "run/two-node-ha/unconfirmed",
        "run/two-node-ha/storage-1/unconfirmed",
    ]
    .map(at);
    marks.iter().try_for_each(fs::create_dir_all).unwrap();
    for (handler, words) in [
        ("before-resync-target", "no copy is kept"),
        ("split-brain", "show --storage"),
        ("out-of-sync", "verify --storage --mend"),
    ] {
        let output = machine
            .command(handler)
            .envs([("DRBD_RESOURCE", "r1"), ("DRBD_MINOR", "1")])
            .output()
            .unwrap();
        let reason = machine.events().pop().unwrap().reason;
        assert!(
            output.status.success() && reason.contains(words),
            "{reason}"
        );
    }
    assert_eq!(marks.map(|dir| fs::read_dir(dir).unwrap().count()), [0, 1]);
    assert!(!at("var/lib/two-node-ha/evidence").exists());
}
