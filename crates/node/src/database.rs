//! The content of a database's state directory.

use std::path::{Path, PathBuf};

use two_node_ha_config::Database;

/// The directory of raft's files, for a database with this state directory.
#[must_use]
pub fn raft_directory(database: Database, state: &Path) -> PathBuf {
    match database.raft_below() {
        Some(below) => state.join(below),
        None => state.to_path_buf(),
    }
}

/// The files that identify this node, relative to the state directory. They differ between the nodes, and are replaced
/// when the directory is given to the other node. `cluster.crt` and `cluster.key` are not listed: both nodes share
/// them, and the volume has the newest ones.
#[must_use]
pub fn identity_files(database: Database) -> &'static [&'static str] {
    match database {
        // etcd has a single member, whose identity moves between the nodes with the volume.
        Database::Etcd => &[],
        Database::K8sDqlite => &["info.yaml"],
        Database::K8sd => &[
            "database/info.yaml",
            "daemon.yaml",
            "server.crt",
            "server.key",
        ],
    }
}

/// The file with dqlite's failure domain, a number that k8sd derives from the node's zone label; it may be absent
/// without zones. It is replaced together with the identity files, because k8sd would otherwise correct the number and
/// restart the database.
pub const FAILURE_DOMAIN: &str = "failure-domain";

/// The directory below k8sd's state directory that has the certificates of the cluster's members, one file for each.
pub const TRUST_STORE: &str = "truststore";

/// The cluster's own certificate, which a spare of any database gets from the voter.
pub const CLUSTER_FILES: [&str; 2] = ["cluster.crt", "cluster.key"];

/// Whether this is one of raft's files, which are not copied with the identity.
#[must_use]
pub fn is_raft_file(name: &str) -> bool {
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    name == "metadata1"
        || name == "metadata2"
        || name.strip_prefix("open-").is_some_and(digits)
        || name.starts_with("snapshot-")
        || name.starts_with("corrupt-")
        || name.starts_with("tmp-")
        || name == "dqlite-lock"
        || name
            .split_once('-')
            .is_some_and(|(first, last)| digits(first) && digits(last))
}

#[cfg(test)]
mod tests {
    use super::is_raft_file;

    #[test]
    fn rafts_files_are_known_by_name_and_nothing_else_is() {
        for name in [
            "metadata1",
            "metadata2",
            "open-12",
            "0000000000002369-0000000000002655",
            "snapshot-2-2048-642428",
            "snapshot-2-2048-642428.meta",
            "corrupt-1-0000000000000001-0000000000000002",
            "dqlite-lock",
        ] {
            assert!(is_raft_file(name), "{name}");
        }
        for name in [
            "info.yaml",
            "cluster.yaml",
            "cluster.key",
            "open-",
            super::FAILURE_DOMAIN,
            "-",
            "1-notes",
            "notes-1",
        ] {
            assert!(!is_raft_file(name), "{name}");
        }
    }
}
