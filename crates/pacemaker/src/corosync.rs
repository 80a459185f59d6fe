//! What Corosync's own configuration, which follows ours only with `apply`, and its votes say about the witness.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use two_node_ha_command::{Call, Runner, succeed};

/// Where that is.
pub const CONFIGURATION: &str = "/etc/corosync/corosync.conf";

/// Whether this file has a quorum device.
#[must_use]
pub fn has_witness(file: &Path) -> bool {
    std::fs::read_to_string(file)
        .is_ok_and(|text| text.lines().any(|line| line.trim() == "model: net"))
}

/// Where the quorum device of this file connects to.
#[must_use]
pub fn find_witness(file: &Path) -> Option<SocketAddr> {
    let text = std::fs::read_to_string(file).ok()?;
    let value = |key| text.lines().find_map(|line| line.trim().strip_prefix(key));
    Some(SocketAddr::new(
        value("host: ")?.parse().ok()?,
        value("port: ")?.parse().ok()?,
    ))
}

/// Whether this node is the only member, and has a quorum with the witness's vote. Corosync answers only once the witness
/// has judged the present members.
#[must_use]
pub fn has_sole_vote(runner: &dyn Runner, within: Duration) -> bool {
    let call = Call::new("corosync-quorumtool", within).args(["-s", "-i"]);
    succeed(runner, &call).is_ok_and(|output| {
        let text = String::from_utf8_lossy(&output.stdout);
        let has = |words: [&str; 2]| text.lines().any(|line| line.split_whitespace().eq(words));
        has(["Nodes:", "1"]) && has(["Quorate:", "Yes"]) && text.contains(" A,V,")
    })
}
