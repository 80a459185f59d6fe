//! The cluster as fence handlers need it: the CIB, reduced to the facts that decide.

use two_node_ha_config::{FencingMode, VolumeKind};
use two_node_ha_pacemaker::fence::Returning;
use two_node_ha_pacemaker::{Cib, FencingConstraint, PeerMembership};

/// The resource, the two nodes and the policy that a call is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Subject {
    /// Which volume it is, for the commands in the answers.
    pub volume: VolumeKind,
    /// The DRBD resource.
    pub resource: String,
    /// This node's name in Pacemaker.
    pub me: String,
    /// The peer's name in Pacemaker.
    pub peer: String,
    /// `fencing.mode`
    pub mode: FencingMode,
    /// Whether the pair has a witness, with which a node that boots alone has a quorum.
    pub witness: bool,
    /// Whether a person accepts this node's copy as the newest ([`two_node_ha_pacemaker::consent`]).
    pub consent: bool,
    /// Whether the peer has yet to confirm that this node's copy is the same as its own.
    pub unconfirmed: bool,
    /// Whether the peer runs with the witness, and so takes its copy as unconfirmed after each new connection to it.
    pub peer_doubts: bool,
}

/// The CIB at one time, reduced to one resource and its two nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct View {
    /// The state of the peer.
    pub peer: PeerMembership,
    /// Why DRBD cannot be running on the peer, if it was down and has not joined since.
    pub returns: Option<Returning>,
    /// Whether the peer is down, and not because of a fencing. The fencer's history may have an earlier one.
    pub has_left: bool,
    /// Whether this partition has quorum.
    pub quorum: bool,
    /// Whether the cluster fences lost nodes.
    pub fencing_enabled: bool,
    /// Whether the cluster is in maintenance mode: Pacemaker then manages no resource.
    pub maintenance: bool,
    /// Whether Pacemaker has nodes of both names.
    pub knows: KnownNodes,
    /// The constraint that this handler places; `None` without a clone to place it on.
    pub ours: Option<FencingConstraint>,
    /// The schema's name for the promoted role.
    pub role: &'static str,
    /// The existing constraint.
    pub constraint: ConstraintState,
}

/// Which of the two names belong to nodes of the cluster. A constraint that names no node of the cluster would forbid
/// promotion everywhere.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KnownNodes {
    /// Both names belong to nodes.
    Both,
    /// Pacemaker has no node with this node's name.
    NotMe,
    /// Pacemaker has no node with the peer's name.
    NotPeer,
}

/// The fencing constraint of this resource in the CIB.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConstraintState {
    /// The CIB has no such constraint.
    Absent,
    /// The constraint allows only this node to be promoted.
    Mine(FencingConstraint),
    /// The constraint forbids this node.
    AgainstMe(FencingConstraint),
    /// The constraint forbids neither this node nor the peer, or names no node.
    Loose(FencingConstraint),
}

impl ConstraintState {
    /// The constraint, if there is one.
    pub fn get(&self) -> Option<&FencingConstraint> {
        match self {
            Self::Absent => None,
            Self::Mine(constraint) | Self::AgainstMe(constraint) | Self::Loose(constraint) => {
                Some(constraint)
            }
        }
    }
}

impl View {
    /// Reduces the CIB to the facts about this resource and its nodes.
    pub fn of(cib: &Cib, subject: &Subject) -> Self {
        let Subject {
            resource, me, peer, ..
        } = subject;
        let known = |name: &String| cib.knows(name);
        let ours = cib
            .clone_of(resource)
            .map(|clone| FencingConstraint::new(resource, clone, me));
        // A constraint that bans this node takes precedence, because a single ban prevents promotion.
        let forbidding = cib.fencing(resource).find(|c| c.forbids(me));
        let binding = cib.fencing(resource).find(|c| c.forbids(peer));
        let constraint = match (forbidding, binding, cib.fencing(resource).next()) {
            (Some(constraint), _, _) => ConstraintState::AgainstMe(constraint.clone()),
            (None, Some(constraint), _) => ConstraintState::Mine(constraint.clone()),
            (None, None, Some(constraint)) => ConstraintState::Loose(constraint.clone()),
            (None, None, None) => ConstraintState::Absent,
        };
        Self {
            peer: cib.peer_state(peer),
            returns: cib.returns(peer),
            has_left: cib.peer_state(peer) == PeerMembership::CleanOffline && !cib.is_fenced(peer),
            // `have-quorum` is absent until the first membership has formed; treat that as no quorum.
            quorum: cib.quorum.unwrap_or(false),
            fencing_enabled: cib.fencing_enabled,
            maintenance: cib.maintenance_mode,
            knows: match (known(me), known(peer)) {
                (false, _) => KnownNodes::NotMe,
                (true, false) => KnownNodes::NotPeer,
                (true, true) => KnownNodes::Both,
            },
            ours,
            role: cib.promoted_role(),
            constraint,
        }
    }

    /// Id of the constraint that this handler places.
    pub fn id(&self) -> &str {
        self.ours.as_ref().map_or("", |ours| ours.id.as_str())
    }
}
