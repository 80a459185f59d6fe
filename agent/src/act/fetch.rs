//! The steps that fetch files from the peer: the bundle for a spare, and logs with stray entries.

use std::time::Duration;

use two_node_ha_datastore::engine;
use two_node_ha_disk::tree;
use two_node_ha_host::store::Record;
use two_node_ha_protocol::peer::{Request, Response, VERSION};

use super::{Actor, Error, Outcome, Progress, files};

/// How long the transfer of a bundle may take. A large datastore has some hundred megabytes.
const FETCH: Duration = Duration::from_secs(300);

impl Actor {
    /// Fetches the bundle, builds both spare directories and exchanges them with the old ones.
    pub(super) fn rejoin(
        &mut self,
        epoch: u64,
        progress: &mut Progress<'_>,
    ) -> Result<Outcome, Error> {
        self.context().require_services_stopped()?;
        let staging = self.paths.staging();
        progress(&format!(
            "fetching the bundle of epoch {epoch} from {}",
            self.peer.name
        ));
        let request = Request::Bundle {
            version: VERSION,
            epoch,
        };
        let astray = match self.client.fetch(&request, &staging, FETCH)? {
            Response::Bundle {
                epoch: of, astray, ..
            } if of == epoch => astray,
            Response::Bundle { epoch: of, .. } => {
                return Err(Error::peer(format!(
                    "the bundle is of epoch {of} and not {epoch}"
                )));
            }
            Response::Refused { reason } => return self.refused(reason),
            other => return Err(Error::peer(format!("expected a bundle, got {other:?}"))),
        };
        for database in self.config.k8s.databases() {
            progress(&format!("making this node's spare directory of {database}"));
            engine(database).make_spare(self.context(), &staging)?;
            self.journal.spare_epoch.insert(database, epoch);
            self.journal.write(&self.paths.journal())?;
        }
        files::remove_tree(&staging)?;
        for (database, astray) in astray {
            tracing::warn!(
                database = database.name(),
                first = astray.first,
                last = astray.last,
                from = astray.node,
                "the log of {database} had continued outside the volume: {astray}; {} has all of them on the volume \
                 since then",
                self.peer.name
            );
        }
        tracing::info!(epoch, "this node is ready to be the spare of epoch {epoch}");
        Ok(Outcome::Done)
    }

