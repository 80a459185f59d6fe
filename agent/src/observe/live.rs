//! Observes this node. Nothing here changes anything.

mod join;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use two_node_ha_command::{Runner, describe_error};
use two_node_ha_config::Config;
use two_node_ha_datastore::engine;
use two_node_ha_datastore::logs::LogReader;
use two_node_ha_disk::immutable;
use two_node_ha_drbd as drbd;
use two_node_ha_host::snap::membership::microk8s;
use two_node_ha_host::snap::{datastore_units, gated_units};
use two_node_ha_host::store::Record;
use two_node_ha_host::systemd::UnitState;
use two_node_ha_host::{links, mounts};
use two_node_ha_node::Paths;
use two_node_ha_planner::Database;
use two_node_ha_planner::observation::{
    Contents, Directories, Drbd, Known, LinkTarget, Log, LogRelation, Mount, MountPoint, PeerNode,
    Promotion, Role, Services, Suspended,
};
use two_node_ha_planner::record::{Epoch, Resolution};

use super::volume::VolumeView;

/// The state of the DRBD resource. If it is down or the query fails, the role is `Unknown` and `summary` says why.
pub fn drbd(runner: &dyn Runner, config: &Config) -> Drbd {
    drbd_of(drbd::query::now(runner), config)
}

/// The state of the configured resource, from DRBD's answer.
pub fn drbd_of(answer: Result<drbd::State, drbd::query::Error>, config: &Config) -> Drbd {
    let unknown = |summary: String| Drbd {
        role: Role::Unknown,
        up_to_date: false,
        connected: false,
        equal: false,
        peer_role: Role::Unknown,
        suspended: None,
        alone: false,
        seeking: false,
        summary,
    };
    let state = match answer {
        Ok(state) => state,
        Err(error) => return unknown(format!("DRBD does not answer: {error}")),
    };
    match state.resource(&config.volume.resource) {
        None => unknown(format!("the resource {} is not up", config.volume.resource)),
        Some(resource) => summarise(resource),
    }
}

fn role(role: &drbd::Role) -> Role {
    match role {
        drbd::Role::Primary => Role::Primary,
        drbd::Role::Secondary => Role::Secondary,
        drbd::Role::Unknown | drbd::Role::Unrecognised(_) => Role::Unknown,
    }
}

fn summarise(resource: &drbd::Resource) -> Drbd {
    let disk = resource
        .volumes
        .first()
        .map_or("no disk".into(), |v| v.disk.to_string());
    let peer = resource.peers.first();
    let connected = resource.peer_connected();
    let summary = match peer {
        Some(peer) if connected => {
            let volume = peer.volumes.first();
            let replication = volume.map_or(String::new(), |v| format!(", {}", v.replication));
            let done = resource
                .resync_done()
                .map_or(String::new(), |d| format!(" {d:.0} %"));
            format!(
                "{} {disk}, connected to {}{replication}{done}",
                resource.role, peer.role
            )
        }
        Some(peer) => format!("{} {disk}, peer {}", resource.role, peer.connection),
        None => format!("{} {disk}, no peer", resource.role),
    };
    let suspended = suspended(resource);
    let summary = match &suspended {
        None => summary,
        Some(Suspended::Fencing) => format!("{summary}, ALL I/O SUSPENDED by fencing"),
        Some(Suspended::Other(why)) => format!("{summary}, ALL I/O SUSPENDED: {why}"),
    };
    Drbd {
        role: role(&resource.role),
        up_to_date: resource.is_uptodate(),
        connected,
        equal: resource.all_uptodate() && !resource.resyncing(),
        peer_role: peer.map_or(Role::Unknown, |peer| role(&peer.role)),
        suspended,
        // DRBD 8.4 may omit a StandAlone connection from its output.
        alone: peer.is_none_or(|peer| peer.connection == drbd::ConnectionState::StandAlone),
        seeking: peer.is_some_and(|peer| tries_to_connect(&peer.connection)),
        summary,
    }
}

/// Whether DRBD is connected or tries to connect: it is neither StandAlone nor on the way there.
fn tries_to_connect(connection: &drbd::ConnectionState) -> bool {
    use drbd::ConnectionState as Is;
    match connection {
        Is::Connecting | Is::WfReportParams | Is::Connected => true,
        Is::StandAlone
        | Is::Disconnecting
        | Is::Unconnected
        | Is::Timeout
        | Is::BrokenPipe
        | Is::NetworkFailure
        | Is::ProtocolError
        | Is::TearDown
        | Is::Unrecognised(_) => false,
    }
}

