//! What would keep a pod from starting on the survivor of a takeover, though that node has its image.

use std::collections::BTreeSet;

use serde_json::Value;
use two_node_ha_config::{Config, Node};
use two_node_ha_planner::images::Name;

use super::api::{self, Api, ApiError};
use super::claim_user::ClaimUser;
use super::fit::{Obstacle, Target};
use super::metadata::{each, text};
use super::survey::Survey;
use super::{node, webhook};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hindrance {
    /// The kubelet asks the registry before it starts the container.
    PullsAlways {
        pod: String,
        container: String,
        image: Name,
    },
    /// The container needs a registry that may fail with the node.
    OwnRegistry {
        pod: String,
        container: String,
        image: Name,
        pulls_always: bool,
    },
    /// The API server refuses what a takeover does while the webhook's only node is away.
    Webhook {
        kind: &'static str,
        configuration: String,
        name: String,
        node: String,
        covers: String,
    },
    /// `holder` is a pod, or `None` for another program of this node.
    HostPort {
        pod: String,
        port: u16,
        node: String,
        holder: Option<String>,
    },
}

/// `is_taken` says whether a program of this node listens on a port of TCP or UDP.
pub fn find(
    api: &dyn Api,
    config: &Config,
    is_taken: &dyn Fn(&str, u16) -> bool,
) -> Result<Vec<Hindrance>, ApiError> {
    let survey = Survey::read_with_pods(api)?;
    let (mut found, mut moving) = (BTreeSet::new(), Vec::new());
    let registries = OwnRegistries::read(api, config, &survey)?;
    let [first, second] = &config.nodes;
    for (from, to) in [(first, second), (second, first)] {
        let target = node::find(&survey.nodes, to).map(|_| survey.prepare_target(to, None));
        for pod in list_missed(&survey, from, to) {
            found.extend(check_pulls(pod, config, &registries));
            let is_here = config.this_node().is_some_and(|here| here.name == to.name);
            found.extend(check_ports(pod, target.as_ref(), to, &|protocol, port| {
                is_here && is_taken(protocol, port)
            }));
            moving.push(pod);
        }
    }
    let webhooks = webhook::find(api, config, &survey, &moving)?;
    found.extend(webhooks.into_iter().map(|one| Hindrance::Webhook {
        kind: one.kind,
        configuration: one.configuration,
        name: one.name,
        node: one.node,
        covers: one.covers,
    }));
    Ok(found.into_iter().collect())
}

/// The pods on `from` that an application needs on `to`: those with claims, and those that have no sibling on another
/// node. A Job's pod would have ended anyway.
fn list_missed<'a>(survey: &'a Survey, from: &Node, to: &Node) -> Vec<&'a ClaimUser> {
    let name = node::find(&survey.nodes, from).map_or("", |from| from.name());
    let elsewhere = survey
        .pods
        .iter()
        .filter(|pod| !["", name].contains(&pod.node()) && !pod.is_terminating());
    let spread = BTreeSet::from_iter(elsewhere.filter_map(ClaimUser::replaced_by));
    let mut pods = survey.list_movable(from, to);
    pods.retain(|pod| {
        let is_missed = |owner: (&str, &str)| {
            owner.0 != "Job" && (pod.list_claims().next().is_some() || !spread.contains(&owner))
        };
        !pod.node().is_empty() && !pod.is_terminating() && pod.replaced_by().is_some_and(is_missed)
    });
    pods
}

/// The API server has filled the policy in: it is `Always` for the tag `latest`, and for none.
fn check_pulls(pod: &ClaimUser, config: &Config, registries: &OwnRegistries) -> Vec<Hindrance> {
    let check = |one: &super::claim_user::ContainerSpec| {
        let image = Name::try_from(one.image.clone()).ok()?;
        let (pod, container, pulls_always) = (
            pod.name(),
            one.name.clone(),
            one.image_pull_policy == "Always",
        );
        let pulls =
            pulls_always || one.image_pull_policy != "Never" && !config.workloads.keep_images;
        match registries.has(image.registry()) {
            true => pulls.then_some(Hindrance::OwnRegistry {
                pod,
                container,
                image,
                pulls_always,
            }),
            false => pulls_always.then_some(Hindrance::PullsAlways {
                pod,
                container,
                image,
            }),
        }
    };
    pod.list_containers().filter_map(check).collect()
}

fn check_ports(
    pod: &ClaimUser,
    target: Option<&Target<'_>>,
    to: &Node,
    is_taken: &dyn Fn(&str, u16) -> bool,
) -> Option<Hindrance> {
    let (port, holder) = match target?.check_ports(pod) {
        Some(Obstacle::Port { port, holder, .. }) => (port, Some(holder)),
        // A pod with a network of its own gets the port by a rule of the firewall, whoever listens there.
        _ => (
            pod.list_host_ports()
                .find(|port| pod.spec.host_network && is_taken(&port.protocol, port.number))?
                .number,
            None,
        ),
    };
    Some(Hindrance::HostPort {
        pod: pod.name(),
        port,
        node: to.name.clone(),
        holder,
    })
}

/// The hosts under which the pair itself can be a registry. No name is looked up in DNS.
struct OwnRegistries(BTreeSet<String>);

impl OwnRegistries {
    fn read(api: &dyn Api, config: &Config, survey: &Survey) -> Result<Self, ApiError> {
        let mut hosts = BTreeSet::from(["localhost", "127.0.0.1", "::1"].map(str::to_owned));
        for one in &config.nodes {
            hosts.extend([
                one.name.to_lowercase(),
                one.hostname.to_lowercase(),
                one.address.to_string(),
            ]);
        }
        hosts.extend(
            config
                .addresses
                .iter()
                .map(|address| address.ip.to_string()),
        );
        if !survey.pods.is_empty() {
            for service in api::list::<Value>(api, "/api/v1/services")? {
                hosts.extend(each(&service["spec"]["clusterIPs"]).map(text));
                hosts.extend(
                    each(&service["status"]["loadBalancer"]["ingress"]).map(|one| text(&one["ip"])),
                );
            }
        }
        Ok(Self(hosts))
    }

    fn has(&self, registry: &str) -> bool {
        let host = match registry.strip_prefix('[') {
            Some(rest) => rest.split(']').next(),
            None => registry.split(':').next(),
        };
        let host = host.unwrap_or_default().to_lowercase();
        !host.is_empty() && self.0.contains(&host) || host.split('.').nth(2) == Some("svc")
    }
}

#[cfg(test)]
mod tests;
