//! The members of etcd, as etcd itself lists them.

use crate::client::Lab;
use crate::cluster::Node;
use crate::snap::Datastore;
use crate::wait::{self, Seen};
use anyhow::Result;
use serde_json::{Value, json};
use std::time::Duration;

/// The unit that has etcd's local port wherever etcd does not run.
pub const FORWARDER: &str = "two-node-ha-forwarder.service";

const LIMIT: Duration = Duration::from_secs(120);

/// Waits until exactly these nodes are etcd's members, each voting and with its own name and peer URL, and one of them
/// leads. Does nothing on another datastore.
pub fn wait_for_members(lab: &Lab, nodes: &[Node]) -> Result<()> {
    if lab.datastore() != Datastore::Etcd {
        return Ok(());
    }
    let names: Vec<_> = nodes.iter().map(|node| node.name()).collect();
    let what = format!("etcd to consist of {}", names.join(" and "));
    wait::until(&what, LIMIT, || {
        let status: Value =
            serde_json::from_str(&lab.run(nodes[0], &["lab-cluster", "status"], LIMIT)?)?;
        Ok(match consists_of(&status["etcd"], nodes) {
            true => Seen::Ready(()),
            false => Seen::NotYet(status.to_string()),
        })
    })
}

fn consists_of(etcd: &Value, nodes: &[Node]) -> bool {
    let Some(members) = etcd["members"].as_array() else {
        return false;
    };
    let votes = |node: &Node| {
        members.iter().any(|member| {
            member["name"] == node.name()
                && member["learner"] == false
                && member["peer-urls"] == json!([peer_url(*node)])
        })
    };
    members.len() == nodes.len()
        && nodes.iter().all(votes)
        && nodes.iter().any(|node| etcd["leader"] == node.name())
}

#[must_use]
pub fn peer_url(node: Node) -> String {
    format!("https://{}:2380", node.address())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::NODES;

    #[test]
    fn a_learner_a_further_member_an_old_peer_url_and_a_missing_leader_are_noticed() {
        let members = NODES.map(
            |node| json!({"name": node.name(), "learner": false, "peer-urls": [peer_url(node)]}),
        );
        let good = json!({"leader": "haone", "members": members});
        assert!(consists_of(&good, &NODES));
        assert!(!consists_of(&good, &[Node::One]));
        for (place, value) in [
            ("/members/1/learner", json!(true)),
            ("/members/1/peer-urls/0", json!(peer_url(Node::One))),
            ("/leader", json!("")),
        ] {
            let mut bad = good.clone();
            *bad.pointer_mut(place).unwrap() = value;
            assert!(!consists_of(&bad, &NODES), "{place}");
        }
    }
}
