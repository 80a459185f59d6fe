//! The EndpointSlices, by which kube-proxy and Cilium send a Service's clients to a node.

use std::net::IpAddr;

use http::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::api::{self, Api, ApiError};
use super::metadata::{Metadata, each};

const DISCOVERY: &str = "/apis/discovery.k8s.io/v1";
/// Key and value of the label of those slices that Kubernetes corrects by itself.
const MANAGED: [&str; 2] = [
    "endpointslice.kubernetes.io/managed-by",
    "endpointslice-controller.k8s.io",
];

#[derive(Default, Deserialize)]
#[serde(default)]
struct Slice {
    metadata: Metadata,
    /// Kept whole, because a patch replaces the list.
    endpoints: Value,
}

impl Slice {
    fn is_of_api(&self) -> bool {
        self.metadata.namespace == "default" && self.metadata.name == "kubernetes"
    }

    /// The endpoints without that node's, if that is a change.
    fn without(&self, node: &str, address: IpAddr) -> Option<Value> {
        let mut all: Vec<_> = each(&self.endpoints).cloned().collect();
        if self.is_of_api() {
            all.retain(|one| one["addresses"][0] != address.to_string());
        } else if self
            .metadata
            .labels
            .get(MANAGED[0])
            .is_some_and(|by| by == MANAGED[1])
        {
            for one in all.iter_mut().filter(|one| one["nodeName"] == node) {
                one["conditions"] = json!({"ready": false, "serving": false, "terminating": one["conditions"]["terminating"] == true});
            }
        }
        (!all.is_empty())
            .then(|| json!(all))
            .filter(|all| *all != self.endpoints)
    }
}

/// Takes a node's pods and its API server out of all Services. A slice that has changed meanwhile is an error, and does not
/// hold up the others.
pub fn withdraw(api: &dyn Api, node: &str, address: IpAddr) -> Result<(), ApiError> {
    let mut slices: Vec<Slice> = api::list(api, &format!("{DISCOVERY}/endpointslices"))?;
    // Every client needs DNS.
    slices.sort_by_key(|slice| !slice.is_of_api() && slice.metadata.namespace != "kube-system");
    let mut result = Ok(());
    for slice in &slices {
        if let Some(endpoints) = slice.without(node, address) {
            let Metadata {
                namespace,
                name,
                resource_version,
                ..
            } = &slice.metadata;
            let patch =
                json!({"metadata": {"resourceVersion": resource_version}, "endpoints": endpoints});
            result = result.and(api.change(
                Method::PATCH,
                &format!("{DISCOVERY}/namespaces/{namespace}/endpointslices/{name}"),
                &patch,
            ));
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scripted::ScriptedApi;

    #[test]
    fn only_the_dead_nodes_endpoints_go_and_only_where_kubernetes_puts_them_back() {
        let on = |node: &str, address: &str, is_up: bool| json!({"nodeName": node, "addresses": [address], "conditions": {"ready": is_up, "serving": is_up, "terminating": false}});
        let (alpha, beta) = (
            on("alpha", "192.0.2.1", true),
            on("beta", "192.0.2.2", true),
        );
        let slice = |name: &str, by: &str, endpoints: Value| json!({"metadata": {"namespace": "default", "name": name, "resourceVersion": "4", "labels": {MANAGED[0]: by}}, "endpoints": endpoints});
        let api = ScriptedApi {
            slices: vec![
                slice("web", MANAGED[1], json!([alpha, beta])),
                slice("elsewhere", MANAGED[1], json!([alpha])),
                slice("empty", MANAGED[1], Value::Null),
                slice("by-hand", "staff", json!([beta])),
                slice("kubernetes", "", json!([alpha, beta])),
            ],
            ..ScriptedApi::default()
        };
        withdraw(&api, "beta", [192, 0, 2, 2].into()).unwrap();
        let [of_api, web] = api.changes.take().try_into().unwrap();
        assert_eq!(
            of_api.1,
            json!({"metadata": {"resourceVersion": "4"}, "endpoints": [alpha]})
        );
        assert_eq!(
            web.1["endpoints"],
            json!([alpha, on("beta", "192.0.2.2", false)])
        );
    }
}
