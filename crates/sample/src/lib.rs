//! The configurations of tests that are not about the configuration itself. Each is valid TOML, but may be incomplete;
//! a test adds tables, or replaces a word.
//!
//! The tests of the schema and of the generator have their own configurations, which are what they test.

pub mod certificates;
pub mod contract;
pub mod skip;

macro_rules! nodes {
    () => {
        r#"
[[node]]
name = "alpha"
address = "10.0.0.1"
[[node]]
name = "beta"
address = "10.0.0.2"
"#
    };
}

macro_rules! volume {
    () => {
        r#"[volume]
backing_file = "/srv/drbd0"
"#
    };
}

macro_rules! no_fencing {
    () => {
        r#"[fencing]
mode = "none"
"#
    };
}

/// The two nodes, `alpha` and `beta`, without fencing, and without a volume.
pub const NODES_UNFENCED: &str = concat!(nodes!(), no_fencing!());

/// The two nodes, the volume in `/srv/drbd0`, and no fencing.
pub const UNFENCED: &str = concat!(nodes!(), volume!(), no_fencing!());

/// The two nodes, the volume in `/srv/drbd0`, and a fence device for each node.
pub const FENCED: &str = concat!(
    nodes!(),
    volume!(),
    r#"[[fencing.device]]
node = "alpha"
agent = "fence_x"
[[fencing.device]]
node = "beta"
agent = "fence_x"
"#
);
