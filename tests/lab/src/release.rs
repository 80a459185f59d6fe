//! The released version from which a pair upgrades, and its package.

use crate::client::Lab;
use crate::cluster::Node;
use crate::host;
use crate::places::Places;
use crate::scenario::COMMAND;
use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
pub enum Release {
    #[serde(rename = "3240fb3c")]
    #[value(name = "0.5.0", alias = "3240fb3c")]
    Last,
}

impl Release {
    /// Its name in the changelog.
    #[must_use]
    pub const fn version(self) -> &'static str {
        match self {
            Self::Last => "0.5.0",
        }
    }

    const fn commit(self) -> &'static str {
        match self {
            Self::Last => "3240fb3c",
        }
    }

    /// The package that `tests/released` has built of the commit.
    pub fn package(self, places: &Places) -> Result<PathBuf> {
        let commit = self.commit();
        let package = places.repo.join(format!("target/released/{commit}.deb"));
        ensure!(
            package.is_file(),
            "there is no {}: build it with `tests/released --build`",
            package.display()
        );
        Ok(package)
    }

    /// Whether the node has that package. The version's number does not tell: it changes only with the next release.
    pub fn is_installed(self, places: &Places, lab: &Lab, node: Node) -> Result<bool> {
        let package = self.package(places)?;
        let args = ["--info".as_ref(), package.as_os_str(), "md5sums".as_ref()];
        let installed = lab.sh(node, "cat /var/lib/dpkg/info/two-node-ha.md5sums", COMMAND)?;
        Ok(host::run("dpkg-deb", &args)?.trim() == installed.trim())
    }
}
