//! A node with MicroK8s.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use two_node_ha_config::Config;
use two_node_ha_config::Database::K8sDqlite;
use two_node_ha_disk::link;
use two_node_ha_host::links::revision::Backend;
use two_node_ha_node::Paths;

use crate::microk8s::{lease_times, revisions};

pub const LEADER: &str = "--kubeconfig=${SNAP_DATA}/credentials/scheduler.config\n\
                      --leader-elect-lease-duration=60s\n--leader-elect-renew-deadline=30s\n";

pub struct Installation {
    pub paths: Paths,
    pub config: Config,
    pub dir: tempfile::TempDir,
}

impl Installation {
    /// Revision 7, as a member of a cluster.
    pub fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let this = Self {
            paths: Paths::rooted(dir.path().join("node")),
            config: two_node_ha_planner::world::microk8s_config(),
            dir,
        };
        this.write(
            "7/args/k8s-dqlite",
            "--storage-dir=${SNAP_DATA}/var/kubernetes/backend/\n",
        );
        symlink("7", this.at("current")).unwrap();
        for leader in lease_times::LEADERS {
            this.write(&format!("current/args/{leader}"), LEADER);
        }
        this.identify("10.0.0.1");
        this
    }

    /// The same as the spare.
    pub fn set_up() -> Self {
        let this = Self::new();
        let (spare, backend) = (this.paths.spare(K8sDqlite), this.backend());
        fs::create_dir_all(&spare).unwrap();
        fs::create_dir_all(this.at("common/two-node-ha")).unwrap();
        link::flip(&backend.role_link, &spare).unwrap();
        revisions::link(&backend).unwrap();
        lease_times::raise(&this.paths, &this.config).unwrap();
        this
    }

    pub fn at(&self, below: &str) -> PathBuf {
        self.paths.at(&self.config.k8s.data()).join(below)
    }

    pub fn write(&self, below: &str, text: &str) {
        fs::create_dir_all(self.at(below).parent().unwrap()).unwrap();
        fs::write(self.at(below), text).unwrap();
    }

    pub fn backend(&self) -> Backend {
        Backend::of(&self.paths, &self.config, K8sDqlite).unwrap()
    }

    pub fn identify(&self, host: &str) {
        self.write(
            "current/var/kubernetes/backend/info.yaml",
            &format!("Address: {host}:19001\nID: 5\nRole: 0\n"),
        );
    }
}
