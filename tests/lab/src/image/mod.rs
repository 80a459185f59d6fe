//! What the nodes boot from, in layers, each cached under a digest of what it is made of.
//!
//! | layer | made of | cost when cold |
//! |---|---|---|
//! | kernel | forky's `user-mode-linux`, or trixie's if that does not boot, with the C library that it needs and a host may not have | 10 s |
//! | preload | `host/preload`, preloaded into the kernel: what works around its faults, and saves the host work | 1 s |
//! | builder | trixie's libdqlite and a newer Go, only unpacked | 20 s |
//! | stand-ins | their sources and the modules of `go.sum`, in the builder | a minute and a half |
//! | etcd | the modules of `guest/etcd/go.sum`, in the same builder | a minute |
//! | kubernetes | conda-forge's control plane, kubelet and kubectl | half a minute |
//! | debs | containerd, runc and busybox, or snapd, for the base | seconds |
//! | real dqlite | `crates/dqlite`'s test program, in a tree of trixie or bookworm with Go | two minutes |
//! | base | trixie, or bookworm, with `guest/packages` | a minute or two |
//! | system | base, stand-ins, guest files, the project's package, as an ext4 image | seconds |

mod cache;
mod conda;
mod debs;
mod kernel;
mod system;

use crate::host;
use crate::places::Places;
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

pub use cache::{Recipe, entry as cache_entry};
pub use conda::{kubernetes, network, rclone};
pub use debs::debs;
pub use kernel::{Kernel, kernel};
pub use system::{Parts, system};

/// Debian of the nodes.
#[derive(
    Debug,
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    clap::ValueEnum,
    serde::Serialize,
    serde::Deserialize,
)]
pub enum Suite {
    /// Debian 13: systemd 257, Pacemaker 3.0, crmsh 5.0.
    #[default]
    Trixie,
    /// Debian 12: systemd 252, Pacemaker 2.1, crmsh 4.4.
    Bookworm,
}

impl Suite {
    /// As in a mirror's list of suites.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Trixie => "trixie",
            Self::Bookworm => "bookworm",
        }
    }
}

/// Debian of the stand-ins, which bring their libraries.
const STANDINS_SUITE: &str = "trixie";

/// Debian testing, whose kernel the nodes have whatever their own suite is.
const TESTING: &str = "forky";

/// Gives a tree the suite's backports, too, from the mirror that it has already. A package of theirs is taken only where
/// the suite has none of that name.
const WITH_BACKPORTS: &str = r#"sed -n 's/^\(deb .*\) main$/\1-backports main/p;T;q' "$1/etc/apt/sources.list" >"$1/etc/apt/sources.list.d/backports.list""#;

/// The tree of installed packages.
///
/// # Errors
/// When it cannot be made.
pub fn base(places: &Places, suite: Suite) -> Result<PathBuf> {
    let packages = package_list(&places.guest().join("packages"))?;
    let what = "installing the packages of the nodes (a minute or two, once)";
    tree(
        places,
        ("base", "minbase"),
        what,
        suite.name(),
        &packages,
        None,
    )
}

/// The stand-ins for the k8s snap, compiled.
///
/// # Errors
/// When the builder cannot be made or the compilation fails.
pub fn standins(places: &Places) -> Result<PathBuf> {
    let what = "compiling the stand-ins of the k8s snap";
    go_programs(places, "standins", what, false)
}

/// Runs gofmt, go vet and the tests of the stand-ins, unless these sources have passed before.
pub fn vet_standins(places: &Places) -> Result<()> {
    let what = "gofmt, go vet and go test of the stand-ins";
    go_programs(places, "standins", what, true).map(drop)
}

/// A directory with etcd, compiled from its published module.
pub fn etcd(places: &Places) -> Result<PathBuf> {
    go_programs(places, "etcd", "compiling etcd", false)
}

/// What `guest/NAME/compile.sh` makes.
fn go_programs(places: &Places, name: &str, what: &str, vet: bool) -> Result<PathBuf> {
    let sources = places.guest().join(name);
    let script = places.guest().join("build-go.sh");
    let packages = package_list(&places.guest().join("standins/packages.build"))?;
    let mut recipe = Recipe::new(name, 3);
    recipe.add_tree(&script)?;
    recipe.add_tree(&sources)?;
    packages.iter().for_each(|p| recipe.add(p.as_bytes()));
    let entry = if vet { "vetted" } else { name };
    cache::entry(&places.cache, entry, what, recipe, |dir| {
        let mut command = Command::new("sh");
        command
            .envs(vet.then_some(("STANDINS_VET", "1")))
            .arg(&script)
            .arg(builder(places, &packages)?)
            .arg(dir)
            .arg(&sources)
            .env("STANDINS_GOCACHE", go_cache(places, "go-build")?)
            .env("STANDINS_GOMODCACHE", go_cache(places, "go-modules")?);
        host::run_long(&command).map(drop)
    })
}

