//! Rules for addresses and ports.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::reader::{Fault, Reader};
use crate::schema::{Config, FencingMode, Node, Transport};

const CABLE: &str = "node.cable_address";

pub(crate) fn check(r: &mut Reader<'_>, c: &Config) {
    cable(r, c);
    if r.usable(&[
        "node.address",
        CABLE,
        "node.drbd_address",
        "node.corosync_addresses",
    ]) {
        addresses(r, c);
        families(r, c);
    }
    links(r, c);
    ports(r, c);
    if r.usable(&["address.ip"]) {
        floating(r, c);
    }
}

/// Warns if only one node has a separate `drbd_address`.
pub(crate) fn warnings(r: &mut Reader<'_>, c: &Config) {
    let path = "node.drbd_address";
    // A `drbd_address` that repeats the address is treated as unset.
    let given = [0, 1].map(|i| c.nodes[i].drbd_address != c.nodes[i].address);
    if given[0] != given[1] && r.usable(&[path, CABLE]) {
        let at = usize::from(given[1]);
        let (with, without) = (&c.nodes[at], &c.nodes[1 - at]);
        let fault = Fault::from(format!(
            "only `{}` has a `drbd_address`: DRBD on `{}` has to reach it from {}",
            with.name, without.name, without.drbd_address
        ))
        .public("only one of the two nodes has it")
        .help(format!(
            "give `{}` its own address in that network, or neither node one",
            without.name
        ));
        r.warning_at(path, at, fault);
    }
}

/// Every address of a node with its key. Skips unset keys, which default to `address`.
fn all(r: &Reader<'_>, c: &Config, i: usize) -> Vec<(&'static str, IpAddr)> {
    let node = &c.nodes[i];
    let mut all = vec![("node.address", node.address)];
    all.extend(node.cable_address.map(|address| (CABLE, address)));
    if r.given("node.drbd_address", i) {
        all.push(("node.drbd_address", node.drbd_address));
    }
    if r.given("node.corosync_addresses", i) {
        let links = node.corosync_addresses.iter();
        all.extend(links.map(|a| ("node.corosync_addresses", *a)));
    }
    all
}

/// Checks that both nodes are on the second cable, that it can stand in for the first link, and that Corosync watches both.
fn cable(r: &mut Reader<'_>, c: &Config) {
    if !r.usable(&[
        "node.address",
        CABLE,
        "node.corosync_addresses",
        "corosync.transport",
    ]) {
        return;
    }
    for (i, node) in c.nodes.iter().enumerate() {
        let (Some(own), other) = (node.cable_address, &c.nodes[1 - i]) else {
            continue;
        };
        let (what, help) = if other.cable_address.is_none() {
            (
                "only one of the two nodes has a `cable_address`",
                "give the other node the address of its end of the cable",
            )
        } else if own == node.address {
            (
                "`cable_address` is the node's `address`",
                "the cable needs a subnet of its own",
            )
        } else if own.is_ipv4() != node.address.is_ipv4() {
            (
                "`cable_address` and `address` are of different families",
                "each link carries the other's traffic when that fails, so use one family for both",
            )
        } else if c.corosync.transport == Transport::Udpu {
            (
                "udpu cannot use a second cable",
                "use transport = \"knet\" in [corosync]",
            )
        } else if ![node.address, own]
            .iter()
            .all(|one| node.corosync_addresses.contains(one))
        {
            (
                "`corosync_addresses` lacks the node's `address` or its `cable_address`",
                "remove `corosync_addresses`: Corosync then uses both",
            )
        } else {
            continue;
        };
        r.error_at(CABLE, i, Fault::from(what).help(help));
        r.mark_unusable(CABLE, i);
    }
}

/// Checks that the nodes have no address in common.
fn addresses(r: &mut Reader<'_>, c: &Config) {
    let first = all(r, c, 0);
    for (path, address) in all(r, c, 1) {
        if first.iter().any(|(_, a)| *a == address) {
            r.error_at(path, 1, format!("both nodes have the address {address}"));
        }
    }
}

/// Checks that each `[[address]]` is free: Pacemaker removes it from the node that is not the voter.
fn floating(r: &mut Reader<'_>, c: &Config) {
    const PATH: &str = "address.ip";
    let mut seen = BTreeSet::new();
    for (index, address) in c.addresses.iter().enumerate() {
        let ip = address.ip;
        let has_it = |n: &&Node| n.addresses().contains(&ip);
        if let Some(node) = c.nodes.iter().find(has_it) {
            let fault = Fault::from(format!(
                "{ip} is an address of `{}`, which would lose it",
                node.name
            ))
            .public("it is a node's own address")
            .help("choose an address that no machine has");
            r.error_at(PATH, index, fault);
        } else if !seen.insert(ip) {
            r.error_at(PATH, index, format!("{ip} is in two [[address]] tables"));
        }
    }
    if !c.addresses.is_empty() && c.fencing.mode != FencingMode::Stonith {
        let fault = Fault::from(
            "without a fence device, both nodes can have this address after they lose contact",
        )
        .public("without a fence device, both nodes can have it")
        .help("use `fencing.mode = \"stonith\"`");
        r.warning_at(PATH, 0, fault);
    }
}

