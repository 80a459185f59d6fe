//! The event files between the hooks and the agent.
//!
//! A hook leaves one file for each call of a handler. The agent takes the files in their order, acts, and only then
//! removes them ([`Pending::ack`]). An event is kept even if no agent runs, and none is lost if either side is killed
//! at any point: a file appears whole, by rename, or not at all.
//!
//! The directory (`/var/lib/two-node-ha/events`, 0700) has:
//!
//! - `TIME-PID-SEQ-NAME.json`, 0600: microseconds since 1970, the hook's process, its counter, the handler's name.
//!   Sorted by name, the files are in the order of their time.
//! - `tmp-…`: files that are being written, or that a killed hook has left.
//! - `unreadable/`: files that could not be read. A limited number of them is kept for a person.

mod event;
mod store;
mod watch;

pub use event::{Event, UDEV, VERSION};
pub use store::{
    Error, Pending, PendingEvents, SIZE_LIMIT, UNREADABLE, clear_unfinished, take_all, write,
};
pub use watch::Watcher;
