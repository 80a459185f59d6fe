//! Which kind of lab each scenario needs.

use super::{
    Scenario, Stage, address, cables, cannot_take_over, cilium_waits, controller_hangs,
    corosync_ended, damaged_log, dead_watches, dns_stays, drained, drilled, expired, first_start,
    grown, handover, hard_shutdown, installed, joined_anew, k8sd_never_up, k8sd_state, kubelite,
    last_node, left_alone, left_behind, lost_disk, maintained, microk8s_typed, move_back,
    new_cluster, older_etcd, orderly_end, pod_on_volume, pods_cut_again, pods_move, pods_stay,
    power_cut, readdressed, readme, refreshed, removed, replaced, reverted, rotated,
    services_gated, sick, upgraded, witness_decides, witness_shared, witness_stale,
    witness_unconfirmed,
};
use crate::snap::{Datastore, Setup, Snap, Snapd};

impl Scenario {
    /// Why it cannot be run in such a lab.
    #[must_use]
    pub fn hindrance(&self, snap: Snap) -> Option<String> {
        let datastore = snap.datastore;
        if ONLY_ON
            .iter()
            .any(|(name, only)| *name == self.name && !only.contains(&datastore))
        {
            return Some(format!("it does not concern {datastore}"));
        }
        if NEED_STORE.contains(&self.name) && snap.snapd == Snapd::Real {
            return Some("it needs a store, which only snapd's stand-in has".to_owned());
        }
        if self.name == super::refreshed_offline::SCENARIO.name && snap.snapd != Snapd::Real {
            return Some("it needs --snapd real".to_owned());
        }
        if self.name == super::by_ansible::SCENARIO.name && snap.setup != Setup::Ansible {
            return Some("it needs --setup ansible".to_owned());
        }
        if self.name.starts_with("network-") {
            return (!snap.network).then(|| "it needs --network".to_owned());
        }
        if snap.network && WITHOUT_NETWORK.contains(&self.name) {
            return Some("it is written for a lab without a pod network".to_owned());
        }
        if [
            super::storage_images::REGISTRY.name,
            super::storage_luks::SCENARIO.name,
        ]
        .contains(&self.name)
            && !snap.witness
        {
            return Some("it needs --witness, for the third machine".to_owned());
        }
        if self.name == super::three_nodes::SCENARIO.name && snap.witness {
            return Some("it needs the third machine as a node".to_owned());
        }
        if self.name.starts_with("storage-") {
            return (!snap.storage).then(|| "it needs --storage".to_owned());
        }
        if NEED_WITNESS.contains(&self.name) && !snap.witness {
            return Some("it needs --witness".to_owned());
        }
        let has_direct_cable = snap.is_server() && !snap.witness;
        if [cables::CARRIER.name, cables::DEAD_END.name].contains(&self.name) {
            return (!has_direct_cable)
                .then(|| "it needs --userland ubuntu, without a witness".to_owned());
        }
        if self.name.starts_with("server-") {
            return (!snap.is_server()).then(|| "it needs --userland ubuntu".to_owned());
        }
        if has_direct_cable
            && ![first_start::SCENARIO.name, power_cut::SCENARIO.name].contains(&self.name)
        {
            return Some("it is written for one network".to_owned());
        }
        if snap.witness
            && !NEED_WITNESS.contains(&self.name)
            && !ALSO_WITH_WITNESS.contains(&self.name)
        {
            return Some("it is written for fence devices".to_owned());
        }
        (NEED_WORKLOADS.contains(&self.name) && !snap.workloads)
            .then(|| "it needs --workloads".to_owned())
    }

    /// Whether it can follow the scenarios that have written on this stage.
    #[must_use]
    pub fn can_follow(&self, stage: &Stage) -> bool {
        stage.acks.is_empty() || !NEED_ROOM.contains(&self.name)
    }
}

const DQLITE: &[Datastore] = &[Datastore::K8sDqlite, Datastore::Microk8s];
const K8S_SNAP: &[Datastore] = &[Datastore::K8sDqlite, Datastore::Etcd];
const MICROK8S: &[Datastore] = &[Datastore::Microk8s];

