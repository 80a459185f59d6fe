//! The drop-ins that adapt the packaged units of the agent and of the failover unit to the configuration.

use std::time::Duration;

use two_node_ha_config::{Config, times};
use two_node_ha_node::RETURN_UNIT;

use super::{Origin, environment, metrics, timers, volume};
use crate::tree::Tree;
use crate::unit::{DROP_IN, InvalidValue, UNIT_DIR, Unit, span};

/// The agent's unit.
pub const AGENT: &str = "two-node-ha-k8s.service";
/// The unit that Pacemaker starts on the node that is to be the voter.
const FAILOVER: &str = "two-node-ha-k8s-failover.service";

/// Writes the drop-ins of both units, and enables the agent and the wait before it. Fails if a node name cannot be written into a unit file,
/// or if the backing file's path gives no valid unit name.
pub fn write(tree: &mut Tree, config: &Config, origin: Origin<'_>) -> Result<(), InvalidValue> {
    for unit in [AGENT, RETURN_UNIT] {
        tree.symlink(
            format!("multi-user.target.wants/{unit}"),
            format!("{UNIT_DIR}/{unit}"),
        );
    }
    let mut waiting = Unit::new(origin.source, "Which node this is.");
    waiting.section("Service");
    environment(&mut waiting, origin)?;
    tree.file(format!("{RETURN_UNIT}.d/{DROP_IN}"), waiting.finish());

    let mut agent = Unit::new(
        origin.source,
        "The agent's settings from the configuration.",
    );
    for volume in config.volumes() {
        let Some(unit) = volume::loop_unit(volume)? else {
            continue;
        };
        agent.comment(
            "After a boot with an invalid configuration, resource-agents-deps.target was reached without the loop\n\
             device, and no other unit would start it once the configuration is corrected.",
        );
        agent.set("Wants", &unit);
        agent.set("After", &unit);
    }
    for timer in timers::wanted(config) {
        agent.set("Wants", &timer);
    }
    let wanted = [
        metrics::timer(config),
        Some(two_node_ha_node::FORWARDER_UNIT),
        Some(two_node_ha_node::DRAIN_UNIT),
        Some(two_node_ha_node::HALT_UNIT),
        config.witness.as_ref().map(|_| two_node_ha_node::VOTE_UNIT),
    ];
    for unit in wanted.into_iter().flatten() {
        agent.set("Wants", unit);
    }
    agent.section("Service");
    agent.set("WatchdogSec", &span(config.agent.watchdog));
    agent.comment("The agent finishes its step, and a recovery is the longest.");
    agent.set("TimeoutStopSec", &span(times::AGENT_STOP));
    environment(&mut agent, origin)?;
    tree.file(format!("{AGENT}.d/{DROP_IN}"), agent.finish());

    let mut failover = Unit::new(
        origin.source,
        "The voter's role, which only Pacemaker starts and stops.",
    );
    failover.section("Service");
    failover.comment(
        "A little less than Pacemaker's time-out of the start, so that Pacemaker gets a failure with its reason\n\
         before that time-out. The stop has no limit but Pacemaker's.",
    );
    let pacemaker = &config.pacemaker;
    failover.set(
        "TimeoutStartSec",
        &span(within(pacemaker.failover_start_timeout)),
    );
    environment(&mut failover, origin)?;
    tree.file(format!("{FAILOVER}.d/{DROP_IN}"), failover.finish());
    Ok(())
}

/// A timeout that expires shortly before Pacemaker's timeout `outer`. The margin is 5 %, clamped to between 1 and 10 s,
/// and leaves time for the calls to systemd that also count against `outer`.
fn within(outer: Duration) -> Duration {
    let margin = (outer / 20).clamp(Duration::from_secs(1), Duration::from_secs(10));
    outer.saturating_sub(margin).max(outer / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn systemd_gives_up_before_pacemaker_does_and_is_never_left_without_time() {
        for ms in [1, 500, 1000, 1500, 2000, 30_000, 90_000, 180_000, 3_600_000] {
            let outer = Duration::from_millis(ms);
            let inner = within(outer);
            assert!(inner < outer && inner >= outer / 2, "{outer:?} {inner:?}");
        }
        assert_eq!(within(Duration::from_secs(180)), Duration::from_secs(171));
        assert_eq!(within(Duration::from_secs(3600)), Duration::from_secs(3590));
    }
}
