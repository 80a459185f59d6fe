//! What the lab proves: a table of scenarios, each in a file of its own.
//!
//! They are taken in the order of the table by as many labs as there are lanes (see [`crate::lanes`]),
//! and each leaves a healthy cluster behind: voter and spare settled, no partition. None relies on
//! another one having run before it.

mod address;
mod administrator;
mod applied;
mod back_at_once;
pub mod backed_up;
mod boot_delay;
mod broken_config;
mod by_ansible;
mod cables;
pub mod cannot_take_over;
mod cilium_waits;
mod clients;
mod clock_set_back;
mod constraint_only;
mod controller_hangs;
mod copies_differ;
mod copy_refused;
mod copy_restored;
mod corosync_ended;
mod damaged_log;
mod dead_watches;
mod disk_fails;
mod disk_returns;
mod dns_stays;
mod drained;
mod drilled;
mod early_return;
mod expired;
mod fenced_late;
mod fencing;
mod fencing_fails;
mod first_start;
mod fleet;
mod forgiven;
mod forwarder_killed;
mod full_disk;
mod full_spare;
mod grown;
mod handler_hangs;
mod handover;
mod hard_shutdown;
mod hooks;
mod idle_agent;
mod installed;
mod joined_anew;
mod k8sd_never_up;
mod k8sd_state;
mod kubelite;
pub mod last_node;
mod last_one;
mod left_alone;
mod left_behind;
pub mod link;
mod link_flaps;
mod lone_voter;
mod lost_disk;
mod lost_disk_unattended;
mod lvm_copies;
mod maintained;
mod microk8s_typed;
pub mod move_back;
mod moved_cut;
mod needs;
mod new_cluster;
mod nothing_left;
mod notified;
mod older_etcd;
pub mod orderly_end;
mod overheard;
mod partition;
mod paused_agent;
mod pod_on_volume;
mod pods_cut_again;
mod pods_move;
mod pods_stay;
mod ports;
mod power_cut;
mod private_mount;
mod readdressed;
mod readme;
mod real_time;
pub mod refreshed;
mod refreshed_offline;
mod removed;
mod replaced;
mod return_as_spare;
mod reverted;
mod rotated;
mod runbook;
mod second_link;
pub mod service;
mod services_follow;
mod services_gated;
mod shutdown_order;
mod sick;
pub mod sickness;
mod silent_agent;
mod slow_and_full;
mod snap_answers;
mod snap_changes;
mod spare_dies;
mod split_brain;
mod stage;
mod stalled_disk;
mod storage_apps;
mod storage_backup;
mod storage_backup_faults;
mod storage_claims;
mod storage_exact;
mod storage_images;
mod storage_import;
mod storage_luks;
mod storage_moves;
mod storage_namespace;
mod storage_pods;
mod storage_repair;
mod storage_restore;
mod storage_snapshots;
pub mod storage_stale;
mod storage_transfer;
mod storage_upkeep;
mod stranger;
mod stubborn;
mod three_nodes;
mod tutorial;
pub mod two_outlets;
mod typo;
mod unfit_stays;
pub mod unfit_voter;
mod unfit_weighed;
pub mod unplugged;
mod updates;
pub mod upgraded;
pub mod vault;
mod view;
mod volume_left;
pub mod voter_stays;
mod wedged;
mod witness_added;
mod witness_decides;
mod witness_shared;
mod witness_stale;
mod witness_unconfirmed;
mod zones;

pub use lone_voter::neighbours;
pub use return_as_spare::{in_sync, switch_on};
pub use stage::{Length, Stage};

use crate::agent;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::lanes::Task;
use crate::supervisor::protocol::Status;
use crate::{application, copies, etcd, members, progress};
use anyhow::{Context as _, Result, ensure};
use std::time::Duration;

/// How long a cluster may take to settle. A time-out, not a goal.
pub const SETTLE: Duration = Duration::from_secs(420);

/// A short command in a node.
pub const COMMAND: Duration = Duration::from_secs(60);

