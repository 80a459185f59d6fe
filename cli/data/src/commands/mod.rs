//! The commands that save, restore and compare data, one file or folder each.

pub mod backup;
pub mod claims;
pub mod clean;
pub mod compact;
pub mod copies;
pub mod restore;
pub mod snapshots;
pub mod split_brain;
pub mod verify;
