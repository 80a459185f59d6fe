//! Which watchdog a node has for sbd.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_node::Paths;

/// Intel's management engine only reports that its watchdog has expired.
const RESET_NOTHING: [&str; 1] = ["iamt_wdt"];

/// A device of the kernel's class `watchdog`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Watchdog {
    pub device: PathBuf,
    /// softdog is a timer of the kernel, and has no device behind it.
    pub is_hardware: bool,
    /// Whether a program has it open, such as systemd.
    is_busy: bool,
}

/// The watchdogs that sbd can use, those of hardware first.
pub fn list(paths: &Paths) -> Vec<Watchdog> {
    let entries = fs::read_dir(paths.at(Path::new("/sys/class/watchdog")));
    let read = |entry: fs::DirEntry| {
        let value = |name| fs::read_to_string(entry.path().join(name)).unwrap_or_default();
        // One that cannot be stopped would reset the node whenever Corosync is stopped.
        let is_fit =
            !RESET_NOTHING.contains(&value("identity").trim()) && value("nowayout").trim() != "1";
        is_fit.then(|| Watchdog {
            device: Path::new("/dev").join(entry.file_name()),
            is_hardware: entry.path().join("device").exists(),
            is_busy: value("state").trim() == "active",
        })
    };
    let mut all: Vec<_> = entries
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(read)
        .collect();
    all.sort_by_key(|one| (!one.is_hardware, one.device.clone()));
    all
}

/// The best watchdog that is free.
pub fn find_free(paths: &Paths) -> Option<Watchdog> {
    list(paths).into_iter().find(|one| !one.is_busy)
}

/// The same, with softdog loaded if there is none. modules-load.d would not do: Ubuntu has softdog on its deny list.
pub fn provide(paths: &Paths, runner: &dyn Runner) -> Result<PathBuf, String> {
    if find_free(paths).is_none() {
        succeed(
            runner,
            &Call::new("modprobe", Duration::from_secs(60)).args(["softdog", "nowayout=0"]),
        )?;
    }
    let found = find_free(paths).map(|one| one.device);
    found.ok_or_else(|| "no watchdog is free: `sbd query-watchdog` shows who has each".into())
}

#[cfg(test)]
pub mod tests {
    use two_node_ha_command::scripted::Scripted;

    use super::*;

    pub fn add(root: &Path, number: u32, identity: &str, state: &str) {
        let directory = root.join(format!("sys/class/watchdog/watchdog{number}"));
        fs::create_dir_all(&directory).unwrap();
        if identity != "Software Watchdog" {
            fs::create_dir(directory.join("device")).unwrap();
        }
        fs::write(directory.join("identity"), format!("{identity}\n")).unwrap();
        fs::write(directory.join("state"), format!("{state}\n")).unwrap();
    }

    #[test]
    fn hardware_that_is_free_and_resets_comes_before_softdog() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        let runner = Scripted::new().answer("modprobe softdog", 0, "");
        add(root.path(), 0, "iamt_wdt", "inactive");
        add(root.path(), 1, "iTCO_wdt", "active");
        assert!(provide(&paths, &runner).is_err());
        add(root.path(), 2, "Software Watchdog", "inactive");
        assert_eq!(provide(&paths, &runner), Ok("/dev/watchdog2".into()));
        add(root.path(), 3, "SP5100 TCO timer", "inactive");
        assert_eq!(provide(&paths, &runner), Ok("/dev/watchdog3".into()));
        fs::write(
            root.path().join("sys/class/watchdog/watchdog3/nowayout"),
            "1\n",
        )
        .unwrap();
        assert_eq!(provide(&paths, &runner), Ok("/dev/watchdog2".into()));
        assert_eq!(runner.calls(), ["modprobe softdog nowayout=0"]);
    }
}
