//! The steps that a decision consists of. Each one is idempotent, and checks its guard again right before it changes
//! anything.

use serde::{Deserialize, Serialize};

use crate::Database;

/// The target of a state directory's link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// The volume.
    Volume,
    /// This node's own spare directory.
    Spare,
}

/// One step of a decision. It changes one thing, or asks one question.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Step {
    /// Ask the peer's agent for its report.
    AskPeer,
    /// Ask Pacemaker for the peer's state in the cluster.
    AskPacemaker,
    /// Ask Pacemaker whether a fence-peer handler's constraint forbids promoting one of the nodes.
    AskPromotion,
    /// Remove the fencing constraint with this id, after both copies have become the same again.
    RemoveConstraint(String),
    /// Disconnect and connect DRBD, so that it calls its fence-peer handler again. The handler decides whether this
    /// node may go on without the peer.
    AskFencePeer,
    /// Ask the peer's agent to stop its databases, and wait until they are stopped.
    StopPeer,
    /// Make the mount point an empty, immutable directory.
    ProtectMountPoint,
    /// Remove the token, kill the datastore, and stop the other services that write a database. If this node is leaving
    /// the volume, have the snap's other services stopped as well.
    StopServices,
    /// Start this node's own member of etcd.
    StartMember,
    /// Initial set-up of the voter: make sure that this node's member of etcd is the only one, and mark it so.
    MarkOnlyMember,
    /// Remove this node's member from the etcd of the voter, and mark its directory as removed.
    RemoveOwnMember,
    /// Initial set-up of the voter: copy both databases onto the volume, verify the copies, and record epoch 1.
    MoveOntoVolume,
    /// Note in the journal that this epoch exists.
    RememberEpoch(u64),
    /// Copy this node's identity from the database's current directory into its spare directory.
    KeepIdentity(Database),
    /// Copy this node's identity files from the volume into its spare directory, and point the state directory's link
    /// there.
    Leave(Database),
    /// Initial set-up of the spare: copy the state directory, which is not a link yet, to this node's spare directory.
    KeepOriginal(Database),
    /// Point the state directory's link at another target.
    Flip(Database, Target),
    /// Begin the next epoch: record on the volume that this node takes over, and that every database is pending.
    BeginEpoch,
    /// Have Pacemaker fence the peer, which is in the cluster, but whose agent has been silent for too long.
    FencePeer,
    /// Copy the peer's logs onto the volume to compare them. The peer's databases are stopped.
    FetchLogs,
    /// Begin the given epoch in order to adopt stray entries, and mark every database as needing recovery. This node
    /// already owns the volume.
    RenewEpoch(u64),
    /// Recover a database: adopt a log that continues the volume's, if there is one; put this node's identity in place;
    /// make this node raft's only voter; store the bundle for the peer; record the database as done.
    Recover(Database),
    /// Fetch the bundle of this epoch from the peer, and make this node's spare directories from it.
    Rejoin(u64),
    /// Create the token, start the datastore, and have the snap's other services started. On a node that is in no
    /// Kubernetes cluster, start only k8sd, which can join one.
    StartServices,
    /// Start the services, other than the datastore, that should be running but are down. On a spare, also restart
    /// services that run from an old revision of the snap.
    StartRest,
    /// Wait until the voter here answers, and raft names it as the only voter.
    ConfirmVoter,
    /// Report to Pacemaker that this node has left the volume.
    ReportReleased,
}

impl Step {
    /// Whether the step must be in the journal before it is taken. Steps that leave the volume must also work with a
    /// full or broken disk, and steps that change nothing of this node's own need no record. For both kinds, the
    /// journal entry is only informational.
    #[must_use]
    pub fn needs_the_journal(&self) -> bool {
        match self {
            // Steps that leave the volume: each can be repeated, also when it was interrupted half-way.
            Self::StopServices
            | Self::Leave(_)
            | Self::Flip(_, Target::Spare)
            | Self::ReportReleased => false,
            // These steps only query or call the peer, Pacemaker or the local voter.
            Self::AskPeer
            | Self::AskPacemaker
            | Self::AskPromotion
            | Self::StopPeer
            | Self::ConfirmVoter => false,
            // These steps change only Pacemaker's state. Removing a constraint is idempotent, and Pacemaker keeps its
            // own fencing history.
            Self::RemoveConstraint(_) | Self::FencePeer => false,
            // This step must not be held up, because I/O stays suspended until it is done. A separate marker file
            // records the disconnect.
            Self::AskFencePeer => false,
            // The step only asks systemd, and a full disk may be the reason why the services do not run.
            Self::StartRest | Self::StartMember => false,
            Self::ProtectMountPoint
            | Self::MarkOnlyMember
            | Self::RemoveOwnMember
            | Self::MoveOntoVolume
            | Self::RememberEpoch(_)
            | Self::KeepIdentity(_)
            | Self::KeepOriginal(_)
            | Self::Flip(_, Target::Volume)
            | Self::BeginEpoch
            | Self::FetchLogs
            | Self::RenewEpoch(_)
            | Self::Recover(_)
            | Self::Rejoin(_)
            | Self::StartServices => true,
        }
    }

