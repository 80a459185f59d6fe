//! Warnings about values that are well-formed, and cannot do what their writer meant.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use crate::application::FloatingAddress;
use crate::diag::Diagnostics;
use crate::reader::{Fault, Reader};
use crate::schema::Config;
use crate::shell_line::{find_unfinished, list_unset};
use crate::webhook::Webhook;
use crate::{keys, units};

const READS_UNSET: &str = "it reads a variable that nothing sets";
const BACKUP_VARIABLES: [&str; 1] = ["BACKUP_NAME"];

pub(super) fn warn(r: &mut Reader<'_>, c: &Config) {
    warn_of_foreign_addresses(r, c);
    warn_of_idle_tables(r, c);
    warn_of_moments(r, c);
    warn_of_slips(
        r,
        "backup.command",
        c.backup.command.as_deref(),
        &BACKUP_VARIABLES,
        "what its unit sets (`systemctl edit two-node-ha-backup`)",
    );
    warn_of_slips(
        r,
        "notify.command",
        c.notify.command.as_deref(),
        &["SUBJECT", "SEVERITY"],
        "no variable of its unit",
    );
    warn_of_forgotten_level(r, c);
    if let Some(Err(why)) = c.notify.webhook.as_deref().map(Webhook::parse) {
        r.warning_at("notify.webhook", 0, Fault::from(why));
    }
}

/// Without `nic`, the resource agent looks for an interface in the address's network.
fn warn_of_foreign_addresses(r: &mut Reader<'_>, c: &Config) {
    if !r.usable(&["address.ip", "address.nic", "node.address"]) {
        return;
    }
    let own: Vec<IpAddr> = c.nodes.iter().flat_map(|node| node.addresses()).collect();
    for (index, address) in c.addresses.iter().enumerate() {
        // The file says nothing about the networks of another family.
        let is_comparable = own.iter().any(|ip| ip.is_ipv4() == address.ip.is_ipv4());
        if address.nic.is_none()
            && is_comparable
            && !own.iter().any(|ip| is_in_network(address, *ip))
        {
            let fault = Fault::from(format!(
                "{}/{} lies in no network that this file gives the nodes, so Pacemaker may find no interface for it",
                address.ip, address.prefix
            ))
            .public("it lies in no network of the nodes")
            .help("correct it; or, if the nodes have that network too, name its interface as `nic`");
            r.warning_at("address.ip", index, fault);
        }
    }
}

fn is_in_network(network: &FloatingAddress, ip: IpAddr) -> bool {
    let common = match (network.ip, ip) {
        (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
        (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
        _ => return false,
    };
    common >= network.prefix.into()
}

/// A table that is filled in, but for the key that switches it on.
fn warn_of_idle_tables(r: &mut Reader<'_>, c: &Config) {
    let is_absent = |r: &Reader<'_>, key| !r.given(key, 0) && r.absence_is_error(key);
    let times = [
        ("notify.after", c.notify.after),
        ("notify.interval", c.notify.interval),
        ("notify.repeat", c.notify.repeat),
    ];
    // Defaults that are spelled out say nothing of what is wanted.
    let default = |key| units::duration(keys::key(key)?.default?.trim_matches('"')).ok();
    let chosen = times
        .into_iter()
        .find(|(key, time)| r.usable(&[key]) && default(key) != Some(*time));
    let is_off = is_absent(r, "notify.command") && is_absent(r, "notify.webhook");
    if let Some((key, _)) = chosen.filter(|_| is_off) {
        let fault =
            Fault::from("there is neither a `command` nor a `webhook`, so nobody is notified")
                .help("add one of them, or remove the table");
        r.warning_at(key, 0, fault);
    }
}

/// These keys have no minimum, because 0 has a meaning. What they wait for takes seconds, so `ms` is a slip for `m` or `s`.
fn warn_of_moments(r: &mut Reader<'_>, c: &Config) {
    let storage = c.storage.as_ref().map(|storage| storage.stop_timeout);
    for (key, time) in [
        ("pacemaker.failure_timeout", c.pacemaker.failure_timeout),
        ("fencing.voter_head_start", c.fencing.voter_head_start),
        ("workloads.drain_timeout", c.workloads.drain_timeout),
        ("storage.stop_timeout", storage.unwrap_or_default()),
    ] {
        if !time.is_zero() && time < Duration::from_secs(1) {
            let fault = Fault::from(format!(
                "`{key}` ({}) is below a second, and what it waits for takes longer",
                units::format_duration(time)
            ))
            .public("it is below a second")
            .help("`ms` are milliseconds: write `s` or `min`, or 0");
            r.warning_at(key, 0, fault);
        }
    }
}

fn warn_of_slips(
    r: &mut Reader<'_>,
    key: &'static str,
    line: Option<&str>,
    given: &[&str],
    of_unit: &str,
) {
    if let Some(why) = line.and_then(find_unfinished) {
        let fault = Fault::from(format!("the shell cannot parse this command: {why}"))
            .public("the shell cannot parse it")
            .help("try it as `sh -n -c '…'`");
        r.warning_at(key, 0, fault);
    } else if line.is_some_and(|line| !list_unset(line, given).is_empty()) {
        let fault = Fault::from("this command reads a variable that nothing sets")
            .public(READS_UNSET)
            .help(format!(
                "it gets ${}, the content on its standard input, and {of_unit}",
                given.join(", $")
            ));
        r.warning_at(key, 0, fault);
    }
}

/// Withdraws the warning about an unset variable of `backup.command` if `is_set` knows all that it concerns.
pub(crate) fn allow_backup_variables(
    warnings: &mut Diagnostics,
    c: &Config,
    is_set: impl Fn(&str) -> bool,
) {
    let line = c.backup.command.as_deref().unwrap_or_default();
    if list_unset(line, &BACKUP_VARIABLES).into_iter().all(is_set) {
        warnings.withdraw("backup.command", READS_UNSET);
    }
}

/// Both nodes have the same kinds of devices, and only one of them has a fallback among them.
fn warn_of_forgotten_level(r: &mut Reader<'_>, c: &Config) {
    if !r.usable(&[
        "fencing.device.level",
        "fencing.device.node",
        "fencing.device.agent",
    ]) {
        return;
    }
    let mut both = c.nodes.each_ref().map(|node| {
        let devices = || {
            c.fencing
                .devices
                .iter()
                .filter(|device| device.node == node.name)
        };
        let mut agents: Vec<_> = devices().map(|device| &device.agent).collect();
        agents.sort();
        let levels: BTreeSet<_> = devices().map(|device| device.level).collect();
        (levels.len(), &node.name, agents)
    });
    both.sort();
    let [(fewer, node, agents), (more, other, others)] = both;
    let last = c
        .fencing
        .devices
        .iter()
        .rposition(|device| device.node == *node);
    if let Some(index) = last.filter(|_| fewer < more && agents == others) {
        let fault = Fault::from(format!(
            "all devices of one level have to succeed, and `{node}` has {fewer} where `{other}` has {more} levels of \
             the same devices"
        ))
        .public("one node has fewer levels of the same fence devices")
        .help("give a fallback its own `level`, such as level = 2");
        r.warning_at("fencing.device.level", index, fault);
    }
}
