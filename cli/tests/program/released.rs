//! Command lines, exit codes and JSON keys of the last release still work. `fixtures/released/README` describes the
//! files with them.

use crate::real;

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use real::{Fixture, GENERATIONS};
use serde_json::Value;

/// A configuration that all released versions accepted.
const CONFIG: &str = include_str!("../../../crates/config/tests/released/9ec99dc-guide.toml");

/// The lines of the file with that ending.
fn released(ending: &str) -> Vec<String> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/released");
    let text = fs::read_to_string(dir.join(format!("3240fb3c.{ending}"))).unwrap();
    assert!(text.lines().count() > 8);
    text.lines().map(str::to_owned).collect()
}

/// A node without an agent.
struct Node {
    root: tempfile::TempDir,
    sound: Fixture,
    damaged: Fixture,
}

impl Node {
    fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        for (path, text) in [
            ("proc/sys/kernel/hostname", "haone\n"),
            ("etc/two-node-ha.toml", CONFIG),
            ("empty/two-node-ha.toml", ""),
        ] {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(&path, text).unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
        }
        Self {
            root,
            sound: Fixture::unpack(GENERATIONS[0], "snapshots"),
            damaged: Fixture::unpack(GENERATIONS[0], "clobbered-rename"),
        }
    }

    fn run(&self, line: &str) -> Output {
        let at = |path: &str| self.root.path().join(path).display().to_string();
        let words = line.split(' ').map(|word| match word {
            "GOOD" => at("etc/two-node-ha.toml"),
            "BACKUP" => concat!(
                env!("CARGO_MANIFEST_DIR"),
                "/../crates/backup/tests/fixtures/v1/backup.tar.gz"
            )
            .into(),
            "NOTHING" => at("nothing"),
            "DQLITE" => self.sound.dir("state").0.display().to_string(),
            "DAMAGED" => self.damaged.dir("state").0.display().to_string(),
            _ => word.replace("EMPTY", &at("empty")),
        });
        Command::new(env!("CARGO_BIN_EXE_two-node-ha"))
            .args(words)
            .env("TWO_NODE_HA_ROOT", self.root.path())
            .env_remove("TWO_NODE_HA_NODE")
            .stdin(Stdio::null())
            .output()
            .unwrap()
    }

    /// Answers one request as an agent would.
    fn answering<T>(&self, answer: &str, then: impl FnOnce() -> T) -> T {
        let run = self.root.path().join("run/two-node-ha");
        fs::create_dir_all(&run).unwrap();
        let socket = run.join("agent.sock");
        let _ = fs::remove_file(&socket);
        let agent = UnixListener::bind(&socket).unwrap();
        fs::set_permissions(&socket, fs::Permissions::from_mode(0o600)).unwrap();
        let answer = answer.trim_end().to_owned() + "\n";
        std::thread::spawn(move || {
            let (mut stream, _) = agent.accept().unwrap();
            let mut request = String::new();
            let mut reader = BufReader::new(stream.try_clone().unwrap());
            reader.read_line(&mut request).unwrap();
            stream.write_all(answer.as_bytes()).unwrap();
        });
        then()
    }
}

/// clap parses the words before `--help`, and fails at one that it does not know.
#[test]
fn each_command_line_of_the_last_release_is_understood() {
    let mut refused = String::new();
    for line in released("commands") {
        let output = Command::new(env!("CARGO_BIN_EXE_two-node-ha"))
            .args(line.split(' '))
            .arg("--help")
            .output()
            .unwrap();
        if !output.status.success() {
            let said = String::from_utf8(output.stderr).unwrap();
            refused += &format!("{line}: {}\n", said.lines().next().unwrap());
        }
    }
    assert!(refused.is_empty(), "{refused}");
}

/// The section OPTIONS of two-node-ha(8) promises it for both.
#[test]
fn each_command_that_takes_a_node_takes_a_configuration_file_too() {
    for line in released("commands") {
        if !line.contains("--node NAME") || line.starts_with("--") {
            continue;
        }
        let line = line.replace("--config FILE", "");
        let output = Command::new(env!("CARGO_BIN_EXE_two-node-ha"))
            .args(line.split_whitespace())
            .args(["--config", "FILE", "--help"])
            .output()
            .unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
    }
}

#[test]
fn each_exit_code_of_the_last_release_says_the_same() {
    let node = Node::new();
    for line in released("codes") {
        let (code, command) = line.split_once(' ').unwrap();
        let output = node.run(command);
        let found = output.status.code().unwrap().to_string();
        assert_eq!(found, code, "{command}: {output:?}");
    }
}

/// The keys that are missing in the output of a command.
fn lacks(printed: &[u8], keys: &str) -> Vec<String> {
    let value: Value = serde_json::from_slice(printed).unwrap();
    let lacks = |key: &&str| value.get(key).is_none();
    keys.split_whitespace()
        .filter(lacks)
        .map(str::to_owned)
        .collect()
}

/// The commands that need no agent.
#[test]
fn json_output_keeps_every_key_of_the_last_release() {
    let node = Node::new();
    let mut seen = 0;
    for line in released("json") {
        let (command, keys) = line.split_once(": ").unwrap();
        if command.starts_with("status") || command.starts_with("plan") {
            continue;
        }
        let output = node.run(command);
        assert_eq!(
            lacks(&output.stdout, keys),
            [""; 0],
            "{command}: {output:?}"
        );
        seen += 1;
    }
    assert!(seen >= 6);
}

/// The status of an agent, in the form of the first version.
const STATUS: &str = include_str!("../../../crates/protocol/tests/fixtures/v1/status.json");

fn status(of: &str) {
    let node = Node::new();
    let status: Value = serde_json::from_str(STATUS).unwrap();
    let mut answer = status.clone();
    answer["response"] = "status".into();
    for line in released("json") {
        let (command, keys) = line.split_once(": ").unwrap();
        if command != of {
            continue;
        }
        let output = node.answering(&answer.to_string(), || node.run(command));
        assert_eq!(
            lacks(&output.stdout, keys),
            [""; 0],
            "{command}: {output:?}"
        );
    }
}

#[test]
fn the_status_of_one_node_has_all_of_its_keys() {
    status("status --here --json");
}

#[test]
fn status_json_has_the_keys_of_the_last_release() {
    status("status --json");
    // The keys within `drbd` that monitoring reads.
    let node = Node::new();
    let mut answer: Value = serde_json::from_str(STATUS).unwrap();
    answer["response"] = "status".into();
    let output = node.answering(&answer.to_string(), || node.run("status --json"));
    let printed: Value = serde_json::from_slice(&output.stdout).unwrap();
    let drbd = &printed["drbd"];
    for key in [
        "role",
        "up_to_date",
        "connected",
        "equal",
        "peer_role",
        "frozen",
        "alone",
        "summary",
    ] {
        assert!(drbd.get(key).is_some(), "drbd.{key}: {drbd}");
    }
}
