//! The comparison of the two nodes' configurations.
//!
//! The file must be identical on both nodes. To check that, the agents exchange a flattened form of it ([`facts`]) at
//! every contact. The facts cross the network and appear in `two-node-ha plan --json`, so they contain no secrets. The
//! values of fence device parameters, ssh options, commands and URLs are omitted, since even a hash would reveal a short
//! password.

use std::collections::BTreeMap;
use std::fmt::{Debug, Display};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::parse::REMOUNT_RO_ON_ERROR;
use crate::schema::{Backing, Config, Storage};
use crate::units::{format_duration, format_size};
use crate::witness::Witness;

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

/// Flattens a configuration into key-value pairs for comparison. Omits only which of the two nodes is the local one.
#[must_use]
pub fn facts(config: &Config) -> Facts {
    let mut facts = Collected(Facts::new());
    nodes(&mut facts, config);
    volume(&mut facts, config);
    replication(&mut facts, config);
    cluster(&mut facts, config);
    fencing(&mut facts, config);
    witness(&mut facts, config);
    k8s(&mut facts, config);
    agents(&mut facts, config);
    application(&mut facts, config);
    upkeep(&mut facts, config);
    storage(&mut facts, config);
    facts.0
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
        // These keys only affect how one node creates and accesses its backing file, or what one node has configured in
        // Pacemaker.
        "volume.size" | "volume.direct_io" | "volume.mount_options" => false,
        key => key.starts_with("node.") || key.starts_with("volume."),
    }
}

struct Collected(Facts);

impl Collected {
    fn put(&mut self, key: impl Into<String>, value: impl Display) {
        self.0.insert(key.into(), value.to_string());
    }

    fn time(&mut self, key: &str, value: Duration) {
        self.put(key, format_duration(value));
    }

    fn list<T: Display>(&mut self, key: impl Into<String>, values: &[T]) {
        let words: Vec<String> = values.iter().map(T::to_string).collect();
        self.put(key, some_or_none(words.join(", ")));
    }

    /// Adds an enum variant in kebab-case, as the TOML file spells it.
    fn choice(&mut self, key: &str, value: impl Debug) {
        let mut words = String::new();
        for c in format!("{value:?}").chars() {
            if c.is_ascii_uppercase() && !words.is_empty() {
                words.push('-');
            }
            words.push(c.to_ascii_lowercase());
        }
        self.put(key, words);
    }
}

fn some_or_none(text: String) -> String {
    if text.is_empty() {
        "none".to_owned()
    } else {
        text
    }
}

fn optional<T>(value: Option<T>, words: impl FnOnce(T) -> String) -> String {
    value.map_or_else(|| "none".to_owned(), words)
}

fn nodes(facts: &mut Collected, config: &Config) {
    let mut names: Vec<&str> = config.nodes.iter().map(|n| n.name.as_str()).collect();
    names.sort_unstable();
    facts.list("node", &names);
    for node in &config.nodes {
        let key = |name: &str| format!("node.{}.{name}", node.name);
        facts.put(key("name"), &node.name);
        facts.put(key("hostname"), &node.hostname);
        facts.put(key("address"), node.address);
        facts.put(key("drbd_address"), node.drbd_address);
        facts.list(key("corosync_addresses"), &node.corosync_addresses);
        facts.put(key("id"), node.id);
    }
}

fn volume(facts: &mut Collected, config: &Config) {
    let volume = &config.volume;
    facts.put("volume.resource", &volume.resource);
    facts.put("volume.device", volume.device.display());
    let (file, device, symlink, size, direct_io) = match &volume.backing {
        Backing::File {
            path,
            symlink,
            size,
            direct_io,
        } => (
            Some(path),
            None,
            Some(symlink),
            Some(*size),
            Some(*direct_io),
        ),
        Backing::Device(path) => (None, Some(path), None, None, None),
    };
    for (key, path) in [
        ("volume.backing_file", file),
        ("volume.backing_device", device),
        ("volume.loop_symlink", symlink),
    ] {
        facts.put(key, optional(path, |path| path.display().to_string()));
    }
    facts.put("volume.size", optional(size, format_size));
    facts.put(
        "volume.direct_io",
        optional(direct_io, |yes| yes.to_string()),
    );
    facts.put("volume.mount_point", volume.mount_point.display());
    facts.put("volume.fstype", &volume.fstype);
    // The default of release dae1d40 lacks `errors=remount-ro`. Ignore that option, so that the same file compares
    // equal across versions.
    let options = volume.mount_options.iter();
    let options: Vec<_> = options.filter(|o| *o != REMOUNT_RO_ON_ERROR).collect();
    facts.list("volume.mount_options", &options);
}

