//! A call of fence-peer, from the real [`decide()`]. Nothing else happens between its operations.

use std::time::Duration;

use two_node_ha_config::{FencingMode, VolumeKind};
use two_node_ha_fence::answer::{Code, FenceCode};
use two_node_ha_fence::decide::{Next, decide};
use two_node_ha_fence::situation::{Cluster, Done, FencerRecord, Removal, Situation};
use two_node_ha_fence::{ConstraintState, Disks, KnownNodes, Subject, View};
use two_node_ha_pacemaker::{FencingConstraint, PeerMembership};

use super::super::model::{N, NAMES, other};
use super::world::{Fencing, Membership, World};

const MARK: &str = "1";

/// Whether fence-peer on this node claims that the peer cannot be promoted, for which it has placed its constraint.
/// `None` while it waits.
pub fn find_claim(world: &World, n: N) -> Option<bool> {
    let (node, is_stonith) = (&world.nodes[n], world.fencing.is_stonith());
    let drbd = node.drbd?;
    let subject = Subject {
        volume: VolumeKind::Datastore,
        resource: "r0".into(),
        me: NAMES[n].into(),
        peer: NAMES[other(n)].into(),
        mode: match is_stonith {
            true => FencingMode::Stonith,
            false => FencingMode::Constraint,
        },
        witness: world.fencing == Fencing::Witness,
        consent: false,
        unconfirmed: false,
        peer_doubts: false,
    };
    let disks = Ok(Disks {
        local: vec![drbd.own.into()],
        peer: vec![drbd.peer.into()],
        primary: drbd.is_primary,
        peer_primary: true,
    });
    let mut allows = node.cib.allows;
    let mut done = Done {
        found: allows == Some(n),
        placed: false,
        tried: Vec::new(),
        removal: Removal::NotTried,
        marks: Vec::new(),
        alive: Some(Ok(())),
        fenced: Some(FencerRecord::Confirmed("`off`".into())),
        has_vote: None,
        last_error: None,
        lost_since: None,
        fencing_requested: false,
    };
    loop {
        let constrain = |n: N| FencingConstraint::new("r0", "ms", NAMES[n]);
        let view = View {
            peer: match node.membership {
                Membership::Online => PeerMembership::Online,
                Membership::Unseen | Membership::Lost => PeerMembership::UncleanOffline,
                Membership::Down => PeerMembership::CleanOffline,
            },
            returns: None,
            has_left: false,
            quorum: node.membership != Membership::Unseen,
            fencing_enabled: is_stonith,
            maintenance: false,
            knows: KnownNodes::Both,
            ours: Some(constrain(n)),
            role: "Promoted",
            constraint: match allows {
                None => ConstraintState::Absent,
                Some(it) if it == n => ConstraintState::Mine(constrain(n).marked_with(MARK)),
                Some(it) => ConstraintState::AgainstMe(constrain(it)),
            },
        };
        match decide(&Situation {
            subject: &subject,
            disks: &disks,
            cluster: &Cluster::Seen(view),
            done: &done,
            elapsed: Duration::ZERO,
            last: false,
            over: false,
        }) {
            Next::Place | Next::Renew => {
                (allows, done.placed) = (Some(n), !done.found);
                done.marks.extend(constrain(n).marked_with(MARK).mark);
            }
            Next::Wait(_) => return None,
            Next::Answer(answer) => return Some(answer.code != Code::Fence(FenceCode::Broken)),
            next => unreachable!("{next:?}"),
        }
    }
}
