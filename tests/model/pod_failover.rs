//! Every order of events between the voter's agent, Pacemaker, Kubernetes and a peer with one pod.
//!
//! The agent can be frozen or restarted between any two of its actions, and a request can arrive at any time after it
//! was decided. The garbage collector of Kubernetes is not modelled, and a kubelet updates its Node as it starts.
//!
//! With a witness, a fencing resets only a peer that has had a quorum since its boot and has not stopped its cluster
//! services. Pacemaker fences any other after its own start, and a person may ask for that at any time. Two things are
//! taken for granted: Pacemaker misses a node before that has booted again, and a person who has a cleanly stopped
//! node fenced leaves the agent the time to see that it has joined and left.

use std::collections::{BTreeSet, HashSet};

use two_node_ha_config::PodFailover;
use two_node_ha_planner::workloads::{
    Fencings, Ledger, Pod, Presence, Taint, Ticket, View, Watchdog, WorkloadStep, plan,
};
use two_node_ha_planner::world::workloads::{pod, view};

const MOST_FENCINGS: u8 = 3;
const MOST_RUNS: u8 = 2;
const MOST_JOINS: u8 = 2;
const MOST_TICKETS: u8 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Membership {
    Member,
    /// Left cleanly, or lost.
    Out,
    FencingRequested,
    /// The node has lost its power, and the device has not answered yet.
    Reset,
    Fenced,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Agent {
    Idle,
    Viewed(View),
    Asking(View),
    HasHistory(View, Fencings),
    HasCib(View, Fencings),
    Sending(Vec<WorkloadStep>),
    /// The server has answered that the pod terminates. These steps are left.
    Terminated(Vec<WorkloadStep>),
    /// After that, the CIB has had the peer as fenced.
    StillFenced(Vec<WorkloadStep>),
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct World {
    membership: Membership,
    fencings: u8,
    /// Whether the peer's gate is open in its current boot.
    kubelet_may_start: bool,
    kubelet_runs: bool,
    container_runs: bool,
    pod: Option<Pod>,
    taint: Taint,
    /// Whether the Node object has another version than in the agent's view.
    node_changed: bool,
    ledger: Ledger,
    agent: Agent,
    witness: Option<Witness>,
    shutdown: Option<Shutdown>,
}

/// What matters only if the peer may shut down, and say so.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct Shutdown {
    /// Whether its kubelet and its containers have ended for this boot.
    is_halted: bool,
    joins: u8,
    tickets: u8,
    /// The ticket of a message that has been sent. It may arrive at any time, also after the next boot.
    under_way: Option<Ticket>,
}

/// What matters only with a witness.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct Witness {
    most_fencings: u8,
    /// Whether the peer resets itself before a fencing ends.
    armed: bool,
    /// Whether the CIB says that the peer has left cleanly.
    left: bool,
    /// The number of Pacemaker's restarts on this node, and of the fencings that its history has lost by them.
    run: u8,
    forgotten: u8,
    /// The fencings that a person has confirmed.
    confirmed: BTreeSet<String>,
    /// Whether the agent has yet to notice that the peer has joined, or that it has left.
    unnoticed_join: bool,
    unnoticed_leave: bool,
}

/// A safeguard that the exploration can leave out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Without {
    Nothing,
    Contacts,
    Pending,
    Cib,
    SavedLedger,
    NodeVersion,
    /// A watchdog's fencing counts like a device's.
    Membership,
    /// A membership in an earlier run of Pacemaker counts.
    Run,
    /// A membership from before a clean leave counts.
    Leave,
    /// A membership from before a contact counts.
    NewMembership,
    /// A halt counts after a contact.
    SpentHalt,
    /// A halt needs no ticket.
    Ticket,
    /// A halt counts after the peer has joined again.
    Join,
    /// A pod is deleted in the turn that has had it terminate, without another look at the CIB.
    SecondCib,
    /// The same without another look at the ledger.
    SecondLedger,
}

