//! The databases on this node. Each kind of database is a folder with an [`Engine`], which reads and changes the
//! database's files. [`Datastore`] asks the running services.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod confirm;
mod directories;
pub mod dqlite;
pub mod effect;
mod emptying;
mod engine;
pub mod etcd;
pub mod failures;
mod grpc;
mod k8sd;
pub mod key_store;
mod local;
pub mod logs;
pub mod microk8s;
mod probe;
pub mod raft_repair;
pub mod room;
mod takeover;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

use two_node_ha_config::Database;

pub use directories::directories;
pub use engine::Engine;
pub use local::Local;
pub use probe::{Datastore, PATIENCE};

/// The engine that keeps a database.
pub fn engine(database: Database) -> &'static dyn Engine {
    match database {
        Database::Etcd => &etcd::Etcd,
        Database::K8sd => &dqlite::Dqlite(Database::K8sd),
        Database::K8sDqlite => &dqlite::Dqlite(Database::K8sDqlite),
    }
}

#[cfg(test)]
mod tests;
