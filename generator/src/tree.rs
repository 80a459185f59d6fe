//! The output of the generator: a tree of files and links, which is complete before anything is written.

use std::collections::BTreeMap;

/// A file or a link in the tree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry {
    /// A regular file, mode 0644.
    File { content: String },
    /// A symbolic link.
    Symlink {
        /// The target, as it is written into the link.
        target: String,
    },
}

/// Paths relative to the generator's normal directory, and their entries. The paths are sorted, so that the same input
/// is written in the same order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tree(BTreeMap<String, Entry>);

impl Tree {
    /// Adds a file. `path` is relative; an entry that has the path already is replaced.
    pub fn file(&mut self, path: String, content: String) {
        self.0.insert(path, Entry::File { content });
    }

    pub fn symlink(&mut self, path: String, target: String) {
        self.0.insert(path, Entry::Symlink { target });
    }

    pub fn contains(&self, path: &str) -> bool {
        self.0.contains_key(path)
    }

    /// The entries that `other` does not have, or has with another content.
    pub fn beyond(&self, other: &Self) -> Self {
        let differs = |(path, entry): &(&String, &Entry)| other.0.get(*path) != Some(*entry);
        let own = |(path, entry): (&String, &Entry)| (path.clone(), entry.clone());
        Self(self.0.iter().filter(differs).map(own).collect())
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// All entries in the order of their paths.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Entry)> {
        self.0.iter().map(|(path, entry)| (path.as_str(), entry))
    }
}