/// One scenario.
pub struct Scenario {
    /// Its name, for `--only`.
    pub name: &'static str,
    /// The sentence that it proves.
    pub proves: &'static str,
    run: fn(&mut Stage) -> Result<()>,
}

impl Scenario {
    /// For a lane.
    #[must_use]
    pub fn task(&self) -> Task {
        Task {
            name: self.name.to_owned(),
            proves: self.proves.to_owned(),
            order: self.name.to_owned(),
        }
    }
}

/// All of them, in the order in which they are taken: what the product is for comes first, and long
/// ones before short ones, so that all lanes end at about the same time.
pub static SCENARIOS: [Scenario; 218] = [
    first_start::SCENARIO,
    tutorial::SCENARIO,
    power_cut::SCENARIO,
    orderly_end::VOTER_OFF,
    orderly_end::VOTER_REBOOTED,
    early_return::RESET,
    early_return::SPARE,
    orderly_end::SPARE_OFF,
    orderly_end::SPARE_REBOOTED,
    last_node::SWITCH,
    last_node::CUT,
    last_node::STANDS,
    last_node::REPAIR,
    orderly_end::UPS,
    orderly_end::UPS_IN_TAKEOVER,
    hard_shutdown::BROKEN,
    hard_shutdown::BARE_PODS,
    installed::LOGIN,
    installed::WATCHDOG,
    cables::NETPLAN,
    cables::CARRIER,
    cables::FLAP,
    cables::DEAD_END,
    cables::LATE,
    updates::ON_BOTH,
    updates::ALONE,
    updates::IN_TURN,
    // Before a machine is replaced, which has no old revision.
    reverted::SCENARIO,
    snap_changes::RESTART,
    snap_changes::REVISION,
    snap_answers::SCENARIO,
    pods_move::SCENARIO,
    pod_on_volume::SCENARIO,
    storage_moves::MOVES,
    storage_moves::RELEASE,
    unfit_voter::DRAIN,
    unfit_voter::KUBELET,
    unfit_voter::API_SERVER,
    unfit_voter::EXPIRED,
    unfit_voter::EVICTED,
    unfit_voter::UPLINK,
    unfit_voter::READ_ONLY,
    unfit_stays::SHARED,
    unfit_stays::STALE,
    unfit_stays::UNAPPLIED,
    unfit_stays::CABLE,
    unfit_stays::FLAP,
    unfit_weighed::STOPPED,
    unfit_weighed::ROLLOUT,
    unfit_weighed::GREEDY,
    unfit_weighed::TIED,
    storage_images::REGISTRY,
    storage_images::SIDE_LOADED,
    storage_images::RETAGGED,
    storage_images::COLLECTED,
    storage_images::CROWDED,
    storage_images::NEWER,
    storage_transfer::SCENARIO,
    storage_pods::SCENARIO,
    storage_import::KILLED,
    storage_exact::SCENARIO,
    storage_apps::SCENARIO,
    storage_repair::SCENARIO,
    storage_claims::SCENARIO,
    storage_namespace::SCENARIO,
    storage_snapshots::CRAMMED,
    storage_snapshots::ROLLED_BACK,
    storage_backup::CLAIM,
    storage_backup_faults::SCENARIO,
    storage_backup::SITE,
    storage_restore::SCENARIO,
    storage_restore::COPY,
    storage_stale::STALE,
    storage_stale::SPLIT,
    lost_disk::STORAGE_PLUG,
    lost_disk::STORAGE_STANDBY,
    lost_disk::STORAGE_OUTAGE,
    storage_upkeep::SCENARIO,
    storage_import::LARGE,
    dns_stays::SCENARIO,
    pods_stay::LEFT,
    pods_stay::UNFENCED,
    pods_cut_again::SCENARIO,
    drained::SCENARIO,
    address::SCENARIO,
    expired::SCENARIO,
    silent_agent::SCENARIO,
    handover::SCENARIO,
    lone_voter::SCENARIO,
    k8sd_never_up::SCENARIO,
    damaged_log::SCENARIO,
    left_behind::SCENARIO,
    split_brain::SCENARIO,
    drilled::SCENARIO,
    full_disk::SCENARIO,
    full_spare::SCENARIO,
    typo::SCENARIO,
    disk_fails::SCENARIO,
    lost_disk::PLUG,
    lost_disk::STANDBY,
    lost_disk::TAKEOVER,
    lost_disk::OUTAGE,
    lost_disk::REGRET,
    lost_disk::RESYNC,
    lost_disk_unattended::STANDBY,
    lost_disk_unattended::PLUG,
    lost_disk_unattended::OUTAGE,
    copy_restored::SCENARIO,
    link_flaps::SCENARIO,
    paused_agent::SCENARIO,
    fenced_late::SCENARIO,
    fencing_fails::SCENARIO,
    wedged::SCENARIO,
    spare_dies::SCENARIO,
    partition::SCENARIO,
    handler_hangs::SCENARIO,
    constraint_only::SCENARIO,
    copy_refused::SCENARIO,
    copies_differ::SCENARIO,
    slow_and_full::SCENARIO,
    services_gated::SCENARIO,
    forwarder_killed::SCENARIO,
    older_etcd::SCENARIO,
    cannot_take_over::SCENARIO,
    applied::SCENARIO,
    maintained::SCENARIO,
    upgraded::SCENARIO,
    removed::AGAIN,
    removed::SCENARIO,
    three_nodes::SCENARIO,
    last_one::SCENARIO,
    lvm_copies::SCENARIO,
    sick::SNAPSHOT,
    sick::LOG,
    sick::FILES,
    sick::QUOTA,
    sick::CUT_LOG,
    sick::ROOM,
    clock_set_back::SCENARIO,
    disk_returns::SCENARIO,
    stalled_disk::SCENARIO,
    grown::FULL,
    grown::CUT,
    full_disk::VOLUME_ERROR,
    k8sd_state::NODE_DELETED,
    k8sd_state::ENDED,
    k8sd_state::RESTORED,
    backed_up::SCENARIO,
    new_cluster::SCENARIO,
    replaced::MACHINE,
    replaced::DISK,
    readdressed::SCENARIO,
    rotated::SCENARIO,
    overheard::IPV6,
    overheard::BOOTS,
    overheard::WIRETAP,
    overheard::REPLACEMENT,
    notified::SCENARIO,
    fleet::SCENARIO,
    joined_anew::SCENARIO,
    boot_delay::SCENARIO,
    shutdown_order::SCENARIO,
    broken_config::SCENARIO,
    stubborn::SCENARIO,
    move_back::SCENARIO,
    moved_cut::SCENARIO,
    volume_left::SCENARIO,
    forgiven::SCENARIO,
    corosync_ended::SCENARIO,
    second_link::SCENARIO,
    two_outlets::SCENARIO,
    left_alone::SCENARIO,
    unplugged::SCENARIO,
    witness_decides::VOTER,
    witness_decides::SPARE,
    witness_decides::CABLES,
    witness_decides::FLAP,
    witness_decides::LINK,
    witness_decides::AWAY,
    witness_decides::FAR,
    voter_stays::WORKERS,
    voter_stays::HUNG_SPARE,
    voter_stays::STARVED,
    voter_stays::LOSSY_LINK,
    voter_stays::LOSSY_CABLE,
    voter_stays::LOST_SCORE,
    view::NO_PROGRAMS,
    view::LOST_SOURCES,
    controller_hangs::SCENARIO,
    controller_hangs::CUT_OFF,
    witness_stale::STALE,
    witness_stale::LAST,
    witness_unconfirmed::UNWATCHED,
    witness_unconfirmed::WATCHED,
    witness_unconfirmed::RESYNCED,
    witness_unconfirmed::RECONNECTED,
    cilium_waits::SCENARIO,
    services_follow::SCENARIO,
    witness_shared::SCENARIO,
    drilled::UNPLUGGED,
    witness_added::SCENARIO,
    back_at_once::SCENARIO,
    kubelite::OUTLIVES,
    kubelite::LEASES,
    microk8s_typed::STOP,
    microk8s_typed::MEMBERSHIP,
    refreshed::SCENARIO,
    refreshed::ACROSS,
    refreshed_offline::SCENARIO,
    by_ansible::SCENARIO,
    private_mount::SCENARIO,
    // Before `dead-watches`, after which an agent is told once that the watches are alive again.
    idle_agent::SCENARIO,
    dead_watches::SCENARIO,
    stranger::SCENARIO,
    // Late, because it leaves a Corosync without real-time priority.
    real_time::SCENARIO,
    // Late, because it leaves other disks.
    storage_luks::SCENARIO,
    // Late, because it leaves other machines.
    readme::SCENARIO,
    nothing_left::SCENARIO,
];

