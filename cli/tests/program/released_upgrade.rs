//! The package's own script, with the real program, on a node with a running agent of the previous version: that agent
//! is restarted only if the new one would start.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;

const POSTINST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../packaging/debian/postinst");
/// A configuration with every default written out.
const RELEASED: &str = include_str!("../../../crates/config/tests/released/9ec99dc.toml");

const SAVED_UNIT: &str = "run/two-node-ha/units-before/unit";

/// Upgrades a node with that configuration. Returns the calls of systemctl, the output for the administrator, and
/// whether the units of the previous version are still saved.
fn upgrade(etc: &str, accepted: Option<&str>) -> (String, String, bool) {
    let root = tempfile::tempdir().unwrap();
    let at = |path: &str| root.path().join(path);
    let file = |path: &str, text: &str| {
        fs::create_dir_all(at(path).parent().unwrap()).unwrap();
        fs::write(at(path), text).unwrap();
    };
    file("etc/two-node-ha.toml", etc);
    file("proc/sys/kernel/hostname", "haone\n");
    file(SAVED_UNIT, "");
    if let Some(text) = accepted {
        file("var/lib/two-node-ha/accepted.toml", text);
    }
    fs::create_dir_all(at("run/systemd/system")).unwrap();
    // Replacements for the programs that would change this machine.
    for program in [
        "systemctl",
        "getent",
        "adduser",
        "usermod",
        "install",
        "systemd-tmpfiles",
    ] {
        let path = format!("programs/{program}");
        file(
            &path,
            "#!/bin/sh\necho \"${0##*/} $*\" >>\"$DPKG_ROOT/calls\"\n",
        );
        fs::set_permissions(at(&path), fs::Permissions::from_mode(0o755)).unwrap();
    }
    symlink(
        env!("CARGO_BIN_EXE_two-node-ha"),
        at("programs/two-node-ha"),
    )
    .unwrap();
    let path = format!("{}:/usr/bin:/bin", at("programs").display());
    let output = Command::new("/bin/sh")
        .arg(Path::new(POSTINST))
        .args(["configure", "0.0.9"])
        .env_clear()
        .env("PATH", path)
        .env("DPKG_ROOT", root.path())
        .env("TWO_NODE_HA_ROOT", root.path())
        .output()
        .unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success(), "{said}");
    let calls = fs::read_to_string(at("calls")).unwrap();
    let calls = calls.lines().filter(|call| {
        call.starts_with("systemctl ") && !call.contains("is-active") && !call.contains(" show ")
    });
    (
        calls.collect::<Vec<_>>().join("; "),
        said,
        at(SAVED_UNIT).exists(),
    )
}

const RESTARTED: &str =
    "systemctl --system daemon-reload; systemctl restart two-node-ha-k8s.service";

#[test]
fn an_upgrade_from_the_first_release_restarts_the_agent_with_the_configuration_that_it_had() {
    assert_eq!(
        upgrade(RELEASED, None),
        (RESTARTED.into(), String::new(), true)
    );
}

#[test]
fn the_saved_units_go_once_the_new_agent_runs_with_an_accepted_configuration() {
    assert_eq!(
        upgrade(RELEASED, Some(RELEASED)),
        (RESTARTED.into(), String::new(), false)
    );
    let (calls, _, saved) = upgrade("nonsense", Some("nonsense"));
    assert_eq!((&*calls, saved), ("", true));
}

#[test]
fn an_agent_that_would_not_start_after_an_upgrade_does_not_replace_the_one_that_runs() {
    let broken = RELEASED.replacen("[volume]", "[volume]\nthis is nonsense", 1);
    let (calls, said, _) = upgrade(&broken, None);
    assert_eq!(calls, "", "{said}");
    assert!(said.contains("not TOML"), "{said}");
    assert!(said.contains("the agent of 0.0.9 goes on"), "{said}");
    assert!(said.contains("systemctl restart two-node-ha-k8s"), "{said}");
    assert!(!said.contains("change me"), "{said}");

    // The agent would start with the configuration that was accepted last.
    let (calls, said, _) = upgrade(&broken, Some(RELEASED));
    assert_eq!(calls, RESTARTED, "{said}");
}