fn suspended(resource: &drbd::Resource) -> Option<Suspended> {
    let by = resource.suspended_by;
    let others = [
        (by.user, "suspended by `drbdadm suspend-io`"),
        (by.no_data, "no usable copy of the data is within reach"),
        (by.quorum, "quorum is lost"),
    ];
    let others: Vec<&str> = others
        .into_iter()
        .filter_map(|(is, why)| is.then_some(why))
        .collect();
    match (by.fencing, others.is_empty()) {
        // Fencing is reported first. The other reasons show once it is over.
        (true, _) => Some(Suspended::Fencing),
        (false, false) => Some(Suspended::Other(others.join(", "))),
        (false, true) => resource
            .suspended
            .then(|| Suspended::Other("for a reason that DRBD does not name".into())),
    }
}

/// The state of the mount point, given what is mounted on it.
pub fn mount_point(paths: &Paths, config: &Config, mount: &Mount) -> MountPoint {
    if *mount != Mount::None {
        return MountPoint::Covered;
    }
    let path = paths.mount_point(config);
    let empty = std::fs::read_dir(&path).map(|mut entries| entries.next().is_none());
    match empty {
        Err(_) => MountPoint::Missing,
        // Pacemaker may have mounted the volume since `mount` was read.
        Ok(false) if mounts::of_volume(paths, config).is_ok_and(|now| now != Mount::None) => {
            MountPoint::Covered
        }
        Ok(false) => MountPoint::HoldsFiles,
        // A file system without the immutable flag counts as protected. Otherwise the planner would retry forever.
        Ok(true) => match immutable::get(&path) {
            Ok(Some(false)) => MountPoint::Open,
            Ok(Some(true) | None) | Err(_) => MountPoint::Protected,
        },
    }
}

/// The content of the mounted volume.
pub fn volume(paths: &Paths, config: &Config, log_reader: &mut LogReader) -> VolumeView {
    let epoch = match Epoch::read(&paths.epoch(config)) {
        Ok(Some(epoch)) => Known::Present(epoch),
        Ok(None) => Known::Absent,
        Err(error) => Known::Unreadable(error.to_string()),
    };
    let mut databases = BTreeMap::new();
    let mut logs = BTreeMap::new();
    for database in config.k8s.databases() {
        let (contents, beside) = engine(database).on_volume(paths, config, &epoch, log_reader);
        databases.insert(database, contents);
        logs.insert(database, beside);
    }
    VolumeView {
        epoch,
        databases,
        logs,
    }
}

/// The resolution of a split brain that this node has recorded.
pub fn resolution(paths: &Paths) -> Known<Resolution> {
    match Resolution::read(&paths.resolution()) {
        Ok(Some(resolution)) => Known::Present(resolution),
        Ok(None) => Known::Absent,
        Err(error) => Known::Unreadable(error.to_string()),
    }
}

/// Whether DRBD has reported a split brain that nobody has resolved.
pub fn split_brain_reported(paths: &Paths) -> bool {
    // The newest evidence is read first: one is enough, and each is large.
    let all = two_node_ha_evidence::list(&paths.evidence()).unwrap_or_default();
    all.iter()
        .rev()
        .filter_map(|path| two_node_ha_evidence::read(path).ok())
        .any(|e| e.handler == drbd::Handler::SplitBrain && e.resolved.is_none())
}

/// The directories of both databases, given what is on the volume.
pub fn databases(
    paths: &Paths,
    config: &Config,
    on_volume: &VolumeView,
    log_reader: &mut LogReader,
) -> BTreeMap<Database, Directories> {
    let look = |database: Database| {
        let mut found = directories(paths, config, database, false);
        if let Some(holds) = on_volume.databases.get(&database) {
            found.volume = holds.clone();
        }
        engine(database).read_spare_log(paths, config, &mut found, log_reader);
        if let Some(logs) = on_volume.logs.get(&database) {
            found.volume_log = logs.log.clone();
            found.own = logs.own.clone();
            found.fetched = logs.fetched.clone();
        }
        (database, found)
    };
    config.k8s.databases().map(look).collect()
}

pub fn directories(
    paths: &Paths,
    config: &Config,
    database: Database,
    mounted: bool,
) -> Directories {
    let engine = engine(database);
    let leads = links::leads(paths, config, database);
    let state = paths.state_directory(config, database);
    let begins_alone = config.k8s.distribution.begins_alone;
    let (original, original_voter) = match leads {
        // `microk8s join` begins while the link is still there.
        LinkTarget::ToSpare if begins_alone && join::is_running(paths) => (Contents::Joining, None),
        LinkTarget::Directory if join::is_running(paths) => (Contents::Joining, None),
        LinkTarget::Directory if begins_alone && microk8s::is_alone(&state) => {
            (Contents::NoMember, None)
        }
        LinkTarget::Directory => engine.original(&state),
        _ => (Contents::Missing, None),
    };
    let spare = engine.spare(
        &paths.spare(database),
        (leads == LinkTarget::Directory).then_some(&state),
    );
    Directories {
        own_member: engine.is_own_member(&state),
        leads,
        original,
        spare,
        volume: if mounted {
            engine.contents(&paths.on_volume(config, database))
        } else {
            Contents::Missing
        },
        original_voter,
        spare_log: Log::None,
        volume_log: Log::None,
        own: LogRelation::Within,
        fetched: None,
        struck_off: false,
        original_end: None,
    }
}

