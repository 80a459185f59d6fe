//! Clears the failures that Pacemaker counts against a node that could not run the voter.
//!
//! After `pacemaker.migration_threshold` failures Pacemaker does not try the node again for as long as
//! `pacemaker.failure_timeout`. That is right while the other node can have the role. But a node that is a good spare
//! again has recovered, and if the voter dies there is no other node left.
//!
//! Nothing is cleared while a manual location constraint exists, including one from `two-node-ha move`. Otherwise
//! Pacemaker would loop: take the role from the working voter, fail here, and move it back.

use std::time::Duration;

use two_node_ha_command::{Call, Runner, describe_error, succeed};
use two_node_ha_host::systemctl;
use two_node_ha_node::FAILOVER_UNIT;
use two_node_ha_pacemaker::query;

/// Timeout of Pacemaker's commands.
const COMMAND: Duration = Duration::from_secs(30);

/// Clears the failed state of the failover unit. Pacemaker normally does that when it stops the resource. But if
/// Pacemaker was restarted after the failure, it sees nothing to stop, and the unit would stay failed on a healthy
/// spare.
pub(super) fn reset_unit(runner: &dyn Runner) -> Result<(), String> {
    Ok(systemctl::run(runner, ["reset-failed", FAILOVER_UNIT], COMMAND).map(drop)?)
}

/// Clears the failures of a resource on this node, if Pacemaker counts any.
pub(super) fn clear(runner: &dyn Runner, resource: &str, node: &str) -> Result<(), String> {
    let of = ["--resource", resource, "--node", node];
    let query = Call::new("crm_failcount", COMMAND)
        .args(["--query"])
        .args(of);
    let said = succeed(runner, &query)?;
    let said = String::from_utf8_lossy(&said.stdout).into_owned();
    let Some(count) = count(&said) else {
        return Err(format!("`{query}` says {said:?}"));
    };
    if count == "0" {
        return Ok(());
    }
    let by_hand = query::manual_constraints(runner).map_err(|error| describe_error(&error))?;
    if let Some(one) = by_hand.first() {
        tracing::info!(
            resource,
            count,
            "Pacemaker counts {count} failures of {resource} here. They are not cleared while {} exists",
            one.id
        );
        return Ok(());
    }
    let cleanup = Call::new("crm_resource", COMMAND)
        .args(["--cleanup"])
        .args(of);
    succeed(runner, &cleanup)?;
    tracing::info!(
        resource,
        count,
        "{node} is a healthy spare again: Pacemaker clears {count} failures of {resource} here, and may give it the \
         role. Their reasons are in `journalctl -u two-node-ha-k8s-failover -u pacemaker`"
    );
    Ok(())
}

/// Reads the count from `scope=status  name=fail-count-fs_res value=3`. After a fatal start failure the count is
/// `INFINITY`.
fn count(said: &str) -> Option<&str> {
    said.split_whitespace()
        .find_map(|word| word.strip_prefix("value="))
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;

    use super::*;

    #[test]
    fn failures_are_forgotten_where_there_are_any_and_nobody_has_said_where_to_run_what() {
        const NONE: &str = "<constraints/>";
        const MOVE: &str = "<constraints><rsc_location id=\"cli-prefer-fs_res\" rsc=\"fs_res\" \
                            role=\"Started\" node=\"haone\" score=\"INFINITY\"/></constraints>";
        for (value, constraints, forgotten) in [
            ("0", NONE, false),
            ("3", NONE, true),
            ("INFINITY", NONE, true),
            ("3", MOVE, false),
        ] {
            let said = format!("scope=status  name=fail-count-fs_res value={value}\n");
            let runner = Scripted::new()
                .answer("crm_failcount", 0, said)
                .answer("cibadmin", 0, constraints)
                .answer("crm_resource", 0, "");
            clear(&runner, "fs_res", "haone").unwrap();
            let calls = runner.calls();
            let cleanup = "crm_resource --cleanup --resource fs_res --node haone";
            let cleaned = calls.iter().any(|call| call.ends_with(cleanup));
            assert_eq!(cleaned, forgotten, "{value}: {calls:?}");
        }
        let silent = Scripted::new().answer("crm_failcount", 0, "");
        assert!(clear(&silent, "fs_res", "haone").is_err());
    }
}
