//! The lab's program leaves nothing out in silence. None of these calls gets as far as a boot.

use std::process::Command;

/// Runs it with an empty cache and no program in `PATH`; returns whether it has passed, and its messages.
fn run(line: &str, under_ci: bool) -> (bool, String) {
    let empty = tempfile::tempdir().unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_two-node-ha-lab"))
        .args(line.split(' '))
        .env_clear()
        .env("PATH", empty.path())
        .env("TWO_NODE_HA_LAB_CACHE", empty.path())
        .envs(under_ci.then_some(("CI", "true")))
        .output()
        .unwrap();
    (
        output.status.success(),
        String::from_utf8(output.stderr).unwrap(),
    )
}

#[test]
fn a_scenario_that_was_named_and_does_not_fit_is_a_skip_and_alone_a_failure() {
    two_node_ha_sample::skip_without!(ROOT);
    let (passed, said) = run("smoke --only plug-of-voter", false);
    assert!(
        said.contains("SKIPPED scenario plug-of-voter: it needs --witness"),
        "{said}"
    );
    assert!(
        !passed && said.contains("no scenario that was named fits"),
        "{said}"
    );
    let (passed, said) = run("smoke --only first-start,plug-of-voter", true);
    assert!(
        !passed && said.contains("plug-of-voter may not be left out"),
        "{said}"
    );
}

#[test]
fn a_stand_in_for_kubernetes_is_a_skip() {
    two_node_ha_sample::skip_without!(ROOT);
    for under_ci in [false, true] {
        let (passed, said) = run("smoke --list --api-server real", under_ci);
        assert!(said.contains("SKIPPED the real kube-apiserver: "), "{said}");
        assert_eq!(passed, !under_ci, "{said}");
    }
    let (passed, said) = run("demo", true);
    assert!(
        !passed && said.contains("PostgreSQL may not be left out"),
        "{said}"
    );
}

#[test]
fn the_readmes_configuration_takes_no_other_volume_or_token() {
    two_node_ha_sample::skip_without!(ROOT);
    for option in ["--volume 500", "--token lab"] {
        let (passed, said) = run(&format!("smoke --list --setup readme {option}"), false);
        assert!(
            !passed && said.contains("leave --volume and --token out"),
            "{said}"
        );
    }
}
