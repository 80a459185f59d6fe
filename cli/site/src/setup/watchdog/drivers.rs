//! The drivers of a machine's watchdogs. Ubuntu's kernels have them all on a deny list, which udev and modules-load.d obey,
//! and `modprobe NAME` does not.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use two_node_ha_command::{Call, Runner};
use two_node_ha_node::Paths;

const BUSES: [&str; 5] = ["acpi", "amba", "i2c", "pci", "platform"];

/// Those that are not loaded, and fit a device or are in modules-load.d. The administrator's own deny list holds.
pub fn list_unloaded(paths: &Paths, runner: &dyn Runner) -> Vec<String> {
    let at = |path: &str| paths.at(Path::new(path));
    let list = |path: &str| {
        fs::read_dir(at(path))
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path())
    };
    let read = |file: PathBuf| {
        String::from_utf8_lossy(&fs::read(file).unwrap_or_default())
            .trim()
            .to_owned()
    };
    let read_all = |path| {
        let files = list(path).filter(|file| file.extension().is_some_and(|end| end == "conf"));
        files
            .map(|file| read(file).replace('-', "_") + "\n")
            .collect::<String>()
    };
    let devices = BUSES
        .iter()
        .flat_map(|bus| list(&format!("/sys/bus/{bus}/devices")));
    let aliases: BTreeSet<_> = devices
        .map(|device| read(device.join("modalias")))
        .filter(|alias| !alias.is_empty())
        .collect();
    let mut wanted = read_all("/etc/modules-load.d");
    if !aliases.is_empty() {
        // It fails if a device has no driver, and prints the others all the same.
        let resolve = Call::new("modprobe", Duration::from_secs(20))
            .args(["--quiet", "--all", "-R", "--"])
            .args(aliases);
        wanted += &String::from_utf8_lossy(
            &runner
                .run(&resolve)
                .map(|output| output.stdout)
                .unwrap_or_default(),
        );
    }
    let (denied, release) = (
        read_all("/etc/modprobe.d"),
        read(at("/proc/sys/kernel/osrelease")),
    );
    let is_wanted = |name: &String| {
        name != "softdog"
            && wanted.lines().any(|line| line.trim() == name)
            && !denied
                .lines()
                .any(|line| line.split_whitespace().take(2).eq(["blacklist", name]))
            && !at("/sys/module").join(name).exists()
    };
    let modules = read(at(&format!("/lib/modules/{release}/modules.dep")));
    let names = modules.lines().filter_map(|line| {
        let ipmi = line
            .strip_prefix("kernel/drivers/char/ipmi/")
            .filter(|file| file.starts_with(super::IPMI));
        line.strip_prefix("kernel/drivers/watchdog/")
            .or(ipmi)?
            .split('.')
            .next()
    });
    names
        .map(|name| name.replace('-', "_"))
        .filter(is_wanted)
        .collect()
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;

    use super::*;
    use crate::testing::watchdog::write;

    #[test]
    fn a_driver_is_wanted_for_its_device_or_by_name_unless_the_administrator_denies_it() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        let modules = ["iTCO_wdt", "hpwdt", "it87_wdt", "wdat_wdt", "sp5100_tco"]
            .map(|name| format!("kernel/drivers/watchdog/{name}.ko.zst:\n"));
        for (file, text) in [
            ("proc/sys/kernel/osrelease", "6.8\n"),
            (
                "lib/modules/6.8/modules.dep",
                &(modules.concat()
                    + "kernel/drivers/net/igb.ko:\nkernel/drivers/char/ipmi/ipmi_si.ko:\nkernel/drivers/char/ipmi/ipmi_watchdog.ko:\n"),
            ),
            ("lib/modprobe.d/blacklist_linux.conf", "blacklist iTCO_wdt"),
            (
                "etc/modprobe.d/own.conf",
                "blacklist\thpwdt # panics\n#blacklist iTCO_wdt",
            ),
            (
                "etc/modules-load.d/own.conf",
                "it87-wdt\r\nipmi_si\nipmi_watchdog\n",
            ),
            (
                "sys/bus/platform/devices/iTCO_wdt/modalias",
                "platform:iTCO_wdt\n",
            ),
            ("sys/module/wdat_wdt/refcnt", "0"),
        ] {
            write(root.path(), file, text);
        }
        let runner = Scripted::new().answer("modprobe", 1, "iTCO_wdt\nigb\nhpwdt\nwdat_wdt\n");
        assert_eq!(
            list_unloaded(&paths, &runner),
            ["iTCO_wdt", "it87_wdt", "ipmi_watchdog"]
        );
    }
}
