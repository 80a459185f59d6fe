//! The commands that change the pair, one file or folder each.

pub mod alone;
pub mod apply;
pub mod drill;
pub mod init;
pub mod init_node;
pub mod maintenance;
pub mod r#move;
pub mod readdress;
pub mod refresh;
pub mod remove;
pub mod replace;
pub mod rotate;