/// After which nothing can be compared, or was before by the scenario itself. After every other one
/// both copies of the volume are compared: whatever was cut, nothing may differ.
const COMPARES_NOTHING: [&str; 11] = [
    three_nodes::SCENARIO.name,
    sick::ROOM.name,
    nothing_left::SCENARIO.name,
    removed::SCENARIO.name,
    last_one::SCENARIO.name,
    lvm_copies::SCENARIO.name,
    disk_returns::SCENARIO.name,
    stalled_disk::SCENARIO.name,
    grown::FULL.name,
    grown::CUT.name,
    copies_differ::SCENARIO.name,
];

/// DRBD calls both copies of the volume equal, and neither node doubts it: a doubt keeps a node from taking over. Returns
/// the voter.
pub fn copies_are_trusted(lab: &Lab) -> Result<Node> {
    let voter = agent::voter(lab, SETTLE)?;
    agent::spare(lab, voter.peer(), SETTLE)?;
    in_sync(lab, voter)?;
    for node in NODES {
        undoubted(lab, node)?;
    }
    if lab.snap().storage {
        application::shop::wait_for_replica(lab, voter)?;
    }
    Ok(voter)
}

/// Both copies are trusted, and each of their blocks is the same.
fn copies_are_the_same(lab: &Lab) -> Result<()> {
    copies_are_trusted(lab)?;
    progress::step("comparing both copies of the volume", || {
        copies::compare(lab, COMMAND)
    })
}

