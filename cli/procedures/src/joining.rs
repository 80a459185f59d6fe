//! What the snap demands of a node that joins. k8sd checks it at the end of the join, when the node has long been removed.

use two_node_ha_config::Config;
use two_node_ha_host::snap::membership;
use two_node_ha_kube::{node, upgrade};
use two_node_ha_site::Site;
use two_node_ha_site::workloads::workers::Workers;

use crate::tasks::NodeState;

const ENTRY: &str = "see two-node-ha-runbook(7), \"A node cannot leave or join Kubernetes\"";

/// Whether the versions are known, and let one node join the other.
pub fn versions_fit(one: &NodeState, other: &NodeState, config: &Config) -> bool {
    let both = one.snap.as_deref().zip(other.snap.as_deref());
    both.is_some_and(|(one, other)| membership::of(config).accepts_versions(one, other))
}

/// Fails if the cluster of `member` would let no node in. `with_options`: the administrator's own, which may have
/// certificates.
pub fn check_cluster(site: &Site, member: &NodeState, with_options: bool) -> Result<(), String> {
    member.require_two_members(&site.config)?;
    if site.config.k8s.distribution.manager.is_none() {
        return Ok(());
    }
    if !with_options && !member.external_authorities.is_empty() {
        return Err(format!(
            "the cluster has no key for {}, so the snap cannot make the certificates of a node that joins; {ENTRY}",
            member.external_authorities.join(" and ")
        ));
    }
    match site
        .kube()
        .and_then(|api| Ok((node::list(&*api)?, upgrade::in_progress(&*api)?)))
    {
        Ok((nodes, upgrade)) => {
            Workers::among(&nodes, &site.config)
                .check_join()
                .map_err(|why| format!("{why}; {ENTRY}"))?;
            upgrade.map_or(Ok(()), |upgrade| {
                Err(format!(
                    "the snap lets no node join during an upgrade, and {upgrade}; {ENTRY}"
                ))
            })
        }
        Err(why) => Err(format!(
            "a join needs Kubernetes' API, which does not answer: {why}. See `two-node-ha status`"
        )),
    }
}

/// Prints the settings that the node will lack after its join.
pub fn warn_of_uncarried(node: &str, settings: &[String], kept: &str) {
    if !settings.is_empty() {
        outln!(
            "These settings are NOT carried over. Set them on {node} after its join; they are in {kept}:\n  {}",
            settings.join("\n  ")
        );
    }
}

/// Says what to look at on the workers, once a node has joined anew.
pub fn advise_on_workers(site: &Site) {
    let nodes = site
        .kube()
        .ok()
        .and_then(|api| node::list(&*api).ok())
        .unwrap_or_default();
    if let Some(workers) = Workers::among(&nodes, &site.config).describe(|_| true) {
        outln!(
            "The workers that are on learn the API servers' addresses by themselves ({workers}). One that `{} kubectl get nodes` \
             still shows as NotReady after some minutes has to join again.",
            site.config.k8s.snap
        );
    }
}
