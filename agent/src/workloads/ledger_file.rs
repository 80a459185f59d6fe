//! Keeps the planner's ledger of spent fencings across restarts of the agent: a JSON array below `/run`. Any other
//! content means that all fencings are spent, so a contact only empties the file, which works on a full file system.
//!
//! With a witness, a second file has the run of Pacemaker in which the peer was a member. A third one has the
//! ticket of the peer's halt.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use two_node_ha_node::Paths;
use two_node_ha_planner::workloads::Ledger;

fn membership(paths: &Paths) -> PathBuf {
    paths.spent_fencings().with_extension("member")
}

fn halt(paths: &Paths) -> PathBuf {
    paths.spent_fencings().with_extension("halt")
}

pub(super) fn read(paths: &Paths) -> Ledger {
    let spent = match fs::read(paths.spent_fencings()) {
        Ok(bytes) => serde_json::from_slice(&bytes).ok(),
        // This is the first agent since the boot. With a token, an older version has run, which kept no ledger.
        Err(error) if error.kind() == ErrorKind::NotFound && !paths.token().exists() => {
            Some(BTreeSet::new())
        }
        Err(_) => None,
    };
    let halt = fs::read(halt(paths))
        .ok()
        .and_then(|bytes| serde_json::from_slice(&bytes).ok());
    Ledger::new(spent)
        .with_member_in(fs::read_to_string(membership(paths)).ok())
        .with_halt(halt)
}

pub(super) fn write(paths: &Paths, ledger: &Ledger) {
    let file = paths.spent_fencings();
    let text = ledger
        .spent()
        .map(|spent| serde_json::json!(spent).to_string());
    if let Err(error) = fs::write(&file, text.unwrap_or_default()) {
        tracing::warn!("writing {}: {error}", file.display());
    }
    let ticket = ledger
        .halt()
        .map(|ticket| serde_json::json!(ticket).to_string());
    for (file, text) in [
        (membership(paths), ledger.member_in()),
        (halt(paths), ticket.as_deref()),
    ] {
        let changed = match text {
            Some(text) => fs::write(&file, text),
            None => two_node_ha_disk::remove_file_if_there(&file),
        };
        if let Err(error) = changed {
            tracing::warn!("changing {}: {error}", file.display());
        }
    }
}
