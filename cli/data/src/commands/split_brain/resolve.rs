//! `two-node-ha split-brain resolve`: asks both nodes for their state, has one of them take the next step, and asks
//! again. This command keeps no state: after an interruption it can be started again on either node.

use std::hash::{BuildHasher, RandomState};
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use two_node_ha_host::wait::{self, Printed};
use two_node_ha_planner::record::Resolution;
use two_node_ha_planner::split_brain::plan::{Next, On, Order, Step, asked, next};
use two_node_ha_planner::split_brain::{Side, predict};
use two_node_ha_site::confirm::typed;
use two_node_ha_site::exit;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::{NoAnswer, VolumeSite};

use super::{VolumeSelection, peer_side};

/// Arguments of `resolve`.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// The node whose data stays
    #[arg(long, value_name = "NODE")]
    keep: String,
    /// Print what would be done, and do nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask
    #[arg(long)]
    yes: bool,
    /// Discard the other node's data even if no copy of it can be made
    #[arg(long)]
    without_copy: bool,
    /// Stop waiting after this long; run it again to resume
    #[arg(long, value_name = "SECONDS", default_value_t = 3600)]
    timeout: u64,
    #[command(flatten)]
    selection: VolumeSelection,
}

/// Timeouts of an ordinary step and of the copy step.
const STEP: Duration = Duration::from_secs(120);
const COPY: Duration = Duration::from_secs(24 * 3600);
/// Interval for polling both nodes during a wait.
const PAUSE: Duration = Duration::from_secs(1);
/// The number of consecutive failed polls that is tolerated.
const PATIENCE: u32 = 15;

/// Generates a unique ID for a new split-brain resolution.
fn mark() -> String {
    let unique = (SystemTime::now(), std::process::id());
    format!("{:016x}", RandomState::new().hash_one(unique))
}

/// The resolution that the operator has requested.
struct Task {
    site: VolumeSite,
    winner: String,
    loser: String,
    order: Order,
}

pub fn run(args: &Args) -> Result<ExitCode, Failure> {
    let site = args.selection.site()?;
    let task = Task {
        winner: args.keep.clone(),
        loser: site.pair.other(&args.keep)?.name.clone(),
        order: Order {
            volume: site.kind,
            without_copy: args.without_copy,
        },
        site,
    };
    if args.dry_run {
        return task.announce();
    }
    task.go(args)
}

impl Task {
    /// Queries both nodes. Returns the state of the node whose data is kept, then that of the other.
    fn look(&self) -> Result<(Side, Side), Failure> {
        let here = self.site.pair.agent().side(self.site.kind, false)?;
        let there = peer_side(&self.site, false)?;
        Ok(if here.node == self.winner {
            (here, there)
        } else {
            (there, here)
        })
    }

    fn name(&self, on: On) -> &str {
        match on {
            On::Winner => &self.winner,
            On::Loser => &self.loser,
        }
    }

    fn asked(&self, winner: &Side, loser: &Side, on: On, step: &Step) -> Resolution {
        asked(winner, loser, (on, step), &self.order, mark)
    }

    /// Prints the steps without taking any.
    fn announce(&self) -> Result<ExitCode, Failure> {
        let (mut winner, mut loser) = self.look()?;
        // The bound is far above the number of steps in any resolution.
        for number in 1..100 {
            match next(&winner, &loser, &self.order) {
                Next::Take(on, step) => {
                    outln!("{number:>3}. {}", step.describe(self.name(on), &self.loser));
                    let asked = self.asked(&winner, &loser, on, &step);
                    predict::take(&mut winner, &mut loser, on, &step, &asked);
                }
                Next::Wait(why) => {
                    outln!("{number:>3}. wait: {why}");
                    if !predict::wait(&mut winner, &mut loser) {
                        break;
                    }
                }
                Next::Done if number == 1 => {
                    outln!("there is no split brain; nothing would be done");
                    break;
                }
                Next::Done => break,
                Next::Refuse { reason, remedy } => {
                    return Err(format!("{reason}; {remedy}").into());
                }
            }
        }
        Ok(ExitCode::SUCCESS)
    }

