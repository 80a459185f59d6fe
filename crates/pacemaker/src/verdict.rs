//! The cluster's knowledge of the peer. Every takeover depends on it.

use serde::{Deserialize, Serialize};

use crate::status::{Node, Status};

/// The state of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum PeerMembership {
    /// Member of the cluster, with a running Pacemaker.
    Online,
    /// Offline as expected: the node was shut down, or fenced.
    CleanOffline,
    /// Lost: the node may still be running. Also a member that no longer answers, and a node that was never seen since
    /// this node started.
    UncleanOffline,
    /// The node is joining.
    Pending,
    /// Not a node of this cluster, or there is no DC whose record could be relied on.
    Unknown,
}

impl PeerMembership {
    /// Ranks the states, to pick the worst if several CIB entries share a node name. A node that may be writing
    /// unnoticed ranks highest; one that certainly runs nothing ranks lowest.
    pub(crate) fn severity(self) -> u8 {
        match self {
            Self::CleanOffline => 0,
            Self::Online => 1,
            Self::Pending => 2,
            Self::UncleanOffline => 3,
            Self::Unknown => 4,
        }
    }
}

impl Node {
    /// The state of this node, if the status can be relied on (there is a DC).
    #[must_use]
    pub fn peer_state(&self) -> PeerMembership {
        if self.unclean {
            PeerMembership::UncleanOffline
        } else if self.pending {
            PeerMembership::Pending
        } else if self.online {
            PeerMembership::Online
        } else if self.expected_up {
            // With fencing disabled, Pacemaker calls a lost node clean, since it would not fence the node anyway. But
            // the node is still expected.
            PeerMembership::UncleanOffline
        } else {
            PeerMembership::CleanOffline
        }
    }
}

impl Status {
    /// The state of the node of that name.
    #[must_use]
    pub fn peer_state(&self, name: &str) -> PeerMembership {
        // Without a DC, the node states are stale: the previous DC wrote them.
        match self.node(name) {
            Some(node) if self.dc.is_some() => node.peer_state(),
            _ => PeerMembership::Unknown,
        }
    }
}
