//! Commands whose output has no reader, or goes to a full disk.

use std::fs::{self, File};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Command, Stdio};

use two_node_ha_sample::FENCED;

/// A pipe without a reader.
fn closed() -> Stdio {
    let (_read, write) = UnixStream::pair().unwrap();
    OwnedFd::from(write).into()
}

fn full() -> Stdio {
    File::options()
        .write(true)
        .open("/dev/full")
        .unwrap()
        .into()
}

fn command(root: &Path, line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_two-node-ha"));
    command
        .args(line.split(' '))
        .env("TWO_NODE_HA_ROOT", root)
        .env("TWO_NODE_HA_NODE", "alpha");
    command
}

#[test]
fn a_closed_pipe_is_no_failure_but_a_full_disk_is() {
    let root = tempfile::tempdir().unwrap();
    fs::create_dir_all(root.path().join("etc")).unwrap();
    fs::write(root.path().join("etc/two-node-ha.toml"), FENCED).unwrap();
    for line in [
        "check",
        "check --json",
        "render corosync",
        "copies list --json",
        "completions bash",
    ] {
        let run = |out: Stdio| command(root.path(), line).stdout(out).output().unwrap();
        let seen = run(closed());
        assert_eq!(seen.status.code(), Some(0), "{line}: {seen:?}");
        let lost = run(full());
        assert_eq!(lost.status.code(), Some(1), "{line}: {lost:?}");
        let said = String::from_utf8(lost.stderr).unwrap();
        assert!(
            said.contains("error: writing to standard output: No space left"),
            "{line}: {said}"
        );
    }
}

#[test]
fn a_command_that_fails_ends_with_its_code_where_its_complaint_has_no_reader() {
    let root = tempfile::tempdir().unwrap();
    for line in ["check", "status", "plan", "raft verify /nowhere"] {
        let code = |err: Stdio| {
            command(root.path(), line)
                .stderr(err)
                .status()
                .unwrap()
                .code()
        };
        let heard = code(Stdio::null());
        assert!(
            heard.is_some_and(|code| code > 0 && code < 100),
            "{heard:?}"
        );
        assert_eq!(code(closed()), heard, "{line}");
        assert_eq!(code(full()), heard, "{line}");
    }
}
