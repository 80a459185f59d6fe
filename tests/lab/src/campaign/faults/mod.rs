//! The faults. Each function injects one fault and removes it again, without checking the cluster's reaction.

mod evidence;
pub mod harmless;
pub mod lasting;
mod network;
mod node;
mod power;
mod processes;
mod server;
mod sickness;
mod system;
mod typed;
mod unfit;
mod upkeep;
mod witness;

use super::kind::Kind;
use super::scene::Scene;
use crate::snap::Datastore;
use anyhow::{Context, Result};

/// One way to hurt a cluster.
pub struct Fault {
    /// The name for `--fault`.
    pub name: &'static str,
    /// A description.
    pub does: &'static str,
    /// Injects the fault. All randomness comes from the scene's generator.
    pub strike: fn(&mut Scene) -> Result<()>,
}

impl Fault {
    /// Whether a second fault may come in the same round.
    #[must_use]
    pub fn has_company(&self) -> bool {
        !ALONE
            .iter()
            .chain(&ON_ETCD)
            .any(|fault| fault.name == self.name)
            && !self.is_harmless()
    }

    /// Whether the voter has to keep its role. Two such events at once could be an outage.
    #[must_use]
    pub fn is_harmless(&self) -> bool {
        harmless::ALL.iter().any(|fault| fault.name == self.name)
    }
}

/// Faults in which an administrator acts on what was seen. A second one would make that untrue.
const ALONE: [Fault; 12] = [
    unfit::PORT,
    server::UPDATE,
    witness::SITE_OFF,
    witness::LAST_NODE,
    witness::SWITCH,
    power::LEFT_ALONE,
    power::DEAD_OUTLET,
    upkeep::REFRESH_CUT,
    upkeep::BACKUP_CUT,
    upkeep::REPLACE_CUT,
    upkeep::ROTATE_CUT,
    upkeep::EXPIRED,
];

pub static FAULTS: [Fault; 41] = [
    power::VOTER_CUT,
    power::SPARE_CUT,
    power::BOTH_CUT,
    power::SURVIVOR_CUT,
    power::RETURNING_CUT,
    power::REBOOTED,
    power::SHUT_DOWN,
    network::PARTITION,
    network::ISOLATED,
    network::FLAPPING,
    network::ONE_WAY,
    network::DRBD_ALONE,
    network::COROSYNC_ALONE,
    network::SLOW,
    network::REFUSED,
    processes::PAUSED,
    processes::KILLED,
    processes::TERMINATED,
    processes::DBUS,
    node::CLOCK,
    node::FULL,
    node::STALLED,
    node::SLUGGISH,
    node::FAILING,
    node::READ_ONLY,
    typed::MOVED,
    typed::MOVE_CUT,
    typed::SNAP,
    typed::TYPO,
    typed::UPGRADED,
    power::FENCED_BACK,
    power::LEFT_ALONE,
    power::DEAD_OUTLET,
    node::CLOCK_CUT,
    system::LIBRARY,
    system::POD_MOUNTS,
    system::RENAMED,
    upkeep::REFRESH_CUT,
    upkeep::BACKUP_CUT,
    upkeep::REPLACE_CUT,
    upkeep::ROTATE_CUT,
];

/// Faults that need the real control plane.
static WITH_WORKLOADS: [Fault; 3] = [evidence::LEFT, evidence::FROZEN, upkeep::EXPIRED];

/// Faults that need PostgreSQL on the storage.
static WITH_STORAGE: [Fault; 5] = unfit::ALL;

/// Faults of etcd. Each comes alone.
static ON_ETCD: [Fault; 3] = [sickness::QUOTA, sickness::FULL, sickness::DAMAGED];

/// Faults of the witness.
static WITH_WITNESS: [Fault; 7] = [
    witness::CUT,
    witness::RESTARTED,
    witness::UNREACHED,
    witness::SITE_OFF,
    witness::LAST_NODE,
    witness::SWITCH,
    power::POWERED_OFF,
];

/// Faults of nodes that are set up as Ubuntu Server is.
static ON_SERVER: [Fault; 4] = [
    server::UPDATE,
    server::CARRIER,
    server::LATE,
    server::NETPLAN,
];

/// Faults that need a fence device.
const WITH_DEVICES: [Fault; 2] = [power::FENCED_BACK, power::DEAD_OUTLET];

/// Faults after an upgrade: in each the new version takes over, or boots, with what the old one has stored.
const AFTER_UPGRADE: [Fault; 3] = [power::VOTER_CUT, power::BOTH_CUT, typed::MOVED];

/// The names of the faults that a kind of cluster can meet.
#[must_use]
pub fn usual(kind: Kind) -> Vec<String> {
    if kind.from.is_some() {
        return AFTER_UPGRADE.map(|fault| fault.name.to_owned()).into();
    }
    let more = WITH_WORKLOADS.iter().filter(|_| kind.workloads);
    // The stand-in for MicroK8s renews no certificates.
    let more = more.filter(|fault| {
        fault.name != upkeep::EXPIRED.name || kind.datastore != Datastore::Microk8s
    });
    FAULTS
        .iter()
        .filter(|fault| !kind.witness || WITH_DEVICES.iter().all(|one| one.name != fault.name))
        .chain(more)
        .chain(WITH_STORAGE.iter().filter(|_| kind.storage))
        .chain(ON_ETCD.iter().filter(|_| kind.datastore == Datastore::Etcd))
        .chain(WITH_WITNESS.iter().filter(|_| kind.witness))
        .chain(ON_SERVER.iter().filter(|_| kind.server))
        .map(|fault| fault.name.to_owned())
        .collect()
}

/// All faults.
pub fn known() -> impl Iterator<Item = &'static Fault> {
    FAULTS
        .iter()
        .chain(&WITH_WORKLOADS)
        .chain(&WITH_STORAGE)
        .chain(&WITH_WITNESS)
        .chain(&ON_SERVER)
        .chain(&ON_ETCD)
        .chain(&lasting::ALL)
        .chain(&harmless::ALL)
}

/// The named faults, or the usual ones. The error for an unknown name lists the known ones.
pub fn choose(names: &[String]) -> Result<Vec<&'static Fault>> {
    if names.is_empty() {
        return Ok(FAULTS.iter().collect());
    }
    let find = |name: &String| {
        known().find(|fault| fault.name == name).with_context(|| {
            let all: Vec<_> = known().map(|fault| fault.name).collect();
            format!("no fault is called {name:?}; there are: {}", all.join(", "))
        })
    };
    names.iter().map(find).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_fault_is_found_by_its_name_and_fits_its_column() {
        for fault in known() {
            let found = choose(&[fault.name.to_owned()]).unwrap();
            assert!(std::ptr::eq(found[0], fault), "{} twice", fault.name);
            assert!(fault.name.len() <= 14, "{}", fault.name);
        }
    }
}