impl World {
    /// The worlds after one event outside the agent's turn.
    fn events(&self, without: Without) -> Vec<Self> {
        use Membership::{Fenced, FencingRequested, Member, Out, Reset};
        let mut next = Vec::new();
        let mut event = |possible: bool, change: &dyn Fn(&mut Self)| {
            if possible {
                let mut world = self.clone();
                change(&mut world);
                next.push(world);
            }
        };
        let is = |any: &[Membership]| any.contains(&self.membership);
        let witness = self.witness.as_ref();
        // With a witness, the peer's boot takes longer than Pacemaker needs to miss it.
        event(witness.is_none() || !is(&[Member]), &Self::cut);
        event(is(&[Member, FencingRequested, Reset]), &|w| {
            w.membership = Out
        });
        let shutdown = self.shutdown.as_ref();
        event(
            is(&[Out, Fenced]) && shutdown.is_none_or(|x| x.joins < MOST_JOINS),
            &|w| {
                w.membership = Member;
                w.shutdown.iter_mut().for_each(|x| x.joins += 1);
                w.with_witness(|x| {
                    (x.armed, x.left) = (true, false);
                    (x.unnoticed_join, x.unnoticed_leave) = (true, false);
                });
            },
        );
        let most = witness.map_or(shutdown.map_or(MOST_FENCINGS, |_| 1), |x| x.most_fencings);
        let too_soon = witness.is_some_and(|x| x.left && (x.unnoticed_join || x.unnoticed_leave));
        event(
            is(&[Member, Out, Fenced]) && self.fencings < most && !too_soon,
            &|w| {
                w.membership = FencingRequested;
                w.with_witness(|x| x.left = false);
            },
        );
        event(is(&[FencingRequested]), &|w| {
            if witness.is_none_or(|x| x.armed) {
                w.cut();
            }
            w.membership = Reset;
        });
        if let Some(witness) = witness {
            // The peer stops its cluster services. Its containers run on.
            event(is(&[Member]), &|w| {
                w.membership = Out;
                w.with_witness(|x| (x.armed, x.left, x.unnoticed_leave) = (false, true, true));
            });
            // Pacemaker starts again here, and has not seen the peer.
            event(!is(&[Member]) && witness.run + 1 < MOST_RUNS, &|w| {
                w.membership = Out;
                w.with_witness(|x| {
                    (x.run, x.forgotten, x.left) = (x.run + 1, self.fencings, false);
                });
            });
            event(is(&[Out, Fenced]) && self.fencings < most, &Self::confirm);
        }
        event(is(&[Reset]), &|w| {
            (w.membership, w.fencings) = (Fenced, w.fencings + 1)
        });
        event(shutdown.is_some_and(|x| !x.is_halted), &|w| {
            (w.kubelet_runs, w.container_runs) = (false, false);
            w.shutdown.iter_mut().for_each(|x| x.is_halted = true);
        });
        event(
            shutdown.is_some_and(|x| x.is_halted && x.tickets < MOST_TICKETS),
            &|w| {
                let x = w.shutdown.as_mut().unwrap();
                x.tickets += 1;
                let ticket = Ticket {
                    id: format!("halt {}", x.tickets),
                    join: read_join(x, without),
                };
                w.ledger.issue(x.under_way.insert(ticket).clone());
            },
        );
        event(shutdown.is_some_and(|x| x.under_way.is_some()), &|w| {
            let ticket = w.shutdown.as_mut().unwrap().under_way.take().unwrap();
            if without == Without::Ticket {
                w.ledger.issue(ticket.clone());
            }
            w.ledger.note_halt(&ticket.id);
        });
        // The peer learns that a voter runs here.
        event(true, &|w| {
            let halt = w.ledger.halt().cloned();
            let member_in = w.ledger.member_in().map(str::to_owned);
            if without != Without::Contacts {
                w.ledger.contact();
            }
            if without == Without::SpentHalt {
                w.ledger = Ledger::new(Some(w.history(without).done)).with_halt(halt);
            }
            if without == Without::NewMembership {
                let spent = w.history(without).done;
                w.ledger = Ledger::new(Some(spent)).with_member_in(member_in);
            }
            if w.membership == Member {
                w.with_witness(|x| x.unnoticed_join = false);
            }
            w.kubelet_may_start = true;
        });
        // A member can be the voter for a while, unnoticed by a frozen agent.
        event(is(&[Member]), &|w| w.kubelet_may_start = true);
        let is_halted = shutdown.is_some_and(|x| x.is_halted);
        event(
            self.kubelet_may_start && !self.kubelet_runs && !is_halted,
            &|w| (w.kubelet_runs, w.node_changed) = (true, true),
        );
        let wanted = self
            .pod
            .as_ref()
            .is_some_and(|pod| pod.terminating.is_none());
        event(self.kubelet_runs && wanted, &|w| w.container_runs = true);
        // The taint evicts the pod, or a person deletes it.
        event(wanted, &|w| w.pod.as_mut().unwrap().terminating = Some(30));
        event(true, &|w| {
            w.agent = Agent::Idle;
            let member_in = w.ledger.member_in().map(str::to_owned);
            let spent = match without {
                Without::SavedLedger => Some(BTreeSet::new()),
                _ => w.ledger.spent().cloned(),
            };
            let halt = w.ledger.halt().cloned();
            w.ledger = Ledger::new(spent).with_member_in(member_in).with_halt(halt);
        });
        next
    }

