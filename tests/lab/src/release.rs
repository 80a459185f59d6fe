//! The released versions, and their packages.

use crate::places::Places;
use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
pub enum Release {
    #[serde(rename = "9ec99dc")]
    #[value(name = "0.1.0", alias = "9ec99dc")]
    First,
    #[serde(rename = "dae1d40")]
    #[value(name = "0.1.1", alias = "dae1d40")]
    Second,
    #[serde(rename = "5f117f05")]
    #[value(name = "0.2.0", alias = "5f117f05")]
    Third,
    #[serde(rename = "6781f8df")]
    #[value(name = "0.3.0", alias = "6781f8df")]
    Fourth,
    #[serde(rename = "395a7fc9")]
    #[value(name = "0.4.0", alias = "395a7fc9")]
    Fifth,
}

impl Release {
    /// Its name in the changelog.
    #[must_use]
    pub const fn version(self) -> &'static str {
        match self {
            Self::First => "0.1.0",
            Self::Second => "0.1.1",
            Self::Third => "0.2.0",
            Self::Fourth => "0.3.0",
            Self::Fifth => "0.4.0",
        }
    }

    const fn commit(self) -> &'static str {
        match self {
            Self::First => "9ec99dc",
            Self::Second => "dae1d40",
            Self::Third => "5f117f05",
            Self::Fourth => "6781f8df",
            Self::Fifth => "395a7fc9",
        }
    }

    /// The package that `tests/released` has built of the commit.
    pub fn package(self, places: &Places) -> Result<PathBuf> {
        let commit = self.commit();
        let package = places.repo.join(format!("target/released/{commit}.deb"));
        ensure!(
            package.is_file(),
            "there is no {}: build it with `tests/released --build {}`",
            package.display(),
            self.version()
        );
        Ok(package)
    }
}
