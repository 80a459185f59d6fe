//! The image that both nodes boot from: all layers, in one ext4 file system.

use super::Kernel;
use super::cache::{self, Recipe};
use crate::host;
use crate::places::Places;
use anyhow::{Context, Result};
use std::fs;
use std::path::{Path, PathBuf};

/// What goes into the image.
pub struct Parts {
    /// Kernel whose modules the nodes load.
    pub kernel: Kernel,
    /// Modules that are laid over those, where they are wanted: `VERSION/updates/drbd.ko`.
    pub modules: Option<PathBuf>,
    /// Tree of packages.
    pub base: PathBuf,
    /// Compiled stand-ins, where they are wanted.
    pub standins: Option<PathBuf>,
    /// The snap that they stand in for.
    pub snap: &'static str,
    /// Compiled etcd, in place of k8s-dqlite.
    pub etcd: Option<PathBuf>,
    /// The real kube-apiserver and kubectl, in place of their stand-ins.
    pub kubernetes: Option<PathBuf>,
    /// The packages for containers. With them the controller manager, the scheduler and the kubelet are real, too.
    pub containers: Option<PathBuf>,
    /// kube-proxy and CoreDNS, for a pod network.
    pub network: Option<PathBuf>,
    /// The packages for that.
    pub cni: Option<PathBuf>,
    /// The packages of the real snapd, in place of its stand-in.
    pub snapd: Option<PathBuf>,
    /// The packages for the storage.
    pub xfs: Option<PathBuf>,
    /// The packages of a node that is set up as Ubuntu Server is.
    pub server: Option<PathBuf>,
    /// The packages of its local repository.
    pub updates: Option<PathBuf>,
    /// The project's package, where it is wanted.
    pub package: Option<PathBuf>,
}

/// Size of a node's disk in MiB; sparse.
const DISK: u32 = 2048;

/// Builds the image, or finds it in the cache. The path is of the image file.
///
/// # Errors
/// When a part is missing or a step fails; the cache stays clean.
pub fn system(places: &Places, parts: &Parts) -> Result<PathBuf> {
    let root = places.guest().join("root");
    let setup = places.guest().join("setup.sh");
    let mut recipe = Recipe::new("system", 2);
    // Entries of the cache are named by their digests: their paths stand for their contents.
    for layer in [&parts.kernel.program(), &parts.base] {
        recipe.add(layer.as_os_str().as_encoded_bytes());
    }
    for layer in [
        &parts.etcd,
        &parts.kubernetes,
        &parts.containers,
        &parts.network,
        &parts.cni,
        &parts.snapd,
        &parts.xfs,
        &parts.server,
        &parts.updates,
    ]
    .into_iter()
    .flatten()
    {
        recipe.add(layer.as_os_str().as_encoded_bytes());
    }
    if parts.containers.is_some() {
        recipe.add_tree(&places.guest().join("containers"))?;
    }
    if parts.network.is_some() {
        recipe.add_tree(&places.guest().join("network"))?;
    }
    if parts.server.is_some() {
        recipe.add_tree(&places.guest().join("server"))?;
    }
    recipe.add(parts.snap.as_bytes());
    recipe.add_tree(&root)?;
    recipe.add_tree(&setup)?;
    if let Some(modules) = &parts.modules {
        recipe.add_tree(modules)?;
    }
    if let Some(standins) = &parts.standins {
        recipe.add(standins.as_os_str().as_encoded_bytes());
        recipe.add_tree(&places.guest().join("standins/install.sh"))?;
    }
    if let Some(package) = &parts.package {
        recipe.add(&fs::read(package).with_context(|| format!("read {}", package.display()))?);
    }
    let dir = cache::entry(
        &places.cache,
        "system",
        "building the image of the nodes",
        recipe,
        |dir| build(places, parts, &root, &setup, dir),
    )?;
    Ok(dir.join("system.img"))
}

