//! fence-peer on a host that an administrator, or cloud-init, has renamed.

use super::node::Node;

#[test]
fn a_host_with_another_name_fences_its_peer_as_the_node_that_it_was() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let node = Node::new("stonith", "20s");
    node.file("var/lib/two-node-ha/accepted-node", "alpha\n");
    node.file("proc/sys/kernel/hostname", "vm-17\n");
    let (code, decision, reason) = node.call("fence-peer");
    assert_eq!((code, decision.as_str()), (Some(4), "excluded"), "{reason}");
    let constraint = std::fs::read_to_string(node.path("cib.xml")).unwrap();
    assert!(constraint.contains("value=\"alpha\""), "{constraint}");
}
