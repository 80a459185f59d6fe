//! Observes this node. Nothing here changes anything.

mod member;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::path::Path;

use two_node_ha_command::{Runner, describe_error};
use two_node_ha_config::Config;
use two_node_ha_disk::{beneath, immutable, link};
use two_node_ha_dqlite as dqlite;
use two_node_ha_drbd as drbd;
use two_node_ha_node::Paths;
use two_node_ha_node::database::{is_raft_file, raft_directory};
use two_node_ha_planner::observation::{
    Contents, Directories, Drbd, Known, LinkTarget, Log, LogRelation, Mount, MountPoint, PeerNode,
    Promotion, Role, Services, Suspended,
};
use two_node_ha_planner::record::{Epoch, Phase, Resolution};
use two_node_ha_planner::{Database, Distribution};

use super::logs::LogReader;
use super::mounts;
use super::volume::VolumeView;
use crate::k8s::{datastore_units, gated_units};
use crate::store::{Record, damage, recovered, takeover_copy};
use crate::systemd::UnitState;

/// The state of the DRBD resource. A resource that is not up and a DRBD that does not answer are observations, too.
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
        // DRBD 8.4 may leave out a connection that it does not try to make.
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

/// The mount at the mount point.
pub fn mount(paths: &Paths, config: &Config) -> io::Result<Mount> {
    let text = std::fs::read_to_string(paths.at(Path::new("/proc/self/mountinfo")))?;
    let point = config.volume.mount_point.to_string_lossy();
    Ok(mounts::read(&text, &point, config.volume.minor))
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
        Ok(false) => MountPoint::HoldsFiles,
        // A file system without such flags cannot be protected. Asking for it again and again would change nothing.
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
    let is_mine = |known: &Epoch| {
        config
            .this_node()
            .is_some_and(|node| node.name == known.owner)
    };
    for database in Distribution::of(config).databases() {
        // An interrupted takeover may have left anything there, so the next one begins with the copy. But a recovery
        // that this node had already finished is used.
        let copy = match &epoch {
            Known::Present(known) if known.phase(database) == Phase::Pending => {
                let whole = recovered::is_whole(paths, config, known.epoch, database);
                let made = is_mine(known) && whole;
                takeover_copy::interrupted(paths, config, database, known.epoch).filter(|_| !made)
            }
            Known::Present(_) | Known::Absent | Known::Unreadable(_) => None,
        };
        let directory = copy.unwrap_or_else(|| paths.on_volume(config, database));
        databases.insert(database, to_take_over(&directory, database));
        let peer = config.peer_node();
        let fetched = peer.map(|peer| paths.peer_log(config, &peer.name, database));
        let fetched = fetched.filter(|path| path.is_dir());
        let raft = raft_directory(database, &directory);
        // While the databases belong to this node, so does the identity beside them.
        let mine = matches!(&epoch, Known::Present(known)
            if known.phase(database) == Phase::Done && is_mine(known));
        let me = own_id(paths, config, database).or_else(|| {
            let info = dqlite::read_info(&raft).ok().flatten().filter(|_| mine);
            info.map(|info| info.id)
        });
        let spare = raft_directory(database, &paths.spare(database));
        let others = (spare.as_path(), fetched.as_deref());
        let mut beside = log_reader.compare_all(&raft, others, me);
        // A takeover that has read the whole log may have found damage that its end does not show.
        if let Some(found) = damage::found(&paths.found_damaged(database), &raft) {
            beside.log = Log::Unreadable(found);
        }
        if let (Known::Present(known), Some(node)) = (&epoch, config.this_node()) {
            let taken = known.taken.get(&database);
            beside.own = beside.own.given(taken, &node.name);
            if let (Some(peer), Some(fetched)) = (peer, &mut beside.fetched) {
                *fetched = std::mem::take(fetched).given(taken, &peer.name);
            }
        }
        logs.insert(database, beside);
    }
    VolumeView {
        epoch,
        databases,
        logs,
    }
}

