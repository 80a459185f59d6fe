//! A takeover, reconstructed from the systemd journals of both nodes: which program noticed or did what, and how long
//! each step took. `systemd-analyze critical-chain` and `plot` do the same for a boot.
//!
//! [`Record`] is a record of the journal. [`rebuild`] turns records into a [`Takeover`], which is a list of
//! [`Milestone`]s, and [`text`] and [`picture`] print it. This crate uses no clock, no file and no program.

mod picture;
mod record;
mod senders;
mod signs;
mod takeover;
mod text;

pub use picture::{escaped as escape_markup, picture};
pub use record::{FIELDS, Record};
pub use senders::senders;
pub use signs::{AUTOMATIC_MOVE, Component, Milestone};
pub use takeover::{ANCHOR, Takeover, rebuild};
pub use text::text;
