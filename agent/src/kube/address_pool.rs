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
