//! The snap on one of the nodes.

use std::time::Duration;

use two_node_ha_host::snap::installed::Installed;

use crate::tasks::Nodes;

pub(super) const QUICK: Duration = Duration::from_secs(60);

/// Why a refresh has not happened.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum RefreshError {
    /// snapd has refused it for another change of the snap, and has done nothing.
    Conflict(String),
    Other(String),
}

impl RefreshError {
    /// `snap` passes on only the message of snapd's error, which it breaks into lines.
    pub(super) fn read(why: String) -> Self {
        let words: Vec<_> = why.split_whitespace().collect();
        let is_conflict = |words: &[&str]| matches!(words, ["change" | "changes", "in", end] if end.starts_with("progress"));
        if words.windows(3).any(is_conflict) {
            Self::Conflict(why)
        } else {
            Self::Other(why)
        }
    }
}

pub(super) struct Snap<'a> {
    pub nodes: &'a Nodes<'a>,
    pub which: usize,
    pub name: &'a str,
}

impl Snap<'_> {
    fn run(&self, words: &[&str]) -> Result<String, String> {
        self.nodes.run(
            self.which,
            &[&["snap"], words, &[self.name]].concat(),
            QUICK,
        )
    }

    pub(super) fn installed(&self) -> Result<Installed, String> {
        let listed = self.run(&["list"])?;
        let unclear = || {
            format!(
                "`snap list {}` on {} says: {listed}",
                self.name, self.nodes.names[self.which]
            )
        };
        let mut installed = Installed::of(&listed).ok_or_else(unclear)?;
        // The list leaves the name of a branch out.
        if installed.channel.ends_with('…') {
            let info = self.info();
            let channel = info.lines().find_map(|line| line.strip_prefix("tracking:"));
            installed.channel = channel.ok_or_else(unclear)?.trim().into();
        }
        Ok(installed)
    }

    /// The output of `snap info`. It has no channels while the store cannot be reached.
    pub(super) fn info(&self) -> String {
        self.run(&["info"]).unwrap_or_default()
    }

    /// Keeps snapd from refreshing the snap by itself.
    pub(super) fn hold(&self) -> Result<(), String> {
        self.run(&["refresh", "--hold"]).map(drop)
    }
}
