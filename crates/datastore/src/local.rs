//! Implements [`Datastore`] against the real services on this node.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use two_node_ha_config::{Config, Node};
use two_node_ha_kube::{Api as _, KubeClient};
use two_node_ha_node::Paths;
use two_node_ha_node::database::raft_directory;
use two_node_ha_planner::Database;

use super::dqlite::{voters, watches};
use super::etcd::client::EtcdClient;
use super::etcd::{members, snap};
use super::probe::{Datastore, PATIENCE};
use super::{grpc, k8sd};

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

    /// The client of this node's etcd, if that is the datastore.
    fn etcd(&self, within: Duration) -> Option<EtcdClient> {
        let node = self
            .config
            .this_node()
            .filter(|_| self.config.k8s.datastore() == Database::Etcd)?;
        Some(EtcdClient::new(&self.paths, &self.config, node, within))
    }

    /// The socket on which a database's service answers.
    fn socket(&self, database: Database) -> Result<PathBuf, String> {
        let mut stores = self.config.k8s.distribution.stores();
        let socket = stores
            .find(|store| store.database == database)
            .and_then(|store| store.socket);
        let socket = socket.ok_or_else(|| format!("{database} has no socket on this node"))?;
        let socket = self
            .paths
            .state_directory(&self.config, database)
            .join(socket);
        // A symlink points to the forwarder, where the call would hang until the datastore listens. Fail fast instead.
        match socket.is_symlink() {
            true => Err(format!(
                "{database} does not listen on {} yet",
                socket.display()
            )),
            false => Ok(socket),
        }
    }
}

impl Datastore for Local {
    fn read(&self, within: Duration) -> Result<(), String> {
        match self.etcd(within) {
            Some(etcd) => etcd.read(),
            None => grpc::read(&self.socket(Database::K8sDqlite)?, within),
        }
    }

    fn reduce_members(&self, voter: &Node, spare: &Node) -> Result<(), String> {
        let etcd = |node| EtcdClient::new(&self.paths, &self.config, node, PATIENCE);
        members::reduce_to_voter(&etcd(voter), &etcd(spare), spare.address)
    }

    fn advertise(&self) -> Result<(), String> {
        match self.etcd(PATIENCE) {
            Some(etcd) => members::advertise(&etcd, snap::peer_urls(&self.paths, &self.config)?),
            None => Ok(()),
        }
    }

    fn k8sd(&self, within: Duration) -> Result<(), String> {
        match self.config.k8s.distribution.manager {
            Some(_) => k8sd::ask(&self.socket(Database::K8sd)?, within),
            None => Ok(()),
        }
    }

    fn sole_voter(&self, database: Database) -> Result<bool, String> {
        if !self
            .config
            .k8s
            .dqlite_databases()
            .any(|own| own == database)
        {
            return Err(format!("this node has no log of {database} to read"));
        }
        voters::sole_voter(&raft_directory(
            database,
            &self.paths.state_directory(&self.config, database),
        ))
    }

    fn api(&self, within: Duration) -> Result<(), String> {
        let api = KubeClient::new(&self.config, &self.paths)?.within(within);
        Ok(api.get("/readyz", &[]).map(drop)?)
    }

    fn count_major_faults(&self) -> Option<u64> {
        let counters = std::fs::read_to_string(self.paths.at("/proc/vmstat".as_ref())).ok()?;
        let mut lines = counters.lines();
        lines.find_map(|line| line.strip_prefix("pgmajfault ")?.parse().ok())
    }

    fn is_defragmenting(&self) -> bool {
        two_node_ha_host::lock::is_held(&self.paths.defragmenting()).unwrap_or(false)
    }

    fn watches(&self, within: Duration) -> Result<bool, String> {
        // etcd feeds its watches as it applies a write. Only k8s-dqlite has a separate loop for them, which can end.
        if self.config.k8s.datastore() == Database::Etcd {
            return Ok(true);
        }
        watches::are_updated(&self.socket(Database::K8sDqlite)?, within)
    }
}
