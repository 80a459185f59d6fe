//! Observations of a node that leaves the Kubernetes cluster and joins it again.

use std::fs;
use std::path::Path;

use two_node_ha_dqlite::{NodeInfo, Role as Raft, write_info};
use two_node_ha_node::database::raft_directory;
use two_node_ha_planner::observation::Contents;
use two_node_ha_planner::world;

use super::*;

/// A node with real state directories, as k8sd has just made them.
struct Node {
    root: tempfile::TempDir,
    paths: Paths,
    config: Config,
}

impl Node {
    fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        let node = Self {
            paths: Paths::rooted(root.path().to_path_buf()),
            config: world::config(),
            root,
        };
        for database in Database::DQLITE {
            fs::create_dir_all(raft_directory(database, &node.state(database))).unwrap();
        }
        node
    }

    fn state(&self, database: Database) -> std::path::PathBuf {
        self.paths.state_directory(&self.config, database)
    }

    fn member(&self, directory: &Path, database: Database, id: u64) {
        let raft = raft_directory(database, directory);
        fs::create_dir_all(&raft).unwrap();
        let info = NodeInfo {
            id,
            address: "10.0.0.1:9000".into(),
            role: Raft::Spare,
        };
        write_info(&raft, &info).unwrap();
        fs::write(raft.join("cluster.yaml"), "[]\n").unwrap();
    }

    fn runs(&self, line: &str) {
        let process = self.root.path().join("proc/77");
        fs::create_dir_all(&process).unwrap();
        fs::write(process.join("cmdline"), line.replace(' ', "\0")).unwrap();
    }

    fn seen(&self, database: Database) -> Directories {
        directories(&self.paths, &self.config, database, false)
    }
}

#[test]
fn a_node_is_seen_to_be_out_of_the_cluster_then_to_join_it_and_then_to_be_another_member() {
    let node = Node::new();
    for database in Database::DQLITE {
        node.member(&node.paths.spare(database), database, 5);
        assert_eq!(node.seen(database).original, Contents::NoMember);
        // k8sd has joined, and the services start next.
        node.member(&node.state(database), database, 7);
        node.runs("/snap/k8s/18/bin/k8s join-cluster TOKEN");
        assert_eq!(node.seen(database).original, Contents::Joining);
        node.runs("/snap/k8s/18/bin/k8s status");
        fs::create_dir_all(node.paths.run()).unwrap();
        let ours = two_node_ha_host::lock::take(&node.paths, &node.paths.joining()).unwrap();
        assert_eq!(node.seen(database).original, Contents::Joining);
        drop(ours);
        let seen = node.seen(database);
        assert!(!matches!(
            seen.original,
            Contents::NoMember | Contents::Joining
        ));
        assert_eq!(seen.spare, Contents::Former);
        node.member(&node.paths.spare(database), database, 7);
        assert_ne!(node.seen(database).spare, Contents::Former);
    }
}

#[test]
fn the_files_of_a_volume_that_was_mounted_during_the_observation_are_no_stray_files() {
    let Node {
        root,
        paths,
        config,
    } = &Node::new();
    fs::create_dir_all(paths.mount_point(config).join("lost+found")).unwrap();
    let table = root.path().join("proc/self/mountinfo");
    fs::create_dir_all(table.parent().unwrap()).unwrap();
    let point = config.volume.mount_point.display();
    let volume = format!("40 1 147:0 / {point} rw - ext4 /dev/drbd0 rw\n");
    for (mounts, seen) in [("", MountPoint::HoldsFiles), (&volume, MountPoint::Covered)] {
        fs::write(&table, mounts).unwrap();
        assert_eq!(mount_point(paths, config, &Mount::None), seen);
    }
}