/// Checks that both ends of each link have the same address family. The links may differ: knet can use IPv4 on one link
/// and IPv6 on the other, and DRBD's family need not be that of either.
fn families(r: &mut Reader<'_>, c: &Config) {
    let ends = |of: fn(&Node) -> IpAddr| c.nodes.each_ref().map(of);
    family(r, "node.address", "`node.address`", ends(|n| n.address));
    family(
        r,
        "node.drbd_address",
        "`node.drbd_address`",
        ends(|n| n.drbd_address),
    );
    let [one, two] = c.nodes.each_ref().map(|n| &n.corosync_addresses);
    // Links can be paired only if both nodes have the same number of them. `links` reports a mismatch.
    if one.len() == two.len() {
        for (link, (one, two)) in one.iter().zip(two).enumerate() {
            let what = format!("link {link} of `node.corosync_addresses`");
            family(r, "node.corosync_addresses", &what, [*one, *two]);
        }
    }
}

fn family(r: &mut Reader<'_>, path: &'static str, what: &str, ends: [IpAddr; 2]) {
    let number = ends.map(|end| if end.is_ipv4() { 4 } else { 6 });
    // If both values are defaults, the error is in `address` and has already been reported.
    let Some(at) = [1, 0].into_iter().find(|i| r.given(path, *i)) else {
        return;
    };
    if number[0] == number[1] {
        return;
    }
    let fault = Fault::from(format!(
        "{what} is IPv{} on the first node and IPv{} on the second",
        number[0], number[1]
    ))
    .public("its two ends are of different families")
    .help("both ends of a link are of one family; each link may have its own");
    r.error_at(path, at, fault);
}

/// Checks that a node has one or two Corosync links.
pub(crate) fn link_count(r: &mut Reader<'_>, node: usize, count: usize) {
    if !(1..=2).contains(&count) {
        let fault = format!("Corosync has one link or two here, not {count}");
        r.error_at("node.corosync_addresses", node, fault);
        r.mark_unusable("node.corosync_addresses", node);
    }
}

fn links(r: &mut Reader<'_>, c: &Config) {
    let counts = c.nodes.each_ref().map(|n| n.corosync_addresses.len());
    if counts[0] != counts[1] && r.usable(&["node.corosync_addresses", CABLE]) {
        let at = usize::from(r.given("node.corosync_addresses", 1));
        let fault = Fault::from(format!(
            "the first node has {} of Corosync's links, the second {}",
            counts[0], counts[1]
        ))
        .help("each link needs an address on both nodes");
        r.error_at("node.corosync_addresses", at, fault);
    }
}

/// TCP ports of Kubernetes itself, which no key changes.
const K8S: [(u16, &str); 4] = [
    (10250, "kubelet"),
    (10256, "kube-proxy"),
    (10257, "kube-controller-manager"),
    (10259, "kube-scheduler"),
];

fn ports(r: &mut Reader<'_>, c: &Config) {
    let stores = c.k8s.distribution.stores().rev();
    let mut tcp = vec![("peer.ssh_port", c.peer.ssh_port)];
    tcp.extend(stores.map(|store| (store.port_key, c.k8s.port(store.database))));
    tcp.push(("drbd.port", c.drbd.port));
    tcp.extend(
        c.storage
            .iter()
            .map(|storage| ("storage.port", storage.port)),
    );
    for (i, (path, port)) in tcp.iter().enumerate() {
        let other = tcp[..i].iter().find(|(_, p)| p == port);
        if let Some((other, _)) = other {
            if r.usable(&[path, other]) {
                let fault = Fault::from(format!("`{path}` and `{other}` are both TCP port {port}"));
                let at = if r.given(path, 0) { path } else { other };
                r.error_at(at, 0, fault);
            }
        }
        let mut taken = K8S.iter().chain(c.k8s.distribution.ports);
        if let Some((_, user)) = taken.find(|(p, _)| p == port) {
            if r.usable(&[path]) {
                r.error_at(path, 0, format!("TCP port {port} is {user}'s"));
            }
        }
    }
    // The second link has the port after the first link's.
    let last = c.nodes[0].corosync_addresses.len().saturating_sub(1);
    if usize::from(c.corosync.port) + last > 65535 && r.usable(&["corosync.port"]) {
        let fault = "the second link would have UDP port 65536".to_owned();
        r.error_at("corosync.port", 0, fault);
    }
}
