//! Puts an empty datastore in the place of one that cannot take a restore. After a cut at any point, the old files are
//! whole on the volume or in the quarantine.

use std::path::PathBuf;

use two_node_ha_disk::tree;
use two_node_ha_host::holder;
use two_node_ha_host::store::hold;

use crate::effect::quarantine::set_aside;
use crate::effect::{Error, StepContext, files};
use crate::engine;

impl StepContext<'_> {
    /// Makes an empty datastore only to see that this works.
    pub fn try_empty_datastore(&self) -> Result<(), Error> {
        files::remove_tree(&self.stage_empty(1)?)
    }

    /// Returns where the old files are, if there were any. Only `clean` deletes them there.
    pub fn empty_datastore(&self, revision: i64) -> Result<Option<PathBuf>, Error> {
        let _pin = self.pin_volume()?;
        self.require_unused()?;
        let (database, mut epoch) = (self.config.k8s.datastore(), self.present_epoch()?);
        let empty = self.stage_empty(revision)?;
        let directory = self.paths.on_volume(self.config, database);
        let mut kept = None;
        if directory.symlink_metadata().is_ok() {
            let (quarantine, name) = (
                self.paths.quarantine(),
                format!("{database}-before-restore"),
            );
            let (copy, going) = (quarantine.join(&name), tree::staging_name(&directory));
            files::remove_tree(&copy)?;
            tree::copy(&directory, &copy, self.interrupt, &mut |_| {})?;
            kept = Some(set_aside(&copy, &quarantine, &name).map_err(Error::io("naming", &copy))?);
            self.require_unused()?;
            files::remove_tree(&going)?;
            files::rename_new(&directory, &going)?;
        }
        files::remove_tree(&tree::staging_name(&directory))?;
        engine(database).forget(*self, &mut epoch)?;
        tree::copy(&empty, &directory, self.interrupt, &mut |_| {})?;
        files::remove_tree(&empty)?;
        Ok(kept)
    }

    fn stage_empty(&self, revision: i64) -> Result<PathBuf, Error> {
        let empty = self.paths.empty_datastore();
        files::remove_tree(&empty)?;
        engine(self.config.k8s.datastore()).create_empty(*self, &empty, revision)?;
        Ok(empty)
    }

    /// No database runs or may start (I1), and no control plane will see the empty one (I14).
    fn require_unused(&self) -> Result<(), Error> {
        if hold::mark(self.paths)
            .map_err(Error::local)?
            .is_none_or(|text| text.is_empty())
        {
            return Err(Error::guard("no restore keeps Kubernetes' API off"));
        }
        if !holder::is_held(self.paths).is_ok_and(|is_held| !is_held) {
            return Err(Error::guard("this node still has the voter's role"));
        }
        self.require_services_stopped()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use two_node_ha_disk::power::{Loss, cut_before};
    use two_node_ha_dqlite::{NodeInfo, Position, Role, read_cluster, write_cluster};
    use two_node_ha_planner::Database::K8sDqlite;
    use two_node_ha_planner::world::first_epoch;

    use super::*;
    use crate::dqlite::voters::sole_voter;
    use crate::testing::{NOTHING, Node, contents};

    const DAMAGED: &str = "the damaged log";

    fn restoring() -> Node {
        let node = Node::taking_over();
        let mut epoch = first_epoch("haone");
        epoch.confirmed.insert(
            K8sDqlite,
            Position {
                index: 900,
                term: 2,
            },
        );
        node.record(&epoch);
        let mut members = read_cluster(&node.spare(K8sDqlite)).unwrap().unwrap();
        members.push(NodeInfo {
            id: 2,
            address: "10.0.0.2:9000".into(),
            role: Role::Voter,
        });
        write_cluster(&node.spare(K8sDqlite), &members).unwrap();
        fs::write(node.volume(K8sDqlite).join("open-1"), DAMAGED).unwrap();
        fs::write(node.paths.restoring(), "kept").unwrap();
        node
    }

    #[test]
    fn after_a_cut_anywhere_the_old_files_are_kept_and_the_empty_datastore_is_taken_over() {
        for nth in 1.. {
            let (node, undo) = (restoring(), tempfile::tempdir().unwrap());
            let (_, cut) = cut_before(nth, Loss::Unsynced, undo.path(), || {
                node.context().empty_datastore(1)
            });
            node.context().empty_datastore(1).unwrap();
            assert!(
                contents(&node.paths.quarantine())
                    .values()
                    .any(|text| text == DAMAGED),
                "{cut:?}"
            );
            assert!(node.recorded().confirmed.is_empty() && !node.recorded().is_complete());
            node.recover(K8sDqlite).unwrap();
            assert_eq!(sole_voter(&node.volume(K8sDqlite)), Ok(true));
            assert_eq!(
                read_cluster(&node.volume(K8sDqlite))
                    .unwrap()
                    .unwrap()
                    .len(),
                2
            );
            if cut.is_none() {
                return assert!(nth > 20);
            }
        }
    }

    #[test]
    fn nothing_is_emptied_beside_a_database_or_an_api_that_may_run() {
        let is_refused = |node: &Node| {
            node.context().empty_datastore(1).is_err()
                && node.volume(K8sDqlite).join("open-1").exists()
        };
        let troubles: [fn(&Node); 4] = [
            Node::give_token,
            |node| node.mounted(NOTHING),
            |node| fs::write(node.paths.restoring(), "").unwrap(),
            |node| fs::write(node.paths.quarantine(), "no directory").unwrap(),
        ];
        for trouble in troubles {
            let node = restoring();
            trouble(&node);
            assert!(is_refused(&node));
        }
        let node = restoring();
        let _role = two_node_ha_host::lock::take(&node.paths, &node.paths.holder()).unwrap();
        assert!(holder::is_held(&node.paths).unwrap() && is_refused(&node));
    }
}
