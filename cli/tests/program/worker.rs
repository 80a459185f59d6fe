//! The worker of a command for both nodes, as a real process.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use serde_json::{Value, json};
use two_node_ha_sample::FENCED;

struct Worker(Child, BufReader<ChildStdout>);

fn node() -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    for (path, text) in [
        ("proc/sys/kernel/hostname", "alpha"),
        ("etc/two-node-ha.toml", FENCED),
    ] {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    root
}

fn program(root: &Path, line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_two-node-ha"));
    command.args(line.split(' ')).env("TWO_NODE_HA_ROOT", root);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

impl Worker {
    /// Returns once it has the lock.
    fn start(root: &Path) -> Self {
        let mut child = program(root, "init-node --worker").spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        let mut worker = Self(child, output);
        assert_eq!(worker.answer(), json!({"Ok": "done"}));
        worker
    }

    fn send(&mut self, task: &Value) {
        let ask = json!({"version": "any", "toml": "", "task": task});
        writeln!(self.0.stdin.as_mut().unwrap(), "\n{ask}").unwrap();
    }

    fn answer(&mut self) -> Value {
        let mut lines = (&mut self.1).lines().map(Result::unwrap);
        lines
            .find_map(|line| line.strip_prefix("two-node-ha-answer ")?.parse().ok())
            .unwrap()
    }
}

#[test]
fn the_program_and_the_lock_end_with_the_command() {
    let root = node();
    let pipe = root.path().join("pid");
    nix::unistd::mkfifo(&pipe, nix::sys::stat::Mode::S_IRWXU).unwrap();
    let mut worker = Worker::start(root.path());
    let words = json!(["sh", "-c", "echo $$ >$0; exec sleep 60", pipe]);
    worker.send(&json!({"run": {"words": words, "within": {"secs": 600, "nanos": 0}}}));
    let process = Path::new("/proc").join(fs::read_to_string(&pipe).unwrap().trim());
    drop(worker.0.stdin.take());
    assert!(
        worker.answer()["Err"]
            .as_str()
            .unwrap()
            .contains("interrupted")
    );
    assert!(!process.exists());
    worker.0.wait().unwrap();
    Worker::start(root.path()).0.wait().unwrap();
}

#[test]
fn a_locked_node_takes_only_the_commands_of_its_worker() {
    let root = node();
    let mut worker = Worker::start(root.path());
    let locked = "another command is changing the pair";
    let others = [
        "apply --yes",
        "refresh --here --yes",
        "copies restore COPY --yes",
        "move beta",
    ];
    for other in others.map(|line| program(root.path(), line).spawn().unwrap()) {
        let said = String::from_utf8(other.wait_with_output().unwrap().stderr).unwrap();
        assert!(said.contains(locked), "{said}");
    }
    worker.send(&json!({"command": ["move", "gamma"]}));
    worker.answer();
    let said = String::from_utf8(worker.0.wait_with_output().unwrap().stderr).unwrap();
    assert!(said.contains("gamma is neither"), "{said}");
}

#[test]
fn a_worker_shows_that_it_is_alive() {
    let root = node();
    let mut child = program(root.path(), "init-node --worker").spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap())
        .lines()
        .map(Result::unwrap);
    lines
        .find(|line| line.starts_with("two-node-ha-answer"))
        .unwrap();
    assert_eq!(lines.next().unwrap(), "");
    drop(child.stdin.take());
    child.wait().unwrap();
}

#[test]
fn a_command_says_after_ten_seconds_what_it_waits_for() {
    let root = node();
    let run = root.path().join("run/two-node-ha");
    fs::create_dir_all(&run).unwrap();
    let _silent = std::os::unix::net::UnixListener::bind(run.join("agent.sock")).unwrap();
    let mut child = program(root.path(), "plan").spawn().unwrap();
    let said = BufReader::new(child.stderr.take().unwrap())
        .lines()
        .next()
        .unwrap()
        .unwrap();
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(
        said.starts_with("waiting for this node's agent ("),
        "{said}"
    );
}
