//! Both keepers of the votes and the orders between them, program by program in every order. On a node that is short of
//! processor time, one program takes as long as a whole step of the peer, and an order outlives its time limit.
//!
//! The members stay the same, no quorum device runs, and no node hands its vote over.

use std::cell::{Cell, OnceCell};
use std::collections::{HashSet, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::rc::Rc;

use two_node_ha_command::{Exit, Output};
use two_node_ha_peer::client;
use two_node_ha_planner::keepers::Next;
use two_node_ha_planner::keepers::quorum::{Device, PeerAgent, Resume, Step, View, decide};

use super::votequorum::Pair;
use super::*;

/// The node with the lower id, which evens the votes.
const LEADER: usize = 0;
const OTHER: usize = 1;

/// What the programs and orders of one job have answered so far. `None` is a failure.
type Answers = Vec<Option<Rc<str>>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Task {
    Keep { has_waited: bool },
    Waive { is_awaited: bool },
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Job {
    node: usize,
    task: Task,
    answers: Answers,
}

/// Runs a job from its beginning with the answers that it has had, and then one more program.
#[derive(Debug)]
struct Replay<'a> {
    pair: &'a Pair,
    job: &'a Job,
    calls: Cell<usize>,
    /// The answer of that program.
    fresh: OnceCell<Option<Rc<str>>>,
    has_ordered: Cell<bool>,
}

impl Replay<'_> {
    /// Later programs fail, which ends the job for now.
    fn answer(&self, run: impl FnOnce() -> Option<Rc<str>>) -> Option<Rc<str>> {
        let nth = self.calls.replace(self.calls.get() + 1);
        match nth == self.job.answers.len() {
            true => self.fresh.get_or_init(run).clone(),
            false => self.job.answers.get(nth).cloned().flatten(),
        }
    }
}

impl Runner for Replay<'_> {
    fn run(&self, call: &Call) -> Result<Output, two_node_ha_command::Error> {
        let answer = self.answer(|| {
            let output = self.pair.on(self.job.node).run(call).unwrap();
            (output.exit == Exit::Code(0)).then(|| String::from_utf8_lossy(&output.stdout).into())
        });
        Ok(Output {
            exit: Exit::Code(answer.is_none().into()),
            stdout: answer.unwrap_or_default().as_bytes().into(),
            stderr: Vec::new(),
        })
    }

    fn read(&self, path: &Path) -> std::io::Result<Vec<u8>> {
        panic!("{} is read", path.display())
    }
}