    fn with_witness(&mut self, change: impl FnOnce(&mut Witness)) {
        if let Some(witness) = &mut self.witness {
            change(witness);
        }
    }

    /// The peer loses its power, or is reset.
    fn cut(&mut self) {
        (
            self.kubelet_may_start,
            self.kubelet_runs,
            self.container_runs,
        ) = (false, false, false);
        self.with_witness(|x| x.armed = false);
        // Corosync counts a node that has booted as a new member.
        if self
            .shutdown
            .as_mut()
            .is_some_and(|x| std::mem::take(&mut x.is_halted))
            && self.membership == Membership::Member
        {
            self.membership = Membership::Out;
        }
    }

    /// A person switches the peer off, and confirms that.
    fn confirm(&mut self) {
        self.cut();
        let id = self.fencings.to_string();
        (self.membership, self.fencings) = (Membership::Fenced, self.fencings + 1);
        self.with_witness(|x| {
            x.left = false;
            x.confirmed.insert(id);
        });
    }

    /// The fencer's history.
    fn history(&self, without: Without) -> Fencings {
        let pending = matches!(
            self.membership,
            Membership::FencingRequested | Membership::Reset
        );
        let witness = self.witness.as_ref();
        let first = witness.map_or(0, |x| x.forgotten);
        let watchdog = witness.map(|x| Watchdog {
            run: x.run.to_string(),
            peer: Presence::Other,
            confirmed: x.confirmed.clone(),
        });
        Fencings {
            done: (first..self.fencings).map(|n| n.to_string()).collect(),
            pending: pending && without != Without::Pending,
            still_out: false,
            join: None,
            watchdog: watchdog.filter(|_| without != Without::Membership),
        }
    }

    /// Adds what the CIB says. `None` if Pacemaker has started again since the history was read.
    fn with_cib(&self, mut fencings: Fencings, without: Without) -> Option<Fencings> {
        fencings.join = self.shutdown.as_ref().map(|x| read_join(x, without));
        fencings.still_out = self.membership == Membership::Fenced || without == Without::Cib;
        if let Some((watchdog, witness)) = fencings.watchdog.as_mut().zip(self.witness.as_ref()) {
            if watchdog.run != witness.run.to_string() {
                return None;
            }
            if without == Without::Run {
                watchdog.run.clear();
            }
            if self.membership == Membership::Member {
                watchdog.peer = Presence::Member;
            } else if witness.left && without != Without::Leave {
                watchdog.peer = Presence::Left;
            }
        }
        Some(fencings)
    }

