//! The addresses that MetalLB may give to Services.

use serde::Deserialize;

use super::api::{self, Api, ApiError};

const POOLS: &str = "/apis/metallb.io/v1beta1/ipaddresspools";

#[derive(Default, Deserialize)]
#[serde(default)]
struct Pool {
    spec: PoolSpec,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct PoolSpec {
    addresses: Vec<String>,
}

/// The ranges of all pools. A cluster without MetalLB has none.
pub fn ranges(api: &dyn Api) -> Result<Vec<String>, ApiError> {
    match api::list::<Pool>(api, POOLS) {
        Err(error) if error.status == Some(404) => Ok(Vec::new()),
        pools => Ok(pools?
            .into_iter()
            .flat_map(|pool| pool.spec.addresses)
            .collect()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scripted::ScriptedApi;

    #[test]
    fn a_cluster_without_metallb_has_no_ranges_and_one_that_refuses_has_unknown_ones() {
        let answered = |status: Option<u16>| {
            let answer = |_: &str| status;
            let api = ScriptedApi {
                // The script has one list for whatever is neither a node nor a pod.
                leases: vec![serde_json::json!({"spec": {"addresses": ["192.0.2.64/26"]}})],
                on_request: Some(&answer),
                ..ScriptedApi::default()
            };
            ranges(&api).ok()
        };
        assert_eq!(
            [None, Some(404), Some(403)].map(answered),
            [
                Some(vec!["192.0.2.64/26".to_owned()]),
                Some(Vec::new()),
                None
            ]
        );
    }
}
