//! What Ubuntu's installer leaves: a user with sudo, and watchdog drivers on the deny list.

use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::server;
use anyhow::{Result, ensure};

pub const LOGIN: Scenario = Scenario {
    name: "server-login",
    proves: "under sudo a command logs in with its user's key, and a login that is refused says why",
    run: log_in,
};

pub const WATCHDOG: Scenario = Scenario {
    name: "server-watchdog",
    proves: "a watchdog whose driver is on the deny list is a warning beside softdog, and is taken at sbd's next start",
    run: add_watchdog,
};

fn log_in(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let node = super::copies_are_trusted(lab)?;
    let (peer, rotate) = (node.peer(), "sudo two-node-ha rotate --dry-run");
    let configure_sshd = |line: &str| {
        let script = format!("echo {line} >/etc/ssh/sshd_config.d/lab.conf; systemctl reload ssh");
        lab.sh(peer, &script, COMMAND)
    };
    let expect = |line: &str, words: &str| {
        let said = server::type_as_admin(lab, node, line)?;
        eprintln!("{said}");
        ensure!(said.contains(words), "`{line}` does not say {words:?}");
        Ok(())
    };
    server::make_key(lab, node)?;
    configure_sshd("PasswordAuthentication no")?;
    expect(&format!("! {rotate}"), "ssh-copy-id admin@")?;
    expect(
        &format!("cp key .ssh/id_ed25519 && {rotate} && rm .ssh/id_ed25519"),
        &format!("admin on {peer}"),
    )?;
    configure_sshd("AllowUsers admin")?;
    expect("! sudo two-node-ha peer check", "AllowUsers")?;
    configure_sshd("").map(drop)
}

/// The kernel's I2C stub stands in for the chip of a real driver. It would reset nothing, so sbd keeps softdog.
fn add_watchdog(stage: &mut Stage) -> Result<()> {
    let script = r#"link=/run/two-node-ha-watchdog; before=$(readlink $link)
        modprobe i2c-stub chip_addr=0x38 functionality=0xffffffff
        echo rave-wdt 0x38 >/sys/bus/i2c/devices/i2c-0/new_device; udevadm settle
        test ! -e /sys/module/ziirave_wdt
        two-node-ha doctor --json | grep -o 'softdog.*ziirave_wdt'
        # The command refuses in any unit but sbd's, and the root of the control groups is no unit.
        sh -c 'echo $$ >/sys/fs/cgroup/cgroup.procs && exec two-node-ha witness watchdog'
        readlink /sys/class/watchdog/$(basename $(readlink $link))/device/driver | grep ziirave
        ln -sf $before $link; rmmod i2c-stub ziirave_wdt"#;
    let spare = super::copies_are_trusted(&stage.lab)?.peer();
    eprint!("{}", stage.lab.sh(spare, script, SETTLE)?);
    Ok(())
}
