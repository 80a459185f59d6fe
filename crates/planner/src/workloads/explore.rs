//! Every order of events between the voter's agent, Pacemaker, Kubernetes and a peer with one pod.
//!
//! The agent can be frozen or restarted between any two of its actions, and a request can arrive at any time after it
//! was decided. The garbage collector of Kubernetes is not modelled, and a kubelet updates its Node as it starts.

use std::collections::{BTreeSet, HashSet};

use two_node_ha_config::PodFailover;

use super::tests::{pod, view};
use super::{Fencings, Ledger, Pod, Taint, View, WorkloadStep, plan};

const MOST_FENCINGS: u8 = 3;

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
        let cut = |w: &mut Self| {
            (w.kubelet_may_start, w.kubelet_runs, w.container_runs) = (false, false, false)
        };
        let is = |any: &[Membership]| any.contains(&self.membership);
        event(true, &cut);
        event(is(&[Member, FencingRequested, Reset]), &|w| {
            w.membership = Out
        });
        event(is(&[Out, Fenced]), &|w| w.membership = Member);
        event(
            is(&[Member, Out, Fenced]) && self.fencings < MOST_FENCINGS,
            &|w| w.membership = FencingRequested,
        );
        event(is(&[FencingRequested]), &|w| {
            cut(w);
            w.membership = Reset;
        });
        event(is(&[Reset]), &|w| {
            (w.membership, w.fencings) = (Fenced, w.fencings + 1)
        });
        // The peer learns that a voter runs here.
        event(true, &|w| {
            if without != Without::Contacts {
                w.ledger.contact();
            }
            w.kubelet_may_start = true;
        });
        // A member can be the voter for a while, unnoticed by a frozen agent.
        event(is(&[Member]), &|w| w.kubelet_may_start = true);
        event(self.kubelet_may_start && !self.kubelet_runs, &|w| {
            (w.kubelet_runs, w.node_changed) = (true, true)
        });
        let wanted = self
            .pod
            .as_ref()
            .is_some_and(|pod| pod.terminating.is_none());
        event(self.kubelet_runs && wanted, &|w| w.container_runs = true);
        // The taint evicts the pod, or a person deletes it.
        event(wanted, &|w| w.pod.as_mut().unwrap().terminating = Some(30));
        event(true, &|w| {
            w.agent = Agent::Idle;
            w.ledger = Ledger::new(match without {
                Without::SavedLedger => Some(BTreeSet::new()),
                _ => w.ledger.spent().cloned(),
            });
        });
        next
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
            Agent::Asking(view) => {
                let pending = matches!(
                    self.membership,
                    Membership::FencingRequested | Membership::Reset
                );
                let done = (0..self.fencings)
                    .map(|number| number.to_string())
                    .collect();
                Agent::HasHistory(
                    view,
                    Fencings {
                        done,
                        pending: pending && without != Without::Pending,
                        still_out: false,
                    },
                )
            }
            Agent::HasHistory(view, fencings) => {
                let still_out = self.membership == Membership::Fenced || without == Without::Cib;
                Agent::HasCib(
                    view,
                    Fencings {
                        still_out,
                        ..fencings
                    },
                )
            }
            Agent::HasCib(view, fencings) => {
                let fencing = self.ledger.answered(&fencings);
                Agent::Sending(plan(&view, fencing.as_deref(), PodFailover::Fenced))
            }
            Agent::Sending(steps) if steps.is_empty() => Agent::Idle,
            Agent::Sending(mut steps) => {
                match steps.remove(0) {
                    WorkloadStep::Mark { .. }
                        if self.node_changed && without != Without::NodeVersion => {}
                    WorkloadStep::Mark { .. } if self.kubelet_runs => {
                        return Err("a running node is tainted");
                    }
                    WorkloadStep::Mark { .. } => self.taint = Taint::Ours,
                    WorkloadStep::Unmark(_) => self.taint = Taint::Absent,
                    WorkloadStep::Terminate(_) => {
                        self.pod
                            .iter_mut()
                            .for_each(|pod| pod.terminating = Some(30));
                    }
                    WorkloadStep::Delete(_) if self.container_runs => {
                        return Err("a name runs twice");
                    }
                    WorkloadStep::Delete(_) => self.pod = None,
                    WorkloadStep::Release(_)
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
        (0..24)
            .try_for_each(|_| self.act(Without::Nothing))
            .unwrap();
        self
    }
}

fn explore(without: Without) -> Result<HashSet<World>, String> {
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
    let worlds = explore(Without::Nothing).unwrap_or_else(|harm| panic!("{harm}"));
    for world in worlds {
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
        }
    }
}

#[test]
fn each_safeguard_is_needed() {
    for without in [
        Without::Contacts,
        Without::Pending,
        Without::Cib,
        Without::SavedLedger,
        Without::NodeVersion,
    ] {
        assert!(explore(without).is_err(), "{without:?}");
    }
}
