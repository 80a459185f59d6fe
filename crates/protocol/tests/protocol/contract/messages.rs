//! One of each message, with every field.

use two_node_ha_config::Facts;
use two_node_ha_dqlite::{Fingerprints, Position};
use two_node_ha_planner::observation::{
    Drbd, End, Known, Mount, Request as Wanted, Role, Services, Suspended, Voters,
};
use two_node_ha_planner::record::{CopyMade, Doubt, Resolution, StrayEntries, Trust, VolumeOwner};
use two_node_ha_planner::report::{Report, SpareLog};
use two_node_ha_planner::split_brain::generation::Generation;
use two_node_ha_planner::split_brain::plan::Step;
use two_node_ha_planner::split_brain::side::{Disk, Link};
use two_node_ha_planner::split_brain::{Cluster, Log, Side};
use two_node_ha_planner::{Database, State};
use two_node_ha_protocol::history::{Drill, Kind, Takeover};
use two_node_ha_protocol::{control, peer};

/// A resolution with every field.
pub fn resolution() -> Resolution {
    let mut resolution = Resolution::new("haone", "hatwo", false)
        .marked("b7c1")
        .over("a001");
    resolution.copy = Some(CopyMade {
        name: "r0-20261124T203015Z".into(),
        generation: 7,
        writes: Some("5c0f:1024".into()),
    });
    resolution.discarding = Some(7);
    resolution
}

pub fn split_steps() -> Vec<Step> {
    vec![
        Step::Begin,
        Step::Ban,
        Step::Demote,
        Step::Disconnect,
        Step::Copy,
        Step::Forget(7),
        Step::Discard,
        Step::Connect,
        Step::Unban,
        Step::Finish,
    ]
}

/// A side with every field.
pub fn side() -> Side {
    let prints = Fingerprints {
        last_term: 3,
        last_index: 90,
        first: 89,
        entries: vec![1, 2],
    };
    Side {
        node: "haone".into(),
        role: Role::Primary,
        disk: Disk::UpToDate,
        link: Link::StandAlone,
        summary: "Primary UpToDate, stand-alone".into(),
        generation: Ok(Generation {
            current: 7,
            bitmap: 6,
            history: vec![5, 0],
        }),
        writes: Some("5c0f:1024".into()),
        mount: Mount::ReadWrite,
        held: true,
        cluster: Cluster::Here {
            banned: Some("hatwo".into()),
        },
        volume: Some(VolumeOwner {
            epoch: 7,
            owner: "haone".into(),
        }),
        highest_epoch: 7,
        logs: [
            (Database::K8sd, Log::Read(prints)),
            (Database::K8sDqlite, Log::Unknown("not mounted".into())),
        ]
        .into(),
        evidence: vec!["01700000000000000000-0000004711-split-brain.json".into()],
        resolution: Known::Present(resolution()),
    }
}

pub fn report() -> Report {
    let end = End {
        last: Position { term: 3, index: 90 },
        voters: Voters {
            here: false,
            elsewhere: true,
        },
    };
    Report {
        node: "hatwo".into(),
        state: State::SecondaryRunning,
        epoch: 7,
        voter: false,
        datastore_running: true,
        wants_voter: false,
        original_voter: Some(true),
        own_member: false,
        logs: [(Database::K8sd, SpareLog { epoch: 7, end })].into(),
        fenced: Some("its agent was silent".into()),
        doubt: Some(Doubt {
            mark: 1_700_000_000_000_000,
            copy: Some("haone".into()),
            found_kib: Some(12),
            by_verification: true,
        }),
        config: Facts::from([("drbd.port".into(), "7788".into())]),
        peer_config_digest: Some("00ff".into()),
    }
}

