//! Observations for tests, in this crate and in those that use it.
#![allow(clippy::unwrap_used, reason = "a supply of tests")]

pub mod relief;
pub mod workloads;

use std::collections::BTreeMap;

use two_node_ha_config::{Config, Host, parse};

use crate::Database;
use crate::machine::Observed;
use crate::observation::*;
use crate::record::{Epoch, Journal, Trust};
use crate::report::Report;
use crate::{Decision, State, Step, plan};

/// A configuration of two nodes, haone and hatwo, with fencing.
pub const TOML: &str = r#"
[[node]]
name = "haone"
address = "10.0.0.1"

[[node]]
name = "hatwo"
address = "10.0.0.2"

[volume]
backing_file = "/opt/drbd0-backstore"

[[fencing.device]]
node = "haone"
agent = "fence_lab"

[[fencing.device]]
node = "hatwo"
agent = "fence_lab"
"#;

/// The configuration of [`TOML`], from haone's point of view.
pub fn config() -> Config {
    parse(TOML, "test.toml", Host::Node("haone")).unwrap()
}

/// [`config`] with etcd as the datastore.
pub fn etcd_config() -> Config {
    let text = format!("{TOML}[k8s]\ndatastore = \"etcd\"\n");
    parse(&text, "test.toml", Host::Node("haone")).unwrap()
}

/// [`config`] for MicroK8s.
pub fn microk8s_config() -> Config {
    let text = format!("{TOML}[k8s]\ndistribution = \"microk8s\"\n");
    parse(&text, "test.toml", Host::Node("haone")).unwrap()
}

/// [`config`] with a witness.
pub fn witness_config() -> Config {
    let text = format!("{TOML}[witness]\naddress = \"10.0.0.9\"\n");
    parse(&text, "test.toml", Host::Node("haone")).unwrap()
}

/// The first epoch of a cluster with k8s-dqlite.
pub fn first_epoch(owner: &str) -> Epoch {
    Epoch::first(owner, Database::DQLITE)
}

/// haone after a boot, with its set-up complete: nothing is mounted, and Pacemaker requests nothing.
pub fn booted() -> Observation {
    let directories = Directories {
        leads: LinkTarget::ToSpare,
        original: Contents::Missing,
        spare: Contents::Database,
        volume: Contents::Missing,
        original_voter: None,
        spare_log: Log::None,
        volume_log: Log::None,
        own: LogRelation::Within,
        fetched: None,
        struck_off: false,
        original_end: None,
        own_member: false,
    };
    let mut journal = Journal::new("haone");
    journal.highest_epoch = 2;
    journal.spare_epoch = Database::DQLITE.into_iter().map(|d| (d, 2)).collect();
    Observation {
        node: "haone".into(),
        peer: "hatwo".into(),
        drbd: Drbd {
            role: Role::Secondary,
            up_to_date: true,
            connected: true,
            equal: true,
            peer_role: Role::Unknown,
            suspended: None,
            alone: false,
            seeking: true,
            summary: "Secondary UpToDate".into(),
        },
        mount: Mount::None,
        mount_point: MountPoint::Protected,
        request: Request::None,
        failover_unit: false,
        shutting_down: false,
        epoch: Known::Absent,
        volume_silent: false,
        fence_peer: FencePeer::Idle,
        own_disconnect: false,
        just_mounted: false,
        starting: false,
        journal,
        trust: Trust::default(),
        databases: Database::DQLITE
            .into_iter()
            .map(|d| (d, directories.clone()))
            .collect(),
        services: Services::Stopped,
        rest: MissingServices::default(),
        snap: Snap::default(),
        standing: Standing::Good,
        token: false,
        confirmed: false,
        health: Health::default(),
        peer_report: Asked::NotYet,
        peer_node: Asked::NotYet,
        promotion: Asked::Answer(Promotion::Allowed),
        unproven_epoch: None,
        peer_stopped: false,
        peer_silent_too_long: false,
        peer_logs_fetched: false,
        split_brain: None,
        own_disk: None,
        failure: None,
        last_failure: None,
        configuration: None,
        differences: Vec::new(),
    }
}

