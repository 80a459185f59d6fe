//! `tests/run`, which chooses the steps of `make test`.

use std::process::Command;
use two_node_ha_docs::repository;

#[test]
fn a_step_that_was_asked_for_is_run_also_on_a_busy_machine() {
    // Each write waits, so a reader in a pipe ends before its writer does. The other two steps lack the time to begin.
    let output = Command::new("strace")
        .args(["--follow-forks", "--output=/dev/null", "--trace=write"])
        .arg("--inject=write:delay_enter=10ms")
        .arg(repository().join("tests/run"))
        .args(["man", "lab", "package"])
        .env("TWO_NODE_HA_TEST_MINUTES", "0")
        .env_remove("TWO_NODE_HA_TEST_END")
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let said = String::from_utf8(output.stdout).unwrap();
    assert!(said.contains("=== man: tests/lint-man\n"), "{said}");
    assert!(said.ends_with("without: lab package\n"), "{said}");
}
