//! The event that a hook leaves for the agent.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use two_node_ha_drbd::{Decision, Handler};
use two_node_ha_versioned::Versioned;

/// Version of [`Event`]'s format. Fields, handlers and decisions may be added without raising it. An agent that finds a
/// newer version sets the file aside, reports it, and continues with the others.
pub const VERSION: u32 = 1;

/// One call of a handler, and how it was answered.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The writer's [`VERSION`].
    pub format: u32,
    /// The handler by DRBD's name. A handler that this version does not know is kept by its name: the hook has answered
    /// the kernel, and the agent only has to report it.
    pub handler: Handler,
    /// DRBD's resource, if the kernel or drbdadm named it.
    #[serde(default)]
    pub resource: Option<String>,
    /// When the handler was called, in microseconds since 1970.
    pub time: u64,
    /// The peer's host name, or else its address, if either is known.
    #[serde(default)]
    pub peer: Option<String>,
    /// The minors concerned.
    #[serde(default)]
    pub minors: Vec<u32>,
    /// The volume numbers concerned.
    #[serde(default)]
    pub volumes: Vec<u32>,
    /// The decision of the handler. The agent reports an unknown decision and takes no action.
    #[serde(default)]
    pub decision: Decision,
    /// The exit code that the kernel got.
    #[serde(default)]
    pub exit_code: i32,
    /// The reason, as text.
    #[serde(default)]
    pub reason: String,
    /// The duration of the call so far, in microseconds.
    #[serde(default)]
    pub duration_us: u64,
    /// The `DRBD_*` variables as they were passed.
    #[serde(default)]
    pub env: BTreeMap<String, String>,
}

/// In place of a handler's name: udev has reported the backing device.
pub const UDEV: &str = "udev";

impl Versioned for Event {
    const VERSION: u32 = VERSION;
}

impl Event {
    /// Creates an event for this handler, with the current time and defaults for all other fields.
    #[must_use]
    pub fn new(handler: Handler) -> Self {
        let time = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or(Duration::ZERO);
        Self {
            format: VERSION,
            handler,
            resource: None,
            time: time.as_micros().try_into().unwrap_or(u64::MAX),
            peer: None,
            minors: Vec::new(),
            volumes: Vec::new(),
            decision: Decision::default(),
            exit_code: 0,
            reason: String::new(),
            duration_us: 0,
            env: BTreeMap::new(),
        }
    }

    /// When the handler was called.
    #[must_use]
    pub fn when(&self) -> SystemTime {
        UNIX_EPOCH
            .checked_add(Duration::from_micros(self.time))
            .unwrap_or(UNIX_EPOCH)
    }
}
