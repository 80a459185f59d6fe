//! Keeps containerd's images and configuration on a node that leaves the cluster and joins it again.
//!
//! The snap deletes both directories when the node is removed, and again when a join fails. It follows no link then. So for
//! that time each directory has another name, and a link in its place.

use std::io;
use std::path::{Path, PathBuf};

use two_node_ha_config::Config;
use two_node_ha_disk::link::{PathKind, inspect};
use two_node_ha_disk::{effects, remove_file_if_there};
use two_node_ha_node::Paths;

use super::join_options::read_base_directory;

/// Below containerd's base directory, each with the snap's lock file, without which the snap leaves the directory alone.
const DIRECTORIES: [(&str, &str); 2] = [
    ("etc/containerd", "containerd-config-dir"),
    ("var/lib/containerd", "containerd-root-dir"),
];
/// The other name.
const KEPT: &str = "containerd.during-readdress";

#[derive(Debug, thiserror::Error)]
#[error("exchanging {} with {KEPT} beside it: {source}", directory.display())]
pub struct Error {
    directory: PathBuf,
    source: io::Error,
}

/// Before a removal, and before each join. containerd may be running.
pub fn raise(paths: &Paths, config: &Config) -> Result<(), Error> {
    visit(paths, config, |directory, kept, lock| {
        match (look(directory)?, look(kept)?) {
            (Found::OurLink, _) | (Found::Nothing, Found::Nothing | Found::OurLink) => Ok(()),
            (Found::Nothing, Found::Data) => effects::symlink(KEPT.as_ref(), directory),
            (Found::Data, Found::Data) => Err(io::Error::other("both exist. Move one away")),
            (Found::Data, found) => {
                if found == Found::Nothing {
                    effects::symlink(KEPT.as_ref(), kept)?;
                }
                match effects::exchange(kept, directory) {
                    // A mount point cannot be renamed.
                    Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {
                        remove_file_if_there(lock)
                    }
                    done => done,
                }
            }
        }
    })
}

/// Gives the directories their names back.
pub fn lower(paths: &Paths, config: &Config) -> Result<(), Error> {
    visit(paths, config, |directory, kept, _| {
        match (look(directory)?, look(kept)?) {
            (Found::Nothing, Found::Data) => effects::rename(kept, directory),
            (Found::OurLink, Found::Data) => {
                effects::exchange(kept, directory).and_then(|()| effects::remove_file(kept))
            }
            (_, Found::OurLink) => effects::remove_file(kept),
            (_, Found::Nothing) | (Found::Data, Found::Data) => Ok(()),
        }
    })
}

#[derive(PartialEq)]
enum Found {
    Nothing,
    OurLink,
    /// The directory, or the administrator's link to it.
    Data,
}

fn look(path: &Path) -> io::Result<Found> {
    Ok(match inspect(path)? {
        PathKind::Missing => Found::Nothing,
        PathKind::Link(target) if target == Path::new(KEPT) => Found::OurLink,
        PathKind::Link(_) | PathKind::Directory | PathKind::Foreign => Found::Data,
    })
}

/// `change` gets the directory, its other name and its lock file.
fn visit(
    paths: &Paths,
    config: &Config,
    change: impl Fn(&Path, &Path, &Path) -> io::Result<()>,
) -> Result<(), Error> {
    let base = PathBuf::from(read_base_directory(paths, config).unwrap_or("/".into()));
    let locks = Path::new("/var/snap")
        .join(&config.k8s.snap)
        .join("common/lock");
    DIRECTORIES.iter().try_for_each(|(name, lock)| {
        let directory = paths.at(&base.join(name));
        let parent = directory.parent().filter(|parent| parent.exists());
        change(
            &directory,
            &directory.with_file_name(KEPT),
            &paths.at(&locks.join(lock)),
        )
        .and_then(|()| parent.map_or(Ok(()), effects::sync_directory))
        .map_err(|source| Error { directory, source })
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use two_node_ha_disk::power::{self, Loss};
    use two_node_ha_planner::world::etcd_config;

    use super::*;

    #[test]
    fn images_and_a_linked_configuration_outlast_a_removal_a_failed_join_and_any_power_cut() {
        for nth in 1.. {
            let root = tempfile::tempdir().unwrap();
            let (paths, config) = (&Paths::rooted(root.path().join("node")), &etcd_config());
            let [settings, images] =
                DIRECTORIES.map(|(name, _)| paths.at(&Path::new("/").join(name)));
            fs::create_dir_all(&images).unwrap();
            fs::create_dir_all(settings.with_file_name("mine")).unwrap();
            std::os::unix::fs::symlink("mine", &settings).unwrap();
            let files = [&settings, &images].map(|one| one.join("file"));
            files
                .iter()
                .for_each(|file| fs::write(file, b"\xff").unwrap());
            let (_, cut) =
                power::cut_before(nth, Loss::Unsynced, &root.path().join("attic"), || {
                    raise(paths, config).and_then(|()| lower(paths, config))
                });
            for _removal_and_failed_join in 0..2 {
                raise(paths, config).unwrap();
                assert!(files.iter().all(|file| file.exists()));
                for one in [&settings, &images] {
                    fs::remove_dir_all(one).unwrap();
                }
            }
            raise(paths, config).unwrap();
            lower(paths, config).unwrap();
            assert!(files.iter().all(|file| file.exists()) && !images.is_symlink());
            assert_eq!(settings.read_link().unwrap(), Path::new("mine"));
            assert!(images.with_file_name(KEPT).symlink_metadata().is_err());
            if cut.is_none() {
                return assert!(nth > 4, "{nth} changes");
            }
        }
    }
}
