//! Debian's packages that only some labs have, downloaded for a base tree.

use super::cache::{self, Recipe};
use crate::host;
use crate::places::Places;
use anyhow::Result;
use std::path::{Path, PathBuf};
use std::process::Command;

/// This machine's apt, with the tree's mirror and keys.
const DOWNLOAD: &str = r#"
base=$1; cd "$2"; shift 2
mkdir -p apt/lists/partial
apt() {
    apt-get -qq -o Acquire::Retries=3 -o Dir::Etc::sourceparts=- -o "Dir::Etc::sourcelist=$base/etc/apt/sources.list" \
        -o "Dir::Etc::trustedparts=$base/etc/apt/trusted.gpg.d" -o "Dir::State::status=$base/var/lib/dpkg/status" \
        -o "Dir::State=$PWD/apt" -o "Dir::Cache=$PWD/apt" "$@"
}
apt update --error-on=any
apt install --download-only --reinstall --no-install-recommends "$@"
mv apt/archives/*.deb .
rm -r apt
"#;

/// A directory with these packages, and those that they need and the tree lacks.
pub fn debs(places: &Places, base: &Path, packages: &[&str]) -> Result<PathBuf> {
    let mut recipe = Recipe::new("debs", 1);
    recipe.add(base.as_os_str().as_encoded_bytes());
    packages.iter().for_each(|name| recipe.add(name.as_bytes()));
    let what = format!("downloading {}", packages.join(", "));
    cache::entry(&places.cache, "debs", &what, recipe, |dir| {
        let mut command = Command::new("sh");
        command
            .args(["-euc", DOWNLOAD, "sh"])
            .args([base, dir])
            .args(packages);
        host::run_long(&command).map(drop)
    })
}
