//! Several labs side by side.
//!
//! Much of a scenario is waiting: for a token of Corosync, a monitor of Pacemaker, a time-out of DRBD.
//! A lane is a process of its own with a lab of its own, and takes the next scenario as soon as it has
//! finished one, so that two of them keep two cores busy, and a slow one holds up nobody. Nothing is
//! shared but the cache: a lane that fails, or dies, spoils no other's verdict.
//!
//! ```text
//! smoke ──┬── lane: two-node-ha-lab --instance smoke-1 internal-lane     names in, verdicts out
//!         └── lane: two-node-ha-lab --instance smoke-2 internal-lane
//! ```

mod lane;
mod line;

pub use lane::main;

use crate::client::Lab;
use crate::places::Places;
use crate::scenario::Length;
use crate::{ending, host, interrupt, progress, up};
use anyhow::{Context, Result, bail};
use line::Line;
use std::collections::VecDeque;
use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// So many of the slowest tasks are named at the end.
const SLOWEST: usize = 10;

/// One thing for a lane to do: a scenario, or a round of a campaign.
pub struct Task {
    /// The name shown to the user.
    pub name: String,
    /// A description of the task.
    pub proves: String,
    /// The lane's input: a scenario's name, or a round in JSON.
    pub order: String,
}

/// The tasks and the options of a run.
pub struct Order {
    /// All tasks, in order.
    pub tasks: Vec<Task>,
    /// How much each scenario repeats.
    pub length: Length,
    /// Labs side by side.
    pub lanes: usize,
    /// Leave the lab of the first failure as it is.
    pub keep: bool,
    /// Begin nothing more once something has failed.
    pub first_only: bool,
    /// The deadline for starting another scenario. Each lane starts at least one.
    pub until: Option<Instant>,
}

/// The queue and the results that all lanes share.
#[derive(Default)]
struct Board<'a> {
    waiting: VecDeque<&'a Task>,
    /// The tasks that have passed, each with its duration.
    passed: Vec<(Duration, &'a str)>,
    failed: Vec<String>,
    /// Why no further scenario is begun, though some may be waiting.
    over: Option<String>,
    /// Whether the reason is the deadline rather than a failure.
    late: bool,
}

/// One lane, as this process sees it.
struct Lane<'a> {
    places: Places,
    /// Whether its lab was up before. It then stays up, and the first failure ends the run.
    was_up: bool,
    plan: &'a up::Plan,
    order: &'a Order,
    /// Put before each line of its output; empty where there is one lane alone.
    tag: String,
}

/// Runs the scenarios; the exit code.
pub fn run(places: &Places, plan: &up::Plan, order: &Order) -> Result<i32> {
    let start = Instant::now();
    // Prepare once here, rather than in the first lane while the others wait. A released version forms its own cluster.
    let was_up = Lab::is_up(places);
    if plan.from.is_none() && !was_up {
        up::prepare(places, plan)?;
    }
    let most = if was_up { 1 } else { order.tasks.len().max(1) };
    let count = order.lanes.clamp(1, most);
    let lanes = (1..=count)
        .map(|number| {
            let (name, tag) = if count == 1 {
                (places.name.clone(), String::new())
            } else {
                (format!("{}-{number}", places.name), format!("[{number}] "))
            };
            let places = Places::new(&name)?;
            Ok(Lane {
                was_up: Lab::is_up(&places),
                places,
                plan,
                order,
                tag,
            })
        })
        .collect::<Result<Vec<_>>>()?;
    let board = Mutex::new(Board {
        waiting: order.tasks.iter().collect(),
        ..Board::default()
    });
    std::thread::scope(|scope| {
        for lane in &lanes {
            let board = &board;
            scope.spawn(move || {
                if let Err(error) = lane.attend(board) {
                    lock(board).failed.push(format!("{}{error:#}", lane.tag));
                }
            });
        }
    });
    interrupt::give_way();
    let mut board = board.into_inner().unwrap_or_else(PoisonError::into_inner);
    for task in std::mem::take(&mut board.waiting) {
        if board.late {
            println!("{:<16} not run: its time was over", task.name);
            continue;
        }
        let why = board.over.as_deref().unwrap_or("no lane is left to run it");
        let not_run = format!("{}: not run: {why}", task.name);
        board.failed.push(not_run);
    }
    if let Some(slowest) = slowest(&board.passed) {
        println!("slowest: {slowest}");
    }
    // Repeat the failures at the end of the output.
    for failure in &board.failed {
        println!("FAILED {failure}");
    }
    println!(
        "{} passed, {} failed, {} on {count} {}",
        board.passed.len(),
        board.failed.len(),
        progress::seconds(start.elapsed()),
        if count == 1 {
            "lab"
        } else {
            "labs side by side"
        }
    );
    Ok(i32::from(!board.failed.is_empty()))
}

/// Names the slowest tasks, if there were more than those.
fn slowest(passed: &[(Duration, &str)]) -> Option<String> {
    let mut passed = passed.to_vec();
    passed.sort();
    let named = passed.iter().rev().take(SLOWEST);
    let named: Vec<_> = named
        .map(|(took, name)| format!("{name} {} s", took.as_secs()))
        .collect();
    (passed.len() > SLOWEST).then(|| named.join(", "))
}

