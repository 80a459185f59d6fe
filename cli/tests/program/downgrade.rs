//! The package's scripts leave the copies unconfirmed before a version comes that the other node must not rely on.

use std::fs;
use std::process::Command;

use tempfile::TempDir;
use two_node_ha_copies::unconfirmed::Unconfirmed;
use two_node_ha_node::Paths;

const WITH_WITNESS: &str = "quorum {\n\tdevice {\n\t\tmodel: net\n\t}\n}\n";

fn list_copies(root: &TempDir) -> [Unconfirmed; 2] {
    let run = Paths::rooted(root.path().into()).run();
    [run.join("storage-1"), run].map(|run| Unconfirmed::new(&run))
}

fn lay_out(corosync: &str) -> TempDir {
    let root = tempfile::tempdir().unwrap();
    fs::create_dir_all(root.path().join("etc/corosync")).unwrap();
    fs::write(root.path().join("etc/corosync/corosync.conf"), corosync).unwrap();
    for copy in list_copies(&root) {
        copy.enable().unwrap();
    }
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
        .env("PATH", "/usr/bin:/bin")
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
fn a_downgrade_marks_both_copies_and_the_agent_until_dpkg_gives_up() {
    let node = lay_out(WITH_WITNESS);
    let (said, is_marked) = run(&node, "prerm", ["upgrade", "0.3.0"]);
    assert!(is_marked && said.contains("two-node-ha status"), "{said}");
    assert!(list_copies(&node).iter().all(Unconfirmed::is_marked));
    let undone = run(&node, "postinst", ["abort-upgrade", "0.3.0"]);
    assert_eq!(undone, (String::new(), false));
}

#[test]
fn nothing_is_marked_for_an_upgrade_or_without_a_witness() {
    for (corosync, version) in [
        (WITH_WITNESS, "0.4.0"),
        (WITH_WITNESS, "0.10.0"),
        ("quorum {\n\ttwo_node: 1\n}\n", "0.3.0"),
    ] {
        let node = lay_out(corosync);
        let quiet = run(&node, "prerm", ["upgrade", version]);
        assert!(!list_copies(&node).iter().any(Unconfirmed::is_marked));
        assert_eq!(quiet, (String::new(), false), "{version}");
    }
}
