//! Observes this node as one side of a split brain. Changes nothing.

mod shared_work;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use two_node_ha_command::{Call, Error, Output, Runner, describe_error, succeed};
use two_node_ha_config::Config;
use two_node_ha_copies::unconfirmed::has_recorded_resync;
use two_node_ha_dqlite as dqlite;
use two_node_ha_dqlite::IsCancelled;
use two_node_ha_drbd as drbd;
use two_node_ha_host::live;
use two_node_ha_host::mounts;
use two_node_ha_host::store::{Record, journal_or_new};
use two_node_ha_node::database::raft_directory;
use two_node_ha_node::{Paths, boot};
use two_node_ha_pacemaker::corosync;
use two_node_ha_pacemaker::query;
use two_node_ha_planner::Database;
use two_node_ha_planner::observation::{Mount, Role};
use two_node_ha_planner::record::{Epoch, VolumeOwner};
use two_node_ha_planner::split_brain::ban_id;
use two_node_ha_planner::split_brain::generation::Generation;
use two_node_ha_planner::split_brain::side::{Cluster, Disk, Link, Log, Side};

use crate::observe::node;
use crate::observe::volume_access::VolumeAccess;
use shared_work::SharedWork;

/// Timeout of a program.
const TIMEOUT: Duration = Duration::from_secs(15);
/// How many entry checksums are sent per raft log. Those of both databases must fit into one line of the peer protocol.
/// For comparison, dqlite retains at least 8192 entries after taking a snapshot.
const MAX_ENTRIES: usize = 16_384;

/// This node's configuration, paths and name.
#[derive(Debug, Clone, Copy)]
pub struct NodeContext<'a> {
    pub config: &'a Config,
    pub paths: &'a Paths,
    pub node: &'a str,
}

/// Whether to read the databases' logs, which takes as long as reading their files.
#[derive(Clone, Copy)]
pub enum Logs<'a> {
    /// Skip the logs.
    Unread,
    /// Read the logs, but stop when this node begins to release the volume. The failover unit's release or Pacemaker's
    /// unmount then kills every process on the volume, which would include the agent.
    Until(&'a IsCancelled<'a>),
}

/// Observes this node. `held` says whether the failover unit holds the role.
pub fn side(
    here: NodeContext<'_>,
    runner: &dyn Runner,
    held: bool,
    logs: Logs<'_>,
    access: &VolumeAccess,
) -> Side {
    let NodeContext {
        config,
        paths,
        node,
    } = here;
    let mount = mounts::of_volume(paths, config)
        .unwrap_or_else(|error| Mount::Foreign(format!("unknown: {error}")));
    let (role, disk, mut link, mut summary) = resource(runner, config);
    if link == Link::Connected && has_unrecorded_resync(here) {
        link = Link::Resyncing;
        summary += ", with metadata that does not call the peer current yet";
    }
    let permit = access.permit();
    // The logs are read before Pacemaker is asked. Pacemaker answers slowly when the nodes have just reconnected, and
    // then unmounts the volume.
    let logs = match logs {
        Logs::Unread => BTreeMap::new(),
        Logs::Until(left) => databases(here, &mount, role, left),
    };
    // The journal's epochs are the datastore's.
    let journal = journal_or_new(&paths.journal(), node)
        .ok()
        .filter(|_| !config.volume.is_storage());
    // Read the volume only while the role is held: otherwise Pacemaker unmounts it and kills every process on it. The
    // journal has the volume's last known state.
    let on_volume = match (&mount, role, held && permit.is_some()) {
        (Mount::ReadWrite, Role::Primary, true) => Epoch::read(&paths.epoch(config)).ok().flatten(),
        _ => None,
    };
    drop(permit);
    let volume = on_volume
        .map(|epoch| VolumeOwner {
            epoch: epoch.epoch,
            owner: epoch.owner,
        })
        .or_else(|| journal.as_ref()?.volume.clone());
    Side {
        node: node.to_owned(),
        role,
        disk,
        link,
        summary,
        generation: generation(runner, &config.volume.resource),
        writes: writes(here, runner),
        held,
        cluster: cluster(runner, &config.volume.resource),
        volume,
        highest_epoch: journal.map_or(0, |journal| journal.highest_epoch),
        logs,
        mount,
        evidence: evidence(here),
        resolution: node::resolution(paths),
    }
}

/// The peer takes a connected side for the confirmation of its copy. With a witness this node may boot alone, so what its
/// metadata says counts, too.
pub(crate) fn has_unrecorded_resync(here: NodeContext<'_>) -> bool {
    let backing = here.paths.at(here.config.volume.backing.path());
    let peer = here.config.nodes.iter().find(|node| node.name != here.node);
    let applied = here.paths.at(Path::new(corosync::CONFIGURATION));
    (here.config.witness.is_some() || corosync::has_witness(&applied))
        && !peer.is_some_and(|peer| has_recorded_resync(&backing, peer.id))
}

