//! Which watchdog a node has for sbd.

pub mod drivers;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_node::Paths;
use two_node_ha_render::witness::WATCHDOG_LINK;

/// The device from before the kernel's class `watchdog`.
const LEGACY: &str = "/dev/watchdog";
/// The driver of a management controller's watchdog, which is outside that class.
const IPMI: &str = "ipmi_watchdog";

/// Why sbd is not to have a device.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Flaw {
    #[error("is none of this machine's watchdogs")]
    Missing,
    #[error("is held by another program, such as systemd with RuntimeWatchdogSec=")]
    Busy,
    #[error("only reports that it has expired, and resets nothing")]
    ResetsNothing,
    #[error("is a virtual machine's iTCO, which resets late or never")]
    Emulated,
    /// sbd would close it armed, after every boot.
    #[error("has a {0} of {1} s, which witness.timeout does not fit")]
    Limit(&'static str, u64),
    #[error("cannot be stopped (nowayout), so each stop of Corosync resets the node")]
    Unstoppable,
}

/// A device of the kernel's class `watchdog`, or that of IPMI.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Watchdog {
    pub device: PathBuf,
    pub identity: String,
    /// softdog is a timer of the kernel, and has no device behind it.
    pub is_hardware: bool,
    /// The kernel module of its driver.
    pub module: Option<String>,
    /// Whether sbd was given it at its last start.
    pub is_linked: bool,
    pub flaw: Option<Flaw>,
}

/// /dev/watchdog is the class's number 0, unless a driver outside the class has it. The class then begins with 1.
fn has_driver_outside_class(paths: &Paths) -> bool {
    let exists = |path| paths.at(Path::new(path)).exists();
    exists(LEGACY) && !exists("/sys/class/watchdog/watchdog0")
}

/// The name that [`list`] has for a device.
fn resolve(paths: &Paths, device: &Path) -> PathBuf {
    let real = fs::canonicalize(paths.at(device)).unwrap_or_else(|_| device.into());
    match real.file_name().unwrap_or_default() {
        name if name != "watchdog" => Path::new("/dev").join(name),
        _ if has_driver_outside_class(paths) => LEGACY.into(),
        _ => "/dev/watchdog0".into(),
    }
}

/// IPMI's watchdog, judged by its module: to open the device would arm it.
fn find_ipmi(paths: &Paths, timeout: Option<Duration>, is_linked: bool) -> Option<Watchdog> {
    let module = paths.at(&Path::new("/sys/module").join(IPMI));
    let value = |name| {
        Some(
            fs::read_to_string(module.join(name))
                .ok()?
                .trim()
                .to_owned(),
        )
    };
    let is = |name, text| value(name).is_some_and(|value| value == text);
    // Whoever has the device open holds the module. A driver that is built into the kernel does not tell.
    let users = value("refcnt").filter(|_| has_driver_outside_class(paths))?;
    let early = value("parameters/pretimeout").and_then(|seconds| seconds.parse().ok());
    // Without an action a pretimeout does nothing, but it still has to be shorter than the time-out.
    let is_in_the_way = |early: &u64| {
        timeout.is_some_and(|timeout| {
            *early >= timeout.as_secs() || *early > 0 && !is("parameters/preaction", "pre_none")
        })
    };
    let flaws = [
        (users != "0" && !is_held_by_sbd(paths, is_linked)).then_some(Flaw::Busy),
        is("parameters/action", "none").then_some(Flaw::ResetsNothing),
        early
            .filter(is_in_the_way)
            .map(|early| Flaw::Limit("pretimeout", early)),
        is("parameters/nowayout", "Y").then_some(Flaw::Unstoppable),
    ];
    Some(Watchdog {
        device: LEGACY.into(),
        identity: "IPMI".into(),
        is_hardware: true,
        module: Some(IPMI.into()),
        is_linked,
        flaw: flaws.into_iter().flatten().next(),
    })
}

fn is_held_by_sbd(paths: &Paths, is_linked: bool) -> bool {
    is_linked && paths.at(Path::new("/run/sbd.pid")).exists()
}

