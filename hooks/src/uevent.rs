//! `two-node-ha-hook udev RESOURCE`: the backing device has gone, come or changed.
//!
//! udev waits for this, so it only leaves an event. The agent then looks at the disk itself.

use std::process::ExitCode;

use two_node_ha_drbd::Handler;
use two_node_ha_events::{Event, UDEV};
use two_node_ha_fence::answer::Level;
use two_node_ha_node::EVENTS;

use crate::journal::{Journal, Record};
use crate::root::Root;

pub fn report(root: &Root, resource: &str) -> ExitCode {
    let [action, device] =
        ["ACTION", "DEVNAME"].map(|name| std::env::var(name).unwrap_or_default());
    let reason =
        format!("udev reports {action:?} for {device:?}, the backing device of {resource}");
    let event = Event {
        resource: Some(resource.to_owned()),
        reason: reason.clone(),
        ..Event::new(Handler::Unrecognised(UDEV.into()))
    };
    let (level, text, code) = match two_node_ha_events::write(&root.path(EVENTS), &event) {
        Ok(_) if action == "remove" => (Level::Critical, reason, ExitCode::SUCCESS),
        Ok(_) => (Level::Info, reason, ExitCode::SUCCESS),
        Err(error) => (
            Level::Error,
            format!(
                "{reason}, and the agent cannot be told: {error}. `systemctl restart two-node-ha-k8s` has it look"
            ),
            ExitCode::FAILURE,
        ),
    };
    Journal::open(root).send(&Record::new(level, text).field("TWO_NODE_HA_HANDLER", UDEV));
    code
}
