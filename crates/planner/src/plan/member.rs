//! A node that was removed from the Kubernetes cluster, and is joined to it again.
//!
//! `k8s remove-node` deletes the links, and k8sd makes an empty directory in place of its own. `k8s join-cluster`
//! writes this node's new identity early, and continues to work with the services for minutes. The join fails if the
//! services are stopped or the directories are replaced by links during that time.
//!
//! MicroK8s leaves the link alone when the node is removed. `microk8s join` stops the datastore, moves the link away ten
//! seconds later, and starts the datastore on a new directory.

use two_node_ha_config::Config;

use super::{Decision, State, Step};
use crate::Database;
use crate::condition::Kind;
use crate::observation::{Contents, Directories, LinkTarget, Observation, Services, Standing};

/// A blocked node on which the snap's command to join can be typed now.
pub const READY_TO_JOIN: Kind =
    Kind::blocked("ready-to-join", "This node is in no Kubernetes cluster");

/// Whether the snap's command to join a cluster is running here.
pub(super) fn is_joining(o: &Observation) -> bool {
    o.databases
        .values()
        .any(|d| d.original == Contents::Joining)
}

/// The decision while this node is not a member of the cluster; `None` once it is.
pub(super) fn plan(o: &Observation, config: &Config) -> Option<Decision> {
    let distribution = config.k8s.distribution;
    if is_joining(o) {
        let join = distribution.join;
        return Some(Decision::wait(
            State::Syncing,
            format!(
                "`{join}` is running here: its services and directories are left alone until it has ended"
            ),
        ));
    }
    let is_empty =
        |d: &Directories| d.leads == LinkTarget::Directory && d.original == Contents::NoMember;
    let datastore = o.databases.get(&config.k8s.datastore())?;
    if distribution.begins_alone {
        return is_empty(datastore).then(|| match o.token {
            true => ready_to_join(o, config),
            false => Decision::act(
                State::SecondaryWait,
                vec![Step::StartServices],
                "this node is in no Kubernetes cluster; `microk8s join` may start the services",
            ),
        });
    }
    let k8sd = o.databases.get(&Database::K8sd)?;
    // `k8s remove-node` deletes the datastore's link first, and stops all services except k8sd without waiting for
    // them. If the agent stopped k8sd now, or put the link back, this node would pass for a spare without being a
    // member.
    let halfway = datastore.leads == LinkTarget::Nowhere && k8sd.leads != LinkTarget::Directory;
    if halfway && o.services.may_write() {
        return Some(Decision::wait(
            State::Syncing,
            "`k8s remove-node` is running here, and k8sd is left alone until it has ended. If nobody has typed that, \
             `snap stop k8s` restores the state directory of the datastore",
        ));
    }
    // Continue only if both databases are gone. k8sd needs the token to start, and the token would also let a leftover
    // database start.
    if !is_empty(k8sd) || !(is_empty(datastore) || datastore.leads == LinkTarget::Nowhere) {
        return None;
    }
    // The removal ends before snapd has stopped the services, and the join needs their ports.
    if o.snap.busy && o.token {
        return Some(Decision::wait(
            State::SecondaryWait,
            "this node is in no Kubernetes cluster, and can join one once its services have stopped",
        ));
    }
    // The step stops the forwarder, and the services too: snapd may have refused that, which k8sd only logs.
    if o.services != Services::Partly || !o.token {
        return Some(Decision::act(
            State::SecondaryWait,
            vec![Step::StartServices],
            "this node is in no Kubernetes cluster; only k8sd may run, as it is needed to join one",
        ));
    }
    Some(ready_to_join(o, config))
}

fn ready_to_join(o: &Observation, config: &Config) -> Decision {
    let (peer, node) = (&o.peer, &o.node);
    // Left to itself, the join takes the host's name and the address of its default route.
    let address = config
        .this_node()
        .map(|me| format!(" --address={}", me.address))
        .unwrap_or_default();
    let commands = match config.k8s.distribution.is_microk8s() {
        true => format!("on {peer}: `microk8s add-node`; here: the `microk8s join` that it prints"),
        false => format!(
            "on {peer}: `k8s get-join-token {node}`; here: `k8s join-cluster TOKEN --name={node}{address}`"
        ),
    };
    let condition = READY_TO_JOIN
        .raise("this node is in no Kubernetes cluster, and cannot take over")
        .with_remedy(format!("{commands}. Then it becomes the spare by itself"));
    let mut decision = Decision::blocked(&condition.what, condition.advice());
    decision.conditions.push(condition);
    decision
}

/// Blocks a running spare that is not a member any more, because it was removed while it was off, or its join has
/// failed. The list of members that it has received from the voter lacks this node, or the snap has deleted its settings.
pub(super) fn struck_off(o: &Observation, config: &Config) -> Option<Decision> {
    let removed = o.standing == Standing::Removed || o.databases.values().any(|d| d.struck_off);
    removed.then(|| {
        if config.k8s.distribution.begins_alone {
            return ready_to_join(o, config);
        }
        Decision::blocked(
            "`k8s remove-node` has taken this node out of the Kubernetes cluster while it was off, or its join has \
             failed: it is not a member, and cannot take over",
            "have it join again; see two-node-ha-runbook(7), \"This node was removed while it was off\"",
        )
    })
}
