//! Requests about a split brain that arrive on the sockets: for this node's side of it, and for the steps of its
//! resolution. The machine admits the steps, and the worker executes them.

use std::time::Duration;

use two_node_ha_command::System;
use two_node_ha_planner::observation::Request;
use two_node_ha_planner::record::Resolution;
use two_node_ha_planner::split_brain::Side;
use two_node_ha_planner::split_brain::plan::Step;

use super::Message;
use super::shared::Shared;
use crate::observe::split_brain::{self as sides, Logs, NodeContext};

/// Timeout of a step, including its time in the queue. The calling command's own timeout is slightly longer.
const STEP_TIMEOUT: Duration = Duration::from_secs(110);
/// Timeout of the copy, which reads the whole volume.
const COPY_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

impl Shared {
    fn is_held(&self) -> Result<bool, String> {
        let (observation, _) = self
            .last()
            .ok_or_else(|| format!("the agent on {} has only just started", self.node.name))?;
        Ok(self.request() != Request::None || observation.failover_unit)
    }

    fn here(&self) -> NodeContext<'_> {
        NodeContext {
            config: &self.config,
            paths: &self.paths,
            node: &self.node.name,
        }
    }

    /// This node as one side of a split brain. Fails while the agent has just started, or for a storage that it lacks.
    pub(super) fn side(&self, logs: bool, storage: bool) -> Result<Side, String> {
        if storage {
            return Ok(self.storage()?.side(&System::new()));
        }
        // Cancel the read of the logs if a release begins or the current hold ends. Having no hold to begin with does
        // not cancel it: the volume may still be mounted after the role ended without a release.
        let (_, hold) = self.request_and_hold();
        let left =
            || self.volume.is_leaving() || hold.is_some() && self.request_and_hold().1 != hold;
        let logs = if logs {
            Logs::Until(&left)
        } else {
            Logs::Unread
        };
        Ok(sides::side(
            self.here(),
            &System::new(),
            self.is_held()?,
            logs,
            &self.volume,
        ))
    }

    /// Has this node execute a step of a resolution, and waits for the answer. An error says why it was not executed.
    pub(super) fn resolve(
        &self,
        step: Step,
        resolution: Resolution,
        storage: bool,
    ) -> Result<(), String> {
        if storage {
            return self.storage()?.resolve(&System::new(), &step, &resolution);
        }
        let within = if step == Step::Copy {
            COPY_TIMEOUT
        } else {
            STEP_TIMEOUT
        };
        self.ask_loop(within, |reply| Message::Resolve {
            step,
            resolution: Box::new(resolution),
            reply,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixStream;

    use super::super::peer_files::node;

    #[test]
    fn a_volume_is_being_left_after_a_release_not_after_a_failure() {
        let (shared, _dir) = node(&[]);
        let hold = || shared.hold(UnixStream::pair().unwrap().0, false);
        assert!(!shared.volume.is_leaving());
        // This node failed as the voter: the volume may stay mounted, and an operator may ask what is on it.
        let failed = hold();
        shared.drop_hold(failed);
        assert!(!shared.volume.is_leaving());
        let taken_away = hold();
        assert!(!shared.volume.is_leaving());
        shared.release(taken_away);
        assert!(shared.volume.is_leaving());
        shared.report_released();
        assert!(
            shared.volume.is_leaving(),
            "Pacemaker has not unmounted it yet"
        );
        hold();
        assert!(!shared.volume.is_leaving());
    }
}
