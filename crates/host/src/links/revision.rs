//! A state directory that belongs to a revision of the snap, as MicroK8s' `backend` does.
//!
//! snapd copies it at a refresh, takes it away meanwhile, and brings an old one back at a revert. So it becomes a constant
//! link to the *role link* in `common`, and only that follows the node's role (invariant I2). A real directory in the
//! revision is then an old database, unless `microk8s join` has made it.

use std::io;
use std::path::{Path, PathBuf};

use two_node_ha_config::{Config, Database};
use two_node_ha_disk::effects;
use two_node_ha_disk::link::{self, PathKind};
use two_node_ha_dqlite::INFO_FILE;
use two_node_ha_node::Paths;
use two_node_ha_node::database::is_raft_file;

/// The state directory in one revision.
#[derive(Debug, Clone)]
pub struct Backend {
    pub directory: PathBuf,
    pub role_link: PathBuf,
}

/// Whether the current revision lacks the constant link: it is the first one, or a revert has brought it back.
pub fn is_unlinked(paths: &Paths, config: &Config) -> bool {
    Backend::of(paths, config, config.k8s.datastore()).is_some_and(|backend| !backend.is_linked())
}

impl Backend {
    /// That of the current revision. `None` if the database's state directory belongs to no revision.
    pub fn of(paths: &Paths, config: &Config, database: Database) -> Option<Self> {
        let directory = paths.state_directory(config, database);
        let role_link = paths.role_link(config, database);
        (directory != role_link).then_some(Self {
            directory,
            role_link,
        })
    }

    /// Whether the directory is the constant link.
    pub fn is_linked(&self) -> bool {
        self.is_our_link(&self.directory)
    }

    fn is_our_link(&self, path: &Path) -> bool {
        path.read_link().is_ok_and(|to| to == self.role_link)
    }

    /// Where `microk8s join` moves the link. At the next join it would move a directory *through* it, into the database.
    pub fn moved_by_join(&self) -> Option<PathBuf> {
        Some(self.directory.with_extension("backup")).filter(|path| self.is_our_link(path))
    }

    /// What decides where this node's database is: the role link, or a directory that is still to be taken over, before
    /// the initial set-up or after a join.
    pub fn in_force(&self) -> io::Result<PathKind> {
        let has_joined =
            || self.moved_by_join().is_some() && self.directory.join(INFO_FILE).exists();
        Ok(
            match (
                link::inspect(&self.role_link)?,
                link::inspect(&self.directory)?,
            ) {
                (PathKind::Missing, _) if self.is_linked() => PathKind::Missing,
                (PathKind::Missing, own) => own,
                (_, PathKind::Directory) if has_joined() => PathKind::Directory,
                // Only a link belongs there: MicroK8s would never find a directory.
                (PathKind::Directory, _) => PathKind::Foreign,
                (role, _) => role,
            },
        )
    }

    /// Whether the directory is one that `microk8s join` has just made. k8s-dqlite cannot become a voter on it.
    pub fn is_about_to_join(&self) -> bool {
        let init = std::fs::read_to_string(self.directory.join("init.yaml")).unwrap_or_default();
        let entries = self.directory.read_dir().into_iter().flatten().flatten();
        let mut names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
        init.lines().any(|line| line.trim_end() == "Cluster:")
            && !names.any(|name| name == INFO_FILE || is_raft_file(&name))
    }

    /// Makes the directory the constant link. A real one is left under [`link::kept_name`], which has to be free.
    pub fn link(&self) -> io::Result<()> {
        link::flip(&self.directory, &self.role_link)?;
        match self.moved_by_join() {
            Some(moved) => {
                effects::remove_file(&moved)?;
                moved.parent().map_or(Ok(()), effects::sync_directory)
            }
            None => Ok(()),
        }
    }
}