fn replication(facts: &mut Collected, config: &Config) {
    let drbd = &config.drbd;
    facts.put("drbd.port", drbd.port);
    facts.choice("drbd.after_sb_0pri", drbd.after_sb_0pri);
    facts.choice("drbd.after_sb_1pri", drbd.after_sb_1pri);
    facts.choice("drbd.after_sb_2pri", drbd.after_sb_2pri);
    facts.choice("drbd.verify", drbd.verify);
    facts.put("drbd.verify_alg", &drbd.verify_alg);
    facts.put("drbd.cram_hmac_alg", &drbd.cram_hmac_alg);
    let secret = drbd.shared_secret_file.as_ref();
    facts.put(
        "drbd.shared_secret_file",
        optional(secret, |path| path.display().to_string()),
    );
    facts.put(
        "drbd.resync_max_rate",
        optional(drbd.resync_max_rate, format_size),
    );
    facts.put("drbd.resync_min_rate", format_size(drbd.resync_min_rate));
}

fn cluster(facts: &mut Collected, config: &Config) {
    facts.put("cluster.name", &config.cluster.name);
    let corosync = &config.corosync;
    facts.choice("corosync.transport", corosync.transport);
    facts.put("corosync.port", corosync.port);
    facts.put("corosync.crypto_cipher", &corosync.crypto_cipher);
    facts.put("corosync.crypto_hash", &corosync.crypto_hash);
    facts.time("corosync.token", corosync.token);
    facts.time("corosync.consensus", corosync.consensus);
    let p = &config.pacemaker;
    facts.put("pacemaker.drbd_resource", &p.drbd_resource);
    facts.put("pacemaker.drbd_clone", &p.drbd_clone);
    facts.put("pacemaker.fs_resource", &p.fs_resource);
    facts.put("pacemaker.failover_resource", &p.failover_resource);
    facts.time("pacemaker.monitor_promoted", p.monitor_promoted);
    facts.time("pacemaker.monitor_unpromoted", p.monitor_unpromoted);
    facts.time("pacemaker.promote_timeout", p.promote_timeout);
    facts.time("pacemaker.failover_start_timeout", p.failover_start_timeout);
    facts.time("pacemaker.failover_stop_timeout", p.failover_stop_timeout);
    facts.put("pacemaker.migration_threshold", p.migration_threshold);
    facts.time("pacemaker.failure_timeout", p.failure_timeout);
    facts.put("pacemaker.no_quorum_policy", &p.no_quorum_policy);
}

fn fencing(facts: &mut Collected, config: &Config) {
    let fencing = &config.fencing;
    facts.choice("fencing.mode", fencing.mode);
    facts.put(
        "fencing.promote_without_fencing",
        fencing.promote_without_fencing,
    );
    facts.time("fencing.voter_head_start", fencing.voter_head_start);
    let mut names: Vec<&str> = fencing.devices.iter().map(|d| d.name.as_str()).collect();
    names.sort_unstable();
    facts.list("fencing.device", &names);
    for device in &fencing.devices {
        let key = |name: &str| format!("fencing.device.{}.{name}", device.name);
        facts.put(key("name"), &device.name);
        facts.put(key("agent"), &device.agent);
        facts.put(key("node"), &device.node);
        let params: Vec<&str> = device.params.keys().map(String::as_str).collect();
        facts.list(key("params"), &params);
        facts.put(key("level"), device.level);
        facts.put(key("delay"), format_duration(device.delay));
    }
}

fn witness(facts: &mut Collected, config: &Config) {
    let mut put = |key, words: fn(&Witness) -> String| {
        facts.put(key, optional(config.witness.as_ref(), words));
    };
    put("witness.address", |w| w.address.to_string());
    put("witness.port", |w| w.port.to_string());
    put("witness.timeout", |w| format_duration(w.timeout));
    put("witness.watchdog", |w| {
        optional(w.watchdog.as_ref(), |path| path.display().to_string())
    });
}

fn storage(facts: &mut Collected, config: &Config) {
    let mut put = |key, words: fn(&Storage) -> String| {
        facts.put(key, optional(config.storage.as_ref(), words));
    };
    put("storage.backing_file", |s| {
        optional(s.volume.backing.size(), |_| {
            s.volume.backing.path().display().to_string()
        })
    });
    put("storage.backing_device", |s| {
        s.volume.backing.device().display().to_string()
    });
    put("storage.size", |s| {
        optional(s.volume.backing.size(), format_size)
    });
    put("storage.resource", |s| s.volume.resource.clone());
    put("storage.device", |s| s.volume.device.display().to_string());
    put("storage.port", |s| s.port.to_string());
    put("storage.mount_point", |s| {
        s.volume.mount_point.display().to_string()
    });
    put("storage.class", |s| s.class.clone());
    put("storage.default_class", |s| s.default_class.to_string());
    put("storage.reclaim", |s| {
        if s.deletes { "delete" } else { "retain" }.into()
    });
    put("storage.stop_timeout", |s| format_duration(s.stop_timeout));
}

