//! What the executor's steps and the datastores' engines are made of: guards, changes of files, the quarantine, and
//! one error.

mod error;
pub mod files;
mod guard;
#[cfg(any(test, feature = "testing"))]
mod pins;
pub mod quarantine;

use two_node_ha_command::Interrupt;
use two_node_ha_config::{Config, Node};
use two_node_ha_host::store::Record;
use two_node_ha_host::systemd::Units;
use two_node_ha_node::Paths;
use two_node_ha_planner::observation::Known;
use two_node_ha_planner::record::Epoch;

pub use error::{Cause, Error, FailureKind};
pub use guard::Pin;
#[cfg(any(test, feature = "testing"))]
pub use pins::pinned;

/// Called during a long step with a text that says what the step is doing.
pub type Progress<'a> = dyn FnMut(&str) + 'a;

/// The node on which a step is taken.
#[derive(Debug, Clone, Copy)]
pub struct StepContext<'a> {
    pub config: &'a Config,
    pub paths: &'a Paths,
    /// This node.
    pub node: &'a Node,
    pub peer: &'a Node,
    pub systemd: &'a dyn Units,
    /// Set when Pacemaker wants the role back during the step.
    pub interrupt: &'a Interrupt,
}

impl StepContext<'_> {
    /// Reads the volume's epoch, which has to belong to this node.
    pub fn own_epoch(&self) -> Result<Epoch, Error> {
        let epoch = self.present_epoch()?;
        if epoch.owner != self.node.name {
            return Err(Error::guard(format!(
                "the epoch belongs to {}",
                epoch.owner
            )));
        }
        Ok(epoch)
    }

    /// Reads the volume's epoch, which has to exist.
    pub fn present_epoch(&self) -> Result<Epoch, Error> {
        match self.read_epoch() {
            Known::Present(epoch) => Ok(epoch),
            Known::Absent => Err(Error::guard("the volume has no record of an epoch")),
            Known::Unreadable(why) => Err(Error::guard(format!(
                "the volume's record cannot be read: {why}"
            ))),
        }
    }

    pub fn read_epoch(&self) -> Known<Epoch> {
        match Epoch::read(&self.paths.epoch(self.config)) {
            Ok(Some(epoch)) => Known::Present(epoch),
            Ok(None) => Known::Absent,
            Err(error) => Known::Unreadable(error.to_string()),
        }
    }
}