    /// The agent's next action. An error names the harm that it does.
    fn act(&mut self, without: Without) -> Result<(), &'static str> {
        self.agent = match std::mem::replace(&mut self.agent, Agent::Idle) {
            Agent::Idle => {
                self.node_changed = false;
                Agent::Viewed(view(self.taint, self.pod.as_slice()))
            }
            Agent::Viewed(view) => {
                self.ledger.asking();
                Agent::Asking(view)
            }
            Agent::Asking(view) => Agent::HasHistory(view, self.history(without)),
            Agent::HasHistory(view, fencings) => match self.with_cib(fencings, without) {
                Some(fencings) => Agent::HasCib(view, fencings),
                None => Agent::Idle,
            },
            Agent::HasCib(view, fencings) => {
                let fencing = self.ledger.answered(&fencings);
                if self.with_cib(self.history(without), without) == Some(fencings)
                    && self.ledger.spent().is_some()
                {
                    self.with_witness(|x| x.unnoticed_leave = false);
                }
                Agent::Sending(plan(&view, fencing.as_deref(), PodFailover::Fenced))
            }
            Agent::Terminated(steps) => {
                let is_fenced = self.membership == Membership::Fenced;
                match is_fenced || without == Without::SecondCib {
                    true => Agent::StillFenced(steps),
                    false => Agent::Sending(steps),
                }
            }
            Agent::StillFenced(steps) => {
                let run = self.witness.as_ref().map(|x| x.run.to_string());
                let holds = self.ledger.still_holds(run.as_deref());
                let pod = (self.pod.clone()).filter(|_| holds || without == Without::SecondLedger);
                Agent::Sending(
                    pod.map(WorkloadStep::Delete)
                        .into_iter()
                        .chain(steps)
                        .collect(),
                )
            }
            Agent::Sending(steps) if steps.is_empty() => Agent::Idle,
            Agent::Sending(mut steps) => {
                match steps.remove(0) {
                    WorkloadStep::Close(_) | WorkloadStep::Mark { .. }
                        if self.node_changed && without != Without::NodeVersion => {}
                    WorkloadStep::Close(_) | WorkloadStep::Mark { .. } if self.kubelet_runs => {
                        return Err("a running node is tainted");
                    }
                    WorkloadStep::Close(_) => self.taint = Taint::Closed,
                    WorkloadStep::Mark { .. } => self.taint = Taint::Ours,
                    WorkloadStep::Unmark(_) => self.taint = Taint::Absent,
                    WorkloadStep::Terminate(_) => {
                        self.pod
                            .iter_mut()
                            .for_each(|pod| pod.terminating = Some(30));
                        self.agent = Agent::Terminated(steps);
                        return Ok(());
                    }
                    WorkloadStep::Delete(_) if self.container_runs => {
                        return Err("a name runs twice");
                    }
                    WorkloadStep::Delete(_) => self.pod = None,
                    WorkloadStep::Release(_)
                    | WorkloadStep::Withdraw(_)
                    | WorkloadStep::SetUnready(_)
                    | WorkloadStep::SetNodeUnready(_) => {}
                }
                Agent::Sending(steps)
            }
        };
        Ok(())
    }

    /// The world after the agent has had three undisturbed turns.
    fn settled(mut self) -> Self {
        (0..30)
            .try_for_each(|_| self.act(Without::Nothing))
            .unwrap();
        self
    }
}

fn read_join(shutdown: &Shutdown, without: Without) -> String {
    match without {
        Without::Join => String::new(),
        _ => shutdown.joins.to_string(),
    }
}

/// `witness` is the number of fencings with a witness, if there is one.
fn explore(without: Without, witness: Option<u8>) -> Result<HashSet<World>, String> {
    explore_with(without, witness, None)
}

