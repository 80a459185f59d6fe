//! Recognises the files of a state directory by their names.
//!
//! dqlite matches names with `sscanf` (`uv_segment.c`, `uv_snapshot.c`). So the numbers of a segment may have fewer
//! digits than the 16 that dqlite writes, but not more.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Marks a node that has not finished joining its cluster (go-dqlite's `joinFile`).
const JOIN_FILE: &str = "join";
/// dqlite ignores names of this length or longer, in bytes (`UV__FILENAME_LEN`).
const LONGEST: usize = 128;

/// The name of a snapshot. Names are ordered as in dqlite, which loads the last one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SnapshotName {
    /// Term of the last entry that the snapshot covers.
    pub term: u64,
    /// Index of the last entry that the snapshot covers.
    pub index: u64,
    /// Milliseconds since the machine's start, not a date.
    pub timestamp: u64,
}

impl fmt::Display for SnapshotName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "snapshot-{}-{}-{}",
            self.term, self.index, self.timestamp
        )
    }
}

/// The kind of a file in a state directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FileKind {
    /// `info.yaml`, `cluster.yaml`
    Yaml,
    /// `join`
    Join,
    /// `metadata1` has the value 0, `metadata2` the value 1.
    Metadata(usize),
    /// `%016d-%016d`: a closed segment with its first and last index.
    Closed { first: u64, last: u64 },
    /// `open-N`: an open segment.
    Open { counter: u64 },
    /// `snapshot-TERM-INDEX-TIMESTAMP`: the data file of a snapshot.
    Snapshot(SnapshotName),
    /// `snapshot-TERM-INDEX-TIMESTAMP.meta`: the meta file of a snapshot.
    Meta(SnapshotName),
    /// Any file that dqlite does not load.
    Other,
}

impl FileKind {
    pub fn of(name: &str) -> Self {
        match name {
            crate::INFO_FILE | crate::CLUSTER_FILE => return Self::Yaml,
            JOIN_FILE => return Self::Join,
            "metadata1" => return Self::Metadata(0),
            "metadata2" => return Self::Metadata(1),
            _ if name.len() >= LONGEST => return Self::Other,
            _ => {}
        }
        if let Some(counter) = name.strip_prefix("open-").and_then(number) {
            return Self::Open { counter };
        }
        if let Some(rest) = name.strip_prefix("snapshot-") {
            return match rest.strip_suffix(".meta") {
                Some(rest) => snapshot(rest).map_or(Self::Other, Self::Meta),
                None => snapshot(rest).map_or(Self::Other, Self::Snapshot),
            };
        }
        closed(name).unwrap_or(Self::Other)
    }
}

fn closed(name: &str) -> Option<FileKind> {
    let (first, last) = name.split_once('-')?;
    if first.len() > 16 || last.len() > 16 {
        return None;
    }
    Some(FileKind::Closed {
        first: number(first)?,
        last: number(last)?,
    })
}

fn snapshot(rest: &str) -> Option<SnapshotName> {
    let mut parts = rest.split('-').map(number);
    let name = SnapshotName {
        term: parts.next()??,
        index: parts.next()??,
        timestamp: parts.next()??,
    };
    parts.next().is_none().then_some(name)
}

/// Parses digits; signs and spaces are invalid.
fn number(digits: &str) -> Option<u64> {
    if digits.bytes().all(|b| b.is_ascii_digit()) {
        digits.parse().ok()
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_known_by_its_name() {
        let name = SnapshotName {
            term: 2,
            index: 4096,
            timestamp: 91,
        };
        let cases = [
            ("metadata2", FileKind::Metadata(1)),
            (
                "0000000000000005-0000000000000009",
                FileKind::Closed { first: 5, last: 9 },
            ),
            // dqlite's sscanf accepts fewer digits.
            ("5-9", FileKind::Closed { first: 5, last: 9 }),
            ("open-12", FileKind::Open { counter: 12 }),
            ("snapshot-2-4096-91", FileKind::Snapshot(name)),
            ("snapshot-2-4096-91.meta", FileKind::Meta(name)),
            ("join", FileKind::Join),
            ("info.yaml", FileKind::Yaml),
        ];
        for (text, expected) in cases {
            assert_eq!(FileKind::of(text), expected, "{text}");
        }
        assert_eq!(name.to_string(), "snapshot-2-4096-91");
    }

    #[test]
    fn everything_else_is_passed_over() {
        for text in [
            "",
            "-",
            "open-",
            "open-1x",
            "open-99999999999999999999",
            "00000000000000005-00000000000000009",
            "5-",
            "5-9-1",
            "snapshot-2-4096",
            "snapshot-2-4096-91-1",
            "snapshot-2-4096-91.meta.bak",
            "tmp-1-2",
            "corrupt-1-open-1",
            "dqlite-lock",
            "metadata3",
        ] {
            assert_eq!(FileKind::of(text), FileKind::Other, "{text:?}");
        }
    }
}
