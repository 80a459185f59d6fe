//! The schema of `/etc/two-node-ha.toml`: types, defaults and validation, and the choice between the file and the one
//! that was accepted last. Only [`read`] and [`readable_passwords`] touch the system: they read one file.
//!
//! ```
//! use two_node_ha_config::{Host, PATH, parse};
//!
//! let text = r#"
//! node = [{ name = "haone", address = "192.0.2.1" }, { name = "hatwo", address = "192.0.2.2" }]
//! volume.backing_file = "/opt/drbd0-backstore"
//! fencing.mode = "constraint"
//! "#;
//! let config = parse(text, PATH, Host::Hostname("hatwo")).unwrap();
//! assert_eq!(config.peer_node().unwrap().name, "haone");
//! assert_eq!(config.volume.mount_point.to_str(), Some("/mnt/drbd0"));
//!
//! let errors = parse("[volume]\nmount_pont = 1\n", PATH, Host::Any).unwrap_err();
//! assert!(errors.to_string().contains("did you mean `mount_point`?"));
//! ```

mod accepted;
mod add_setting;
mod application;
mod compare;
mod database;
mod diag;
mod difference;
mod distribution;
mod encoding;
mod file;
mod identity;
mod k8s;
mod keys;
mod location;
mod masked;
mod names;
mod node_addresses;
mod parse;
mod places;
mod pulled_plug;
mod readable_passwords;
mod reader;
mod rules;
mod schema;
mod shell_line;
mod source;
mod storage;
mod suggest;
mod syntax;
pub mod times;
mod units;
mod upkeep;
mod webhook;
mod witness;

pub use accepted::{ChosenConfig, ConfigError, Fallback, NoUsableConfig, choose};
pub use add_setting::add_setting;
pub use application::{FloatingAddress, PodFailover, Workloads};
pub use compare::{Difference, Facts, differences, facts};
pub use database::Database;
pub use diag::{Diagnostic, Diagnostics, Severity};
pub use distribution::{Distribution, Store};
pub use encoding::decode;
pub use file::{ConfigFile, FileContent, read};
pub use identity::Identity;
pub use k8s::K8s;
pub use keys::{KEYS, Key, Kind, TABLES, Table, key};
pub use location::find_possible_password;
pub use masked::without_secrets;
pub use node_addresses::{with_addresses, without_addresses};
pub use parse::{Parsed, parse, parse_with_warnings, readable};
pub use places::{ACCEPTED, ACCEPTED_NODE, PATH, PEER_HOME, STATE};
pub use pulled_plug::PulledPlug;
pub use readable_passwords::readable_passwords;
pub use schema::*;
pub use storage::VolumeKind;
pub use units::{
    format_ago, format_duration, format_rfc3339, format_size, format_time, rounded_size,
    size as parse_size,
};
pub use upkeep::{Backup, Notify, Repository, Schedule};
pub use webhook::Webhook;
pub use witness::Witness;

/// The meta attribute of the voter's resource by which `apply` allows automatic moves. Pacemaker ignores it.
pub const MOVES_WHEN_UNFIT: &str = "moves-when-unfit";
