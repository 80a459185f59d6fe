//! Checks of a node that has a witness, or is to get one.

use std::fs;
use std::path::Path;
use std::time::Duration;

use two_node_ha_command::Call;
use two_node_ha_render::witness::{PATHS, WATCHDOG_LINK};
use two_node_ha_site::setup::watchdog;
use two_node_ha_site::setup::watchdog::Flaw;
use two_node_ha_site::witness::{Certificate, SBD};

use crate::doctor::setup::sbd_disk;
use crate::doctor::{Finding, Node, WITNESS, fail_fast};

const WATCHDOG: &str = "watchdog";

pub fn examine(node: &Node<'_>) -> Vec<Finding> {
    let mut all: Vec<_> = check_machine(node).into_iter().collect();
    if !all.is_empty() {
        all.extend(check_certificate(node));
        all.push(check_watchdog(node));
        all.extend(fail_fast::check(node.paths));
    }
    all
}

/// What has to be there before the set-up.
pub fn check_machine(node: &Node<'_>) -> Option<Finding> {
    let witness = node.config.witness.as_ref()?;
    let exists = |path: &Path| node.paths.at(path).exists();
    let programs = ["/usr/sbin/corosync-qdevice", SBD];
    if !programs.iter().all(|program| exists(Path::new(program))) {
        return Some(Finding::bad(
            WITNESS,
            "needs corosync-qdevice and sbd",
            "apt-get install corosync-qdevice sbd; that enables sbd, so go on before the next reboot",
        ));
    }
    let settings = fs::read_to_string(node.paths.at(Path::new(PATHS[0])));
    if let Some(disk) = settings.ok().as_deref().and_then(sbd_disk) {
        return Some(Finding::bad(
            WITNESS,
            format!("needs sbd without a disk, and it has {disk}"),
            format!(
                "remove SBD_DEVICE from {}, or do without [witness]",
                PATHS[0]
            ),
        ));
    }
    let softdog = Call::new("modprobe", Duration::from_secs(10)).args(["--dry-run", "softdog"]);
    let timeout = Some(witness.timeout);
    if let Some((device, flaw)) = witness
        .watchdog
        .as_ref()
        .and_then(|device| Some((device, watchdog::find_flaw(node.paths, device, timeout)?)))
    {
        let load = watchdog::drivers::list_unloaded(node.paths, node.runner).pop();
        let load = load
            .map(|name| format!("`modprobe {name}` loads a driver; or "))
            .unwrap_or_default();
        return Some(Finding::bad(
            WITNESS,
            format!("needs a watchdog, and {} {flaw}", device.display()),
            format!(
                "{load}remove witness.watchdog, so that one is chosen; `sbd query-watchdog` lists them"
            ),
        ));
    }
    let has_watchdog = witness.watchdog.is_some()
        || watchdog::find_best(node.paths, timeout).is_some()
        || node.output(&softdog).is_some();
    Some(match has_watchdog {
        true => Finding::good(WITNESS, "its programs are installed"),
        false => Finding::bad(
            WITNESS,
            "needs a watchdog, and there is none",
            "load its driver; `sbd query-watchdog` lists the devices for witness.watchdog",
        ),
    })
}

fn check_certificate(node: &Node<'_>) -> Option<Finding> {
    (!Certificate::exists(node.paths)).then(|| {
        Finding::bad(
            "witness tls",
            "this node has no certificate for the witness",
            "two-node-ha apply --renew-witness",
        )
    })
}

fn check_watchdog(node: &Node<'_>) -> Finding {
    let runs = match node.ask_systemd("is-active", "sbd.service") {
        Ok(answer) => answer.is_some(),
        Err(why) => return Finding::unanswered(WATCHDOG, &why),
    };
    let device = fs::read_link(node.paths.at(Path::new(WATCHDOG_LINK))).ok();
    let Some(device) = device.filter(|_| runs) else {
        return Finding::bad(
            WATCHDOG,
            "sbd does not run",
            "`journalctl -u sbd` says why; it starts with Corosync",
        );
    };
    let all = watchdog::list(
        node.paths,
        node.config.witness.as_ref().map(|one| one.timeout),
    );
    let has = format!("sbd has {}", device.display());
    match all.iter().find(|one| one.is_linked) {
        None => Finding::good(WATCHDOG, has),
        Some(used) if !used.is_hardware => check_softdog(node, &has, &all),
        Some(used) => Finding::good(WATCHDOG, format!("{has} ({})", used.identity)),
    }
}

