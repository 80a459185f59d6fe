//! Samples a node's disk writes over time.

use crate::client::Lab;
use crate::cluster::Node;
use crate::scenario::COMMAND;
use anyhow::{Context, Result};

/// The sector size of Linux's statistics, independent of the disk.
const SECTOR: u64 = 512;

const UNIT: &str = "lab-bench-sampler";
const SAMPLES: &str = "/run/lab-bench.samples";

/// Prints a line after any write: the time, and the sectors written so far on DRBD's device and on the node's disk. The
/// script starts no process, which takes a tenth of a second in a node.
const SCRIPT: &str = r#"
last=
while :; do
    read -r _ _ _ _ _ _ volume _ </sys/block/drbd0/stat
    read -r _ _ _ _ _ _ disk _ </sys/block/ubda/stat
    if [ "$volume $disk" != "$last" ]; then
        last="$volume $disk"
        echo "$EPOCHREALTIME $last"
    fi
    read -rt 0.1 _ <&9
done
"#;

/// Starts the sampler on the node.
pub fn start(lab: &Lab, node: Node) -> Result<()> {
    // The sampler keeps its samples in memory, and sleeps by reading a pipe that stays empty.
    let shell = format!(
        "rm -f /run/lab-bench.pipe && mkfifo /run/lab-bench.pipe && \
         exec 9<>/run/lab-bench.pipe >{SAMPLES}\n{SCRIPT}"
    );
    let unit = format!("--unit={UNIT}");
    let argv = [
        "systemd-run",
        "--quiet",
        "--collect",
        "--expand-environment=no",
        &unit,
        "bash",
        "-c",
        &shell,
    ];
    lab.run(node, &argv, COMMAND).map(drop)
}

/// Stops the sampler and returns its samples.
pub fn stop(lab: &Lab, node: Node) -> Result<Samples> {
    let script = format!("systemctl stop {UNIT}; cat {SAMPLES}; rm {SAMPLES} /run/lab-bench.pipe");
    let text = lab.sh(node, &script, COMMAND)?;
    Samples::parse(&text).with_context(|| format!("what {node} has written: {text:?}"))
}

/// Times, in seconds since 1970, and sectors written until then.
pub struct Samples(Vec<(f64, u64, u64)>);

impl Samples {
    fn parse(text: &str) -> Result<Self> {
        let line = |line: &str| -> Result<(f64, u64, u64)> {
            let mut words = line.split_whitespace();
            let mut word = || words.next().context("a line broke off");
            Ok((word()?.parse()?, word()?.parse()?, word()?.parse()?))
        };
        Ok(Self(text.lines().map(line).collect::<Result<_>>()?))
    }

    /// Bytes written between these two times: on DRBD's device, and on the node's whole disk, which includes DRBD's
    /// device.
    #[must_use]
    pub fn between(&self, from: f64, to: f64) -> Option<(u64, u64)> {
        let until = |time: f64| self.0.iter().rfind(|(at, ..)| *at <= time);
        let (_, volume, disk) = until(from)?;
        let (_, volume_then, disk_then) = until(to)?;
        Some((
            volume_then.checked_sub(*volume)? * SECTOR,
            disk_then.checked_sub(*disk)? * SECTOR,
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_written_between_two_times_is_by_the_last_sample_before_each() {
        let samples = Samples::parse("10.5 100 1000\n11.5 102 1008\n20.25 200 2000\n").unwrap();
        assert_eq!(samples.between(11.0, 12.0), Some((1024, 4096)));
        assert_eq!(samples.between(12.0, 20.0), Some((0, 0)));
        assert_eq!(samples.between(11.6, 30.0), Some((98 * 512, 992 * 512)));
        assert_eq!(samples.between(10.0, 30.0), None);
        assert!(Samples::parse("10.5 100").is_err());
    }
}
