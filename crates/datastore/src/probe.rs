//! Asks the databases on this node whether they work.
//!
//! `k8s status` is of no use for this: it connects to each member of the cluster in turn, for up to 30 s each, and
//! takes the roles from a table that only heartbeats update. After the sudden death of a peer it names the voter only
//! after a minute, or never, although every write succeeds. The probes here use only a local socket or local files, and
//! have a timeout.

use std::time::Duration;

use two_node_ha_config::{Database, Node};

/// Timeout of one probe. A probe normally takes 0.1 s, and stays below this limit even during a resync.
pub const PATIENCE: Duration = Duration::from_secs(5);

/// The interface to the databases, which tests replace. Each error is a sentence without its full stop that fits after
/// "no answer: ".
pub trait Datastore: std::fmt::Debug {
    /// Reads one key from the datastore as the API server would, through the leader. A datastore that answers can serve.
    fn read(&self, within: Duration) -> Result<(), String>;

    /// Asks k8sd, if the snap has one, whether its database is open.
    fn k8sd(&self, within: Duration) -> Result<(), String>;

    /// Whether this node is the only voter by the database's log. The error says why the log cannot tell, for example
    /// while a segment is being closed.
    fn sole_voter(&self, database: Database) -> Result<bool, String>;

    /// Asks the API server on this node whether it is ready.
    fn api(&self, within: Duration) -> Result<(), String>;

    /// Tries once to remove the member of etcd on `spare`, so that the one on `voter` is the only one.
    fn reduce_members(&self, _voter: &Node, _spare: &Node) -> Result<(), String> {
        Err("the datastore is not etcd".into())
    }

    /// Corrects the address at which the datastore's other members would dial this node, if a takeover leaves it wrong.
    fn advertise(&self) -> Result<(), String> {
        Ok(())
    }

    /// How often the machine has waited for a page from a disk since its boot. `None` if the kernel does not say.
    fn count_major_faults(&self) -> Option<u64> {
        None
    }

    /// Whether `two-node-ha compact` keeps the datastore from answering.
    fn is_defragmenting(&self) -> bool {
        false
    }

    /// Whether k8s-dqlite's watches deliver events; `false` if nothing arrives before the timeout. Test doubles need
    /// not implement this.
    fn watches(&self, _within: Duration) -> Result<bool, String> {
        Err("nobody was asked".into())
    }
}
