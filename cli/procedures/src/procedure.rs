//! The options, the plan and the configuration of a command that works on both nodes.

use std::cell::Cell;

use two_node_ha_config::{ACCEPTED, PATH};
use two_node_ha_node::Paths;
use two_node_ha_site::Site;
use two_node_ha_site::config_file::{Selection, choose_for_change, site};
use two_node_ha_site::confirm::confirmed;
use two_node_ha_site::failure::Failure;

use crate::pair::ThisNode;
use crate::tasks::relocation::find_config_in_force;

/// The options of every command that works on both nodes.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// How ssh reaches the other node, as root or with sudo; its address by default
    #[arg(long, value_name = "DESTINATION")]
    pub ssh: Option<String>,
    /// Show the changes without making them
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask
    #[arg(long)]
    pub yes: bool,
    /// Whether a change was approved, or was shown by a dry run.
    #[arg(skip)]
    pub has_changes: Cell<bool>,
}

impl Options {
    /// Prints the steps of a plan, and returns whether to take them. Fails if the answer is no.
    pub fn approve<T>(&self, steps: &[(T, String)]) -> Result<bool, String> {
        for (number, (_, words)) in steps.iter().enumerate() {
            outln!("{:>3}  {words}", number + 1);
        }
        if !self.dry_run {
            confirmed(self.yes, "Do this?", "nothing was done")?;
        }
        self.has_changes.set(true);
        Ok(!self.dry_run)
    }
}

/// This node with its configuration file, which has to be valid, because the other node gets it.
pub fn this_node() -> Result<ThisNode, Failure> {
    let paths = Paths::from_env();
    let chosen = choose_for_change(&Selection::default(), &paths)?;
    if let Some(fallback) = chosen.fallback {
        return Err(fallback.warning().into());
    }
    let in_force = find_config_in_force(&paths, &chosen.config);
    if in_force.is_some_and(|in_force| chosen.config.find_other_disk(&in_force).is_some()) {
        return Err(format!(
            "nothing was done: {PATH} moves a volume to another disk. First `two-node-ha apply`, or put the file back from {ACCEPTED}"
        )
        .into());
    }
    let toml = String::from_utf8(chosen.bytes).map_err(|error| format!("{PATH}: {error}"))?;
    Ok(ThisNode::new(Site::new(paths, chosen.config)?, toml))
}

/// This node for a command that only runs programs, and so can do with the configuration that was accepted last.
pub fn selected_node(selection: &Selection) -> Result<ThisNode, Failure> {
    Ok(ThisNode::new(site(selection)?, String::new()))
}

/// Takes the steps, and prints each as it begins.
pub fn take<T, E>(
    steps: &[(T, String)],
    mut take: impl FnMut(&T) -> Result<(), E>,
) -> Result<(), E> {
    for (number, (step, words)) in steps.iter().enumerate() {
        outln!("[{}/{}] {words}", number + 1, steps.len());
        take(step)?;
    }
    Ok(())
}
