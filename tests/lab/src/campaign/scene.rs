//! A fault's environment: a lab in which another fault may take a node down at any moment.

use super::record::Moment;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::scenario::SETTLE;
use crate::wait::{self, Seen};
use anyhow::{Context, Result, ensure};
use fastrand::Rng;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant, SystemTime};

/// The time-out for a command in a node that may be slow for another reason.
const COMMAND: Duration = Duration::from_secs(240);

/// A round's events, the undo commands that are still pending, and the times in which nobody may write.
pub struct Story {
    began: Instant,
    moments: Mutex<Vec<Moment>>,
    owed: Mutex<Vec<(Node, String)>>,
    standstills: Mutex<Vec<Range<SystemTime>>>,
    /// When etcd has discarded its earlier revisions. A client lists again then, and watches from there.
    pub compacted: OnceLock<SystemTime>,
    /// How many faults have yet to do their harm, and how many of those with [`Repair::Early`] are not repaired.
    pub striking: AtomicUsize,
    unrepaired: AtomicUsize,
}

/// When a lasting fault is repaired. A disk comes last, so that the other node meets a node without a disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Repair {
    Early,
    Late,
}

impl Story {
    #[must_use]
    pub fn begin() -> Self {
        Self {
            began: Instant::now(),
            moments: Mutex::default(),
            owed: Mutex::default(),
            standstills: Mutex::default(),
            compacted: OnceLock::new(),
            striking: AtomicUsize::new(0),
            unrepaired: AtomicUsize::new(0),
        }
    }

    /// Records an event at the current time.
    pub fn say(&self, what: impl Into<String>) {
        let (at, what) = (self.began.elapsed().as_secs_f64(), what.into());
        eprintln!("  {at:6.1} s  {what}");
        lock(&self.moments).push(Moment { at, what });
    }

    /// All events so far.
    #[must_use]
    pub fn told(&self) -> Vec<Moment> {
        lock(&self.moments).clone()
    }

    /// Records that from then until now the nodes were cut off from each other, and neither could be fenced.
    pub fn stood_still(&self, since: SystemTime) {
        lock(&self.standstills).push(since..SystemTime::now());
    }

    /// All times that [`Self::stood_still`] has recorded.
    #[must_use]
    pub fn standstills(&self) -> Vec<Range<SystemTime>> {
        lock(&self.standstills).clone()
    }

    /// Runs the pending undo commands on nodes that are up again. Returns whether none is left.
    pub fn settle_debts(&self, lab: &Lab) -> bool {
        let owed = std::mem::take(&mut *lock(&self.owed));
        for (node, script) in owed {
            if lab.sh(node, &script, COMMAND).is_err() {
                lock(&self.owed).push((node, script));
            }
        }
        lock(&self.owed).is_empty()
    }
}

fn lock<T>(of: &Mutex<T>) -> MutexGuard<'_, T> {
    of.lock().unwrap_or_else(PoisonError::into_inner)
}

/// One fault's view of the round.
pub struct Scene<'a> {
    pub lab: &'a Lab,
    /// The package under test.
    pub package: &'a Path,
    /// The voter at the round's start.
    pub voter: Node,
    /// The fault's own random generator.
    pub dice: Rng,
    /// The round's events.
    pub story: &'a Story,
    /// Set once the fault has been left unrepaired.
    pub repair: Option<Repair>,
}

