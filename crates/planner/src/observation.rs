//! The planner's input: everything that a decision is based on, as one plain value.
//!
//! An observation can be saved and read back (`two-node-ha plan --observation FILE`), and gives the same decision on
//! any machine.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use two_node_ha_config::Difference;

use crate::Database;
use crate::record::{Epoch, Journal, Trust};
use crate::report::Report;

pub use crate::log::{End, Log, LogRelation, Voters};

/// The version of a saved [`Observation`], stored beside it as `format`. Fields may be added without raising it. A file
/// without a `format` has version 1, in which `drbd.suspended` is called `drbd.frozen`: a program that only knows
/// version 1 reads a version 2 file as if no I/O were suspended.
pub const VERSION: u32 = 2;

/// Everything a decision is based on.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Observation {
    /// This node's name.
    pub node: String,
    /// The peer's name.
    pub peer: String,
    /// The DRBD resource, as DRBD reports it on this node.
    pub drbd: Drbd,
    /// What is mounted at the mount point.
    pub mount: Mount,
    /// The directory of the mount point, while nothing is mounted on it.
    pub mount_point: MountPoint,
    /// What Pacemaker requests of this node through the failover unit.
    pub request: Request,
    /// Whether systemd has the failover unit active or activating. If so, this node holds the role, even if the agent
    /// was just restarted and the unit has not connected to it again yet.
    pub failover_unit: bool,
    /// Whether the machine is shutting down. systemd then stops every service in its own order, and refuses to start
    /// any.
    #[serde(default)]
    pub shutting_down: bool,
    /// The epoch record on the volume. It is read only while the volume is mounted here.
    pub epoch: Known<Epoch>,
    /// Whether the volume does not respond. The values that describe the volume were then read earlier, or never.
    #[serde(default)]
    pub volume_silent: bool,
    /// The state of the fence-peer handler while DRBD waits for its answer.
    #[serde(default)]
    pub fence_peer: FencePeer,
    /// Whether DRBD is StandAlone because the agent disconnected it and exited before reconnecting it.
    #[serde(default)]
    pub own_disconnect: bool,
    /// Whether the volume was mounted while this agent ran, and Pacemaker has not requested a role since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub just_mounted: bool,
    /// Whether Pacemaker waits for the start of the voter here. Until that start has ended, Pacemaker lets no node join
    /// the cluster, and fences none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub starting: bool,
    /// The journal on this node's own disk.
    pub journal: Journal,
    /// Any doubt that the two copies are really identical when DRBD reports them in sync.
    #[serde(default)]
    pub trust: Trust,
    /// The directories of both databases.
    pub databases: BTreeMap<Database, Directories>,
    /// The state of the snap's services.
    pub services: Services,
    /// The snap's other services that should run and do not.
    #[serde(default, skip_serializing_if = "MissingServices::is_up")]
    pub rest: MissingServices,
    /// The state of the snap itself: a refresh in progress, and services of an old revision.
    #[serde(default, skip_serializing_if = "Snap::is_quiet")]
    pub snap: Snap,
    /// What the voter and the local k8sd have answered since the spare here has started.
    #[serde(default, skip_serializing_if = "Standing::is_good")]
    pub standing: Standing,
    /// Whether the token exists, without which no gated service starts.
    pub token: bool,
    /// Whether the voter here was confirmed to work since its services were last started.
    pub confirmed: bool,
    /// The results of the datastore's health checks since the voter was confirmed.
    #[serde(default)]
    pub health: Health,
    /// The peer's cached report.
    pub peer_report: Asked<Report>,
    /// Pacemaker's cached answer about the peer's cluster membership.
    pub peer_node: Asked<PeerNode>,
    /// Whether a constraint of a fence-peer handler keeps Pacemaker from promoting one of the nodes. The answer is
    /// forgotten whenever this node's copy is not up to date or DRBD is not connected.
    #[serde(default)]
    pub promotion: Asked<Promotion>,
    /// An implausibly high epoch that the peer reported for its voter. It is kept in memory only, until the two copies
    /// are next in sync.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unproven_epoch: Option<u64>,
    /// Whether the peer has confirmed that its databases are stopped. Expires with the cached answers.
    pub peer_stopped: bool,
    /// Whether the peer's agent has been silent for `peer.silent_timeout` since Pacemaker requested the voter here.
    #[serde(default, rename = "peer_patience_over")]
    pub peer_silent_too_long: bool,
    /// Whether the peer's logs were fetched after its databases had stopped. Expires with the cached answers.
    #[serde(default)]
    pub peer_logs_fetched: bool,
    /// An unresolved split brain that DRBD has reported, or the resolution that is in progress.
    #[serde(default)]
    pub split_brain: Option<SplitBrain>,
    /// Why this node's own disk could not be written to while this node was leaving the volume.
    #[serde(default)]
    pub own_disk: Option<String>,
    /// Why the last attempt to make this node the voter failed, if nothing has changed since.
    pub failure: Option<String>,
    /// The last failed step, with its cause and remedy. Cleared when that step succeeds, or nothing is left to do.
    #[serde(default, rename = "stumbled")]
    pub last_failure: Option<String>,
    /// What is wrong with this node's configuration, in words for the administrator.
    #[serde(default)]
    pub configuration: Option<String>,
    /// The differences between this node's configuration and the one that the peer has last reported.
    #[serde(default)]
    pub differences: Vec<Difference>,
}

