//! `tests/check-machine`, on this machine with something taken away.

use std::process::{Command, Output};

use two_node_ha_docs::repository;

/// Runs it for this target after a script, which may put programs into the working directory.
fn check(target: &str, launcher: &[&str], script: &str) -> Output {
    let scratch = tempfile::tempdir().unwrap();
    let script = format!(
        "program() {{ printf '#!/bin/sh\\n%s\\n' \"$2\" >\"$1\"; chmod +x \"$1\"; }}
        PATH=$PWD:/usr/bin:/bin; program cargo 'echo cargo 1.100.0'; program sudo 'exit 1'; program micromamba true
        {script}
        exec \"$0\" {target} $$"
    );
    Command::new("env")
        .args(launcher)
        .args(["sh", "-ec", &script])
        .arg(repository().join("tests/check-machine"))
        .current_dir(&scratch)
        .env_clear()
        .env("PATH", "/usr/bin:/bin")
        .env("TWO_NODE_HA_LAB_CACHE", scratch.path())
        .output()
        .unwrap()
}

/// The demo is refused for this reason, and `make test` is told that it has no lab.
#[track_caller]
fn expect_obstacle(launcher: &[&str], script: &str, why: &str) {
    let demo = check("demo", launcher, script);
    let said = String::from_utf8_lossy(&demo.stderr);
    assert_eq!(demo.status.code(), Some(1), "{demo:?}");
    assert!(
        said.contains(why) && said.contains("'make quick'"),
        "{said}"
    );
    let test = check("test", launcher, script);
    let unmet = String::from_utf8_lossy(&test.stdout);
    let is_named = |line: &str| line.starts_with("lab\t") && line.contains(why);
    assert!(
        test.status.success() && unmet.lines().any(is_named),
        "{test:?}"
    );
}

#[test]
fn another_architecture_and_a_full_disk_are_named() {
    expect_obstacle(&[], "program uname 'echo aarch64'", "this is aarch64");
    expect_obstacle(&[], "program df 'echo Avail; echo \" 2\"'", "has 2 GB free");
}

#[test]
fn a_machine_without_tun_namespaces_or_overlayfs_is_named() {
    two_node_ha_sample::skip_without!(ROOT);
    let without_tun = "test ! -d /dev/net || mount -t tmpfs none /dev/net";
    expect_obstacle(
        &["unshare", "--mount"],
        without_tun,
        "/dev/net/tun cannot be opened",
    );
    expect_obstacle(
        &[],
        "program unshare 'echo Not permitted; exit 1'",
        "no namespaces may be made",
    );
    expect_obstacle(
        &[],
        "program mount 'echo unknown type; exit 32'",
        "no overlayfs can be mounted",
    );
}

#[test]
fn the_rust_of_debian_13_is_refused_with_the_commands_for_a_newer_one() {
    for target in ["demo", "test"] {
        let refused = check(target, &[], "program cargo 'echo cargo 1.85.0'");
        let said = String::from_utf8_lossy(&refused.stderr);
        assert!(!refused.status.success(), "{refused:?}");
        assert!(said.contains("rustup default stable"), "{said}");
    }
}

#[test]
fn a_user_whom_sudo_refuses_is_told_so() {
    // bash takes its EUID from the environment.
    expect_obstacle(&["EUID=1000"], "", "sudo has refused");
}

#[test]
fn missing_packages_are_named_before_anything_is_installed() {
    let without = "program dpkg-query 'exit 1'; program apt-get 'exit 1'";
    let as_root = check("test", &["EUID=0"], without);
    let said = String::from_utf8_lossy(&as_root.stderr);
    assert!(
        said.contains("apt-get will install") && said.contains(" libudev-dev "),
        "{said}"
    );
    let unmet = String::from_utf8(check("test", &["EUID=1000"], without).stdout).unwrap();
    assert!(
        unmet.contains("as root: apt-get install build-essential "),
        "{unmet}"
    );
}

#[test]
fn conda_is_missed_only_if_none_of_its_installers_is_there() {
    let is_missed = |script| {
        let unmet = String::from_utf8(check("test", &[], script).stdout).unwrap();
        unmet.lines().any(|line| line.starts_with("conda\t"))
    };
    assert!(!is_missed(""));
    // The machine's own programs, without any installer.
    let without = "mkdir bin; ln -s /usr/bin/* bin
        rm -f micromamba bin/micromamba bin/mamba bin/conda; PATH=$PWD:$PWD/bin";
    assert!(is_missed(without));
}