/// Scenarios about something that not every cluster has. They are skipped on the others.
const ONLY_ON: &[(&str, &[Datastore])] = &[
    (handover::SCENARIO.name, DQLITE),
    (damaged_log::SCENARIO.name, DQLITE),
    (left_behind::SCENARIO.name, DQLITE),
    (dead_watches::SCENARIO.name, DQLITE),
    (cilium_waits::SCENARIO.name, &[Datastore::Etcd]),
    (super::three_nodes::SCENARIO.name, &[Datastore::Etcd]),
    (super::fleet::SCENARIO.name, K8S_SNAP),
    (grown::FULL.name, &[Datastore::Etcd]),
    (older_etcd::SCENARIO.name, &[Datastore::Etcd]),
    (cannot_take_over::SCENARIO.name, &[Datastore::Etcd]),
    (sick::SNAPSHOT.name, &[Datastore::Etcd]),
    (sick::QUOTA.name, &[Datastore::Etcd]),
    (sick::CUT_LOG.name, &[Datastore::Etcd]),
    (sick::ROOM.name, &[Datastore::Etcd]),
    (k8sd_state::NODE_DELETED.name, &[Datastore::Etcd]),
    (k8sd_state::RESTORED.name, K8S_SNAP),
    (k8sd_state::ENDED.name, K8S_SNAP),
    (new_cluster::SCENARIO.name, K8S_SNAP),
    (super::unfit_voter::DRAIN.name, K8S_SNAP),
    (super::unfit_voter::KUBELET.name, K8S_SNAP),
    (super::unfit_voter::API_SERVER.name, K8S_SNAP),
    (super::unfit_voter::EXPIRED.name, K8S_SNAP),
    (super::unfit_voter::EVICTED.name, K8S_SNAP),
    (super::unfit_voter::UPLINK.name, K8S_SNAP),
    (super::unfit_voter::READ_ONLY.name, K8S_SNAP),
    (super::unfit_stays::SHARED.name, K8S_SNAP),
    (super::unfit_stays::STALE.name, K8S_SNAP),
    (super::unfit_stays::UNAPPLIED.name, K8S_SNAP),
    (super::unfit_weighed::STOPPED.name, K8S_SNAP),
    (super::unfit_weighed::ROLLOUT.name, K8S_SNAP),
    (super::unfit_weighed::GREEDY.name, K8S_SNAP),
    (super::unfit_weighed::TIED.name, K8S_SNAP),
    (super::storage_images::REGISTRY.name, K8S_SNAP),
    (super::storage_images::COLLECTED.name, K8S_SNAP),
    (super::storage_images::CROWDED.name, K8S_SNAP),
    (super::storage_transfer::SCENARIO.name, K8S_SNAP),
    (k8sd_never_up::SCENARIO.name, K8S_SNAP),
    (services_gated::SCENARIO.name, K8S_SNAP),
    (joined_anew::SCENARIO.name, K8S_SNAP),
    (readdressed::SCENARIO.name, K8S_SNAP),
    (expired::SCENARIO.name, K8S_SNAP),
    (dns_stays::SCENARIO.name, K8S_SNAP),
    (reverted::SCENARIO.name, MICROK8S),
    (kubelite::OUTLIVES.name, MICROK8S),
    (kubelite::LEASES.name, MICROK8S),
    (microk8s_typed::STOP.name, MICROK8S),
    (microk8s_typed::MEMBERSHIP.name, MICROK8S),
];

/// Scenarios about the application. They are skipped in a lab without one.
const NEED_WORKLOADS: [&str; 14] = [
    k8sd_state::NODE_DELETED.name,
    k8sd_state::RESTORED.name,
    k8sd_state::ENDED.name,
    new_cluster::SCENARIO.name,
    dns_stays::SCENARIO.name,
    pod_on_volume::SCENARIO.name,
    kubelite::LEASES.name,
    pods_move::SCENARIO.name,
    pods_stay::LEFT.name,
    pods_stay::UNFENCED.name,
    pods_cut_again::SCENARIO.name,
    drained::SCENARIO.name,
    address::SCENARIO.name,
    expired::SCENARIO.name,
];

