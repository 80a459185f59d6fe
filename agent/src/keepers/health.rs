//! What the keepers of the fitness, the relief and the detour share with each other, and with the status.

use std::time::Duration;

use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::fitness::Fitness;
use two_node_ha_planner::keepers::detour::{self, Link};
use two_node_ha_planner::keepers::fitness::AskForRelief;
use two_node_ha_planner::observation::Observation;
use two_node_ha_planner::{Decision, State};

/// The role in which a node's services are meant to work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Duty {
    Voter,
    Spare,
}

impl Duty {
    /// `None` while the services wait for something else, whose own condition says so.
    pub fn of(seen: &Observation, decision: &Decision) -> Option<Self> {
        if seen.shutting_down || seen.snap.refreshing || seen.drbd.suspended.is_some() {
            return None;
        }
        match decision.state {
            State::PrimaryRunning => Some(Self::Voter),
            State::SecondaryRunning => Some(Self::Spare),
            _ => None,
        }
    }
}

#[derive(Debug, Default)]
pub struct Health {
    /// By the machine's last decision.
    pub duty: Option<Duty>,
    /// The last verdict, and the duty that it was made for.
    pub verdict: Option<(Duty, Fitness)>,
    /// Whether a part has failed without which the kubelet does not end pods.
    pub lacks_kubelet: bool,
    /// Whether the router or the witness has answered, while the uplink does not reach the peer.
    pub reaches_others: bool,
    /// With a second cable.
    pub links: Option<detour::View>,
    /// The voter's last request to take over, and when it came.
    pub request: Option<(AskForRelief, Duration)>,
    /// Why this node does not follow that request.
    pub hindrance: Option<String>,
    /// On a voter that is unfit: why the spare has not followed its last request.
    pub refusal: Option<String>,
}

impl Health {
    pub fn read_fitness(&self) -> Fitness {
        let current = self
            .verdict
            .as_ref()
            .filter(|(duty, _)| Some(*duty) == self.duty);
        current
            .map(|(_, fitness)| fitness.clone())
            .unwrap_or_default()
    }

    pub fn find_conditions(&self) -> Vec<Condition> {
        let withheld = self.refusal.as_ref().map(|why| {
            Kind::warning("move-withheld", "A node cannot serve")
                .raise(format!("the role does not move by itself: {why}"))
                .with_remedy("remove that cause, or repair the voter")
        });
        let bypassed = Link::BOTH.into_iter().find(|link| {
            self.links
                .is_some_and(|links| links[*link as usize].is_bypassed)
        });
        let bypassed = bypassed.map(|link| {
            Kind::warning("link-bypassed", "A link is bypassed")
                .raise(format!("{} does not reach the other node, and {} carries all their traffic", link.name(), link.other().name()))
                .with_remedy("`corosync-cfgtool -s` and `ip link`, on both nodes; look at the cables and the ports")
        });
        let unfit = self.read_fitness().raise(self.duty == Some(Duty::Voter));
        [unfit, withheld, bypassed].into_iter().flatten().collect()
    }
}
