//! The cluster's resources and constraints: one model, which is written in three formats.
//!
//! The differences from the guide, with their reasons:
//! - `clone … promotable=true` and the role `Promoted` are used, which Pacemaker 2.1 and 3.0 both have; 3.0 has dropped
//!   `master`.
//! - The failover unit is placed *with* the file system, and the file system with the promoted DRBD. The guide had it
//!   the other way round, so that one failed start moved the primary away. The identifiers are the guide's, so that
//!   applying this to a cluster that was set up by the guide reverses its constraint.
//! - All resources have monitors, and time-outs from the configuration: an operation without one has 20 s.
//! - A resource agent of ours starts the role. For a `systemd:` resource, Pacemaker would reload systemd before each
//!   start and stop, and systemd answers no request meanwhile.
//! - One failed start is not fatal; `migration-threshold` sets the number that is.
//! - The file system's agent sends no process a signal to end: k8s-dqlite hands its role over when it gets one.

pub mod cib;
pub mod crm;
pub mod pcs;

mod fencing;
mod operations;

use std::time::Duration;

use two_node_ha_config::{Config, FencingMode};

/// The role of the instance that is DRBD's primary.
const PROMOTED: &str = "Promoted";

/// The time-outs that LINBIT's agent recommends (`crm_resource --show-metadata`), for which the configuration has no
/// key.
const DRBD_START: Duration = Duration::from_secs(240);
const DRBD_STOP: Duration = Duration::from_secs(100);
const DRBD_DEMOTE: Duration = Duration::from_secs(90);
const DRBD_NOTIFY: Duration = Duration::from_secs(90);
/// After this time, DRBD's failures are forgotten.
const DRBD_FAILURE_TIMEOUT: Duration = Duration::from_secs(120);
/// The time-out for mounting and unmounting. The agent recommends 60 s, but on a busy node an unmount has taken 55 s,
/// and the node is fenced if a stop exceeds its time-out.
const FS_START: Duration = Duration::from_secs(120);
/// The time-out of all monitors, longer than the agents recommend. A monitor that exceeds its time-out counts as a
/// failure, for which Pacemaker stops the voter, the volume and DRBD and starts them again. On a node that is merely
/// busy, where LINBIT's agent has taken more than the recommended 30 s, that interruption would be useless. Failures
/// that a monitor reports are not delayed by this; only a monitor that hangs is noticed later.
const MONITOR: Duration = Duration::from_secs(120);
const FS_MONITOR_INTERVAL: Duration = Duration::from_secs(20);
const UNIT_MONITOR_INTERVAL: Duration = Duration::from_secs(15);
/// Pacemaker slows down if a node is busy. With a load above 1.6 per processor (0.96 with one processor), which is
/// "high" by its default of 80%, that node runs one action at a time, and in a cluster of two nodes the whole cluster
/// does (pacemaker, controld_throttle.c). A node of Kubernetes often is that busy, and the survivor of a failover even
/// more so; the monitors that follow the mount then run before the start of the voter. This value is a load of 20 per
/// processor.
const LOAD_THRESHOLD: &str = "1000%";
/// The default is twice the number of processors. With one or two processors, the same monitors would run first.
const NODE_ACTION_LIMIT: &str = "8";
/// Each monitor connects to a management controller, which is slow and tolerates few connections.
const FENCE_MONITOR_INTERVAL: Duration = Duration::from_secs(60);
const FENCE_MONITOR: Duration = Duration::from_secs(60);
const FENCE_START: Duration = Duration::from_secs(60);

/// The options of `ocf:heartbeat:Filesystem` for the processes that it finds on the volume when it unmounts it. The
/// failover unit has ended all of them by then.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unmounting {
    /// resource-agents 4.13 and later: `term_signals` sets the signals that the agent sends first.
    Signals,
    /// Older versions always send SIGTERM first. So they must not send any signal, and they try to unmount until the
    /// time-out of the stop.
    NoSignals,
}

/// The class of a fence device.
const FENCE: &str = "stonith";

/// A name and its value.
type Pair = (String, String);

/// The whole configuration of Pacemaker.
#[derive(Debug, PartialEq, Eq)]
pub struct Model {
    /// Cluster properties.
    pub properties: Vec<Pair>,
    /// Primitives, the DRBD one first.
    pub resources: Vec<Resource>,
    /// The promotable clone of the DRBD primitive.
    pub clone: PromotableClone,
    /// The order and the placement of the resources.
    pub constraints: Vec<Constraint>,
    /// The fence devices that belong together; none if no node has more than one.
    pub levels: Vec<FencingLevel>,
}

