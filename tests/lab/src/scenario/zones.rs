//! Each node is in a zone of its own. k8sd restarts a database that has another zone's failure domain: after a takeover
//! that would be a second outage.

use super::{COMMAND, SETTLE};
use crate::client::Lab;
use crate::cluster::Node;
use crate::snap::Datastore;
use crate::wait::{self, Seen};
use anyhow::{Context as _, Result, ensure};
use sha2::{Digest as _, Sha256};

/// The directories in which k8sd reads a failure domain. etcd has none, and MicroK8s has no k8sd.
const fn directories(datastore: Datastore) -> &'static [&'static str] {
    match datastore {
        Datastore::Etcd => &["k8sd/state/database"],
        Datastore::K8sDqlite => &["k8s-dqlite", "k8sd/state/database"],
        Datastore::Microk8s => &[],
    }
}

/// Prints the log of the running k8sd.
const SAID: &str = "journalctl -o cat _PID=$(systemctl show -P MainPID snap.k8s.k8sd)";

/// Checks that the databases have this node's failure domain, and that k8sd has seen it and restarted neither for it
/// since the boot.
pub fn kept(lab: &Lab, node: Node) -> Result<()> {
    if directories(lab.datastore()).is_empty() {
        return Ok(());
    }
    wait::until(
        &format!("k8sd on {node} to look at its zone"),
        SETTLE,
        || {
            let said = lab.sh(node, SAID, COMMAND)?;
            Ok(
                match said.contains("have the failure domain of this node") {
                    true => Seen::Ready(()),
                    false => Seen::NotYet(said.lines().last().unwrap_or_default().to_owned()),
                },
            )
        },
    )?;
    let updated =
        "journalctl -b -o cat -u snap.k8s.k8sd | grep 'Updated .* failure domain' || true";
    let updated = lab.sh(node, updated, COMMAND)?;
    ensure!(
        updated.is_empty(),
        "k8sd on {node} has started databases again for their zone: {updated}"
    );
    let own = domain(node)?.to_string();
    for dir in directories(lab.datastore()) {
        let path = format!("/var/snap/k8s/common/var/lib/{dir}/failure-domain");
        let found = lab.run(node, &["cat", &path], COMMAND)?;
        ensure!(
            found == own,
            "the failure domain of {node} is {own}, and {dir} has {found}"
        );
    }
    Ok(())
}

/// The failure domain that k8sd derives from the zone, which is named after the node.
fn domain(node: Node) -> Result<u64> {
    let digest = Sha256::digest(node.name());
    let first = digest.first_chunk().context("a digest of no length")?;
    Ok(u64::from_le_bytes(*first))
}
