//! Corosync's quorum. Without it Pacemaker starts nothing: no volume, no voter.
//!
//! With `two_node: 1` one vote is enough. Yet Corosync waits until it has seen both nodes once since its start
//! (votequorum(5), `wait_for_all`). With a witness, a node needs the vote of its peer or of the witness.

use std::time::Duration;

use two_node_ha_command::{Call, Runner, describe_error, succeed};
use two_node_ha_config::Config;
use two_node_ha_pacemaker::Status;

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

/// The votes that Corosync counts on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Votes {
    pub quorate: bool,
    pub members: Vec<Member>,
}

/// A node in Corosync's membership.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    pub id: u32,
    /// Whether the witness votes for it.
    pub has_witness: bool,
}

impl Votes {
    pub fn ask(runner: &dyn Runner, within: Duration) -> Result<Self, String> {
        // It fails without a quorum, too.
        let call = Call::new("corosync-quorumtool", within).args(["-s", "-i"]);
        let output = runner.run(&call).map_err(|error| describe_error(&error))?;
        Self::parse(&String::from_utf8_lossy(&output.stdout)).ok_or_else(|| output.failure(&call))
    }

    fn parse(text: &str) -> Option<Self> {
        let quorate = text
            .lines()
            .find_map(|line| line.strip_prefix("Quorate:"))?;
        let member = |line: &str| {
            let mut words = line.split_whitespace();
            Some(Member {
                // The quorum device has the id 0.
                id: words.next()?.parse().ok().filter(|id| *id != 0)?,
                has_witness: words.nth(1)?.starts_with("A,V,"),
            })
        };
        let table = text.split_once("Membership information")?.1;
        Some(Self {
            quorate: quorate.trim() == "Yes",
            members: table.lines().filter_map(member).collect(),
        })
    }
}

/// Whether Corosync has not seen the other node since its start, and gives this node no quorum for that reason.
pub fn waits_for_both(runner: &dyn Runner, config: &Config) -> Result<bool, String> {
    if config.witness.is_some() {
        return Ok(!Votes::ask(runner, TIMEOUT)?.quorate);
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

/// Gives this node a quorum by itself. The caller must have made sure that the peer is down, or both nodes could write.
pub fn stop_waiting(runner: &dyn Runner, config: &Config) -> Result<(), String> {
    let call = match config.witness {
        Some(_) => Call::new("corosync-quorumtool", TIMEOUT).args(["-e", "1"]),
        None => Call::new("corosync-cmapctl", TIMEOUT).args(["-s", CANCEL_KEY, "u8", "1"]),
    };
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
