//! A drop-in for every service of the snap, so that none starts before the agent has made this node the voter or the
//! spare.
//!
//! `systemctl disable` is not sufficient: k8sd starts and enables services by itself, and `snap start k8s` starts every
//! service, disabled ones too. A drop-in with a condition works whoever starts the service, and survives a refresh of
//! the snap.

use two_node_ha_config::times::K8SD_AFTER_PODS;
use two_node_ha_config::{Config, Database, Distribution, Store};
use two_node_ha_node::{ETCD_ENVIRONMENT, RESTORING, TOKEN};

use super::Origin;
use crate::salvage::Salvage;
use crate::tree::Tree;
use crate::unit::{DROP_IN, HEADER, InvalidValue, NO_PAUSE, Unit, argument, is_name, value};

/// The section that `two-node-ha failover --release` reads: it marks the services to kill, so that a release works even
/// with a broken or missing configuration. systemd ignores sections that begin with `X-`.
const RELEASE_SECTION: &str = "X-TwoNodeHA";

const NO_PAUSE_TEXT: &str = include_str!("no-pause.bash");

/// The gated services, with names and paths that were checked.
pub struct Services<'a> {
    distribution: &'a Distribution,
    snap: &'a str,
    all: Vec<&'a str>,
    datastore: Vec<&'a str>,
    /// For each database: its service, its state directory escaped as a command argument, and the same escaped as a
    /// setting's value.
    directories: Vec<(&'static str, String, String)>,
    /// The datastore's directory in the snap's revision, if it has one, escaped as a command argument.
    in_revision: Option<String>,
    /// The minor of the volume's device, if it is known.
    minor: Option<u32>,
    /// The file with the arguments of etcd, if that is the datastore and its directory is known.
    etcd_arguments: Option<String>,
}

impl<'a> Services<'a> {
    /// The services of a configuration. Fails if a name cannot be part of a unit's name.
    pub fn of(config: &'a Config) -> Result<Self, InvalidValue> {
        let k8s = &config.k8s;
        let mut all: Vec<&str> = Vec::with_capacity(k8s.services.len());
        for service in k8s.services.iter().chain(&k8s.datastore_services) {
            if !all.contains(&service.as_str()) {
                all.push(service);
            }
        }
        for name in all.iter().chain([&k8s.snap.as_str()]) {
            if !is_name(name) {
                return Err(InvalidValue(
                    "`k8s.snap`, `k8s.services` or `k8s.datastore_services` holds a value that cannot be the name \
                     of a snap or of one of its services"
                        .to_owned(),
                ));
            }
        }
        let directory = |store: &Store| {
            let link = k8s.role_link(store.database);
            let (key, path) = (store.directory_key, link.to_string_lossy());
            Ok((store.service, argument(key, &path)?, value(key, &path)?))
        };
        let directories = k8s.distribution.stores().rev().map(directory);
        let store = &k8s.distribution.datastore;
        let state = k8s.directory(store.database).to_string_lossy();
        Ok(Self {
            in_revision: store
                .role_link
                .map(|_| argument(store.directory_key, &state))
                .transpose()?,
            distribution: k8s.distribution,
            snap: &k8s.snap,
            all,
            datastore: k8s.datastore_services.iter().map(String::as_str).collect(),
            directories: directories.collect::<Result<_, _>>()?,
            minor: Some(config.volume.minor),
            etcd_arguments: (k8s.datastore() == Database::Etcd).then(|| {
                k8s.arguments_file(k8s.distribution.datastore.service)
                    .display()
                    .to_string()
            }),
        })
    }

    /// The services to gate if the configuration is invalid: the defaults, plus any that could still be parsed from it.
    pub fn salvaged(salvage: &'a Salvage) -> Self {
        Self {
            distribution: salvage.distribution,
            snap: &salvage.snap,
            all: salvage.services.iter().map(String::as_str).collect(),
            datastore: salvage
                .datastore_services
                .iter()
                .map(String::as_str)
                .collect(),
            // A wrong directory would be worse than none: without one, the gate only checks the volume.
            directories: Vec::new(),
            in_revision: None,
            minor: None,
            etcd_arguments: None,
        }
    }
}

pub fn write(tree: &mut Tree, services: &Services<'_>, origin: Origin<'_>) {
    for service in &services.all {
        let datastore = services.datastore.contains(service);
        tree.file(
            format!("snap.{}.{service}.service.d/{DROP_IN}", services.snap),
            gate(service, datastore, services, origin),
        );
    }
    if services.distribution.pauses_datastore {
        tree.file(no_pause_file(services), [HEADER, NO_PAUSE_TEXT].concat());
    }
}

fn no_pause_file(services: &Services<'_>) -> String {
    let service = services.distribution.datastore.service;
    format!("snap.{}.{service}.service.d/{}", services.snap, NO_PAUSE)
}

