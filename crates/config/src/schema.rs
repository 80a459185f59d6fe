//! The configuration as the rest of the project uses it: complete, typed and valid.
//!
//! A value of [`Config`] exists only after validation, so that no other code has to check it again. Field names are the
//! keys of the TOML file.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::application::{FloatingAddress, Workloads};
use crate::k8s::K8s;
use crate::upkeep::{Backup, Notify, Schedule};
use crate::witness::Witness;

/// Tells the parser how to find the local node among the two configured ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Host<'a> {
    /// No host in particular: [`Config::this`] is `None`.
    Any,
    /// The node with this host name (`uname -n`); an unknown one is an error.
    Hostname(&'a str),
    /// The node of this name; an unknown one is an error.
    Node(&'a str),
    /// The node with this host name; if neither node has it, the node that an agent last used on this host. A host that
    /// has taken the other node's name is an error.
    Known {
        /// `uname -n`
        hostname: &'a str,
        /// The node name that an agent last used on this host.
        node: &'a str,
    },
}

/// The whole of `/etc/two-node-ha.toml`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// `[cluster]`
    pub cluster: Cluster,
    /// The two `[[node]]` tables, in the order of the file.
    pub nodes: [Node; 2],
    /// Which of [`Config::nodes`] is this host; `None` when the file was read without a host (`check FILE` on a third
    /// machine).
    pub this: Option<usize>,
    /// `[volume]`
    pub volume: Volume,
    /// `[drbd]`
    pub drbd: Drbd,
    /// `[corosync]`
    pub corosync: Corosync,
    /// `[pacemaker]`
    pub pacemaker: Pacemaker,
    /// `[fencing]`
    pub fencing: Fencing,
    /// `[witness]`
    pub witness: Option<Witness>,
    /// `[k8s]`
    pub k8s: K8s,
    /// `[peer]`
    pub peer: Peer,
    /// `[agent]`
    pub agent: Agent,
    /// `[hooks]`
    pub hooks: Hooks,
    /// `[metrics]`
    pub metrics: Metrics,
    /// `[workloads]`
    pub workloads: Workloads,
    /// The `[[address]]` tables.
    pub addresses: Vec<FloatingAddress>,
    /// `[backup]`
    pub backup: Backup,
    /// `[notify]`
    pub notify: Notify,
    /// `[storage]`
    pub storage: Option<Storage>,
}

/// `[cluster]`: settings shared by both nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cluster {
    /// Corosync's `cluster_name`. Default `ha`.
    pub name: String,
}

/// One `[[node]]`; there are exactly two.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// The node's name in Corosync, Pacemaker and Kubernetes. Required.
    pub name: String,
    /// `uname -n` of the node, where it differs from `name`. Default: `name`.
    pub hostname: String,
    /// Address of Kubernetes, dqlite, ssh, and of DRBD and Corosync unless given below. Required.
    pub address: IpAddr,
    /// Address on a second cable between the nodes, if there is one.
    pub cable_address: Option<IpAddr>,
    /// Address of DRBD's replication link. Default: `cable_address`, or else `address`.
    pub drbd_address: IpAddr,
    /// Addresses of Corosync's links, one or two. Default: `address` and `cable_address`.
    pub corosync_addresses: Vec<IpAddr>,
    /// Corosync's and DRBD 9's node id. Default: 1 for the first node, 2 for the second.
    pub id: u32,
}

impl Node {
    /// All of its addresses, sorted, each once.
    #[must_use]
    pub fn addresses(&self) -> Vec<IpAddr> {
        let mut all = [
            &[self.address, self.drbd_address][..],
            self.cable_address.as_slice(),
            &self.corosync_addresses,
        ]
        .concat();
        all.sort_unstable();
        all.dedup();
        all
    }
}

/// The backing storage of the DRBD device on each node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Backing {
    /// A file, attached to a loop device at boot.
    File {
        /// `volume.backing_file`
        path: PathBuf,
        /// `volume.loop_symlink`: the stable name given to the loop device by udev. Default `/dev/lodrbd`.
        symlink: PathBuf,
        /// `volume.size`, in bytes: what `init` preallocates, and `apply` grows it to. Default 2000 MiB.
        size: u64,
        /// `volume.direct_io`: whether the loop device bypasses the page cache. Default true; falls back where the file
        /// system cannot.
        direct_io: bool,
    },
    /// A block device (partition, logical volume): `volume.backing_device`.
    Device(PathBuf),
}

