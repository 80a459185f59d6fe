//! `two-node-ha copies`, the real program on a node below a root of the test's own, whose DRBD
//! (8.4) is not up unless a test says so.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixListener;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use serde_json::json;
use two_node_ha_sample::UNFENCED;

struct Node(tempfile::TempDir);

impl Node {
    fn new() -> Self {
        // Not /tmp: a share of a file system is left free, and a disk may be fuller than that.
        let node = Self(tempfile::tempdir_in("/dev/shm").unwrap());
        for dir in ["etc", "srv", "dev"] {
            fs::create_dir(node.0.path().join(dir)).unwrap();
        }
        fs::write(node.0.path().join("etc/two-node-ha.toml"), UNFENCED).unwrap();
        fs::write(node.backing(), vec![b'a'; 1 << 20]).unwrap();
        node
    }

    fn backing(&self) -> PathBuf {
        self.0.path().join("srv/drbd0")
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_two-node-ha"));
        command
            .arg("copies")
            .args(args)
            .env("TWO_NODE_HA_ROOT", self.0.path())
            .env("TWO_NODE_HA_NODE", "alpha")
            .stdin(Stdio::null());
        command
    }

    fn run(&self, args: &[&str]) -> Output {
        self.command(args).output().unwrap()
    }

    fn good(&self, args: &[&str]) -> String {
        let output = self.run(args);
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{args:?}: {error}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn refused(&self, args: &[&str]) -> String {
        let output = self.run(args);
        assert_eq!(output.status.code(), Some(1), "{args:?}");
        assert!(output.stdout.is_empty(), "{args:?}");
        String::from_utf8(output.stderr).unwrap()
    }

    /// Makes a copy, and returns its name.
    fn make(&self) -> String {
        let text = self.good(&["make"]);
        text.split(' ').next().unwrap().to_owned()
    }
}

#[test]
fn a_copy_is_made_listed_put_back_and_dropped() {
    let node = Node::new();
    assert!(node.good(&["list"]).starts_with("no copies of r0 in "));
    let name = node.make();
    let list = node.good(&["list"]);
    assert!(
        list.starts_with(&name) && list.contains("asked for"),
        "{list}"
    );
    let json: serde_json::Value = serde_json::from_str(&node.good(&["list", "--json"])).unwrap();
    assert_eq!(json["copies"][0]["name"], name.as_str());
    assert_eq!(json["copies"][0]["size"], 1 << 20);
    assert_eq!(json["keep"], 1);

    fs::write(node.backing(), vec![b'b'; 1 << 20]).unwrap();
    let told = node.refused(&["restore", &name]);
    assert!(told.contains("Add --yes"), "{told}");
    assert_eq!(fs::read(node.backing()).unwrap()[0], b'b');

    let next = node.good(&["restore", &name, "--yes"]);
    assert_eq!(fs::read(node.backing()).unwrap(), vec![b'a'; 1 << 20]);
    assert!(
        next.contains("beta:  drbdadm down r0; drbdadm create-md --force r0"),
        "{next}"
    );
    assert!(next.contains("alpha:  drbdadm up r0"), "{next}");
    // The replaced data was copied, too.
    let list = node.good(&["list"]);
    assert!(
        list.contains("before a restore") && list.lines().count() == 2,
        "{list}"
    );

    let told = node.refused(&["drop", "--all"]);
    assert!(told.contains(&name), "{told}");
    let told = node.refused(&["drop", &name]);
    assert!(told.contains("permanently"), "{told}");
    assert_eq!(
        node.good(&["drop", &name, "--yes"]),
        format!("{name} dropped\n")
    );
    assert_eq!(node.good(&["drop", "--all", "--yes"]).lines().count(), 1);
    assert!(node.good(&["list"]).starts_with("no copies of r0 in "));
}

#[test]
fn without_keeping_what_is_there_a_restore_makes_no_copy() {
    let node = Node::new();
    let name = node.make();
    node.good(&["restore", &name, "--yes", "--no-copy"]);
    assert_eq!(node.good(&["list"]).lines().count(), 1);
}

#[test]
fn a_missing_copy_is_named_and_a_damaged_copy_is_not_put_back() {
    let node = Node::new();
    let told = node.refused(&["restore", "r0-20260101T000000Z", "--yes"]);
    assert!(told.contains("copies list"), "{told}");
    assert!(
        node.refused(&["mount", "r0-nonsense"])
            .contains("there is no copy")
    );
    let name = node.make();
    let image = node
        .0
        .path()
        .join(format!("srv/.two-node-ha-copies/{name}.img"));
    let mut bytes = fs::read(&image).unwrap();
    bytes[70_000] ^= 1;
    fs::write(&image, bytes).unwrap();
    let record = node.good(&["list", "--json"]);
    fs::write(node.backing(), vec![b'b'; 1 << 20]).unwrap();
    if record.contains("\"sparse\"") {
        let told = node.refused(&["restore", &name, "--yes", "--no-copy"]);
        assert!(told.contains("is damaged"), "{told}");
        assert_eq!(fs::read(node.backing()).unwrap()[0], b'b');
    }
}

#[test]
fn a_restore_is_refused_while_a_process_has_the_backing_file_open() {
    let node = Node::new();
    let name = node.make();
    let mut child = Command::new("sleep")
        .arg("1000")
        .stdin(fs::File::open(node.backing()).unwrap())
        .spawn()
        .unwrap();
    let told = node.refused(&["restore", &name, "--yes"]);
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(
        told.contains(&format!("sleep (process {})", child.id())),
        "{told}"
    );
}

#[test]
fn a_copy_is_mounted_read_only_and_not_over_what_is_there() {
    two_node_ha_sample::skip_without!(ROOT, EXT4);
    let node = Node::new();
    let backing = node.backing();
    fs::File::create(&backing)
        .unwrap()
        .set_len(8 << 20)
        .unwrap();
    let made = Command::new("mke2fs")
        .args(["-q", "-t", "ext4"])
        .arg(&backing)
        .status();
    assert!(made.unwrap().success());
    let name = node.make();
    let at = node.0.path().join("look");
    // In a mount namespace of its own, with which the mount and its loop device end.
    let script = r#"
        mount --make-rprivate /
        "$PROGRAM" copies mount "$NAME" "$AT" || exit 77
        grep " $AT ext4 ro," /proc/mounts || exit 2
        "$PROGRAM" copies mount "$NAME" "$AT" && exit 3
        umount "$AT"
    "#;
    let output = Command::new("unshare")
        .args(["--mount", "sh", "-c", script])
        .env("PROGRAM", env!("CARGO_BIN_EXE_two-node-ha"))
        .env("NAME", &name)
        .env("AT", &at)
        .env("TWO_NODE_HA_ROOT", node.0.path())
        .env("TWO_NODE_HA_NODE", "alpha")
        .output()
        .unwrap();
    let (out, error) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    if output.status.code() == Some(77) && !fs::exists("/dev/loop-control").unwrap() {
        two_node_ha_sample::skip::report("no loop devices here");
        return;
    }
    assert_eq!(output.status.code(), Some(0), "{out}{error}");
    assert!(out.contains(&format!("umount {}", at.display())), "{out}");
    assert!(error.contains("is not empty"), "{error}");
}

#[test]
fn the_copy_from_before_an_unfinished_resync_stays_while_no_voter_is_known() {
    let node = Node::new();
    let made = node.good(&["make"]);
    let (name, directory) = (
        made.split(' ').next().unwrap(),
        made.trim().rsplit(' ').next().unwrap(),
    );
    let note = serde_json::json!({"format": 1, "since": 0, "copy": name});
    fs::write(
        PathBuf::from(directory).join("r0.unfinished.json"),
        note.to_string(),
    )
    .unwrap();
    assert!(
        node.refused(&["drop", "--all", "--yes"])
            .contains("only whole data")
    );
}

/// The spare's copy of the storage is half overwritten, and both nodes' datastores are well.
#[test]
fn the_storages_copy_from_before_a_resync_stays_unless_the_peers_storage_is_whole() {
    for is_whole in [false, true] {
        let node = Node::new();
        let at = |path: &str| node.0.path().join(path);
        let write = |path: &str, text: &str| {
            fs::create_dir_all(at(path).parent().unwrap()).unwrap();
            fs::write(at(path), text).unwrap();
            fs::set_permissions(at(path), fs::Permissions::from_mode(0o700)).unwrap();
        };
        write(
            "etc/two-node-ha.toml",
            &format!(
                "{}[storage]\nbacking_file = '/srv/drbd1'\nsize = '1GiB'\n",
                two_node_ha_sample::FENCED
            ),
        );
        write("srv/drbd1", "rows");
        let made = node.good(&["make", "--storage"]);
        let name = made.split(' ').next().unwrap();
        let unfinished = json!({"format": 1, "since": 1, "copy": name});
        write(
            "srv/.two-node-ha-storage-copies/r1.unfinished.json",
            &unfinished.to_string(),
        );

        let status = |state: &str, mount: &str, has_storage: bool| {
            let text = include_str!("../../../crates/protocol/tests/fixtures/v2/status.json");
            let mut status: serde_json::Value = serde_json::from_str(text).unwrap();
            (status["response"], status["state"]) = ("status".into(), state.into());
            (status["drbd"]["connected"], status["drbd"]["suspended"]) = (true.into(), json!(null));
            status["storage"] = json!({
                "drbd": status["drbd"], "mount": mount, "trust": status["trust"],
                "unconfirmed": false, "excluded": false, "split_brain": false, "usage": null,
            });
            status["storage"]["drbd"]["up_to_date"] = has_storage.into();
            status
        };
        let voter = status("primary-running", "read-write", is_whole);
        write(
            "programs/ssh",
            &format!("#!/bin/sh\nread -r request\necho '{voter}'\n"),
        );
        write("var/lib/two-node-ha/peer/id_ed25519", "");
        write("run/two-node-ha/other", "");
        let agent = UnixListener::bind(at("run/two-node-ha/agent.sock")).unwrap();
        std::thread::spawn(move || {
            let (mut stream, _) = agent.accept().unwrap();
            BufReader::new(&stream)
                .read_line(&mut String::new())
                .unwrap();
            writeln!(stream, "{}", status("secondary-running", "none", false)).unwrap();
        });

        let mut drop = node.command(&["drop", "--storage", "--yes", name]);
        let ended = drop.env("PATH", at("programs")).output().unwrap();
        let said = String::from_utf8_lossy(&ended.stderr);
        assert_eq!(ended.status.success(), is_whole, "{said}");
        assert_eq!(
            said.contains("may be the only whole data"),
            !is_whole,
            "{said}"
        );
        assert_eq!(
            node.good(&["list", "--storage"]).starts_with(name),
            !is_whole
        );
    }
}

#[test]
fn the_copy_of_a_split_brain_stays_until_its_resolution_has_ended() {
    let node = Node::new();
    let copy = json!({"name": node.make(), "generation": 1});
    let record = json!({"format": 1, "winner": "beta", "loser": "alpha", "without_copy": false, "copy": copy});
    let file = node.0.path().join("var/lib/two-node-ha/split-brain.json");
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    fs::write(&file, record.to_string()).unwrap();
    assert!(
        node.refused(&["drop", "--all", "--yes"])
            .contains("split-brain show")
    );
    fs::remove_file(file).unwrap();
    assert!(node.good(&["drop", "--all", "--yes"]).contains("dropped"));
}