impl Peer for Replay<'_> {
    fn ask(&self, request: &Request, _: Duration) -> Result<Response, client::Error> {
        let is_waiver =
            matches!(request, Request::Order { order, .. } if *order == Order::WaiveWitness);
        let send = || {
            self.has_ordered.set(true);
            None
        };
        match is_waiver && self.answer(send).is_none() {
            true => Ok(Response::Refused {
                reason: String::new(),
            }),
            false => Ok(Response::Taken),
        }
    }

    fn fetch(&self, _: &Request, _: &Path, _: Duration) -> Result<Response, client::Error> {
        panic!("nothing is fetched")
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct World {
    pair: Pair,
    /// The keeper of each node, and then the orders that have been sent.
    jobs: Vec<Job>,
    /// How many more orders may outlive their time limit.
    time_outs: u8,
    /// How many more times a keeper may find that the votes have been the same for long.
    waits: u8,
}

struct Exploration {
    config: Config,
    /// Whether a node's keeper and its orders take turns, as `Board::vote_change` has them do.
    takes_turns: bool,
    obey: fn(&dyn Runner) -> Result<(), Error>,
}

impl Exploration {
    fn keep(&self, replay: &Replay<'_>, has_waited: bool) -> Result<(), Error> {
        let votes = read_votes(replay, COMMAND)?;
        let view = View {
            is_witness_waived: votes.are_even() && is_witness_waived(replay)?,
            votes,
            device: Device::Runs,
            has_only_copy: false,
            is_drbd_apart: false,
            is_fencing: false,
            has_consent: false,
            has_waited,
            peer_agent: PeerAgent::Helps,
            is_pause_deferred: false,
            is_reset_overdue: false,
            resume: Resume::Needless,
        };
        match decide(&Some(view)) {
            Next::Take(Step::EvenVotes, _) => even_votes(replay, replay, &self.config),
            Next::Take(Step::OutweighPeer(votes), _) => set_own_votes(replay, votes),
            Next::Take(Step::CountWitness, _) => count_witness(replay),
            _ => Ok(()),
        }
    }

    /// The world after the next program of a job, unless that job has to wait.
    fn advance(&self, world: &World, index: usize) -> Option<World> {
        let job = &world.jobs[index];
        if index == LEADER && world.find_awaited().is_some() {
            return None;
        }
        let mut next = world.clone();
        let is_at_work = |other: &Job| other.node == job.node && !other.answers.is_empty();
        if self.takes_turns && job.answers.is_empty() && world.jobs.iter().any(is_at_work) {
            next.end(index, false);
            return Some(next);
        }
        let replay = Replay {
            pair: &next.pair,
            job,
            calls: Cell::new(0),
            fresh: OnceCell::new(),
            has_ordered: Cell::new(false),
        };
        let result = match job.task {
            Task::Keep { has_waited } => self.keep(&replay, has_waited),
            Task::Waive { .. } => (self.obey)(&replay),
        };
        let (calls, fresh) = (replay.calls.get(), replay.fresh.get().cloned());
        if replay.has_ordered.get() {
            next.jobs.push(Job {
                node: OTHER,
                task: Task::Waive { is_awaited: true },
                answers: Vec::new(),
            });
        } else if calls > job.answers.len() + 1 {
            next.jobs[index].answers.extend(fresh);
        } else {
            next.end(index, result.is_ok());
        }
        Some(next)
    }

    /// Returns whether the votes can become even. The model of Corosync fails the test if a node loses its quorum.
    fn explore(&self, pair: Pair) -> bool {
        let keeper = |node| Job {
            node,
            task: Task::Keep { has_waited: false },
            answers: Vec::new(),
        };
        let mut open = VecDeque::from([World {
            pair,
            jobs: vec![keeper(LEADER), keeper(OTHER)],
            time_outs: 1,
            waits: 2,
        }]);
        let (hasher, mut seen, mut ends_even) = (RandomState::new(), HashSet::new(), false);
        while let Some(world) = open.pop_front() {
            if !seen.insert(hasher.hash_one(&world)) {
                continue;
            }
            ends_even = ends_even
                || read_votes(&world.pair.on(LEADER), COMMAND).is_ok_and(|votes| votes.are_even());
            open.extend((0..world.jobs.len()).filter_map(|index| self.advance(&world, index)));
            open.extend((LEADER..=OTHER).filter_map(|node| world.have_waited(node)));
            open.extend(world.time_out());
        }
        ends_even
    }
}

impl World {
    fn find_awaited(&self) -> Option<usize> {
        let awaited = Task::Waive { is_awaited: true };
        self.jobs.iter().position(|job| job.task == awaited)
    }

    fn end(&mut self, index: usize, is_done: bool) {
        match self.jobs[index].task {
            Task::Keep { .. } => {
                self.jobs[index].task = Task::Keep { has_waited: false };
                self.jobs[index].answers.clear();
            }
            Task::Waive { is_awaited } => {
                self.jobs.remove(index);
                if is_awaited {
                    self.jobs[LEADER].answers.push(is_done.then(|| "".into()));
                }
            }
        }
    }

    fn have_waited(&self, node: usize) -> Option<Self> {
        let mut next = self.clone();
        next.waits = self.waits.checked_sub(1)?;
        next.jobs[node].task = Task::Keep { has_waited: true };
        self.jobs[node].answers.is_empty().then_some(next)
    }

    /// The leader gives up waiting, and the peer carries the order out all the same.
    fn time_out(&self) -> Option<Self> {
        let mut next = self.clone();
        next.time_outs = self.time_outs.checked_sub(1)?;
        next.jobs[self.find_awaited()?].task = Task::Waive { is_awaited: false };
        next.jobs[LEADER].answers.push(None);
        Some(next)
    }
}

/// A pair whose nodes have just met again, with so many votes for the leader and for the other node.
fn rejoin(votes: [u32; 2]) -> Pair {
    let pair = Pair::after_loss();
    take_second_vote(&pair.on(LEADER)).unwrap();
    pair.join();
    if votes[OTHER] > votes[LEADER] {
        pair.swap_nodes();
    }
    let heavier = usize::from(votes[OTHER] > votes[LEADER]);
    set_own_votes(&pair.on(heavier), votes[heavier]).unwrap();
    pair
}

fn explore(weaken: fn(&mut Exploration)) {
    let mut exploration = Exploration {
        config: two_node_ha_planner::world::config(),
        takes_turns: true,
        obey: obey_waiver,
    };
    weaken(&mut exploration);
    for votes in [[2, 1], [1, 2], [3, 1], [1, 3]] {
        assert!(exploration.explore(rejoin(votes)), "{votes:?}");
    }
}

#[test]
fn no_node_loses_its_quorum_however_slow_each_agent_is() {
    explore(|_| {});
}

#[test]
#[should_panic = "loses its quorum"]
fn a_keeper_must_not_work_beside_an_order() {
    explore(|all| all.takes_turns = false);
}

#[test]
#[should_panic = "loses its quorum"]
fn a_late_order_must_not_take_a_vote_again() {
    explore(|all| all.obey = waive_witness);
}
