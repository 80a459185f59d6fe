//! The comparison of the two nodes' configurations.
//!
//! The file must be identical on both nodes. To check that, the agents exchange a flattened form of it ([`facts`]) at
//! every contact. The facts cross the network and appear in `two-node-ha plan --json`, so they contain no secrets. The
//! values of fence device parameters, ssh options, commands and URLs are omitted, since even a hash would reveal a short
//! password.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::parse::REMOUNT_RO_ON_ERROR;
use crate::schema::{Backing, Config};
use crate::units::{format_duration, format_size};

/// A flat configuration: the path of each key and its value as text, defaults included. Nodes and fence devices are
/// identified by their names: `node.haone.address`.
pub type Facts = BTreeMap<String, String>;

/// A key whose values differ in two configurations.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Difference {
    /// The key.
    pub key: String,
    /// This node's value.
    pub mine: String,
    /// The peer's value.
    pub theirs: String,
    /// Whether the difference can lead to two voters or to a wrong device. While there is such a difference, no node
    /// becomes the voter, and no spare is started for the first time.
    pub matters: bool,
}

/// The differences, in the order of the keys. A key that only one side has comes from another version of this program
/// and is ignored. Renamed nodes and devices are still detected, because their names are also compared as values.
#[must_use]
pub fn differences(mine: &Facts, theirs: &Facts) -> Vec<Difference> {
    mine.iter()
        .filter_map(|(key, mine)| Some((key, mine, theirs.get(key)?)))
        .filter(|(_, mine, theirs)| mine != theirs)
        .map(|(key, mine, theirs)| Difference {
            key: key.clone(),
            mine: mine.clone(),
            theirs: theirs.clone(),
            matters: matters(key),
        })
        .collect()
}

/// Whether a difference in this key is critical. Critical keys are the nodes' addresses, the devices, and the
/// conditions for starting a voter.
fn matters(key: &str) -> bool {
    match key {
        "node"
        | "k8s.distribution"
        | "k8s.datastore"
        | "drbd.port"
        | "fencing.mode"
        | "fencing.promote_without_fencing" => true,
        // These keys only affect where and how one node keeps its copy, or what one node has configured in Pacemaker.
        "volume.backing_file"
        | "volume.backing_device"
        | "volume.loop_symlink"
        | "volume.size"
        | "volume.direct_io"
        | "volume.mount_options" => false,
        key => key.starts_with("node.") || key.starts_with("volume."),
    }
}

/// A value as the peer gets it.
trait Fact {
    fn to_text(&self) -> String;
}

macro_rules! facts_by {
    ($words:expr => $($kind:ty),+) => {
        $(impl Fact for $kind {
            fn to_text(&self) -> String {
                $words(self)
            }
        })+
    };
}

facts_by!(ToString::to_string => &str, String, bool, u8, u16, u32, usize, IpAddr);
facts_by!(|time: &Duration| format_duration(*time) => Duration);
facts_by!(|path: &Path| path.display().to_string() => &Path, PathBuf);

impl<T: Fact> Fact for Option<T> {
    fn to_text(&self) -> String {
        self.as_ref().map_or_else(|| "none".into(), T::to_text)
    }
}

impl<T: Fact> Fact for Vec<T> {
    fn to_text(&self) -> String {
        let text = self.iter().map(T::to_text).collect::<Vec<_>>().join(", ");
        Some(text).filter(|text| !text.is_empty()).to_text()
    }
}

/// An enum's variant in kebab-case, as the TOML file spells it.
fn spell(choice: impl Debug) -> String {
    let mut words = String::new();
    for c in format!("{choice:?}").chars() {
        if c.is_ascii_uppercase() && !words.is_empty() {
            words.push('-');
        }
        words.push(c.to_ascii_lowercase());
    }
    words
}

fn sort<T: Ord>(names: impl Iterator<Item = T>) -> Vec<T> {
    let mut names: Vec<T> = names.collect();
    names.sort_unstable();
    names
}