fn gate(service: &str, datastore: bool, services: &Services<'_>, origin: Origin<'_>) -> String {
    let mut unit = Unit::new(
        origin.source,
        "This service starts only once two-node-ha has settled which node is the voter.",
    );
    let is_killed = service == services.distribution.datastore.service;
    let etcd_arguments = services.etcd_arguments.as_ref().filter(|_| is_killed);
    // etcd gets no condition on the token. Until the initial set-up, each node runs its own member, and both are needed
    // for quorum. The `ExecCondition=` below allows that case and requires the token otherwise.
    if etcd_arguments.is_none() {
        unit.set("ConditionPathExists", TOKEN);
    }
    if services.distribution.control_plane.contains(&service) {
        unit.comment(
            "On a datastore that is half restored, controllers would delete what lacks its owner.",
        );
        unit.set("ConditionPathExists", &format!("!{RESTORING}"));
    }
    if datastore {
        unit.comment(
            "Stopped before Pacemaker unmounts the volume: stopping is the reverse of starting.",
        );
        unit.set("After", "two-node-ha-k8s.service pacemaker.service");
    } else {
        // No `After=pacemaker.service` here: at shutdown, Pacemaker's stop, and thus the failover, would have to wait
        // for all of these services.
        unit.set("After", "two-node-ha-k8s.service");
    }
    unit.section("Service");
    if !is_killed {
        unit.comment(
            "The snap's own unit restarts a service only if it fails. A service that another program has sent SIGTERM\n\
             has not failed, and would stay off. `systemctl stop` still stops it.",
        );
        unit.set("Restart", "always");
    }
    if !datastore {
        return unit.finish();
    }
    let directory = services
        .directories
        .iter()
        .find(|(of, ..)| *of == service)
        .map(|(_, argument, value)| (argument, value));
    unit.comment(
        "The token shows what the agent wanted when it wrote the token. This command checks right before the\n\
         start whether the volume is mounted here, and whether the failover unit holds the role.",
    );
    let mut ask = String::from(":+/usr/bin/two-node-ha gate");
    if let Some((argument, _)) = directory {
        ask.push_str(" --database ");
        ask.push_str(argument);
    }
    if let Some(directory) = services.in_revision.as_ref().filter(|_| is_killed) {
        ask.push_str(" --in-revision ");
        ask.push_str(directory);
    }
    if let Some(minor) = services.minor {
        ask.push_str(" --minor ");
        ask.push_str(&minor.to_string());
    }
    if let Some(file) = etcd_arguments {
        ask.push_str(" --etcd ");
        ask.push_str(file);
    }
    // Only the tracks with etcd reach 1.36.
    let manager = services
        .distribution
        .manager
        .as_ref()
        .filter(|_| services.etcd_arguments.is_some());
    if manager.is_some_and(|manager| manager.service == service) {
        ask.push_str(" --after-pods");
        unit.set(
            "TimeoutStartSec",
            &(2 * K8SD_AFTER_PODS).as_secs().to_string(),
        );
    }
    unit.set("ExecCondition", &ask);
    if etcd_arguments.is_some() {
        unit.comment("The command above has made the forwarder give its port to etcd. This one gives it back.");
        unit.set("ExecStopPost", "-+/usr/bin/two-node-ha forwarder listen");
        unit.comment("The first of them also writes this, from etcd's arguments.");
        unit.set("EnvironmentFile", &format!("-{ETCD_ENVIRONMENT}"));
    }
    if is_killed && services.distribution.pauses_datastore {
        unit.comment("The snap's wrapper would add 6 s to every takeover.");
        let file = no_pause_file(services);
        unit.set(
            "Environment",
            &format!("BASH_ENV=/run/systemd/generator/{file}"),
        );
    }
    if is_killed {
        unit.comment(if services.distribution.datastore.database.is_dqlite() {
            "With SIGTERM, k8s-dqlite would make the other node the voter, and new writes would go to a disk that is\n\
             not replicated. With SIGKILL, it leaves the volume as a power cut does." } else { "With SIGTERM, etcd would wait for its clients' watches. Every acknowledged write is on the disk already." }
        );
        unit.set("ExecStop", "");
        unit.set("KillSignal", "SIGKILL");
        unit.set("SendSIGKILL", "yes");
        unit.set("SuccessExitStatus", "SIGKILL");
        unit.comment("A service that another program has killed has to restart, although SIGKILL counts as success.");
        unit.set("RestartForceExitStatus", "SIGKILL");
    }
    unit.section(RELEASE_SECTION);
    unit.comment("Killed by `two-node-ha failover --release` before the volume is unmounted.");
    unit.set("WritesDatabase", "yes");
    if let Some((_, value)) = directory {
        unit.set("StateDirectory", value);
    }
    unit.finish()
}

#[cfg(test)]
mod tests {
    #[test]
    fn bash_leaves_out_the_wrappers_pause_and_no_other() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join(super::NO_PAUSE);
        std::fs::write(&file, super::NO_PAUSE_TEXT).unwrap();
        // The program in the place of sleep(1) prints its argument.
        std::os::unix::fs::symlink("/bin/echo", dir.path().join("sleep")).unwrap();
        let mut bash = std::process::Command::new("/bin/bash");
        bash.args(["-e", "-c", "sleep 6; sleep 2; sleep 60"])
            .env("BASH_ENV", file)
            .env("PATH", dir.path());
        assert_eq!(bash.output().unwrap().stdout, b"2\n60\n");
    }
}
