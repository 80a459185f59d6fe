//! What a valid configuration means, in a few lines. No command and no webhook is shown: they may contain secrets.

use std::fmt::Write as _;
use std::time::Duration;

use two_node_ha_config::{
    Backing, Config, Distribution, FenceDevice, FencingMode, Transport, Volume, format_duration,
    format_size,
};

/// The line on the distribution. `unnamed` is the one that this node runs, if the file does not name it.
pub fn kubernetes(config: &Config, unnamed: Option<&Distribution>) -> String {
    let distribution = unnamed.unwrap_or(config.k8s.distribution);
    let added = unnamed.map_or(String::new(), |found| {
        format!("; `two-node-ha init` adds {}", found.setting().1)
    });
    format!(
        "\n    kubernetes: {} with {}{added}",
        distribution.title, distribution.datastore.database
    )
}

/// What a configuration means, in a few lines.
pub fn describe(c: &Config, hostname: Option<&str>) -> String {
    let mut out = format!("ok: cluster {}", c.cluster.name);
    for (i, node) in c.nodes.iter().enumerate() {
        out += if i == 0 { ", " } else { " + " };
        out += &format!("{} {}", node.name, node.address);
        if node.drbd_address != node.address {
            out += &format!(" (DRBD {})", node.drbd_address);
        }
    }
    let this = match (c.this_node(), hostname) {
        (Some(node), _) => format!("this host is {}", node.name),
        (None, Some(name)) => format!("this host, {name}, is neither"),
        (None, None) => "this host's name is not known".to_owned(),
    };
    let fencing = match c.fencing.mode {
        FencingMode::Stonith => {
            let nodes = c.nodes.each_ref().map(|node| levels(c, &node.name));
            format!("stonith by {}", nodes.join("; "))
        }
        FencingMode::Constraint => "by DRBD's constraint only".to_owned(),
        FencingMode::None => "none".to_owned(),
    };
    let corosync = match c.corosync.transport {
        Transport::Knet => format!(
            "knet, {} and {}",
            c.corosync.crypto_cipher, c.corosync.crypto_hash
        ),
        Transport::Udpu => "udpu in clear text".to_owned(),
    };
    let links = c.nodes[0].corosync_addresses.len();
    let plural = if links == 1 { "" } else { "s" };
    let _ = write!(
        out,
        ", {this}\n    volume: {}\n    storage: {}\n    corosync: {corosync}, {links} link{plural}, port {}\n    fencing: {fencing}",
        describe_volume(&c.volume),
        describe_storage(c),
        c.corosync.port,
    );
    if let Some(witness) = &c.witness {
        let (at, wait) = (witness.endpoint(), witness.fencing_wait().as_secs());
        let _ = write!(
            out,
            "\n    witness: {at}; a lost node counts as reset after {wait} s"
        );
    }
    for words in c.describe_pulled_plugs() {
        let _ = write!(out, "\n    pulled plug: {words}");
    }
    out += &describe_links(c);
    let _ = match c.agent.move_after {
        Duration::ZERO => write!(
            out,
            "\n    unfit voter: keeps its role, since agent.move_after is 0"
        ),
        delay => write!(
            out,
            "\n    unfit voter: hands over after {}",
            format_duration(delay)
        ),
    };
    let _ = write!(
        out,
        "\n    addresses: {}\n    backups: {}\n    notifications: {}",
        addresses(c),
        backups(c),
        notifications(c)
    );
    out
}

/// What the loss of the switch or of a port does, unless there is nothing to say.
fn describe_links(c: &Config) -> String {
    let seconds = c.nodes.each_ref().map(|node| {
        let mut links = node.corosync_addresses.iter();
        links
            .find(|one| **one != node.address)
            .filter(|_| node.corosync_addresses.len() > 1)
    });
    match seconds {
        _ if c.nodes[0].cable_address.is_some() => "\n    second cable: DRBD, Corosync and the agents outlast the loss of the switch, of a port or of the cable, if that has a subnet of its own; `two-node-ha doctor` checks it".into(),
        [Some(one), Some(two)] => format!(
            "\n    second cable: Corosync has it, but {} one link. A voter whose port on the switch is dead keeps its role, and no \
             client is served. To mend that, {}; see two-node-ha(8), section SECOND CABLE",
            if c.nodes[0].drbd_address == *one { "the agents depend on the switch, and DRBD on" } else { "DRBD and the agents depend on" },
            match one.is_ipv4() == c.nodes[0].address.is_ipv4() && c.nodes[0].corosync_addresses.contains(&c.nodes[0].address) {
                true => format!("also write cable_address = \"{one}\" for {} and cable_address = \"{two}\" for {}", c.nodes[0].name, c.nodes[1].name),
                false => "give each node a cable_address of the family of its address, in place of corosync_addresses".into(),
            }
        ),
        _ if c.witness.is_some() => "\n    switch: a restart of the only one resets both nodes, except after `two-node-ha maintenance on`. A second \
                cable between the nodes prevents that: node.cable_address".into(),
        _ => String::new(),
    }
}

