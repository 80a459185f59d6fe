//! Faults and operators' commands, wherever they can happen.

use two_node_ha_planner::State;

use super::agents::{Driver, ModelInput};
use super::cluster::may_go_up;
use super::model::*;
use super::step::{Did, Next};
use super::witness;
use crate::relief::would_take_over;

/// The ticket of a request whose sender does not wait.
const NOBODY: u8 = 9;

impl Driver<'_> {
    /// The world after a fault, if the fault can happen.
    pub fn fault(&mut self, world: &World, did: Did) -> Option<Next> {
        let mut then = *world;
        then.faults -= 1;
        let runs = |n: N| world.nodes[n].is_alive();
        match did {
            Did::PowerCut(n) if world.nodes[n].on => then.power_off(n),
            Did::AgentKilled(n) if runs(n) => then.agent_dies(n, Agent::Dead),
            Did::AgentGone(n) if runs(n) && world.nodes[other(n)].agent != Agent::Gone => {
                then.agent_dies(n, Agent::Gone);
            }
            Did::Paused(n) if runs(n) => then.nodes[n].agent = Agent::Paused,
            Did::LinkLost if world.cable => {
                then.cable = false;
                then.unlink();
            }
            Did::Partition if world.network => {
                then.cable = false;
                then.network = false;
                then.unlink();
            }
            // k8s-dqlite receives SIGTERM, and hands its role over to a running spare.
            Did::Sigterm(n) => {
                let p = other(n);
                let (node, peer) = (&world.nodes[n], &world.nodes[p]);
                let spare = peer.services
                    && !peer.leads[DQLITE]
                    && peer.spare_epoch[DQLITE] == node.volume.epoch;
                if !(world.reaches() && spare && node.leads[DQLITE] && world.serves(n).is_some()) {
                    return None;
                }
                then.write(n, |v| v.log.push(Entry::BothVote, n, v.epoch));
                let volume = &then.nodes[n].volume;
                let (mut log, epoch) = (volume.log, volume.epoch);
                log.push(Entry::AloneVotes, p, epoch);
                then.nodes[p].spare_log = log;
            }
            // A primary's handler reports a loss for which the node has to be demoted.
            Did::HandlerReportsLoss(n) => {
                let node = &mut then.nodes[n];
                if !node.is_primary() || node.handler_event != HandlerEvent::None {
                    return None;
                }
                node.handler_event = HandlerEvent::Unread;
            }
            // A connection ends before the answer arrives.
            Did::AnswerIsLost(n) => {
                let node = &mut then.nodes[n];
                match (node.ask_peer, node.execution) {
                    (Question::Report(_), _) => node.ask_peer = Question::Silence,
                    (_, Execution::PeerAnswered(true)) => {
                        node.execution = Execution::PeerAnswered(false)
                    }
                    _ => return None,
                }
            }
            // An old request of the peer, which has been answered long ago, arrives once more.
            Did::RequestRepeated(n) => {
                let peer = &world.nodes[other(n)];
                if !runs(n) || !world.reaches() || peer.volume_seen.0 == 0 {
                    return None;
                }
                let epoch = peer.volume_seen.0;
                self.deliver(&mut then, n, ModelInput::StopSpare(NOBODY, epoch));
            }
            // DRBD goes on with the other copy, and a handler reports the failure. This model has no rules for a disk
            // that fails while the copies differ: `failed_disks` explores that.
            Did::DiskFails(n) => {
                let p = &world.nodes[other(n)];
                let node = &mut then.nodes[n];
                let whole = !node.ahead && !p.partial && !p.diskless && node.constraint.is_none();
                if node.diskless || !whole {
                    return None;
                }
                node.diskless = true;
                if node.is_primary() {
                    node.suspended |= !world.linked;
                    node.handler_event = HandlerEvent::Unread;
                }
            }
            // The datastore wrote the damaged snapshot itself, so it is on both nodes.
            Did::SnapshotDamaged(n)
                if world.serves(n).is_some() && world.nodes[n].leads[DQLITE] =>
            {
                if world.nodes[n].volume.damaged {
                    return None;
                }
                then.write(n, |v| v.damaged = true);
            }
            Did::Full(n) if world.nodes[n].on && !world.nodes[n].full => then.nodes[n].full = true,
            Did::Move(n) => {
                let from = &world.nodes[other(n)];
                if !(from.wanted && world.linked && world.syncing.is_none() && may_go_up(world, n))
                {
                    return None;
                }
                then.nodes[n].wanted = true;
                then.nodes[other(n)].wanted = false;
            }
            // Only Pacemaker's own rules stand between a stale decision and the promotion.
            Did::Relieves(n) => {
                let is_spare = self.agents.state(world, n) == Some(State::SecondaryRunning);
                if !(would_take_over(is_spare)
                    && world.nodes[other(n)].wanted
                    && may_go_up(world, n))
                {
                    return None;
                }
                then.nodes[n].wanted = true;
                then.nodes[other(n)].wanted = false;
            }
            _ => then = witness::fault(then, did)?,
        }
        Some(Next::of(did, then))
    }
}