/// The same by `two-node-ha verify`, which takes longer.
///
/// # Errors
/// When they differ, or the cluster does not settle.
pub fn copies_are_verified(lab: &Lab) -> Result<()> {
    let voter = copies_are_trusted(lab)?;
    // DRBD feels its way up to the rate that a disk can take, which is kind to a database, and takes longer
    // than the comparison of so small a volume.
    let storage = match lab.snap().storage {
        true => "two-node-ha verify --storage",
        false => "",
    };
    let quickly = format!(
        "drbdadm disk-options --c-plan-ahead=0 --resync-rate=200M all
        two-node-ha verify
        {storage}
        drbdadm adjust all"
    );
    progress::step("two-node-ha verify", || {
        lab.sh(voter, &quickly, SETTLE).map(drop)
    })
}

/// The agent takes both copies for the same.
fn undoubted(lab: &Lab, node: Node) -> Result<()> {
    let none = |status: &agent::Status| status.trust.doubt.is_none();
    agent::wait_for(lab, node, "no doubt of the copies", COMMAND, none).map(drop)
}

/// The cluster is whole again: both nodes are members, both copies equal, no constraint of a handler
/// is left, the voter is where it was, its peer the spare, and so many nodes were fenced since then.
fn whole_again(lab: &Lab, voter: Node, before: &Status, fencings: usize) -> Result<()> {
    members::united(lab, SETTLE)?;
    in_sync(lab, voter)?;
    link::none_left(lab, voter)?;
    agent::spare(lab, voter.peer(), SETTLE)?;
    let now = agent::voter(lab, SETTLE)?;
    ensure!(now == voter, "the voter moved from {voter} to {now}");
    let since = lab.status()?.fencings.split_off(before.fencings.len());
    ensure!(
        since.len() == fencings,
        "{fencings} nodes were to be fenced, and these were: {since:?}"
    );
    Ok(())
}

