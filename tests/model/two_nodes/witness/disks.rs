//! What a node finds on its disk when it boots alone: DRBD's metadata, and a CIB that may be old.

use super::super::agents::Mutant;
use super::super::handler::{Handler, Operation};
use super::super::model::*;
use super::super::step::{Did, Next};
use super::Witness;

pub fn events(world: &World, mutant: Mutant, next: &mut Vec<Next>) {
    for n in [0, 1] {
        // The source notices the end of the resync, writes its metadata, and calls unfence-peer.
        if world.linked && world.syncing.is_none() && world.watched(n).peer_outdated {
            let mut then = world.with(|w| w.nodes[n].peer_outdated = false);
            if world.nodes[n].constraint.is_some_and(|c| c.allows == n) && world.cib_answers(n) {
                then.constrain(n, None);
            }
            next.push(Next::of(Did::MetadataWritten(n), then));
        }
        let has_ended = !world.watched(other(n)).peer_outdated || mutant == Mutant::TargetConfirms;
        let is_equal = world.linked && world.syncing.is_none() && has_ended;
        let answers = world.reaches() && world.nodes[n].peer_status == PeerStatus::Online;
        if world.watched(n).unconfirmed && is_equal && answers {
            let then = world.with(|w| w.nodes[n].unconfirmed = false);
            next.push(Next::of(Did::CopyConfirmed(n), then));
        }
    }
    if (0..2).any(|n| world.watched(n).deleted.is_some()) {
        let then = world.with(|w| w.nodes.iter_mut().for_each(|node| node.deleted = None));
        next.push(Next::of(Did::CibWritten, then));
    }
}

pub fn follow(before: &World, next: &mut Next, witness: &mut Witness, mutant: Mutant) {
    let world = &mut next.world;
    match next.did {
        // A primary that goes on alone begins a new generation of the data.
        Did::Handler(n, Operation::Claim) | Did::Promoted(n) => {
            let is_stale = matches!(before.nodes[n].handler, Handler::Works(call) if call.stale);
            let is_ignored = is_stale && next.did != Did::Promoted(n);
            if !is_ignored && !world.linked && world.nodes[n].is_primary() {
                (witness.nodes[n].peer_outdated, world.nodes[n].ahead) = (true, true);
            }
        }
        Did::Linked if world.linked => begin_resync(world, witness, mutant),
        Did::Synced => unfence(world, before.syncing.expect("it ran")),
        _ => {}
    }
    let doubts = witness.has_last_node && mutant != Mutant::ReconnectsUnmarked;
    for (n, mine) in witness.nodes.iter_mut().enumerate() {
        let (was, is) = (before.nodes[n].constraint, world.nodes[n].constraint);
        if is.is_some() || matches!(next.did, Did::Joined | Did::Left(_)) {
            mine.deleted = None;
        } else if let Some(constraint) = was {
            mine.deleted = Some(constraint.allows);
        }
        if let Some(allows) = mine.deleted.take_if(|_| !world.nodes[n].on) {
            let mark = world.mark();
            world.nodes[n].constraint = Some(Constraint { allows, mark });
        }
        let node = &mut world.nodes[n];
        let has_connected =
            !mine.cut_off && (before.watched(n).cut_off || next.did == Did::WitnessRestarts);
        mine.unconfirmed |=
            doubts && has_connected && !node.is_primary() && node.certain && !mine.peer_outdated;
        mine.unconfirmed &= node.on;
        mine.attached = node.quorate && (mine.attached || node.peer_status != PeerStatus::Lost);
        if !mine.attached {
            node.certain = mine.peer_outdated;
        }
    }
}

/// DRBD has connected. A source that has missed the end of the last resync begins another one.
fn begin_resync(world: &mut World, witness: &mut Witness, mutant: Mutant) {
    let missed = || (0..2).find(|n| witness.nodes[other(*n)].peer_outdated);
    let Some(target) = world.syncing.or_else(missed) else {
        return;
    };
    let source = other(target);
    (world.syncing, world.nodes[target].partial) = (Some(target), true);
    witness.nodes[source].peer_outdated = true;
    witness.nodes[target].peer_outdated = false;
    witness.nodes[target].unconfirmed = mutant != Mutant::ResyncUnmarked;
}

/// DRBD 9 calls unfence-peer on the target, too. That leaves only a primary's constraint alone.
fn unfence(world: &mut World, target: N) {
    let deletes = |it: Constraint| it.allows == target || !world.nodes[other(target)].is_primary();
    if world.nodes[target].constraint.is_some_and(deletes) && world.cib_answers(target) {
        world.constrain(target, None);
    }
}
