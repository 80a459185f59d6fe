//! Asks the planner where the newest data is, by what both agents have answered.

use two_node_ha_config::VolumeKind;
use two_node_ha_planner::State;
use two_node_ha_planner::newest::{Disk, Newest, Service, Side, locate};

use super::picture::{Node, PairStatus};

impl PairStatus {
    /// This node first.
    pub fn sides(&self) -> [Side; 2] {
        [self.me(), self.peer()].map(|node| self.side(node))
    }

    /// This node first.
    pub fn newest(&self) -> Newest {
        let mut statuses = self.nodes.iter().flat_map(|node| &node.status);
        locate(self.sides(), statuses.all(|status| status.drbd.connected))
    }

    /// The same for either volume.
    pub fn newest_of(&self, volume: VolumeKind) -> Newest {
        match volume {
            VolumeKind::Datastore => self.newest(),
            VolumeKind::Storage => self.locate_storage(),
        }
    }

    /// Fails unless the other node than `name` has every write on its own disk.
    pub fn require_data_beside(&self, name: &str) -> Result<(), String> {
        if self
            .newest()
            .can_do_without(usize::from(self.me().name != name))
        {
            return self.require_storage_beside(name);
        }
        Err(format!(
            "{name} may have the only current copy of the volume: {} is not known to have every write on its own disk. \
             {} See `two-node-ha status`",
            self.other(name).name,
            self.outlook().1
        ))
    }

    fn side(&self, node: &Node) -> Side {
        let own = node.status.as_ref().ok();
        let all = || self.nodes.iter().flat_map(|node| &node.status);
        let service = match node.state() {
            Some(State::PrimaryRunning) if own.is_some_and(|own| own.drbd.suspended.is_some()) => {
                Service::Suspended
            }
            Some(State::PrimaryRunning) => Service::Voter,
            _ => Service::Other,
        };
        // A doubt that names neither copy is settled by the one that is in service.
        let is_doubted = all().flat_map(|status| &status.trust.doubt).any(|doubt| {
            let copy = doubt.copy.as_ref();
            copy.map_or(service != Service::Voter, |copy| *copy == node.name)
        });
        let disk = match own {
            _ if is_doubted => Disk::Stale,
            Some(own) if own.drbd.up_to_date => Disk::Current,
            Some(_) => Disk::Stale,
            None if all().any(|status| status.drbd.equal) => Disk::Current,
            None => Disk::Unknown,
        };
        let epoch = own.map(|own| own.epoch);
        Side {
            service,
            disk,
            epoch,
        }
    }
}
