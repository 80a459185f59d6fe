//! The voter's datastore is there, holds its sockets, and does nothing any more.

use super::{SETTLE, Scenario, Stage, service};
use crate::agent;
use crate::demo::writer::Writer;
use crate::progress;
use anyhow::{Result, ensure};
use std::time::{Duration, SystemTime};

pub const SCENARIO: Scenario = Scenario {
    name: "wedged",
    proves: "a voter's datastore that is stopped and not dead is found by its reads; the voter serves again, and nothing is lost",
    run,
};

/// Covers three failed reads 10 s apart, the release, and a start on either node. An idle host needs far less.
const BOUND: Duration = Duration::from_secs(240);

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let before = lab.status()?;
    let writer = Writer::start(before.supervisor, "wedged");
    writer.wait_count(20, Duration::from_secs(120))?;
    service::signal(lab, voter, lab.datastore().unit(), "STOP")?;
    let stopped = SystemTime::now();
    let first = writer.wait_after(stopped, BOUND);
    stage.acks.extend(writer.stop());
    let lab = &stage.lab;
    let first = match first {
        Ok(first) => first,
        Err(error) => {
            // Keep the lab usable for the next scenario.
            let _ = service::signal(lab, voter, lab.datastore().unit(), "CONT");
            return Err(error);
        }
    };
    eprintln!(
        "writes stood still for {}",
        progress::seconds(first.acked.duration_since(stopped).unwrap_or_default())
    );
    let now = agent::voter(lab, SETTLE)?;
    // The release killed the stopped process, so no node had to be fenced.
    super::whole_again(lab, now, &before, 0)?;
    ensure!(
        lab.status()?.nodes.iter().all(|node| node.on),
        "a node is off"
    );
    stage.check_writes()
}