/// A primitive.
#[derive(Debug, PartialEq, Eq)]
pub struct Resource {
    /// The primitive's id.
    pub id: String,
    /// `ocf`, or `stonith` of a fence device.
    pub class: &'static str,
    /// The provider of an `ocf` agent.
    pub provider: Option<&'static str>,
    /// The agent.
    pub agent: String,
    /// Instance attributes.
    pub params: Vec<Pair>,
    /// Operations.
    pub operations: Vec<Operation>,
    /// Meta attributes.
    pub meta: Vec<Pair>,
}

/// An operation of a primitive.
#[derive(Debug, PartialEq, Eq)]
pub struct Operation {
    /// `start`, `monitor`, …
    pub name: &'static str,
    /// Zero for all but monitors.
    pub interval: Duration,
    /// The operation's time-out.
    pub timeout: Duration,
    /// The role that a monitor applies to.
    pub role: Option<&'static str>,
    /// The reaction to a failure, if it is not Pacemaker's default.
    pub on_fail: Option<&'static str>,
}

/// The promotable clone.
#[derive(Debug, PartialEq, Eq)]
pub struct PromotableClone {
    /// The clone's id.
    pub id: String,
    /// The primitive in it.
    pub of: String,
    /// Meta attributes.
    pub meta: Vec<Pair>,
}

