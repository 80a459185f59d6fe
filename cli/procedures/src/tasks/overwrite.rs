//! The option `--overwrite`.

use std::path::PathBuf;
use std::str::FromStr;

/// A backing file or device that may be overwritten although it holds data, as it is typed: `hatwo:/dev/sdb1`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overwrite {
    /// The node that has the file or device.
    pub node: String,
    /// The file or device beneath the volume.
    pub path: PathBuf,
}

impl FromStr for Overwrite {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            Some((node, path)) if !node.is_empty() && path.starts_with('/') => Ok(Self {
                node: node.to_owned(),
                path: path.into(),
            }),
            _ => Err("a node and a path, as in hatwo:/dev/sdb1".into()),
        }
    }
}
