//! The cluster's resources and constraints: one model, which is written in three formats.
//!
//! It differs from Canonical's two-node HA guide (see `docs/from-the-guide.md`) as follows:
//! - `clone … promotable=true` and the role `Promoted` are used, which Pacemaker 2.1 and 3.0 both have; 3.0 has dropped
//!   `master`.
//! - The failover unit is colocated with the file system, and the file system with the promoted DRBD. The guide has it
//!   the other way round, so one failed start moves the primary away. The constraint ids match the guide's, so applying
//!   this model to such a cluster overwrites the old constraint.
//! - All resources have monitors and explicit timeouts, since Pacemaker's default is only 20 s.
//! - `ocf:two-node-ha:voter` starts the failover unit. For a `systemd:` resource, Pacemaker would run a daemon-reload
//!   before each start and stop, during which systemd is unresponsive.
//! - A failed start is retried on the same node until `migration-threshold` is reached.
//! - `ocf:two-node-ha:volume` mounts the volume. It never sends SIGTERM, which would make k8s-dqlite hand its role over.

pub mod cib;
pub mod crm;
pub mod pcs;

mod address;
mod fencing;
mod operations;
mod storage;

use std::time::Duration;

use two_node_ha_config::{Config, FencingMode};

/// The role of the instance that is DRBD's primary.
const PROMOTED: &str = "Promoted";

