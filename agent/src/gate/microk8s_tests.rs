//! What the gate and the observer make of MicroK8s' revisions.

use std::fs;

use two_node_ha_config::Database::K8sDqlite;
use two_node_ha_datastore::directories;
use two_node_ha_datastore::microk8s::revisions;
use two_node_ha_datastore::testing::microk8s::Installation;
use two_node_ha_host::links;
use two_node_ha_planner::observation::{Contents, LinkTarget};

fn leads(node: &Installation) -> LinkTarget {
    links::leads(&node.paths, &node.config, K8sDqlite)
}

fn gate(node: &Installation) -> Result<(), String> {
    fs::create_dir_all(node.paths.run()).unwrap();
    fs::write(node.paths.token(), "").unwrap();
    fs::create_dir_all(node.paths.root().join("proc/self")).unwrap();
    fs::write(node.paths.root().join("proc/self/mountinfo"), "").unwrap();
    let seen = crate::gate::observe(
        &node.paths,
        Some(&node.config.k8s.role_link(K8sDqlite)),
        Some(0),
    );
    crate::gate::judge_in_revision(&seen.unwrap(), &node.backend())
}

#[test]
fn a_join_may_start_on_its_new_directory_which_then_becomes_the_nodes_identity() {
    let node = Installation::set_up();
    let directory = node.backend().directory;
    assert_eq!((leads(&node), gate(&node)), (LinkTarget::ToSpare, Ok(())));
    fs::rename(&directory, directory.with_extension("backup")).unwrap();
    // Without other members, this would found a cluster.
    node.write(
        "current/var/kubernetes/backend/init.yaml",
        "Address: 127.0.0.1:19001\n",
    );
    assert!(gate(&node).is_err());
    node.write(
        "current/var/kubernetes/backend/init.yaml",
        "Address: 10.0.0.1:19001\nCluster:\n- 10.0.0.2:19001\n",
    );
    assert_eq!((leads(&node), gate(&node)), (LinkTarget::ToSpare, Ok(())));
    node.identify("10.0.0.1");
    assert_eq!(
        (leads(&node), gate(&node).is_ok()),
        (LinkTarget::Directory, false)
    );
    revisions::link(&node.backend()).unwrap();
    assert_eq!(
        (leads(&node), node.backend().moved_by_join()),
        (LinkTarget::ToSpare, None)
    );
}

#[test]
fn a_directory_that_no_join_has_made_is_an_old_one() {
    let node = Installation::set_up();
    fs::remove_file(node.backend().directory).unwrap();
    node.identify("10.0.0.1");
    assert_eq!(leads(&node), LinkTarget::ToSpare);
    assert!(gate(&node).unwrap_err().contains("snap revert"));
    // As during a refresh.
    fs::remove_file(node.at("current")).unwrap();
    assert_eq!(
        (leads(&node), gate(&node).is_ok()),
        (LinkTarget::ToSpare, false)
    );
}

#[test]
fn a_new_installation_is_no_member_although_it_has_a_database() {
    let node = Installation::new();
    let original = || directories(&node.paths, &node.config, K8sDqlite, false).original;
    assert_ne!(original(), Contents::NoMember);
    node.identify("127.0.0.1");
    assert_eq!((original(), gate(&node)), (Contents::NoMember, Ok(())));
}