impl Scene<'_> {
    /// Adds to the round's story.
    pub fn say(&self, what: impl Into<String>) {
        self.story.say(what);
    }

    /// Sleeps for a random number of seconds in this range: faults vary the moment, and wait for no state.
    pub fn pause(&mut self, from: f64, to: f64) {
        let seconds = self.dice.f64().mul_add(to - from, from);
        std::thread::sleep(Duration::from_secs_f64(seconds));
    }

    /// Returns when the fault is to be repaired: a while after the round's other fault has done its harm.
    pub fn leave_unrepaired(&mut self, repair: Repair) {
        let story = self.story;
        let wait_for_none = |left: &AtomicUsize| {
            while left.load(SeqCst) > 0 {
                std::thread::sleep(Duration::from_millis(200));
            }
        };
        self.repair = Some(repair);
        story
            .unrepaired
            .fetch_add((repair == Repair::Early).into(), SeqCst);
        story.striking.fetch_sub(1, SeqCst);
        wait_for_none(&story.striking);
        match repair {
            Repair::Early => self.pause(10.0, 40.0),
            Repair::Late => {
                wait_for_none(&story.unrepaired);
                // A node takes most of that to boot and to start DRBD.
                self.pause(50.0, 90.0);
            }
        }
    }

    /// A random node.
    pub fn any(&mut self) -> Node {
        NODES[usize::from(self.dice.bool())]
    }

    /// Cuts a node's power. A node that is off stays off.
    pub fn cut(&self, node: Node) -> Result<()> {
        if !self.lab.status()?.node(node).on {
            self.say(format!("{node} is off already"));
            return Ok(());
        }
        self.say(format!("the power of {node} is cut"));
        self.lab.cut(node).map(drop)
    }

    /// Presses the power button of a node that is off.
    pub fn boot(&self, node: Node) -> Result<()> {
        if !self.lab.status()?.node(node).on {
            self.say(format!("{node} is switched on"));
            // The node may be on already.
            let _ = self.lab.boot(node, &[]);
        }
        Ok(())
    }

    /// Runs a shell line in a node. Returns whether the node survived it; a failure on a live node is an error.
    pub fn sh(&self, node: Node, script: &str) -> Result<bool> {
        self.lives(self.lab.sh(node, script, COMMAND), node)
    }

    /// Types a command until it succeeds, as an administrator does who has been told to try again.
    pub fn until_done(&self, node: Node, command: &str) -> Result<()> {
        self.say(format!("{node}# {command}"));
        wait::quietly(&format!("`{command}` to succeed on {node}"), SETTLE, || {
            Ok(match self.lab.sh(node, command, SETTLE) {
                Ok(_) => Seen::Ready(()),
                Err(error) => {
                    // Each try costs the nodes what they need to recover.
                    std::thread::sleep(Duration::from_secs(3));
                    Seen::NotYet(format!("{error:#}"))
                }
            })
        })
    }

    /// The first line of a shell line's output in a node; empty if the node is down.
    pub fn ask(&self, node: Node, script: &str) -> String {
        let said = self.lab.try_run(node, &["sh", "-c", script], COMMAND);
        let said = said.map(|said| said.out).unwrap_or_default();
        said.lines().next().unwrap_or_default().trim().to_owned()
    }

    /// Runs an undo command on a node; if the node is down, once it is up again.
    pub fn undo(&self, node: Node, script: &str) {
        if self.lab.sh(node, script, COMMAND).is_err() {
            lock(&self.story.owed).push((node, script.to_owned()));
        }
    }

    /// Runs a shell line on a node, and undoes it with another after a random number of seconds in this range. Only a
    /// failure on a live node is an error.
    pub fn for_a_while(
        &mut self,
        node: Node,
        script: &str,
        (from, to): (f64, f64),
        back: &str,
    ) -> Result<()> {
        self.sh(node, script)?;
        self.pause(from, to);
        self.undo(node, back);
        Ok(())
    }

    /// Whether the node survived the action. Fails if the action failed on a live node that has not rebooted meanwhile.
    pub fn lives<T>(&self, done: Result<T>, node: Node) -> Result<bool> {
        let Err(error) = done else {
            return Ok(true);
        };
        let why = format!("{error:#}");
        let words = ["went down", "is off (", "is still starting"];
        let died = words.iter().any(|word| why.contains(word))
            || self.lab.status()?.node(node).boot_id.is_none();
        ensure!(died, error.context(format!("hurt {node}")));
        self.say(format!("{node} is not there any more"));
        Ok(false)
    }
}

/// The other fault waits for this one, however it ends.
impl Drop for Scene<'_> {
    fn drop(&mut self) {
        let left = match self.repair {
            None => &self.story.striking,
            Some(Repair::Early) => &self.story.unrepaired,
            Some(Repair::Late) => return,
        };
        left.fetch_sub(1, SeqCst);
    }
}

/// Injects the fault. A failed injection goes into the story and the verdict.
pub fn strike(fault: &super::faults::Fault, after: Duration, mut scene: Scene) -> Result<()> {
    std::thread::sleep(after);
    (fault.strike)(&mut scene)
        .with_context(|| format!("the fault {}", fault.name))
        .inspect_err(|error| scene.say(format!("{error:#}")))
}
