//! Keeps a node's control plane off while the datastore is half restored (I14). The gates read the mark, so this outlasts a
//! reboot and a failover.

use std::io;

use two_node_ha_command::{Runner, succeed};
use two_node_ha_config::Config;
use two_node_ha_disk::{atomic, remove_file_if_there, sync_directory};
use two_node_ha_node::{Paths, RESTORING};

use crate::systemctl;
use crate::systemd::{JOB, repeat_if_canceled};

pub const WARNING: &str = "a restore is under way, or was interrupted: Kubernetes' API stays off until it has \
                           finished; see two-node-ha-runbook(7), \"A restore has not finished\"";

/// The mark's text, if there is a mark. It is empty before the first write; then it says where the replaced data is kept.
pub fn mark(paths: &Paths) -> Result<Option<String>, String> {
    match std::fs::read_to_string(paths.restoring()) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("reading {RESTORING}: {error}")),
    }
}

/// Writes the mark, and stops the control plane.
pub fn begin(
    paths: &Paths,
    config: &Config,
    runner: &dyn Runner,
    text: &str,
) -> Result<(), String> {
    atomic::replace(&paths.restoring(), text.as_bytes())
        .map_err(|error| format!("writing {RESTORING}: {error}"))?;
    systemctl(config, runner, "stop")
}

/// Removes the mark, and starts the control plane.
pub fn end(paths: &Paths, config: &Config, runner: &dyn Runner) -> Result<(), String> {
    remove_file_if_there(&paths.restoring())
        .and_then(|()| sync_directory(&paths.state()))
        .map_err(|error| format!("removing {RESTORING}: {error}"))?;
    systemctl(config, runner, "start")
}

fn systemctl(config: &Config, runner: &dyn Runner, verb: &str) -> Result<(), String> {
    let k8s = &config.k8s;
    let units = k8s.distribution.control_plane.iter();
    let call = systemctl::prepare([verb], JOB).args(units.map(|service| k8s.unit(service)));
    repeat_if_canceled(|| succeed(runner, &call)).map(drop)
}
