//! The warnings of a status that no decision depends on: what expires, and regular or begun work that has not succeeded.
//! They are read from the disk when somebody asks, so an idle agent stays asleep.

use two_node_ha_config::Config;
use two_node_ha_host::certificates;
use two_node_ha_host::store::hold;
use two_node_ha_host::store::last_backup::LastBackup;
use two_node_ha_host::store::notified::Memory;
use two_node_ha_node::Paths;

const ROTATING: &str = "`two-node-ha rotate` is under way, or was interrupted: the nodes may have different keys; see \
                        two-node-ha-runbook(7), \"A rotation of the keys has not finished\"";

const READDRESSING: &str = "`two-node-ha readdress` is under way, or was interrupted; see two-node-ha-runbook(7), \
                            \"A change of addresses has not finished\"";

pub fn warnings(paths: &Paths, config: &Config, now: u64) -> Vec<String> {
    let expiring = certificates::expiring(&certificates::all(paths, config), now);
    let all = [
        paths.restoring().exists().then(|| hold::WARNING.to_owned()),
        paths.rotating().exists().then(|| ROTATING.to_owned()),
        paths
            .readdressing()
            .exists()
            .then(|| READDRESSING.to_owned()),
        expiring.map(|what| format!("{what}; {}", certificates::REMEDY)),
        LastBackup::of(paths).warning(config.backup.schedule, now),
        Memory::of(paths)
            .warning()
            .filter(|_| config.notify.is_on()),
    ];
    all.into_iter().flatten().collect()
}