impl Backing {
    /// The file, or the device.
    #[must_use]
    pub fn path(&self) -> &Path {
        match self {
            Self::File { path, .. } | Self::Device(path) => path,
        }
    }

    /// The block device that DRBD attaches.
    #[must_use]
    pub fn device(&self) -> &Path {
        match self {
            Self::File { symlink: path, .. } | Self::Device(path) => path,
        }
    }

    /// The configured size of a file.
    #[must_use]
    pub fn size(&self) -> Option<u64> {
        match self {
            Self::File { size, .. } => Some(*size),
            Self::Device(_) => None,
        }
    }
}

/// `[volume]`: the DRBD device and the file system on it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Volume {
    /// DRBD resource. Default `r0`.
    pub resource: String,
    /// DRBD device. Default `/dev/drbd0`. Always `/dev/drbdN`.
    pub device: PathBuf,
    /// `N` of `device`.
    pub minor: u32,
    /// Exactly one of `backing_file` and `backing_device`.
    pub backing: Backing,
    /// The directory on which Pacemaker mounts the file system. Default `/mnt/drbd0`.
    pub mount_point: PathBuf,
    /// `ext4` or `xfs`. Default `ext4`.
    pub fstype: String,
    /// Options for the mount. Default: nosuid, nodev, noexec, and errors=remount-ro with ext4.
    pub mount_options: Vec<String>,
    /// Whether this is the storage.
    pub(crate) is_storage: bool,
}

/// DRBD's action after a split brain, if the number of primaries allows an automatic decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AfterSb {
    /// Disconnect, and leave the decision to a person. The default for all three.
    Disconnect,
    /// `discard-zero-changes` (0 primaries only): a side without changes takes the other side's.
    DiscardZeroChanges,
    /// `discard-secondary` (1 primary only).
    DiscardSecondary,
    /// `consensus` (1 primary only).
    Consensus,
    /// `call-pri-lost-after-sb` (1 or 2 primaries).
    CallPriLostAfterSb,
}

/// `[storage]`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Storage {
    /// The DRBD device and its file system.
    pub volume: Volume,
    /// DRBD's TCP port.
    pub port: u16,
    /// The name of the StorageClass.
    pub class: String,
    /// Whether a claim without a class gets this one. `None`: unless a person has chosen another.
    pub default_class: Option<bool>,
    /// Whether the data of a new claim is deleted with the claim.
    pub deletes: bool,
    /// How long pods may take to end before a move.
    pub stop_timeout: Duration,
    /// When all claims get a snapshot.
    pub snapshot_schedule: Schedule,
    /// How many of those stay.
    pub snapshot_keep: u32,
}

impl Storage {
    /// Pacemaker's resource for DRBD.
    pub const DRBD: &str = "storage_drbd";
    /// The promotable clone around that.
    pub const CLONE: &str = "storage_drbd_clone";
    /// Pacemaker's resource that mounts the storage.
    pub const ROLE: &str = "storage_fs";
    /// The part of that resource's stop time-out that is kept for the unmount.
    pub const UNMOUNT: Duration = Duration::from_secs(180);
}

/// `[drbd]`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Drbd {
    /// TCP port. Default 7788.
    pub port: u16,
    /// `after-sb-0pri`. Default disconnect.
    pub after_sb_0pri: AfterSb,
    /// `after-sb-1pri`. Default disconnect.
    pub after_sb_1pri: AfterSb,
    /// `after-sb-2pri`. Default disconnect.
    pub after_sb_2pri: AfterSb,
    /// Whether the replication is to be encrypted. Default true.
    pub encrypt: bool,
    /// When the two copies are compared by an online verification. Default monthly.
    pub verify: Schedule,
    /// `verify-alg`. Default `sha256`.
    pub verify_alg: String,
    /// `cram-hmac-alg`; with `shared_secret_file` only. Default `sha256`.
    pub cram_hmac_alg: String,
    /// A 0600 file whose first line is DRBD's shared secret. Default: the one that `init` has created; without a file
    /// there is no authentication.
    pub shared_secret_file: Option<PathBuf>,
    /// `c-max-rate`, bytes a second; `None` leaves DRBD's default.
    pub resync_max_rate: Option<u64>,
    /// `c-min-rate`, bytes a second. Default 40 MiB, or `resync_max_rate` if that is less.
    pub resync_min_rate: u64,
}

