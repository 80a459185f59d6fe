//! What the README tells an administrator to write and to type, so that the lab runs exactly that.

use crate::cluster::{LINKS, Node};
use anyhow::{Context as _, Result};

/// The README, and the guide to which it leaves the everyday commands.
const PAGES: &str = concat!(
    include_str!("../../../README.md"),
    include_str!("../../../docs/guides/everyday.md")
);

/// The size of its volume in MiB, which is the default.
pub const VOLUME: u32 = 4096;

fn section(title: &str) -> &'static str {
    let found = PAGES.split("\n## ").find(|text| text.starts_with(title));
    found.unwrap_or_default()
}

/// The section's commands of two-node-ha, in their order, without sudo before them and the remarks behind them.
pub fn commands(title: &str) -> Vec<&'static str> {
    let lines = section(title).lines();
    let code = lines.filter_map(|line| line.strip_prefix("    ")?.split('#').next());
    code.map(|line| line.trim().trim_start_matches("sudo "))
        .filter(|line| line.starts_with("two-node-ha "))
        .collect()
}

/// The first configuration, with the lab's addresses.
pub fn configuration() -> Result<String> {
    Ok(configuration_as_written()?
        .replace("192.0.2.9", &Node::Witness.address())
        .replace("192.0.2", LINKS[0]))
}

pub fn configuration_as_written() -> Result<&'static str> {
    block("toml").context("the README has no configuration")
}

/// How `status` begins on a healthy pair.
pub fn healthy_status() -> Result<&'static str> {
    block("text").context("the README shows no status")
}

fn block(language: &str) -> Option<&'static str> {
    let (_, rest) = section("First configuration").split_once(&format!("```{language}\n"))?;
    rest.split("```").next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_configuration_takes_three_commands() {
        assert_eq!(
            commands("First configuration"),
            [
                "two-node-ha check",
                "two-node-ha init --ssh ubuntu@hatwo",
                "two-node-ha doctor"
            ]
        );
        assert!(commands("Day to day").contains(&"two-node-ha move hatwo"));
    }

    #[test]
    fn the_configuration_names_the_three_machines_of_the_lab_and_no_other() {
        let toml = configuration().unwrap();
        let addresses = toml.lines().filter(|line| line.contains("address = "));
        let addresses: Vec<_> = addresses
            .filter_map(|line| line.split('"').nth(1))
            .collect();
        assert_eq!(addresses, crate::cluster::MACHINES.map(Node::address));
        assert!(healthy_status().unwrap().starts_with("haone is the voter"));
    }
}
