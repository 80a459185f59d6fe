//! The addresses and the port of a DRBD resource. DRBD goes by its resource file, which lags behind a configuration that was
//! changed and not applied.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use two_node_ha_config::Config;
use two_node_ha_node::Paths;

use super::Link;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Endpoints {
    pub link: Link,
    pub port: u16,
}

impl Endpoints {
    /// Those of the configuration's volume.
    pub fn in_use(paths: &Paths, config: &Config) -> Option<Self> {
        Self::read_resource_file(paths, config).or_else(|| Self::configured(config))
    }

    /// Those of all volumes, as they are in use and as they are configured.
    pub fn list(paths: &Paths, config: &Config) -> Vec<Self> {
        let mut all = Vec::new();
        for config in config.per_volume() {
            all.extend(Self::in_use(paths, &config));
            all.extend(Self::configured(&config));
        }
        all.dedup();
        all
    }

    fn configured(config: &Config) -> Option<Self> {
        Some(Self {
            link: Link {
                own: config.this_node()?.drbd_address,
                peer: config.peer_node()?.drbd_address,
            },
            port: config.drbd.port,
        })
    }

    fn read_resource_file(paths: &Paths, config: &Config) -> Option<Self> {
        let path = format!("/etc/drbd.d/{}.res", config.volume.resource);
        let text = fs::read_to_string(paths.at(Path::new(&path))).ok()?;
        let find_address = |host: &str| -> Option<SocketAddr> {
            let (_, section) = text.split_once(&format!(" on {host} {{"))?;
            let (_, rest) = section.split_once(" address ")?;
            rest.split(';').next()?.rsplit(' ').next()?.parse().ok()
        };
        let own = find_address(&config.this_node()?.hostname)?;
        let peer = find_address(&config.peer_node()?.hostname)?.ip();
        Some(Self {
            link: Link {
                own: own.ip(),
                peer,
            },
            port: own.port(),
        })
    }
}
