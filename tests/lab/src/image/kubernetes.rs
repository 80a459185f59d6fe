//! The real control plane, kubelet and kubectl, from conda-forge.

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
    let mut recipe = Recipe::new("kubernetes", 2);
    PACKAGES.iter().for_each(|p| recipe.add(p.as_bytes()));
    let what = "installing the control plane of Kubernetes";
    cache::entry(&places.cache, "kubernetes", what, recipe, |dir| {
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
            .args(PACKAGES);
        host::run_long(&command)?;
        for program in [
            "kube-apiserver",
            "kube-controller-manager",
            "kube-scheduler",
            "kubectl",
            "kubelet",
        ] {
            fs::copy(prefix.join("bin").join(program), dir.join(program))
                .with_context(|| format!("keep {program}"))?;
        }
        fs::remove_dir_all(&prefix).with_context(|| format!("remove {}", prefix.display()))
    })
}