fn lock<'b, 'a>(board: &'b Mutex<Board<'a>>) -> MutexGuard<'b, Board<'a>> {
    board.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Lane<'_> {
    const fn keeps_lab(&self) -> bool {
        self.order.keep || self.was_up
    }

    /// Hands tasks to the lane until there are none, and sees to its end.
    fn attend(&self, board: &Mutex<Board<'_>>) -> Result<()> {
        let mut child = self.start()?;
        let under_watch = interrupt::pass_on_to(child.id());
        let (names, said) = (child.stdin.take(), child.stdout.take());
        let heard = child.stderr.take().map(|heard| {
            let tag = self.tag.clone();
            std::thread::spawn(move || {
                for line in BufReader::new(heard).split(b'\n').map_while(Result::ok) {
                    // In one write, or a verdict may land in the middle of it.
                    let line = format!("{tag}{}\n", String::from_utf8_lossy(&line));
                    eprint!("{line}");
                }
            })
        });
        let handed = match (names, said) {
            (Some(names), Some(said)) => self.hand_out(board, names, BufReader::new(said)),
            (None, _) | (_, None) => Err(anyhow::anyhow!("the lane has no pipes")),
        };
        // Reap the child only once no thread can signal it any more.
        interrupt::wait_for(child.id());
        drop(under_watch);
        let status = child.wait().context("wait for the lane")?;
        if let Some(heard) = heard {
            let _ = heard.join();
        }
        let kept = handed.with_context(|| format!("the lane has ended with {status}"))?;
        if !kept && !self.was_up {
            // A killed lane cannot clean up after itself.
            ending::end(&self.places)?;
        }
        Ok(())
    }

    /// Starts the lane. The calling thread must outlive it: the lane is signalled to end when this process dies.
    fn start(&self) -> Result<Child> {
        let mut command = Command::new(host::SELF);
        command.args(["--instance", &self.places.name, "internal-lane"]);
        command.arg(serde_json::to_string(self.plan).context("tell a lane of its lab")?);
        if self.order.length == Length::Whole {
            command.arg("--whole");
        }
        if self.keeps_lab() {
            command.arg("--keep");
        }
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .context("start a lane")
    }

    /// Returns whether the lab was left as it is.
    fn hand_out(
        &self,
        board: &Mutex<Board<'_>>,
        mut names: ChildStdin,
        mut said: BufReader<ChildStdout>,
    ) -> Result<bool> {
        for begun in 0.. {
            let task = {
                let mut board = lock(board);
                if board.over.is_some() || interrupt::interrupted() {
                    return Ok(false);
                }
                let until = self.order.until.filter(|_| begun > 0);
                if until.is_some_and(|until| until <= Instant::now()) {
                    board.late = true;
                    return Ok(false);
                }
                board.waiting.pop_front()
            };
            let Some(task) = task else {
                return Ok(false);
            };
            let (name, proves) = (&task.name, &task.proves);
            eprintln!("\n{}--- {name}: {proves}", self.tag);
            let start = Instant::now();
            let verdict = writeln!(names, "{}", task.order)
                .context("hand a task to the lane")
                .and_then(|()| self.verdict(&mut said));
            let took = start.elapsed();
            if interrupt::interrupted() && !matches!(verdict, Ok(None)) {
                println!("{name:<16} interrupted");
                return Ok(false);
            }
            let (word, error) = match &verdict {
                Ok(None) => ("ok    ", None),
                Ok(Some(error)) => ("FAILED", Some(error.clone())),
                Err(error) => ("FAILED", Some(format!("{error:#}"))),
            };
            println!(
                "{name:<16} {:>8}  {word}  {proves}",
                progress::seconds(took)
            );
            let mut board = lock(board);
            match error {
                None => board.passed.push((took, name)),
                Some(error) => {
                    board.failed.push(format!("{name}: {error}"));
                    if self.order.first_only {
                        board.over = Some("the first failure was looked for".to_owned());
                    }
                    if self.keeps_lab() {
                        board.over = Some(format!("the lab of {name} was to be kept"));
                        eprintln!(
                            "the lab stays as it is; `two-node-ha-lab --instance {} down` ends it",
                            self.places.name
                        );
                        return Ok(verdict.is_ok());
                    }
                }
            }
            // The error was already reported as this scenario's failure: a lane that has ended takes no other.
            if verdict.is_err() {
                return Ok(false);
            }
        }
        Ok(false)
    }

    /// Reads the verdict of the lane's current scenario; `None` means success.
    fn verdict(&self, said: &mut BufReader<ChildStdout>) -> Result<Option<String>> {
        let mut bytes = Vec::new();
        loop {
            bytes.clear();
            if said
                .read_until(b'\n', &mut bytes)
                .context("hear the lane")?
                == 0
            {
                bail!("the process of its lane has ended");
            }
            match Line::decode(String::from_utf8_lossy(&bytes).trim_end_matches('\n')) {
                Line::Text(text) => println!("{}{text}", self.tag),
                Line::Passed => return Ok(None),
                Line::Failed(error) => return Ok(Some(error)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ten_slowest_are_named_if_there_are_more() {
        let names = ["a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k"];
        let seconds = [5, 1, 90, 4, 3, 2, 6, 7, 8, 9, 10].map(Duration::from_secs);
        let passed: Vec<_> = seconds.into_iter().zip(names).collect();
        assert_eq!(
            slowest(&passed).unwrap(),
            "c 90 s, k 10 s, j 9 s, i 8 s, h 7 s, g 6 s, a 5 s, d 4 s, e 3 s, f 2 s"
        );
        assert_eq!(slowest(&passed[1..]), None);
    }
}
