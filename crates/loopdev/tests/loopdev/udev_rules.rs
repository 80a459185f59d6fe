//! Tests of the packaged udev rules with udev itself. `udevadm verify` (systemd 254 or later) checks their syntax.
//! `udevadm test` applies them to a real loop device, and to a DRBD device in a simulated `/sys`, because test machines
//! rarely have the DRBD module.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::bench::Bench;

const RULES: &str = "66-two-node-ha.rules";

fn rules() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../udev-rules")
        .join(RULES)
}

/// Finds udevadm, which is not on every machine.
fn udevadm() -> Option<PathBuf> {
    (!two_node_ha_sample::skip::UDEV.is_missing()).then(|| "/bin/udevadm".into())
}

#[test]
fn udev_finds_no_fault_in_the_rules() {
    let Some(udevadm) = udevadm() else { return };
    let output = Command::new(udevadm)
        .arg("verify")
        .arg(rules())
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stderr) + String::from_utf8_lossy(&output.stdout);
    if said.contains("Unknown command verb") {
        two_node_ha_sample::skip::report("this udevadm, older than 254, cannot verify rules");
        return;
    }
    assert!(output.status.success(), "{said}");
}

/// Output of `udevadm test` for a real device. The test's own `/run` holds only this package's rules and this test's
/// names.
fn udev_test(udevadm: &Path, bench: &Bench, device: &Path) -> Option<String> {
    let run = bench.dir.path().join("run");
    let map = run.join("two-node-ha/loop");
    fs::create_dir_all(run.join("udev/rules.d")).unwrap();
    fs::create_dir_all(map.parent().unwrap()).unwrap();
    fs::copy(rules(), run.join("udev/rules.d").join(RULES)).unwrap();
    let _ = fs::remove_dir_all(&map);
    if bench.host.map.exists() {
        let copied = Command::new("cp")
            .arg("-r")
            .args([&bench.host.map, &map])
            .status()
            .unwrap();
        assert!(copied.success());
    }
    let sys = Path::new("/sys/block").join(device.file_name().unwrap());
    let mut bwrap = Command::new("bwrap");
    bwrap
        .args(["--ro-bind", "/", "/", "--proc", "/proc"])
        .args(["--dev-bind", "/dev", "/dev", "--ro-bind", "/sys", "/sys"])
        .arg("--bind")
        .args([&run, Path::new("/run")])
        .arg(udevadm)
        .args(["test", "-a", "change"])
        .arg(sys);
    said(&mut bwrap)
}

/// Output of `udevadm test` for a block device that exists only in a simulated `/sys`.
fn udev_test_made_up(udevadm: &Path, action: &str, name: &str) -> Option<String> {
    let dir = tempfile::tempdir().unwrap();
    let sys = dir.path().join("sys");
    let run = dir.path().join("run");
    let device = sys.join("devices/virtual/block").join(name);
    for dir in [&device, &sys.join("class/block"), &run.join("udev/rules.d")] {
        fs::create_dir_all(dir).unwrap();
    }
    let uevent = format!("MAJOR=147\nMINOR=7\nDEVNAME={name}\nDEVTYPE=disk\n");
    fs::write(device.join("uevent"), uevent).unwrap();
    symlink("../../../../class/block", device.join("subsystem")).unwrap();
    let link = format!("../../devices/virtual/block/{name}");
    symlink(link, sys.join("class/block").join(name)).unwrap();
    fs::copy(rules(), run.join("udev/rules.d").join(RULES)).unwrap();
    // The rules of drbd-utils are masked, because they would run drbdadm.
    fs::write(run.join("udev/rules.d/65-drbd.rules"), "").unwrap();
    let mut bwrap = Command::new("bwrap");
    bwrap
        .args(["--ro-bind", "/", "/", "--proc", "/proc", "--dev", "/dev"])
        .arg("--ro-bind")
        .args([&sys, Path::new("/sys")])
        .arg("--bind")
        .args([&run, Path::new("/run")])
        // udev must not check that the simulated `/sys` is a sysfs.
        .args(["--setenv", "SYSTEMD_DEVICE_VERIFY_SYSFS", "0"])
        .arg(udevadm)
        .args(["test", "-a", action])
        .arg(Path::new("/sys/devices/virtual/block").join(name));
    said(&mut bwrap)
}