/// Flattens a configuration into key-value pairs for comparison. Omits only which of the two nodes is the local one.
#[must_use]
pub fn facts(c: &Config) -> Facts {
    let mut facts = Facts::new();
    // Adds keys of a table: those that are fields of the same name, then the choices among them, then all others.
    macro_rules! put {
        ($table:expr, $of:expr; $($field:ident)* $(; $($choice:ident)* $(; $($key:ident = $value:expr),+)?)?) => {
            $(facts.insert(format!("{}.{}", $table, stringify!($field)), $of.$field.to_text());)*
            $($(facts.insert(format!("{}.{}", $table, stringify!($choice)), spell($of.$choice));)*
            $($(facts.insert(format!("{}.{}", $table, stringify!($key)), $value.to_text());)+)?)?
        };
    }
    facts.insert(
        "node".into(),
        sort(c.nodes.iter().map(|node| &*node.name)).to_text(),
    );
    for node in &c.nodes {
        put!(format!("node.{}", node.name), node; name hostname address cable_address drbd_address corosync_addresses id);
    }

    let (file, device, symlink, direct_io) = match &c.volume.backing {
        Backing::File {
            path,
            symlink,
            direct_io,
            ..
        } => (Some(&**path), None, Some(&**symlink), Some(*direct_io)),
        Backing::Device(path) => (None, Some(&**path), None, None),
    };
    // The default of release dae1d40 lacks `errors=remount-ro`. Ignore that option, so that the same file compares
    // equal across versions.
    let mut options = c.volume.mount_options.clone();
    options.retain(|option| option != REMOUNT_RO_ON_ERROR);
    put!("volume", c.volume; resource device mount_point fstype;;
        backing_file = file, backing_device = device, loop_symlink = symlink, direct_io = direct_io,
        size = c.volume.backing.size().map(format_size), mount_options = options);
    put!("drbd", c.drbd; port encrypt verify_alg cram_hmac_alg shared_secret_file;
        after_sb_0pri after_sb_1pri after_sb_2pri verify;
        resync_max_rate = c.drbd.resync_max_rate.map(format_size), resync_min_rate = format_size(c.drbd.resync_min_rate));
    let storage = c.storage.as_ref();
    let volume = storage.map(|storage| &storage.volume);
    let backing = volume.map(|volume| &volume.backing);
    put!("storage", c;;;
        backing_file = backing.filter(|one| one.size().is_some()).map(Backing::path),
        backing_device = backing.map(Backing::device), size = backing.and_then(Backing::size).map(format_size),
        resource = volume.map(|v| &*v.resource), device = volume.map(|v| &*v.device),
        mount_point = volume.map(|v| &*v.mount_point), port = storage.map(|s| s.port), class = storage.map(|s| &*s.class),
        default_class = storage.and_then(|s| s.default_class), stop_timeout = storage.map(|s| s.stop_timeout),
        snapshot_schedule = storage.map(|s| spell(s.snapshot_schedule)), snapshot_keep = storage.map(|s| s.snapshot_keep),
        reclaim = storage.map(|s| if s.deletes { "delete" } else { "retain" }));

    put!("cluster", c.cluster; name);
    put!("corosync", c.corosync; port crypto_cipher crypto_hash token consensus; transport);
    put!("pacemaker", c.pacemaker;
        drbd_resource drbd_clone fs_resource failover_resource monitor_promoted monitor_unpromoted promote_timeout
        failover_start_timeout failover_stop_timeout migration_threshold failure_timeout no_quorum_policy);
    put!("fencing", c.fencing; promote_without_fencing voter_head_start; mode;
        device = sort(c.fencing.devices.iter().map(|device| &*device.name)));
    for device in &c.fencing.devices {
        put!(format!("fencing.device.{}", device.name), device; name agent node level delay;;
            params = Vec::from_iter(device.params.keys().cloned()));
    }
    let witness = c.witness.as_ref();
    put!("witness", c;;; address = witness.map(|w| w.address), port = witness.map(|w| w.port),
        timeout = witness.map(|w| w.timeout), watchdog = witness.and_then(|w| w.watchdog.as_deref()));

    put!("k8s", c.k8s;
        etcd_dir etcd_port pki_dir snap snap_channel services datastore_services k8s_dqlite_dir k8sd_dir
        kubeconfig k8s_dqlite_port k8sd_port ready_timeout;;
        distribution = c.k8s.distribution.snap, datastore = c.k8s.datastore().to_string());
    put!("workloads", c.workloads; drain_timeout keep_images; failover);
    let mut addresses = Vec::from_iter(&c.addresses);
    addresses.sort_by_key(|address| address.ip);
    put!("address", c;;; ip = Vec::from_iter(addresses.iter().map(|a| format!("{}/{}", a.ip, a.prefix))),
        nic = Vec::from_iter(addresses.iter().map(|a| a.nic.as_deref())));

    let given = |secret: &Option<String>| secret.as_ref().map(|_| "given");
    let repository = c.backup.repository.as_ref();
    put!("backup", c.backup; time directory keep keep_daily keep_weekly keep_monthly keep_files append_only freeze_timeout; schedule verify; command = given(&c.backup.command),
        repository = repository.map(|own| if own.location.contains("://") && own.location.contains('@') || crate::find_possible_password(&own.location).is_some() { "given" } else { &own.location }),
        password_file = repository.map(|_| "given"), environment_file = repository.and_then(|own| own.environment_file.as_ref()).map(|_| "given"));
    put!("notify", c.notify; after interval repeat;; command = given(&c.notify.command), webhook = given(&c.notify.webhook));
    let options = c
        .peer
        .ssh_options
        .iter()
        .filter_map(|option| option.split(['=', ' ', '\t']).next());
    put!("peer", c.peer; ssh_user ssh_port connect_timeout silent_timeout;; ssh_options = Vec::from_iter(options));
    put!("agent", c.agent; watchdog health_interval move_after keep_backups; log_level repair);
    put!("hooks", c.hooks; fence_peer_deadline resync_deadline copies copy_dir alert_command alert_attribute;
        no_copy on_local_io_error on_pri_lost on_pri_lost_after_sb on_pri_on_incon_degr on_out_of_sync on_quorum_lost);
    put!("metrics", c.metrics; textfile);
    facts
}
