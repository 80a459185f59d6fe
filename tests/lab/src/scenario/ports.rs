//! The survivor refuses connections to a dead node's databases, until that node is back.

use super::{COMMAND, SETTLE};
use crate::client::Lab;
use crate::cluster::Node;
use crate::snap::Datastore;
use crate::wait::{Seen, until};
use anyhow::{Result, ensure};

/// The mark of the agent's rules in `ip rule show`.
const MARK: &str = "proto 147";

/// The ports of the dqlite databases; that of k8s-dqlite is the last.
pub const fn ports(datastore: Datastore) -> &'static [u16] {
    match datastore {
        Datastore::Etcd => &[6400],
        Datastore::K8sDqlite => &[6400, 9000],
        Datastore::Microk8s => &[19001],
    }
}

/// Waits until the node refuses its own connections to the other's databases, and checks that a connection fails
/// without waiting.
pub fn refused(lab: &Lab, node: Node) -> Result<()> {
    rules(lab, node, ports(lab.datastore()).len())?;
    let address = node.peer().address();
    for port in ports(lab.datastore()) {
        let dial =
            format!("timeout 2 bash -c ': </dev/tcp/{address}/{port}' 2>&1 || echo \"exit $?\"");
        let said = lab.sh(node, &dial, COMMAND)?;
        ensure!(
            said.contains("unreachable"),
            "{node} dials {address}:{port}, which it refuses, and hears: {said}"
        );
    }
    Ok(())
}

/// Waits until the node refuses nothing.
pub fn open(lab: &Lab, node: Node) -> Result<()> {
    rules(lab, node, 0)
}

fn rules(lab: &Lab, node: Node, wanted: usize) -> Result<()> {
    let what = format!("{wanted} rules on {node} that refuse the other's databases");
    until(&what, SETTLE, || {
        let list = lab.sh(node, "ip -4 rule show; ip -6 rule show", COMMAND)?;
        let ours: Vec<&str> = list.lines().filter(|rule| rule.contains(MARK)).collect();
        Ok(if ours.len() == wanted {
            Seen::Ready(())
        } else {
            Seen::NotYet(format!("{ours:?}"))
        })
    })
}
