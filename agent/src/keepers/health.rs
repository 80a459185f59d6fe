//! What the keepers of the fitness, the relief, the detour and k8sd's controllers share with each other, and with the status.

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
pub struct Sighting {
    pub api_answers: bool,
    /// The name of this machine's Node, if the configuration has another.
    pub other_name: Option<String>,
    /// A pod that both nodes have evicted in turn, and what they were short of.
    pub greedy: Option<(String, String)>,
}

#[derive(Debug, Default)]
pub struct Health {
    /// By the machine's last decision.
    pub duty: Option<Duty>,
    /// The last verdict, and the duty that it was made for.
    pub verdict: Option<(Duty, Fitness)>,
    /// What that verdict's sample has found in Kubernetes. `None` if the API server could not be asked.
    pub kubernetes: Option<Sighting>,
    /// Whether k8sd's controllers run on neither node, although k8sd was restarted here.
    pub lacks_controllers: bool,
    /// Whether a part has failed without which the kubelet does not end pods.
    pub lacks_kubelet: bool,
    /// Whether the router or the witness has answered, while the uplink does not reach the peer.
    pub reaches_others: bool,
    /// With a second cable.
    pub links: Option<detour::View>,
    /// About the links that lose packets.
    pub lossy_links: Vec<Condition>,
    /// At the last look of its keeper.
    pub encryption: Vec<Condition>,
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

    /// An answer from before a change of the role does not count.
    pub fn does_api_answer(&self) -> Option<bool> {
        match &self.verdict {
            Some((duty, _)) if Some(*duty) == self.duty => {
                self.kubernetes.as_ref().map(|seen| seen.api_answers)
            }
            _ => Some(false),
        }
    }

    pub fn find_conditions(&self) -> Vec<Condition> {
        let misnamed = self.kubernetes.as_ref().and_then(|seen| seen.other_name.as_ref()).map(|name| {
            Kind::warning("node-misnamed", "Kubernetes has no Node for a node")
                .raise(format!("Kubernetes calls it {name}, which is neither its name nor its hostname, so its pods would not move"))
                .with_remedy("remove --hostname-override from the kubelet's arguments, and restart the kubelet")
        });
        let greedy = self.kubernetes.as_ref().and_then(|seen| seen.greedy.as_ref()).map(|(pod, resource)| {
            Kind::warning("pod-causes-pressure", "A pod is evicted on both nodes")
                .raise(format!("the pod {pod} was evicted on both nodes in turn, for {resource} pressure, so the role does not move for that again"))
                .with_remedy("`kubectl get events -A --field-selector reason=Evicted` shows what it uses. Give it a limit, or scale its controller to 0")
        });
        let ended = self.lacks_controllers.then(|| {
            Kind::warning("k8sd-controllers-ended", "The controllers of k8sd have ended")
                .raise("k8sd's controllers run on neither node, although k8sd was restarted: no worker gets a certificate, and no upgrade finishes")
                .with_remedy("`journalctl -u snap.k8s.k8sd -g coordinator`")
        });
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
        [unfit, withheld, greedy, bypassed, misnamed, ended]
            .into_iter()
            .flatten()
            .chain(self.lossy_links.iter().cloned())
            .chain(self.encryption.iter().cloned())
            .collect()
    }
}