fn k8s(facts: &mut Collected, config: &Config) {
    let k8s = &config.k8s;
    facts.put("k8s.distribution", k8s.distribution.snap);
    facts.put("k8s.datastore", k8s.datastore());
    facts.put("k8s.etcd_dir", k8s.etcd_dir.display());
    facts.put("k8s.etcd_port", k8s.etcd_port);
    facts.put("k8s.pki_dir", k8s.pki_dir.display());
    facts.put("k8s.snap", &k8s.snap);
    facts.put("k8s.snap_channel", &k8s.snap_channel);
    facts.list("k8s.services", &k8s.services);
    facts.list("k8s.datastore_services", &k8s.datastore_services);
    facts.put("k8s.k8s_dqlite_dir", k8s.k8s_dqlite_dir.display());
    facts.put("k8s.k8sd_dir", k8s.k8sd_dir.display());
    facts.put("k8s.kubectl_path", k8s.kubectl_path.display());
    facts.put("k8s.kubeconfig", k8s.kubeconfig.display());
    facts.put("k8s.k8s_dqlite_port", k8s.k8s_dqlite_port);
    facts.put("k8s.k8sd_port", k8s.k8sd_port);
    facts.time("k8s.ready_timeout", k8s.ready_timeout);
}

fn application(facts: &mut Collected, config: &Config) {
    facts.choice("workloads.failover", config.workloads.failover);
    facts.time("workloads.drain_timeout", config.workloads.drain_timeout);
    let mut addresses: Vec<_> = config.addresses.iter().collect();
    addresses.sort_by_key(|address| address.ip);
    let (ips, nics): (Vec<_>, Vec<_>) = addresses
        .iter()
        .map(|a| {
            (
                format!("{}/{}", a.ip, a.prefix),
                a.nic.as_deref().unwrap_or("none"),
            )
        })
        .unzip();
    facts.list("address.ip", &ips);
    facts.list("address.nic", &nics);
}

fn upkeep(facts: &mut Collected, config: &Config) {
    let given = |secret: &Option<String>| optional(secret.as_ref(), |_| "given".to_owned());
    let (backup, notify) = (&config.backup, &config.notify);
    facts.choice("backup.schedule", backup.schedule);
    facts.put("backup.directory", backup.directory.display());
    facts.put("backup.keep", backup.keep);
    facts.put("backup.command", given(&backup.command));
    facts.put("notify.command", given(&notify.command));
    facts.put("notify.webhook", given(&notify.webhook));
    facts.time("notify.after", notify.after);
    facts.time("notify.interval", notify.interval);
    facts.time("notify.repeat", notify.repeat);
}

fn agents(facts: &mut Collected, config: &Config) {
    let peer = &config.peer;
    facts.put("peer.ssh_user", &peer.ssh_user);
    facts.put("peer.ssh_port", peer.ssh_port);
    let options: Vec<&str> = peer
        .ssh_options
        .iter()
        .filter_map(|option| option.split(['=', ' ', '\t']).next())
        .collect();
    facts.list("peer.ssh_options", &options);
    facts.time("peer.connect_timeout", peer.connect_timeout);
    facts.time("peer.silent_timeout", peer.silent_timeout);
    let agent = &config.agent;
    facts.choice("agent.log_level", agent.log_level);
    facts.time("agent.watchdog", agent.watchdog);
    facts.time("agent.health_interval", agent.health_interval);
    facts.put("agent.keep_backups", agent.keep_backups);
    facts.choice("agent.repair", agent.repair);
    let hooks = &config.hooks;
    facts.time("hooks.fence_peer_deadline", hooks.fence_peer_deadline);
    facts.time("hooks.resync_deadline", hooks.resync_deadline);
    facts.choice("hooks.no_copy", hooks.no_copy);
    facts.put("hooks.copies", hooks.copies);
    facts.put("hooks.copy_dir", hooks.copy_dir.display());
    let command = hooks.alert_command.as_ref();
    facts.put(
        "hooks.alert_command",
        optional(command, |path| path.display().to_string()),
    );
    facts.put(
        "hooks.alert_attribute",
        optional(hooks.alert_attribute.as_ref(), Clone::clone),
    );
    facts.choice("hooks.on_local_io_error", hooks.on_local_io_error);
    facts.choice("hooks.on_pri_lost", hooks.on_pri_lost);
    facts.choice("hooks.on_pri_lost_after_sb", hooks.on_pri_lost_after_sb);
    facts.choice("hooks.on_pri_on_incon_degr", hooks.on_pri_on_incon_degr);
    facts.choice("hooks.on_out_of_sync", hooks.on_out_of_sync);
    facts.choice("hooks.on_quorum_lost", hooks.on_quorum_lost);
    let textfile = config.metrics.textfile.as_ref();
    facts.put(
        "metrics.textfile",
        optional(textfile, |path| path.display().to_string()),
    );
}