/// Output of bubblewrap; `None`, with a message, if it cannot run.
fn said(bwrap: &mut Command) -> Option<String> {
    if two_node_ha_sample::skip::SANDBOX.is_missing() {
        return None;
    }
    match bwrap.output() {
        Err(error) => panic!("bwrap: {error}"),
        Ok(output) => Some(
            String::from_utf8_lossy(&output.stdout).into_owned()
                + &String::from_utf8_lossy(&output.stderr),
        ),
    }
}

/// This package's program, which no rule may run: it would start a process for each event of a device.
const HOOK: &str = "two-node-ha-hook";

/// Whether systemd creates a unit for the device, and multipath and udisks ignore it.
fn is_quiet(said: &str) -> bool {
    [
        "DM_MULTIPATH_DEVICE_PATH=0",
        "UDISKS_IGNORE=1",
        "TAGS=:systemd:",
    ]
    .iter()
    .all(|property| said.lines().any(|line| line.trim_end().ends_with(property)))
}

#[test]
fn no_uevent_of_a_drbd_device_starts_a_program_of_ours_and_nobody_else_takes_the_device() {
    let Some(udevadm) = udevadm() else { return };
    for action in ["add", "change", "remove"] {
        for name in ["drbd0", "drbd147"] {
            let Some(said) = udev_test_made_up(&udevadm, action, name) else {
                return;
            };
            assert!(
                said.contains("SUBSYSTEM=block"),
                "{action} of {name}: {said}"
            );
            assert!(!said.contains(HOOK), "{action} of {name}: {said}");
            // A removed device cannot be used by anybody, so it needs no properties.
            let there = action != "remove";
            assert_eq!(is_quiet(&said), there, "{action} of {name}: {said}");
        }
    }
}

#[test]
fn other_block_devices_are_left_as_they_are() {
    let Some(udevadm) = udevadm() else { return };
    // Other loop devices have no file with a stable name, which the next test covers.
    for name in ["sdx", "dm-7", "drbd", "drbdx", "nbd7", "loop7"] {
        let Some(said) = udev_test_made_up(&udevadm, "change", name) else {
            return;
        };
        assert!(said.contains("SUBSYSTEM=block"), "{name}: {said}");
        assert!(!said.contains(HOOK), "{name}: {said}");
        for property in ["UDISKS_IGNORE", "DM_MULTIPATH_DEVICE_PATH=0"] {
            assert!(!said.contains(property), "{name}: {said}");
        }
    }
}

#[test]
fn the_rules_name_our_device_and_nobody_elses() {
    let Some(udevadm) = udevadm() else { return };
    for name in ["backing", "a ü(b)%k'$attr{size}"] {
        let Some(bench) = Bench::new(name) else {
            return;
        };
        let attached = bench.attach().unwrap();
        let device = attached.device.device;
        let Some(said) = udev_test(&udevadm, &bench, &device) else {
            return;
        };
        let property = format!("TWO_NODE_HA_LOOP_LINK={}", bench.link);
        assert!(said.contains(&property), "{name:?}: {said}");
        let links = said
            .lines()
            .find(|line| line.contains("DEVLINKS="))
            .unwrap_or_default();
        assert!(links.contains(&bench.link), "{name:?}: {said}");
        assert!(is_quiet(&said), "{name:?}: {said}");
        assert!(!said.contains(HOOK), "{name:?}: {said}");

        // Without the file of its name, the device counts as somebody else's.
        fs::remove_dir_all(&bench.host.map).unwrap();
        let said = udev_test(&udevadm, &bench, &device).unwrap();
        assert!(!said.contains("TWO_NODE_HA_LOOP_LINK="), "{name:?}: {said}");
        assert!(!said.contains("UDISKS_IGNORE"), "{name:?}: {said}");
    }
}
