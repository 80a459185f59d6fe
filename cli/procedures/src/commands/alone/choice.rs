//! A person's choice of this node's copy, over a newer one that the peer may have lost with its disk (I16).

use two_node_ha_command::{Runner, describe_error};
use two_node_ha_config::Volume;
use two_node_ha_copies::lead;
use two_node_ha_node::Paths;
use two_node_ha_pacemaker::{ban_against, fence, lead_ban_id, query};
use two_node_ha_planner::keepers::lead::Lead;
use two_node_ha_site::VolumeSite;

/// One volume, as seen from this node.
pub struct Choice<'a> {
    runner: &'a dyn Runner,
    paths: &'a Paths,
    volume: &'a Volume,
    here: &'a str,
    peer: &'a str,
}

impl<'a> Choice<'a> {
    pub fn new(site: &'a VolumeSite) -> Self {
        Self {
            runner: &site.runner,
            paths: &site.paths,
            volume: &site.config.volume,
            here: &site.me.name,
            peer: &site.peer.name,
        }
    }

    /// Fails if the peer has banned this node's copy because its own was newer, unless its writes are given up.
    pub fn check(&self, given_up: bool) -> Result<(), String> {
        let (Self { here, peer, .. }, volume) = (self, self.volume.kind());
        if given_up || !self.is_banned()? {
            return Ok(());
        }
        Err(format!(
            "{here}'s copy of {volume} is known to be older than {peer}'s, which has placed the constraint {}. Switch \
             {peer} on, and `two-node-ha status` says which writes are missing. To lose them: `{} --give-up {peer}`",
            self.ban_id(),
            volume.command("alone")
        ))
    }

    /// Removes the ban of a peer that is off, and records the choice, so that the peer places none when it returns.
    pub fn make(&self, given_up: bool) -> Result<(), String> {
        self.check(given_up)?;
        if self.is_banned()? {
            fence::run_on_constraints(
                self.runner,
                &[
                    "--delete",
                    "--xml-text",
                    &ban_against(&self.ban_id(), self.here),
                ],
            )?;
        }
        self.record(Lead::Chosen);
        Ok(())
    }

    /// A system's disk that takes no writes must not keep the pair down.
    pub fn record(&self, lead: Lead) {
        if let Err(error) = lead::write(&self.paths.lead(), lead) {
            errln!("warning: {error}");
        }
    }

    fn ban_id(&self) -> String {
        lead_ban_id(&self.volume.resource, self.peer)
    }

    fn is_banned(&self) -> Result<bool, String> {
        let banned = query::find_ban(self.runner, &self.ban_id());
        Ok(banned.map_err(|error| describe_error(&error))?.is_some())
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_pacemaker::ban;
    use two_node_ha_planner::world;

    use super::*;

    #[test]
    fn a_copy_that_the_peer_has_banned_is_chosen_only_if_the_peers_writes_are_given_up() {
        for (by, given_up, is_chosen, is_removed) in [
            ("hatwo", false, false, false),
            ("hatwo", true, true, true),
            ("haone", false, true, false),
        ] {
            let root = tempfile::tempdir().unwrap();
            let paths = Paths::rooted(root.path().into());
            std::fs::create_dir_all(paths.state()).unwrap();
            let xml = format!(
                "<constraints>{}</constraints>",
                ban(&lead_ban_id("r0", by), "ms", "haone")
            );
            let runner = Scripted::new().answer("cibadmin", 0, xml);
            let choice = Choice {
                runner: &runner,
                paths: &paths,
                volume: &world::config().volume,
                here: "haone",
                peer: "hatwo",
            };
            assert_eq!(choice.make(given_up).is_ok(), is_chosen);
            assert_eq!(lead::read(&paths.lead()), is_chosen.then_some(Lead::Chosen));
            assert_eq!(
                runner.calls().iter().any(|call| call.contains("--delete")),
                is_removed
            );
        }
    }
}
