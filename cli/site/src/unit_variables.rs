//! Which variables a service gets from systemd. The files are read, so that the answer needs no running systemd, and no
//! `daemon-reload` after an edit.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use two_node_ha_node::Paths;

/// Those of systemd.exec(5) that a service of the type oneshot may get.
const OF_SYSTEMD: [&str; 15] = [
    "CACHE_DIRECTORY",
    "CONFIGURATION_DIRECTORY",
    "CREDENTIALS_DIRECTORY",
    "INVOCATION_ID",
    "JOURNAL_STREAM",
    "LANG",
    "LOGNAME",
    "LOGS_DIRECTORY",
    "RUNTIME_DIRECTORY",
    "SHELL",
    "STATE_DIRECTORY",
    "SYSTEMD_EXEC_PID",
    "TRIGGER_TIMER_MONOTONIC_USEC",
    "TRIGGER_TIMER_REALTIME_USEC",
    "TRIGGER_UNIT",
];

const PLACES: [&str; 4] = [
    "/etc/systemd",
    "/run/systemd",
    "/usr/local/lib/systemd",
    "/usr/lib/systemd",
];

/// Whether something sets the variable for the service of this name, which is without `.service`. In doubt it does.
pub fn is_set(paths: &Paths, service: &str, variable: &str) -> bool {
    let sets = |line: &str| match line
        .split_once('=')
        .map(|(key, value)| (key.trim(), value.trim()))
    {
        Some(("Environment" | "DefaultEnvironment", value)) => assigns(value, variable),
        Some(("PassEnvironment", value)) => value.split_whitespace().any(|name| name == variable),
        Some(("EnvironmentFile", file)) => {
            file_assigns(paths, file.trim_start_matches('-'), variable)
        }
        _ => false,
    };
    OF_SYSTEMD.contains(&variable)
        || list_files(paths, service)
            .into_iter()
            .filter_map(|file| fs::read_to_string(file).ok())
            .any(|text| text.replace("\\\n", " ").lines().any(sets))
}

/// The settings of systemd itself, the unit, and the drop-ins of both. Those of `a-.service` also hold for `a-b.service`.
fn list_files(paths: &Paths, service: &str) -> Vec<PathBuf> {
    let prefixes = service.match_indices('-').map(|(at, _)| &service[..=at]);
    let units = prefixes
        .chain([service])
        .map(|name| format!("system/{name}.service"));
    let mut all = Vec::new();
    for name in units.chain(["system/service".into(), "system.conf".into()]) {
        for place in PLACES.map(|place| paths.at(Path::new(place))) {
            all.push(place.join(&name));
            let drop_ins = fs::read_dir(place.join(format!("{name}.d")))
                .into_iter()
                .flatten()
                .flatten();
            all.extend(
                drop_ins
                    .map(|entry| entry.path())
                    .filter(|file| file.extension().is_some_and(|end| end == "conf")),
            );
        }
    }
    all
}

/// Whether a list such as `A=b "C=d e"` has the variable.
fn assigns(list: &str, variable: &str) -> bool {
    list.split_whitespace()
        .filter_map(|word| word.trim_start_matches(['"', '\'']).split_once('='))
        .any(|(name, _)| name == variable)
}

fn file_assigns(paths: &Paths, file: &str, variable: &str) -> bool {
    match fs::read_to_string(paths.at(Path::new(file))) {
        Ok(text) => text
            .lines()
            .filter_map(|line| line.split_once('='))
            .any(|(name, _)| name.trim() == variable),
        // A pattern, a name with a specifier, or a file that this user may not read can have any variable.
        Err(error) => error.kind() != ErrorKind::NotFound || file.contains(['*', '?', '[', '%']),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::watchdog::write;

    #[test]
    fn a_variable_is_set_by_any_file_that_systemd_reads_for_the_service() {
        let own = "system/a-b.service.d/override.conf";
        for (file, text, expected) in [
            (own, "Environment=KEY=1", true),
            (own, "Environment = A=1 \\\n  \"KEY=a b\"", true),
            (own, "Environment=KEYS=1 A=KEY", false),
            (own, "#Environment=KEY=1", false),
            (own, "PassEnvironment=A KEY", true),
            (own, "EnvironmentFile=-/etc/with", true),
            (own, "EnvironmentFile=/etc/without", false),
            (own, "EnvironmentFile=-/etc/missing", false),
            (own, "EnvironmentFile=/etc/keys/*", true),
            ("system/a-b.service", "Environment=KEY=1", true),
            ("system/a-.service.d/x.conf", "Environment=KEY=1", true),
            ("system/service.d/x.conf", "Environment=KEY=1", true),
            ("system.conf.d/x.conf", "DefaultEnvironment=KEY=1", true),
            (
                "system/a-b.service.d/x.conf.old",
                "Environment=KEY=1",
                false,
            ),
            ("system/a-c.service.d/x.conf", "Environment=KEY=1", false),
        ] {
            let root = tempfile::tempdir().unwrap();
            write(root.path(), "etc/with", "A=1\nKEY = 2\n");
            write(root.path(), "etc/without", "A=1\n#KEY=2\n");
            write(&root.path().join("etc/systemd"), file, text);
            let paths = Paths::rooted(root.path().into());
            assert_eq!(is_set(&paths, "a-b", "KEY"), expected, "{file}: {text}");
        }
    }
}