fn explore_with(
    without: Without,
    witness: Option<u8>,
    shutdown: Option<Shutdown>,
) -> Result<HashSet<World>, String> {
    let mut open = vec![World {
        membership: Membership::Member,
        fencings: 0,
        kubelet_may_start: true,
        kubelet_runs: true,
        container_runs: true,
        pod: Some(Pod {
            keeps_name: true,
            ..pod("db-0", "beta")
        }),
        taint: Taint::Absent,
        node_changed: false,
        ledger: Ledger::new(None),
        agent: Agent::Idle,
        shutdown,
        witness: witness.map(|most_fencings| Witness {
            most_fencings,
            armed: true,
            ..Witness::default()
        }),
    }];
    let mut seen = HashSet::new();
    while let Some(world) = open.pop() {
        let mut acted = world.clone();
        acted
            .act(without)
            .map_err(|harm| format!("{harm}: {world:#?}"))?;
        let next = world.events(without).into_iter().chain([acted]);
        open.extend(next.filter(|world| seen.insert(world.clone())));
    }
    Ok(seen)
}

#[test]
fn no_order_of_events_frees_the_name_of_a_running_pod_or_leaves_a_taint() {
    holds(None);
}

#[test]
fn with_a_witness_pods_move_after_the_fencing_of_a_member_or_a_confirmation_and_never_run_twice() {
    holds(Some(1));
}

/// Returns the number of worlds.
pub fn holds(witness: Option<u8>) -> usize {
    let worlds = explore(Without::Nothing, witness).unwrap_or_else(|harm| panic!("{harm}"));
    let (count, witness) = (worlds.len(), witness.is_some());
    // An undisturbed agent ends its turn, in another one of these worlds.
    for world in worlds
        .into_iter()
        .filter(|w| !witness || w.agent == Agent::Idle)
    {
        let mut world = world.settled();
        assert!(
            !world.kubelet_may_start || world.taint == Taint::Absent,
            "{world:#?}"
        );
        // Whatever came before, the next fencing of a member moves its pod.
        if world.membership == Membership::Member {
            (world.membership, world.fencings) = (Membership::Fenced, world.fencings + 1);
            (world.kubelet_runs, world.container_runs) = (false, false);
            let world = world.settled();
            assert_eq!((world.taint, world.pod), (Taint::Ours, None));
        } else if witness && world.membership == Membership::Out {
            world.confirm();
            let world = world.settled();
            assert_eq!((world.taint, world.pod), (Taint::Ours, None));
        }
    }
    count
}

#[test]
fn each_safeguard_is_needed() {
    for without in [
        Without::Contacts,
        Without::Pending,
        Without::Cib,
        Without::SavedLedger,
        Without::NodeVersion,
        Without::SecondCib,
        Without::SecondLedger,
    ] {
        assert!(explore(without, None).is_err(), "{without:?}");
    }
}

#[test]
fn each_safeguard_for_a_watchdogs_fencing_is_needed() {
    for without in [
        Without::Membership,
        Without::Run,
        Without::Leave,
        Without::NewMembership,
    ] {
        assert!(explore(without, Some(1)).is_err(), "{without:?}");
    }
}

#[test]
fn a_halt_moves_the_pods_and_never_frees_the_name_of_one_that_runs() {
    let worlds = explore_with(Without::Nothing, None, Some(Shutdown::default()));
    let mut moved = 0;
    for world in worlds.unwrap_or_else(|harm| panic!("{harm}")) {
        let join = world.shutdown.as_ref().map(|x| x.joins.to_string());
        let counts = world
            .ledger
            .halt()
            .is_some_and(|halt| Some(&halt.join) == join.as_ref());
        if counts
            && world.fencings == 0
            && world.membership == Membership::Out
            && world.agent == Agent::Idle
        {
            let world = world.settled();
            assert_eq!((world.taint, world.pod), (Taint::Ours, None));
            moved += 1;
        }
    }
    assert!(moved > 0);
}

#[test]
fn each_safeguard_for_a_halt_is_needed() {
    for without in [Without::SpentHalt, Without::Ticket, Without::Join] {
        assert!(
            explore_with(without, None, Some(Shutdown::default())).is_err(),
            "{without:?}"
        );
    }
}
