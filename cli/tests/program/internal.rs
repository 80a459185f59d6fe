//! What a person gets who types a command that is meant for a unit, or a word like it.

use std::fs;
use std::path::Path;
use std::process::Command;

const PROGRAM: &str = env!("CARGO_BIN_EXE_two-node-ha");
const TOKEN: &str = "run/two-node-ha/k8s.allowed";

/// A node with a token, on which the program finds itself in this control group.
fn lay_out(group: &str) -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    for (file, text) in [
        ("proc/self/cgroup", format!("0::{group}\n")),
        ("proc/self/mountinfo", String::new()),
        (TOKEN, String::new()),
    ] {
        let path = root.path().join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    root
}

/// The exit code, and all that was printed.
fn run(root: &Path, line: &str) -> (Option<i32>, String) {
    let output = Command::new(PROGRAM)
        .args(line.split(' '))
        .env_clear()
        .env("TWO_NODE_HA_ROOT", root)
        // A shell may have inherited this from the unit of its terminal.
        .env("INVOCATION_ID", "0123456789abcdef0123456789abcdef")
        .output()
        .unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code(), said)
}

fn points_to_move(said: &str) -> bool {
    said.contains("two-node-ha move NODE") && said.contains("two-node-ha drill failover")
}

#[test]
fn failover_releases_the_volume_in_its_unit_and_not_in_a_login() {
    let login = lay_out("/user.slice/user-0.slice/session-1.scope");
    for line in [
        "failover --release",
        "--node haone failover --release",
        "failover hatwo",
        "failover",
    ] {
        let (code, said) = run(login.path(), line);
        assert_eq!(code, Some(1), "{line}: {said}");
        assert!(said.contains("Nothing was done"), "{said}");
        assert!(points_to_move(&said), "{said}");
        assert!(login.path().join(TOKEN).exists());
    }
    let unit = lay_out("/system.slice/two-node-ha-k8s-failover.service");
    assert_eq!(run(unit.path(), "failover --release").0, Some(0));
    assert!(!unit.path().join(TOKEN).exists());
}

#[test]
fn a_worker_does_not_start_on_a_terminal() {
    let root = lay_out("/");
    // script(1) gives a program a terminal.
    let line = format!("{PROGRAM} init-node --worker");
    let typed = Command::new("script")
        .args(["--quiet", "--return", "--command", &line, "/dev/null"])
        .env("TWO_NODE_HA_ROOT", root.path())
        .output()
        .unwrap();
    let shown = String::from_utf8_lossy(&typed.stdout);
    assert!(shown.contains("is not meant to be typed"), "{typed:?}");
}

#[test]
fn a_mistyped_word_leads_only_to_commands_for_people() {
    let root = lay_out("/");
    let answer = |line| {
        let (code, said) = run(root.path(), line);
        assert_eq!(code, Some(2), "{line}: {said}");
        said
    };
    for line in ["switchover", "switchover hatwo", "fail-over", "takeover"] {
        let said = answer(line);
        assert!(points_to_move(&said), "{said}");
        assert!(!said.contains("'failover'"), "{said}");
    }
    for (line, hidden) in [
        ("stop", "'shutdown'"),
        ("agents", "'agent'"),
        ("peer server", "'serve'"),
        ("backup --schedule", "--scheduled"),
    ] {
        assert!(!answer(line).contains(hidden), "{line}");
    }
    for (line, shown) in [
        ("statsu", "'status'"),
        ("drill failove", "'failover'"),
        ("verify --schedule", "'--scheduled'"),
    ] {
        assert!(answer(line).contains(shown), "{line}");
    }
}

#[test]
fn the_completions_have_only_commands_for_people() {
    let root = lay_out("/user.slice/user-0.slice/session-1.scope");
    for shell in ["bash", "zsh", "fish"] {
        let (code, text) = run(root.path(), &format!("completions {shell}"));
        assert_eq!(code, Some(0), "{text}");
        let has = |word| text.contains(word);
        assert!(has("split-brain") && has("open-ports") && has("unplug"));
        assert!(!has("init-node") && !has("hand-over") && !has("symlink-name"));
    }
}
