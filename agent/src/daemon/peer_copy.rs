//! Keeps [`Paths::peer_without_copy`], for the witness's choice between two nodes that have lost each other.
//!
//! DRBD forgets that the peer's disk has failed as soon as the link drops, which is just when that choice is made.

use std::path::PathBuf;

use two_node_ha_drbd::{ConnectionState, DiskState, Event, State};
use two_node_ha_node::Paths;

/// Follows one run of `drbdsetup events2`.
#[derive(Debug)]
pub(super) struct PeerCopy {
    marker: PathBuf,
    resource: String,
    state: State,
}

impl PeerCopy {
    pub(super) fn new(paths: &Paths, resource: &str) -> Self {
        Self {
            marker: paths.peer_without_copy(),
            resource: resource.to_owned(),
            state: State::default(),
        }
    }

    /// Takes the next line. A change of the file that fails is tried again at the line after it.
    pub(super) fn follow(&mut self, line: &str) {
        let Ok(event) = Event::parse(line) else {
            return;
        };
        self.state.apply(&event);
        let changed = match self.is_good() {
            Some(true) => two_node_ha_disk::remove_file_if_there(&self.marker),
            Some(false) => std::fs::write(&self.marker, ""),
            None => Ok(()),
        };
        if let Err(error) = changed {
            tracing::warn!("changing {}: {error}", self.marker.display());
        }
    }

    /// Whether no connected peer has told of its disk.
    pub(super) fn is_apart(&self) -> bool {
        self.is_good().is_none()
    }

    /// Whether the peer's copy is up to date; `None` unless a connected peer has said so. Without a link, `Outdated` is
    /// only what fence-peer has answered.
    fn is_good(&self) -> Option<bool> {
        let peers = self.state.resource(&self.resource)?.peers.iter();
        peers
            .filter(|peer| peer.connection == ConnectionState::Connected)
            .flat_map(|peer| &peer.volumes)
            .filter(|volume| volume.peer_disk != DiskState::DUnknown)
            .map(|volume| volume.peer_disk == DiskState::UpToDate)
            .min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link(resource: &str, state: &str) -> String {
        format!(
            "exists connection name:{resource} peer-node-id:0 conn-name:peer connection:{state} role:Secondary"
        )
    }

    fn disk(resource: &str, state: &str) -> String {
        format!(
            "exists peer-device name:{resource} peer-node-id:0 conn-name:peer volume:0 replication:Established \
             peer-disk:{state}"
        )
    }

    fn root() -> (tempfile::TempDir, Paths) {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        std::fs::create_dir_all(paths.run()).unwrap();
        (root, paths)
    }

    #[test]
    fn the_marker_shows_what_was_last_seen_over_a_live_link() {
        let (_root, paths) = root();
        let mut copy = PeerCopy::new(&paths, "r0");
        for (line, marked) in [
            (link("r0", "Connected"), false),
            (disk("r0", "UpToDate"), false),
            (link("r1", "Connected"), false),
            (disk("r1", "Diskless"), false),
            // The link drops, whichever line is first, and fence-peer answers.
            (disk("r0", "DUnknown"), false),
            (link("r0", "Connecting"), false),
            (disk("r0", "Outdated"), false),
            (disk("r0", "Inconsistent"), false),
            (link("r0", "Connected"), true),
            (disk("r0", "UpToDate"), false),
            (disk("r0", "Diskless"), true),
            (link("r0", "NetworkFailure"), true),
            (disk("r0", "DUnknown"), true),
            ("no event of DRBD's".into(), true),
            ("destroy resource name:r0".into(), true),
        ] {
            copy.follow(&line);
            assert_eq!(paths.peer_without_copy().exists(), marked, "{line}");
        }
    }

    #[test]
    fn the_nodes_are_apart_from_the_first_line_of_a_loss() {
        for loss in [link("r0", "NetworkFailure"), disk("r0", "DUnknown")] {
            let (_root, paths) = root();
            let mut copy = PeerCopy::new(&paths, "r0");
            copy.follow(&link("r0", "Connected"));
            copy.follow(&disk("r0", "UpToDate"));
            assert!(!copy.is_apart());
            copy.follow(&loss);
            assert!(copy.is_apart(), "{loss}");
        }
    }

    #[test]
    fn the_next_agent_keeps_the_marker_until_it_sees_a_good_copy() {
        let (_root, paths) = root();
        std::fs::write(paths.peer_without_copy(), "").unwrap();
        let mut copy = PeerCopy::new(&paths, "r0");
        for (line, marked) in [
            (link("r0", "Connecting"), true),
            (disk("r0", "DUnknown"), true),
            (link("r0", "Connected"), true),
            (disk("r0", "UpToDate"), false),
        ] {
            copy.follow(&line);
            assert_eq!(paths.peer_without_copy().exists(), marked, "{line}");
        }
    }
}
