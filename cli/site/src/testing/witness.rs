//! A pair with a witness.

use std::fs;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use two_node_ha_config::{Config, Host, parse};
use two_node_ha_node::Paths;
use two_node_ha_planner::world::TOML;

use crate::witness::{Certificate, SBD};

/// The sample with a witness, and these further lines of its table.
pub fn toml(more: &str) -> String {
    format!("{TOML}\n[witness]\naddress = \"192.0.2.99\"\n{more}")
}

pub fn config(more: &str) -> Config {
    parse(&toml(more), "t", Host::Node("haone")).unwrap()
}

pub fn install_sbd(paths: &Paths) {
    let program = paths.at(Path::new(SBD));
    fs::create_dir_all(program.parent().unwrap()).unwrap();
    fs::write(program, "").unwrap();
}

pub fn certificate() -> Certificate {
    Certificate(["one", "two"].map(|end| STANDARD.encode(format!("SQLite format 3 {end}"))))
}
