//! `info.yaml` (one member) and `cluster.yaml` (a list of members).
//!
//! The writer is written by hand, because its output must be byte for byte that of go-dqlite (yaml.v2).
//!
//! The parser is strict where a mistake would be dangerous: a missing, repeated or misspelt value is an error, never a
//! zero. Like go-dqlite, it ignores unknown keys, because a later snap may write some, and they must not stop a
//! failover.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use thiserror::Error;
use two_node_ha_disk::atomic;
use two_node_ha_disk::{FileError, io_error};

use crate::node::{NodeInfo, Role, split_address};

/// The file with the node's own id and address.
pub const INFO_FILE: &str = "info.yaml";
/// The file with the last known members.
pub const CLUSTER_FILE: &str = "cluster.yaml";

/// Size limit in bytes; the file of a cluster of two has about 130.
const SIZE_LIMIT: usize = 64 * 1024;

/// Invalid content of one of the files.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct YamlError(String);

/// Why a file could not be read.
#[derive(Debug, Error)]
pub enum ReadError {
    /// An I/O error.
    #[error(transparent)]
    Io(#[from] FileError),
    /// The content is invalid.
    #[error("{} is not a dqlite file: {source}", path.display())]
    Yaml {
        /// The file's path.
        path: PathBuf,
        /// The error and its line.
        #[source]
        source: YamlError,
    },
}

/// Why a file could not be written. The old file is unchanged.
#[derive(Debug, Error)]
pub enum WriteError {
    /// The address is invalid.
    #[error("not written: `{0}` is not an address of the form host:port or [IPv6]:port")]
    Address(String),
    /// An I/O error.
    #[error(transparent)]
    Io(#[from] FileError),
}

/// A node as it is written.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Written {
    #[serde(rename = "ID")]
    id: u64,
    address: String,
    role: u64,
}

impl Written {
    fn check(self) -> Result<NodeInfo, YamlError> {
        let Self { id, address, role } = self;
        let role = Role::from_yaml(role)
            .ok_or_else(|| YamlError(format!("Role is {role}: 0 is voter, 1 stand-by, 2 spare")))?;
        match split_address(&address) {
            Some(_) => Ok(NodeInfo { id, address, role }),
            None => Err(YamlError(format!(
                "Address is {address:?}, neither host:port nor [IPv6]:port"
            ))),
        }
    }
}

/// Parses the text of an `info.yaml`, which must contain exactly one node.
pub fn parse_info(text: &str) -> Result<NodeInfo, YamlError> {
    parse::<Written>(text)?.check()
}

/// Parses the text of a `cluster.yaml`, a list of nodes that may be empty.
pub fn parse_cluster(text: &str) -> Result<Vec<NodeInfo>, YamlError> {
    let nodes: Vec<Written> = parse(text)?;
    nodes.into_iter().map(Written::check).collect()
}

fn parse<T: DeserializeOwned>(text: &str) -> Result<T, YamlError> {
    if text.len() > SIZE_LIMIT {
        return Err(YamlError(format!("it is longer than {SIZE_LIMIT} bytes")));
    }
    // A power cut leaves zeros, at which a parser may see the end.
    if text.contains('\0') {
        return Err(YamlError("it has a control character".into()));
    }
    serde_saphyr::from_str::<Option<T>>(text)
        .map_err(|error| YamlError(error.without_snippet().to_string()))?
        .ok_or_else(|| YamlError("it is empty".into()))
}

/// Formats a node exactly as go-dqlite does.
#[must_use]
pub fn format_info(node: &NodeInfo) -> String {
    format!(
        "ID: {}\nAddress: {}\nRole: {}\n",
        node.id,
        scalar(&node.address),
        node.role.to_yaml()
    )
}

/// Formats a list of nodes exactly as go-dqlite does.
#[must_use]
pub fn format_cluster(nodes: &[NodeInfo]) -> String {
    if nodes.is_empty() {
        return "[]\n".to_owned();
    }
    let lines = nodes.iter().flat_map(|node| {
        let info = format_info(node);
        let lines: Vec<_> = info
            .lines()
            .zip(["- ", "  ", "  "])
            .map(|(line, indent)| format!("{indent}{line}\n"))
            .collect();
        lines
    });
    lines.collect()
}

/// Quotes an address as yaml.v2 does. Unquoted, `[::1]:9000` would parse as a list and `10:30` as a base-60 number.
/// [`split_address`] has excluded all other special cases.
fn scalar(address: &str) -> String {
    let digits = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
    match address.split_once(':') {
        _ if address.starts_with('[') => format!("'{address}'"),
        Some((host, port))
            if digits(host) && digits(port) && port.parse().is_ok_and(|n: u16| n < 60) =>
        {
            format!("\"{address}\"")
        }
        _ => address.to_owned(),
    }
}

/// Reads `info.yaml` of a state directory; `None` if it does not exist.
pub fn read_info(dir: &Path) -> Result<Option<NodeInfo>, ReadError> {
    read(dir, INFO_FILE, parse_info)
}

/// Reads `cluster.yaml` of a state directory; `None` if it does not exist.
pub fn read_cluster(dir: &Path) -> Result<Option<Vec<NodeInfo>>, ReadError> {
    read(dir, CLUSTER_FILE, parse_cluster)
}

fn read<T>(
    dir: &Path,
    name: &str,
    parse: impl Fn(&str) -> Result<T, YamlError>,
) -> Result<Option<T>, ReadError> {
    let path = dir.join(name);
    let mut text = String::new();
    let read = File::open(&path)
        .and_then(|file| file.take(SIZE_LIMIT as u64 + 1).read_to_string(&mut text));
    match read {
        Ok(_) => {}
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(source) => return Err(io_error("read", &path)(source).into()),
    }
    parse(&text)
        .map(Some)
        .map_err(|source| ReadError::Yaml { path, source })
}

/// Replaces `info.yaml` of a state directory atomically, with mode 0600 as in dqlite.
pub fn write_info(dir: &Path, node: &NodeInfo) -> Result<(), WriteError> {
    write(dir, INFO_FILE, &info_text(node)?)
}

/// Formats `info.yaml` after checking the address.
pub fn info_text(node: &NodeInfo) -> Result<String, WriteError> {
    with_addresses(std::slice::from_ref(node))?;
    Ok(format_info(node))
}

/// Replaces `cluster.yaml` of a state directory atomically, with mode 0600 as in dqlite.
pub fn write_cluster(dir: &Path, nodes: &[NodeInfo]) -> Result<(), WriteError> {
    write(dir, CLUSTER_FILE, &cluster_text(nodes)?)
}

/// Formats `cluster.yaml` after checking the addresses.
pub fn cluster_text(nodes: &[NodeInfo]) -> Result<String, WriteError> {
    with_addresses(nodes)?;
    Ok(format_cluster(nodes))
}

fn with_addresses(nodes: &[NodeInfo]) -> Result<(), WriteError> {
    let without = |node: &&NodeInfo| split_address(&node.address).is_none();
    match nodes.iter().find(without) {
        Some(node) => Err(WriteError::Address(node.address.clone())),
        None => Ok(()),
    }
}

fn write(dir: &Path, name: &str, text: &str) -> Result<(), WriteError> {
    let path = dir.join(name);
    Ok(atomic::replace(&path, text.as_bytes()).map_err(io_error("write", &path))?)
}
