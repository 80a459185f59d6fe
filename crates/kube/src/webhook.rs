//! Admission webhooks that would refuse a takeover, because they fail with the node.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::Value;
use two_node_ha_config::Config;

use super::api::{self, Api, ApiError};
use super::claim_user::ClaimUser;
use super::metadata::{Metadata, each, text};
use super::survey::Survey;
use super::{fit, node};

/// A webhook whose pods are all on one node, and the write of a takeover that it covers.
pub(super) struct Lonely {
    pub kind: &'static str,
    pub configuration: String,
    pub name: String,
    pub node: String,
    pub covers: String,
}

type Labels = BTreeMap<String, String>;

/// What the agent and Kubernetes' controllers write for each pod that moves: group, resource and operation.
const FOR_PODS: [[&str; 3]; 4] = [
    ["", "pods", "DELETE"],
    ["", "pods", "CREATE"],
    ["", "pods/binding", "CREATE"],
    ["", "pods/status", "UPDATE"],
];
/// The taint and the storage's label.
const FOR_NODES: [&str; 3] = ["", "nodes", "UPDATE"];
/// The leaders' leases, in `kube-system`.
const FOR_LEASES: [&str; 3] = ["coordination.k8s.io", "leases", "UPDATE"];

#[derive(Default, Deserialize)]
#[serde(default)]
struct Object {
    metadata: Metadata,
    webhooks: Value,
    endpoints: Value,
}

/// One write of a takeover.
struct Write<'a> {
    what: [&'static str; 3],
    /// `None` for an object without a namespace.
    namespace: Option<&'a str>,
    labels: &'a Labels,
    object: String,
}

pub(super) fn find(
    api: &dyn Api,
    config: &Config,
    survey: &Survey,
    moving: &[&ClaimUser],
) -> Result<Vec<Lonely>, ApiError> {
    let mut strict = Vec::new();
    for kind in [
        "validatingwebhookconfiguration",
        "mutatingwebhookconfiguration",
    ] {
        for one in api::list::<Object>(
            api,
            &format!("/apis/admissionregistration.k8s.io/v1/{kind}s"),
        )? {
            let hooks = each(&one.webhooks).filter(|hook| hook["failurePolicy"] != "Ignore");
            strict.extend(hooks.map(|hook| (kind, one.metadata.name.clone(), hook.clone())));
        }
    }
    if strict.is_empty() || moving.is_empty() {
        return Ok(Vec::new());
    }
    let slices: Vec<Object> = api::list(api, "/apis/discovery.k8s.io/v1/endpointslices")?;
    let namespaces: Vec<Object> = api::list(api, "/api/v1/namespaces")?;
    let namespaces = BTreeMap::from_iter(
        namespaces
            .iter()
            .map(|one| (&*one.metadata.name, &one.metadata.labels)),
    );
    let (mut found, none) = (Vec::new(), Labels::new());
    for (kind, configuration, hook) in strict {
        let hosts = list_hosts(&hook["clientConfig"]["service"], &slices);
        let mut pair = config
            .nodes
            .iter()
            .filter_map(|one| node::find(&survey.nodes, one));
        let Some(host) = pair.find(|one| hosts.iter().eq([one.name()])) else {
            continue;
        };
        let pods = moving.iter().filter(|pod| pod.node() == host.name());
        let mut writes = Vec::from_iter(pods.flat_map(|pod| {
            FOR_PODS.map(|what| Write {
                what,
                namespace: Some(&pod.metadata.namespace),
                labels: &pod.metadata.labels,
                object: pod.name(),
            })
        }));
        writes.push(Write {
            what: FOR_NODES,
            namespace: None,
            labels: &host.metadata.labels,
            object: host.name().into(),
        });
        writes.push(Write {
            what: FOR_LEASES,
            namespace: Some("kube-system"),
            labels: &none,
            object: "kube-system/kube-scheduler".into(),
        });
        let is_covered = |write: &&Write<'_>| {
            let labels = write
                .namespace
                .map(|name| namespaces.get(name).copied().unwrap_or(&none));
            each(&hook["rules"]).any(|rule| covers(rule, write))
                && labels.is_none_or(|labels| selects(&hook["namespaceSelector"], labels))
                && selects(&hook["objectSelector"], write.labels)
        };
        found.extend(writes.iter().find(is_covered).map(|write| Lonely {
            kind,
            configuration,
            name: text(&hook["name"]),
            node: host.name().into(),
            covers: format!("{} of {} {}", write.what[2], write.what[1], write.object),
        }));
    }
    Ok(found)
}

/// The nodes on which a Service has a pod that is ready.
fn list_hosts(service: &Value, slices: &[Object]) -> BTreeSet<String> {
    let own = slices.iter().filter(|slice| {
        let name = slice.metadata.labels.get("kubernetes.io/service-name");
        service["namespace"] == *slice.metadata.namespace
            && name.is_some_and(|name| service["name"] == **name)
    });
    let ready = own
        .flat_map(|slice| each(&slice.endpoints))
        .filter(|one| one["conditions"]["ready"] != false);
    ready.map(|one| text(&one["nodeName"])).collect()
}

/// A webhook's `matchConditions` are not evaluated, and count as met.
fn covers(rule: &Value, write: &Write<'_>) -> bool {
    let [group, resource, operation] = write.what;
    let has = |field: &str, value: &str| each(&rule[field]).any(|one| one == "*" || one == value);
    let (main, sub) = resource.split_once('/').unwrap_or((resource, ""));
    let names_it = |pattern: &Value| {
        let pattern = pattern.as_str().unwrap_or_default();
        let (own, own_sub) = pattern.split_once('/').unwrap_or((pattern, ""));
        ["*", main].contains(&own) && ["*", sub].contains(&own_sub)
    };
    let other_scope = if write.namespace.is_some() {
        "Cluster"
    } else {
        "Namespaced"
    };
    has("apiGroups", group)
        && has("operations", operation)
        && each(&rule["resources"]).any(names_it)
        && rule["scope"] != other_scope
}

fn selects(selector: &Value, labels: &Labels) -> bool {
    let label = |key: &str| labels.get(key).map(String::as_str);
    let mut fixed = selector["matchLabels"].as_object().into_iter().flatten();
    fixed.all(|(key, value)| label(key) == value.as_str())
        && each(&selector["matchExpressions"])
            .all(|rule| fit::meets(label(&text(&rule["key"])), rule))
}