/// How the datastore of the voter here answers the agent's reads.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Health {
    /// How many of the last reads in a row had no answer.
    pub misses: u32,
    /// Why the last of those reads had no answer.
    pub last: Option<String>,
}

/// Why the volume's I/O is suspended.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Suspended {
    /// DRBD has lost its peer, and no fence-peer handler has confirmed that this node may go on.
    Fencing,
    /// Another reason, in DRBD's words.
    Other(String),
}

/// The state of the fence-peer handler.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FencePeer {
    /// No handler runs.
    #[default]
    #[serde(rename = "quiet")]
    Idle,
    /// A handler runs.
    #[serde(rename = "at-work")]
    Running,
    /// DRBD has just invoked the handler, whose process may not have started yet.
    #[serde(rename = "asked")]
    Requested,
}

/// The state of a split brain.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SplitBrain {
    /// DRBD has reported the split brain, and the nodes are not connected.
    Reported,
    /// The split brain is being resolved, and the data of the named node is kept.
    Resolving(String),
}

/// A value that exists, does not exist, or cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Known<T> {
    /// The value does not exist.
    Absent,
    /// The value was read.
    Present(T),
    /// The value exists, or may exist, and cannot be read. Never treat it as absent.
    Unreadable(String),
}

/// The cached result of an expensive query: one that goes over the network or runs a program.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Asked<T> {
    /// No result yet, or the cached one has expired.
    #[default]
    NotYet,
    /// The answer.
    Answer(T),
    /// The query failed. Contains the reason.
    Silent(String),
}

/// Which nodes Pacemaker may promote.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Promotion {
    /// No handler's constraint forbids a promotion.
    Allowed,
    /// The constraint with this id forbids promoting this node. The peer's handler has placed it when the replication
    /// link was lost, and has not removed it yet.
    Forbidden(String),
    /// The constraint with this id forbids promoting the peer. This node's handler has placed it.
    PeerForbidden(String),
}

/// DRBD's role of this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// This node may write to the volume.
    Primary,
    /// This node may not write to the volume.
    Secondary,
    /// The resource is not up, or DRBD does not report its role.
    Unknown,
}

/// The state of the DRBD resource, as far as decisions depend on it.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Drbd {
    /// This node's role.
    pub role: Role,
    /// Whether this node's disk is UpToDate.
    pub up_to_date: bool,
    /// Whether the replication link is up.
    pub connected: bool,
    /// Whether both copies are the same and current: the nodes are connected, every volume is UpToDate on both sides,
    /// and no resync runs.
    #[serde(default)]
    pub equal: bool,
    /// The peer's role, while the nodes are connected.
    pub peer_role: Role,
    /// Why the volume's I/O is suspended, if it is.
    #[serde(default, alias = "frozen")]
    pub suspended: Option<Suspended>,
    /// Whether DRBD has given up connecting to the peer (StandAlone).
    #[serde(default)]
    pub alone: bool,
    /// Whether DRBD is connecting to the peer, or is connected. Both `alone` and this are false while DRBD changes from
    /// one to the other, and while its state is not known.
    #[serde(default)]
    pub seeking: bool,
    /// The state in words: `Primary UpToDate, connected to Secondary UpToDate`.
    pub summary: String,
}

impl Drbd {
    /// How the summary begins if the state could not be read, in every released version.
    pub const SILENT: &str = "DRBD does not answer";

    /// Whether the state could not be read. The other fields are false then, which is safe to act on, but not to report.
    #[must_use]
    pub fn is_silent(&self) -> bool {
        self.role == Role::Unknown && self.summary.starts_with(Self::SILENT)
    }
}

