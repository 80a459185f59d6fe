//! Checks that the running Pacemaker resets its node when one of its daemons hangs. It reads that setting only at its start.

use std::fs;
use std::path::Path;

use two_node_ha_node::Paths;

use crate::doctor::Finding;

/// `None` if all is well, or if no pacemakerd is seen.
pub fn check(paths: &Paths) -> Option<Finding> {
    let environment = read_environment(paths)?;
    let mut variables = environment.split(|byte| *byte == 0);
    let value = variables.find_map(|one| one.strip_prefix(b"PCMK_fail_fast="));
    let is_on = value.is_some_and(|value| {
        let mut truths = ["yes", "y", "true", "on", "1"].iter();
        truths.any(|word| value.eq_ignore_ascii_case(word.as_bytes()))
    });
    (!is_on).then(|| {
        Finding::warning(
            "fail fast",
            "Pacemaker runs without PCMK_fail_fast: if its controller hangs, this node is not reset, and may take over with old data",
            "remove that setting from /etc/default/pacemaker, if it is there; then, with this node as NODE: \
             `two-node-ha maintenance on NODE`, `systemctl restart pacemaker`, `two-node-ha maintenance off NODE`",
        )
    })
}

fn read_environment(paths: &Paths) -> Option<Vec<u8>> {
    let processes = fs::read_dir(paths.at(Path::new("/proc"))).ok()?;
    processes
        .flatten()
        .map(|process| process.path())
        .filter(|process| fs::read(process.join("comm")).is_ok_and(|name| name == b"pacemakerd\n"))
        .filter_map(|process| fs::read(process.join("environ")).ok())
        // That of a process that has ended is empty.
        .find(|environment| !environment.is_empty())
}
