//! Rules for fence devices.

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::application::PodFailover;
use crate::places::PATH;
use crate::reader::{Fault, Reader};
use crate::schema::{Config, FenceDevice, Fencing, FencingMode};

/// Fence agents that talk to a BMC, whose address identifies the target machine. Many other agents reach several
/// machines through one address, such as that of a power strip or a hypervisor.
pub(crate) const OF_ONE_MACHINE: [&str; 12] = [
    "fence_amt",
    "fence_amt_ws",
    "fence_idrac",
    "fence_ilo",
    "fence_ilo2",
    "fence_ilo3",
    "fence_ilo4",
    "fence_ilo5",
    "fence_imm",
    "fence_ipmilan",
    "fence_ipmilanplus",
    "fence_redfish",
];

/// Fence agents that succeed while the node runs on. Most of them cut it off from network or storage.
const LEAVE_POWER_ON: [&str; 9] = [
    "fence_brocade",
    "fence_cisco_mds",
    "fence_compute",
    "fence_dummy",
    "fence_heuristics_ping",
    "fence_ifmib",
    "fence_mpath",
    "fence_sanbox2",
    "fence_scsi",
];

impl Fencing {
    /// A device of a level that fences the node and leaves its power on. A fencing then says nothing about its pods.
    #[must_use]
    pub fn leaves_power_on(&self, node: &str) -> Option<&FenceDevice> {
        let devices = || self.devices.iter().filter(|device| device.node == node);
        devices().find(|one| {
            devices()
                .filter(|device| device.level == one.level)
                .all(|device| LEAVE_POWER_ON.contains(&device.agent.as_str()))
        })
    }
}

pub(crate) fn check(r: &mut Reader<'_>, c: &Config) {
    for (i, device) in c.fencing.devices.iter().enumerate() {
        check_address(r, c, i);
        if !is_name(&device.agent) && r.usable(&["fencing.device.agent"]) {
            let fault = Fault::from("this is not a name of a fence agent").help(
                "such as \"fence_ipmilan\"; `stonith_admin --list-installed` has all of them",
            );
            r.error_at("fencing.device.agent", i, fault);
        }
    }
    for (i, j) in pairs(c) {
        let (a, b) = (&c.fencing.devices[i], &c.fencing.devices[j]);
        let Some(what) = in_common(a, b) else {
            continue;
        };
        if !r.usable(&["fencing.device.node", "fencing.device.params"]) {
            continue;
        }
        let line = r.line("fencing.device.params", i);
        let fault = Fault::from(format!(
            "both fence devices {what}: to fence one of `{}` and `{}` would power off the other",
            a.node, b.node
        ))
        .public("two fence devices power off the same machine: to fence one node would power off the other")
        .help(format!(
            "line {line} has the same one; correct the file on both nodes, then `two-node-ha apply`"
        ));
        // Only a warning: release 9ec99dc accepted such a file, and an error would keep the agent from starting after
        // an upgrade.
        r.warning_at("fencing.device.params", j, fault);
    }
}

/// Describes the shared target, if the fence devices of two different nodes power off the same machine.
fn in_common(a: &FenceDevice, b: &FenceDevice) -> Option<&'static str> {
    let switched = Switched::of(a);
    if a.node == b.node || switched != Switched::of(b) {
        return None;
    }
    Some(match switched {
        Switched::Machine(_) => "have the same management controller",
        Switched::Outlet(..) => "switch the same outlet",
    })
}

/// A status warning, with its remedy, if fencing one node would power off the other.
pub(crate) fn wrong_node(c: &Config) -> Option<String> {
    if c.fencing.mode != FencingMode::Stonith {
        return None;
    }
    pairs(c).find_map(|(i, j)| {
        let (a, b) = (&c.fencing.devices[i], &c.fencing.devices[j]);
        let what = in_common(a, b)?;
        Some(format!(
            "FENCING WOULD POWER OFF THE WRONG NODE: the fence devices `{}` and `{}` {what}. Give each the parameters \
             of its own node in {PATH} on both nodes, then `two-node-ha apply`; `two-node-ha check` shows the lines",
            a.name, b.name
        ))
    })
}

/// All pairs of devices, with the earlier one first.
fn pairs(c: &Config) -> impl Iterator<Item = (usize, usize)> {
    let count = c.fencing.devices.len();
    (0..count).flat_map(move |j| (0..j).map(move |i| (i, j)))
}