    /// Whether the step ends early when Pacemaker changes its request. Such a step waits for the peer, the snap or the
    /// datastore, or copies data. The others are short, or are part of leaving the volume.
    #[must_use]
    pub fn gives_way(&self) -> bool {
        match self {
            Self::StopPeer
            | Self::MarkOnlyMember
            | Self::RemoveOwnMember
            | Self::MoveOntoVolume
            | Self::KeepOriginal(_)
            | Self::FetchLogs
            | Self::Recover(_)
            | Self::Rejoin(_)
            | Self::StartMember
            | Self::StartServices
            | Self::ConfirmVoter => true,
            Self::AskPeer
            | Self::AskPacemaker
            | Self::AskPromotion
            | Self::RemoveConstraint(_)
            | Self::AskFencePeer
            | Self::ProtectMountPoint
            | Self::StopServices
            | Self::RememberEpoch(_)
            | Self::KeepIdentity(_)
            | Self::Leave(_)
            | Self::Flip(..)
            | Self::BeginEpoch
            | Self::FencePeer
            | Self::RenewEpoch(_)
            | Self::StartRest
            | Self::ReportReleased => false,
        }
    }

    /// The step in words, for `STATUS=`, the journal and `plan`.
    #[must_use]
    pub fn describe(&self) -> String {
        match self {
            Self::AskPeer => "ask the peer's agent how it stands".into(),
            Self::AskPacemaker => "ask Pacemaker about the peer".into(),
            Self::AskPromotion => "ask Pacemaker whether both nodes may be promoted".into(),
            Self::RemoveConstraint(id) => {
                format!("remove the stale constraint {id}")
            }
            Self::AskFencePeer => "have DRBD ask its fence-peer handler again".into(),
            Self::StopPeer => "have the peer stop its databases".into(),
            Self::ProtectMountPoint => "make the mount point immutable while it is empty".into(),
            Self::StopServices => "stop the k8s services (the datastore by SIGKILL)".into(),
            Self::StartMember => "start this node's own member of etcd".into(),
            Self::MarkOnlyMember => "record that this node's member of etcd is the only one".into(),
            Self::RemoveOwnMember => "remove this node's member from etcd".into(),
            Self::MoveOntoVolume => "move the databases onto the volume".into(),
            Self::RememberEpoch(epoch) => format!("remember epoch {epoch}"),
            Self::KeepIdentity(Database::Etcd) | Self::KeepOriginal(Database::Etcd) => {
                "create the placeholder on which etcd cannot start".into()
            }
            Self::Leave(Database::Etcd) | Self::Flip(Database::Etcd, Target::Spare) => {
                "link etcd to its placeholder".into()
            }
            Self::Recover(Database::Etcd) => "record that etcd belongs to this node".into(),
            Self::KeepIdentity(database) => format!("keep this node's identity of {database}"),
            Self::Leave(database) => {
                format!("keep this node's identity of {database} and point it away from the volume")
            }
            Self::KeepOriginal(database) => {
                format!("make the original {database} directory this node's spare directory")
            }
            Self::Flip(database, Target::Volume) => format!("point {database} to the volume"),
            Self::Flip(database, Target::Spare) => {
                format!("point {database} to this node's spare directory")
            }
            Self::BeginEpoch => "record on the volume that this node takes over".into(),
            Self::FencePeer => "have Pacemaker fence the peer, whose agent is silent".into(),
            Self::FetchLogs => "fetch the peer's logs".into(),
            Self::RenewEpoch(epoch) => {
                format!("record on the volume that epoch {epoch} continues from the newer log")
            }
            Self::Recover(database) => format!("recover {database} with this node as only voter"),
            Self::Rejoin(epoch) => format!("rejoin as the spare of epoch {epoch}"),
            Self::StartServices => "start the k8s services".into(),
            Self::StartRest => "start the k8s services that do not run".into(),
            Self::ConfirmVoter => "confirm that the voter works".into(),
            Self::ReportReleased => "report to Pacemaker that the volume is free".into(),
        }
    }
}
