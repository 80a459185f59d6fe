//! Keeps the planner's ledger of spent fencings across restarts of the agent: a JSON array below `/run`. Any other
//! content means that all fencings are spent, so a contact only empties the file, which works on a full file system.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;

use two_node_ha_node::Paths;
use two_node_ha_planner::workloads::Ledger;

pub(super) fn read(paths: &Paths) -> Ledger {
    Ledger::new(match fs::read(paths.spent_fencings()) {
        Ok(bytes) => serde_json::from_slice(&bytes).ok(),
        // This is the first agent since the boot. With a token, an older version has run, which kept no ledger.
        Err(error) if error.kind() == ErrorKind::NotFound && !paths.token().exists() => {
            Some(BTreeSet::new())
        }
        Err(_) => None,
    })
}

pub(super) fn write(paths: &Paths, ledger: &Ledger) {
    let file = paths.spent_fencings();
    let text = ledger
        .spent()
        .map(|spent| serde_json::json!(spent).to_string());
    if let Err(error) = fs::write(&file, text.unwrap_or_default()) {
        tracing::warn!("writing {}: {error}", file.display());
    }
}