/// Warns of devices that are allowed but unsafe.
pub(crate) fn warnings(r: &mut Reader<'_>, c: &Config) {
    let fencing = &c.fencing;
    for (i, j) in pairs(c) {
        let (a, b) = (&fencing.devices[i], &fencing.devices[j]);
        if a.node == b.node && Switched::of(a) == Switched::of(b) {
            let line = r.line("fencing.device.params", i);
            let fault = Fault::from(format!(
                "two fence devices of `{}` switch the same thing: a second power supply stays on, and if one device \
                 fails, so does the other",
                a.node
            ))
            .public("two fence devices of one node switch the same thing")
            .help(format!(
                "line {line} names the same; name the other outlet here, or remove one of the two"
            ));
            r.warning_at("fencing.device.params", j, fault);
        }
    }
    pods_stay(r, c);
    let alike = c.nodes[0].name == c.nodes[1].name;
    // With a witness, only the node that has its vote fences.
    if fencing.mode != FencingMode::Stonith
        || c.witness.is_some()
        || fencing.devices.len() < 2
        || alike
        || !r.usable(&["fencing.device.node"])
    {
        return;
    }
    // The longest delay among a node's devices counts.
    let delays = c.nodes.each_ref().map(|node| {
        let devices = fencing.devices.iter().filter(|d| d.node == node.name);
        devices.map(|d| d.delay).max().unwrap_or_default()
    });
    let [one, two] = delays;
    let head_start = fencing.voter_head_start;
    if head_start.is_zero() {
        if one == two {
            r.warning_at(
                "fencing.device.delay",
                fencing.devices.len() - 1,
                Fault::from("when the nodes lose each other, both are fenced at once")
                    .help("give one of the two devices a `delay`, such as \"5s\""),
            );
        }
    } else if head_start < one.max(two) * 2 {
        r.warning_at(
            "fencing.voter_head_start",
            0,
            Fault::from(
                "`voter_head_start` is less than twice the longest `delay`, which may use it up: when the nodes \
                 lose each other, the voter can be fenced, or both can",
            )
            .help(format!(
                "write voter_head_start = \"{}s\"",
                (one.max(two) * 2).as_secs_f64().ceil()
            )),
        );
    }
}

/// Warns once if a fencing will not let the pods move.
fn pods_stay(r: &mut Reader<'_>, c: &Config) {
    if c.fencing.mode != FencingMode::Stonith || c.workloads.failover == PodFailover::Never {
        return;
    }
    let mut devices = c.fencing.devices.iter();
    if let Some(i) = devices.position(|one| c.fencing.leaves_power_on(&one.node) == Some(one)) {
        let fault = Fault::from(
            "this agent leaves the node's power on, so the pods of a fenced node wait for `two-node-ha alone`",
        )
        .help("add a device that cuts the power to the same `level`, or set `workloads.failover = \"never\"`");
        r.warning_at("fencing.device.agent", i, fault);
    }
}

/// Whether this is a well-formed fence agent name, rather than a path or something that looks like an option. Allows
/// cluster-glue's prefix, as in `external/ipmi`.
fn is_name(agent: &str) -> bool {
    let word = |word: &str| {
        word.starts_with(|c: char| c.is_ascii_alphanumeric())
            && word
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.'))
    };
    word(agent.strip_prefix("external/").unwrap_or(agent))
}

/// The machine or outlet that a device powers off, as far as its parameters show it.
#[derive(Debug, PartialEq, Eq)]
enum Switched {
    /// A machine behind a BMC, identified by the parameters `ip`, `ipport`, `systems_uri` and `target`.
    Machine([Option<String>; 4]),
    /// An outlet or a virtual machine, identified by the fence agent, the plug, and the parameters that locate the
    /// power strip or hypervisor.
    Outlet(String, String, BTreeMap<String, String>),
}

