//! One of the two volumes, for the commands that take `--storage`.

use two_node_ha_config::{Config, Node, VolumeKind};
use two_node_ha_node::Paths;
use two_node_ha_planner::observation::Drbd;
use two_node_ha_planner::record::Trust;

use super::{SharedOutside, Site};
use crate::failure::Failure;

/// A site whose configuration and paths are those of one volume. It is no [`Site`], so that nothing which reads the
/// agents' answers about the datastore can be given the storage.
#[derive(Debug)]
pub struct VolumeSite {
    pub kind: VolumeKind,
    pub paths: Paths,
    pub config: Config,
    pub me: Node,
    pub peer: Node,
    pub runner: SharedOutside,
    /// The whole pair.
    pub pair: Site,
}

/// What this node's agent says about one volume.
#[derive(Debug)]
pub struct VolumeStatus {
    pub drbd: Drbd,
    pub trust: Trust,
    /// Why the agent is not idle, if it is not.
    pub unsettled: Option<String>,
}

impl Site {
    /// Fails for a storage that is not configured.
    pub fn volume(&self, kind: VolumeKind) -> Result<VolumeSite, String> {
        let found = self.volumes().find(|one| one.kind == kind);
        Ok(found.ok_or("the configuration has no [storage]")?)
    }

    /// The datastore's first.
    pub fn volumes(&self) -> impl Iterator<Item = VolumeSite> {
        self.config.per_volume().map(|config| VolumeSite {
            kind: config.volume.kind(),
            paths: self.paths.for_volume(&config.volume),
            config: config.into_owned(),
            me: self.me.clone(),
            peer: self.peer.clone(),
            runner: self.runner.clone(),
            pair: self.clone(),
        })
    }
}

impl VolumeSite {
    pub fn status(&self) -> Result<VolumeStatus, Failure> {
        let status = self.pair.agent().status()?;
        let (drbd, trust) = match (self.kind, status.storage) {
            (VolumeKind::Datastore, _) => (status.drbd, status.trust),
            (VolumeKind::Storage, Some(own)) => (own.drbd, own.trust),
            (VolumeKind::Storage, None) => {
                return Err("the agent runs without [storage]: `two-node-ha apply`".into());
            }
        };
        let unsettled =
            (!status.settled || status.doing.is_some()).then(|| status.reasons.join("; "));
        Ok(VolumeStatus {
            drbd,
            trust,
            unsettled,
        })
    }
}
