//! Whether a directory is on the file system that it is meant to be on.

use std::fs;
use std::path::{Path, PathBuf};

use two_node_ha_host::mounts;
use two_node_ha_node::Paths;

#[derive(Debug, thiserror::Error)]
#[error(
    "{0} is not mounted, so the backup would land on this node's own disk. Mount it, or take it out of {1}"
)]
pub struct NotMounted(PathBuf, PathBuf);

/// Fails if fstab or a mount unit has a mount point above the directory, and nothing is mounted there.
pub fn require_mounted(paths: &Paths, directory: &Path) -> Result<(), NotMounted> {
    let locate = |path: &str| resolve(&paths.at(Path::new(path)));
    let (directory, fstab) = (resolve(directory), paths.at(Path::new("/etc/fstab")));
    let mounted = mounts::all(&mounts::list(paths).unwrap_or_default());
    let units = fs::read_dir(paths.at(Path::new("/etc/systemd/system")))
        .into_iter()
        .flatten()
        .flatten();
    let units = units
        .map(|unit| unit.path())
        .filter(|unit| unit.extension().is_some_and(|kind| kind == "mount"));
    for file in units.chain([fstab.clone()]) {
        let text = String::from_utf8_lossy(&fs::read(&file).unwrap_or_default()).into_owned();
        let points = text
            .lines()
            .map(str::trim)
            .filter(|line| !line.starts_with('#'))
            .filter_map(|line| match file == fstab {
                true => line.split_whitespace().nth(1).map(mounts::unescape),
                false => Some(
                    line.strip_prefix("Where")?
                        .trim()
                        .strip_prefix('=')?
                        .trim()
                        .into(),
                ),
            });
        let is_mounted = |point: &PathBuf| {
            mounted
                .iter()
                .any(|one| paths.at(Path::new(&one.point)) == *point)
        };
        // A look at any other share might hang.
        let is_above = |point: &String| {
            point.starts_with('/')
                && point != "/"
                && directory
                    .iter()
                    .any(|part| Some(part) == Path::new(point).file_name())
        };
        if let Some(point) = points
            .filter(is_above)
            .map(|point| locate(&point))
            .find(|point| directory.starts_with(point) && !is_mounted(point))
        {
            return Err(NotMounted(point, file));
        }
    }
    Ok(())
}

/// Follows the links in the part that exists.
fn resolve(path: &Path) -> PathBuf {
    let real = path
        .ancestors()
        .find_map(|top| Some(top.canonicalize().ok()?.join(path.strip_prefix(top).ok()?)));
    real.map_or_else(|| path.into(), |real| real.components().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_has_to_be_mounted_however_it_is_declared_and_reached() {
        for (file, text) in [
            (
                "etc/fstab",
                "/dev/sda1 / ext4\n#a /mnt/off nfs\n nas:/x\t/mnt/my\\040nas/ nfs nofail\r\n",
            ),
            (
                "etc/systemd/system/nas.mount",
                "[Mount]\nWhere = /mnt/my nas\n",
            ),
        ] {
            let root = tempfile::tempdir().unwrap();
            let (at, paths) = (
                |path| root.path().join(path),
                Paths::rooted(root.path().into()),
            );
            ["etc/systemd/system", "proc/self", "mnt/my nas"]
                .into_iter()
                .for_each(|one| fs::create_dir_all(at(one)).unwrap());
            std::os::unix::fs::symlink("mnt/my nas", at("link")).unwrap();
            fs::write(at(file), text).unwrap();
            let judge = || {
                ["mnt/my nas/k8s", "link/k8s", "mnt/my nas2", "mnt/off"]
                    .map(|one| require_mounted(&paths, &at(one)).is_ok())
            };
            assert_eq!(judge(), [false, false, true, true]);
            fs::write(
                at("proc/self/mountinfo"),
                "9 1 0:50 / /mnt/my\\040nas rw - nfs4 nas:/x rw\n",
            )
            .unwrap();
            assert_eq!(judge(), [true; 4]);
        }
    }
}
