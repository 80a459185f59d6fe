//! Compares a program's start-up time in a node and on the host. Resource agents are shell scripts that start some
//! hundred programs for a takeover, so this factor slows their part of a takeover in the lab.

use crate::client::Lab;
use crate::cluster::Node;
use crate::host;
use anyhow::{Context, Result};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// Every DRBD agent calls this program.
const PROGRAM: &str = "crm_attribute";

const STARTS: u32 = 20;

/// A script that prints the microseconds of all starts.
fn script() -> String {
    format!(
        "PATH=/usr/sbin:/usr/bin:/sbin:/bin; began=${{EPOCHREALTIME/[.,]/}}; \
         for _ in $(seq {STARTS}); do {PROGRAM} --version >/dev/null; done; \
         echo $((${{EPOCHREALTIME/[.,]/}} - began))"
    )
}

/// Measures node and host in turn and returns one line. `tree` is the source of the nodes' disks.
pub fn compare(lab: &Lab, tree: &Path) -> Result<String> {
    let script = script();
    let node = lab.run(
        Node::One,
        &["bash", "-c", &script],
        Duration::from_secs(120),
    )?;
    let mut command = Command::new("chroot");
    command.arg(tree).args(["bash", "-c", &script]);
    let here = host::run_command(&mut command)?;
    let each = |said: &str| -> Result<f64> {
        let micros: f64 = said.trim().parse().context("the time of some starts")?;
        Ok(micros / 1e3 / f64::from(STARTS))
    };
    Ok(words(each(&node)?, each(&here)?))
}

fn words(node: f64, here: f64) -> String {
    format!(
        "{PROGRAM} starts in {node:.1} ms in a node, in {here:.1} ms on the machine beneath it: {:.1} times slower",
        node / here
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_script_measures_and_the_ratio_is_told() {
        let script = script().replace(PROGRAM, "true");
        let said = Command::new("bash").args(["-c", &script]).output().unwrap();
        let micros = String::from_utf8(said.stdout).unwrap();
        assert!(micros.trim().parse::<u64>().unwrap() > 0, "{micros}");
        assert!(words(60.0, 10.0).ends_with("6.0 times slower"));
    }
}
