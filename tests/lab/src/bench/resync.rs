//! Measures a full resync while the datastore writes. One run compares the rendered settings with less data in flight
//! (`c-fill-target`) and with a lower floor (`c-min-rate`).

use crate::agent;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::Writer;
use crate::progress;
use crate::scenario::{COMMAND, SETTLE, Stage, in_sync};
use anyhow::Result;
use std::time::{Duration, Instant};

/// The alternatives to the rendered settings: a name, and the options of `drbdsetup disk-options`. 100 sectors are
/// DRBD's own fill target.
const OTHERS: [(&str, &[&str]); 2] = [
    ("by DRBD's own fill target", &["--c-fill-target=100"]),
    (
        "and a floor of 10 MiB/s",
        &["--c-fill-target=100", "--c-min-rate=10240"],
    ),
];

/// One resync.
struct Measured {
    seconds: f64,
    /// Acknowledged writes a second meanwhile.
    writes: f64,
}

/// Measures on a settled lab, and prints the results. Fails when the copies do not become equal, or a write is lost.
pub fn run(stage: &mut Stage) -> Result<()> {
    let voter = agent::voter(&stage.lab, SETTLE)?;
    in_sync(&stage.lab, voter)?;
    let ours = resync(stage, voter, "as rendered")?;
    let mut lines = line("as rendered", &ours, &ours);
    for (name, options) in OTHERS {
        set(&stage.lab, options)?;
        lines += &line(name, &resync(stage, voter, name)?, &ours);
    }
    for node in NODES {
        stage.lab.run(node, &["drbdadm", "adjust", "r0"], COMMAND)?;
    }
    println!("resync of the volume beside a datastore that writes\n{lines}");
    stage.check_writes()
}

fn set(lab: &Lab, options: &[&str]) -> Result<()> {
    for node in NODES {
        let argv = [&["drbdsetup", "disk-options", "0"], options].concat();
        lab.run(node, &argv, COMMAND)?;
    }
    Ok(())
}

fn line(name: &str, one: &Measured, ours: &Measured) -> String {
    format!(
        "  {name:<28} {:>6.1} s {:>6.0} writes/s   {:.1} times as long\n",
        one.seconds,
        one.writes,
        one.seconds / ours.seconds
    )
}

fn resync(stage: &mut Stage, voter: Node, name: &str) -> Result<Measured> {
    let lab = &stage.lab;
    let prefix = name.replace(|c: char| !c.is_ascii_alphanumeric(), "-");
    let writer = Writer::paced(lab.status()?.supervisor, &prefix, Duration::ZERO);
    writer.wait_count(10, SETTLE)?;
    lab.run(voter.peer(), &["drbdadm", "invalidate", "r0"], COMMAND)?;
    // The protected copy comes first.
    lab.sh(
        voter.peer(),
        "until drbdsetup status r0 | grep -q SyncTarget; do sleep 0.1; done",
        SETTLE,
    )?;
    let (before, began) = (writer.count(), Instant::now());
    progress::step(&format!("resync, {name}"), || in_sync(lab, voter))?;
    let seconds = began.elapsed().as_secs_f64();
    let writes = (writer.count() - before) as f64 / seconds;
    stage.acks.extend(writer.stop());
    Ok(Measured { seconds, writes })
}