/// The directory of the mount point, which is visible only while nothing is mounted on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MountPoint {
    /// Something is mounted on the directory, and hides it.
    Covered,
    /// The directory does not exist yet.
    Missing,
    /// The directory is empty and immutable.
    Protected,
    /// The directory is empty and writable.
    Open,
    /// The directory has files in it, which the next mount would hide.
    HoldsFiles,
}

/// What Pacemaker requests through `two-node-ha-k8s-failover.service`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Request {
    /// Pacemaker requests nothing: the failover unit does not run here.
    None,
    /// This node is to be the voter.
    Hold,
    /// This node is to leave the volume.
    Release,
}

/// What is at the path of a state directory.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LinkTarget {
    /// The path does not exist.
    Nowhere,
    /// A real directory: before the initial set-up, or after somebody has replaced the link.
    Directory,
    /// A link to the volume.
    ToVolume,
    /// A link to this node's own spare directory.
    ToSpare,
    /// A link to this other place, or something that is neither a link nor a directory.
    Elsewhere(String),
}

/// What a database's directory contains, which determines whether the database can start on it. An identity is the set
/// of files that identify a cluster member.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Contents {
    /// The directory does not exist.
    Missing,
    /// An identity and raft's files. For k8sd, a bundle that it unpacks when it starts counts as well.
    Database,
    /// A member identity without raft files, as on a node that has always been a spare. dqlite starts on such a
    /// directory and waits for its leader. For etcd, this is the placeholder, on which no member can start.
    Waiting,
    /// An identity only. Never start on it: dqlite would found a new, empty cluster.
    IdentityOnly,
    /// No identity: this node is in no Kubernetes cluster yet, or was removed from it. Occurs only while the state
    /// directory is a real directory, not a link.
    NoMember,
    /// `k8s join-cluster` is writing the directory. Occurs only while the state directory is a real directory, not a
    /// link.
    Joining,
    /// This node's old member identity, from before it rejoined the cluster. Occurs only in the spare directory, while
    /// the state directory is a real directory with the new identity.
    Former,
    /// Starting the database on this directory would fail or do harm. Contains the reason.
    Trap(String),
}

/// The directories of one database on this node.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Directories {
    /// Where the state directory leads.
    pub leads: LinkTarget,
    /// The contents of the state directory while it is not yet a link; [`Contents::Missing`] unless `leads` is
    /// [`LinkTarget::Directory`].
    pub original: Contents,
    /// The contents of this node's own spare directory.
    pub spare: Contents,
    /// The contents of the directory on the volume, while the volume is mounted here.
    pub volume: Contents,
    /// During the initial set-up: whether raft's last configuration makes this node the voter.
    pub original_voter: Option<bool>,
    /// The index of the last entry in the real directory of such a voter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub original_end: Option<u64>,
    /// The log in this node's own spare directory.
    #[serde(default)]
    pub spare_log: Log,
    /// The log on the volume, while it is mounted here.
    #[serde(default)]
    pub volume_log: Log,
    /// The log in this node's own spare directory, compared with the volume's.
    #[serde(default)]
    pub own: LogRelation,
    /// The peer's log, compared with the volume's, if it was fetched.
    #[serde(default)]
    pub fetched: Option<LogRelation>,
    /// Whether dqlite's list of members in the spare directory lacks this node. dqlite updates that list while it runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub struck_off: bool,
    /// Whether the state directory is still a real directory with the etcd member that the snap created on this node.
    /// While both nodes have such a member, every write needs both.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub own_member: bool,
}

impl Observation {
    /// Whether the services are left to snapd or systemd for now. A change of role has taken the token away, and so
    /// waits only for a refresh, during which there is no revision to start.
    #[must_use]
    pub fn leaves_services_alone(&self) -> bool {
        self.snap.refreshing || self.snap.busy && self.token
    }

    /// Whether this node still has its own member of etcd.
    #[must_use]
    pub fn has_own_member(&self) -> bool {
        self.databases.values().any(|d| d.own_member)
    }

    /// Whether this node is the voter: its databases run on the volume, and were confirmed to work.
    #[must_use]
    pub fn is_running_voter(&self) -> bool {
        self.is_started_on_volume() && self.confirmed
    }

    /// Whether the databases' services run on the volume.
    #[must_use]
    pub fn is_started_on_volume(&self) -> bool {
        self.services == Services::Running
            && self.token
            && self
                .databases
                .values()
                .all(|d| d.leads == LinkTarget::ToVolume)
    }
}