/// Corosync's transport.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transport {
    /// Encrypted and authenticated; up to two links. The default.
    Knet,
    /// Clear text without authentication, as in Canonical's two-node HA guide; `two-node-ha doctor` reports it.
    Udpu,
}

/// `[corosync]`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Corosync {
    /// Default knet.
    pub transport: Transport,
    /// UDP port. Default 5405.
    pub port: u16,
    /// `crypto_cipher`. Default `aes256`. `none` only with `transport = "udpu"`.
    pub crypto_cipher: String,
    /// `crypto_hash`. Default `sha256`.
    pub crypto_hash: String,
    /// Token time-out. Default 3 s.
    pub token: Duration,
    /// Corosync's `consensus` time-out for agreeing on a new membership. Default a fifth of the token, from 200 ms to 2
    /// s.
    pub consensus: Duration,
}

/// `[pacemaker]`: resource names and timeouts. The default names are those of Canonical's two-node HA guide.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pacemaker {
    /// Default `drbd_res`.
    pub drbd_resource: String,
    /// The promotable clone. Default `drbd_master_slave`.
    pub drbd_clone: String,
    /// Default `fs_res`.
    pub fs_resource: String,
    /// Default `ha_k8s_failover_service`.
    pub failover_resource: String,
    /// Monitor interval of the promoted instance. Default 29 s.
    pub monitor_promoted: Duration,
    /// Monitor interval of the other instance. Default 31 s; differs from `monitor_promoted`.
    pub monitor_unpromoted: Duration,
    /// Time-out of DRBD's promote; above every handler's deadline. Default 90 s.
    pub promote_timeout: Duration,
    /// Start timeout of the failover unit. Exceeds `peer.silent_timeout` + 2 × [`RECOVERY`](crate::times::RECOVERY) +
    /// `k8s.ready_timeout`. Default 8 min.
    pub failover_start_timeout: Duration,
    /// Time-out of the failover unit's stop: the clean demotion. Default 90 s.
    pub failover_stop_timeout: Duration,
    /// `migration-threshold` of the failover unit. Default 3.
    pub migration_threshold: u32,
    /// `failure-timeout` of the failover unit. Default 10 min.
    pub failure_timeout: Duration,
    /// `stop` (default) or `ignore`. Canonical's two-node HA guide uses `ignore`, which `two-node-ha doctor` reports.
    pub no_quorum_policy: String,
}

/// How a lost peer is kept from writing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FencingMode {
    /// A fence device powers the peer off. The default, and the only safe one.
    Stonith,
    /// Only DRBD's location constraint. After a partition the cluster may have no primary, and a dead Corosync cannot
    /// be told from a dead node.
    Constraint,
    /// No fencing. In a partition both nodes may become primary, and one side's writes will be lost.
    None,
}

/// One `[[fencing.device]]`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FenceDevice {
    /// Name of the Pacemaker resource. Default `fence_<node>`.
    pub name: String,
    /// Fence agent without the `stonith:` prefix, such as `fence_ipmilan`. Required.
    pub agent: String,
    /// The `[[node]]` that it powers off. Required.
    pub node: String,
    /// Parameters handed to the agent as they are.
    pub params: BTreeMap<String, String>,
    /// The fencing level. All devices of a level must succeed, such as the outlets of two power supplies. The next
    /// level is tried if one of them fails. 1 to 9, default 1.
    pub level: u32,
    /// `pcmk_delay_base`: delays the fencing of this device's node, so that this node wins a fence race. Default 0.
    pub delay: Duration,
}

/// `[fencing]`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fencing {
    /// Default stonith, for which each node needs a device.
    pub mode: FencingMode,
    /// `[[fencing.device]]`
    pub devices: Vec<FenceDevice>,
    /// With `constraint` or `none`: whether a node may become the voter while the peer may still be running. Default
    /// false: the agent blocks and says so.
    pub promote_without_fencing: bool,
    /// `priority-fencing-delay`: how long the fencing of the voter's node is delayed. Default 0.
    pub voter_head_start: Duration,
}

/// `[peer]`: the ssh channel between the agents.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    /// The ssh account on the peer, restricted to a forced command that connects to its agent. Default `two-node-ha`.
    pub ssh_user: String,
    /// Default 22.
    pub ssh_port: u16,
    /// Extra `-o` options for ssh. Options that weaken host key checks are refused.
    pub ssh_options: Vec<String>,
    /// Default 5 s.
    pub connect_timeout: Duration,
    /// How long a takeover waits for the peer's agent to respond while the peer is still a cluster member. After that
    /// the peer is fenced. Default 60 s.
    pub silent_timeout: Duration,
}

