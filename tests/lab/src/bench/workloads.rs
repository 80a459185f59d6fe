//! Measures how soon pods are ready on the survivor: with two-node-ha, with the taint alone, and with Kubernetes alone.

use super::takeover::{bring_back, machine};
use super::{Order, chosen};
use crate::application::api::Api;
use crate::application::{self, OUT_OF_SERVICE};
use crate::client::Lab;
use crate::cluster::Node;
use crate::demo::writer::Writer;
use crate::journal::epoch;
use crate::scenario::{SETTLE, Stage, in_sync};
use crate::{agent, both};
use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use serde_json::json;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

/// How long pods are waited for. Kubernetes alone moves a Deployment after about 400 s.
const LIMIT: Duration = Duration::from_secs(450);

/// Who moves the pods.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Way {
    /// The agent
    TwoNodeHa,
    /// Kubernetes, once the taint out-of-service is set after the first write
    Taint,
    /// Kubernetes with its defaults
    Kubernetes,
}

/// The node that loses its power.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Victim {
    Voter,
    Spare,
}

/// For each run, the seconds from the first write until each pod was ready. Infinite if it was not.
type Results = BTreeMap<(Victim, Way), Vec<[f64; 3]>>;

/// Prints the table after each run.
pub fn run(stage: &mut Stage, order: &Order) -> Result<()> {
    let mut results = Results::new();
    for way in chosen(&order.way, Way::value_variants()) {
        configure(&stage.lab, way)?;
        // The other ways take minutes, nearly all of them spent waiting for timers.
        let runs = if way == Way::TwoNodeHa {
            order.runs.unwrap_or(10)
        } else {
            1
        };
        for run in 0..runs {
            for victim in [Victim::Voter, Victim::Spare] {
                let seconds = cut(stage, way, victim, run % 2 == 0)?;
                results.entry((victim, way)).or_default().push(seconds);
                println!("\n{}{}", table(&results), machine());
            }
        }
    }
    Ok(())
}

/// Has the agents move pods, or leave them alone.
fn configure(lab: &Lab, way: Way) -> Result<()> {
    const FILE: &str = "/etc/two-node-ha.toml";
    const NEVER: &str = "workloads.failover = \"never\"\n";
    both(|node| {
        let before = lab.read(node, FILE)?.context("no configuration")?;
        let first = if way == Way::TwoNodeHa { "" } else { NEVER };
        let text = format!("{first}{}", before.trim_start_matches(NEVER));
        if text != before {
            lab.write(node, FILE, text.as_bytes())?;
            lab.sh(node, "systemctl restart two-node-ha-k8s", SETTLE)?;
        }
        Ok(())
    })
    .map(drop)
}

/// Cuts the power of the node that has the pods, and brings it back.
fn cut(stage: &mut Stage, way: Way, victim: Victim, victim_leads: bool) -> Result<[f64; 3]> {
    stage.settle()?;
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    in_sync(lab, voter)?;
    let dying = if victim == Victim::Voter {
        voter
    } else {
        voter.peer()
    };
    let survivor = dying.peer();
    let leaders: Node = if victim_leads { dying } else { survivor };
    application::arrange(lab, dying, leaders)?;

    let status = lab.status()?;
    let prefix = format!("pods{}", status.fencings.len());
    let writer = Writer::faithful(status.supervisor, &prefix, survivor);
    writer.wait_count(5, SETTLE)?;
    let dead = lab.cut(dying)?;
    let written = epoch(writer.wait_after(dead, SETTLE)?.acked);
    stage.acks.extend(writer.stop());
    let api = Api::of(lab, survivor)?;
    if way == Way::Taint {
        let taint = json!({"key": OUT_OF_SERVICE, "value": "nodeshutdown", "effect": "NoExecute"});
        application::set_taint(api, dying, OUT_OF_SERVICE, Some(&taint))?;
    }
    let ready = application::ready_on(lab, survivor, LIMIT)?;
    let seconds = ready.map(|at| at.map_or(f64::INFINITY, |at| epoch(at) - written));
    eprintln!(
        "{way:?}, {victim:?} cut, leaders on {leaders}: first write after {:.1} s, ready {seconds:.1?} s later",
        written - epoch(dead)
    );
    ensure!(
        way != Way::TwoNodeHa || !ready.contains(&None),
        "not all pods have moved"
    );
    if way == Way::Taint {
        application::set_taint(api, dying, OUT_OF_SERVICE, None)?;
    }
    bring_back(lab, dying)?;
    stage.settle()?;
    Ok(seconds)
}

fn table(results: &Results) -> String {
    let mut text = format!(
        "seconds from the first write to a ready pod: median (worst)\n{:<7}{:<13}{:>5}{:>16}{:>16}{:>16}\n",
        "cut", "moved by", "runs", "Deployment", "StatefulSet", "with a volume"
    );
    for ((victim, way), runs) in results {
        let victim = format!("{victim:?}").to_lowercase();
        let way = way.to_possible_value().unwrap_or_default();
        let _ = write!(text, "{victim:<7}{:<13}{:>5}", way.get_name(), runs.len());
        for app in 0..3 {
            let _ = write!(
                text,
                "{:>16}",
                spread(runs.iter().map(|run| run[app]).collect())
            );
        }
        text.push('\n');
    }
    text
}

/// Of an even number of runs, the median is the worse of the two in the middle.
fn spread(mut seconds: Vec<f64>) -> String {
    seconds.sort_by(f64::total_cmp);
    let shown = |seconds: f64| match seconds.is_finite() {
        true => format!("{seconds:.1}"),
        false => format!("over {}", LIMIT.as_secs()),
    };
    match seconds[..] {
        [] => "-".to_owned(),
        [only] => shown(only),
        [.., worst] => format!("{} ({})", shown(seconds[seconds.len() / 2]), shown(worst)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_median_and_worst_and_says_what_never_moved() {
        let never = f64::INFINITY;
        let results = Results::from([
            (
                (Victim::Voter, Way::TwoNodeHa),
                vec![[9.0; 3], [3.0; 3], [4.0; 3]],
            ),
            (
                (Victim::Voter, Way::Kubernetes),
                vec![[380.0, never, never]],
            ),
        ]);
        let words = table(&results)
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        assert!(
            words.contains("voter two-node-ha 3 4.0 (9.0) 4.0 (9.0)"),
            "{words}"
        );
        assert!(
            words.ends_with("voter kubernetes 1 380.0 over 450 over 450"),
            "{words}"
        );
    }
}
