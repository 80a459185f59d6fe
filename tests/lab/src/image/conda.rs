//! Programs from conda-forge: the real control plane, kubelet and kubectl, and a server for backups.

use super::cache::{self, Recipe};
use crate::host;
use crate::places::Places;
use anyhow::{Context, Result};
use std::fs;
use std::path::PathBuf;
use std::process::Command;

const PACKAGES: [&str; 3] = [
    "kubernetes-node=1.34.3",
    "kubernetes-server=1.34.3",
    "kubernetes-client=1.34.3",
];

/// A directory with the five programs. Fails if they are not cached and nothing here can install them.
pub fn kubernetes(places: &Places) -> Result<PathBuf> {
    let programs = [
        "kube-apiserver",
        "kube-controller-manager",
        "kube-scheduler",
        "kubectl",
        "kubelet",
    ];
    install(
        places,
        "kubernetes",
        "installing the control plane of Kubernetes",
        &PACKAGES,
        &programs,
    )
}

/// A directory with kube-proxy and CoreDNS.
pub fn network(places: &Places) -> Result<PathBuf> {
    let (packages, programs) = ([PACKAGES[0], "coredns=1.8.4"], ["kube-proxy", "coredns"]);
    install(
        places,
        "network",
        "installing kube-proxy and CoreDNS",
        &packages,
        &programs,
    )
}

/// The program. Debian's serves no S3.
pub fn rclone(places: &Places) -> Result<PathBuf> {
    Ok(install(
        places,
        "rclone",
        "installing rclone",
        &["rclone=1.73.3"],
        &["rclone"],
    )?
    .join("rclone"))
}

fn install(
    places: &Places,
    name: &str,
    what: &str,
    packages: &[&str],
    programs: &[&str],
) -> Result<PathBuf> {
    let mut recipe = Recipe::new(name, 2);
    packages.iter().for_each(|p| recipe.add(p.as_bytes()));
    cache::entry(&places.cache, name, what, recipe, |dir| {
        let installer = ["micromamba", "mamba", "conda"]
            .into_iter()
            .find_map(host::find);
        let mut command =
            Command::new(installer.context("none of micromamba, mamba and conda is in PATH")?);
        let prefix = dir.join("prefix");
        command
            .args(["create", "--yes", "--quiet", "--no-deps"])
            .args(["--override-channels", "--channel=conda-forge", "--prefix"])
            .arg(&prefix)
            .args(packages);
        host::run_long(&command)?;
        for program in programs {
            fs::copy(prefix.join("bin").join(program), dir.join(program))
                .with_context(|| format!("keep {program}"))?;
        }
        fs::remove_dir_all(&prefix).with_context(|| format!("remove {}", prefix.display()))
    })
}
