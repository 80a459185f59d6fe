//! Whether this node refuses its own connections to the databases' ports on the peer.
//!
//! The databases on this node dial each member of the cluster, and wait for a dead one until the time-out. So this node
//! refuses the ports as soon as the peer is known to be off. The node reopens the ports as soon as the peer's agent,
//! DRBD or Pacemaker shows that the peer is alive. Ports that open too early cost a time-out. Ports that are refused
//! too long would keep the peer from rejoining. The ports are open while nothing is known.
//!
//! Refusing takes several runs of ip(8). The refusal therefore begins once DRBD has made this node primary, and not
//! only when Pacemaker gives it the role: by then the volume is mounted, and everything waits for the datastore.

use super::Machine;
use super::action::{Action, PeerPorts};
use crate::observation::{Asked, Drbd, PeerNode, Request, Role};

/// The facts that decide whether the ports are refused.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Ports {
    /// The current state. An agent that has just started has opened the ports.
    state: PeerPorts,
    /// Whether the peer has been heard from since it was last suspected to be down. A booting peer sends requests
    /// before it joins the cluster, and Pacemaker reports it as down until then.
    peer_alive: bool,
    /// Whether the peer has been heard from since the last observation. If the next observation shows a link loss, the
    /// peer may have outlived it.
    alive_since_observation: bool,
    /// Whether DRBD was connected at the last observation.
    connected: bool,
    /// Whether this node was DRBD's primary at the last observation, and so is about to become the voter.
    primary: bool,
    /// Whether Pacemaker was asked about the peer since the link was lost.
    asked: bool,
}

impl Machine {
    /// Records a sign of life from the peer. Returns true if that changed a flag, in which case the caller must trigger
    /// an observation. The observation clears `alive_since_observation`, which would otherwise stay set long after the
    /// peer has died.
    pub(super) fn peer_is_alive(&mut self) -> bool {
        let peer_alive = std::mem::replace(&mut self.ports.peer_alive, true);
        let alive_since_observation =
            std::mem::replace(&mut self.ports.alive_since_observation, true);
        self.set_ports(PeerPorts::Open);
        !(peer_alive && alive_since_observation)
    }

    /// Updates the port policy from Pacemaker's answer about the peer.
    pub(super) fn set_ports_by_pacemaker(&mut self, answer: &Result<PeerNode, String>) {
        match answer {
            Ok(PeerNode::Down) => self.peer_is_off(),
            Ok(PeerNode::Online | PeerNode::Lost | PeerNode::Unknown) => {
                // Reset the flags: if Pacemaker later reports the peer as down, the peer failed after this answer.
                (self.ports.peer_alive, self.ports.alive_since_observation) = (false, false);
                self.set_ports(PeerPorts::Open);
            }
            // The query failed and the peer may still be down, so the ports stay unchanged.
            Err(_) => {}
        }
    }

    /// Notes that the peer was fenced, or that Pacemaker reports it as down.
    pub(super) fn peer_is_off(&mut self) {
        // Only a voter is delayed by connections to a dead peer.
        let voter = match self.request {
            Request::Hold => true,
            Request::None => self.ports.primary,
            Request::Release => false,
        };
        if voter && !self.ports.peer_alive && !self.ports.connected {
            self.set_ports(PeerPorts::Refused);
        }
    }

    /// Updates the port policy from an observation. Reopens the ports if DRBD is connected, or if this node is no
    /// longer going to be the voter.
    pub(super) fn set_ports_by_observation(&mut self, drbd: &Drbd, another_request: bool) {
        let was_connected = std::mem::replace(&mut self.ports.connected, drbd.connected);
        let alive_since_observation = std::mem::take(&mut self.ports.alive_since_observation);
        if drbd.connected {
            self.ports.peer_alive = false;
        } else if was_connected || (another_request && self.request == Request::Hold) {
            // The peer may have died since the last observation, and earlier signs of life say nothing about that.
            self.ports.peer_alive = alive_since_observation;
        }
        if drbd.connected || drbd.suspended.is_some() {
            self.ports.asked = false;
        }
        if drbd.connected {
            // Drop a cached "peer is down" on reconnect only, not on every observation. If Pacemaker is stopped on the
            // peer, the answer remains "down" even though DRBD is connected.
            if !was_connected && self.knowledge.node == Asked::Answer(PeerNode::Down) {
                self.knowledge.node = Asked::NotYet;
            }
            self.set_ports(PeerPorts::Open);
        }
        self.ports.primary = drbd.role == Role::Primary;
        if !self.ports.primary || self.request == Request::Release {
            self.set_ports_by_request(self.request);
        }
    }

    /// Updates the port policy from Pacemaker's request. A node that is not to become the voter refuses none.
    pub(super) fn set_ports_by_request(&mut self, request: Request) {
        match request {
            Request::Hold => {}
            Request::Release | Request::None => self.set_ports(PeerPorts::Open),
        }
    }

    /// Asks whether the peer is off, which is a running voter's only query about its peer. The query is sent once per
    /// link loss, after fence-peer has answered. Both Pacemaker and the peer are asked, because the peer may run
    /// without Pacemaker.
    pub(super) fn ask_whether_peer_is_off(&mut self, drbd: &Drbd) {
        if !drbd.connected
            && drbd.suspended.is_none()
            && self.ports.state == PeerPorts::Open
            && !std::mem::replace(&mut self.ports.asked, true)
        {
            self.ask_pacemaker();
            self.ask_peer();
        }
    }

    fn set_ports(&mut self, ports: PeerPorts) {
        if std::mem::replace(&mut self.ports.state, ports) != ports {
            self.actions.push_back(Action::PeerPorts(ports));
        }
    }
}
