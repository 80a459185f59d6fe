//! The transfer of an image, beside the stock tools, and what each costs a client of the datastore.

use super::takeover::machine;
use crate::application::api::until;
use crate::application::images::{self, CTR};
use crate::application::shop;
use crate::client::Lab;
use crate::cluster::Node;
use crate::demo::writer::{Writer, longest_gap};
use crate::journal::epoch;
use crate::places::Places;
use crate::scenario::{COMMAND, Length, SETTLE, Stage, copies_are_trusted};
use crate::{artefacts, form, up};
use anyhow::{Context, Result};
use std::time::{Duration, SystemTime};

const NAME: &str = "localhost/large:1";
/// Layers and their MB, on top of PostgreSQL's.
const LAYERS: (u32, u32) = (4, 119);

pub fn run(places: &Places, plan: &up::Plan, runs: u32) -> Result<()> {
    let mut stage = Stage::raise(places, plan, Length::Smoke)?;
    let measured = stage.settle().and_then(|()| compare(&stage.lab, runs));
    measured.inspect_err(|_| artefacts::collect(&stage.lab, "bench"))
}

/// The medians of the seconds that `transfer` returns, and of the longest time without a write meanwhile.
fn repeat(lab: &Lab, runs: u32, transfer: impl Fn() -> Result<f64>) -> Result<[f64; 2]> {
    let mut all = [Vec::new(), Vec::new()];
    for _ in 0..runs {
        let prefix = format!("images{:.0}", epoch(SystemTime::now()));
        let writer = Writer::paced(
            lab.status()?.supervisor,
            &prefix,
            Duration::from_millis(200),
        );
        writer.wait_count(2, SETTLE)?;
        let seconds = transfer()?;
        let (last, next) = longest_gap(&writer.stop()).context("nothing was written")?;
        let figures = [seconds, epoch(next) - epoch(last)];
        eprintln!("measured: {figures:.1?}");
        all.iter_mut()
            .zip(figures)
            .for_each(|(all, figure)| all.push(figure));
    }
    Ok(all.map(|mut all| {
        all.sort_by(f64::total_cmp);
        all.get(all.len() / 2).copied().unwrap_or_default()
    }))
}

/// The most memory that the agent has had, in MiB.
fn read_peak(lab: &Lab, node: Node) -> Result<f64> {
    let script =
        "awk '/^VmHWM/ { print $2 }' /proc/$(systemctl show -P MainPID two-node-ha-k8s)/status";
    Ok(lab.sh(node, script, COMMAND)?.trim().parse::<f64>()? / 1024.0)
}

fn compare(lab: &Lab, runs: u32) -> Result<()> {
    let voter = copies_are_trusted(lab)?;
    let spare = voter.peer();
    images::side_load(lab, voter, NAME, LAYERS)?;
    form::log_in(lab, voter)?;
    let [export, import] =
        ["export", "import"].map(|verb| format!("{CTR} images {verb} --platform linux/amd64 -"));
    let stock = repeat(lab, runs, || {
        let began = SystemTime::now();
        lab.sh(
            voter,
            &format!("{export} {NAME} | ssh {} {import}", spare.address()),
            SETTLE,
        )?;
        let seconds = began.elapsed()?.as_secs_f64();
        lab.sh(spare, "sync", SETTLE)?;
        images::remove(lab, spare, NAME)?;
        Ok(seconds)
    })?;
    form::log_out(lab)?;

    let before = [read_peak(lab, voter)?, read_peak(lab, spare)?];
    shop::restart_with(lab, voter, NAME, "Never")?;
    images::wait_for_copy(lab, voter, NAME)?;
    let wait = format!(
        "journalctl -f -n 0 -o cat -u two-node-ha-k8s | {{ grep -m 1 -o 'copied .* of the image {NAME} in [0-9.]*'; pkill -P $$ journalctl; }}"
    );
    let ours = repeat(lab, runs, || {
        until("the last transfer's end", || {
            lab.sh(
                spare,
                "test ! -e /var/lib/two-node-ha/image-transfer.json; sync",
                SETTLE,
            )
        })?;
        images::remove(lab, spare, NAME)?;
        let line = lab.sh(spare, &wait, SETTLE)?;
        eprint!("{line}");
        Ok(line
            .split_whitespace()
            .next_back()
            .unwrap_or_default()
            .parse()?)
    })?;
    println!(
        "\n{:36}{:>12}{:>12}{:>8}",
        "500 MB, medians", "two-node-ha", "ctr | ssh", "ratio"
    );
    for (row, title) in ["seconds", "longest time without a write"]
        .iter()
        .enumerate()
    {
        println!(
            "{title:36}{:12.1}{:12.1}{:8.2}",
            ours[row],
            stock[row],
            ours[row] / stock[row]
        );
    }
    for (node, before) in [voter, spare].into_iter().zip(before) {
        println!(
            "the agent's peak memory on {node}: {before:.1} MiB before, {:.1} after",
            read_peak(lab, node)?
        );
    }
    println!("{}", machine());
    Ok(())
}