/// The test program of `crates/dqlite`, compiled with the dqlite of a Debian suite: a directory
/// with `make`, which runs on this machine, and `generation`, the version of libdqlite.
///
/// # Errors
/// When the builder cannot be made or the compilation fails.
pub fn real_dqlite(places: &Places, suite: &str) -> Result<PathBuf> {
    let sources = places.repo.join("crates/dqlite/tests/fixtures/make");
    let packages = package_list(&sources.join("packages"))?;
    let mut recipe = Recipe::new("dqlite", 1);
    recipe.add(suite.as_bytes());
    packages.iter().for_each(|p| recipe.add(p.as_bytes()));
    for file in ["main.go", "build", "launch"] {
        recipe.add_tree(&sources.join(file))?;
    }
    cache::entry(
        &places.cache,
        "dqlite",
        &format!("compiling a program with the dqlite of {suite}"),
        recipe,
        |dir| {
            let what = format!("installing a Go compiler of {suite} (a minute or two, once)");
            let builder = tree(
                places,
                ("builder", "minbase"),
                &what,
                suite,
                &packages,
                None,
            )?;
            let mut command = Command::new(sources.join("build"));
            command
                .arg(dir)
                .arg(builder)
                .env("MAKE_GOCACHE", go_cache(places, "go-build")?);
            host::run_long(&command).map(drop)
        },
    )
}

/// The tree to compile the nodes' programs in. Its packages are unpacked and not set up, so it has `gcc` but no `cc`.
fn builder(places: &Places, packages: &[String]) -> Result<PathBuf> {
    let (kind, what) = (("builder", "extract"), "unpacking a Go compiler");
    tree(
        places,
        kind,
        what,
        STANDINS_SUITE,
        packages,
        Some(WITH_BACKPORTS),
    )
}

/// One of Go's own caches, for all builders: it tells their compilers apart.
fn go_cache(places: &Places, name: &str) -> Result<PathBuf> {
    let path = places.cache.join(name);
    fs::create_dir_all(&path).with_context(|| format!("make {}", path.display()))?;
    Ok(path)
}

fn tree(
    places: &Places,
    (kind, variant): (&str, &str),
    what: &str,
    suite: &str,
    packages: &[String],
    setup: Option<&str>,
) -> Result<PathBuf> {
    let mut recipe = Recipe::new(kind, 1);
    recipe.add(suite.as_bytes());
    packages.iter().for_each(|p| recipe.add(p.as_bytes()));
    if let Some(setup) = setup {
        recipe.add(setup.as_bytes());
    }
    let path = cache::entry(&places.cache, kind, what, recipe, |dir| {
        mmdebstrap(suite, variant, packages, setup, &dir.join("tree"))
    })?;
    Ok(path.join("tree"))
}

/// Lists of package names: one a line, `#` starts a comment.
fn package_list(path: &Path) -> Result<Vec<String>> {
    let text = fs::read_to_string(path).with_context(|| format!("read {}", path.display()))?;
    let mut names: Vec<String> = text
        .lines()
        .map(|line| line.split('#').next().unwrap_or_default().trim())
        .filter(|name| !name.is_empty())
        .map(str::to_owned)
        .collect();
    names.sort();
    names.dedup();
    Ok(names)
}

fn mmdebstrap(
    suite: &str,
    variant: &str,
    packages: &[String],
    setup: Option<&str>,
    target: &Path,
) -> Result<()> {
    // The mirror is the built-in one of the suite; the keyring is named for hosts that are not Debian.
    let mut command = Command::new("mmdebstrap");
    command
        .arg(format!("--variant={variant}"))
        .arg(format!("--include={}", packages.join(",")))
        .arg("--keyring=/usr/share/keyrings/debian-archive-keyring.gpg")
        .arg("--aptopt=Acquire::Retries \"3\"")
        .arg("--aptopt=APT::Install-Recommends \"false\"");
    if suite == TESTING {
        // Lists of a testing suite expire after a week, and a mirror may stand still. They are signed all the same.
        command.arg("--aptopt=Acquire::Check-Valid-Until \"false\"");
    }
    if variant == "minbase" {
        // Manuals and translations are never read in there, and would make every image larger.
        for path in [
            "/usr/share/doc/*",
            "/usr/share/man/*",
            "/usr/share/locale/*",
            "/usr/share/info/*",
        ] {
            command.arg(format!("--dpkgopt=path-exclude={path}"));
        }
    }
    if let Some(setup) = setup {
        command.arg(format!("--setup-hook={setup}"));
    }
    command.arg(suite).arg(target);
    host::run_long(&command)
        .with_context(|| format!("install Debian {suite} packages into {}", target.display()))
        .map(drop)
}

#[cfg(test)]
mod tests {
    use super::WITH_BACKPORTS;
    use std::fs;
    use std::process::Command;

    #[test]
    fn a_trees_backports_come_from_the_mirror_that_it_has() {
        for options in ["", "[signed-by=\"/keyring.gpg\"] "] {
            let tree = tempfile::tempdir().unwrap();
            let apt = tree.path().join("etc/apt");
            fs::create_dir_all(apt.join("sources.list.d")).unwrap();
            let sources = format!(
                "deb {options}http://mirror.invalid/debian trixie main\n\
                 deb {options}http://mirror.invalid/debian trixie-updates main\n"
            );
            fs::write(apt.join("sources.list"), sources).unwrap();
            // As mmdebstrap runs a hook.
            let hook = Command::new("sh")
                .args(["-c", WITH_BACKPORTS, "exec"])
                .arg(tree.path())
                .status();
            assert!(hook.unwrap().success());
            assert_eq!(
                fs::read_to_string(apt.join("sources.list.d/backports.list")).unwrap(),
                format!("deb {options}http://mirror.invalid/debian trixie-backports main\n")
            );
        }
    }
}