/// This node's role before the initial set-up: `true` if it is the voter of all databases, `false` if the spare of all,
/// `None` if mixed or unknown. A two-member etcd is ignored, because both members vote.
pub fn original_voter<'a>(databases: impl IntoIterator<Item = &'a Directories>) -> Option<bool> {
    let deciding = databases.into_iter().filter(|d| !d.own_member);
    let mut all = deciding.map(|d| d.original_voter);
    let first = all.next()??;
    all.all(|other| other == Some(first)).then_some(first)
}

/// The state of the snap's services, as far as decisions depend on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Services {
    /// No service of the snap runs.
    Stopped,
    /// Some services run, and none of them writes a database: the API server, the kubelet and so on.
    Others,
    /// The datastore does not run, but another service that writes a database is active or activating.
    Partly,
    /// The datastore runs; on a spare with etcd, the forwarder runs in its place. [`MissingServices`] tracks the other
    /// services, whose failure never causes a failover.
    Running,
}

impl Services {
    /// Whether a service that writes a database is active or activating.
    #[must_use]
    pub fn may_write(self) -> bool {
        match self {
            Self::Stopped | Self::Others => false,
            Self::Partly | Self::Running => true,
        }
    }
}

/// The services beside the datastore that should run and do not.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MissingServices {
    /// The names of the services that have been down for some seconds.
    pub down: BTreeSet<String>,
    /// Whether the next attempt to start them is due.
    pub due: bool,
}

impl MissingServices {
    /// Whether all services run.
    #[must_use]
    pub fn is_up(&self) -> bool {
        self.down.is_empty()
    }
}

/// A running spare's place in the Kubernetes cluster. Its own files cannot show a removal of which it has not heard.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Standing {
    /// This node is a member; or no spare runs here with DRBD connected, and nobody is asked.
    #[default]
    Good,
    /// The voter has not said yet who the members are. Contains the reason.
    Unconfirmed(String),
    /// The voter's members lack this node.
    Removed,
    /// This node is a member, but its k8sd does not become ready. Contains the reason.
    WithoutK8sd(String),
}

impl Standing {
    /// Whether there is nothing to report.
    #[must_use]
    pub fn is_good(&self) -> bool {
        *self == Self::Good
    }
}

/// The state of the installed snap.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Snap {
    /// Whether snapd is replacing the snap's revision: it has begun to stop services, and is not done with them.
    #[serde(default)]
    pub refreshing: bool,
    /// Whether somebody else is at work on the services: snapd starts, stops or restarts some, or systemd has a job that
    /// stops one. A start would cancel that job.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub busy: bool,
    /// The services that run from another revision than the installed one.
    #[serde(default)]
    pub outdated: BTreeSet<String>,
}

impl Snap {
    /// Whether nobody is at work on the services, and every service runs from the installed revision.
    #[must_use]
    pub fn is_quiet(&self) -> bool {
        !self.refreshing && !self.busy && self.outdated.is_empty()
    }
}

/// The peer's state in the cluster, as Pacemaker reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PeerNode {
    /// The peer is in the cluster.
    Online,
    /// The peer is not in the cluster, fencing is on, and the peer is known to be down: it was fenced, or left cleanly.
    Down,
    /// The peer is not in the cluster, and was not confirmed to be down.
    Lost,
    /// Pacemaker does not report the peer's state.
    Unknown,
}

/// What is mounted at the mount point.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mount {
    /// Nothing is mounted there.
    None,
    /// The volume, read-write.
    ReadWrite,
    /// The volume, read-only.
    ReadOnly,
    /// Something else: what it is, in words.
    Foreign(String),
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world;
    use crate::world::first_epoch;
    use two_node_ha_sample::contract::fixtures;

    /// An observation with every optional field.
    fn seen() -> Observation {
        let mut o = world::booted();
        o.drbd.suspended = Some(Suspended::Other("quorum is lost".into()));
        o.shutting_down = true;
        o.split_brain = Some(SplitBrain::Reported);
        o.health.last = Some("no answer".into());
        o.epoch = Known::Present(first_epoch("haone"));
        o.promotion = Asked::Answer(Promotion::Forbidden("drbd-fence-by-handler-r0".into()));
        o
    }

    #[test]
    fn an_observation_has_the_form_of_its_version_and_those_of_before_are_read() {
        let here = fixtures(env!("CARGO_MANIFEST_DIR"));
        let text = serde_json::to_string_pretty(&seen()).unwrap();
        here.assert_current(VERSION, "observation.json", &text);
        for version in 1..=VERSION {
            let text = here.read(version, "observation.json");
            let read: Observation = serde_json::from_str(&text).unwrap();
            assert_eq!(read, seen(), "version {version}");
        }
    }
}