/// This node's id in a database, from its spare directory, from the note beside that, or, before the initial set-up,
/// from the state directory that has not become a link yet.
pub fn own_id(paths: &Paths, config: &Config, database: Database) -> Option<u64> {
    let mut directories = vec![
        raft_directory(database, &paths.spare(database)),
        paths.identity(database),
    ];
    if leads(paths, config, database) == LinkTarget::Directory {
        directories.push(raft_directory(
            database,
            &paths.state_directory(config, database),
        ));
    }
    let info = directories
        .iter()
        .find_map(|raft| dqlite::read_info(raft).ok()?);
    info.map(|info| info.id)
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
        let spare = raft_directory(database, &paths.spare(database));
        found.spare_log = log_reader.log(&spare, own_id(paths, config, database));
        found.struck_off = found.leads == LinkTarget::ToSpare && member::is_struck_off(&spare);
        if let Some(logs) = on_volume.logs.get(&database) {
            found.volume_log = logs.log.clone();
            found.own = logs.own.clone();
            found.fetched = logs.fetched.clone();
        }
        (database, found)
    };
    Distribution::of(config).databases().map(look).collect()
}

pub fn directories(
    paths: &Paths,
    config: &Config,
    database: Database,
    mounted: bool,
) -> Directories {
    let leads = leads(paths, config, database);
    let state = paths.state_directory(config, database);
    let (original, original_voter) = if leads != LinkTarget::Directory {
        (Contents::Missing, None)
    } else if member::is_being_joined(paths) {
        (Contents::Joining, None)
    } else if !member::is_member(&state, database) {
        (Contents::NoMember, None)
    } else {
        (
            contents_of(&state, database),
            voter_by_raft(&state, database),
        )
    };
    let spare = paths.spare(database);
    let spare = match leads == LinkTarget::Directory
        && member::of_another_member(&spare, &state, database)
    {
        true => Contents::Former,
        false => contents_of(&spare, database),
    };
    Directories {
        leads,
        original,
        spare,
        volume: if mounted {
            contents_of(&paths.on_volume(config, database), database)
        } else {
            Contents::Missing
        },
        original_voter,
        spare_log: Log::None,
        volume_log: Log::None,
        own: LogRelation::Within,
        fetched: None,
        struck_off: false,
    }
}

/// Where a state directory leads.
pub fn leads(paths: &Paths, config: &Config, database: Database) -> LinkTarget {
    match link::inspect(&paths.state_directory(config, database)) {
        Ok(link::PathKind::Missing) => LinkTarget::Nowhere,
        Ok(link::PathKind::Directory) => LinkTarget::Directory,
        Ok(link::PathKind::Foreign) => LinkTarget::Elsewhere("it is not a directory".into()),
        Ok(link::PathKind::Link(to)) if to == paths.on_volume(config, database) => {
            LinkTarget::ToVolume
        }
        Ok(link::PathKind::Link(to)) if to == paths.spare(database) => LinkTarget::ToSpare,
        Ok(link::PathKind::Link(to)) => LinkTarget::Elsewhere(to.display().to_string()),
        Err(error) => LinkTarget::Elsewhere(error.to_string()),
    }
}

/// The content of a database's directory that is about to be taken over. If there is a log, problems beside it are left
/// to the takeover's own check, which reads the whole log, repairs what can be repaired without loss, and reports the
/// rest. The identity is replaced anyway. A database that is started there is checked again, and strictly.
fn to_take_over(state: &Path, database: Database) -> Contents {
    match contents_of(state, database) {
        Contents::Trap(why) if link_trap(state, database).is_some() => Contents::Trap(why),
        Contents::Trap(_) | Contents::IdentityOnly | Contents::Waiting
            if has_log(&raft_directory(database, state)) =>
        {
            Contents::Database
        }
        found => found,
    }
}

/// Whether there is a segment or a snapshot, complete or not.
fn has_log(raft: &Path) -> bool {
    let entries = std::fs::read_dir(raft).into_iter().flatten().flatten();
    entries
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .any(|name| {
            let other = ["metadata", "tmp-", "corrupt-", "dqlite-lock"];
            is_raft_file(&name) && !other.iter().any(|prefix| name.starts_with(prefix))
        })
}

