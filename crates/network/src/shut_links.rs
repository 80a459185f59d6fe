//! Keeps Corosync off a link, and DRBD from its peer, by routing rules on this node. They end with the boot.
//!
//! All other packets pass: the echo requests that measure the link, and ssh.

use std::net::IpAddr;

use two_node_ha_command::Runner;
use two_node_ha_command::ip::name_family;
use two_node_ha_config::{Config, Node};

use crate::detour::{Error, Links, ip};

/// Before the rules of DRBD's isolation, which have their own life, and those of a detour.
const PRIORITY: &str = "3";
/// systemd-networkd removes all rules that it does not know, except those of the protocol `kernel`.
const OURS: [&str; 6] = ["priority", PRIORITY, "protocol", "kernel", "iif", "lo"];

/// What the rules keep off the network.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Shut {
    /// The peer's addresses that Corosync does not reach.
    pub links: Vec<IpAddr>,
    pub is_drbd_cut: bool,
}

/// Our rules, each with its family.
fn list_rules(runner: &dyn Runner, peer: &Node) -> Result<Vec<(&'static str, String)>, Error> {
    let mut families: Vec<_> = peer.addresses().into_iter().map(name_family).collect();
    families.dedup();
    let mut rules = Vec::new();
    for family in families {
        let said = ip(
            runner,
            &[family, "rule", "show", "priority", PRIORITY],
            "not supported",
        )?;
        let ours = said.lines().filter(|line| line.contains(" iif lo "));
        rules.extend(ours.map(|line| (family, line.to_owned())));
    }
    Ok(rules)
}

pub fn read(runner: &dyn Runner, peer: &Node) -> Result<Shut, Error> {
    let mut shut = Shut::default();
    for (_, rule) in list_rules(runner, peer)? {
        let after = |key| {
            rule.split_whitespace()
                .skip_while(|word| *word != key)
                .nth(1)
        };
        // Only Corosync has a range of ports. The protocol's name depends on /etc/protocols.
        match after("dport").or(after("sport")) {
            Some(ports) if ports.contains('-') => {
                shut.links
                    .extend(after("to").and_then(|to| to.parse::<IpAddr>().ok()));
            }
            Some(_) => shut.is_drbd_cut = true,
            None => {}
        }
    }
    Ok(shut)
}

fn add(runner: &dyn Runner, to: IpAddr, rule: &[&str]) -> Result<(), Error> {
    let begin = [name_family(to), "rule", "add", "to", &to.to_string()];
    ip(runner, &[&begin[..], &OURS, rule].concat(), "File exists").map(drop)
}

pub fn shut(runner: &dyn Runner, config: &Config, address: IpAddr) -> Result<(), Error> {
    let first = config.corosync.port;
    let ports = format!("{first}-{}", first.saturating_add(1));
    add(
        runner,
        address,
        &["ipproto", "17", "dport", &ports, "unreachable"],
    )?;
    if Links::of(config).is_none() {
        return Ok(());
    }
    // Echoes that took the detour would measure the other link.
    let icmp = if address.is_ipv4() { "1" } else { "58" };
    add(runner, address, &["ipproto", icmp, "table", "main"])
}

pub fn cut_drbd(runner: &dyn Runner, config: &Config, peer: &Node) -> Result<(), Error> {
    for volume in config.per_volume() {
        let port = volume.drbd.port.to_string();
        for end in ["dport", "sport"] {
            add(
                runner,
                peer.drbd_address,
                &["ipproto", "6", end, &port, "unreachable"],
            )?;
        }
    }
    Ok(())
}

pub fn open_all(runner: &dyn Runner, peer: &Node) -> Result<(), Error> {
    list_rules(runner, peer)?
        .into_iter()
        .try_for_each(|(family, _)| {
            ip(
                runner,
                &[&[family, "rule", "del"][..], &OURS].concat(),
                "No such file",
            )
            .map(drop)
        })
}
