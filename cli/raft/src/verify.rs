//! `two-node-ha raft verify DIR`.

use two_node_ha_dqlite::{Report, Verdict};

/// Formats the verdict and the findings that support it.
pub fn text(name: &str, report: &Report) -> String {
    let last = match report.verdict {
        Verdict::Sound | Verdict::NotDqlite => "the last entry is",
        Verdict::Repairable | Verdict::Lossy(_) => "the last entry that can be kept is",
    };
    format!(
        "{name}: {}; {last} index {}, term {}\n{}",
        super::words(report.verdict),
        report.last_index,
        report.last_term,
        super::findings(report)
    )
}