fn check_softdog(node: &Node<'_>, has: &str, all: &[watchdog::Watchdog]) -> Finding {
    const RESTART: &str = "reboot this node: sbd gets the best one at its start, unless witness.watchdog names another";
    let has = format!("{has}, which is softdog: it does not reset a kernel that hangs");
    let hardware = all
        .iter()
        .filter(|one| one.is_hardware && one.flaw != Some(Flaw::ResetsNothing));
    let (other, remedy) = match hardware
        .min_by_key(|one| one.flaw.is_some())
        .map(|one| (one.device.display(), &one.flaw))
    {
        Some((device, None)) => (format!("{device} is unused"), RESTART),
        Some((device, Some(flaw))) => (
            format!("{device} {flaw}"),
            "see two-node-ha-witness(7), THE WATCHDOG",
        ),
        None => match watchdog::drivers::list_unloaded(node.paths, node.runner).pop() {
            Some(name) => (format!("the driver {name} is not loaded"), RESTART),
            None => return Finding::good(WATCHDOG, has),
        },
    };
    Finding::warning(WATCHDOG, format!("{has}; {other}"), remedy)
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_node::Paths;
    use two_node_ha_site::testing::witness::{certificate, config};

    use two_node_ha_site::testing;

    use super::*;
    use crate::doctor::Grade;

    #[test]
    fn each_thing_that_a_node_lacks_for_its_witness_is_named_in_turn() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        let runner =
            Scripted::new()
                .answer("modprobe", 1, "")
                .answer("systemctl is-active", 0, "active\n");
        let all = || {
            examine(&Node {
                config: &config(""),
                paths: &paths,
                runner: &runner,
                unsafe_choices: &[],
                agent: &Err(String::new()),
                peer: &Err(String::new()),
            })
        };
        let expect = |words: &str| {
            let first = all()
                .into_iter()
                .find(|one| one.grade == Grade::Bad)
                .unwrap();
            assert!(first.found.contains(words), "{words}: {}", first.found);
        };
        let write = |path: &str, text: &str| {
            let path = paths.at(Path::new(path));
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        expect("needs corosync-qdevice and sbd");
        write("/usr/sbin/sbd", "");
        write("/usr/sbin/corosync-qdevice", "");
        write("/etc/default/sbd", "SBD_DEVICE=/dev/sdx");
        expect("it has /dev/sdx");
        write("/etc/default/sbd", "");
        expect("needs a watchdog");
        testing::watchdog::add(root.path(), 0, "Software Watchdog", "inactive");
        expect("no certificate");
        certificate().write(&paths).unwrap();
        expect("sbd does not run");
        write("/run/other", "");
        std::os::unix::fs::symlink("/dev/watchdog0", paths.at(Path::new(WATCHDOG_LINK))).unwrap();
        assert!(all().iter().all(|one| one.grade != Grade::Bad));
        assert!(all()[1].found.contains("is softdog"));
        testing::watchdog::add(root.path(), 1, "iamt_wdt", "inactive");
        assert_eq!(all()[1].grade, Grade::Good);
        testing::watchdog::add(root.path(), 2, "iTCO_wdt", "inactive");
        assert_eq!(all()[1].grade, Grade::Warning);
        write("/proc/7/comm", "pacemakerd\n");
        for (environment, warns) in [
            ("LANG=C\0", true),
            ("LANG=C\0PCMK_fail_fast=no\0", true),
            ("LANG=C\0PCMK_fail_fast=yes\0", false),
            ("", false),
        ] {
            write("/proc/7/environ", environment);
            let is_named = all().iter().any(|one| one.found.contains("PCMK_fail_fast"));
            assert_eq!(is_named, warns, "{environment:?}");
        }
    }

    #[test]
    fn a_named_watchdog_that_another_program_holds_stops_the_set_up() {
        crate::doctor::tests::with_node(&Scripted::new(), |root, node| {
            let mut config = config("");
            config.witness.as_mut().unwrap().watchdog = Some("/dev/watchdog0".into());
            let check = || {
                check_machine(&Node {
                    config: &config,
                    ..*node
                })
                .unwrap()
            };
            for file in ["usr/sbin/sbd", "usr/sbin/corosync-qdevice", "run/sbd.pid"] {
                testing::watchdog::write(root, file, "");
            }
            testing::watchdog::add(root, 0, "iTCO_wdt", "active");
            assert!(check().grade == Grade::Bad && check().found.contains("is held"));
            std::os::unix::fs::symlink("/dev/watchdog0", node.paths.at(Path::new(WATCHDOG_LINK)))
                .unwrap();
            assert_eq!(check().grade, Grade::Good);
        });
    }
}
