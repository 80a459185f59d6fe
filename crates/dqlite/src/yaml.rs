//! `info.yaml` (one member) and `cluster.yaml` (a list of members).
//!
//! The files are parsed from saphyr-parser's events. The library's ready-made tree stores integers as `i64`, but ids
//! use all 64 bits, and events also know their line. The writer is written by hand, because its output must be byte for
//! byte that of go-dqlite (yaml.v2).
//!
//! The parser is strict where a mistake would be dangerous: a missing, repeated or misspelt value is an error, never a
//! zero. Like go-dqlite, it ignores unknown keys, because a later snap may write some, and they must not stop a
//! failover.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use saphyr_parser::{Event, Parser, ScalarStyle, Span};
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
#[error("line {line}: {problem}")]
pub struct YamlError {
    /// Line number, counted from 1.
    pub line: usize,
    /// The error as text.
    pub problem: String,
}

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

/// Parses the text of an `info.yaml`, which must contain exactly one node.
pub fn parse_info(text: &str) -> Result<NodeInfo, YamlError> {
    let mut events = Events::new(text)?;
    let (event, line) = events.next()?;
    let node = match event {
        Event::MappingStart(..) => events.node(line)?,
        other => {
            return Err(error(
                line,
                format!("one node is expected, not {}", name(&other)),
            ));
        }
    };
    events.end()?;
    Ok(node)
}

/// Parses the text of a `cluster.yaml`, a list of nodes that may be empty.
pub fn parse_cluster(text: &str) -> Result<Vec<NodeInfo>, YamlError> {
    let mut events = Events::new(text)?;
    let mut nodes = Vec::new();
    match events.next()? {
        (Event::SequenceStart(..), _) => loop {
            match events.next()? {
                (Event::SequenceEnd, _) => break,
                (Event::MappingStart(..), line) => nodes.push(events.node(line)?),
                (other, line) => {
                    return Err(error(
                        line,
                        format!("a node is expected, not {}", name(&other)),
                    ));
                }
            }
        },
        (other, line) => {
            return Err(error(
                line,
                format!("a list of nodes is expected, not {}", name(&other)),
            ));
        }
    }
    events.end()?;
    Ok(nodes)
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

fn error(line: usize, problem: impl Into<String>) -> YamlError {
    YamlError {
        line,
        problem: problem.into(),
    }
}

fn name(event: &Event<'_>) -> &'static str {
    match event {
        Event::Scalar(..) => "a single value",
        Event::SequenceStart(..) => "a list",
        Event::MappingStart(..) => "a mapping",
        Event::Alias(..) => "an alias",
        _ => "nothing",
    }
}

/// The parser events of a text with one document.
struct Events<'a>(Parser<'a, saphyr_parser::StrInput<'a>>);

impl<'a> Events<'a> {
    fn new(text: &'a str) -> Result<Self, YamlError> {
        if text.len() > SIZE_LIMIT {
            return Err(error(1, format!("it is longer than {SIZE_LIMIT} bytes")));
        }
        let strange = |c: char| c.is_control() && !matches!(c, '\n' | '\r' | '\t');
        if let Some(index) = text.lines().position(|line| line.contains(strange)) {
            return Err(error(
                index + 1,
                "it has a control character: not a text file",
            ));
        }
        let mut events = Self(Parser::new_from_str(text));
        for _ in ["start of the stream", "start of the document"] {
            match events.next()? {
                (Event::StreamStart | Event::DocumentStart(_), _) => {}
                (_, line) => return Err(error(line, "it is empty")),
            }
        }
        Ok(events)
    }

    fn next(&mut self) -> Result<(Event<'a>, usize), YamlError> {
        match self.0.next_event() {
            Some(Ok((event, span))) => Ok((event, line(&span))),
            Some(Err(scan)) => Err(error(scan.marker().line(), scan.info())),
            None => Err(error(1, "it ends too early")),
        }
    }

    fn end(&mut self) -> Result<(), YamlError> {
        for _ in ["end of the document", "end of the stream"] {
            match self.next()? {
                (Event::DocumentEnd | Event::StreamEnd, _) => {}
                (_, line) => return Err(error(line, "there is a second document")),
            }
        }
        Ok(())
    }

    /// Parses a node after the start of its mapping.
    fn node(&mut self, start: usize) -> Result<NodeInfo, YamlError> {
        let (mut id, mut address, mut role) = (None, None, None);
        loop {
            let (key, line) = match self.next()? {
                (Event::MappingEnd, _) => break,
                (Event::Scalar(key, ..), line) => (key, line),
                (other, line) => {
                    return Err(error(
                        line,
                        format!("a key is expected, not {}", name(&other)),
                    ));
                }
            };
            let again = match &*key {
                "ID" => id.replace(self.number("ID")?).is_some(),
                "Role" => {
                    let number = self.number("Role")?;
                    let value = Role::from_yaml(number).ok_or_else(|| {
                        error(
                            line,
                            format!("Role is {number}: 0 is voter, 1 stand-by, 2 spare"),
                        )
                    })?;
                    role.replace(value).is_some()
                }
                "Address" => {
                    let value = self.address()?;
                    address.replace(value).is_some()
                }
                _ => {
                    self.skip()?;
                    false
                }
            };
            if again {
                return Err(error(line, format!("{key} is there twice")));
            }
        }
        let missing = |key| error(start, format!("the node has no {key}"));
        Ok(NodeInfo {
            id: id.ok_or_else(|| missing("ID"))?,
            address: address.ok_or_else(|| missing("Address"))?,
            role: role.ok_or_else(|| missing("Role"))?,
        })
    }

    fn number(&mut self, key: &str) -> Result<u64, YamlError> {
        match self.next()? {
            (Event::Scalar(value, ScalarStyle::Plain, ..), line) => value.parse().map_err(|_| {
                error(
                    line,
                    format!("{key} is `{value}`, not a whole number from 0 to 2^64-1"),
                )
            }),
            (other, line) => Err(error(
                line,
                format!("{key} must be a number, not {}", name(&other)),
            )),
        }
    }

    fn address(&mut self) -> Result<String, YamlError> {
        match self.next()? {
            (Event::Scalar(value, ..), line) => match split_address(&value) {
                Some(_) => Ok(value.into_owned()),
                None => Err(error(
                    line,
                    format!("Address is `{value}`, neither host:port nor [IPv6]:port"),
                )),
            },
            (other, line) => Err(error(
                line,
                format!("Address must be a text, not {}", name(&other)),
            )),
        }
    }

    /// Skips the value of an unknown key.
    fn skip(&mut self) -> Result<(), YamlError> {
        let mut depth = 0_usize;
        loop {
            match self.next()?.0 {
                Event::SequenceStart(..) | Event::MappingStart(..) => depth += 1,
                Event::SequenceEnd | Event::MappingEnd => depth = depth.saturating_sub(1),
                _ => {}
            }
            if depth == 0 {
                return Ok(());
            }
        }
    }
}

fn line(span: &Span) -> usize {
    span.start.line()
}
