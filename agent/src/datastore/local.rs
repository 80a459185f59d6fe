//! Sends the questions of [`Datastore`] to the real services.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use two_node_ha_config::Config;
use two_node_ha_node::Paths;
use two_node_ha_node::database::raft_directory;
use two_node_ha_planner::Database;

use super::dqlite::{voters, watches};
use super::probe::Datastore;
use super::{api, grpc, k8sd};

/// The databases of this node.
#[derive(Debug, Clone)]
pub struct Local {
    config: Arc<Config>,
    paths: Paths,
}

impl Local {
    pub fn new(config: &Arc<Config>, paths: &Paths) -> Self {
        Self {
            config: Arc::clone(config),
            paths: paths.clone(),
        }
    }

    /// The socket on which a database's service answers.
    fn socket(&self, database: Database) -> Result<PathBuf, String> {
        let mut stores = self.config.k8s.distribution.stores();
        let socket = stores
            .find(|store| store.database == database)
            .and_then(|store| store.socket);
        let socket = socket.ok_or_else(|| format!("{database} has no socket on this node"))?;
        Ok(self
            .paths
            .state_directory(&self.config, database)
            .join(socket))
    }
}

impl Datastore for Local {
    fn read(&self, within: Duration) -> Result<(), String> {
        grpc::read(&self.socket(Database::K8sDqlite)?, within)
    }

    fn k8sd(&self, within: Duration) -> Result<(), String> {
        k8sd::ask(&self.socket(Database::K8sd)?, within)
    }

    fn sole_voter(&self, database: Database) -> Result<bool, String> {
        voters::sole_voter(&raft_directory(
            database,
            &self.paths.state_directory(&self.config, database),
        ))
    }

    fn api(&self, within: Duration) -> Result<(), String> {
        api::ask(
            &two_node_ha_command::System::new(),
            &self.config,
            &self.paths,
            within,
        )
    }

    fn watches(&self, within: Duration) -> Result<bool, String> {
        watches::are_updated(&self.socket(Database::K8sDqlite)?, within)
    }
}