/// One shell in a mount namespace of its own: overlay over the base tree, everything laid on top,
/// then an ext4 image from the result. Nothing stays mounted however it ends.
fn build(places: &Places, parts: &Parts, root: &Path, setup: &Path, dir: &Path) -> Result<()> {
    const SCRIPT: &str = r#"
set -eu
umask 022
mkdir "$dir/upper" "$dir/work" "$dir/tree"
# On some hosts (containers over overlayfs) there is no overlay on top of an overlay: copy.
if ! mount -t overlay overlay -o "lowerdir=$base,upperdir=$dir/upper,workdir=$dir/work" "$dir/tree" 2>/dev/null; then
    cp -a "$base/." "$dir/tree/"
fi
mkdir -p "$dir/tree/usr/lib/modules"
cp -a "$modules/." "$dir/tree/usr/lib/modules/"
gzip -dc "$options" >"$dir/tree/boot/config-$(ls "$modules")"
if [ -n "$others" ]; then
    cp -a "$others/." "$dir/tree/usr/lib/modules/"
    for version in "$others"/*/; do
        chroot "$dir/tree" /usr/sbin/depmod "$(basename "$version")"
    done
fi
# Without -a, which would give / and /etc the owner and the mode of the clone.
cp -R "$root/." "$dir/tree/"
if [ -n "$standins" ]; then sh "$install" "$standins" "$dir/tree" "$etcd" "$kubernetes" "${CONTAINER_DEBS:+workloads}"; fi
mount -t proc proc "$dir/tree/proc"
cp "$setup" "$dir/tree/setup.sh"
mkdir "$dir/tree/debs"
if [ -n "$package" ]; then cp "$package" "$dir/tree/debs/package.deb"; fi
for debs in "$snapd" "$xfs" "$cni" "$server"; do [ -z "$debs" ] || cp "$debs"/*.deb "$dir/tree/debs/"; done
chroot "$dir/tree" /usr/bin/env -i PATH=/usr/sbin:/usr/bin LANG=C.UTF-8 sh /setup.sh >&2
if [ -n "$network" ]; then "$install_network" "$network" "$dir/tree"; fi
if [ -n "$server" ]; then
    cp -R "$server_files/root/." "$server_files/setup.sh" "$dir/tree/"
    cp -R "$updates" "$dir/tree/srv/updates"
    chroot "$dir/tree" /usr/bin/env -i PATH=/usr/sbin:/usr/bin LANG=C.UTF-8 sh /setup.sh >&2
fi
rm -r "$dir/tree/setup.sh" "$dir/tree/debs"
umount "$dir/tree/proc"
truncate -s "${disk}M" "$dir/system.img"
mke2fs -q -t ext4 -m 1 -E lazy_itable_init=1,lazy_journal_init=1 -d "$dir/tree" "$dir/system.img"
umount "$dir/tree" 2>/dev/null || true
rm -rf "$dir/upper" "$dir/work" "$dir/tree"
"#;
    let empty = PathBuf::new();
    let mut command = std::process::Command::new("unshare");
    command
        .args(["--mount", "--propagation", "private", "sh", "-c", SCRIPT])
        .env("dir", dir)
        .env("base", &parts.base)
        .env("modules", parts.kernel.modules())
        .env("options", parts.kernel.options())
        .env("others", parts.modules.as_ref().unwrap_or(&empty))
        .env("root", root)
        .env("setup", setup)
        .env("standins", parts.standins.as_ref().unwrap_or(&empty))
        .env("SNAP_NAME", parts.snap)
        .env("etcd", parts.etcd.as_ref().unwrap_or(&empty))
        .env("kubernetes", parts.kubernetes.as_ref().unwrap_or(&empty))
        .env(
            "CONTAINER_DEBS",
            parts.containers.as_ref().unwrap_or(&empty),
        )
        .env("network", parts.network.as_ref().unwrap_or(&empty))
        .env("cni", parts.cni.as_ref().unwrap_or(&empty))
        .env("install_network", places.guest().join("network/install.sh"))
        .env("xfs", parts.xfs.as_ref().unwrap_or(&empty))
        .env("server", parts.server.as_ref().unwrap_or(&empty))
        .env("server_files", places.guest().join("server"))
        .env("updates", parts.updates.as_ref().unwrap_or(&empty))
        .env("snapd", parts.snapd.as_ref().unwrap_or(&empty))
        .env(
            "SNAPD",
            if parts.snapd.is_some() {
                "real"
            } else {
                "stand-in"
            },
        )
        .env("install", places.guest().join("standins/install.sh"))
        .env("package", parts.package.as_ref().unwrap_or(&empty))
        .env("disk", DISK.to_string());
    host::run_long(&command)
        .context("build the image")
        .map(drop)
}