/// Scenarios that count the pods, or change the addresses by which the pod network is routed.
const WITHOUT_NETWORK: [&str; 3] = [
    dns_stays::SCENARIO.name,
    pods_move::SCENARIO.name,
    readdressed::SCENARIO.name,
];

/// Scenarios about the witness. They are skipped in a lab without one.
const NEED_WITNESS: [&str; 28] = [
    controller_hangs::CUT_OFF.name,
    super::voter_stays::HUNG_SPARE.name,
    super::voter_stays::STARVED.name,
    super::voter_stays::LOSSY_LINK.name,
    controller_hangs::SCENARIO.name,
    witness_unconfirmed::RECONNECTED.name,
    installed::WATCHDOG.name,
    last_node::STANDS.name,
    last_node::REPAIR.name,
    last_node::SWITCH.name,
    last_node::CUT.name,
    orderly_end::UPS.name,
    orderly_end::UPS_IN_TAKEOVER.name,
    readme::SCENARIO.name,
    witness_decides::VOTER.name,
    witness_decides::SPARE.name,
    witness_decides::CABLES.name,
    witness_decides::FLAP.name,
    cables::FLAP.name,
    witness_decides::LINK.name,
    witness_decides::AWAY.name,
    witness_decides::FAR.name,
    witness_stale::STALE.name,
    witness_stale::LAST.name,
    witness_unconfirmed::UNWATCHED.name,
    witness_unconfirmed::WATCHED.name,
    witness_shared::SCENARIO.name,
    drilled::UNPLUGGED.name,
];

/// The other scenarios that run in a lab with a witness.
const ALSO_WITH_WITNESS: [&str; 35] = [
    super::lost_disk_unattended::STANDBY.name,
    super::lost_disk_unattended::PLUG.name,
    super::lost_disk_unattended::OUTAGE.name,
    super::overheard::REPLACEMENT.name,
    super::overheard::WIRETAP.name,
    super::overheard::IPV6.name,
    super::overheard::BOOTS.name,
    super::view::NO_PROGRAMS.name,
    super::view::LOST_SOURCES.name,
    super::voter_stays::LOSSY_CABLE.name,
    super::voter_stays::WORKERS.name,
    super::voter_stays::LOST_SCORE.name,
    lost_disk::PLUG.name,
    lost_disk::STANDBY.name,
    lost_disk::TAKEOVER.name,
    lost_disk::OUTAGE.name,
    hard_shutdown::BROKEN.name,
    orderly_end::VOTER_OFF.name,
    orderly_end::VOTER_REBOOTED.name,
    orderly_end::SPARE_OFF.name,
    orderly_end::SPARE_REBOOTED.name,
    power_cut::SCENARIO.name,
    witness_unconfirmed::RESYNCED.name,
    first_start::SCENARIO.name,
    move_back::SCENARIO.name,
    maintained::SCENARIO.name,
    rotated::SCENARIO.name,
    readdressed::SCENARIO.name,
    replaced::MACHINE.name,
    removed::SCENARIO.name,
    removed::AGAIN.name,
    left_alone::SCENARIO.name,
    upgraded::SCENARIO.name,
    corosync_ended::SCENARIO.name,
    pods_move::SCENARIO.name,
];

/// Scenarios with `two-node-ha refresh`. They are skipped under the real snapd.
const NEED_STORE: [&str; 5] = [
    cilium_waits::SCENARIO.name,
    super::services_follow::SCENARIO.name,
    readme::SCENARIO.name,
    refreshed::SCENARIO.name,
    refreshed::ACROSS.name,
];

/// Scenarios that copy the datastore within the volume, which is too small for that after some thousand writes. They get a
/// fresh lab.
const NEED_ROOM: [&str; 1] = [damaged_log::SCENARIO.name];
