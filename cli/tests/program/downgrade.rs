//! The package's scripts tell the other node before a version comes that it must not rely on.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use tempfile::TempDir;
use two_node_ha_node::Paths;

const WITH_WITNESS: &str = "quorum {\n\tdevice {\n\t\tmodel: net\n\t}\n}\n";

/// A node whose `two-node-ha` prints its arguments and the marks of that moment, and exits with `code`.
fn lay_out(corosync: &str, code: u8) -> TempDir {
    let root = tempfile::tempdir().unwrap();
    let at = |path| root.path().join(path);
    for directory in ["run/two-node-ha", "etc/corosync"] {
        fs::create_dir_all(at(directory)).unwrap();
    }
    fs::write(at("etc/corosync/corosync.conf"), corosync).unwrap();
    let program =
        format!("#!/bin/sh\necho \"$*:\" $(ls \"$DPKG_ROOT/run/two-node-ha\") >&2\nexit {code}\n");
    fs::write(at("two-node-ha"), program).unwrap();
    fs::set_permissions(at("two-node-ha"), fs::Permissions::from_mode(0o755)).unwrap();
    root
}

/// Returns what the script has said, and whether the agent's mark is there.
fn run(root: &TempDir, script: &str, args: [&str; 2]) -> (String, bool) {
    let output = Command::new("/bin/sh")
        .arg(format!(
            "{}/../packaging/debian/{script}",
            env!("CARGO_MANIFEST_DIR")
        ))
        .args(args)
        .env_clear()
        .env("PATH", format!("{}:/usr/bin:/bin", root.path().display()))
        .env("DPKG_ROOT", root.path())
        .output()
        .unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success(), "{said}");
    (
        said,
        Paths::rooted(root.path().into()).downgrading().exists(),
    )
}

#[test]
fn the_mark_is_made_before_the_peer_is_told_and_goes_if_dpkg_gives_up() {
    let node = lay_out(WITH_WITNESS, 0);
    let told = run(&node, "prerm", ["upgrade", "0.3.0"]);
    assert_eq!(
        told,
        ("peer announce-downgrade: downgrading\n".into(), true)
    );
    let undone = run(&node, "postinst", ["abort-upgrade", "0.3.0"]);
    assert_eq!(undone, (String::new(), false));
}

#[test]
fn a_peer_that_cannot_be_told_is_named_with_what_to_type_there() {
    let (said, _) = run(&lay_out(WITH_WITNESS, 1), "prerm", ["upgrade", "0.3.0"]);
    let command = format!(
        "rm -f {}",
        Paths::rooted("/".into()).peer_doubts().display()
    );
    assert!(said.contains(&command), "{said}");
}

#[test]
fn nobody_is_told_of_an_upgrade_or_without_a_witness() {
    for (corosync, version) in [
        (WITH_WITNESS, "0.4.0"),
        (WITH_WITNESS, "0.10.0"),
        ("quorum {\n\ttwo_node: 1\n}\n", "0.3.0"),
    ] {
        let quiet = run(&lay_out(corosync, 0), "prerm", ["upgrade", version]);
        assert_eq!(quiet, (String::new(), false), "{version}");
    }
}
