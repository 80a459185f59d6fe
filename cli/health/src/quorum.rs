//! Corosync's quorum. Without it Pacemaker starts nothing: no volume, no voter.
//!
//! With `two_node: 1` one vote is enough. Yet Corosync waits until it has seen both nodes once since its start
//! (votequorum(5), `wait_for_all`). With a witness, a node needs the vote of its peer or of the witness.

use std::time::Duration;

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_config::Config;
use two_node_ha_pacemaker::Status;
use two_node_ha_quorum::read_votes;

/// This key is 1 while Corosync waits for both nodes.
const WAITS_KEY: &str = "runtime.votequorum.wait_for_all_status";
/// Setting this key to 1 ends the wait until Corosync's next start. Corosync resets it to 0.
const CANCEL_KEY: &str = "quorum.cancel_wait_for_all";
const TIMEOUT: Duration = Duration::from_secs(15);

/// Whether Pacemaker lacks quorum because this node started alone. Losing the peer later costs no quorum, or resets the
/// node.
pub fn started_alone(status: &Status) -> bool {
    status.with_quorum == Some(false) && status.nodes.iter().any(|node| !node.online)
}

/// Whether Corosync has not seen the other node since its start, and gives this node no quorum for that reason.
pub fn waits_for_both(runner: &dyn Runner, config: &Config) -> Result<bool, String> {
    if config.witness.is_some() {
        return Ok(!read_votes(runner, TIMEOUT)?.quorate);
    }
    let call = Call::new("corosync-cmapctl", TIMEOUT).args(["-g", WAITS_KEY]);
    let output = succeed(runner, &call)?;
    let text = String::from_utf8_lossy(&output.stdout);
    match text.rsplit('=').next().map(str::trim) {
        Some("1") => Ok(true),
        Some("0") => Ok(false),
        _ => Err(format!("`{call}` printed {:?}", text.trim())),
    }
}

/// Cancels `wait_for_all`. The caller must have made sure that the peer is down, or both nodes could write.
pub fn cancel_wait_for_all(runner: &dyn Runner) -> Result<(), String> {
    let call = Call::new("corosync-cmapctl", TIMEOUT).args(["-s", CANCEL_KEY, "u8", "1"]);
    succeed(runner, &call).map(drop)
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_planner::world::config;

    use super::*;

    #[test]
    fn corosync_says_whether_it_waits_for_both_nodes() {
        let says = |text: &str| {
            let runner = Scripted::new().answer("corosync-cmapctl -g", 0, text);
            waits_for_both(&runner, &config())
        };
        let key = "runtime.votequorum.wait_for_all_status (u8) =";
        assert_eq!(says(&format!("{key} 1\n")), Ok(true));
        assert_eq!(says(&format!("{key} 0\n")), Ok(false));
        assert!(says("").is_err());
        let stopped = Scripted::new().answer("corosync-cmapctl", 1, "");
        assert!(waits_for_both(&stopped, &config()).is_err());
    }
}
