//! DRBD's state names, as both generations print them (`drbd_strings.c` of drbd-utils 8.4 and 9).

use serde::{Deserialize, Serialize};

use crate::string_enum::string_enum;

string_enum! {
    /// A resource's role on one node.
    #[derive(Default)]
    Role {
        /// This node may write.
        Primary = "Primary",
        /// This node only receives the peer's writes.
        Secondary = "Secondary",
        /// The role is unknown, for example because the peer is disconnected.
        #[default]
        Unknown = "Unknown",
    }
}

string_enum! {
    /// State of a volume's disk, on this node or on the peer.
    #[derive(Default)]
    DiskState {
        /// No backing device.
        Diskless = "Diskless",
        /// Reading the metadata.
        Attaching = "Attaching",
        /// DRBD 9: detaching from the backing device.
        Detaching = "Detaching",
        /// The backing device failed.
        Failed = "Failed",
        /// Attached while connected: the nodes are determining whose data is newer.
        Negotiating = "Negotiating",
        /// Target of an unfinished resync: not usable.
        Inconsistent = "Inconsistent",
        /// Known to be older than the peer's.
        Outdated = "Outdated",
        /// The peer's disk while it is not connected.
        #[default]
        DUnknown = "DUnknown",
        /// Consistent; whether it is outdated is only known once connected.
        Consistent = "Consistent",
        /// Current.
        UpToDate = "UpToDate",
    }
}

string_enum! {
    /// State of the connection to a peer.
    #[derive(Default)]
    ConnectionState {
        /// Neither connected nor trying to connect, on purpose or after a split brain.
        #[default]
        StandAlone = "StandAlone",
        /// Changing to StandAlone.
        Disconnecting = "Disconnecting",
        /// Between two attempts to connect.
        Unconnected = "Unconnected",
        /// The peer did not answer in time.
        Timeout = "Timeout",
        /// The connection was lost.
        BrokenPipe = "BrokenPipe",
        /// The connection was lost.
        NetworkFailure = "NetworkFailure",
        /// The peer sent invalid data.
        ProtocolError = "ProtocolError",
        /// The peer is closing the connection.
        TearDown = "TearDown",
        /// Waiting for the peer (8.4: `WFConnection`).
        Connecting = "Connecting" | "WFConnection",
        /// 8.4: connected, exchanging the first packets of the handshake. In 8.4, `events2` prints this as connected
        /// with replication off.
        WfReportParams = "WFReportParams",
        /// Connected.
        Connected = "Connected",
    }
}

string_enum! {
    /// State of the replication between a volume and the peer's.
    #[derive(Default)]
    ReplicationState {
        /// No replication: the nodes are not connected.
        #[default]
        Off = "Off",
        /// Writes are replicated, nothing is left to sync.
        Established = "Established",
        /// A full resync towards the peer begins.
        StartingSyncS = "StartingSyncS",
        /// A full resync from the peer begins.
        StartingSyncT = "StartingSyncT",
        /// Exchange of bitmaps, as the source.
        WfBitMapS = "WFBitMapS",
        /// Exchange of bitmaps, as the target.
        WfBitMapT = "WFBitMapT",
        /// The target waits for the source's UUID.
        WfSyncUuid = "WFSyncUUID",
        /// Resync: this node's data goes to the peer.
        SyncSource = "SyncSource",
        /// Resync: this node's data is being overwritten by the peer's.
        SyncTarget = "SyncTarget",
        /// Online verification, as the source.
        VerifyS = "VerifyS",
        /// Online verification, as the target.
        VerifyT = "VerifyT",
        /// Paused resync, as the source.
        PausedSyncS = "PausedSyncS",
        /// Paused resync, as the target.
        PausedSyncT = "PausedSyncT",
        /// This node writes ahead of a congested link.
        Ahead = "Ahead",
        /// The peer writes ahead of a congested link.
        Behind = "Behind",
    }
}

impl ReplicationState {
    /// Whether a resync runs, begins or is paused; an online verification does not count.
    #[must_use]
    pub fn is_resync(&self) -> bool {
        self.is_resync_source() || self.is_resync_target()
    }

    /// Whether an online verification compares the two copies.
    #[must_use]
    pub fn is_verify(&self) -> bool {
        matches!(self, Self::VerifyS | Self::VerifyT)
    }

    /// Whether the peer's data is being, or about to be, overwritten by this node's.
    #[must_use]
    pub fn is_resync_source(&self) -> bool {
        matches!(
            self,
            Self::StartingSyncS | Self::WfBitMapS | Self::SyncSource | Self::PausedSyncS
        )
    }

    /// Whether this node's data is being, or about to be, overwritten by the peer's.
    #[must_use]
    pub fn is_resync_target(&self) -> bool {
        matches!(
            self,
            Self::StartingSyncT
                | Self::WfBitMapT
                | Self::WfSyncUuid
                | Self::SyncTarget
                | Self::PausedSyncT
        )
    }
}

/// Why I/O is suspended.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Suspension {
    /// `drbdadm suspend-io`.
    pub user: bool,
    /// No usable data is accessible (`on-no-data-accessible suspend-io`).
    pub no_data: bool,
    /// The peer is being fenced, or fencing it failed.
    pub fencing: bool,
    /// Quorum is lost. DRBD 9 only.
    pub quorum: bool,
}

impl Suspension {
    /// Whether there is any reason.
    #[must_use]
    pub fn any(self) -> bool {
        self.user || self.no_data || self.fencing || self.quorum
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_known_name_is_recognised_and_prints_as_drbd_9_prints_it() {
        for name in Role::NAMES {
            assert_eq!(Role::parse(name).as_str(), *name);
        }
        for name in DiskState::NAMES {
            assert_eq!(DiskState::parse(name).as_str(), *name);
        }
        for name in ReplicationState::NAMES {
            assert_eq!(ReplicationState::parse(name).as_str(), *name);
        }
        for name in ConnectionState::NAMES {
            let state = ConnectionState::parse(name);
            assert!(!matches!(state, ConnectionState::Unrecognised(_)), "{name}");
        }
        assert_eq!(
            ConnectionState::parse("WFConnection").as_str(),
            "Connecting"
        );
    }

    #[test]
    fn an_unknown_name_is_kept_and_not_mistaken() {
        let state = DiskState::parse("uptodate");
        assert_eq!(state, DiskState::Unrecognised("uptodate".into()));
        assert_eq!(state.to_string(), "uptodate");
    }

    #[test]
    fn states_are_saved_by_their_names() {
        let json = serde_json::to_string(&ReplicationState::WfBitMapT).unwrap();
        assert_eq!(json, "\"WFBitMapT\"");
        assert_eq!(
            serde_json::from_str::<ReplicationState>(&json)
                .unwrap()
                .as_str(),
            "WFBitMapT"
        );
    }
}