/// Reports a directory of a database, or of its raft, that is a link. On the volume, a node that had it before may have
/// left one that leads anywhere.
fn link_trap(state: &Path, database: Database) -> Option<Contents> {
    let raft = raft_directory(database, state);
    let link = [state, &raft]
        .into_iter()
        .find(|path| beneath::is_link(path))?;
    Some(Contents::Trap(format!(
        "{} is a link; a database must be in a directory of its own",
        link.display()
    )))
}

fn contents_of(state: &Path, database: Database) -> Contents {
    if let Some(trap) = link_trap(state, database) {
        return trap;
    }
    if !state.is_dir() {
        return Contents::Missing;
    }
    // k8sd replaces its whole database by the bundle before dqlite looks at it.
    let bundle = database == Database::K8sd && state.join("recovery_db.tar.gz").exists();
    let raft = raft_directory(database, state);
    if !raft.is_dir() {
        return Contents::Trap(format!(
            "{} is missing: k8sd was interrupted while it unpacked a bundle",
            raft.display()
        ));
    }
    let directory = match dqlite::inspect(&raft) {
        Ok(directory) => directory,
        Err(error) => return Contents::Trap(error.to_string()),
    };
    if directory.info.is_none() {
        return Contents::Trap(format!("{} has no info.yaml", raft.display()));
    }
    if bundle {
        return Contents::Database;
    }
    let empty = !directory.has_raft_state();
    match dqlite::identity_trap(&directory) {
        // Without raft's files it is never started, but made anew from a bundle.
        Some(_) if empty => Contents::IdentityOnly,
        Some(trap) => Contents::Trap(trap.to_string()),
        None if empty => Contents::Waiting,
        None => Contents::Database,
    }
}

/// Whether raft's last configuration makes this node the only voter. `None` if that is not known, as between the two
/// halves of a handover. (cluster.yaml is a cache: after a handover it still names the node that has handed over.)
fn voter_by_raft(state: &Path, database: Database) -> Option<bool> {
    let raft = raft_directory(database, state);
    let me = dqlite::read_info(&raft).ok()??;
    match LogReader::default().log(&raft, Some(me.id)) {
        // A member that has always been a spare has no log.
        Log::None => Some(false),
        Log::Unreadable(_) => None,
        Log::Ends(end) => match (end.voters.here, end.voters.elsewhere) {
            (true, false) => Some(true),
            (false, _) => Some(false),
            (true, true) => None,
        },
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
    if state(&config.k8s.unit(Distribution::of(config).datastore())) == UnitState::Active {
        Services::Running
    } else if writers.iter().any(runs) {
        Services::Partly
    } else if gated_units(config).iter().any(runs) {
        Services::Others
    } else {
        Services::Stopped
    }
}

/// The names of the services beside the datastore.
pub fn beside_the_datastore(config: &Config) -> impl Iterator<Item = &String> {
    let all = config.k8s.services.iter();
    let datastore = Distribution::of(config).datastore();
    all.chain(&config.k8s.datastore_services)
        .filter(move |service| *service != datastore)
}

/// The names of the services beside the datastore that should run while it does, and do not. A service that writes no
/// database and stopped without an error was stopped on purpose, and stays so.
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
        pacemaker::PeerNode::Online => PeerNode::Online,
        pacemaker::PeerNode::CleanOffline => PeerNode::Down,
        pacemaker::PeerNode::UncleanOffline => PeerNode::Lost,
        // Pacemaker admits a pending node only once its current actions have ended, and one of them may be the start
        // that asks this.
        pacemaker::PeerNode::Pending if counts_as_down(runner, peer) => PeerNode::Down,
        pacemaker::PeerNode::Pending | pacemaker::PeerNode::Unknown => PeerNode::Unknown,
    })
}

/// Whether a peer that is joining was fenced or had left in good order, and runs nothing of DRBD yet.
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
