//! Damage that was found in a database on the volume and could not be repaired. The record is valid until one of the
//! files is replaced or written to; then the next takeover verifies the database again. The record is in `/run`, so
//! that the first takeover after a boot verifies the database, too.

use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};
use two_node_ha_disk::{self as disk, atomic};
use two_node_ha_versioned::Versioned;

use crate::raft_repair::{Fingerprint, fingerprint};

#[derive(Serialize, Deserialize)]
struct Form {
    format: u32,
    /// The damage, in words.
    found: String,
    /// The files in which it was found.
    files: Vec<Fingerprint>,
}

impl Versioned for Form {
    const VERSION: u32 = 1;
}

/// Records damage that was found in a raft directory.
pub fn note(record: &Path, raft: &Path, found: &str) -> io::Result<()> {
    let form = Form {
        format: Form::VERSION,
        found: found.to_owned(),
        files: fingerprint(raft).map_err(io::Error::other)?,
    };
    let text = serde_json::to_vec_pretty(&form).map_err(io::Error::other)?;
    atomic::replace(record, &text)
}

/// The recorded damage of a raft directory, if its files are unchanged since. A record that cannot be read counts as
/// none, and the next takeover verifies the database again.
pub fn found(record: &Path, raft: &Path) -> Option<String> {
    let text = std::fs::read(record).ok()?;
    let form = Form::from_json(&text).ok()?;
    let files = fingerprint(raft).ok()?;
    (form.files == files).then_some(form.found)
}

/// Removes the record.
pub fn forget(record: &Path) -> io::Result<()> {
    disk::remove_file_if_there(record).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn recorded_damage_holds_until_a_file_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        let (record, raft) = (dir.path().join("k8sd.damaged"), dir.path().join("raft"));
        fs::create_dir(&raft).unwrap();
        fs::write(raft.join("open-1"), "entries").unwrap();
        assert_eq!(found(&record, &raft), None);
        note(&record, &raft, "one entry is lost").unwrap();
        let said = Some("one entry is lost".to_owned());
        assert_eq!(found(&record, &raft), said);
        // A new file with the same content, as after a repair.
        fs::write(raft.join("new"), "entries").unwrap();
        fs::rename(raft.join("new"), raft.join("open-1")).unwrap();
        assert_eq!(found(&record, &raft), None);
        note(&record, &raft, "one entry is lost").unwrap();
        fs::remove_file(raft.join("open-1")).unwrap();
        assert_eq!(found(&record, &raft), None);
        fs::write(&record, "{").unwrap();
        assert_eq!(found(&record, &raft), None);
        for _ in 0..2 {
            forget(&record).unwrap();
            assert!(!record.exists());
        }
    }
}
