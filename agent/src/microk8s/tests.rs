//! A node with MicroK8s below a temporary directory, and the tests of what happens to its revisions.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::PathBuf;

use two_node_ha_command::scripted::Scripted;
use two_node_ha_config::Config;
use two_node_ha_config::Database::K8sDqlite;
use two_node_ha_disk::link;
use two_node_ha_node::Paths;
use two_node_ha_planner::observation::{Contents, LinkTarget};

use super::{lease_times, membership, revisions};
use crate::links::{self, revision::Backend};
use crate::observe::live;

const LEADER: &str = "--kubeconfig=${SNAP_DATA}/credentials/scheduler.config\n\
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

    fn identify(&self, host: &str) {
        self.write(
            "current/var/kubernetes/backend/info.yaml",
            &format!("Address: {host}:19001\nID: 5\nRole: 0\n"),
        );
    }

    fn leads(&self) -> LinkTarget {
        links::leads(&self.paths, &self.config, K8sDqlite)
    }

    fn gate(&self) -> Result<(), String> {
        fs::create_dir_all(self.paths.run()).unwrap();
        fs::write(self.paths.token(), "").unwrap();
        fs::create_dir_all(self.paths.root().join("proc/self")).unwrap();
        fs::write(self.paths.root().join("proc/self/mountinfo"), "").unwrap();
        let seen = crate::gate::observe(
            &self.paths,
            Some(&self.config.k8s.role_link(K8sDqlite)),
            Some(0),
        );
        crate::gate::judge_in_revision(&seen.unwrap(), &self.backend())
    }
}

#[test]
fn a_join_may_start_on_its_new_directory_which_then_becomes_the_nodes_identity() {
    let node = Installation::set_up();
    let directory = node.backend().directory;
    assert_eq!((node.leads(), node.gate()), (LinkTarget::ToSpare, Ok(())));
    fs::rename(&directory, directory.with_extension("backup")).unwrap();
    // Without other members, this would found a cluster.
    node.write(
        "current/var/kubernetes/backend/init.yaml",
        "Address: 127.0.0.1:19001\n",
    );
    assert!(node.gate().is_err());
    node.write(
        "current/var/kubernetes/backend/init.yaml",
        "Address: 10.0.0.1:19001\nCluster:\n- 10.0.0.2:19001\n",
    );
    assert_eq!((node.leads(), node.gate()), (LinkTarget::ToSpare, Ok(())));
    node.identify("10.0.0.1");
    assert_eq!(
        (node.leads(), node.gate().is_ok()),
        (LinkTarget::Directory, false)
    );
    revisions::link(&node.backend()).unwrap();
    assert_eq!(
        (node.leads(), node.backend().moved_by_join()),
        (LinkTarget::ToSpare, None)
    );
}

#[test]
fn a_directory_that_no_join_has_made_is_an_old_one() {
    let node = Installation::set_up();
    fs::remove_file(node.backend().directory).unwrap();
    node.identify("10.0.0.1");
    assert_eq!(node.leads(), LinkTarget::ToSpare);
    assert!(node.gate().unwrap_err().contains("snap revert"));
    // As during a refresh.
    fs::remove_file(node.at("current")).unwrap();
    assert_eq!(
        (node.leads(), node.gate().is_ok()),
        (LinkTarget::ToSpare, false)
    );
}

#[test]
fn a_new_installation_is_no_member_although_it_has_a_database() {
    let node = Installation::new();
    let original = || live::directories(&node.paths, &node.config, K8sDqlite, false).original;
    assert_ne!(original(), Contents::NoMember);
    node.identify("127.0.0.1");
    assert_eq!((original(), node.gate()), (Contents::NoMember, Ok(())));
}

#[test]
fn only_the_snaps_own_lease_times_are_raised_and_given_back() {
    let node = Installation::new();
    let own = LEADER.replace("30s", "45s");
    node.write("current/args/kube-scheduler", &own);
    let file = node.at("current/args/kube-controller-manager");
    fs::set_permissions(&file, fs::Permissions::from_mode(0o660)).unwrap();
    let raise = || lease_times::raise(&node.paths, &node.config);
    assert_eq!((raise(), raise()), (Ok(true), Ok(false)));
    let text = || fs::read_to_string(&file).unwrap();
    let with = |deadline, duration| {
        let first = LEADER.lines().next().unwrap();
        format!(
            "{first}\n--leader-elect-renew-deadline={deadline}\n--leader-elect-lease-duration={duration}\n"
        )
    };
    assert_eq!(text(), with("120s", "130s"));
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o660);
    lease_times::restore(&node.paths, &node.config).unwrap();
    assert_eq!(text(), with("30s", "60s"));
    assert_eq!(
        fs::read_to_string(node.at("current/args/kube-scheduler")).unwrap(),
        own
    );
}

#[test]
fn a_join_shows_no_token_and_has_to_end_at_the_configured_address() {
    let node = Installation::new();
    node.write("current/args/cluster-agent", "--bind 0.0.0.0:25001\n");
    let runner = Scripted::new().answer(
        "snap run microk8s add-node --format token-check",
        0,
        "secret/check\n",
    );
    let invitation =
        membership::invitation(&runner, &node.paths, &node.config, [10, 0, 0, 2].into()).unwrap();
    assert_eq!(invitation, "10.0.0.2:25001/secret/check");
    let join = |code, last: u8| {
        let runner = Scripted::new().answer("snap run microk8s join", code, "");
        membership::join(
            &runner,
            &node.paths,
            &node.config,
            &invitation,
            [10, 0, 0, last].into(),
        )
    };
    assert!(!join(1, 1).unwrap_err().contains("secret"));
    assert_eq!(join(0, 1), Ok(()));
    assert!(
        join(0, 3)
            .unwrap_err()
            .contains("remove-node 10.0.0.1 --force")
    );
}
