//! The node and the interfaces that the tests of single steps use.

use std::ops::Deref;
use std::path::Path;
use std::time::Duration;

use two_node_ha_command::scripted::Scripted;
use two_node_ha_datastore::{Datastore, testing};
use two_node_ha_peer::client;
use two_node_ha_peer::client::Peer;
use two_node_ha_planner::record::Journal;
use two_node_ha_planner::{Database, Step};
use two_node_ha_protocol::peer::{Request, Response};

use super::{Actor, FailureKind};

pub use two_node_ha_datastore::testing::{
    FOREIGN, ID, NOTHING, READ_ONLY, WRITABLE, contents, names, write_log,
};
pub use two_node_ha_planner::world::config;

/// DRBD 8.4 with the resource r0 in this state.
pub fn drbd(
    role: &str,
    suspended: &str,
    connection: &str,
    replication: &str,
    peer_disk: &str,
) -> Scripted {
    let events = format!(
        "exists resource name:r0 role:{role} suspended:{suspended}\n\
         exists connection name:r0 peer-node-id:0 conn-name:peer connection:{connection} role:Unknown\n\
         exists device name:r0 volume:0 minor:0 disk:UpToDate\n\
         exists peer-device name:r0 peer-node-id:0 conn-name:peer volume:0 \
         replication:{replication} peer-disk:{peer_disk}\nexists -\n"
    );
    Scripted::new()
        .file("/sys/module/drbd/version", "8.4.11\n")
        .file("/proc/drbd", "version: 8.4.11 (api:1/proto:86-101)\n")
        .answer("drbdsetup events2 --now", 0, events)
}

/// A peer and a datastore that must not be asked anything.
#[derive(Debug)]
pub struct Nobody;

impl Peer for Nobody {
    fn ask(&self, _: &Request, _: Duration) -> Result<Response, client::Error> {
        panic!("nobody asked for it")
    }

    fn fetch(&self, _: &Request, _: &Path, _: Duration) -> Result<Response, client::Error> {
        panic!("nobody asked for it")
    }
}

impl Datastore for Nobody {
    fn read(&self, _: Duration) -> Result<(), String> {
        panic!("nobody asked for it")
    }

    fn k8sd(&self, _: Duration) -> Result<(), String> {
        panic!("nobody asked for it")
    }

    fn sole_voter(&self, _: Database) -> Result<bool, String> {
        panic!("nobody asked for it")
    }

    fn api(&self, _: Duration) -> Result<(), String> {
        panic!("nobody asked for it")
    }
}

/// haone with its executor.
pub struct Node {
    pub actor: Actor,
    files: testing::Node,
}

impl Deref for Node {
    type Target = testing::Node;

    fn deref(&self) -> &testing::Node {
        &self.files
    }
}

impl Node {
    /// haone with these mounts; its state directories lead to the spare directories.
    pub fn new(mounts: &str) -> Self {
        Self::with(testing::Node::new(mounts))
    }

    /// haone while it takes over hatwo's volume.
    pub fn taking_over() -> Self {
        Self::with(testing::Node::taking_over())
    }

    fn with(files: testing::Node) -> Self {
        let actor = Actor {
            node: files.context().node.clone(),
            peer: files.context().peer.clone(),
            config: files.config.clone(),
            paths: files.paths.clone(),
            systemd: Box::new(files.systemd.clone()),
            runner: Box::new(Scripted::new()),
            client: Box::new(Nobody),
            datastore: Box::new(Nobody),
            journal: Journal::new("haone"),
            interrupt: files.interrupt.clone(),
        };
        Self { actor, files }
    }

    /// The reason for which the step's guard refuses it. Nothing but the journal may change on the disk.
    pub fn refused(&mut self, step: &Step) -> String {
        let before = self.files();
        let error = self.actor.take(step, &mut |_| {}).unwrap_err();
        assert_eq!(error.kind, FailureKind::Guard, "{step:?}: {error}");
        assert_eq!(self.files(), before, "{step:?} has changed something");
        assert!(self.systemd.started.borrow().is_empty(), "{step:?}");
        error.to_string()
    }
}
