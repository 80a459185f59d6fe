//! Tells a peer that has just booted whether this node is still taking over from it. `planner::returning` decides.

use std::convert::Infallible;
use std::time::{Duration, SystemTime};

use two_node_ha_config::times;
use two_node_ha_copies::unconfirmed::Unconfirmed;
use two_node_ha_host::wait;
use two_node_ha_kube::pod;
use two_node_ha_planner::returning::{LONGEST_TAKEOVER, Stage, Survivor, find_stage};

use super::shared::Shared;

const BETWEEN: Duration = Duration::from_secs(2);

impl Shared {
    /// Waits for the end of the takeover. Returns its stage if that takes longer than [`times::RETURN`].
    pub(super) fn await_takeover(&self) -> Option<Stage> {
        let mut stage = None;
        let Ok(_) = wait::until(wait::deadline(times::RETURN), BETWEEN, || {
            stage = self.read_stage(|| self.has_pending_pod());
            Ok::<_, Infallible>(stage.is_none().then_some(()))
        });
        stage
    }

    fn read_stage(&self, has_pending_pod: impl FnOnce() -> bool) -> Option<Stage> {
        let status = self.status()?;
        let survivor = Survivor {
            apart_for: self.workloads.apart_for(),
            state: status.state,
            drbd: &status.drbd,
            needs_peer: Unconfirmed::new(&self.paths.run()).is_marked()
                || self.paths.paused().exists(),
            was_voter: self.workloads.was_voter(),
            pods: self.workloads.stage(),
        };
        // A peer that has shut down in order has ended its pods itself, so the thread that moves pods does not follow them.
        let with_pending_pod = Survivor {
            pods: Some(Stage::Pods),
            ..survivor
        };
        find_stage(&survivor, &self.config)
            .or_else(|| find_stage(&with_pending_pod, &self.config).filter(|_| has_pending_pod()))
    }

    fn has_pending_pod(&self) -> bool {
        // The peer's shutdown has ended its pods before DRBD has lost it.
        let since = SystemTime::now() - 2 * LONGEST_TAKEOVER;
        let client = self
            .keepers
            .view
            .kubernetes
            .get_client(&self.config, &self.paths);
        client.is_ok_and(|api| {
            pod::is_any_coming(&api.within(BETWEEN), since, &self.node).unwrap_or(false)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use two_node_ha_planner::observation::Role;
    use two_node_ha_planner::{State, world};

    use super::*;
    use crate::daemon::peer_files::{self, node_with_messages};

    #[test]
    fn a_voter_keeps_its_peer_away_only_after_a_takeover_and_while_a_pod_is_pending() {
        let (shared, _dir) = node_with_messages(channel().0, &[]);
        let (mut report, seen) = (
            peer_files::report(State::PrimaryRunning, 1),
            world::booted(),
        );
        peer_files::publish(&shared, report.clone());
        let mut publish = |voter, connected| {
            let mut status = shared.status().unwrap();
            (status.drbd.role, status.drbd.up_to_date) = (Role::Primary, true);
            (report.voter, status.drbd.connected) = (voter, connected);
            shared.publish(status, (seen.clone(), world::decide(&seen)), report.clone());
        };
        let unasked = || panic!("the API server is asked");
        publish(false, true);
        publish(false, false);
        publish(true, false);
        assert_eq!(shared.read_stage(|| true), Some(Stage::Pods));
        assert_eq!(shared.read_stage(|| false), None);
        publish(true, true);
        assert_eq!(shared.read_stage(unasked), None);
        publish(true, false);
        assert_eq!(shared.read_stage(unasked), None, "the spare is kept away");
    }
}
