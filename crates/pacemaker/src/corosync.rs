//! What Corosync's own configuration says, which follows ours only with `apply`.

use std::path::Path;

/// Where that is.
pub const CONFIGURATION: &str = "/etc/corosync/corosync.conf";

/// Whether this file has a quorum device.
#[must_use]
pub fn has_witness(file: &Path) -> bool {
    std::fs::read_to_string(file)
        .is_ok_and(|text| text.lines().any(|line| line.trim() == "model: net"))
}
