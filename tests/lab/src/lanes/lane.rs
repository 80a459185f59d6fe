//! A lane: does the tasks that it is given on a lab of its own, one after the other.

use super::line::Line;
use crate::client::Lab;
use crate::places::Places;
use crate::scenario::{self, Length, Scenario, Stage};
use crate::{artefacts, campaign, released, up};
use anyhow::{Context, Result, ensure};
use nix::sys::prctl;
use nix::sys::signal::Signal;
use std::io::BufRead as _;

/// A lane's task.
enum Work {
    Scenario(&'static Scenario),
    Round(campaign::Order),
}

impl Work {
    /// Parses a line of standard input.
    fn read(line: &str) -> Result<Self> {
        Ok(match line.starts_with('{') {
            true => Self::Round(serde_json::from_str(line).context("understand a round")?),
            false => Self::Scenario(scenario::find(line)?),
        })
    }

    /// The name of the task's artefact directory.
    fn name(&self) -> String {
        match self {
            Self::Scenario(scenario) => scenario.name.to_owned(),
            Self::Round(order) => format!("seed-{}-round-{}", order.seed, order.round),
        }
    }

    fn can_follow(&self, stage: &Stage) -> bool {
        match self {
            Self::Scenario(scenario) => scenario.can_follow(stage),
            Self::Round(_) => true,
        }
    }

    fn play(&self, stage: &mut Stage) -> Result<()> {
        match self {
            Self::Scenario(scenario) => scenario::play(scenario, stage),
            Self::Round(order) => campaign::play(order, stage),
        }
    }
}

/// Reads tasks from standard input and prints a verdict for each. A fresh lab follows a failed task, so that verdicts
/// are independent. Fails when a lab does not come up twice in a row.
pub fn main(places: &Places, plan: &up::Plan, length: Length, keep: bool) -> Result<i32> {
    // SIGTERM, unlike SIGKILL, lets the lane end its lab. If that comes too late, the lab's lifeline ends the lab.
    prctl::set_pdeathsig(Signal::SIGTERM).context("ask to be told of the parent's death")?;
    let (mut stage, mut raised) = (None, true);
    for line in std::io::stdin().lock().lines() {
        let work = Work::read(line.context("hear what to do")?.trim())?;
        let mut on = match stage.take().filter(|stage| work.can_follow(stage)) {
            Some(stage) => stage,
            None => match raise(places, plan, length) {
                Ok(stage) => stage,
                Err(error) if raised => {
                    raised = false;
                    let error = error.context("bring the lab up");
                    eprintln!("{}: {error:#}", work.name());
                    println!("{}", Line::Failed(format!("{error:#}")).encode());
                    continue;
                }
                Err(error) => return Err(error),
            },
        };
        raised = true;
        match work.play(&mut on) {
            Ok(()) => {
                // Some scenarios end the lab themselves, and a cluster is upgraded only once.
                if Lab::is_up(places) && plan.from.is_none() {
                    stage = Some(on);
                } else {
                    drop(on);
                }
                println!("{}", Line::Passed.encode());
            }
            Err(error) => {
                eprintln!("{}: {error:#}", work.name());
                artefacts::collect(&on.lab, &work.name());
                if matches!(work, Work::Round(_)) && !keep {
                    let kept = artefacts::keep_disks(&on.lab);
                    let _ =
                        kept.inspect_err(|error| eprintln!("the disks are not kept: {error:#}"));
                }
                if keep {
                    on.lab.detach()?;
                    println!("{}", Line::Failed(format!("{error:#}")).encode());
                    break;
                }
                // Clean up before the verdict: the parent may end this process after the last one.
                drop(on);
                println!("{}", Line::Failed(format!("{error:#}")).encode());
            }
        }
    }
    Ok(0)
}

fn raise(places: &Places, plan: &up::Plan, length: Length) -> Result<Stage> {
    if let Ok(lab) = Lab::connect(places) {
        ensure!(
            lab.snap() == plan.snap && plan.from.is_none(),
            "the lab {:?} is up with other options; `two-node-ha-lab --instance {0} down` ends it",
            places.name
        );
        eprintln!(
            "the lab {:?} is up already, and is used with the package that it has",
            places.name
        );
        return Ok(Stage::serving(lab, plan, length));
    }
    match plan.from {
        Some(from) => Ok(Stage::serving(
            released::bring(places, plan, from)?,
            plan,
            length,
        )),
        None => Stage::raise(places, plan, length),
    }
}