/// All of them, those of hardware first. Their limits are held against the time-out, if that is known.
pub fn list(paths: &Paths, timeout: Option<Duration>) -> Vec<Watchdog> {
    let at = |path| paths.at(Path::new(path));
    let linked = fs::read_link(at(WATCHDOG_LINK))
        .ok()
        .map(|device| resolve(paths, &device));
    let is_virtual =
        fs::read_to_string(at("/proc/cpuinfo")).is_ok_and(|text| text.contains(" hypervisor"));
    let read = |entry: fs::DirEntry| {
        let value = |name| {
            fs::read_to_string(entry.path().join(name))
                .unwrap_or_default()
                .trim()
                .to_owned()
        };
        let limit = |name, is_broken: fn(&u64, &u64) -> bool| {
            let limit = value(name).parse().ok().filter(|limit| *limit > 0)?;
            is_broken(&timeout?.as_secs(), &limit).then_some(Flaw::Limit(name, limit))
        };
        let (device, identity) = (Path::new("/dev").join(entry.file_name()), value("identity"));
        let (is_linked, is_hardware) = (
            linked.as_ref() == Some(&device),
            entry.path().join("device").exists(),
        );
        let flaws = [
            (value("state") == "active" && !is_held_by_sbd(paths, is_linked)).then_some(Flaw::Busy),
            (identity == "iamt_wdt").then_some(Flaw::ResetsNothing),
            (identity == "iTCO_wdt" && is_virtual).then_some(Flaw::Emulated),
            limit("min_timeout", u64::lt),
            limit("max_timeout", u64::gt),
            // The kernel panics so much earlier, unless the time-out is no longer than that.
            limit("pretimeout", u64::gt),
            (value("nowayout") == "1").then_some(Flaw::Unstoppable),
        ];
        let module = fs::read_link(entry.path().join("device/driver/module")).ok();
        let module = module.and_then(|link| Some(link.file_name()?.to_str()?.to_owned()));
        Watchdog {
            module: module.or_else(|| (!is_hardware).then(|| "softdog".into())),
            flaw: flaws.into_iter().flatten().next(),
            device,
            identity,
            is_hardware,
            is_linked,
        }
    };
    let mut all: Vec<_> = fs::read_dir(at("/sys/class/watchdog"))
        .into_iter()
        .flatten()
        .flatten()
        .map(read)
        .chain(find_ipmi(paths, timeout, linked == Some(LEGACY.into())))
        .collect();
    // IPMI's comes last among the hardware: it depends on a controller that may restart or be slow.
    all.sort_by_key(|one| {
        (
            !one.is_hardware,
            one.device == Path::new(LEGACY),
            one.device.clone(),
        )
    });
    all
}

/// The best watchdog that has no flaw.
pub fn find_best(paths: &Paths, timeout: Option<Duration>) -> Option<Watchdog> {
    list(paths, timeout)
        .into_iter()
        .find(|one| one.flaw.is_none())
}

/// What is wrong with the device of `witness.watchdog`.
pub fn find_flaw(paths: &Paths, device: &Path, timeout: Option<Duration>) -> Option<Flaw> {
    let device = resolve(paths, device);
    // Of any other driver outside the class nothing is known.
    let unlisted = (device != Path::new(LEGACY)).then_some(Flaw::Missing);
    list(paths, timeout)
        .into_iter()
        .find(|one| one.device == device)
        .map_or(unlisted, |one| one.flaw)
}

