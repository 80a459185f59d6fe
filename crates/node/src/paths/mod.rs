//! The paths of this project. This file has those among the files of the system and of the snap.
//!
//! All paths are below a root, which is `/` except in tests, so that code that changes the disk can run on a temporary
//! directory.

mod runtime;
mod stored;
mod volume;

use std::path::{Path, PathBuf};

use two_node_ha_config::{Config, Database, Volume};

pub use runtime::{ETCD_ENVIRONMENT, RUN, TOKEN};
pub use stored::{EVENTS, EVIDENCE, JOURNAL, PAUSED, RESTORING};
pub use volume::PEER_LOG;

/// The environment variable with another root, for tests.
pub const ROOT_VARIABLE: &str = "TWO_NODE_HA_ROOT";

/// The forwarder's unit. It accepts the API server's connections while the datastore does not listen on this node.
pub const FORWARDER_UNIT: &str = "two-node-ha-forwarder.service";

/// The paths on this node.
#[derive(Debug, Clone)]
pub struct Paths {
    root: PathBuf,
    /// The minor of the storage, if the records of a volume are to be its own.
    storage: Option<u32>,
}

impl Paths {
    /// Below `$TWO_NODE_HA_ROOT`, or `/`.
    #[must_use]
    pub fn from_env() -> Self {
        Self::rooted(std::env::var_os(ROOT_VARIABLE).map_or_else(|| "/".into(), PathBuf::from))
    }

    /// Below `root`.
    #[must_use]
    pub fn rooted(root: PathBuf) -> Self {
        Self {
            root,
            storage: None,
        }
    }

    /// The paths with the records of this volume.
    #[must_use]
    pub fn for_volume(&self, volume: &Volume) -> Self {
        Self {
            root: self.root.clone(),
            storage: volume.is_storage().then_some(volume.minor),
        }
    }

    /// The same without a configuration: the device is the storage if the agent has made a directory for it.
    #[must_use]
    pub fn for_minor(&self, minor: Option<u32>) -> Self {
        let paths = Self {
            root: self.root.clone(),
            storage: minor,
        };
        if paths.run_of_volume().is_dir() {
            paths
        } else {
            Self::rooted(paths.root)
        }
    }

    /// Prefixes the absolute `path` with the root directory.
    #[must_use]
    pub fn at(&self, path: &Path) -> PathBuf {
        if self.root == Path::new("/") {
            return path.to_path_buf();
        }
        self.root.join(path.strip_prefix("/").unwrap_or(path))
    }

    /// The root directory.
    #[must_use]
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The kernel's identifier of this boot.
    #[must_use]
    pub fn boot_id(&self) -> PathBuf {
        self.at(Path::new("/proc/sys/kernel/random/boot_id"))
    }

    /// drbd-utils' record of the size that the volume's disk was last known to have.
    #[must_use]
    pub fn drbd_disk_record(&self, volume: &Volume) -> PathBuf {
        self.at(Path::new("/var/lib/drbd"))
            .join(format!("drbd-minor-{}.lkbd", volume.minor))
    }

    /// `/etc/two-node-ha.toml`
    #[must_use]
    pub fn config(&self) -> PathBuf {
        self.at(Path::new(two_node_ha_config::PATH))
    }

    /// The state directory of a database, where the snap expects it: a real directory before the initial set-up, a link
    /// afterwards.
    #[must_use]
    pub fn state_directory(&self, config: &Config, database: Database) -> PathBuf {
        self.at(config.k8s.directory(database))
    }

    /// The link that leads a database to the volume or to the spare's directory.
    #[must_use]
    pub fn role_link(&self, config: &Config, database: Database) -> PathBuf {
        self.at(&config.k8s.role_link(database))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn persistent_and_runtime_files_each_have_one_directory() {
        let paths = Paths::rooted("/root".into());
        for path in [
            paths.journal(),
            paths.events(),
            paths.evidence(),
            paths.accepted(),
        ] {
            assert_eq!(path.parent(), Some(&*paths.state()), "{}", path.display());
        }
        assert_eq!(paths.token().parent(), Some(&*paths.run()));
        assert_eq!(paths.run(), Path::new("/root/run/two-node-ha"));
    }

    #[test]
    fn a_path_that_is_not_below_the_machines_root_stays_below_the_tests() {
        let paths = Paths::rooted("/root".into());
        assert_eq!(paths.at(Path::new("/mnt/a")), Path::new("/root/mnt/a"));
        assert_eq!(paths.at(Path::new("mnt/a")), Path::new("/root/mnt/a"));
        let machine = Paths::rooted("/".into());
        assert_eq!(machine.at(Path::new("/mnt/a")), Path::new("/mnt/a"));
    }
}
