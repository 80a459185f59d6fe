//! All that a command reaches beyond this node's files. The exploration of the commands puts a model in its place.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use two_node_ha_command::{Call, Error, Output, Runner, System};
use two_node_ha_config::{Config, Database, Node};
use two_node_ha_datastore::etcd::client::EtcdClient;
use two_node_ha_datastore::{Datastore as _, Local, PATIENCE};
use two_node_ha_host::connection::Connection;
use two_node_ha_kube::{Api, KubeClient};
use two_node_ha_node::Paths;
use two_node_ha_peer::client::{Client, Peer};
use two_node_ha_protocol::control::{Request, Response};

use crate::failure::Failure;
use crate::waiting::waiting_for;

/// Programs, both agents, Kubernetes and the network.
pub trait Outside: Runner + Send + Sync {
    fn ask_agent(
        &self,
        paths: &Paths,
        request: &Request,
        within: Option<Duration>,
    ) -> Result<Response, Failure>;

    fn peer(&self, paths: &Paths, config: &Config, peer: &Node) -> Box<dyn Peer>;

    fn kube(&self, paths: &Paths, config: &Config) -> Result<Box<dyn Api>, String>;

    /// Reads the datastore through that node, which succeeds only while it has a leader.
    fn read_datastore(&self, paths: &Paths, config: &Config, node: &Node) -> Result<(), String>;
}

impl Outside for System {
    fn ask_agent(
        &self,
        paths: &Paths,
        request: &Request,
        within: Option<Duration>,
    ) -> Result<Response, Failure> {
        Ok(Connection::open_within(paths, request, within)?.answer()?)
    }

    fn peer(&self, paths: &Paths, config: &Config, peer: &Node) -> Box<dyn Peer> {
        Box::new(Client::new(config, peer, paths).through_agent(paths))
    }

    fn kube(&self, paths: &Paths, config: &Config) -> Result<Box<dyn Api>, String> {
        Ok(Box::new(KubeClient::new(config, paths)?))
    }

    fn read_datastore(&self, paths: &Paths, config: &Config, node: &Node) -> Result<(), String> {
        if config.this_node() == Some(node) {
            Local::new(&config.clone().into(), paths).read(PATIENCE)
        } else if config.k8s.datastore() == Database::Etcd {
            EtcdClient::new(paths, config, node, PATIENCE).read()
        } else {
            // k8s-dqlite has only a local socket.
            let api = KubeClient::new(config, paths)?.on(node.address)?;
            Ok(api.get("/readyz", &[]).map(drop)?)
        }
    }
}

/// An [`Outside`] that can be cloned, and passed as a [`Runner`].
#[derive(Debug, Clone)]
pub struct SharedOutside(pub Arc<dyn Outside>);

impl Deref for SharedOutside {
    type Target = dyn Outside;

    fn deref(&self) -> &Self::Target {
        &*self.0
    }
}

impl Runner for SharedOutside {
    fn run(&self, call: &Call) -> Result<Output, Error> {
        let _waiting = waiting_for(format!("`{call}`"));
        self.0.run(call)
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.0.read(path)
    }

    fn connect(&self, from: Option<IpAddr>, to: SocketAddr, within: Duration) -> io::Result<()> {
        self.0.connect(from, to, within)
    }
}