/// Pacemaker remembers no failure of the scenarios before: the screens of this one would tell of them.
fn failures_forgotten(lab: &Lab) -> Result<()> {
    let forget = format!("{} && stonith_admin --cleanup --history '*'", clean_up(""));
    lab.sh(NODES[0], &forget, SETTLE).map(drop)
}

/// A script for `crm_resource --cleanup`, which first lets Pacemaker finish what it is doing. A cleanup beside the start of
/// a fence device can end Pacemaker 3.0's controller, and the node then has no score for DRBD's promotion.
fn clean_up(options: &str) -> String {
    format!("crm_resource --wait --timeout=30s || true; crm_resource --cleanup {options}")
}

/// Runs it on the stage, raised or settled before as it needs.
///
/// # Errors
/// When the cluster does not settle before it, or what it proves does not hold.
pub fn play(scenario: &Scenario, stage: &mut Stage) -> Result<()> {
    // The first start has to see the cluster before it; all others a settled one.
    let prepared = if scenario.name == first_start::SCENARIO.name {
        Ok(())
    } else {
        stage.settle().and_then(|()| failures_forgotten(&stage.lab))
    };
    prepared
        .context("before the scenario itself")
        .and_then(|()| (scenario.run)(stage))?;
    if COMPARES_NOTHING.contains(&scenario.name) {
        return Ok(());
    }
    let lab = &stage.lab;
    copies_are_the_same(lab)
        .and_then(|()| etcd::wait_for_members(lab, &[agent::voter(lab, SETTLE)?]))
        .and_then(|()| application::settle(lab))
        .context("after the scenario itself")
}

/// The one with this name.
///
/// # Errors
/// When there is none; says which there are.
pub fn find(name: &str) -> Result<&'static Scenario> {
    SCENARIOS.iter().find(|s| s.name == name).with_context(|| {
        let names: Vec<&str> = SCENARIOS.iter().map(|s| s.name).collect();
        format!(
            "no scenario is called {name:?}; there are: {}",
            names.join(", ")
        )
    })
}

/// Those with these names, or all, in the order of the table.
///
/// # Errors
/// When a name is unknown.
pub fn choose(only: &[String]) -> Result<Vec<&'static Scenario>> {
    only.iter().try_for_each(|name| find(name).map(drop))?;
    let wanted =
        |scenario: &Scenario| only.is_empty() || only.iter().any(|name| name == scenario.name);
    Ok(SCENARIOS.iter().filter(|s| wanted(s)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_scenario_is_found_by_its_name_and_fits_its_column() {
        for scenario in &SCENARIOS {
            let found = find(scenario.name).unwrap();
            assert!(std::ptr::eq(found, scenario), "{} twice", scenario.name);
            assert!(scenario.name.len() <= 16, "{}", scenario.name);
        }
    }

    #[test]
    fn the_first_start_is_taken_by_a_fresh_lab_and_what_ends_a_lab_comes_last() {
        assert_eq!(SCENARIOS[0].name, first_start::SCENARIO.name);
        assert_eq!(
            SCENARIOS[SCENARIOS.len() - 1].name,
            nothing_left::SCENARIO.name
        );
    }

    #[test]
    fn scenarios_asked_for_run_in_the_order_of_the_table() {
        let chosen = choose(&["planned-move".to_owned(), "first-start".to_owned()]).unwrap();
        let names: Vec<&str> = chosen.iter().map(|s| s.name).collect();
        assert_eq!(names, ["first-start", "planned-move"]);
        assert!(choose(&["no-such".to_owned()]).is_err());
        assert_eq!(choose(&[]).unwrap().len(), SCENARIOS.len());
    }
}
