//! Debian's packages that only some labs have, downloaded for a base tree.

use super::cache::{self, Recipe};
use crate::host;
use crate::places::Places;
use anyhow::Result;
use std::path::{Path, PathBuf};
use std::process::Command;

/// This machine's apt, with the tree's mirror and keys. Its lists stay beside the tree: to read them anew takes longer
/// than a download.
const DOWNLOAD: &str = r#"
base=$1 state=$1/../apt out=$2; shift 2
mkdir -p "$state/lists/partial" "$out/partial"
exec 9>"$state/turn"
flock 9
apt() {
    apt-get -qq -o Acquire::Retries=3 -o Dir::Etc::sourceparts=- -o "Dir::Etc::sourcelist=$base/etc/apt/sources.list" \
        -o "Dir::Etc::trustedparts=$base/etc/apt/trusted.gpg.d" -o "Dir::State::status=$base/var/lib/dpkg/status" \
        -o "Dir::State=$state" -o "Dir::Cache=$state" -o "Dir::Cache::archives=$out" \
        -o Dir::Cache::pkgcache=pkgcache.bin -o Dir::Cache::srcpkgcache=srcpkgcache.bin "$@"
}
apt update --error-on=any
apt install --download-only --reinstall --no-install-recommends "$@"
rm -r "$out/partial" "$out/lock"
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
