//! What the next update of the system, and the next boot, would do to the pair.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use two_node_ha_command::Call;
use two_node_ha_site::setup::watchdog;

use super::machine::{MODULES, release};
use super::{Finding, Node};

const QUICK: Duration = Duration::from_secs(30);
const POLICY: &str = "/usr/share/two-node-ha/policy-rc.d";
const POLICY_IN_FORCE: &str = "/usr/sbin/policy-rc.d";
const APT_CONF: &str = "/usr/share/two-node-ha/apt.conf";
// The system reaches both files by links, and whoever writes to a link overwrites the package's file. So what lies on the
// disk is no measure of what they have to say.
const POLICY_TEXT: &str = include_str!("../../../../packaging/apt/policy-rc.d");
const APT_CONF_TEXT: &str = include_str!("../../../../packaging/apt/apt.conf");
const REINSTALL: &str = "apt-get install --reinstall ./two-node-ha_*.deb, or with the name two-node-ha if apt has a source for it";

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

fn read(node: &Node<'_>, path: &str) -> Option<String> {
    let bytes = fs::read(node.paths.at(Path::new(path))).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

fn check_policy(node: &Node<'_>) -> Option<Finding> {
    const CHECK: &str = "policy-rc.d";
    const RISK: &str = "an update of Corosync or Pacemaker may stop the voter";
    let at = |path| node.paths.at(Path::new(path));
    if !at("/usr/bin/dpkg").exists() || !at(POLICY).parent()?.exists() {
        return None;
    }
    // The packages' scripts pass over a policy that is not executable.
    let is_executable =
        |path| fs::metadata(at(path)).is_ok_and(|file| file.permissions().mode() & 0o111 != 0);
    if read(node, POLICY).as_deref() != Some(POLICY_TEXT) || !is_executable(POLICY) {
        return Some(Finding::warning(
            CHECK,
            format!(
                "{POLICY} is not as the package has brought it, as after a write to the link {POLICY_IN_FORCE}: \
                 {RISK}, or updates may restart no service at all"
            ),
            REINSTALL,
        ));
    }
    let calls_ours = |line: &str| {
        line.split('#')
            .next()
            .is_some_and(|code| code.contains(POLICY))
    };
    let (fault, remedy) = match read(node, POLICY_IN_FORCE) {
        None => (
            "is missing",
            format!("update-alternatives --install {POLICY_IN_FORCE} policy-rc.d {POLICY} 0"),
        ),
        Some(text) if text != POLICY_TEXT && !text.lines().any(calls_ours) => (
            "is not that of two-node-ha",
            format!(
                "have {POLICY_IN_FORCE} begin with: [ ! -x {POLICY} ] || {POLICY} \"$@\" || exit"
            ),
        ),
        Some(_) if !is_executable(POLICY_IN_FORCE) => {
            ("is not executable", format!("chmod +x {POLICY_IN_FORCE}"))
        }
        Some(_) => {
            return Some(Finding::good(
                CHECK,
                "keeps updates from restarting Corosync and Pacemaker",
            ));
        }
    };
    Some(Finding::warning(CHECK, format!("{fault}: {RISK}"), remedy))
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
            match read(node, APT_CONF).as_deref() {
                Some(APT_CONF_TEXT) => format!(
                    "ln -sf {APT_CONF} /etc/apt/apt.conf.d/52two-node-ha, and have no later file there clear its list"
                ),
                _ => format!("{APT_CONF} is not as the package has brought it: {REINSTALL}"),
            },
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
    use two_node_ha_site::testing::watchdog::{add, write};

    use super::super::tests::with_node;
    use super::*;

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

    fn set_mode(file: &Path, mode: u32) {
        fs::set_permissions(file, fs::Permissions::from_mode(mode)).unwrap();
    }

    /// The files and the link that the package leaves.
    fn install(root: &Path) {
        write(root, "usr/bin/dpkg", "");
        write(root, &APT_CONF[1..], APT_CONF_TEXT);
        write(root, &POLICY[1..], POLICY_TEXT);
        set_mode(&root.join(&POLICY[1..]), 0o755);
        fs::create_dir_all(root.join("usr/sbin")).unwrap();
        std::os::unix::fs::symlink(root.join(&POLICY[1..]), root.join(&POLICY_IN_FORCE[1..]))
            .unwrap();
    }

    #[test]
    fn a_policy_that_was_overwritten_through_its_link_is_brought_back_by_the_package() {
        for text in ["#!/bin/sh\nexit 0\n", "#!/bin/sh\nexit 101\n"] {
            with_node(&Scripted::new(), |root, node| {
                let remedy = || check_policy(node).unwrap().remedy;
                let link = root.join(&POLICY_IN_FORCE[1..]);
                install(root);
                assert_eq!(remedy(), None);
                fs::write(&link, text).unwrap();
                assert_eq!(remedy().as_deref(), Some(REINSTALL));
                fs::remove_file(&link).unwrap();
                assert_eq!(remedy().as_deref(), Some(REINSTALL));
                write(root, &POLICY[1..], POLICY_TEXT);
                assert!(remedy().unwrap().starts_with("update-alternatives"));
                set_mode(&root.join(&POLICY[1..]), 0o644);
                assert_eq!(remedy().as_deref(), Some(REINSTALL));
            });
        }
    }

    #[test]
    fn an_administrators_policy_counts_if_it_runs_that_of_the_package() {
        for (text, mode, advice) in [
            (format!("{POLICY} \"$@\" || exit"), 0o755, None),
            (format!("{POLICY} \"$@\" || exit"), 0o644, Some("chmod")),
            (format!("# {POLICY} \"$@\" || exit"), 0o755, Some("have")),
            ("exit 0".into(), 0o755, Some("have")),
        ] {
            with_node(&Scripted::new(), |root, node| {
                install(root);
                let own = root.join(&POLICY_IN_FORCE[1..]);
                fs::remove_file(&own).unwrap();
                fs::write(&own, &text).unwrap();
                set_mode(&own, mode);
                let remedy = check_policy(node).unwrap().remedy;
                let first_word = remedy.as_deref().and_then(|it| it.split(' ').next());
                assert_eq!(first_word, advice, "{text}");
            });
        }
    }

    #[test]
    fn a_cleared_or_overwritten_list_and_an_unattended_reboot_are_warnings() {
        let held = "Unattended-Upgrade::Package-Blacklist:: \"pacemaker\";\n";
        let reboots = format!("{held}Unattended-Upgrade::Automatic-Reboot \"True\";\n");
        for (file, settings, advice) in [
            (APT_CONF_TEXT, held, None),
            (APT_CONF_TEXT, "", Some("ln -sf")),
            ("", "", Some(REINSTALL)),
            (APT_CONF_TEXT, &reboots, Some("Automatic-Reboot")),
        ] {
            with_node(
                &Scripted::new().answer("apt-config", 0, settings),
                |root, node| {
                    write(root, "usr/bin/unattended-upgrade", "");
                    write(root, &APT_CONF[1..], file);
                    match (check_unattended(node).unwrap().remedy, advice) {
                        (Some(remedy), Some(advice)) => {
                            assert!(remedy.contains(advice), "{remedy}")
                        }
                        (remedy, advice) => assert_eq!(remedy.as_deref(), advice),
                    }
                },
            );
        }
    }

    #[test]
    fn the_policy_forbids_only_to_stop_what_runs_for_a_pair() {
        let root = tempfile::tempdir().unwrap();
        let ask = |words: &str, state| {
            let script = format!("systemctl() {{ echo {state}; }}\n{POLICY_TEXT}");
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
