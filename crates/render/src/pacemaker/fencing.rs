//! Fence devices and the fencing topology, which groups devices that must power a node off together.
//!
//! Without levels, Pacemaker stops at the first device that succeeds. If a server has two power supplies, only one
//! outlet would be off, and the server would count as fenced while it runs. Within one `fencing-level`, Pacemaker
//! switches off all devices before it switches on the first (Pacemaker Explained, "Remapping Reboots").

use std::time::Duration;

use two_node_ha_config::{Config, FenceDevice};

use super::{
    Constraint, FENCE, FENCE_MONITOR, FENCE_MONITOR_INTERVAL, FENCE_START, FencingLevel, Pair,
    Resource, failure_limits, monitor, operation, pair, time,
};

/// The voter resource's `priority`, for `priority-fencing-delay`. None of our other resources has one, so any positive
/// value would do.
pub(super) const PRIORITY: &str = "10";

/// The device that Pacemaker's fencer has by itself once `stonith-watchdog-timeout` is set.
pub(super) const WATCHDOG: &str = "watchdog";

/// The devices of a node in the order in which Pacemaker uses them.
fn in_order<'a>(c: &'a Config, node: &str) -> Vec<&'a FenceDevice> {
    let of_node = c.fencing.devices.iter().filter(|d| d.node == node);
    let mut devices: Vec<_> = of_node.collect();
    devices.sort_by_key(|device| device.level);
    devices
}

/// The fencing levels of each node with several devices. A node with one device needs none, and omitting them leaves
/// the CIB of existing clusters unchanged. With a witness the watchdog counts as the last device: without a level,
/// Pacemaker uses it only for a node that has no other.
pub(super) fn levels(c: &Config) -> Vec<FencingLevel> {
    let mut all = Vec::new();
    for node in &c.nodes {
        let devices = in_order(c, &node.name);
        if devices.len() + usize::from(c.witness.is_some()) < 2 {
            continue;
        }
        // The levels are numbered from 1 without a gap: crmsh has no syntax for any other numbers.
        let mut next = 1;
        for (index, level) in (1_u32..).zip(devices.chunk_by(|a, b| a.level == b.level)) {
            next = index + 1;
            all.push(FencingLevel {
                // pcs gives the level the same id.
                id: format!("fl-{}-{index}", node.name),
                node: node.name.clone(),
                index,
                devices: level.iter().map(|device| device.name.clone()).collect(),
            });
        }
        all.extend(c.witness.as_ref().map(|_| FencingLevel {
            id: format!("fl-{}-{WATCHDOG}", node.name),
            node: node.name.clone(),
            index: next,
            devices: vec![WATCHDOG.to_owned()],
        }));
    }
    all
}

/// The device's `pcmk_delay_base`, which lets its target node win a fence race. Pacemaker runs a level's devices in
/// sequence and their delays would add up, so the first device gets the longest configured delay and the others get
/// none.
fn delay(c: &Config, device: &FenceDevice) -> Duration {
    let devices = in_order(c, &device.node);
    match devices.first() {
        Some(first) if first.name == device.name => {
            devices.iter().map(|d| d.delay).max().unwrap_or_default()
        }
        _ => Duration::ZERO,
    }
}

pub(super) fn devices(c: &Config) -> impl Iterator<Item = Resource> {
    c.fencing.devices.iter().map(|device| {
        let mut params: Vec<Pair> = device
            .params
            .iter()
            .map(|(name, value)| pair(name, value.as_str()))
            .collect();
        params.push(pair("pcmk_host_list", device.node.as_str()));
        // A controller that has died with its node would be asked twice, before the watchdog gets its turn.
        for name in ["pcmk_reboot_retries", "pcmk_off_retries"] {
            if c.witness.is_some() && !device.params.iter().any(|(own, _)| own == name) {
                params.push(pair(name, "1"));
            }
        }
        let delay = delay(c, device);
        if !delay.is_zero() {
            // Use the form `NODE:TIME`: with a bare time, some Pacemaker versions log an empty mapping at each fencing.
            let delay = format!("{}:{}", device.node, time(delay));
            params.push(pair("pcmk_delay_base", delay));
        }
        Resource {
            id: device.name.clone(),
            class: FENCE,
            provider: None,
            agent: device.agent.clone(),
            params,
            operations: vec![
                operation("start", FENCE_START),
                monitor(FENCE_MONITOR_INTERVAL, FENCE_MONITOR, None),
            ],
            // Limit the retries, because each failed start aborts Pacemaker's transition. An unreachable device would
            // do that every few seconds, and keep DRBD from ever starting on a rejoining node.
            meta: failure_limits(c, c.pacemaker.failure_timeout),
        }
    })
}

/// The constraints that keep each device from running on the node that it switches off.
pub(super) fn never_on_target(c: &Config) -> impl Iterator<Item = Constraint> {
    c.fencing.devices.iter().map(|device| Constraint::Never {
        id: format!("{}_elsewhere", device.name),
        what: device.name.clone(),
        node: device.node.clone(),
    })
}