/// A constraint.
#[derive(Debug, PartialEq, Eq)]
pub enum Constraint {
    /// `what` runs only where `with` does.
    Colocation {
        /// The constraint's id.
        id: &'static str,
        /// The resource that is placed.
        what: String,
        /// The resource whose node it follows.
        with: String,
        /// The role that `with` has on that node.
        role: Option<&'static str>,
    },
    /// `first` is started before `then`, and stopped after it.
    Order {
        /// The constraint's id.
        id: &'static str,
        /// The first resource, and its action.
        first: (String, &'static str),
        /// The resource that is started afterwards.
        then: String,
    },
    /// `what` never runs on `node`.
    Never {
        /// The constraint's id.
        id: String,
        /// The resource.
        what: String,
        /// The node.
        node: String,
    },
}

/// Fence devices that switch a node off together.
#[derive(Debug, PartialEq, Eq)]
pub struct FencingLevel {
    /// The level's id.
    pub id: String,
    /// The node.
    pub node: String,
    /// The position, from 1. The next level is tried if a device of this one fails.
    pub index: u32,
    /// The devices' ids.
    pub devices: Vec<String>,
}

fn pair(name: &str, value: impl Into<String>) -> Pair {
    (name.to_owned(), value.into())
}

/// The time in whole seconds if possible, which every version of every shell can read.
fn time(d: Duration) -> String {
    if d.subsec_millis() == 0 {
        format!("{}s", d.as_secs())
    } else {
        format!("{}ms", d.as_millis())
    }
}

fn operation(name: &'static str, timeout: Duration) -> Operation {
    Operation {
        name,
        interval: Duration::ZERO,
        timeout,
        role: None,
        on_fail: None,
    }
}

fn monitor(interval: Duration, timeout: Duration, role: Option<&'static str>) -> Operation {
    Operation {
        interval,
        role,
        ..operation("monitor", timeout)
    }
}

/// A resource that cannot be stopped may still write, and only fencing ends that. Without fencing, no other instance
/// may be started.
fn stop(c: &Config, timeout: Duration) -> Operation {
    Operation {
        on_fail: Some(match c.fencing.mode {
            FencingMode::Stonith => "fence",
            FencingMode::Constraint | FencingMode::None => "block",
        }),
        ..operation("stop", timeout)
    }
}

/// The cluster for this configuration.
#[must_use]
pub fn model(c: &Config, unmounting: Unmounting) -> Model {
    let p = &c.pacemaker;
    let stonith = c.fencing.mode == FencingMode::Stonith;
    let mut resources = vec![drbd(c), file_system(c, unmounting), failover(c)];
    let mut constraints = vec![
        Constraint::Colocation {
            id: "fs_drbd_colo",
            what: p.fs_resource.clone(),
            with: p.drbd_clone.clone(),
            role: Some(PROMOTED),
        },
        Constraint::Colocation {
            id: "fs_failover_colo",
            what: p.failover_resource.clone(),
            with: p.fs_resource.clone(),
            role: None,
        },
        Constraint::Order {
            id: "fs_after_drbd",
            first: (p.drbd_clone.clone(), "promote"),
            then: p.fs_resource.clone(),
        },
        Constraint::Order {
            id: "failover_after_fs",
            first: (p.fs_resource.clone(), "start"),
            then: p.failover_resource.clone(),
        },
    ];
    let mut properties = vec![
        pair("stonith-enabled", stonith.to_string()),
        pair("no-quorum-policy", p.no_quorum_policy.as_str()),
        pair("start-failure-is-fatal", "false"),
        pair("load-threshold", LOAD_THRESHOLD),
        pair("node-action-limit", NODE_ACTION_LIMIT),
    ];
    let mut levels = Vec::new();
    if stonith {
        constraints.extend(fencing::never_on_target(c));
        resources.extend(fencing::devices(c));
        levels = fencing::levels(c);
        if voter_has_a_head_start(c) {
            let delay = time(c.fencing.voter_head_start);
            properties.push(pair("priority-fencing-delay", delay));
        }
    }
    Model {
        properties,
        resources,
        clone: PromotableClone {
            id: p.drbd_clone.clone(),
            of: p.drbd_resource.clone(),
            meta: [
                ("promotable", "true"),
                ("promoted-max", "1"),
                ("promoted-node-max", "1"),
                ("clone-max", "2"),
                ("clone-node-max", "1"),
                ("notify", "true"),
                ("interleave", "true"),
            ]
            .map(|(name, value)| pair(name, value))
            .into(),
        },
        constraints,
        levels,
    }
}

/// Whether the voter's node gets a head start: Pacemaker delays the fencing of the node whose resources have the higher
/// priority. Only the voter has a priority, since DRBD runs on both nodes, and the file system is always on the
/// voter's.
fn voter_has_a_head_start(c: &Config) -> bool {
    c.fencing.mode == FencingMode::Stonith && !c.fencing.voter_head_start.is_zero()
}

/// The meta attributes that limit retries. Because of `start-failure-is-fatal` = false, a start that always fails would
/// otherwise be tried for ever.
fn failure_limits(c: &Config, forgotten: Duration) -> Vec<Pair> {
    vec![
        pair(
            "migration-threshold",
            c.pacemaker.migration_threshold.to_string(),
        ),
        pair("failure-timeout", time(forgotten)),
    ]
}

/// The `failure-timeout` of the DRBD resource. While DRBD is banned from a node, the writes have no replica. So DRBD is
/// retried sooner than a voter, which can run on the other node. 0 means never, for both.
fn drbd_failure_timeout(c: &Config) -> Duration {
    c.pacemaker.failure_timeout.min(DRBD_FAILURE_TIMEOUT)
}

fn drbd(c: &Config) -> Resource {
    let p = &c.pacemaker;
    Resource {
        id: p.drbd_resource.clone(),
        class: "ocf",
        provider: Some("linbit"),
        agent: "drbd".to_owned(),
        params: vec![pair("drbd_resource", c.volume.resource.as_str())],
        operations: vec![
            operation("start", DRBD_START),
            operation("promote", p.promote_timeout),
            operation("demote", DRBD_DEMOTE),
            stop(c, DRBD_STOP),
            operation("notify", DRBD_NOTIFY),
            monitor(p.monitor_promoted, MONITOR, Some(PROMOTED)),
            monitor(p.monitor_unpromoted, MONITOR, Some("Unpromoted")),
        ],
        meta: failure_limits(c, drbd_failure_timeout(c)),
    }
}

fn file_system(c: &Config, unmounting: Unmounting) -> Resource {
    let v = &c.volume;
    let mut params = vec![
        pair("device", v.device.to_string_lossy()),
        pair("directory", v.mount_point.to_string_lossy()),
        pair("fstype", v.fstype.as_str()),
    ];
    if !v.mount_options.is_empty() {
        params.push(pair("options", v.mount_options.join(",")));
    }
    match unmounting {
        Unmounting::Signals => params.push(pair("term_signals", "KILL")),
        // Without `fast_stop` = no, the agent gives up after six seconds.
        Unmounting::NoSignals => {
            params.extend([pair("force_unmount", "false"), pair("fast_stop", "no")]);
        }
    }
    Resource {
        id: c.pacemaker.fs_resource.clone(),
        class: "ocf",
        provider: Some("heartbeat"),
        agent: "Filesystem".to_owned(),
        params,
        operations: vec![
            operation("start", FS_START),
            stop(c, FS_START),
            monitor(FS_MONITOR_INTERVAL, MONITOR, None),
        ],
        meta: failure_limits(c, c.pacemaker.failure_timeout),
    }
}

fn failover(c: &Config) -> Resource {
    let p = &c.pacemaker;
    let mut meta = failure_limits(c, c.pacemaker.failure_timeout);
    // The role does not move back to a node that returns, because each move is an interruption.
    meta.push(pair("resource-stickiness", "100"));
    if voter_has_a_head_start(c) {
        meta.push(pair("priority", fencing::PRIORITY));
    }
    Resource {
        id: p.failover_resource.clone(),
        class: "ocf",
        provider: Some("two-node-ha"),
        agent: "voter".to_owned(),
        params: Vec::new(),
        operations: vec![
            operation("start", p.failover_start_timeout),
            stop(c, p.failover_stop_timeout),
            monitor(UNIT_MONITOR_INTERVAL, MONITOR, None),
        ],
        meta,
    }
}
