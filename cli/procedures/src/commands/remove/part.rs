//! Which databases a node keeps, and the mark of a `remove` that has begun.

use two_node_ha_disk::{atomic, private_directory};
use two_node_ha_node::Paths;

/// The role whose databases this node keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    /// The databases on the volume.
    Voter,
    /// The databases in the spare directories.
    Spare,
    /// The databases have never left their own places.
    Unmoved,
}

impl Part {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Voter => "voter",
            Self::Spare | Self::Unmoved => "spare",
        }
    }
}

/// The role that an earlier, unfinished `remove` recorded for this node.
pub(super) fn begun(paths: &Paths) -> Result<Option<Part>, String> {
    let file = paths.removal();
    match std::fs::read_to_string(&file) {
        Ok(text) => {
            let part = [Part::Voter, Part::Spare];
            let part = part.into_iter().find(|part| part.name() == text.trim());
            part.map(Some)
                .ok_or_else(|| format!("{} says neither voter nor spare", file.display()))
        }
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("reading {}: {error}", file.display())),
    }
}

pub(super) fn note(paths: &Paths, part: Part) -> Result<(), String> {
    let file = paths.removal();
    private_directory(&paths.state())
        .and_then(|()| atomic::replace(&file, part.name().as_bytes()))
        .map_err(|error| format!("writing {}: {error}", file.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_begun_removal_remembers_the_nodes_role() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        assert_eq!(begun(&paths), Ok(None));
        for part in [Part::Voter, Part::Spare] {
            note(&paths, part).unwrap();
            assert_eq!(begun(&paths), Ok(Some(part)));
        }
        std::fs::write(paths.removal(), "both").unwrap();
        assert!(begun(&paths).is_err());
    }
}
