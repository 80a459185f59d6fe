//! The snap on one of the nodes.

use std::time::Duration;

use two_node_ha_host::snap::installed::Installed;

use crate::tasks::Nodes;

pub(super) const QUICK: Duration = Duration::from_secs(60);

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