fn describe_volume(v: &Volume) -> String {
    let backing = match &v.backing {
        Backing::File {
            path,
            symlink,
            size,
            ..
        } => format!(
            "file {} of {} as {}",
            path.display(),
            format_size(*size),
            symlink.display()
        ),
        Backing::Device(device) => format!("device {}", device.display()),
    };
    format!(
        "DRBD {} {} over {backing}, {} on {}",
        v.resource,
        v.device.display(),
        v.fstype,
        v.mount_point.display()
    )
}

fn describe_storage(c: &Config) -> String {
    let Some(storage) = &c.storage else {
        return "off".into();
    };
    format!(
        "{}, port {}; {}class {}, which {} the data of a deleted claim",
        describe_volume(&storage.volume),
        storage.port,
        if storage.default_class != Some(false) {
            "the default "
        } else {
            ""
        },
        storage.class,
        if storage.deletes { "DELETES" } else { "keeps" }
    )
}

/// The devices of a node, in the order in which they are tried.
fn levels(c: &Config, node: &str) -> String {
    let mut devices: Vec<_> = c
        .fencing
        .devices
        .iter()
        .filter(|d| d.node == node)
        .collect();
    devices.sort_by_key(|device| device.level);
    let agents = |level: &[&FenceDevice]| {
        let agents: Vec<_> = level.iter().map(|device| device.agent.as_str()).collect();
        agents.join(" AND ")
    };
    let levels: Vec<_> = devices
        .chunk_by(|a, b| a.level == b.level)
        .map(agents)
        .chain(c.witness.as_ref().map(|_| "the watchdog".to_owned()))
        .collect();
    format!("{} for {node}", levels.join(", or else "))
}

fn addresses(c: &Config) -> String {
    let all = c.addresses.iter().map(|address| {
        let nic = address.nic.as_ref().map(|nic| format!(" on {nic}"));
        format!(
            "{}/{}{}",
            address.ip,
            address.prefix,
            nic.unwrap_or_default()
        )
    });
    match all.collect::<Vec<_>>().join(", ") {
        all if all.is_empty() => "none follows the voter".into(),
        all => all,
    }
}

fn backups(c: &Config) -> String {
    let backup = &c.backup;
    let Some(when) = backup.schedule.calendar() else {
        return "off".into();
    };
    let mut when = when.to_owned();
    when.extend(backup.time.iter().map(|time| format!(" at {time}")));
    let periods = [
        (backup.keep_daily, "daily"),
        (backup.keep_weekly, "weekly"),
        (backup.keep_monthly, "monthly"),
    ];
    let older: String = (periods.iter().filter(|(count, _)| *count > 0))
        .map(|(count, period)| format!(" and {count} {period}"))
        .collect();
    let elsewhere = match (&backup.command, &backup.repository) {
        (Some(_), Some(_)) => "to backup.command, and with the claims to backup.repository",
        (None, Some(_)) => "and with the claims to backup.repository",
        (Some(_), None) => "and to backup.command",
        (None, None) => "and nowhere else",
    };
    if !backup.keep_files {
        return format!(
            "{when}, {}; no file stays on a node",
            elsewhere.trim_start_matches("and ")
        );
    }
    format!(
        "{when}, the last {}{older} in {}, {elsewhere}",
        backup.keep,
        backup.directory.display()
    )
}

fn notifications(c: &Config) -> String {
    let ways = match (&c.notify.command, &c.notify.webhook) {
        (None, None) => return "off".into(),
        (Some(_), None) => "notify.command",
        (None, Some(_)) => "notify.webhook",
        (Some(_), Some(_)) => "notify.command and notify.webhook",
    };
    format!("by {ways}, after {}", format_duration(c.notify.after))
}
