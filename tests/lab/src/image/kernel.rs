//! The nodes' kernel: User Mode Linux, from the newest Debian whose kernel boots on this machine.

use super::{Recipe, TESTING, cache, mmdebstrap};
use crate::host;
use crate::places::Places;
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Debian of the kernel if that of testing fails. Since 6.16 a kernel's programs are no longer traced (`seccomp=`), and
/// start in half the time; a cluster's agents are shell scripts.
const STABLE: &str = "trixie";

/// Seconds for a trial boot, which takes one.
const TRIAL_LIMIT: &str = "120";

/// The sources in `tests/lab/host/preload`. Each one says what it is for.
const PRELOADED: [&str; 5] = [
    "broken_fork.c",
    "disk.c",
    "dropped_packet.c",
    "timer.c",
    "xstate.c",
];

/// A kernel tree: `usr/bin/linux.uml` and `usr/lib/uml/modules/VERSION`; and what is preloaded into it.
#[derive(Debug, Clone)]
pub struct Kernel {
    tree: PathBuf,
    preload: PathBuf,
}

impl Kernel {
    /// The program.
    #[must_use]
    pub fn program(&self) -> PathBuf {
        self.tree.join("usr/bin/linux.uml")
    }

    /// The C library that it was linked with, and the loader beside it.
    #[must_use]
    pub fn libraries(&self) -> PathBuf {
        self.tree.join("usr/lib/x86_64-linux-gnu")
    }

    /// The library that works around its faults, and saves the host needless work.
    #[must_use]
    pub fn preload(&self) -> PathBuf {
        self.preload.join("preload.so")
    }

    /// Its configuration, compressed.
    #[must_use]
    pub fn options(&self) -> PathBuf {
        self.tree.join("usr/share/doc/user-mode-linux/config.gz")
    }

    /// Directory with one directory of modules, named by version.
    #[must_use]
    pub fn modules(&self) -> PathBuf {
        self.tree.join("usr/lib/uml/modules")
    }
}

/// The kernel, fetched and tried if it is not cached. Only the stable one comes with NAT.
pub fn kernel(places: &Places, needs_nat: bool) -> Result<Kernel> {
    if let Some(added) = places.modules.as_ref().filter(|_| needs_nat) {
        let usual = fetch(places, false)?;
        if adds_nat(added, &usual.modules()) {
            return Ok(usual);
        }
    }
    fetch(places, needs_nat)
}

/// Whether the added modules have NAT for the version of a kernel's own.
fn adds_nat(added: &Path, own: &Path) -> bool {
    fs::read_dir(own)
        .into_iter()
        .flatten()
        .flatten()
        .any(|version| {
            added
                .join(version.file_name())
                .join("updates/iptable_nat.ko")
                .exists()
        })
}

fn fetch(places: &Places, with_nat: bool) -> Result<Kernel> {
    let preload = preload(places)?;
    let at = |tree: &Path| Kernel {
        tree: tree.to_owned(),
        preload: preload.clone(),
    };
    let what = "fetching the kernel of the nodes";
    let name = if with_nat { "nat" } else { "kernel" };
    let tree = cache::entry(&places.cache, name, what, Recipe::new(name, 4), |dir| {
        let packages = ["user-mode-linux", "libc6", "busybox-static"].map(str::to_owned);
        let take = |suite: &str| {
            // What another suite has left there is none of this one's.
            let _ = fs::remove_dir_all(dir);
            mmdebstrap(suite, "extract", &packages, None, dir)?;
            boot_once(&at(dir))
        };
        if with_nat {
            take(STABLE)
        } else {
            choose_suite(take)
        }
    })?;
    Ok(at(&tree))
}

/// Takes the kernel of testing, or says why not and takes the stable one.
fn choose_suite(mut take: impl FnMut(&str) -> Result<()>) -> Result<()> {
    take(TESTING).or_else(|why| {
        eprintln!("the kernel of Debian {TESTING} is of no use here, so the slower one of {STABLE} is taken: {why:#}");
        take(STABLE).context("no kernel for the nodes works on this machine; `make quick` needs none")
    })
}

/// Boots the kernel as a node's is started, on its own tree, and has a shell start a program.
fn boot_once(kernel: &Kernel) -> Result<()> {
    let mut command = Command::new("timeout");
    command
        .args(["--signal=KILL", TRIAL_LIMIT])
        .arg(host::own_path())
        .args(["internal-keeper", "0"])
        .args([kernel.libraries(), kernel.preload(), kernel.program()])
        .args([
            "uml_dir=/dev/shm/",
            "con=null",
            "con0=null,fd:1",
            "ssl=null",
        ])
        .args(["seccomp=auto", "mem=128M", "quiet", "rootfstype=hostfs"])
        .arg(format!("hostfs={}", kernel.tree.display()))
        .args(["init=/usr/bin/busybox", "--", "sh", "-c"])
        .arg("\"echo booted-$(/usr/bin/busybox expr 1 + 1); /usr/bin/busybox poweroff -f\"");
    let console = host::run_command(&mut command).context("it does not boot")?;
    ensure!(
        console.contains("booted-2"),
        "it starts no program:\n{console}"
    );
    Ok(())
}

/// `tests/lab/host/preload`, compiled for this machine.
fn preload(places: &Places) -> Result<PathBuf> {
    let sources = places.repo.join("tests/lab/host/preload");
    let mut recipe = Recipe::new("preload", 1);
    recipe.add_tree(&sources)?;
    cache::entry(
        &places.cache,
        "preload",
        "compiling what is preloaded into the nodes' kernel",
        recipe,
        |dir| {
            let mut command = Command::new("cc");
            command
                .args(["-shared", "-fPIC", "-O2", "-Wall", "-Werror", "-o"])
                .arg(dir.join("preload.so"))
                .args(PRELOADED.map(|name| sources.join(name)))
                .arg("-ldl");
            host::run_command(&mut command).map(drop)
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn added_nat_counts_only_for_its_version_of_the_kernel() {
        let dir = tempfile::tempdir().unwrap();
        let [added, own] = ["added", "own"].map(|name| dir.path().join(name));
        fs::create_dir_all(own.join("7.2.7")).unwrap();
        for (version, module, counts) in [
            ("7.1.0", "iptable_nat.ko", false),
            ("7.2.7", "drbd.ko", false),
            ("7.2.7", "iptable_nat.ko", true),
        ] {
            let updates = added.join(version).join("updates");
            fs::create_dir_all(&updates).unwrap();
            fs::write(updates.join(module), "").unwrap();
            assert_eq!(adds_nat(&added, &own), counts, "{version}: {module}");
        }
    }

    #[test]
    fn the_stable_kernel_is_taken_only_if_that_of_testing_fails() {
        for (working, tried, works) in [
            (&[TESTING, STABLE][..], &[TESTING][..], true),
            (&[STABLE], &[TESTING, STABLE], true),
            (&[], &[TESTING, STABLE], false),
        ] {
            let mut taken = Vec::new();
            let chosen = choose_suite(|suite| {
                taken.push(suite.to_owned());
                ensure!(working.contains(&suite), "it does not boot");
                Ok(())
            });
            assert_eq!(taken, tried);
            assert_eq!(chosen.is_ok(), works);
        }
    }
}
