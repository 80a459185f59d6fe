//! Why a step failed, and what the planner concludes from it.

use std::fmt::Display;
use std::io;
use std::path::Path;

use two_node_ha_disk as disk;
use two_node_ha_dqlite::{ReadError, WriteError, recovery};
use two_node_ha_peer::client;
pub use two_node_ha_planner::machine::FailureKind;

use two_node_ha_host::{store, systemd};

use crate::raft_repair;

/// Why a step failed.
///
/// The kind is decided where the error is made. A peer that is taken for silent may be fenced, so
/// [`FailureKind::Peer`] is only for what the peer answered or did not answer.
#[derive(Debug, thiserror::Error)]
#[error("{why}")]
pub struct Error {
    pub kind: FailureKind,
    why: String,
}

impl Error {
    fn new(kind: FailureKind, why: impl Display) -> Self {
        let why = why.to_string();
        Self { kind, why }
    }

    /// A guard refused the step: the node is not in the state that the plan was made for.
    pub fn guard(why: impl Display) -> Self {
        Self::new(
            FailureKind::Guard,
            format_args!("{why}; nothing was changed"),
        )
    }

    /// The peer refused, or sent something that cannot be used.
    pub fn peer(why: impl Display) -> Self {
        Self::new(FailureKind::Peer, why)
    }

    /// Any other fault: of this node, or of the databases on the volume.
    pub fn local(why: impl Display) -> Self {
        Self::new(FailureKind::Other, why)
    }

    /// For `map_err` after a call on `path`.
    pub fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_path_buf();
        move |source| {
            Self::new(
                FailureKind::Disk,
                format_args!("{action} {}: {source}", path.display()),
            )
        }
    }

    /// Whether the step ended early because the role was wanted back.
    pub fn is_interruption(&self) -> bool {
        self.kind == FailureKind::Interruption
    }
}

/// An error of something that steps use.
pub trait Cause: std::error::Error {
    fn kind(&self) -> FailureKind {
        FailureKind::Other
    }
}

impl<E: Cause> From<E> for Error {
    fn from(cause: E) -> Self {
        Self::new(cause.kind(), cause)
    }
}

impl Cause for ReadError {}
impl Cause for WriteError {}
impl Cause for recovery::PlanError {}
impl Cause for recovery::MembershipError {}
impl Cause for recovery::ApplyError {}

impl Cause for store::Error {
    fn kind(&self) -> FailureKind {
        match self {
            Self::Io { .. } => FailureKind::Disk,
            Self::Malformed { .. } | Self::Newer { .. } => FailureKind::Other,
        }
    }
}

impl Cause for disk::Error {
    fn kind(&self) -> FailureKind {
        match self {
            Self::Interrupted { .. } => FailureKind::Interruption,
            Self::Io { .. } => FailureKind::Disk,
            Self::Differs { .. } => FailureKind::Other,
        }
    }
}

impl Cause for client::Error {
    fn kind(&self) -> FailureKind {
        match self {
            Self::Interrupted { .. } => FailureKind::Interruption,
            // The peer has answered, but this node's disk could not store the answer.
            Self::Store { .. } => FailureKind::Disk,
            Self::NotSetUp(_) | Self::Ssh { .. } | Self::Slow { .. } | Self::Garbled { .. } => {
                FailureKind::Peer
            }
        }
    }
}

impl Cause for systemd::Error {
    fn kind(&self) -> FailureKind {
        match self {
            Self::Interrupted { .. } => FailureKind::Interruption,
            Self::Bus { .. } | Self::Job { .. } | Self::Slow { .. } => FailureKind::Other,
        }
    }
}

impl From<raft_repair::Error> for Error {
    fn from(cause: raft_repair::Error) -> Self {
        let kind = match &cause {
            raft_repair::Error::Copy(copy) => copy.kind(),
            _ => FailureKind::Other,
        };
        Self::new(
            kind,
            format_args!("a damaged database could not be repaired: {cause}"),
        )
    }
}