/// haone before the initial set-up: a running member with real state directories.
pub fn new_member(voter: bool) -> Observation {
    let mut o = booted();
    o.journal = Journal::new("haone");
    o.services = Services::Running;
    each(&mut o, |d| {
        d.leads = LinkTarget::Directory;
        d.original = Contents::Database;
        d.spare = Contents::Missing;
        d.original_voter = Some(voter);
    });
    o
}

/// Pacemaker has promoted this node, mounted the volume here, and requests the voter.
pub fn given_the_volume(o: &mut Observation, epoch: Known<Epoch>) {
    o.drbd.role = Role::Primary;
    o.mount = Mount::ReadWrite;
    o.mount_point = MountPoint::Covered;
    o.request = Request::Hold;
    let holds = if epoch == Known::Absent {
        Contents::Missing
    } else {
        Contents::Database
    };
    each(o, |d| d.volume = holds.clone());
    o.epoch = epoch;
}

/// Changes the directories of both databases.
pub fn each(o: &mut Observation, change: impl Fn(&mut Directories)) {
    for directories in o.databases.values_mut() {
        change(directories);
    }
}

/// A report of hatwo.
pub fn report(state: State, epoch: u64) -> Report {
    Report {
        node: "hatwo".into(),
        state,
        epoch,
        voter: state == State::PrimaryRunning,
        datastore_running: matches!(state, State::PrimaryRunning | State::SecondaryRunning),
        wants_voter: state == State::PrimaryRunning,
        original_voter: None,
        own_member: false,
        logs: BTreeMap::new(),
        fenced: None,
        doubt: None,
        config: BTreeMap::new(),
        peer_config_digest: None,
    }
}

/// haone's decision for an observation.
pub fn decide(o: &Observation) -> Decision {
    match o.databases.contains_key(&Database::Etcd) {
        true => plan(o, &etcd_config()),
        false => plan(o, &config()),
    }
}

/// Applies the effect of a step to an observation, as if nothing went wrong.
pub fn take(o: &mut Observation, step: &Step, peer: &Report) {
    use crate::Target;
    let node = o.node.clone();
    let epoch = match &mut o.epoch {
        Known::Present(epoch) => Some(epoch),
        Known::Absent | Known::Unreadable(_) => None,
    };
    match step {
        Step::AskPeer => o.peer_report = Asked::Answer(peer.clone()),
        Step::AskPacemaker => o.peer_node = Asked::Answer(PeerNode::Down),
        Step::AskPromotion => o.promotion = Asked::Answer(Promotion::Allowed),
        Step::RemoveConstraint(_) => o.promotion = Asked::NotYet,
        Step::AskFencePeer => {
            (o.drbd.suspended, o.drbd.alone) = (None, false);
            o.own_disconnect = false;
        }
        Step::StopPeer => {
            o.peer_stopped = true;
            if let Asked::Answer(report) = &mut o.peer_report {
                report.datastore_running = false;
            }
        }
        Step::ProtectMountPoint => o.mount_point = MountPoint::Protected,
        Step::StopServices => {
            o.services = Services::Stopped;
            o.token = false;
            o.confirmed = false;
        }
        Step::StartMember => o.services = Services::Running,
        Step::MarkOnlyMember | Step::RemoveOwnMember => {
            with(&mut o.databases, Database::Etcd, |d| {
                d.own_member = false;
                d.original_voter = Some(*step == Step::MarkOnlyMember);
            })
        }
        Step::MoveOntoVolume => {
            o.epoch = Known::Present(Epoch::first(&node, o.databases.keys().copied()));
            o.journal.remember_epoch(1);
            each(o, |d| d.volume = Contents::Database);
        }
        Step::RememberEpoch(epoch) => o.journal.remember_epoch(*epoch),
        Step::KeepIdentity(database) => with(&mut o.databases, *database, |d| {
            if d.spare == Contents::Missing {
                d.spare = Contents::IdentityOnly;
            }
        }),
        Step::Leave(database) => with(&mut o.databases, *database, |d| {
            d.leads = LinkTarget::ToSpare;
            if d.spare == Contents::Missing {
                d.spare = Contents::IdentityOnly;
            }
        }),
        Step::KeepOriginal(database) => {
            o.journal.spare_epoch.insert(*database, 1);
            with(&mut o.databases, *database, |d| {
                d.spare = Contents::Database
            });
        }
        Step::Flip(database, target) => with(&mut o.databases, *database, |d| {
            d.leads = if *target == Target::Volume {
                LinkTarget::ToVolume
            } else {
                LinkTarget::ToSpare
            };
            d.original = Contents::Missing;
            d.original_voter = None;
        }),
        Step::BeginEpoch => {
            if let Some(epoch) = epoch {
                *epoch = epoch.taken_over_by(&node);
                o.journal.remember_epoch(epoch.epoch);
            }
        }
        Step::FencePeer => {
            o.peer_node = Asked::Answer(PeerNode::Down);
            o.peer_report = Asked::Silent("it was fenced".into());
        }
        Step::FetchLogs => {
            o.peer_logs_fetched = true;
            each(o, |d| {
                d.fetched.get_or_insert(LogRelation::Within);
            });
        }
        Step::RenewEpoch(_) => {
            if let Some(epoch) = epoch {
                *epoch = epoch.taken_over_by(&node);
                o.journal.remember_epoch(epoch.epoch);
            }
        }
        Step::Recover(database) => {
            // After a recovery this node is raft's only voter, and the volume has the entries that were ahead.
            with(&mut o.databases, *database, |d| {
                if let Log::Ends(end) = &mut d.volume_log {
                    end.voters = Voters {
                        here: true,
                        elsewhere: false,
                    };
                }
                d.own = LogRelation::Within;
                d.fetched = None;
            });
            if let Some(epoch) = epoch {
                epoch
                    .databases
                    .insert(*database, crate::record::Phase::Done);
            }
        }
        Step::Rejoin(epoch) => {
            for database in o.databases.keys().copied() {
                o.journal.spare_epoch.insert(database, *epoch);
            }
            each(o, |d| d.spare = Contents::Database);
        }
        Step::StartServices => {
            o.services = Services::Running;
            o.token = true;
            let writes = |name: &String| Database::DQLITE.iter().any(|d| d.name() == name);
            o.snap.outdated.retain(|name| !writes(name));
        }
        Step::StartRest => {
            o.rest = MissingServices::default();
            o.snap.outdated.clear();
        }
        Step::ConfirmVoter => o.confirmed = true,
        Step::ReportReleased => o.request = Request::None,
    }
}

