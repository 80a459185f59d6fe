//! The quorum of a node that has neither its peer nor the witness.
//!
//! Corosync expects the witness's vote whatever `corosync-quorumtool -e` says, and with a second vote for the node the
//! quorum device does not run. So the witness's vote counts nothing, until the peer is back or Corosync ends.

use std::time::Duration;

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_host::wait;
use two_node_ha_render::witness::PROGRAM;

use crate::health::quorum::Votes;

const COMMAND: Duration = Duration::from_secs(60);
/// The transient unit that calls [`end`].
const UNIT: &str = "two-node-ha-rejoin.service";
const DEVICE: &str = "corosync-qdevice.service";

fn run(runner: &dyn Runner, program: &str, words: &[&str]) -> Result<(), String> {
    succeed(runner, &Call::new(program, COMMAND).args(words)).map(drop)
}

fn set_votes(runner: &dyn Runner, votes: &str) -> Result<(), String> {
    run(
        runner,
        "corosync-cmapctl",
        &["-s", "quorum.device.votes", "u32", votes],
    )
}

/// Gives this node a quorum. The caller must have made sure that the peer is down, or both nodes could write.
pub fn begin(runner: &dyn Runner) -> Result<(), String> {
    if run(runner, "systemctl", &["is-active", UNIT]).is_err() {
        let unit = [
            "--collect",
            "--unit",
            UNIT,
            "--property=PartOf=corosync.service",
        ];
        run(
            runner,
            "systemd-run",
            &[&unit[..], &[PROGRAM, "witness", "rejoin"]].concat(),
        )?;
    }
    run(runner, "systemctl", &["stop", DEVICE])?;
    set_votes(runner, "0")?;
    run(runner, "corosync-quorumtool", &["-e", "1"])?;
    wait::until_ok(COMMAND, || match Votes::ask(runner, COMMAND)?.quorate {
        true => Ok(()),
        false => Err("Corosync still has no quorum: see `corosync-quorumtool`".to_owned()),
    })
}

/// Has the witness count again if the peer is a member; any sooner, that would cost the quorum. Returns whether it is.
pub fn end(runner: &dyn Runner) -> Result<bool, String> {
    if Votes::ask(runner, COMMAND)?.members.len() < 2 {
        return Ok(false);
    }
    set_votes(runner, "1")?;
    run(runner, "systemctl", &["start", DEVICE])?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;

    use super::*;

    #[test]
    fn the_witness_counts_again_only_once_the_peer_is_a_member() {
        for (members, wanted) in [("1 1 one", false), ("1 1 NR one\n2 1 A,NV,NMW two", true)] {
            let votes = format!("Quorate: Yes\nMembership information\n{members}");
            let runner = Scripted::new()
                .answer("corosync-quorumtool", 0, votes)
                .answer("corosync-cmapctl", 0, "")
                .answer("systemctl", 0, "");
            assert_eq!(end(&runner), Ok(wanted));
            assert_eq!(runner.calls().len() > 1, wanted, "{:?}", runner.calls());
        }
    }
}
