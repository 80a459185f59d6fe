//! Compares the running forwarder with the configuration.

use std::path::Path;
use std::time::Duration;

use two_node_ha_command::Runner;
use two_node_ha_config::Config;
use two_node_ha_host::systemctl;
use two_node_ha_node::{FORWARDER_UNIT, Paths, forwarder_arguments};

/// Whether a forwarder runs with other arguments than this configuration gives it.
pub fn is_outdated(runner: &dyn Runner, paths: &Paths, config: &Config) -> bool {
    running_arguments(runner, paths)
        .zip(forwarder_arguments(config))
        .is_some_and(|(running, wanted)| running != wanted)
}

fn running_arguments(runner: &dyn Runner, paths: &Paths) -> Option<Vec<String>> {
    let words = ["show", "-P", "MainPID", FORWARDER_UNIT];
    let pid: u32 = systemctl::run(runner, words, Duration::from_secs(30))
        .ok()?
        .trim()
        .parse()
        .ok()?;
    let line =
        std::fs::read_to_string(paths.at(Path::new(&format!("/proc/{pid}/cmdline")))).ok()?;
    let (_, arguments) = line.split_once("\0forwarder\0")?;
    Some(arguments.split_terminator('\0').map(String::from).collect())
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_planner::world;

    use super::*;

    #[test]
    fn only_a_forwarder_that_runs_with_other_arguments_is_outdated() {
        let root = tempfile::tempdir().unwrap();
        let (paths, config) = (Paths::rooted(root.path().into()), world::config());
        let outdated = || {
            is_outdated(
                &Scripted::new().answer("systemctl show", 0, "7\n"),
                &paths,
                &config,
            )
        };
        assert!(!outdated());
        std::fs::create_dir_all(root.path().join("proc/7")).unwrap();
        for (directory, expected) in [
            ("/var/snap/k8s/common/var/lib/k8s-dqlite", false),
            ("/old", true),
        ] {
            let line = format!(
                "/usr/bin/two-node-ha\0forwarder\0hold\0--socket={directory}/k8s-dqlite.sock\0"
            );
            std::fs::write(root.path().join("proc/7/cmdline"), line).unwrap();
            assert_eq!(outdated(), expected);
        }
    }
}