    /// Copies the peer's raft logs onto the volume, where they are replicated and can be compared. The logs cannot grow
    /// meanwhile: the peer has stopped its databases, and keeps any in which it is a voter stopped until this node's
    /// recovery is done.
    pub(super) fn fetch_logs(&self, progress: &mut Progress<'_>) -> Result<Outcome, Error> {
        let _pin = self.context().pin_volume()?;
        for database in self.config.k8s.dqlite_databases() {
            let to = self.paths.peer_log(&self.config, &self.peer.name, database);
            let part = tree::staging_name(&to);
            for old in [&to, &part] {
                files::remove_tree(old)?;
            }
            if let Some(parent) = to.parent() {
                files::private_directory(parent)?;
            }
            progress(&format!("fetching {}'s log of {database}", self.peer.name));
            let request = Request::Log {
                version: VERSION,
                database,
            };
            match self.client.fetch(&request, &part, FETCH)? {
                Response::Bundle { .. } => {}
                Response::Refused { reason } => return self.refused(reason),
                other => return Err(Error::peer(format!("expected a log, got {other:?}"))),
            }
            files::rename_new(&part, &to)?;
        }
        Ok(Outcome::LogsFetched)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;
    use std::path::{Path, PathBuf};

    use two_node_ha_datastore::testing::tarball;
    use two_node_ha_dqlite::{NodeInfo, Role, read_info, write_info};
    use two_node_ha_node::database::raft_directory;
    use two_node_ha_peer::client;
    use two_node_ha_peer::client::Peer;
    use two_node_ha_planner::{Database, Step};

    use super::*;
    use crate::act::tests::{NOTHING, Node, contents, names};

    /// A peer that sends the bundle of this epoch, whichever epoch is requested.
    #[derive(Debug)]
    struct Gives {
        epoch: u64,
        bundle: PathBuf,
    }

    impl Peer for Gives {
        fn ask(&self, _: &Request, _: Duration) -> Result<Response, client::Error> {
            panic!("nobody asked for it")
        }

        fn fetch(&self, _: &Request, into: &Path, _: Duration) -> Result<Response, client::Error> {
            fs::create_dir_all(into).unwrap();
            for name in names(&self.bundle) {
                if self.bundle.join(&name).is_dir() {
                    fs::create_dir(into.join(name)).unwrap();
                } else {
                    fs::copy(self.bundle.join(&name), into.join(name)).unwrap();
                }
            }
            Ok(Response::Bundle {
                epoch: self.epoch,
                files: Vec::new(),
                astray: BTreeMap::new(),
            })
        }
    }

    /// haone, which is still a voter by its own files, with the bundle that its peer sends.
    fn given(epoch: u64) -> (Node, tempfile::TempDir) {
        let mut node = Node::new(NOTHING);
        let dir = tempfile::tempdir().unwrap();
        let entries = [("cluster.yaml", "members"), ("open-1", "entries")];
        let dqlite = tarball(dir.path(), &entries);
        fs::rename(dqlite, dir.path().join("k8s-dqlite.tar.gz")).unwrap();
        fs::write(dir.path().join("k8sd.tar.gz"), "all of k8sd").unwrap();
        fs::write(dir.path().join("k8sd.cluster.crt"), "the cluster's").unwrap();
        for database in Database::DQLITE {
            let raft = raft_directory(database, &node.spare(database));
            let me = NodeInfo {
                role: Role::Voter,
                ..read_info(&raft).unwrap().unwrap()
            };
            write_info(&raft, &me).unwrap();
        }
        let bundle = dir.path().to_path_buf();
        node.actor.client = Box::new(Gives { epoch, bundle });
        (node, dir)
    }

    #[test]
    fn a_spare_is_made_of_the_bundle_and_this_nodes_identity_which_is_noted_beside_it() {
        let (mut node, _dir) = given(2);
        let old = contents(&node.spare(Database::K8sd));
        node.actor.take(&Step::Rejoin(2), &mut |_| {}).unwrap();
        for database in Database::DQLITE {
            assert_eq!(node.actor.journal.spare_epoch.get(&database), Some(&2));
            let spare = node.spare(database);
            let noted = node.actor.paths.identity(database);
            for directory in [raft_directory(database, &spare), noted] {
                let info = read_info(&directory).unwrap().unwrap();
                assert_eq!(
                    (info.id, info.role),
                    (7_213_556_120_004_377_911, Role::Spare),
                    "{}",
                    directory.display()
                );
            }
        }
        let k8sd = contents(&node.spare(Database::K8sd));
        assert_eq!(k8sd["recovery_db.tar.gz"], "all of k8sd");
        assert_eq!(k8sd["cluster.crt"], "the cluster's");
        let dqlite = contents(&node.spare(Database::K8sDqlite));
        assert_eq!(dqlite["open-1"], "entries");
        assert!(
            !dqlite.contains_key("metadata1"),
            "of an epoch that is over"
        );
        let kept = contents(&node.actor.paths.quarantine());
        for (path, text) in old {
            let of_k8sd = |name: &&String| name.starts_with("k8sd-") && name.ends_with(&path);
            let kept = kept.iter().find(|(name, _)| of_k8sd(name));
            assert_eq!(kept.map(|(_, text)| text), Some(&text), "{path}");
        }
        assert!(!node.actor.paths.staging().exists());
    }

    /// The rejoin fails, and leaves both spare directories and the journal's entries about them unchanged.
    fn fails(node: &mut Node, why: &str) {
        let all = |node: &Node| Database::DQLITE.map(|database| contents(&node.spare(database)));
        let (before, epochs) = (all(node), node.actor.journal.spare_epoch.clone());
        let error = node.actor.take(&Step::Rejoin(2), &mut |_| {}).unwrap_err();
        assert!(error.to_string().contains(why), "{error}");
        assert_eq!(all(node), before);
        assert_eq!(node.actor.journal.spare_epoch, epochs);
    }

    #[test]
    fn no_spare_is_made_of_a_bundle_of_another_epoch() {
        for epoch in [1, 3] {
            let (mut node, _dir) = given(epoch);
            fails(&mut node, &format!("of epoch {epoch} and not 2"));
        }
    }

    #[test]
    fn no_spare_is_made_of_a_bundle_of_which_something_cannot_be_read() {
        let (mut node, dir) = given(2);
        for database in Database::DQLITE {
            let name = format!("{database}.cluster.key");
            fs::create_dir(dir.path().join(name)).unwrap();
        }
        fails(&mut node, "reading ");
    }
}
