//! The steps that fetch files from the peer: the bundle for a spare, and logs with stray entries.

use std::time::Duration;

use two_node_ha_disk::tree;
use two_node_ha_protocol::peer::{Request, Response, VERSION};

use super::{Actor, Error, Outcome, Progress, files};
use crate::datastore::engine;
use crate::store::Record;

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
