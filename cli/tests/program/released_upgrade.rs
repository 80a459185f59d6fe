//! The package's own scripts, with the real program, on a node with a running agent of the previous version: that agent
//! is restarted only if the new one would start.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;

const POSTINST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../packaging/debian/postinst");
/// A configuration with every default written out.
const RELEASED: &str = include_str!("../../../crates/config/tests/released/9ec99dc.toml");

/// Upgrades a node with that configuration. Returns the calls of systemctl, and the output for the administrator.
fn upgrade(etc: &str, accepted: Option<&str>) -> (String, String) {
    let root = tempfile::tempdir().unwrap();
    let at = |path: &str| root.path().join(path);
    let file = |path: &str, text: &str| {
        fs::create_dir_all(at(path).parent().unwrap()).unwrap();
        fs::write(at(path), text).unwrap();
    };
    file("etc/two-node-ha.toml", etc);
    file("proc/sys/kernel/hostname", "haone\n");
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
        .args(["configure", "0.5.0"])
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
    (calls.collect::<Vec<_>>().join("; "), said)
}

const RESTARTED: &str =
    "systemctl --system daemon-reload; systemctl restart two-node-ha-k8s.service";

#[test]
fn an_upgrade_restarts_the_agent_with_the_configuration_that_it_had() {
    assert_eq!(upgrade(RELEASED, None), (RESTARTED.into(), String::new()));
}

#[test]
fn an_agent_that_would_not_start_after_an_upgrade_does_not_replace_the_one_that_runs() {
    let broken = RELEASED.replacen("[volume]", "[volume]\nthis is nonsense", 1);
    let (calls, said) = upgrade(&broken, None);
    assert_eq!(calls, "", "{said}");
    assert!(said.contains("not TOML"), "{said}");
    assert!(said.contains("the agent of 0.5.0 goes on"), "{said}");
    assert!(said.contains("systemctl restart two-node-ha-k8s"), "{said}");
    assert!(!said.contains("change me"), "{said}");

    // The agent would start with the configuration that was accepted last.
    let (calls, said) = upgrade(&broken, Some(RELEASED));
    assert_eq!(calls, RESTARTED, "{said}");
}

#[test]
fn an_upgrade_from_before_the_last_release_is_refused_with_the_version_to_install() {
    let run = |args: &[&str]| {
        Command::new("/bin/sh")
            .arg(POSTINST.replace("postinst", "preinst"))
            .args(args)
            .output()
            .unwrap()
    };
    for old in ["0.1.0", "0.4.0"] {
        let output = run(&["upgrade", old]);
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(
            !output.status.success() && said.contains("Install 0.5.0 on both nodes first"),
            "{said}"
        );
    }
    // The last one is a node on which an old package was removed, and not purged.
    for args in [
        ["upgrade", "0.5.0"],
        ["upgrade", "0.10.0"],
        ["install", "0.4.0"],
    ] {
        assert!(run(&args).status.success(), "{args:?}");
    }
}
