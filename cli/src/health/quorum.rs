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
    /// Whether this node has no quorum although it reaches the witness, which then votes for the other node.
    pub is_outvoted: bool,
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
        let votes = Self::parse(&String::from_utf8_lossy(&output.stdout));
        let votes = votes.ok_or_else(|| output.failure(&call))?;
        Ok(Self {
            is_outvoted: !votes.quorate && is_connected(runner, within),
            ..votes
        })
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
            is_outvoted: false,
        })
    }
}

/// Whether the quorum device is connected to the witness.
fn is_connected(runner: &dyn Runner, within: Duration) -> bool {
    let call = Call::new("corosync-qdevice-tool", within).args(["-s"]);
    succeed(runner, &call).is_ok_and(|output| {
        let text = String::from_utf8_lossy(&output.stdout);
        text.lines()
            .any(|line| line.split_whitespace().eq(["State:", "Connected"]))
    })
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

    /// A node of the lab, as Corosync 3.1.9 and its quorum device 3.0.3 describe it.
    fn ask(quorate: &str, members: &str, state: &str) -> Votes {
        let text = format!(
            "Nodes:            2\nNode ID:          1\nQuorate:          {quorate}\n\nExpected votes:   3\n\n\
             Membership information\n----------------------\n    Nodeid      Votes    Qdevice Name\n{members}\n         \
             0          1            Qdevice\n"
        );
        let runner = Scripted::new()
            .answer(
                "corosync-quorumtool",
                if quorate == "Yes" { 0 } else { 2 },
                text,
            )
            .answer(
                "corosync-qdevice-tool",
                0,
                format!("Model:\t\t\tNet\nState:\t\t\t{state}\n"),
            );
        Votes::ask(&runner, TIMEOUT).unwrap()
    }

    #[test]
    fn the_witness_votes_only_for_a_node_whose_device_is_alive_and_votes() {
        for (flags, wanted) in [
            ("A,V,NMW", true),
            ("A,NV,NMW", false),
            ("NA,V,NMW", false),
            ("NR", false),
        ] {
            let members =
                format!("  1   1   A,V,NMW 10.77.0.1 (local)\n  2   1   {flags} 10.77.0.2");
            let votes = ask("Yes", &members, "Connected");
            let found: Vec<_> = votes
                .members
                .iter()
                .map(|one| (one.id, one.has_witness))
                .collect();
            assert_eq!(found, [(1, true), (2, wanted)], "{flags}");
            assert!(votes.quorate && !votes.is_outvoted);
        }
        let stopped = Scripted::new().answer("corosync-quorumtool", 1, "");
        assert!(Votes::ask(&stopped, TIMEOUT).is_err());
    }

    #[test]
    fn a_node_without_a_vote_is_outvoted_only_while_it_reaches_the_witness() {
        let alone = |state| ask("No", "  1   1   A,NV,NMW 10.77.0.1 (local)", state);
        assert!(alone("Connected").is_outvoted);
        assert!(!alone("Connect failed").is_outvoted);
    }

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
