//! Takes a node that is off out of the Services, once: Kubernetes may have reasons to put an endpoint back.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};

use two_node_ha_config::Config;
use two_node_ha_datastore::PATIENCE;
use two_node_ha_datastore::key_store::Keys;
use two_node_ha_kube::{Api, ApiError, endpoints};
use two_node_ha_node::Paths;

pub(super) struct Withdrawal {
    paths: Paths,
    config: Config,
    address: IpAddr,
    is_due: AtomicBool,
}

impl Withdrawal {
    pub fn new(paths: &Paths, config: &Config, address: IpAddr) -> Self {
        Self {
            paths: paths.clone(),
            config: config.clone(),
            address,
            is_due: true.into(),
        }
    }

    pub fn is_due(&self) -> bool {
        self.is_due.load(Ordering::SeqCst)
    }

    /// Notes that the node may get clients again.
    pub fn reset(&self) {
        self.is_due.store(true, Ordering::SeqCst);
    }

    pub fn carry_out(&self, api: &dyn Api, node: &str) -> Result<(), ApiError> {
        // With the key, this node's API server would put the other one back.
        if let Err(why) =
            Keys::within(&self.paths, &self.config, PATIENCE).forget_api_server(self.address)
        {
            tracing::info!(
                "the API server of {node} may get clients until its key has expired: {why}"
            );
        }
        endpoints::withdraw(api, node, self.address)?;
        self.is_due.store(false, Ordering::SeqCst);
        tracing::info!(node, "no Service leads to {node} any more");
        Ok(())
    }
}
