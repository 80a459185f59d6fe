//! The second vote of a last node, by the real decisions of the quorum's keeper.

use two_node_ha_planner::keepers::quorum::{
    Device, Member, PeerAgent, Step, View, Votes, decide, may_ask_witness,
};

use super::super::agents::Mutant;
use super::super::model::*;
use super::super::step::{Broken, Did, Next};
use super::{ClusterServices, Witness};

fn has_only_copy(world: &World, n: N) -> bool {
    let mine = world.watched(n);
    mine.peer_outdated && !mine.unconfirmed && !world.nodes[n].partial
}

/// The votes on a node that is alone.
fn count_votes(world: &World, n: N) -> Votes {
    let (mine, quorate) = (world.watched(n), world.nodes[n].quorate);
    let vote = world.witness.and_then(|witness| witness.vote);
    Votes {
        quorate,
        expected: 3,
        ring: String::new(),
        members: vec![Member {
            is_local: true,
            votes: 1 + u32::from(mine.stands),
            ..Member::default()
        }],
        is_outvoted: !quorate && !mine.cut_off && vote == Some(other(n)),
    }
}

/// Whether the quorum device runs on a node that has started alone.
pub fn asks_witness(world: &World, n: N, mutant: Mutant) -> bool {
    !world.witness.is_some_and(|witness| witness.has_last_node)
        || mutant == Mutant::StaleAsks
        || may_ask_witness(&count_votes(world, n), has_only_copy(world, n), false)
}

pub fn events(world: &World, mutant: Mutant, next: &mut Vec<Next>) {
    if !world.witness.is_some_and(|witness| witness.has_last_node) || world.together() {
        return;
    }
    for n in [0, 1] {
        let (node, mine) = (&world.nodes[n], world.watched(n));
        if !node.is_alive()
            || mine.doomed
            || mine.cluster == ClusterServices::Stopped
            || node.peer_status == PeerStatus::Online
        {
            continue;
        }
        let view = View {
            votes: count_votes(world, n),
            device: Device::Runs,
            is_witness_waived: false,
            has_only_copy: has_only_copy(world, n) || mutant == Mutant::StandsWithoutProof,
            has_consent: false,
            is_fencing: node.peer_status == PeerStatus::Lost
                && mutant != Mutant::StandsBeforeFencing,
            has_waited: mine.cut_off || !asks_witness(world, n, mutant),
            peer_agent: PeerAgent::Helps,
            is_pause_deferred: false,
            is_reset_overdue: false,
            is_drbd_apart: false,
            resume: two_node_ha_planner::keepers::quorum::Resume::Needless,
        };
        if let two_node_ha_planner::keepers::Next::Take(Step::TakeSecondVote, _) =
            decide(&Some(view))
        {
            let mut then = world.with(|w| w.nodes[n].stands = true);
            then.nodes[n].quorate = true;
            next.push(Next::of(Did::TakesSecondVote(n), then));
        }
    }
}

pub fn follow(before: &World, next: &mut Next, witness: &mut Witness) {
    if !witness.has_last_node {
        return;
    }
    match next.did {
        // It hands its vote over, whatever the data of either node.
        Did::Left(n) if before.together() => witness.nodes[other(n)].stands = true,
        Did::Fences(n) | Did::WaitBegins(n) => {
            let is_last = before.watched(other(n)).stands && has_only_copy(before, other(n));
            if is_last && witness.nodes[n].started_alone {
                next.broken = Some(Broken::FencesLastNode(n)).filter(|_| witness.devices);
            }
        }
        _ => {}
    }
    // The witness votes for both once they have joined.
    let (is_together, vote) = (
        next.world.together(),
        witness.vote.filter(|_| next.did != Did::Joined),
    );
    for (n, mine) in witness.nodes.iter_mut().enumerate() {
        let node = &next.world.nodes[n];
        mine.stands &= node.quorate && (!is_together || vote == Some(other(n)));
        mine.started_alone = node.quorate
            && next.did != Did::Joined
            && (mine.started_alone || !before.nodes[n].quorate);
    }
}
