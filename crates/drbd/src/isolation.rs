//! Keeps a DRBD resource from reaching its peer, by two routing rules on this node.
//!
//! `drbdadm disconnect` would not do. A handler cannot run it, and Pacemaker's resource agent connects DRBD again whenever
//! the peer starts. The rules answer "network is unreachable", at which DRBD keeps trying. They end with the boot.

use std::net::SocketAddr;
use std::time::Duration;

use thiserror::Error;
use two_node_ha_command::{Runner, ip};

/// They precede all rules that route packets.
const PRIORITY: &str = "4";
/// Of DRBD's own connections, and of its answers to the peer's.
const PORTS: [&str; 2] = ["dport", "sport"];
const TIMEOUT: Duration = Duration::from_secs(4);

/// A rule could not be changed.
#[derive(Debug, Error)]
#[error("changing the routing rule for DRBD's port: {0}")]
pub struct Error(ip::Error);

/// Cuts the connection to the peer's DRBD at this address, and prevents the next.
///
/// # Errors
///
/// If `ip` fails.
pub fn begin(runner: &dyn Runner, peer: SocketAddr) -> Result<(), Error> {
    let to = ["to", &peer.ip().to_string(), "unreachable"];
    change_rules(runner, "add", peer, &to, "File exists")
}

/// Removes the rules, also if the peer had another address when they were made.
///
/// # Errors
///
/// If `ip` fails.
pub fn end(runner: &dyn Runner, peer: SocketAddr) -> Result<(), Error> {
    change_rules(runner, "del", peer, &[], "No such file")
}

/// systemd-networkd removes all rules that it does not know, except those of the protocol `kernel`.
fn change_rules(
    runner: &dyn Runner,
    verb: &str,
    peer: SocketAddr,
    action: &[&str],
    is_done: &str,
) -> Result<(), Error> {
    let rule = [
        ip::name_family(peer.ip()),
        "rule",
        verb,
        "priority",
        PRIORITY,
    ];
    let ours = ["protocol", "kernel", "iif", "lo", "ipproto", "6"];
    for end in PORTS {
        let port = [end, &peer.port().to_string()];
        ip::run(
            runner,
            &[&rule[..], &ours, &port, action].concat(),
            is_done,
            TIMEOUT,
        )
        .map_err(Error)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_command::{Exit, Output};

    use super::*;

    #[test]
    fn a_rule_that_is_as_wanted_already_is_no_failure_and_any_other_complaint_is() {
        let complaining = |text: &'static str| {
            Scripted::new().answer_with("ip -6 rule", move |_| {
                Ok(Output {
                    exit: Exit::Code(2),
                    stdout: Vec::new(),
                    stderr: format!("RTNETLINK answers: {text}").into(),
                })
            })
        };
        let peer = "[fd00::2]:7788".parse().unwrap();
        begin(&complaining("File exists"), peer).unwrap();
        end(&complaining("No such file or directory"), peer).unwrap();
        begin(&complaining("No such file or directory"), peer).unwrap_err();
        end(&complaining("Operation not permitted"), peer).unwrap_err();
    }
}
