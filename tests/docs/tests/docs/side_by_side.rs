//! `tests/side-by-side`, through which the verdicts of several steps of `make test` pass.

use std::os::unix::process::CommandExt as _;
use std::process::{Command, Output};
use two_node_ha_docs::repository;

fn side_by_side(rows: &[&str]) -> std::io::Result<Output> {
    Command::new(repository().join("tests/side-by-side"))
        .args(rows)
        .output()
}

#[test]
fn rows_that_pass_are_shown_and_not_repeated() {
    let output = side_by_side(&["echo one", "echo two >&2"]).unwrap();
    assert!(output.status.success(), "{output:?}");
    let said = String::from_utf8(output.stdout).unwrap();
    assert!(said == "one\ntwo\n" || said == "two\none\n", "{said}");
    assert_eq!(output.stderr, b"");
}

#[test]
fn a_row_that_fails_is_repeated_after_the_others_have_ended() {
    // With 255, xargs would not wait for the others.
    let output = side_by_side(&["echo the cause; exit 255", "seq 100"]).unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8(output.stdout).unwrap().contains("100\n"));
    assert_eq!(
        String::from_utf8(output.stderr).unwrap(),
        "\n--- 'echo the cause; exit 255' has failed (exit 255). It ended with:\nthe cause\n"
    );
}

#[test]
fn after_ctrl_c_a_row_cleans_up_and_is_not_reported_as_failed() {
    let output = Command::new("env")
        .arg("--default-signal=INT")
        .arg(repository().join("tests/side-by-side"))
        // More than a pipe holds comes first, so that its reader has started.
        .arg("trap 'sleep 0.2; echo cleaned; exit 130' INT; seq 300000; kill -INT 0")
        // The signal reaches only this group.
        .process_group(0)
        .output()
        .unwrap();
    assert!(!output.status.success());
    assert!(output.stdout.ends_with(b"\ncleaned\n"));
    assert_eq!(String::from_utf8(output.stderr).unwrap(), "");
}
