//! Extracts the runbook's commands from its page, so that scenarios run exactly those.

use crate::client::Lab;
use crate::cluster::Node;
use crate::progress;
use anyhow::Result;
use std::time::Duration;

const PAGE: &str = include_str!("../../../../man/two-node-ha-runbook.7");

/// The commands of an entry, in their order, without the remarks behind them.
pub fn commands(entry: &str) -> Vec<String> {
    let of_entry = PAGE
        .split("\n.Ss ")
        .find_map(|text| text.strip_prefix(entry)?.strip_prefix('\n'));
    let mut displayed = false;
    let mut found = Vec::new();
    for line in of_entry.unwrap_or_default().lines() {
        match line {
            _ if line.starts_with(".Bd ") => displayed = true,
            ".Ed" => displayed = false,
            _ if displayed => found.push(line),
            _ => found.extend(line.strip_prefix(".Dl ")),
        }
    }
    let plain = |line: &str| {
        let command = line.split(" #").next().unwrap_or(line).trim_end();
        command.replace("\\-", "-").replace("\\(dq", "\"")
    };
    found.into_iter().map(plain).collect()
}

/// Runs a line as a logged-in root would, with the snap's commands on the path.
pub fn typed(lab: &Lab, on: Node, line: &str, limit: Duration) -> Result<String> {
    // A token has a thousand characters.
    let short: String = line.chars().take(60).collect();
    progress::step(&format!("{on}# {short}"), || {
        lab.sh(on, &format!("PATH=$PATH:/snap/bin; {line}"), limit)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commands_of_an_entry_are_found_in_both_forms_and_without_remarks() {
        assert_eq!(
            commands("This node is in no Kubernetes cluster"),
            ["k8s get-join-token haone", "k8s join-cluster TOKEN"]
        );
        assert_eq!(commands("A service may not start"), ["two-node-ha status"]);
        assert!(commands("No such entry").is_empty());
    }
}
