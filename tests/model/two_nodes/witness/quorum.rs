//! The vote, the resets, the fencer's wait, and what a fencing means for the pods.

use super::super::agents::{Agents, Mutant};
use super::super::handler::Handler;
use super::super::model::*;
use super::super::pods::Evidence;
use super::super::step::{Did, Next};
use super::{ClusterServices, Wait, Witness};

pub fn events(world: &World, mutant: Mutant, next: &mut Vec<Next>) {
    let Some(witness) = world.witness else { return };
    if witness
        .nodes
        .iter()
        .any(|node| node.cut_off && !node.stalled)
    {
        let then = world.with(|w| {
            w.nodes
                .iter_mut()
                .for_each(|node| node.cut_off = node.stalled)
        });
        next.push(Next::of(Did::WitnessBack, then));
    }
    for n in (0..2).filter(|n| world.nodes[*n].on) {
        let p = other(n);
        let (node, mine, theirs) = (&world.nodes[n], witness.nodes[n], witness.nodes[p]);
        let mut push = |did, then| next.push(Next::of(did, then));
        if mine.stalled {
            let then = world.with(|w| {
                (w.nodes[n].stalled, w.nodes[n].cut_off) = (false, false);
                if theirs.doomed {
                    w.nodes[p].wait = Wait::None;
                }
            });
            push(Did::Wakes(n), then);
            let mut then = *world;
            then.power_off(n);
            push(Did::WatchdogFires(n), then);
            continue;
        }
        let is_free = witness.vote.is_none() && !world.together();
        if node.peer_status == PeerStatus::Online {
            // The node that notices first gets the vote, unless the witness chooses the other one.
            if is_free && world.nodes[p].quorate && !theirs.doomed && !theirs.cut_off {
                let mut then = world.with(|w| w.vote = Some(p));
                then.nodes[n].peer_status = PeerStatus::Lost;
                push(Did::LosesPeer(n), then);
            }
        } else if is_free && !mine.cut_off && mine.cluster != ClusterServices::Stopped {
            let outlives = mine.doomed && mutant == Mutant::OutlivesQuorum;
            if !node.quorate && super::last_node::asks_witness(world, n, mutant) || outlives {
                let mut then = world.with(|w| w.vote = Some(n));
                then.nodes[n].quorate = true;
                push(Did::GetsVote(n), then);
            }
        }
        if mine.doomed {
            let mut then = *world;
            then.power_off(n);
            push(Did::Resets(n), then);
        }
        match mine.wait {
            Wait::None if node.quorate && node.peer_status == PeerStatus::Lost && !mine.doomed => {
                let then = world.with(|w| w.nodes[n].wait = Wait::ForReset);
                push(Did::WaitBegins(n), then);
            }
            Wait::MayEnd => {
                let mut then = *world;
                then.nodes[n].peer_status = PeerStatus::Down;
                // The agent takes the peer as off until its next sign of life.
                then.nodes[n].answered = false;
                push(Did::WaitEnds(n), then);
            }
            Wait::None | Wait::ForReset => {}
        }
        let is_idle = node.stage == Stage::Secondary && node.handler == Handler::Quiet;
        let may_end = world.cib_answers(n) && node.peer_status != PeerStatus::Lost && !mine.doomed;
        match mine.cluster {
            ClusterServices::Stopping if is_idle && may_end => push(Did::Left(n), left(world, n)),
            ClusterServices::Stopped => {
                let then = world.with(|w| w.nodes[n].cluster = ClusterServices::Run);
                push(Did::ClusterStarts(n), then);
            }
            ClusterServices::Run | ClusterServices::Stopping => {}
        }
    }
}

/// The world after a node's cluster services have stopped. A primary peer takes its copy as outdated, and calls no
/// handler.
fn left(world: &World, n: N) -> World {
    let p = other(n);
    let outdates = world.linked && world.nodes[p].is_primary();
    let mut then = world.with(|w| {
        w.nodes[n].cluster = ClusterServices::Stopped;
        w.nodes[p].peer_outdated |= outdates;
    });
    then.nodes[p].ahead |= outdates;
    then.unlink();
    if world.reaches() && world.nodes[p].peer_status == PeerStatus::Online {
        then.nodes[p].peer_status = PeerStatus::Down;
    }
    let node = &mut then.nodes[n];
    (node.quorate, node.failed) = (false, false);
    (node.peer_status, node.evidence) = (PeerStatus::Lost, Evidence::Spent);
    then
}

pub fn follow(before: &World, next: &mut Next, witness: &mut Witness, agents: &Agents) {
    if next.did == Did::Joined {
        witness.vote = None;
    }
    for n in [0, 1] {
        let (node, mine) = (&next.world.nodes[n], &mut witness.nodes[n]);
        if !node.on {
            (mine.cluster, mine.stalled) = (ClusterServices::Run, false);
        }
        if witness.vote == Some(n) && (!node.quorate || mine.cut_off) {
            witness.vote = None;
        }
        follow_ledger(before, next, n, &mut mine.saw_member, agents);
    }
    // A node that leaves gives up the role, and Pacemaker looks for another one.
    let nodes = &mut next.world.nodes;
    if nodes
        .iter()
        .all(|node| !node.wanted && node.peer_status == PeerStatus::Online)
    {
        let stays = (0..2).find(|n| witness.nodes[*n].cluster == ClusterServices::Run);
        stays.into_iter().for_each(|n| nodes[n].wanted = true);
    }
    let world = &next.world;
    let is_alone = |n: N| {
        let node = &world.nodes[n];
        node.quorate && node.peer_status != PeerStatus::Online && !world.together()
    };
    let asks = |n: &N| is_alone(*n) && !witness.nodes[*n].doomed && !witness.nodes[*n].cut_off;
    let vote = witness.vote.or_else(|| (0..2).find(asks));
    witness.vote = vote;
    for (n, mine) in witness.nodes.iter_mut().enumerate() {
        let lacks = vote == Some(other(n)) || is_alone(n) && vote.is_none();
        let stays = mine.doomed && agents.mutant != Mutant::OutlivesQuorum;
        mine.doomed = world.nodes[n].quorate && (lacks && !mine.stands && !mine.stalled || stays);
    }
    for n in [0, 1] {
        let node = &world.nodes[n];
        if !node.quorate || node.peer_status != PeerStatus::Lost {
            witness.nodes[n].wait = Wait::None;
        } else if witness.nodes[n].wait == Wait::ForReset
            && !witness.nodes[other(n)].doomed
            && !witness.nodes[other(n)].stalled
        {
            witness.nodes[n].wait = Wait::MayEnd;
        }
    }
}

/// An agent is taken to ask Pacemaker at once. Those that ask late are explored in [`crate::pod_failover`].
fn follow_ledger(before: &World, next: &mut Next, n: N, saw_member: &mut bool, agents: &Agents) {
    let (was, node) = (&before.nodes[n], &mut next.world.nodes[n]);
    let is_told =
        next.did == Did::QuestionArrives(other(n)) && agents.reports.get(was.report).voter;
    if node.peer_status == PeerStatus::Online {
        (*saw_member, node.evidence) = (true, Evidence::Spent);
    } else if !node.quorate || is_told || next.did == Did::Left(other(n)) {
        *saw_member = false;
    } else if node.peer_status == PeerStatus::Down && was.peer_status != PeerStatus::Down {
        node.evidence = match agents.mutant {
            Mutant::EveryWaitCounts => Evidence::Fresh,
            _ => Evidence::after_watchdog(*saw_member),
        };
    }
}
