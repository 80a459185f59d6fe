//! Tasks for both nodes at once, and what several commands do with them.

use std::time::{Duration, Instant};

use two_node_ha_config::{Config, VolumeKind};
use two_node_ha_host::snap::membership::JoinSettings;
use two_node_ha_host::snap::{datastore_units, gated_units};
use two_node_ha_host::wait::{self, Printed};

use super::{Answer, Cluster, NodeState, Task};

/// The indexes of [`Nodes`].
pub const HERE: usize = 0;
pub const THERE: usize = 1;

/// The agent may take two minutes to attach a disk that has come back.
const LOOKS_WITHOUT_DISK: u32 = 150;

/// Waits for the answer to a task that has begun.
pub type Pending<'a> = Box<dyn FnOnce() -> Result<Answer, String> + 'a>;

/// The interface to a node on which tasks are done.
pub trait NodeInterface {
    fn ask(&self, task: &Task) -> Result<Answer, String>;

    fn begin(&self, task: &Task) -> Pending<'_> {
        let answer = self.ask(task);
        Box::new(|| answer)
    }
}

/// The two nodes. The first is the one where the command was typed.
pub struct Nodes<'a> {
    pub names: [&'a str; 2],
    pub interfaces: [&'a dyn NodeInterface; 2],
    /// Interval for polling DRBD.
    pub pause: Duration,
    /// The volume that the tasks are about.
    pub volume: VolumeKind,
}

impl<'a> Nodes<'a> {
    pub fn new(names: [&'a str; 2], interfaces: [&'a dyn NodeInterface; 2]) -> Self {
        Self {
            names,
            interfaces,
            pause: Duration::from_secs(1),
            volume: VolumeKind::Datastore,
        }
    }

    /// The state of both nodes.
    pub fn look(&self) -> Result<[NodeState; 2], String> {
        match self.both(|_| Task::Look)? {
            [Answer::State(one), Answer::State(other)] => Ok([*one, *other]),
            _ => Err(self.nonsense(1)),
        }
    }

    /// The state of one node.
    pub fn state(&self, which: usize) -> Result<NodeState, String> {
        match self.ask(which, &Task::Look)? {
            Answer::State(state) => Ok(*state),
            _ => Err(self.nonsense(which)),
        }
    }

    /// Gives the other node this one's secret for DRBD.
    pub fn share_secret(&self, from: usize) -> Result<(), String> {
        let Answer::Secret(secret) = self.ask(from, &Task::Secret(None))? else {
            return Err(self.nonsense(from));
        };
        self.ask(1 - from, &Task::Secret(Some(secret))).map(drop)
    }

    /// Makes a node's backing device. A copy that DRBD has on it stays, unless it is to be overwritten.
    pub fn make_empty_copy(&self, which: usize, overwrite: bool) -> Result<(), String> {
        let Answer::Backing(made) = self.ask(which, &Task::Backing { overwrite })? else {
            return Err(self.nonsense(which));
        };
        if overwrite && made.drbd.is_some_and(|copy| !copy.just_created) {
            self.ask(which, &Task::ForgetCopy)?;
        }
        Ok(())
    }

    /// Has the voter let the other node join Kubernetes.
    pub fn join(&self, voter: usize, settings: JoinSettings) -> Result<(), String> {
        let token = self.text(voter, &Task::JoinToken)?;
        self.ask(1 - voter, &Task::Join { token, settings })
            .map(drop)
    }

    /// The settings with which a node would join again, and the names of those that it would lack.
    pub fn read_settings(&self, which: usize) -> Result<(JoinSettings, Vec<String>), String> {
        match self.ask(which, &Task::OwnSettings)? {
            Answer::Settings(own, uncarried) => Ok((own, uncarried)),
            _ => Err(self.nonsense(which)),
        }
    }

    /// Restarts the services that keep objects of the datastore in memory. Without the token they only stop.
    pub fn empty_caches(&self, which: usize, config: &Config) -> Result<(), String> {
        let (databases, mut units) = (datastore_units(config), gated_units(config));
        units.retain(|unit| !databases.contains(unit) && !unit.ends_with("containerd.service"));
        let mut words = vec!["systemctl", "try-restart"];
        words.extend(units.iter().map(String::as_str));
        self.run(which, &words, Duration::from_secs(300)).map(drop)
    }

    /// Runs a program, and returns its output.
    pub fn run(&self, which: usize, words: &[&str], within: Duration) -> Result<String, String> {
        let words = words.iter().map(ToString::to_string).collect();
        self.text(which, &Task::Run { words, within })
    }

    /// Runs a command of two-node-ha, and prints its output.
    pub fn command(&self, which: usize, words: &[&str]) -> Result<(), String> {
        let words = words.iter().map(ToString::to_string).collect();
        self.ask(which, &Task::Command(words)).map(drop)
    }

    /// The answer to a task that returns a text.
    pub fn text(&self, which: usize, task: &Task) -> Result<String, String> {
        match self.ask(which, task)? {
            Answer::Text(text) => Ok(text),
            _ => Err(self.nonsense(which)),
        }
    }

    /// The answer to a task that returns what the node lacks.
    pub fn lacking(&self, which: usize, task: &Task) -> Result<Vec<String>, String> {
        match self.ask(which, task)? {
            Answer::Lacking(all) => Ok(all),
            _ => Err(self.nonsense(which)),
        }
    }

    /// Gives the other node this one's key for Corosync.
    pub fn share_key(&self, from: usize) -> Result<(), String> {
        let Answer::Key(key) = self.ask(from, &Task::Key(None))? else {
            return Err(self.nonsense(from));
        };
        self.ask(1 - from, &Task::Key(Some(key))).map(drop)
    }

    /// Gives the other node this one's certificate for the witness.
    pub fn share_certificate(&self, from: usize) -> Result<(), String> {
        let Answer::Certificate(own) = self.ask(from, &Task::Certificate(None))? else {
            return Err(self.nonsense(from));
        };
        self.ask(1 - from, &Task::Certificate(Some(own))).map(drop)
    }

    /// Has both DRBDs take the secret. If the link drops between the two nodes' changes, the node that already requires
    /// it stops connecting. The second pass reconnects that node, and otherwise changes nothing.
    pub fn adjust(&self) -> Result<(), String> {
        (0..2).try_for_each(|_| self.both(|_| Task::Adjust).map(drop))
    }

    pub fn ask(&self, which: usize, task: &Task) -> Result<Answer, String> {
        let answer = self.interfaces[which].ask(task);
        answer.map_err(|why| format!("{}: {why}", self.names[which]))
    }

    /// Gives both nodes a task at once, and waits for both.
    pub fn both(&self, task: impl Fn(usize) -> Task) -> Result<[Answer; 2], String> {
        let begun = [HERE, THERE].map(|which| (which, self.interfaces[which].begin(&task(which))));
        let [one, other] = begun
            .map(|(which, answer)| answer().map_err(|why| format!("{}: {why}", self.names[which])));
        match (one, other) {
            (Ok(one), Ok(other)) => Ok([one, other]),
            (Err(one), Err(other)) => Err(format!("{one}\n{other}")),
            (Err(why), Ok(_)) | (Ok(_), Err(why)) => Err(why),
        }
    }

    pub fn nonsense(&self, which: usize) -> String {
        let name = self.names[which];
        format!("{name} sent an unexpected answer: install the same two-node-ha on both")
    }

    pub fn exchange_keys(&self) -> Result<(), String> {
        let [Answer::Bundle(one), Answer::Bundle(other)] = self.both(|_| Task::Export)? else {
            return Err(self.nonsense(0));
        };
        let bundles = [other, one];
        self.both(|which| Task::Import(bundles[which].clone()))
            .map(drop)
    }

    /// Waits until Pacemaker has both nodes online. One of them may have elected itself before the other has started.
    pub fn wait_until_joined(&self, which: usize, within: Duration) -> Result<(), String> {
        let joined = wait::until(wait::deadline(within), self.pause, || {
            Ok::<_, String>((self.state(which)?.cluster != Cluster::Apart).then_some(()))
        })?;
        joined.ok_or_else(|| {
            format!(
                "{} has not joined Pacemaker's cluster. Is corosync.port open between the nodes? `journalctl -u corosync \
                 -u pacemaker` on both says more",
                self.names[1 - which]
            )
        })
    }

    pub fn wait_until_connected(
        &self,
        which: usize,
        within: Duration,
        say: &mut dyn FnMut(&str),
    ) -> Result<(), String> {
        self.wait(
            which,
            "to find the other node",
            Some(within),
            |is| is.connected,
            say,
        )
    }

    pub fn wait_until_equal(&self, which: usize, say: &mut dyn FnMut(&str)) -> Result<(), String> {
        self.wait(
            which,
            &format!("to copy {}", self.volume),
            None,
            |is| is.equal,
            say,
        )
    }

    fn wait(
        &self,
        which: usize,
        what: &str,
        within: Option<Duration>,
        arrived: impl Fn(&Replication) -> bool,
        say: &mut dyn FnMut(&str),
    ) -> Result<(), String> {
        let (mut first, mut stall) = (None, wait::Stall::default());
        let (mut last, mut looks_without_disk) = (String::new(), 0);
        let mut printed = Printed::default();
        let over = wait::until(within.and_then(wait::deadline), self.pause, || {
            let Answer::Replication {
                connected,
                equal,
                lacks_disk,
                done,
                summary,
            } = self.ask(which, &Task::Replication)?
            else {
                return Err(self.nonsense(which));
            };
            if arrived(&Replication { connected, equal }) {
                return Ok(Some(()));
            }
            stall.check(done, Instant::now())?;
            looks_without_disk = if lacks_disk {
                looks_without_disk + 1
            } else {
                0
            };
            if looks_without_disk > LOOKS_WITHOUT_DISK {
                return Err(format!(
                    "DRBD has failed {what}, because a disk has failed ({summary}). See `two-node-ha status`"
                ));
            }
            last = summary;
            let words = match done {
                Some(done) if !equal => {
                    let (at, from) = *first.get_or_insert((Instant::now(), done));
                    let left = left(done - from, 100.0 - done, at.elapsed());
                    let left = left.map_or(String::new(), |left| format!(", {left} left"));
                    format!("      {done:.0} % are copied{left}")
                }
                _ => format!("      waiting for DRBD {what}"),
            };
            if printed.is_new(&words) {
                say(&words);
            }
            Ok(None)
        })?;
        over.ok_or_else(|| {
            format!(
                "{}: DRBD has failed {what} ({last}). Is the port of {} open between the nodes? `journalctl \
                 -k` on both says more",
                self.names[which], self.volume.port_key()
            )
        })
    }
}

/// The states of DRBD that are waited for.
struct Replication {
    connected: bool,
    equal: bool,
}

/// Estimates the remaining time from the rate so far.
fn left(done: f32, rest: f32, took: Duration) -> Option<String> {
    (done > 0.5).then(|| {
        let left = took.mul_f32((rest / done).max(0.0)).as_secs();
        match left {
            0..90 => format!("{left} s"),
            90..5400 => format!("{} min", left / 60),
            _ => format!("{} h", left / 3600),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_onto_a_disk_that_has_failed_is_not_waited_for() {
        struct Diskless(std::cell::Cell<u32>);
        impl NodeInterface for Diskless {
            fn ask(&self, _: &Task) -> Result<Answer, String> {
                assert!(self.0.replace(self.0.get() + 1) < 1000, "it goes on");
                Ok(Answer::Replication {
                    connected: true,
                    equal: false,
                    lacks_disk: true,
                    done: None,
                    summary: String::new(),
                })
            }
        }
        let node = Diskless(0.into());
        let nodes = Nodes {
            pause: Duration::ZERO,
            ..Nodes::new(["haone", "hatwo"], [&node, &node])
        };
        assert!(
            nodes
                .wait_until_equal(HERE, &mut |_| {})
                .unwrap_err()
                .contains("a disk has failed")
        );
    }

    #[test]
    fn the_remainder_is_shown_in_a_readable_unit() {
        let left = |done, rest, seconds| left(done, rest, Duration::from_secs(seconds));
        assert_eq!(left(0.1, 99.9, 10), None);
        assert_eq!(left(50.0, 50.0, 30).unwrap(), "30 s");
        assert_eq!(left(10.0, 90.0, 60).unwrap(), "9 min");
        assert_eq!(left(1.0, 99.0, 600).unwrap(), "16 h");
    }
}
