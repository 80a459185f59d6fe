//! Describes file system operations, so that tests can intercept them and simulate power cuts.

use std::fs::File;
use std::path::Path;

/// A change that is about to be made, of the disk or of something else, such as an LVM snapshot.
#[derive(Clone, Copy)]
pub enum Change<'a> {
    /// A file or directory is renamed, and may replace another one: old path, new path.
    Rename(&'a Path, &'a Path),
    /// Two paths exchange their files or directories.
    Exchange(&'a Path, &'a Path),
    /// A file, a directory or a link is created.
    Make(&'a Path),
    /// A file or link is removed.
    Remove(&'a Path),
    /// A directory is removed, entry by entry.
    RemoveTree(&'a Path),
    /// A file's content changes.
    Write(&'a File),
    /// A file's content becomes durable.
    Sync(&'a File),
    /// The entries of a directory become durable.
    SyncDirectory(&'a Path),
    /// Everything on the file system of a directory becomes durable.
    SyncAll(&'a Path),
    /// Any other change: its description and its object.
    Other(&'static str, &'a Path),
}

/// Prefix of temporary files; the file's final name and a random suffix follow. A crash leaves such files behind.
/// dqlite ignores them, and they are skipped when a node's identity files are copied.
pub const TEMPORARY_PREFIX: &str = "tmp-";

/// The final name that a temporary file was created for; `None` for any other file.
#[must_use]
pub fn final_name(name: &str) -> Option<&str> {
    let (final_name, random) = name.strip_prefix(TEMPORARY_PREFIX)?.rsplit_once('.')?;
    (!final_name.is_empty() && !random.is_empty()).then_some(final_name)
}