    fn go(&self, args: &Args) -> Result<ExitCode, Failure> {
        let deadline = wait::deadline(Duration::from_secs(args.timeout));
        let mut printed = Printed::default();
        let mut silent = 0;
        let mut confirmed = args.yes;
        let mut taken = false;
        let over = wait::until(deadline, PAUSE, || {
            loop {
                let (winner, loser) = match self.look() {
                    Ok(sides) => sides,
                    Err(why) => {
                        silent += 1;
                        // Before the first step, a node that does not answer is an immediate error.
                        if silent > PATIENCE || !taken {
                            let then = match taken {
                                true => "; the same command then resumes",
                                false => "",
                            };
                            return Err(Failure::from(format!(
                                "{why}. Both nodes are needed, with their agents running{then}"
                            )));
                        }
                        if printed.is_new(&why.to_string()) {
                            outln!("  {why}");
                        }
                        return Ok(None);
                    }
                };
                silent = 0;
                match next(&winner, &loser, &self.order) {
                    Next::Done => return Ok(Some(())),
                    Next::Refuse { reason, remedy } => {
                        return Err(format!("{reason}; {remedy}").into());
                    }
                    Next::Wait(why) => {
                        if printed.is_new(&why) {
                            outln!("  {why}");
                        }
                        return Ok(None);
                    }
                    Next::Take(on, step) => {
                        if !confirmed {
                            self.confirm()?;
                            confirmed = true;
                        }
                        taken = true;
                        let asked = self.asked(&winner, &loser, on, &step);
                        self.take(on, &step, &asked)?;
                    }
                }
            }
        })?;
        if over.is_none() {
            errln!(
                "error: not finished after {} s; the same command resumes",
                args.timeout
            );
            return Ok(exit::UNFINISHED.into());
        }
        match taken {
            true => outln!(
                "the split brain is over: the data of {} was kept",
                self.winner
            ),
            false => outln!("there is no split brain; nothing was done"),
        }
        Ok(ExitCode::SUCCESS)
    }

    fn take(&self, on: On, step: &Step, asked: &Resolution) -> Result<(), String> {
        let node = self.name(on);
        let words = step.describe(node, &self.loser);
        outln!("  {words}");
        let within = if *step == Step::Copy { COPY } else { STEP };
        self.order_step(node, step, asked, within).map_err(|why| {
            let more = if *step == Step::Copy {
                ". Nothing is discarded without a copy; --without-copy skips the copy, and the discarded writes are \
                     then permanently lost"
            } else {
                ". The same command resumes once the cause is gone"
            };
            format!("could not {words}: {why}{more}")
        })
    }

    /// Asks a node's agent to execute a step.
    fn order_step(
        &self,
        node: &str,
        step: &Step,
        asked: &Resolution,
        within: Duration,
    ) -> Result<(), String> {
        if node == self.site.me.name {
            let done = self
                .site
                .pair
                .agent()
                .within(within)
                .resolve(self.site.kind, step, asked);
            return done.map_err(|why| why.to_string());
        }
        let done = self
            .site
            .pair
            .peer_agent()
            .resolve(self.site.kind, step, asked, within);
        done.map_err(|why| match why {
            NoAnswer::Refused { reason, .. } => reason,
            other => other.to_string(),
        })
    }

    fn confirm(&self) -> Result<(), String> {
        let lost = if self.order.without_copy {
            "WITHOUT a copy: writes made only there are permanently lost"
        } else {
            "after a copy of it was made there"
        };
        let data = match self.site.config.volume.is_storage() {
            true => "storage",
            false => "data",
        };
        outln!(
            "The {data} of {} stays. The {data} of {} is discarded, {lost}.",
            self.winner,
            self.loser
        );
        typed(
            "Type the name of the node whose data is discarded: ",
            &self.loser,
        )
    }
}