/// The state of the services, reduced to what decisions need.
pub fn services(config: &Config, states: &HashMap<String, UnitState>) -> Services {
    let state = |unit: &String| states.get(unit).copied().unwrap_or(UnitState::NotThere);
    let runs = |unit: &String| match state(unit) {
        UnitState::NotThere | UnitState::Stopped | UnitState::Failed => false,
        UnitState::Active | UnitState::Changing => true,
    };
    let writers = datastore_units(config);
    if state(&config.k8s.unit(config.k8s.distribution.datastore.service)) == UnitState::Active {
        Services::Running
    } else if writers.iter().any(runs) {
        Services::Partly
    } else if gated_units(config).iter().any(runs) {
        Services::Others
    } else {
        Services::Stopped
    }
}

/// The names of all services except the datastore.
pub fn beside_the_datastore(config: &Config) -> impl Iterator<Item = &String> {
    let all = config.k8s.services.iter();
    let datastore = config.k8s.distribution.datastore.service;
    all.chain(&config.k8s.datastore_services)
        .filter(move |service| *service != datastore)
}

/// The services, other than the datastore, that should be running but are not. A cleanly stopped service counts only if
/// it writes a database; any other is assumed to have been stopped on purpose.
pub fn down(config: &Config, states: &HashMap<String, UnitState>) -> BTreeSet<String> {
    let k8s = &config.k8s;
    beside_the_datastore(config)
        .filter(|service| {
            let state = states.get(&k8s.unit(service)).copied();
            match state.unwrap_or(UnitState::NotThere) {
                UnitState::Active | UnitState::Changing => false,
                UnitState::Failed => true,
                UnitState::Stopped | UnitState::NotThere => {
                    k8s.datastore_services.contains(service)
                }
            }
        })
        .cloned()
        .collect()
}

/// Pacemaker's state of the peer.
pub fn peer_node(runner: &dyn Runner, peer: &str) -> Result<PeerNode, String> {
    use two_node_ha_pacemaker as pacemaker;
    let status = pacemaker::query::status(runner).map_err(|error| describe_error(&error))?;
    if status.node(peer).is_none() {
        return Err(format!("Pacemaker does not know a node named {peer}"));
    }
    Ok(match status.peer_state(peer) {
        pacemaker::PeerMembership::Online => PeerNode::Online,
        pacemaker::PeerMembership::CleanOffline => PeerNode::Down,
        pacemaker::PeerMembership::UncleanOffline => PeerNode::Lost,
        // Waiting for a pending peer could deadlock: Pacemaker lets it join only after the running actions have ended,
        // and one of those may be the very start that is waiting for this answer.
        pacemaker::PeerMembership::Pending if counts_as_down(runner, peer) => PeerNode::Down,
        pacemaker::PeerMembership::Pending | pacemaker::PeerMembership::Unknown => {
            PeerNode::Unknown
        }
    })
}

/// Whether a rejoining peer can still be treated as down: it was fenced or left cleanly, and has not started DRBD yet.
fn counts_as_down(runner: &dyn Runner, peer: &str) -> bool {
    use two_node_ha_pacemaker::{fence, query};
    fence::counts_as_down(runner, peer, query::DEADLINE).unwrap_or_else(|why| {
        tracing::debug!("whether {peer} counts as down: {why}");
        false
    })
}

/// Asks Pacemaker whether a constraint of a fence-peer handler forbids the promotion of `node` or of `peer`.
pub fn promotion(
    runner: &dyn Runner,
    resource: &str,
    node: &str,
    peer: &str,
) -> Result<Promotion, String> {
    let constraints = two_node_ha_pacemaker::query::fencing_constraints(runner, resource)
        .map_err(|error| describe_error(&error))?;
    let forbidding = |name: &str| {
        let found = constraints
            .iter()
            .find(|constraint| constraint.forbids(name));
        found.map(|constraint| constraint.id.clone())
    };
    Ok(match (forbidding(node), forbidding(peer)) {
        (Some(id), _) => Promotion::Forbidden(id),
        (None, Some(id)) => Promotion::PeerForbidden(id),
        (None, None) => Promotion::Allowed,
    })
}

#[cfg(test)]
mod tests;
