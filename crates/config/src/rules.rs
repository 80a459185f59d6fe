//! Validation across keys. Each rule applies only if the values that it compares are valid themselves, and points at
//! the one that is more likely the mistake.

pub(crate) mod devices;
pub(crate) mod floors;
pub(crate) mod futile;
pub(crate) mod host;
mod lasting;
pub(crate) mod network;
mod paths;
mod places;
pub(crate) mod storage;
mod times;
mod witness;

use std::path::Path;

use crate::reader::{Fault, Reader};
use crate::schema::{AfterSb, Config, FencingMode, LossAction, NoCopyPolicy, Transport};
use crate::suggest;

/// Applies all rules, with the warnings.
pub(crate) fn check(r: &mut Reader<'_>, c: &Config) {
    network::check(r, c);
    network::warnings(r, c);
    paths::check(r, c);
    times::check(r, c);
    names(r, c);
    corosync(r, c);
    fencing(r, c);
    devices::check(r, c);
    witness::check(r, c);
    storage::check(r, c);
    services(r, c);
    losses(r, c);
    resync_rates(r, c);
    copies(r, c);
    warnings(r, c);
    futile::warn(r, c);
    places::warn(r, c);
}

/// Reports a node count other than two, at the first surplus node or at the end of the file.
pub(crate) fn node_count(r: &mut Reader<'_>, count: usize) {
    let fault = match count {
        0 => Fault::from("there is no [[node]]; a cluster has exactly two"),
        1 => Fault::from("there is only one [[node]]; a cluster has exactly two"),
        n => Fault::from(format!(
            "there are {n} [[node]] tables; a cluster has exactly two"
        )),
    };
    let fault = match count {
        0 | 1 => fault.help("add a [[node]] with its name and address"),
        _ => fault,
    };
    r.error_at("node", count.saturating_sub(1).min(2), fault);
}

/// `/dev/drbdN`.
pub(crate) fn drbd_device(text: &str) -> Result<(), Fault> {
    // Linux has 20 bits for a minor.
    match minor(Path::new(text)) {
        Some(n) if n < 1 << 20 && text == format!("/dev/drbd{n}") => Ok(()),
        _ => Err(Fault::from(format!(
            "`{text}` is not /dev/drbd and a minor number"
        ))),
    }
}

/// `N` of `/dev/drbdN`.
pub(crate) fn minor(device: &Path) -> Option<u32> {
    device.to_str()?.strip_prefix("/dev/drbd")?.parse().ok()
}

/// Checks that the volume has either a file or a device.
pub(crate) fn backing(r: &mut Reader<'_>) {
    let backing = ["volume.backing_file", "volume.backing_device"];
    let [file, device] = backing.map(|key| r.given(key, 0));
    if file && device {
        let line = r.line("volume.backing_file", 0);
        r.mark_unusable("volume.backing_file", 0);
        let fault = Fault::from("the volume is either in a file or on a device, not in both")
            .help(format!("remove this line or line {line}"));
        r.error_at("volume.backing_device", 0, fault);
    } else if !file && !device && backing.iter().all(|key| r.absence_is_error(key)) {
        let fault = Fault::from("[volume] lacks its `backing_file` or `backing_device`").help(
            "add, for example, backing_file = \"/opt/drbd0-backstore\" or backing_device = \"/dev/vg0/drbd0\"",
        );
        r.error_at("volume.backing_file", 0, fault);
        r.mark_unusable("volume.backing_file", 0);
    } else if device {
        for path in ["volume.loop_symlink", "volume.size", "volume.direct_io"] {
            if r.given(path, 0) {
                let name = path.trim_start_matches("volume.");
                let fault = Fault::from(format!("`{name}` means nothing for a backing_device"))
                    .help("it is for the loop device of a backing_file; remove it");
                r.error_at(path, 0, fault);
            }
        }
    }
}

