//! The pods (I13). The real [`Ledger`] and [`plan`] say whether an agent would touch its peer's pods, and the peer's real
//! machine says when its kubelet starts.
//!
//! An agent is taken to ask Pacemaker at the earliest moment, since a later question only spends more fencings. Requests
//! that arrive late are explored in [`crate::pod_failover`].

use std::collections::BTreeSet;

use two_node_ha_config::PodFailover;
use two_node_ha_planner::workloads::{Fencings, KubeNode, Ledger, Presence, View, Watchdog, plan};

use super::model::*;

/// What a node knows about its peer's last fencing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Evidence {
    /// The ledger has it, or there was none since this node's boot.
    Spent,
    Fresh,
}

impl Evidence {
    fn ledger(self) -> Ledger {
        Ledger::new(Some(match self {
            Self::Spent => history(false).done,
            Self::Fresh => BTreeSet::new(),
        }))
    }

    /// What a fencing is worth with a witness.
    pub fn after_watchdog(saw_member: bool) -> Self {
        let run = "this one".to_owned();
        let mut ledger = Self::Fresh
            .ledger()
            .with_member_in(saw_member.then(|| run.clone()));
        let watchdog = Some(Watchdog {
            run,
            peer: Presence::Other,
            confirmed: BTreeSet::new(),
        });
        ledger.asking();
        let fencing = ledger.answered(&Fencings {
            watchdog,
            ..history(true)
        });
        fencing.map_or(Self::Spent, |_| Self::Fresh)
    }

    /// What remains after the peer was told that a voter runs.
    pub fn after_contact(self) -> Self {
        if self == Self::Spent {
            return self;
        }
        let mut ledger = self.ledger();
        ledger.contact();
        ledger.asking();
        match ledger.answered(&history(true)) {
            Some(_) => Self::Fresh,
            None => Self::Spent,
        }
    }
}

fn history(still_out: bool) -> Fencings {
    Fencings {
        done: ["the last one".to_owned()].into(),
        pending: false,
        still_out,
        watchdog: None,
        join: None,
    }
}

impl World {
    /// Pacemaker on that node has the peer's power cut.
    pub fn fence_peer(&mut self, n: N) {
        self.power_off(other(n));
        self.nodes[n].peer_status = PeerStatus::Down;
        self.nodes[n].evidence = Evidence::Fresh;
    }

    /// Whether that node's agent, as the voter, would take a step against the pods of its peer.
    pub fn would_move_pods(&self, n: N) -> bool {
        let node = &self.nodes[n];
        if node.peer_status == PeerStatus::Online {
            return false;
        }
        let still_out = matches!(node.peer_status, PeerStatus::Down | PeerStatus::Back);
        let mut ledger = node.evidence.ledger();
        ledger.asking();
        let fencing = ledger.answered(&history(still_out));
        let view = View {
            peer: Some(KubeNode::default()),
            ..View::default()
        };
        !plan(&view, fencing.as_deref(), PodFailover::Fenced).is_empty()
    }
}