/// The timeouts that `ocf:linbit:drbd` recommends (`crm_resource --show-metadata`). They are not configurable.
const DRBD_START: Duration = Duration::from_secs(240);
const DRBD_STOP: Duration = Duration::from_secs(100);
const DRBD_DEMOTE: Duration = Duration::from_secs(90);
const DRBD_NOTIFY: Duration = Duration::from_secs(90);
/// The upper limit for the DRBD resource's `failure-timeout`, after which Pacemaker clears its fail count.
const DRBD_FAILURE_TIMEOUT: Duration = Duration::from_secs(120);
/// The time-out for mounting and unmounting. On a busy node an unmount has taken 55 s, and the node is fenced if a stop
/// exceeds its time-out.
const FS_START: Duration = Duration::from_secs(120);
/// The timeout of the DRBD, file system and voter monitors. It is generous, because on a busy node `ocf:linbit:drbd`
/// has exceeded its recommended 30 s, and a timeout makes Pacemaker restart the voter, the file system and DRBD. The
/// only cost is that a hung monitor is noticed later; reported failures are not delayed.
const MONITOR: Duration = Duration::from_secs(120);
const FS_MONITOR_INTERVAL: Duration = Duration::from_secs(20);
const UNIT_MONITOR_INTERVAL: Duration = Duration::from_secs(15);
/// `load-threshold`, raised so that Pacemaker throttles only at a load of 20 per CPU. With the default of 80%, a load
/// above 1.6 per CPU (0.96 with one CPU) limits a two-node cluster to one action at a time (controld_throttle.c).
/// Kubernetes nodes are often that busy, especially during a failover, and the voter's start would then queue behind
/// monitor operations.
const LOAD_THRESHOLD: &str = "1000%";
/// `node-action-limit`. With the default, twice the CPU count, the voter's start would queue behind monitor operations
/// on a node with one or two CPUs.
const NODE_ACTION_LIMIT: &str = "8";
/// Fence devices get a long interval and long timeouts, because BMCs are slow and accept few connections.
const FENCE_MONITOR_INTERVAL: Duration = Duration::from_secs(60);
const FENCE_MONITOR: Duration = Duration::from_secs(60);
const FENCE_START: Duration = Duration::from_secs(60);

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
    /// The promotable clone of each DRBD primitive.
    pub clones: Vec<PromotableClone>,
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
    /// The resource agent or fence agent.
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
        id: String,
        /// The resource that is placed.
        what: String,
        /// The role of `what` that is placed.
        what_role: Option<&'static str>,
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
        /// The resource that follows, and its action.
        then: (String, &'static str),
        /// `Mandatory`, or `Optional` if it only holds while both change.
        kind: &'static str,
    },
    /// A clone is promoted only where its resource agent has given it a promotion score.
    NeedsScore {
        /// The constraint's id.
        id: &'static str,
        /// The clone.
        clone: &'static str,
        /// The primitive in it.
        primitive: &'static str,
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

/// Formats a duration, in whole seconds if possible: all versions of crmsh and pcs can parse those.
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

/// The stop operation. A resource that fails to stop may still be writing, so Pacemaker fences the node or, without
/// fencing, blocks the resource from starting elsewhere.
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
pub fn model(c: &Config) -> Model {
    let p = &c.pacemaker;
    let stonith = c.fencing.mode == FencingMode::Stonith;
    let mut resources = vec![drbd(c), file_system(c), failover(c)];
    let mut constraints = vec![
        Constraint::Colocation {
            id: "fs_drbd_colo".into(),
            what: p.fs_resource.clone(),
            what_role: None,
            with: p.drbd_clone.clone(),
            role: Some(PROMOTED),
        },
        Constraint::Colocation {
            id: "fs_failover_colo".into(),
            what: p.failover_resource.clone(),
            what_role: None,
            with: p.fs_resource.clone(),
            role: None,
        },
        Constraint::Order {
            id: "fs_after_drbd",
            first: (p.drbd_clone.clone(), "promote"),
            then: (p.fs_resource.clone(), "start"),
            kind: "Mandatory",
        },
        Constraint::Order {
            id: "failover_after_fs",
            first: (p.fs_resource.clone(), "start"),
            then: (p.failover_resource.clone(), "start"),
            kind: "Mandatory",
        },
    ];
    for floating in &c.addresses {
        resources.push(address::resource(c, floating));
        constraints.push(address::with_voter(c, floating));
    }
    // A node that outlived the loss of its quorum could win it back, while its peer counts it as reset.
    let without_quorum = match c.witness {
        Some(_) => "suicide",
        None => &p.no_quorum_policy,
    };
    let mut properties = vec![
        pair("stonith-enabled", stonith.to_string()),
        pair("no-quorum-policy", without_quorum),
        pair("start-failure-is-fatal", "false"),
        pair("load-threshold", LOAD_THRESHOLD),
        pair("node-action-limit", NODE_ACTION_LIMIT),
    ];
    if let Some(witness) = &c.witness {
        // Without a unit, which pcs 0.11 refuses here.
        let wait = witness.fencing_wait().as_secs().to_string();
        properties.push(pair("stonith-watchdog-timeout", wait));
    }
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
    let mut model = Model {
        properties,
        resources,
        clones: vec![promotable(c, true)],
        constraints,
        levels,
    };
    storage::add(&mut model, c);
    model
}

fn promotable(c: &Config, notify: bool) -> PromotableClone {
    PromotableClone {
        id: c.pacemaker.drbd_clone.clone(),
        of: c.pacemaker.drbd_resource.clone(),
        meta: [
            ("promotable", "true"),
            ("promoted-max", "1"),
            ("promoted-node-max", "1"),
            ("clone-max", "2"),
            ("clone-node-max", "1"),
            ("notify", &notify.to_string()),
            ("interleave", "true"),
        ]
        .map(|(name, value)| pair(name, value))
        .into(),
    }
}

/// Whether to set `priority-fencing-delay`, which lets the node with the higher resource priority win a fence race.
/// Only the voter resource needs a priority: DRBD runs on both nodes, and the file system is always on the voter's.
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
        provider: Some("two-node-ha"),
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

fn file_system(c: &Config) -> Resource {
    let v = &c.volume;
    let mut params = vec![
        pair("device", v.device.to_string_lossy()),
        pair("directory", v.mount_point.to_string_lossy()),
        pair("fstype", v.fstype.as_str()),
    ];
    if !v.mount_options.is_empty() {
        params.push(pair("options", v.mount_options.join(",")));
    }
    Resource {
        id: c.pacemaker.fs_resource.clone(),
        class: "ocf",
        provider: Some("two-node-ha"),
        agent: "volume".to_owned(),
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
    // Do not fail back to a node that rejoins, because each move interrupts the service.
    meta.push(pair("resource-stickiness", "100"));
    if voter_has_a_head_start(c) {
        meta.push(pair("priority", fencing::PRIORITY));
    }
    if !c.agent.move_after.is_zero() {
        meta.push(pair(two_node_ha_config::MOVES_WHEN_UNFIT, "true"));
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
