//! Releases the leases of this node's leaders that have ended during a change of the voter. Their successors would wait
//! for 30 s. A leader that lives keeps its lease, since its rival on the peer may run.

use std::path::Path;
use std::time::Duration;

use two_node_ha_command::Runner;
use two_node_ha_config::Config;
use two_node_ha_host::systemctl;
use two_node_ha_kube::{Api, ApiError, lease};
use two_node_ha_planner::workloads::is_overdue;

const SYSTEMCTL: Duration = Duration::from_secs(10);

/// Returns whether a lease of this node was overdue.
pub(super) fn release(
    api: &dyn Api,
    runner: &dyn Runner,
    config: &Config,
) -> Result<bool, ApiError> {
    let nodes = config.this_node().zip(config.peer_node());
    let Some((here, peer)) = nodes.filter(|_| !config.k8s.distribution.has_kubelite) else {
        return Ok(false);
    };
    let mut leases = lease::list(api, here, peer)?;
    leases.retain(is_overdue);
    for lease in &leases {
        // The lease's age was taken first, so a delay makes only the process seem older.
        if read_age(runner, &config.k8s.unit(&lease.name)).is_some_and(|age| age < lease.idle_for) {
            lease::release(api, lease)?;
            tracing::info!(
                "released the lease {}, which its holder no longer renews",
                lease.name
            );
        }
    }
    Ok(!leases.is_empty())
}

/// For how long the unit's process has run; zero if it has none.
fn read_age(runner: &dyn Runner, unit: &str) -> Option<Duration> {
    let properties = "LoadState,MainPID,ExecMainStartTimestampMonotonic";
    let units = systemctl::show(runner, properties, [unit], SYSTEMCTL).ok()?;
    let unit = units.first()?;
    if unit.get("MainPID")? == "0" {
        return unit.has("LoadState", "loaded").then_some(Duration::ZERO);
    }
    let started = Duration::from_micros(unit.get("ExecMainStartTimestampMonotonic")?.parse().ok()?);
    let uptime = String::from_utf8(runner.read(Path::new("/proc/uptime")).ok()?).ok()?;
    Duration::try_from_secs_f64(uptime.split(' ').next()?.parse().ok()?)
        .ok()?
        .checked_sub(started)
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use serde_json::json;
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_config::{Host, parse};
    use two_node_ha_kube::scripted::ScriptedApi;

    use super::*;

    #[test]
    fn only_a_lease_that_is_older_than_this_nodes_process_is_released() {
        let config = parse(two_node_ha_sample::FENCED, "sample", Host::Node("alpha")).unwrap();
        let renewed =
            humantime::format_rfc3339(SystemTime::now() - Duration::from_secs(20)).to_string();
        for (holder, load, pid, started, releases) in [
            ("alpha_1", "loaded", 7, 8995, 1),
            ("alpha_1", "loaded", 0, 100, 1),
            ("alpha_1", "loaded", 7, 100, 0),
            ("alpha_1", "not-found", 0, 0, 0),
            ("beta_1", "loaded", 7, 8995, 0),
        ] {
            let lease = json!({"metadata": {"name": "kube-scheduler"}, "spec": {"holderIdentity": holder, "renewTime": renewed}});
            let api = ScriptedApi {
                leases: vec![lease],
                ..ScriptedApi::default()
            };
            let unit = format!(
                "LoadState={load}\nMainPID={pid}\nExecMainStartTimestampMonotonic={started}000000\n"
            );
            let runner = Scripted::new()
                .answer("systemctl", 0, unit)
                .file("/proc/uptime", "9000.25 1.00\n");
            release(&api, &runner, &config).unwrap();
            assert_eq!(
                api.requests().len(),
                releases,
                "{holder} {load} {pid} {started}"
            );
        }
    }
}
