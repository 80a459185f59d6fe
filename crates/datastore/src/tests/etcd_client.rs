//! The client of etcd without usable certificates. Calls that succeed need a real etcd, and are tested in the lab.

use std::fs;
use std::net::TcpListener;

use two_node_ha_node::Paths;
use two_node_ha_planner::world::etcd_config;

use super::LONG;
use crate::etcd::client::{EtcdClient, MemberChange, Membership};

#[test]
fn each_call_fails_with_a_torn_certificate_and_names_the_file_without_quoting_it() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let root = tempfile::tempdir().unwrap();
    let paths = Paths::rooted(root.path().to_path_buf());
    let mut config = etcd_config();
    let mut node = config.this_node().unwrap().clone();
    (node.address, config.k8s.etcd_port) = (address.ip(), address.port());
    let client = EtcdClient::new(&paths, &config, &node, LONG);
    let file = paths.at(&config.k8s.pki_dir).join("etcd/ca.crt");
    fs::create_dir_all(file.parent().unwrap()).unwrap();
    let expected = format!("{} is not a complete PEM file", file.display());
    for torn in ["", "-----BEGIN CERTIFICATE-----\nc2VjcmV0\n"] {
        fs::write(&file, torn).unwrap();
        for (method, result) in [
            ("", client.read()),
            ("Maintenance/Status", client.status().map(drop)),
            ("Cluster/MemberList", client.members().map(drop)),
            (
                "Cluster/MemberRemove",
                client.change(MemberChange::Remove(2)),
            ),
        ] {
            let why = result.unwrap_err();
            assert!(why.starts_with(method) && why.ends_with(&expected), "{why}");
            assert!(!why.contains("c2VjcmV0"), "{why}");
        }
    }
}
