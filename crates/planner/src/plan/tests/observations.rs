//! Generates every combination of observed values.

use crate::observation::*;
use crate::record::{Epoch, Phase};
use crate::world::*;
use crate::{Database, State};

fn epochs() -> Vec<Known<Epoch>> {
    let mut half = first_epoch("hatwo").taken_over_by("haone");
    half.databases.insert(Database::K8sd, Phase::Done);
    vec![
        Known::Absent,
        Known::Unreadable("x".into()),
        Known::Present(first_epoch("haone")),
        Known::Present(first_epoch("hatwo")),
        Known::Present(half),
    ]
}

fn reports() -> Vec<Asked<crate::report::Report>> {
    let mut first = report(State::SecondaryWait, 0);
    first.original_voter = Some(false);
    let mut all = vec![
        Asked::NotYet,
        Asked::Silent("x".into()),
        Asked::Answer(first),
    ];
    for epoch in [1, 2, 3] {
        for state in [
            State::PrimaryRunning,
            State::SecondaryRunning,
            State::SecondaryWait,
        ] {
            all.push(Asked::Answer(report(state, epoch)));
        }
    }
    // A peer that is leaving the volume, and one that does not know which role it had before the initial set-up.
    let mut leaving = report(State::Draining, 1);
    leaving.datastore_running = true;
    all.push(Asked::Answer(leaving));
    all.push(Asked::Answer(report(State::Blocked, 0)));
    all
}

fn directories() -> Vec<Directories> {
    let mut all = Vec::new();
    for leads in [
        LinkTarget::Directory,
        LinkTarget::ToVolume,
        LinkTarget::ToSpare,
    ] {
        for spare in [
            Contents::Missing,
            Contents::IdentityOnly,
            Contents::Waiting,
            Contents::Database,
        ] {
            for volume in [Contents::Missing, Contents::Database] {
                let directory = leads == LinkTarget::Directory;
                all.push(Directories {
                    original: if directory {
                        Contents::Database
                    } else {
                        Contents::Missing
                    },
                    original_voter: directory.then_some(true),
                    spare_log: Log::None,
                    volume_log: Log::None,
                    own: LogRelation::Within,
                    fetched: None,
                    struck_off: false,
                    original_end: None,
                    own_member: false,
                    leads: leads.clone(),
                    spare: spare.clone(),
                    volume,
                });
            }
        }
    }
    all
}

/// Calls `check` with every combination. Both databases have the same state, since each step deals with one of them
/// anyway.
pub(super) fn every_observation(mut check: impl FnMut(&Observation)) {
    let services = [
        (Services::Stopped, false, false),
        (Services::Stopped, true, false),
        (Services::Others, false, false),
        (Services::Partly, true, false),
        // Somebody has removed the token.
        (Services::Running, false, true),
        (Services::Running, true, false),
        (Services::Running, true, true),
    ];
    let mut o = booted();
    for directories in directories() {
        each(&mut o, |d| d.clone_from(&directories));
        for epoch in epochs() {
            for (mount, role) in [
                (Mount::None, Role::Secondary),
                (Mount::ReadWrite, Role::Primary),
                // DRBD's role and the mounts are not read at the same moment.
                (Mount::ReadWrite, Role::Secondary),
                (Mount::ReadOnly, Role::Primary),
            ] {
                o.drbd.role = role;
                o.mount = mount.clone();
                // A volume that is not mounted cannot be read.
                if o.mount != Mount::ReadWrite && epoch != Known::Absent {
                    continue;
                }
                o.epoch = epoch.clone();
                for request in [Request::None, Request::Hold, Request::Release] {
                    if role == Role::Secondary && mount != Mount::None && request != Request::Hold {
                        continue;
                    }
                    o.request = request;
                    o.just_mounted = request == Request::None && o.mount != Mount::None;
                    for highest in [0, 1, 2] {
                        o.journal.highest_epoch = highest;
                        for (services, token, confirmed) in services {
                            (o.services, o.token, o.confirmed) = (services, token, confirmed);
                            for report in reports() {
                                o.peer_report = report;
                                for node in [
                                    Asked::NotYet,
                                    Asked::Answer(PeerNode::Online),
                                    Asked::Answer(PeerNode::Down),
                                    Asked::Answer(PeerNode::Lost),
                                ] {
                                    // Only a node that has the role, or is about to get it, asks Pacemaker.
                                    let asks = request == Request::Hold || o.just_mounted;
                                    if node == Asked::NotYet && !asks {
                                        continue;
                                    }
                                    o.peer_node = node;
                                    for stopped in [false, true] {
                                        o.peer_stopped = stopped;
                                        check(&o);
                                    }
                                }
                            }
                        }
                    }
                }
            }
        }
    }
}

/// Calls `check` with databases in different states, as a crash between two steps leaves them. The other values have
/// fewer combinations.
pub(super) fn mixed_observations(mut check: impl FnMut(&Observation)) {
    let mut o = booted();
    for first in directories() {
        for second in directories() {
            o.databases.insert(Database::K8sDqlite, first.clone());
            o.databases.insert(Database::K8sd, second);
            for (mount, role, epoch) in [
                (Mount::None, Role::Secondary, Known::Absent),
                (Mount::ReadWrite, Role::Primary, Known::Absent),
            ]
            .into_iter()
            .chain(
                epochs()
                    .into_iter()
                    .map(|epoch| (Mount::ReadWrite, Role::Primary, epoch)),
            ) {
                o.journal.highest_epoch = match &epoch {
                    Known::Present(epoch) => epoch.epoch,
                    Known::Absent | Known::Unreadable(_) => 0,
                };
                (o.mount, o.drbd.role, o.epoch) = (mount, role, epoch);
                for request in [Request::None, Request::Hold, Request::Release] {
                    o.request = request;
                    o.just_mounted = request == Request::None && o.mount != Mount::None;
                    for (services, token) in [(Services::Stopped, false), (Services::Running, true)]
                    {
                        (o.services, o.token) = (services, token);
                        for report in [
                            Asked::Answer(report(State::PrimaryRunning, 2)),
                            Asked::Answer(report(State::SecondaryWait, 1)),
                            Asked::Silent("x".into()),
                        ] {
                            o.peer_report = report;
                            o.peer_node = Asked::Answer(PeerNode::Down);
                            check(&o);
                        }
                    }
                }
            }
        }
    }
}