/// Loads the machine's drivers, and returns the device for sbd: the named one, else the best one, else softdog. Without
/// any, Pacemaker would not start.
pub fn provide(
    paths: &Paths,
    runner: &dyn Runner,
    named: Option<&Path>,
    timeout: Option<Duration>,
) -> Result<PathBuf, String> {
    let load = |name: &str| {
        succeed(
            runner,
            &Call::new("modprobe", Duration::from_secs(20)).args([name, "nowayout=0"]),
        )
    };
    for name in drivers::list_unloaded(paths, runner) {
        if let Err(why) = load(&name) {
            errln!("warning: {why}");
        }
    }
    if let Some(device) = named {
        match find_flaw(paths, device, timeout) {
            // It does fence, and somebody has asked for it.
            None | Some(Flaw::Unstoppable) => return Ok(device.into()),
            Some(flaw) => errln!("warning: {} {flaw}; sbd gets another one", device.display()),
        }
    }
    if find_best(paths, timeout).is_none() {
        load("softdog")?;
    }
    let found = find_best(paths, timeout).map(|one| one.device);
    found.ok_or_else(|| "no watchdog is free: `sbd query-watchdog` shows who has each".into())
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;

    use super::*;
    use crate::testing::watchdog::{add, write};

    #[test]
    fn hardware_that_is_free_and_resets_comes_before_softdog() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        let runner = Scripted::new().answer("modprobe softdog", 0, "");
        let choose = || provide(&paths, &runner, None, None);
        add(root.path(), 0, "iamt_wdt", "inactive");
        add(root.path(), 1, "iTCO_wdt", "active");
        assert!(choose().is_err());
        add(root.path(), 2, "Software Watchdog", "inactive");
        assert_eq!(choose(), Ok("/dev/watchdog2".into()));
        add(root.path(), 3, "SP5100 TCO timer", "inactive");
        assert_eq!(choose(), Ok("/dev/watchdog3".into()));
        write(root.path(), "sys/class/watchdog/watchdog3/nowayout", "1\n");
        assert_eq!(choose(), Ok("/dev/watchdog2".into()));
        assert_eq!(runner.calls(), ["modprobe softdog nowayout=0"]);
    }

    /// What a loaded `ipmi_watchdog` shows with its defaults, and softdog after it.
    fn add_ipmi(root: &Path) {
        write(root, "dev/watchdog", "");
        for (file, text) in [
            ("refcnt", "0\n"),
            ("parameters/action", "reset\n"),
            ("parameters/nowayout", "N\n"),
            ("parameters/preaction", "pre_none\n"),
            ("parameters/pretimeout", "0\n"),
        ] {
            write(&root.join("sys/module").join(IPMI), file, text);
        }
        add(root, 1, "Software Watchdog", "inactive");
    }

    #[test]
    fn the_watchdog_of_ipmi_comes_before_softdog_if_it_fits() {
        let cases: [(&[(&str, &str)], bool); 8] = [
            (&[], true),
            (&[("refcnt", "1")], false),
            (&[("parameters/action", "none")], false),
            (&[("parameters/action", "power_cycle")], true),
            (&[("parameters/nowayout", "Y")], false),
            (&[("parameters/pretimeout", "9")], true),
            (&[("parameters/pretimeout", "10")], false),
            (
                &[
                    ("parameters/pretimeout", "1"),
                    ("parameters/preaction", "pre_nmi"),
                ],
                false,
            ),
        ];
        for (changes, is_fit) in cases {
            let root = tempfile::tempdir().unwrap();
            let (paths, timeout) = (
                Paths::rooted(root.path().into()),
                Some(Duration::from_secs(10)),
            );
            add_ipmi(root.path());
            for (file, text) in changes {
                write(&root.path().join("sys/module").join(IPMI), file, text);
            }
            let chosen = provide(&paths, &Scripted::new(), None, timeout).unwrap();
            assert_eq!(chosen == Path::new(LEGACY), is_fit, "{changes:?}");
            let flaw = find_flaw(&paths, Path::new(LEGACY), timeout);
            assert_eq!(flaw.is_none(), is_fit, "{changes:?}");
        }
    }

    #[test]
    fn the_legacy_device_is_that_of_ipmi_only_while_the_class_does_not_have_it() {
        let root = tempfile::tempdir().unwrap();
        let (root, paths) = (root.path(), Paths::rooted(root.path().into()));
        let best = || find_best(&paths, None).unwrap().device;
        write(root, "dev/watchdog", "");
        assert_eq!(find_flaw(&paths, Path::new(LEGACY), None), None);
        add_ipmi(root);
        write(root, "sys/module/ipmi_watchdog/refcnt", "1\n");
        write(root, "run/sbd.pid", "");
        std::os::unix::fs::symlink(
            root.join("dev/watchdog"),
            paths.at(Path::new(WATCHDOG_LINK)),
        )
        .unwrap();
        assert_eq!(best(), Path::new(LEGACY));
        add(root, 2, "iTCO_wdt", "inactive");
        assert_eq!(best(), Path::new("/dev/watchdog2"));
        add(root, 0, "iamt_wdt", "inactive");
        assert!(list(&paths, None).iter().all(|one| one.identity != "IPMI"));
    }

    #[test]
    fn a_named_watchdog_gets_the_checks_of_a_chosen_one() {
        for (file, text, is_fit) in [
            ("state", "active", false),
            ("min_timeout", "11", false),
            ("min_timeout", "10", true),
            ("max_timeout", "9", false),
            ("max_timeout", "0", true),
            ("pretimeout", "9", false),
            ("pretimeout", "10", true),
            ("../../../../proc/cpuinfo", "flags: fpu hypervisor", false),
        ] {
            let root = tempfile::tempdir().unwrap();
            add(root.path(), 0, "iTCO_wdt", "inactive");
            add(root.path(), 1, "i6300ESB timer", "inactive");
            write(
                &root.path().join("sys/class/watchdog/watchdog0"),
                file,
                text,
            );
            let (paths, timeout) = (
                Paths::rooted(root.path().into()),
                Some(Duration::from_secs(10)),
            );
            for named in [
                None,
                Some("/dev/watchdog0"),
                Some("/dev/watchdog"),
                Some("/dev/sdb"),
            ] {
                let chosen =
                    provide(&paths, &Scripted::new(), named.map(Path::new), timeout).unwrap();
                assert_eq!(
                    chosen.ends_with("watchdog1"),
                    !is_fit,
                    "{file} {text} {named:?}"
                );
                assert!(!chosen.ends_with("sdb"));
            }
        }
    }
}