/// Checks that node names, host names, node ids and Pacemaker resource names are unique.
fn names(r: &mut Reader<'_>, c: &Config) {
    let [a, b] = &c.nodes;
    if a.name == b.name && r.usable(&["node.name"]) {
        r.error_at(
            "node.name",
            1,
            format!("both nodes are called `{}`", a.name),
        );
    } else if a.hostname == b.hostname && r.usable(&["node.name", "node.hostname"]) {
        let fault = Fault::from(format!("both nodes have the host name `{}`", a.hostname));
        let at = usize::from(r.given("node.hostname", 1));
        r.error_at("node.hostname", at, fault);
    }
    if a.id == b.id && r.usable(&["node.id"]) {
        let at = usize::from(r.given("node.id", 1));
        let fault = Fault::from(format!("both nodes have the id {}", a.id)).help(
            "a node without an `id` has 1 if it is the first of the file, 2 if it is the second",
        );
        r.error_at("node.id", at, fault);
    }

    // Pacemaker has one name space for all of these.
    let p = &c.pacemaker;
    let mut taken: Vec<(&str, &'static str, usize)> = Vec::new();
    let resources = [
        (p.drbd_resource.as_str(), "pacemaker.drbd_resource"),
        (&p.drbd_clone, "pacemaker.drbd_clone"),
        (&p.fs_resource, "pacemaker.fs_resource"),
        (&p.failover_resource, "pacemaker.failover_resource"),
    ];
    let resources = resources.into_iter().map(|(n, path)| (n, path, 0));
    let devices = c.fencing.devices.iter().enumerate();
    let devices = devices.map(|(i, d)| (d.name.as_str(), "fencing.device.name", i));
    for (name, path, index) in resources.chain(devices) {
        let other = taken.iter().find(|(n, _, _)| *n == name);
        if let Some((_, other, at)) = other {
            if r.usable(&[other, path, "fencing.device.node"]) {
                // The error points at a name that the file gives, and not at a default.
                let ((here, i), (other, at)) = if r.given(path, index) || !r.given(other, *at) {
                    ((path, index), (*other, *at))
                } else {
                    ((*other, *at), (path, index))
                };
                let line = r.line(other, at);
                let fault = Fault::from(format!("two resources of Pacemaker are called `{name}`"))
                    .help(format!(
                        "the other is `{other}`, line {line}; each needs a name of its own"
                    ));
                r.error_at(here, i, fault);
            }
        }
        taken.push((name, path, index));
    }
}

fn corosync(r: &mut Reader<'_>, c: &Config) {
    let crypto = [
        ("corosync.crypto_cipher", &c.corosync.crypto_cipher),
        ("corosync.crypto_hash", &c.corosync.crypto_hash),
    ];
    for (path, value) in crypto {
        if !r.usable(&[path, "corosync.transport"]) {
            continue;
        }
        let name = path.trim_start_matches("corosync.");
        match c.corosync.transport {
            Transport::Udpu if value != "none" => {
                let fault = Fault::from(format!("udpu cannot do {name} = \"{value}\""))
                    .help("use transport = \"knet\", which encrypts and authenticates");
                r.error_at(path, 0, fault);
            }
            Transport::Knet if value == "none" => {
                let fault = Fault::from(format!(
                    "knet without {name}: anybody on the network could stop the cluster"
                ))
                .help("remove the line; the default is safe");
                r.error_at(path, 0, fault);
            }
            Transport::Udpu | Transport::Knet => {}
        }
    }
    for (i, node) in c.nodes.iter().enumerate() {
        if c.corosync.transport == Transport::Udpu
            && node.cable_address.is_none()
            && node.corosync_addresses.len() > 1
            && r.usable(&["corosync.transport", "node.corosync_addresses"])
        {
            let fault = Fault::from("udpu has only one link")
                .help("leave one address, or use transport = \"knet\"");
            r.error_at("node.corosync_addresses", i, fault);
        }
    }
}

fn fencing(r: &mut Reader<'_>, c: &Config) {
    let mut named = c.nodes[0].name != c.nodes[1].name;
    for (i, device) in c.fencing.devices.iter().enumerate() {
        if c.node(&device.node).is_none()
            && c.nodes[0].name != c.nodes[1].name
            && r.usable(&["node.name", "fencing.device.node"])
        {
            named = false;
            let near = suggest::closest(&device.node, c.nodes.iter().map(|n| n.name.as_str()));
            let help = match near {
                Some(name) => format!("did you mean \"{name}\"?"),
                None => format!(
                    "the nodes are `{}` and `{}`",
                    c.nodes[0].name, c.nodes[1].name
                ),
            };
            let fault = Fault::from(format!("there is no node `{}`", device.node)).help(help);
            r.error_at("fencing.device.node", i, fault);
        }
    }
    if !named {
        r.mark_unusable("fencing.device.node", 0);
    }
    if c.fencing.mode == FencingMode::Stonith
        && c.witness.is_none()
        && r.absence_is_error("witness")
        && r.absence_is_error("fencing.device")
        && r.usable(&["fencing.mode", "fencing.device.node", "node.name"])
    {
        let lacking: Vec<_> = c
            .nodes
            .iter()
            .filter(|n| !c.fencing.devices.iter().any(|d| d.node == n.name))
            .map(|n| format!("`{}`", n.name))
            .collect();
        if !lacking.is_empty() {
            let fault = Fault::from(format!(
                "no fence device can power off {}",
                lacking.join(" or ")
            ))
            .help("add a [[fencing.device]] with `node` and `agent` for each, or a [witness]; or set mode = \"constraint\" in [fencing], and read what that costs");
            r.error_at("fencing.mode", 0, fault);
        }
    }
    if c.fencing.mode == FencingMode::Stonith
        && c.fencing.promote_without_fencing
        && r.usable(&["fencing.mode", "fencing.promote_without_fencing"])
    {
        let fault = Fault::from("`promote_without_fencing` contradicts mode = \"stonith\"")
            .help("remove it: a node that can be powered off is never assumed dead");
        r.error_at("fencing.promote_without_fencing", 0, fault);
    }
}

fn copies(r: &mut Reader<'_>, c: &Config) {
    if c.hooks.copies == 0
        && c.hooks.no_copy == NoCopyPolicy::Refuse
        && r.usable(&["hooks.copies", "hooks.no_copy"])
    {
        let fault = Fault::from("`copies = 0` and no_copy = \"refuse\" would refuse every resync")
            .help("without resyncs the other node's data is the only copy: keep at least one, or set no_copy = \"proceed\"");
        r.error_at("hooks.copies", 0, fault);
    }
}

fn services(r: &mut Reader<'_>, c: &Config) {
    if !r.usable(&["k8s.services", "k8s.datastore_services"]) {
        return;
    }
    // These services must be listed, or the database directories would be switched while a process uses them.
    for must in c.k8s.distribution.writers() {
        for (path, all) in [
            ("k8s.services", &c.k8s.services),
            ("k8s.datastore_services", &c.k8s.datastore_services),
        ] {
            if !all.iter().any(|s| s == must) {
                r.error_at(
                    path,
                    0,
                    format!("`{path}` lacks \"{must}\", which writes a database"),
                );
            }
        }
    }
    for idle in c.k8s.distribution.idle_services {
        if c.k8s.services.iter().any(|service| service == idle) {
            let fault = Fault::from(format!(
                "`{idle}` ends by itself, and would be started again without end"
            ));
            r.error_at("k8s.services", 0, fault.help("remove it from the list"));
        }
    }
    for service in &c.k8s.datastore_services {
        let is_reported = c.k8s.distribution.writers().any(|writer| writer == service);
        if !c.k8s.services.contains(service) && !is_reported {
            let fault = format!("the datastore service `{service}` is not in `services`");
            r.error_at("k8s.datastore_services", 0, fault);
        }
    }
}

/// Checks that the lower limit of the resync rate is not above the upper one.
fn resync_rates(r: &mut Reader<'_>, c: &Config) {
    let path = "drbd.resync_min_rate";
    let Some(max) = c.drbd.resync_max_rate else {
        return;
    };
    if c.drbd.resync_min_rate > max && r.usable(&[path, "drbd.resync_max_rate"]) {
        r.error_at(
            path,
            0,
            Fault::from("`resync_min_rate` is more than `resync_max_rate`"),
        );
    }
}

/// Requires `on_pri_lost_after_sb = "reboot"` with the policy `call-pri-lost-after-sb`. DRBD assumes that the handler
/// takes this node down; a handler that returns would leave both nodes disconnected, each with its own data.
fn losses(r: &mut Reader<'_>, c: &Config) {
    let policies = [
        ("drbd.after_sb_1pri", c.drbd.after_sb_1pri),
        ("drbd.after_sb_2pri", c.drbd.after_sb_2pri),
    ];
    let action = "hooks.on_pri_lost_after_sb";
    for (path, policy) in policies {
        if policy == AfterSb::CallPriLostAfterSb
            && c.hooks.on_pri_lost_after_sb != LossAction::Reboot
            && r.usable(&[path, action])
        {
            let fault = Fault::from(
                "`call-pri-lost-after-sb` needs a handler that takes the node down at once",
            )
            .help("write on_pri_lost_after_sb = \"reboot\" in [hooks], or use \"disconnect\" here");
            r.error_at(path, 0, fault);
        }
    }
}

/// Warns of values that are allowed but unsafe.
fn warnings(r: &mut Reader<'_>, c: &Config) {
    match c.fencing.mode {
        FencingMode::Stonith => {}
        FencingMode::Constraint => r.warning_at(
            "fencing.mode",
            0,
            Fault::from("a dead Corosync cannot be distinguished from a dead node")
                .help("use mode = \"stonith\" if a fence device is available"),
        ),
        FencingMode::None => r.warning_at(
            "fencing.mode",
            0,
            Fault::from(
                "in a partition both nodes can become primary, and one side's writes will be lost",
            )
            .help("use mode = \"stonith\" if a fence device is available"),
        ),
    }
    if c.fencing.promote_without_fencing {
        r.warning_at(
            "fencing.promote_without_fencing",
            0,
            "a node will become the voter without knowing that the other one is dead",
        );
    }
    if c.corosync.transport == Transport::Udpu {
        r.warning_at(
            "corosync.transport",
            0,
            Fault::from("udpu is neither encrypted nor authenticated: anybody on the network can stop the cluster")
                .help("use transport = \"knet\""),
        );
    }
    if c.pacemaker.no_quorum_policy == "ignore" {
        r.warning_at(
            "pacemaker.no_quorum_policy",
            0,
            Fault::from(
                "if the nodes start without reaching each other, both would run the database",
            )
            .help("use \"stop\": with two nodes a lone survivor has quorum anyway"),
        );
    }
    let discards = [
        ("drbd.after_sb_1pri", c.drbd.after_sb_1pri),
        ("drbd.after_sb_2pri", c.drbd.after_sb_2pri),
    ];
    for (path, policy) in discards {
        if policy != AfterSb::Disconnect {
            r.warning_at(
                path,
                0,
                Fault::from(
                    "after a split brain one side's writes are discarded without confirmation",
                )
                .help("use \"disconnect\" and let a person decide"),
            );
        }
    }
    lasting::warnings(r, c);
    devices::warnings(r, c);
}
