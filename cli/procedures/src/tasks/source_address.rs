//! Has this node connect to the other one from its configured address.
//!
//! A member of etcd refuses a peer that connects from an address which its certificate does not name. With old and new
//! addresses on one interface, the kernel may choose the wrong one. The route is gone after a boot.

use std::time::Duration;

use serde::Deserialize;
use two_node_ha_command::{Call, succeed};
use two_node_ha_network::peer_ports::PROTOCOL;

use super::local::Node;

/// A line of `ip -json route get`.
#[derive(Deserialize)]
struct Route {
    dev: String,
    gateway: Option<String>,
}

impl Node<'_> {
    /// Removes our route, and adds it anew if it is `wanted`.
    pub(super) fn route_to_peer(&self, wanted: bool) -> Result<(), String> {
        let (me, peer) = self.nodes()?;
        let (from, to, ours) = (
            me.address.to_string(),
            peer.address.to_string(),
            PROTOCOL.to_string(),
        );
        // The best metric that each family has.
        let (family, metric) = if me.address.is_ipv4() {
            ("-4", "0")
        } else {
            ("-6", "1")
        };
        let ip = |words: &[&str]| {
            let call = Call::new("ip", Duration::from_secs(30)).args([family, "-json", "route"]);
            succeed(self.runner, &call.args(words))
        };
        ip(&["flush", "protocol", &ours])?;
        if !wanted {
            return Ok(());
        }
        let [route]: [Route; 1] = serde_json::from_slice(&ip(&["get", &to, "from", &from])?.stdout)
            .map_err(|error| format!("reading the route to {to}: {error}"))?;
        let mut add = vec![
            "prepend", &to, "dev", &route.dev, "src", &from, "protocol", &ours, "metric", metric,
        ];
        add.extend(route.gateway.iter().flat_map(|gateway| ["via", gateway]));
        ip(&add).map(drop)
    }
}
