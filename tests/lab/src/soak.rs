//! Checks over hours that the resource use of the agent and its hooks does not grow. Each hour is half writes and half
//! idle, and ends with a power cut of the voter.

use crate::campaign::{Agent, agents};
use crate::client::Lab;
use crate::cluster::NODES;
use crate::demo::writer::Writer;
use crate::places::Places;
use crate::scenario::{COMMAND, Length, SETTLE, Stage, in_sync, switch_on};
use crate::{agent, artefacts, up};
use anyhow::{Context, Result};
use clap::Args;
use std::fmt::Write as _;
use std::time::{Duration, SystemTime};

/// What is asked of a soak.
#[derive(Debug, Args)]
pub struct Wish {
    /// How many hours, each with a power cut
    #[arg(long, default_value_t = 8, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    hours: u32,
    /// Minutes of an hour: less, to try it
    #[arg(long, default_value_t = 60, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=60))]
    minutes: u32,
}

/// The difference between hours that does not count as growth: an allocator retains memory, and a sample sees files
/// that are open only briefly.
const SLACK: [(&str, f64, u64); 5] = [
    ("memory (KiB)", 1.3, 1024),
    ("files", 1.0, 6),
    ("threads", 1.0, 2),
    ("disk (KiB)", 1.1, 64 * 1024),
    ("journal", 1.5, 50),
];

/// The sample at an hour's end: each column of [`SLACK`] for both nodes.
type Sample = [[u64; 5]; 2];

/// Runs the soak and returns the exit code. Fails when a write is lost, or the cluster does not recover by itself.
pub fn run(places: &Places, plan: &up::Plan, wish: &Wish) -> Result<i32> {
    let mut stage = Stage::raise(places, plan, Length::Whole)?;
    let mut samples = Vec::new();
    let served = (1..=wish.hours).try_for_each(|hour| {
        samples.push(serve(&mut stage, hour, wish.minutes)?);
        print!("{}", table(&samples[samples.len() - 1..], hour));
        anyhow::Ok(())
    });
    if let Err(error) = served {
        artefacts::collect(&stage.lab, "soak");
        return Err(error);
    }
    println!("\n{}", table(&samples, 1));
    let grown = grown(&samples);
    for what in &grown {
        println!("GROWS: {what}");
    }
    Ok(i32::from(!grown.is_empty()))
}

fn serve(stage: &mut Stage, hour: u32, minutes: u32) -> Result<Sample> {
    stage.settle()?;
    let voter = agent::voter(&stage.lab, SETTLE)?;
    let began = SystemTime::now();
    let half = Duration::from_secs(u64::from(minutes) * 30);
    let writer = Writer::paced(
        stage.lab.status()?.supervisor,
        &format!("h{hour:04}"),
        Duration::from_secs(1),
    );
    std::thread::sleep(half);
    stage.acks.extend(writer.stop());
    std::thread::sleep(half);
    let sample = sample(&stage.lab, began).context("look at what the agents need")?;
    stage.lab.cut(voter)?;
    agent::wait_for(
        &stage.lab,
        voter.peer(),
        "the voter",
        SETTLE,
        agent::Status::is_voter,
    )?;
    switch_on(&stage.lab, voter)?;
    agent::spare(&stage.lab, voter, SETTLE)?;
    in_sync(&stage.lab, voter.peer())?;
    stage.check_writes()?;
    Ok(sample)
}

/// Lines of the project's programs in the journal count, whoever has started them.
fn sample(lab: &Lab, since: SystemTime) -> Result<Sample> {
    let seconds = since.elapsed().unwrap_or_default().as_secs();
    let said = format!(
        "journalctl --no-pager -o cat --since=-{seconds}s -t two-node-ha -t two-node-ha-hook | wc -l"
    );
    let mut sample = Sample::default();
    for (node, needs) in NODES.into_iter().zip(agents(lab)?) {
        let lines = lab.sh(node, &said, COMMAND)?;
        let Agent {
            memory,
            files,
            threads,
            disk,
            ..
        } = needs;
        let lines = lines.trim().parse().context("count the journal's lines")?;
        sample[node.index()] = [memory, files, threads, disk, lines];
    }
    Ok(sample)
}

/// A line for each node and hour.
fn table(samples: &[Sample], first: u32) -> String {
    let mut text = format!("{:>5} {:<6}", "hour", "node");
    for (name, ..) in SLACK {
        let _ = write!(text, "{name:>14}");
    }
    text.push('\n');
    for (hour, sample) in (first..).zip(samples) {
        for node in NODES {
            let _ = write!(text, "{hour:>5} {:<6}", node.name());
            for value in sample[node.index()] {
                let _ = write!(text, "{value:>14}");
            }
            text.push('\n');
        }
    }
    text
}

/// The resources whose use in the later half of the hours exceeded the earlier half's peak. The nodes swap roles, so
/// they count together.
fn grown(samples: &[Sample]) -> Vec<String> {
    let (early, late) = samples.split_at(samples.len().div_ceil(2));
    let most = |of: &[Sample], column: usize| {
        let values = of.iter().flatten().map(|node| node[column]);
        values.max().unwrap_or_default()
    };
    let mut grown = Vec::new();
    for (column, (name, factor, more)) in SLACK.into_iter().enumerate() {
        let (before, after) = (most(early, column), most(late, column));
        if after > before + more && after as f64 > before as f64 * factor {
            grown.push(format!(
                "{name}: {before} at most in the first half, {after} in the second"
            ));
        }
    }
    grown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_grows_from_hour_to_hour_is_named_and_what_goes_up_and_down_is_not() {
        let hour = |files: u64| [[9000, files, 5, 500_000, 40], [9100, 20, 5, 500_000, 20]];
        let steady: Vec<Sample> = [22, 25, 21, 26].map(hour).to_vec();
        assert!(grown(&steady).is_empty());
        let leaking: Vec<Sample> = [22, 30, 38, 46].map(hour).to_vec();
        assert_eq!(
            grown(&leaking),
            ["files: 30 at most in the first half, 46 in the second"]
        );
        assert!(grown(&steady[..1]).is_empty());
        assert_eq!(table(&steady, 1).lines().count(), 9);
    }
}