/// DRBD's state of the resource.
fn resource(runner: &dyn Runner, config: &Config) -> (Role, Disk, Link, String) {
    let words = live::drbd(runner, config);
    let state = drbd::query::now(runner).ok();
    let found = state
        .as_ref()
        .and_then(|state| state.resource(&config.volume.resource));
    let Some(found) = found else {
        return (words.role, Disk::None, Link::Down, words.summary);
    };
    let disk = found
        .volumes
        .first()
        .map_or(Disk::None, |volume| match volume.disk {
            drbd::DiskState::UpToDate => Disk::UpToDate,
            drbd::DiskState::Outdated | drbd::DiskState::Consistent => Disk::Consistent,
            drbd::DiskState::Inconsistent | drbd::DiskState::Negotiating => Disk::Inconsistent,
            drbd::DiskState::Diskless
            | drbd::DiskState::Attaching
            | drbd::DiskState::Detaching
            | drbd::DiskState::Failed
            | drbd::DiskState::DUnknown
            | drbd::DiskState::Unrecognised(_) => Disk::None,
        });
    let link = match found.peers.first().map(|peer| &peer.connection) {
        // DRBD 8.4 lists no connection after `drbdadm disconnect`.
        None | Some(drbd::ConnectionState::StandAlone) => Link::StandAlone,
        Some(drbd::ConnectionState::Connected) if found.resyncing() => Link::Resyncing,
        Some(drbd::ConnectionState::Connected) => Link::Connected,
        Some(_) => Link::Connecting,
    };
    (words.role, disk, link, words.summary)
}

/// Runs `drbdadm get-gi`. It takes DRBD's netlink lock, so no handler may call this.
pub(super) fn generation(runner: &dyn Runner, resource: &str) -> Result<Generation, String> {
    let call = Call::new("drbdadm", TIMEOUT).args(["get-gi", resource]);
    let output = succeed(runner, &call)?;
    let text = String::from_utf8_lossy(&output.stdout);
    Generation::parse(&text).ok_or_else(|| format!("`{call}` printed {text:?}"))
}

/// A value that changes with every write to the volume, including manual writes and the small write of a mount. A
/// reboot and another attach change it, too.
pub(crate) fn writes(here: NodeContext<'_>, runner: &dyn Runner) -> Option<String> {
    let boot = boot::read_id(here.paths).ok()?;
    let call = Call::new("drbdsetup", TIMEOUT).args([
        "events2",
        "--now",
        "--statistics",
        &here.config.volume.resource,
    ]);
    let output = runner.run(&call).ok().filter(Output::success)?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let device = text
        .lines()
        .find(|line| line.starts_with("exists device "))?;
    let written = device
        .split(' ')
        .find_map(|field| field.strip_prefix("written:"))?;
    Some(format!("{boot}:{written}"))
}

fn cluster(runner: &dyn Runner, resource: &str) -> Cluster {
    match query::find_ban(runner, &ban_id(resource)) {
        Ok(banned) => Cluster::Here { banned },
        Err(query::Error::NotRunning(_) | query::Error::Call(Error::NotInstalled { .. })) => {
            Cluster::Absent
        }
        Err(error) => Cluster::Silent(describe_error(&error)),
    }
}

fn databases(
    here: NodeContext<'_>,
    mount: &Mount,
    role: Role,
    left: &IsCancelled<'_>,
) -> BTreeMap<Database, Log> {
    /// Concurrent callers share one read, so that frequent queries from the peer do not multiply the I/O.
    static READER: SharedWork<PathBuf, BTreeMap<Database, Log>> = SharedWork::new();
    let databases = here.config.k8s.databases();
    if *mount == Mount::ReadWrite && role == Role::Primary {
        let read = |database| (database, log(here, database, left));
        let all = || databases.map(read).collect();
        return READER.get(here.paths.mount_point(here.config), all);
    }
    let earlier = earlier(here);
    let then = |database| {
        let log = earlier.get(&database).cloned().unwrap_or_else(|| {
            Log::Unknown(
                "the volume is not mounted there, and was not when the split brain was detected"
                    .into(),
            )
        });
        (database, log)
    };
    databases.map(then).collect()
}

fn log(here: NodeContext<'_>, database: Database, left: &IsCancelled<'_>) -> Log {
    // Report this log as unknown, so that the advice on which node to keep does not rest on the other databases alone.
    if !database.is_dqlite() {
        return Log::Unknown(format!("two-node-ha does not read the log of {database}"));
    }
    let state = here.paths.on_volume(here.config, database);
    match dqlite::read_fingerprints(&raft_directory(database, &state), MAX_ENTRIES, left) {
        Ok(prints) => Log::Read(prints),
        Err(_) if left() => Log::Unknown(
            "the volume was being released there when the split brain was detected".into(),
        ),
        Err(error) => Log::Unknown(error.to_string()),
    }
}

/// This node's logs at the time of the split brain, from the evidence.
fn earlier(here: NodeContext<'_>) -> BTreeMap<Database, Log> {
    let unresolved = two_node_ha_evidence::unresolved(&here.paths.evidence()).unwrap_or_default();
    unresolved
        .into_iter()
        .rev()
        .filter_map(|(_, evidence)| {
            let sides: Vec<Side> = evidence.sides?.known()?;
            let mine = sides.into_iter().find(|side| side.node == here.node)?;
            mine.logs
                .values()
                .any(|log| matches!(log, Log::Read(_)))
                .then_some(mine.logs)
        })
        .next()
        .unwrap_or_default()
}

/// The handlers keep no evidence for the storage. The agent's mark stands for it.
fn evidence(here: NodeContext<'_>) -> Vec<String> {
    let files = if here.config.volume.is_storage() {
        Vec::from_iter(Some(here.paths.storage_split()).filter(|mark| mark.exists()))
    } else {
        let unresolved = two_node_ha_evidence::unresolved(&here.paths.evidence());
        Vec::from_iter(unresolved.into_iter().flatten().map(|(path, _)| path))
    };
    files
        .iter()
        .filter_map(|path| Some(path.file_name()?.to_string_lossy().into_owned()))
        .collect()
}

#[cfg(test)]
mod tests;