pub fn peer_requests(version: u32) -> Vec<peer::Request> {
    let mut requests = vec![
        peer::Request::Report { version },
        peer::Request::StopSpare {
            version,
            node: "haone".into(),
            epoch: 7,
        },
        peer::Request::Bundle { version, epoch: 7 },
        peer::Request::Log {
            version,
            database: Database::K8sDqlite,
        },
        peer::Request::Side {
            version,
            logs: true,
            storage: false,
        },
        peer::Request::Configuration {
            version,
            config: Facts::from([("drbd.port".into(), "7788".into())]),
        },
        peer::Request::Wake { version },
    ];
    requests.extend(
        split_steps()
            .into_iter()
            .map(|step| peer::Request::Resolve {
                version,
                step,
                resolution: resolution(),
                storage: false,
            }),
    );
    requests
}

pub fn peer_responses() -> Vec<peer::Response> {
    let astray = StrayEntries {
        node: "hatwo".into(),
        first: 52,
        last: 90,
        since: 1_795_552_215,
        until: 1_795_552_270,
    };
    vec![
        peer::Response::Report(report()),
        peer::Response::Stopped,
        peer::Response::Bundle {
            epoch: 7,
            files: vec![peer::BundleFile {
                database: Database::K8sd,
                name: "daemon.yaml".into(),
                length: 12,
                sha256: "00ff".into(),
            }],
            astray: [(Database::K8sd, astray)].into(),
        },
        peer::Response::Side(Box::new(side())),
        peer::Response::Taken,
        peer::Response::Compared,
        peer::Response::Woken,
        peer::Response::Refused {
            reason: "this node is the voter".into(),
        },
    ]
}

pub fn control_requests() -> Vec<control::Request> {
    let mut requests = vec![
        control::Request::Status,
        control::Request::Watch,
        control::Request::Plan,
        control::Request::Side {
            logs: true,
            storage: false,
        },
        control::Request::MendCopy,
        control::Request::TrustCopy,
        control::Request::Hold,
        control::Request::Release,
    ];
    requests.extend(
        split_steps()
            .into_iter()
            .map(|step| control::Request::Resolve {
                step,
                resolution: resolution(),
                storage: false,
            }),
    );
    requests
}

pub fn status() -> control::Status {
    control::Status {
        format: control::Status::VERSION,
        node: "haone".into(),
        peer: "hatwo".into(),
        state: State::Blocked,
        settled: false,
        reasons: vec!["every write stands still".into()],
        warnings: vec!["fencing is off".into()],
        conditions: Vec::new(),
        remedy: Some("drbdadm status".into()),
        doing: Some("start the k8s services".into()),
        epoch: 7,
        owner: Some("haone".into()),
        drbd: Drbd {
            role: Role::Primary,
            up_to_date: true,
            connected: false,
            equal: false,
            peer_role: Role::Unknown,
            suspended: Some(Suspended::Other("no-data".into())),
            alone: true,
            seeking: false,
            summary: "Primary UpToDate, stand-alone".into(),
        },
        mount: Mount::ReadWrite,
        request: Wanted::Hold,
        services: Services::Running,
        peer_state: "silent".into(),
        trust: Trust::default(),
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
    }
}

/// The status of an agent that has had a takeover and drills.
pub fn status_with_a_past() -> control::Status {
    control::Status {
        takeover: Some(Takeover {
            from: Some("hatwo".into()),
            epoch: 7,
            began: 1_795_552_215,
            took_ms: 32_100,
            reason: None,
        }),
        drills: vec![Drill {
            kind: Kind::Fencing,
            node: "hatwo".into(),
            ended: 1_795_552_000,
            failure: Some("it did not come back".into()),
        }],
        ..status()
    }
}

pub fn control_responses() -> Vec<control::Response> {
    vec![
        control::Response::Status(Box::new(status())),
        control::Response::Side(Box::new(side())),
        control::Response::Taken,
        control::Response::Progress {
            text: "start the k8s services".into(),
        },
        control::Response::Working,
        control::Response::Unhealthy {
            reason: "no answer".into(),
        },
        control::Response::Released,
        control::Response::Refused {
            reason: "this is no request".into(),
        },
    ]
}