/// The log level of the agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogLevel {
    /// Only failures.
    Error,
    /// Failures, plus warnings about imminent failures.
    Warn,
    /// Warnings, plus every decision and step. The default.
    Info,
    /// Everything, including observations. Corresponds to `DEBUG` in `two-node-ha.sh`, which this project replaces.
    Debug,
}

/// `[agent]`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Agent {
    /// Default info.
    pub log_level: LogLevel,
    /// systemd's watchdog for the agent. Default 10 min, 0 turns it off.
    pub watchdog: Duration,
    /// How often the datastore of a running voter is read, to check that it answers. Default 10 s, 0 turns it off.
    pub health_interval: Duration,
    /// How long the voter may be unfit before its role moves. Default 20 s, 0 turns those moves off.
    pub move_after: Duration,
    /// How many backups to keep of each database. Applies both to the quarantine and to the pre-takeover backups on the
    /// volume. Default 3.
    pub keep_backups: u32,
    /// The policy for losslessly repairable damage that a takeover finds on the volume. Default automatic.
    pub repair: RepairPolicy,
}

/// The policy for a losslessly repairable database that a takeover finds on the volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RepairPolicy {
    /// Repair a copy, verify it, put it in place, keep the original, report it, and continue.
    Automatic,
    /// Wait for a person.
    Never,
}

/// A handler's policy if it cannot back up the data that a resync is about to overwrite.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoCopyPolicy {
    /// Refuse the resync. The volume has no current replica until a person acts.
    Refuse,
    /// Begin the resync, with an error in the journal.
    Proceed,
}

/// The action taken when DRBD reports a loss, such as that of a disk or of quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LossAction {
    /// No action: DRBD's own policy and Pacemaker's monitor react. The default.
    None,
    /// The agent asks Pacemaker to move the primary away from this node.
    Demote,
    /// The node is reset at once, without syncing or stopping anything.
    Reboot,
}

/// `[hooks]`: DRBD's handlers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hooks {
    /// Deadline of fence-peer; below `pacemaker.promote_timeout`. Default 60 s.
    pub fence_peer_deadline: Duration,
    /// Timeout of the resync handlers. Must be below the 42 s after which DRBD drops the connection. Default 20 s.
    pub resync_deadline: Duration,
    /// Whether a resync may start if no protected copy could be made. Default proceed.
    pub no_copy: NoCopyPolicy,
    /// How many protected copies from before a resync are kept; 0 disables them. Default 1.
    pub copies: u32,
    /// The directory for protected copies. Default: `.two-node-ha-copies` beside the backing file, so that the file can
    /// be cloned; `/var/lib/two-node-ha/copies` with a backing device.
    pub copy_dir: PathBuf,
    /// A command run on split brain, with the resource's name as its argument. Default: none.
    pub alert_command: Option<PathBuf>,
    /// A node attribute of Pacemaker that is set to the handler's name on split brain. Default: none.
    pub alert_attribute: Option<String>,
    /// The action when this node's backing device fails. Default none.
    pub on_local_io_error: LossAction,
    /// The action when DRBD chooses the peer's data over this primary's. Default none.
    pub on_pri_lost: LossAction,
    /// The action when this primary loses an automatic split-brain resolution. Default none; must be set to `reboot` if
    /// an `after_sb` policy is `call-pri-lost-after-sb`.
    pub on_pri_lost_after_sb: LossAction,
    /// The action when this primary has no access to up-to-date data. Default none.
    pub on_pri_on_incon_degr: LossAction,
    /// The action when an online verification finds differences. Default none.
    pub on_out_of_sync: LossAction,
    /// The action when DRBD 9 loses its own quorum. Default none.
    pub on_quorum_lost: LossAction,
}

/// `[metrics]`: the output for monitoring.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Metrics {
    /// A file for the node exporter's textfile collector, kept up to date. Default: none.
    pub textfile: Option<PathBuf>,
}

impl Config {
    /// This host's node, if the file was read on one of the two.
    #[must_use]
    pub fn this_node(&self) -> Option<&Node> {
        self.this.map(|i| &self.nodes[i])
    }

    /// The peer.
    #[must_use]
    pub fn peer_node(&self) -> Option<&Node> {
        self.this.map(|i| &self.nodes[1 - i])
    }

    /// The node of that name.
    #[must_use]
    pub fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.iter().find(|n| n.name == name)
    }
}