fn with(
    all: &mut BTreeMap<Database, Directories>,
    database: Database,
    change: impl FnOnce(&mut Directories),
) {
    if let Some(directories) = all.get_mut(&database) {
        change(directories);
    }
}

/// Decides and takes the first step, until there is none left. Returns the steps taken, and the last decision.
pub fn live(o: &mut Observation, peer: &Report) -> (Vec<Step>, Decision) {
    let mut taken = Vec::new();
    loop {
        let decision = decide(o);
        let Some(step) = decision.steps.first().cloned() else {
            return (taken, decision);
        };
        assert!(taken.len() < 40, "no end: {taken:?}");
        take(o, &step, peer);
        taken.push(step);
    }
}

/// What the observer would read on a node with this observation.
#[must_use]
pub fn observed(o: &Observation) -> Observed {
    let o = o.clone();
    Observed {
        drbd: o.drbd,
        mount: o.mount,
        mount_point: o.mount_point,
        request: o.request,
        hold: (o.request != Request::None).then_some(1),
        failover_unit: o.failover_unit,
        shutting_down: o.shutting_down,
        epoch: o.epoch,
        volume_silent: o.volume_silent,
        handler_running: o.fence_peer == FencePeer::Running,
        own_disconnect: o.own_disconnect,
        journal: o.journal,
        trust: o.trust,
        databases: o.databases,
        services: o.services,
        down: o.rest.down,
        snap: o.snap,
        standing: o.standing,
        token: o.token,
        resolution: Known::Absent,
        split_brain_reported: o.split_brain == Some(SplitBrain::Reported),
    }
}

/// A `[storage]` with the defaults.
#[must_use]
pub fn storage() -> Option<two_node_ha_config::Storage> {
    let text = r#"
        node = [{ name = "a", address = "192.0.2.1" }, { name = "b", address = "192.0.2.2" }]
        volume.backing_file = "/opt/drbd0-backstore"
        fencing.mode = "constraint"
        storage = { backing_file = "/opt/drbd1-backstore", size = "1GiB" }
    "#;
    two_node_ha_config::parse(text, "", two_node_ha_config::Host::Any)
        .ok()?
        .storage
}
