//! `PairStatus` fixtures for tests.
#![allow(clippy::unwrap_used, reason = "a supply of tests")]

use std::time::Duration;

use two_node_ha_pacemaker::{ResourceInstance, parse_crm_mon};
use two_node_ha_planner::observation::{Mount, Request, Role, Services};
use two_node_ha_planner::record::Trust;
use two_node_ha_planner::{State, world};
use two_node_ha_protocol::control::Status;
use two_node_ha_protocol::history::{Drill, Kind, Takeover};
use two_node_ha_protocol::storage::{StorageStatus, Usage};

use super::picture::{Node, PairStatus};

/// In seconds since 1970.
pub const NOW: u64 = 1_795_636_861;

const DAY: u64 = 86_400;

/// What Pacemaker says of a healthy pair, alpha and beta.
const HEALTHY: &str = include_str!("../../../crates/pacemaker/tests/fixtures/healthy.3.0.0.xml");

/// What the agents of a healthy pair say: haone is the voter.
pub fn agents() -> [Status; 2] {
    let o = world::booted();
    let mut trust = Trust::default();
    let verified = Duration::from_secs(NOW - 3 * DAY).as_micros();
    trust.note_verification(Some(0), None, u64::try_from(verified).unwrap());
    let spare = Status {
        format: Status::VERSION,
        node: "hatwo".into(),
        peer: "haone".into(),
        state: State::SecondaryRunning,
        settled: true,
        reasons: vec!["the spare of haone's epoch 4 runs here".into()],
        warnings: Vec::new(),
        conditions: Vec::new(),
        remedy: None,
        doing: None,
        epoch: 4,
        owner: None,
        drbd: o.drbd.clone(),
        mount: Mount::None,
        request: Request::None,
        services: Services::Running,
        peer_state: "primary-running (epoch 4)".into(),
        trust,
        takeover: None,
        drills: Vec::new(),
        etcd_version: None,
        version: None,
        api_answers: None,
        room: None,
        backup: None,
        storage: None,
        locked: false,
        workloads: None,
    };
    let mut voter = Status {
        node: "haone".into(),
        peer: "hatwo".into(),
        state: State::PrimaryRunning,
        reasons: vec!["the voter of epoch 4 runs here".into()],
        owner: Some("haone".into()),
        mount: Mount::ReadWrite,
        request: Request::Hold,
        takeover: Some(Takeover {
            from: Some("hatwo".into()),
            epoch: 4,
            began: NOW - 90_000,
            took_ms: 32_140,
            reason: None,
        }),
        drills: vec![Drill {
            kind: Kind::Fencing,
            node: "hatwo".into(),
            ended: NOW - 12 * DAY,
            failure: None,
        }],
        ..spare.clone()
    };
    voter.drbd.role = Role::Primary;
    voter.drbd.summary = "Primary UpToDate, connected to Secondary, Established".into();
    [voter, spare]
}

/// hatwo's copy of the volume is being brought up to date.
pub fn resyncing_agents() -> [Status; 2] {
    let [mut voter, mut spare] = agents();
    for status in [&mut voter, &mut spare] {
        status.drbd.equal = false;
    }
    spare.settled = false;
    spare.state = State::Syncing;
    spare.reasons = vec!["waiting for DRBD to bring this node's copy up to date".into()];
    voter.raise(two_node_ha_planner::plan::NO_REPLICA.raise(
        "hatwo's copy of the volume is not current yet: until DRBD has brought it up to date, writes reach only \
         this node's disk, and hatwo cannot take over"));
    [voter, spare]
}

pub fn of(agents: [Status; 2]) -> PairStatus {
    let nodes = agents.map(|status| Node {
        name: status.node.clone(),
        here: status.node == "hatwo",
        status: Ok(status),
        seen: None,
    });
    let cluster = HEALTHY.replace("alpha", "haone").replace("beta", "hatwo");
    let cluster = parse_crm_mon(&cluster).unwrap();
    PairStatus {
        witness: None,
        nodes,
        cluster: Ok(cluster),
        resync: None,
        config: world::config(),
    }
}

/// All is well, as hatwo sees it.
pub fn healthy() -> PairStatus {
    of(agents())
}

/// hatwo cannot take over yet.
pub fn resyncing() -> PairStatus {
    of(resyncing_agents())
}

/// A situation as `status` shows it on that node.
pub fn on(name: &str, mut picture: PairStatus) -> PairStatus {
    for node in &mut picture.nodes {
        node.here = node.name == name;
    }
    picture
}

/// Nothing is heard of that node's agent any more.
pub fn silent(picture: &mut PairStatus, name: &str) {
    for node in picture.nodes.iter_mut().filter(|node| node.name == name) {
        node.status = Err("its agent does not answer".into());
    }
}

/// The spare has not answered in time, while DRBD and Pacemaker on the voter still count it as present.
pub fn late_spare() -> PairStatus {
    let mut picture = on("haone", healthy());
    picture.nodes[0].status.as_mut().unwrap().drbd.peer_role = Role::Secondary;
    picture.nodes[1].status = Err(super::silence::Silence::NotYet("late".into()));
    picture
}

/// A healthy pair with a storage, which is then changed. The voter's comes first.
pub fn with_storage(change: impl FnOnce(&mut [StorageStatus; 2])) -> PairStatus {
    let mut agents = agents();
    let mut both = agents.each_ref().map(|status| StorageStatus {
        drbd: status.drbd.clone(),
        mount: status.mount.clone(),
        trust: status.trust.clone(),
        unconfirmed: false,
        excluded: false,
        split_brain: false,
        spare_unfit: None,
        unscheduled: Vec::new(),
        usage: status.owner.as_ref().map(|_| Usage::default()),
    });
    change(&mut both);
    let active = both[0].mount == Mount::ReadWrite;
    [agents[0].storage, agents[1].storage] = both.map(Some);
    let mut pair = of(agents);
    pair.config.storage = world::storage();
    let resources = &mut pair.cluster.as_mut().unwrap().resources;
    resources.push(ResourceInstance {
        id: two_node_ha_config::Storage::ROLE.into(),
        active,
        ..resources[0].clone()
    });
    pair
}
