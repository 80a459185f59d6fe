//! Obsolete keys of earlier releases. Files with these keys stay valid, so that an upgrade never stops a node.

/// A retired key.
pub(crate) struct Retired {
    /// Table and key, as [`Key::path`](super::Key::path).
    path: &'static str,
    /// Why the key is no longer needed. Printed after "remove the line: ".
    pub(crate) became: &'static str,
}

/// All retired keys. A key that is removed from [`KEYS`](super::KEYS) is added here, and stays.
const RETIRED: &[Retired] = &[
    Retired {
        path: "drbd.ready_timeout",
        became: "the agent waits for DRBD as long as it takes",
    },
    Retired {
        path: "peer.ready_timeout",
        became: "the agent waits for the other node as long as it takes; `silent_timeout` is how long a node that is \
                 about to become the voter waits for it",
    },
    Retired {
        path: "k8s.k8s_path",
        became: "the voter's databases are asked themselves, and the k8s program is not run",
    },
    Retired {
        path: "k8s.kubectl_path",
        became: "the API server is asked directly, and kubectl is not run",
    },
    Retired {
        path: "k8s.recovery",
        became: "each takeover changes raft's own files, as \"native\" did, and `k8sd cluster-recover` is not run",
    },
    Retired {
        path: "k8s.recover_timeout",
        became: "it was the time-out of `k8sd cluster-recover`, which is not run",
    },
    Retired {
        path: "k8s.k8sd_path",
        became: "it was for `k8sd cluster-recover`, which is not run",
    },
    Retired {
        path: "k8s.k8sd_log_level",
        became: "it was for `k8sd cluster-recover`, which is not run",
    },
    Retired {
        path: "k8s.recovery_dir",
        became: "`k8sd cluster-recover` is not run; the archives that it left there, recovery-k8s-dqlite-*.tar.gz, \
                 have the cluster's secrets, and may be deleted",
    },
    Retired {
        path: "agent.keep_tarballs",
        became: "`k8sd cluster-recover`, which left them, is not run; two-node-ha(8), section RECOVERY, says where \
                 old ones are",
    },
];

/// The key `name` of `table`, if a released version had it and this one does not.
pub(crate) fn retired(table: &str, name: &str) -> Option<&'static Retired> {
    RETIRED
        .iter()
        .find(|key| key.path.rsplit_once('.') == Some((table, name)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::{TABLES, key};

    #[test]
    fn a_key_that_is_retired_is_no_key_of_today_and_was_in_a_table_of_ours() {
        for Retired { path, .. } in RETIRED {
            assert!(key(path).is_none(), "{path}");
            let (table, name) = path.rsplit_once('.').unwrap();
            assert!(TABLES.iter().any(|t| t.name == table), "{path}");
            assert!(retired(table, name).is_some());
        }
    }
}
