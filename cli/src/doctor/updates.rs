//! What the next update of the system, and the next boot, would do to the pair.

use std::fs;
use std::path::Path;
use std::time::Duration;

use two_node_ha_command::Call;

use super::machine::{MODULES, release};
use super::{Finding, Node};
use crate::setup::watchdog;

const QUICK: Duration = Duration::from_secs(30);
const POLICY: &str = "/usr/share/two-node-ha/policy-rc.d";

pub(super) fn examine(node: &Node<'_>) -> Vec<Finding> {
    [
        check_policy(node),
        check_unattended(node),
        check_next_kernel(node),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn check_policy(node: &Node<'_>) -> Option<Finding> {
    const CHECK: &str = "policy-rc.d";
    let read = |path| fs::read(node.paths.at(Path::new(path))).ok();
    let ours = read(POLICY).filter(|_| node.paths.at(Path::new("/usr/bin/dpkg")).exists())?;
    let remedy = match read("/usr/sbin/policy-rc.d") {
        Some(text) if text == ours || String::from_utf8_lossy(&text).contains(POLICY) => {
            return Some(Finding::good(
                CHECK,
                "keeps updates from restarting Corosync and Pacemaker",
            ));
        }
        Some(_) => format!(
            "have /usr/sbin/policy-rc.d begin with: [ ! -x {POLICY} ] || {POLICY} \"$@\" || exit"
        ),
        None => {
            format!("update-alternatives --install /usr/sbin/policy-rc.d policy-rc.d {POLICY} 0")
        }
    };
    Some(Finding::warning(
        CHECK,
        "is not that of two-node-ha: an update of Corosync or Pacemaker may stop the voter",
        remedy,
    ))
}

fn check_unattended(node: &Node<'_>) -> Option<Finding> {
    const CHECK: &str = "updates";
    node.paths
        .at(Path::new("/usr/bin/unattended-upgrade"))
        .exists()
        .then_some(())?;
    let settings = match node.ask(
        &Call::new("apt-config", QUICK).args(["dump", "Unattended-Upgrade"]),
        |_| false,
    ) {
        Ok(settings) => settings?.to_lowercase(),
        Err(why) => return Some(Finding::unanswered(CHECK, &why)),
    };
    let reboots = ["true", "yes", "on", "1"]
        .iter()
        .any(|yes| settings.contains(&format!("automatic-reboot \"{yes}\"")));
    Some(if !settings.contains("package-blacklist:: \"pacemaker\"") {
        Finding::warning(
            CHECK,
            "of Corosync and Pacemaker are installed unattended",
            "ln -sf /usr/share/two-node-ha/apt.conf /etc/apt/apt.conf.d/52two-node-ha, and have no later file there clear its list",
        )
    } else if reboots {
        Finding::warning(
            CHECK,
            "reboot this node unattended, also while the other one cannot take over",
            "set Unattended-Upgrade::Automatic-Reboot to \"false\" in /etc/apt/apt.conf.d",
        )
    } else {
        Finding::good(CHECK, "of Corosync and Pacemaker wait for a person")
    })
}

/// The boot loader takes the newest one.
fn check_next_kernel(node: &Node<'_>) -> Option<Finding> {
    const CHECK: &str = "next kernel";
    let files = fs::read_dir(node.paths.at(Path::new("/boot")))
        .ok()?
        .flatten();
    let kernels = files.filter_map(|file| {
        Some(
            file.file_name()
                .to_str()?
                .strip_prefix("vmlinuz-")?
                .to_owned(),
        )
    });
    let numbers = |name: &String| {
        name.split(|c: char| !c.is_ascii_digit())
            .filter_map(|one| one.parse().ok())
            .collect::<Vec<u64>>()
    };
    let next = kernels
        .max_by_key(numbers)
        .filter(|next| *next != release(node))?;
    let of_sbd = watchdog::list(node.paths, None)
        .into_iter()
        .find(|one| one.is_linked)
        .and_then(|one| one.module);
    let needed: Vec<_> = ["drbd".to_owned()].into_iter().chain(of_sbd).collect();
    for module in &needed {
        match node.ask(
            &Call::new("modinfo", QUICK).args(["-k", &next, module]),
            |_| true,
        ) {
            Ok(Some(_)) => {}
            Ok(None) => {
                return Some(Finding::bad(
                    CHECK,
                    format!(
                        "{next} has no module {module}, which this node needs after its next boot"
                    ),
                    MODULES,
                ));
            }
            Err(why) => return Some(Finding::unanswered(CHECK, &why)),
        }
    }
    Some(Finding::good(
        CHECK,
        format!("{next} has {}", needed.join(" and ")),
    ))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use two_node_ha_command::scripted::Scripted;

    use super::super::tests::with_node;
    use super::*;
    use crate::setup::watchdog::tests::{add, write};

    #[test]
    fn a_next_kernel_without_drbd_or_the_watchdogs_driver_is_found() {
        for (missing, words) in [
            ("drbd", "no module drbd"),
            ("softdog", "no module softdog"),
            ("xfs", "has drbd and softdog"),
        ] {
            let runner = Scripted::new()
                .answer(&format!("modinfo -k 6.8.0-100-generic {missing}"), 1, "")
                .answer("modinfo", 0, "");
            with_node(&runner, |root, node| {
                write(root, "proc/sys/kernel/osrelease", "6.8.0-99-generic\n");
                write(root, "boot/vmlinuz-6.8.0-99-generic", "");
                assert_eq!(examine(node), []);
                write(root, "boot/vmlinuz-6.8.0-100-generic", "");
                write(root, "run/sbd.pid", "");
                add(root, 0, "Software Watchdog", "active");
                std::os::unix::fs::symlink("/dev/watchdog0", root.join("run/two-node-ha-watchdog"))
                    .unwrap();
                assert!(
                    examine(node)[0].found.contains(words),
                    "{:?}",
                    examine(node)
                );
            });
        }
    }

    #[test]
    fn a_foreign_policy_a_cleared_list_and_an_unattended_reboot_are_warnings() {
        let held = "Unattended-Upgrade::Package-Blacklist:: \"pacemaker\";\n";
        let reboots = format!("{held}Unattended-Upgrade::Automatic-Reboot \"True\";\n");
        for (policy, settings, warns) in [
            ("ours", held, [false, false]),
            ("exit 0", "", [true, true]),
            (POLICY, &reboots, [false, true]),
        ] {
            with_node(
                &Scripted::new().answer("apt-config", 0, settings),
                |root, node| {
                    for file in [&POLICY[1..], "usr/bin/dpkg", "usr/bin/unattended-upgrade"] {
                        write(root, file, "ours");
                    }
                    write(root, "usr/sbin/policy-rc.d", policy);
                    assert_eq!(
                        Vec::from_iter(examine(node).iter().map(|one| one.remedy.is_some())),
                        warns
                    );
                },
            );
        }
    }

    #[test]
    fn the_policy_forbids_only_to_stop_what_runs_for_a_pair() {
        let root = tempfile::tempdir().unwrap();
        let ask = |words: &str, state| {
            let script = format!(
                "systemctl() {{ echo {state}; }}\n{}",
                include_str!("../../../packaging/apt/policy-rc.d")
            );
            let mut sh = Command::new("sh");
            sh.args(["-c", &script, "sh"])
                .args(words.split(' '))
                .env("DPKG_ROOT", root.path());
            sh.output().unwrap().status.code().unwrap()
        };
        assert_eq!(ask("corosync.service restart", "active"), 0);
        write(root.path(), "var/lib/two-node-ha/accepted.toml", "");
        for words in [
            "corosync.service restart",
            "--quiet pacemaker stop 5",
            "corosync-qdevice.service stop",
            "ssh (start) 5",
        ] {
            assert_eq!(ask(words, "active"), 101, "{words}");
        }
        for words in [
            "pacemaker.service start",
            "ssh.service restart",
            "corosync-qnetd.service restart",
            "--list",
        ] {
            assert_eq!(ask(words, "active"), 0, "{words}");
        }
        assert_eq!(ask("corosync.service restart", "failed"), 0);
    }
}