impl Switched {
    fn of(device: &FenceDevice) -> Self {
        let params: BTreeMap<String, String> = device
            .params
            .iter()
            .map(|(name, value)| (name.replace('-', "_"), value))
            .map(|(name, value)| match name.as_str() {
                "ipaddr" => ("ip".to_owned(), address(value)),
                "ip" => (name, address(value)),
                _ => (name, value.clone()),
            })
            .collect();
        if OF_ONE_MACHINE.contains(&device.agent.as_str()) && params.contains_key("ip") {
            // Two parameters select one of several machines at the same address: `systems_uri` of fence_redfish,
            // `target` of fence_ipmilan.
            let names = ["ip", "ipport", "systems_uri", "target"];
            return Self::Machine(names.map(|name| params.get(name).cloned()));
        }
        let place = params.into_iter().filter(|(name, _)| is_place(name));
        Self::Outlet(
            device.agent.clone(),
            device.plug().to_owned(),
            place.collect(),
        )
    }
}

/// The address in its normal spelling.
fn address(text: &str) -> String {
    parse_ip(text).map_or_else(|| text.to_ascii_lowercase(), |ip| ip.to_string())
}

fn parse_ip(text: &str) -> Option<IpAddr> {
    text.trim()
        .trim_matches(['[', ']'])
        .parse()
        .ok()
        .map(|ip: IpAddr| ip.to_canonical())
}

/// Checks that no other key has the address of this device.
fn check_address(r: &mut Reader<'_>, c: &Config, index: usize) {
    const PARAMS: &str = "fencing.device.params";
    let device = &c.fencing.devices[index];
    let Some(ip) = ["ip", "ipaddr"]
        .iter()
        .find_map(|name| parse_ip(device.params.get(*name)?))
    else {
        return;
    };
    let is_it = |other: IpAddr| other.to_canonical() == ip;
    if let Some(at) = c
        .addresses
        .iter()
        .position(|one| is_it(one.ip))
        .filter(|_| r.usable(&["address.ip"]))
    {
        let fault = Fault::from(format!(
            "{ip} is the address of the fence device in line {}",
            r.line(PARAMS, index)
        ))
        .public("it is the address of a fence device")
        .help("choose an address that no machine has");
        r.error_at("address.ip", at, fault);
    }
    // Intel's AMT shares the address of its host. A hypervisor may be the witness, with a virtual controller on each port.
    let is_controller =
        OF_ONE_MACHINE.contains(&device.agent.as_str()) && !device.params.contains_key("ipport");
    let of_node = !device.agent.starts_with("fence_amt")
        && c.nodes
            .iter()
            .any(|node| node.addresses().into_iter().any(is_it));
    if of_node
        || is_controller
            && c.witness
                .as_ref()
                .is_some_and(|witness| is_it(witness.address))
    {
        let what = if of_node {
            "this fence device has the address of a node"
        } else {
            "this management controller has the address of the witness"
        };
        r.warning_at(
            PARAMS,
            index,
            Fault::from(what).help("write the device's own address"),
        );
    }
}

/// Whether a parameter may locate the power strip or hypervisor, unlike credentials, methods and timeouts.
fn is_place(name: &str) -> bool {
    const OTHERS: [&str; 18] = [
        "action",
        "cipher",
        "community",
        "debug",
        "delay",
        "identity_file",
        "lanplus",
        "login",
        "method",
        "passwd",
        "passwd_script",
        "password",
        "password_script",
        "plug",
        "port",
        "retry_on",
        "username",
        "verbose",
    ];
    let ways = ["pcmk_", "ssl", "snmp_"]
        .iter()
        .any(|start| name.starts_with(start));
    let times = ["_timeout", "_wait"].iter().any(|end| name.ends_with(end));
    !ways && !times && !OTHERS.contains(&name)
}

impl FenceDevice {
    /// The outlet or machine name that Pacemaker passes to the fence agent: the one in `params`, else the node's entry
    /// in `pcmk_host_map`, else the node's name (pacemaker, lib/fencing/st_actions.c, `make_args`).
    #[must_use]
    pub fn plug(&self) -> &str {
        let named = ["port", "plug"]
            .iter()
            .find_map(|name| self.params.get(*name));
        let mapped = || {
            let map = self.params.get("pcmk_host_map")?;
            let mut entries = map.split([';', ' ', '\t']);
            entries.find_map(|entry| {
                entry
                    .split_once([':', '='])
                    .filter(|(node, _)| *node == self.node)
            })
        };
        match named {
            Some(named) if named != "dynamic" => named,
            _ => mapped().map_or(&self.node, |(_, plug)| plug),
        }
    }
}
