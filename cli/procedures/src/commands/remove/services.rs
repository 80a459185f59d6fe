//! Stops all that two-node-ha has run on this node, and starts the snap by itself.

use std::net::SocketAddr;
use std::time::Duration;

use two_node_ha_config::Database;
use two_node_ha_drbd::{isolation, query};
use two_node_ha_host::containerd::Containerd;
use two_node_ha_host::snap::{datastore_units, find_replaced_proxy, gated_units};
use two_node_ha_host::systemd::{JOB, repeat_if_canceled};
use two_node_ha_node::{DRAIN_UNIT, FORWARDER_UNIT, HALT_UNIT};
use two_node_ha_site::Site;

use crate::tasks::{HERE, Nodes};

const COMMAND: Duration = Duration::from_secs(60);

pub(super) struct Services<'a> {
    pub site: &'a Site,
    pub nodes: Nodes<'a>,
}

impl Services<'_> {
    /// Stops the cluster, DRBD, the agent and the snap's services. Pacemaker goes first, so that the agent stops a
    /// voter as in a failover, without a handover.
    pub(super) fn stop(&self) -> Result<(), String> {
        self.systemctl(&["stop", DRAIN_UNIT, HALT_UNIT, "two-node-ha-*.timer"], &[])?;
        let mut units = self.of_the_snap()?;
        if self.site.config.k8s.datastore() == Database::Etcd {
            // The others reach etcd by its port, and use no state directory. An API server takes long to start.
            let databases = datastore_units(&self.site.config);
            units.retain(|unit| databases.contains(unit));
        }
        units.reverse();
        outln!("stopping Pacemaker and Corosync");
        self.systemctl(
            &["disable", "--now", "pacemaker.service", "corosync.service"],
            &[],
        )?;
        let drbd = query::now(&self.site.runner)
            .map_err(|error| format!("DRBD does not answer: {error}"))?;
        for volume in self.site.config.volumes().rev() {
            if drbd.resource(&volume.resource).is_some() {
                let down = ["drbdadm", "down", &volume.resource];
                self.nodes.run(HERE, &down, COMMAND)?;
            }
        }
        outln!("stopping the agent and the databases");
        self.systemctl(&["stop", "two-node-ha-k8s.service"], &[])?;
        if self.site.me.cable_address.is_some() {
            if let Err(error) = two_node_ha_network::detour::end(&self.site.runner) {
                errln!("warning: {error}. A reboot removes that route");
            }
        }
        if let Err(error) =
            two_node_ha_network::shut_links::open_all(&self.site.runner, &self.site.peer)
        {
            errln!("warning: {error}. A reboot removes that rule");
        }
        if let Err(error) = self.site.encryption().end() {
            errln!("warning: {error}. A reboot removes the keys and policies for DRBD's ports");
        }
        // The agent isolates a DRBD that is down with the only current copy.
        for config in self.site.config.per_volume() {
            let peer = SocketAddr::new(self.site.peer.drbd_address, config.drbd.port);
            if let Err(error) = isolation::end(&self.site.runner, peer) {
                errln!("warning: {error}. A reboot removes that rule");
            }
        }
        self.systemctl(&["stop", FORWARDER_UNIT], &[])?;
        if !units.is_empty() {
            repeat_if_canceled(|| self.systemctl(&["stop"], &units))?;
        }
        Ok(())
    }

    /// Starts the snap's services, whose gates are gone with the configuration.
    pub(super) fn start(&self) -> Result<(), String> {
        outln!("starting the snap's services");
        self.systemctl(&["daemon-reload"], &[])?;
        // Every client waits for this one. Should it fail, the start of all reports that.
        let datastore = [self.site.config.k8s.datastore_unit()];
        let _ = self.systemctl(&["start", "--no-block"], &datastore);
        let (mut units, replaced) = (
            self.of_the_snap()?,
            find_replaced_proxy(&self.site.paths, &self.site.config),
        );
        units.retain(|unit| Some(unit) != replaced.as_ref());
        if !units.is_empty() {
            // This fails for a unit that systemd has unloaded, and such a one has no limit of starts to forget.
            let _ = self.systemctl(&["reset-failed"], &units);
            self.systemctl(&["start"], &units)?;
        }
        self.unpin_images();
        Ok(())
    }

    /// Otherwise the kubelet could never delete them.
    fn unpin_images(&self) {
        let Site {
            runner,
            config,
            paths,
            ..
        } = self.site;
        let unpinned = Containerd::find(runner, config, paths).and_then(|containerd| {
            match containerd.read_last_change() {
                Some(_) => containerd.unpin_all(),
                None => Ok(()),
            }
        });
        if let Err(error) = unpinned {
            errln!(
                "warning: container images may still be pinned: {error}. See two-node-ha(8), section IMAGES"
            );
        }
    }

    /// The services of the snap that this node has, in the order of their start.
    fn of_the_snap(&self) -> Result<Vec<String>, String> {
        let config = &self.site.config;
        let (mut units, mut rest) = (datastore_units(config), gated_units(config));
        rest.retain(|unit| !units.contains(unit));
        units.extend(rest);
        let states = self.systemctl(&["show", "--value", "--property=LoadState"], &units)?;
        let mut states = states.split_whitespace();
        units.retain(|_| !matches!(states.next(), Some("not-found" | "masked")));
        Ok(units)
    }

    fn systemctl(&self, words: &[&str], units: &[String]) -> Result<String, String> {
        let units: Vec<&str> = units.iter().map(String::as_str).collect();
        self.nodes
            .run(HERE, &[&["systemctl"], words, &units].concat(), JOB)
    }
}
