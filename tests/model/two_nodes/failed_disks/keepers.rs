//! The keeper of the lead, from the real [`decide()`], and what the keeper of the disk does with one that has returned.

use two_node_ha_drbd::lead::{follow, report};
use two_node_ha_planner::keepers::lead::{Cluster, Holding, Lead, OwnCopy, Step, View, decide};
use two_node_ha_planner::keepers::{Next, Step as _};

use super::super::model::{N, other};
use super::world::{Drbd, Fencing, Membership, Mutant, Start, State, World};

impl World {
    pub fn observe_holding(&self, n: N) -> Holding {
        let node = &self.nodes[n];
        let disk = node.disk;
        let is_outdated = disk.works && disk.state == State::Outdated;
        Holding {
            copy: match node.own() {
                None if !disk.works || node.has_given_up => OwnCopy::Failed,
                None if disk.is_empty => OwnCopy::Empty,
                None => OwnCopy::Idle,
                // The agent does the same as local-io-error then, so the handler's event stands for both.
                Some(State::Failed) => OwnCopy::Idle,
                Some(State::Diskless) => OwnCopy::Failed,
                Some(State::Inconsistent) if disk.is_empty => OwnCopy::Empty,
                Some(State::Inconsistent) => OwnCopy::Partial,
                Some(_) => OwnCopy::Attached,
            },
            lead: match self.read_sides(n) {
                Some(sides) => follow(node.record, &sides),
                None if is_outdated && !node.is_ahead() => Some(Lead::Behind),
                None if disk.works
                    && disk.calls_peer_outdated
                    && node.record == Some(Lead::Even) =>
                {
                    Some(Lead::Ahead)
                }
                None => node.record,
            },
        }
    }

    pub fn observe(&self, n: N) -> View {
        let node = &self.nodes[n];
        let is_with = |is: fn(Drbd) -> bool| node.drbd.is_some_and(is);
        View {
            own: self.observe_holding(n),
            recorded: node.record,
            has_record_failed: false,
            is_drbd_up: node.drbd.is_some(),
            is_promotable_alone: !self.is_connected()
                && is_with(|drbd| drbd.own == State::UpToDate && !drbd.is_primary),
            is_isolated: Some(node.is_isolated),
            is_unfenced: self.fencing == Fencing::None,
            cluster: (node.membership != Membership::Unseen).then(|| Cluster {
                has_ban: node.cib.bans[n],
                is_peer_promoted: self.nodes[other(n)].is_primary(),
                has_given_up: node.has_given_up && !node.is_standby,
            }),
            may_have_ban: node.cib.bans[n],
            peer: node.answer,
            may_attach: is_with(|drbd| drbd.start == Start::WithoutDisk)
                && self.attach(n).is_some(),
        }
    }

    pub fn find_step(&self, n: N, mutant: Mutant) -> Option<Step> {
        if !self.nodes[n].is_on || mutant == Mutant::KeepsNoLead {
            return None;
        }
        let mut view = self.observe(n);
        match mutant {
            Mutant::NeverIsolates => view.is_isolated = Some(view.wants_isolation()),
            Mutant::NeverBans => view
                .cluster
                .iter_mut()
                .for_each(|it| it.has_ban = view.own.lead.is_some_and(Lead::is_ahead)),
            Mutant::TrustsBehind if view.own.lead == Some(Lead::Behind) => {
                view.peer = Some(Holding {
                    copy: OwnCopy::Attached,
                    lead: Some(Lead::Ahead),
                });
            }
            Mutant::NeverAsksPeer => {
                view.peer = Some(Holding {
                    copy: OwnCopy::Attached,
                    lead: Some(Lead::Even),
                });
            }
            Mutant::NeverStartsWithoutDisk => view
                .cluster
                .iter_mut()
                .for_each(|it| it.has_given_up = false),
            _ => {}
        }
        match decide(&view) {
            Next::Take(step, _) => Some(step),
            Next::Rest(_) | Next::Wait(..) | Next::Blocked(..) => None,
        }
    }

    /// The keeper observes the node, and takes one step.
    pub fn keep_lead(mut self, n: N, mutant: Mutant) -> Option<Self> {
        let step = self.find_step(n, mutant)?;
        if step.uses_drbd() && self.runs_handler(n) {
            return None;
        }
        match step {
            Step::Record(lead) => self.record(n, Some(lead), mutant),
            Step::Isolate => self.isolate(n, mutant),
            Step::EndIsolation => self.nodes[n].is_isolated = false,
            Step::Ban => self.change_cib(n, |cib| cib.bans[n] = true),
            Step::Unban => self.change_cib(n, |cib| cib.bans[n] = false),
            Step::StartWithoutDisk => {
                self.nodes[n].drbd = Some(Drbd {
                    start: Start::WithoutDisk,
                    ..Drbd::DISKLESS
                });
            }
            Step::Attach => return self.attach_as_it_is(n),
            Step::Outdate => self.drbd(n).own = State::Outdated,
        }
        Some(self)
    }

    /// The answer may be used much later.
    pub fn ask_peer(mut self, n: N, mutant: Mutant) -> Option<Self> {
        let is_asked = self.nodes.iter().all(|node| node.is_on) && mutant != Mutant::KeepsNoLead;
        let mut answer = self.observe_holding(other(n));
        if let Some(sides) = self
            .read_sides(other(n))
            .filter(|_| mutant != Mutant::ReportsRecord)
        {
            answer.lead = report(answer.lead, &sides);
        }
        // No decision tells the others apart, and worlds that differ only in that are explored once.
        answer.copy = match (answer.copy, answer.lead) {
            (OwnCopy::Failed, Some(Lead::Even)) => OwnCopy::Failed,
            (OwnCopy::Attached, lead) if lead != Some(Lead::Behind) => OwnCopy::Attached,
            _ => OwnCopy::Idle,
        };
        self.nodes[n].answer = Some(answer);
        (is_asked && self.observe(n).needs_peer()).then_some(self)
    }

    pub fn attach_as_it_is(mut self, n: N) -> Option<Self> {
        let drbd = self.nodes[n].drbd.as_mut()?;
        if drbd.start == Start::WithoutDisk {
            drbd.start = Start::Usual;
        }
        self.attach(n)
    }

    /// The keeper of the disk attaches one that has returned, or `replace` attaches a new one.
    pub fn keep_disk(mut self, n: N) -> Option<Self> {
        let node = self.nodes[n];
        let drbd = node
            .drbd
            .filter(|drbd| drbd.own == State::Diskless && node.disk.works)?;
        if node.disk.is_empty
            || (node.is_ahead()
                || self.observe(n).is_undecided()
                || self.is_connected() && drbd.peer != State::UpToDate)
                && !drbd.is_primary
        {
            return self.attach_as_it_is(n);
        }
        if node.is_ahead() || node.disk.calls_peer_outdated || drbd.peer != State::UpToDate {
            return None;
        }
        self.invalidate(n);
        self.attach_as_it_is(n)
    }
}
