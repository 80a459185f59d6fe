//! A process on the voter's node has a copy of every mount for itself, the volume's as well, as a pod with the host's
//! `/` in it has: the host's unmount does not reach that copy. Nor does it reach a second mount on the host itself.

use super::{COMMAND, SETTLE, Scenario, Stage, link};
use crate::agent;
use crate::client::Lab;
use crate::cluster::Node;
use crate::demo::writer::Writer;
use anyhow::{Result, ensure};
use std::time::{Duration, SystemTime};

pub const SCENARIO: Scenario = Scenario {
    name: "private-mount",
    proves: "a pod that has the volume mounted for itself, and a second mount on the host, do not keep the role \
             from moving",
    run,
};

const UNIT: &str = "two-node-ha-lab-pod.service";

/// A second mount on the host.
const SECOND: &str = "/srv/look";

/// Prints the unit's PID, and how many mounts of DRBD's devices (major number 147) that process sees.
const COPIES: &str = r#"pid=$(systemctl show -P MainPID "$0") && echo "$pid $(grep -c ' 147:' "/proc/$pid/mountinfo")""#;

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let from = agent::voter(lab, SETTLE)?;
    let to = from.peer();
    let before = lab.status()?;
    let writer = Writer::start(before.supervisor, "private");
    writer.wait_count(20, Duration::from_secs(120))?;
    let pod = start(lab, from)?;
    let second = format!("mkdir -p {SECOND} && mount --bind /mnt/drbd0 {SECOND}");
    lab.sh(from, &second, COMMAND)?;
    let end = link::end_of_journal(lab, from)?;
    crate::progress::step(&format!("moving the voter to {to}"), || {
        lab.run(to, &["two-node-ha", "move", to.name()], SETTLE)
            .map(drop)
    })?;
    agent::wait_for(lab, to, "the voter", SETTLE, agent::Status::is_voter)?;
    let first = writer.wait_after(SystemTime::now(), Duration::from_secs(60));
    stage.acks.extend(writer.stop());
    let lab = &stage.lab;
    first?;
    let now = copies(lab, from)?;
    ensure!(
        now == (pod.clone(), 0),
        "process {pod} was to live on without the volume; now there are (process, copies): {now:?}"
    );
    let said = format!(
        "journalctl --after-cursor='{end}' -q -o cat --no-pager -t two-node-ha-failover -g 'process {pod} .*mounted privately'"
    );
    lab.sh(from, &said, COMMAND)?;
    lab.sh(
        from,
        &format!("! mountpoint -q {SECOND} && rmdir {SECOND}"),
        COMMAND,
    )?;
    lab.run(from, &["systemctl", "stop", UNIT], COMMAND)?;
    super::whole_again(lab, to, &before, 0)?;
    stage.check_writes()
}

/// Starts the process, and waits until it has its copy. Returns its PID.
fn start(lab: &Lab, node: Node) -> Result<String> {
    let unit = format!("--unit={UNIT}");
    let pod = [
        "unshare",
        "--mount",
        "--propagation",
        "private",
        "sleep",
        "infinity",
    ];
    let start = ["systemd-run", "--collect", &unit];
    lab.run(node, &[&start[..], &pod[..]].concat(), COMMAND)?;
    crate::wait::quietly("the pod's own mounts", COMMAND, || {
        let name = r#"cat "/proc/$(systemctl show -P MainPID "$0")/comm""#;
        let name = lab.try_run(node, &["sh", "-c", name, UNIT], COMMAND)?;
        Ok(match name.out.trim() {
            "sleep" => crate::wait::Seen::Ready(()),
            other => crate::wait::Seen::NotYet(format!("it is {other:?}")),
        })
    })?;
    let (pod, copies) = copies(lab, node)?;
    ensure!(
        copies == 1,
        "process {pod} has {copies} copies of the volume's mount"
    );
    Ok(pod)
}

fn copies(lab: &Lab, node: Node) -> Result<(String, usize)> {
    let seen = lab.run(node, &["sh", "-c", COPIES, UNIT], COMMAND)?;
    let mut words = seen.split_whitespace();
    let pid = words.next().unwrap_or_default().to_owned();
    Ok((pid, words.next().unwrap_or_default().parse()?))
}
