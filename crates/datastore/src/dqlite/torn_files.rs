//! Restores files that the snap writes in place and that a crash has left incomplete, before they are copied or a
//! service starts with them. The incomplete file is kept in the quarantine.

use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use two_node_ha_disk::{atomic, beneath};
use two_node_ha_dqlite::{INFO_FILE, NodeInfo};
use two_node_ha_node::database::{CLUSTER_FILES, identity_files};
use two_node_ha_planner::Database;

use super::snap_files;
use crate::effect::quarantine::{drop_surplus, set_aside};
use crate::effect::{Error, StepContext, files};

impl StepContext<'_> {
    /// Notes this node's own files beside its ID if they are complete.
    pub(super) fn note_files(&self, database: Database) -> Result<(), Error> {
        let (spare, noted) = (self.paths.spare(database), self.paths.identity(database));
        for name in own_files(database) {
            let Some(content) = read(&spare, name)? else {
                continue;
            };
            let to = noted.join(name);
            let differs = || std::fs::read(&to).ok().as_ref() != Some(&content);
            if snap_files::check(name, &content).is_ok() && differs() {
                atomic::replace_with_mode(&to, &content, 0o600)
                    .map_err(Error::io("noting", &to))?;
            }
        }
        Ok(())
    }

    /// Restores this node's own files in a directory of a database: from the spare directory, from the note, or, for
    /// `daemon.yaml`, from this node's name and the address in its `info.yaml`.
    pub(super) fn mend(
        &self,
        database: Database,
        me: &NodeInfo,
        directory: &Path,
    ) -> Result<(), Error> {
        for name in own_files(database) {
            let path = directory.join(name);
            let found = read(directory, name)?;
            let torn = match &found {
                None => None,
                Some(content) => match check_own(name, content, me) {
                    Ok(()) => continue,
                    Err(why) => Some(why),
                },
            };
            let Some(made) = self.find_whole(database, name, me)? else {
                if let Some(why) = torn {
                    tracing::error!(
                        "{} is incomplete ({why}), and there is no other copy of it on this node: {database} will \
                         not start with it. Put it back from a backup of this node; see two-node-ha-runbook(7), \"A \
                         file of k8sd is incomplete\"",
                        path.display()
                    );
                }
                continue;
            };
            if let Some(why) = torn {
                let kept = self.quarantine_torn(database, &path, name);
                tracing::warn!(
                    "{} was incomplete ({why}), as after a power cut while k8sd wrote it: it is recreated{kept}",
                    path.display()
                );
            }
            replace(&path, &made)?;
        }
        Ok(())
    }

    /// A complete copy of one of this node's own files, if there is one.
    fn find_whole(
        &self,
        database: Database,
        name: &str,
        me: &NodeInfo,
    ) -> Result<Option<Vec<u8>>, Error> {
        for directory in [self.paths.spare(database), self.paths.identity(database)] {
            let found = read(&directory, name)?;
            if let Some(content) = found.filter(|content| check_own(name, content, me).is_ok()) {
                return Ok(Some(content));
            }
        }
        let made = || snap_files::daemon_text(&self.node.name, &me.address).into_bytes();
        Ok((name == DAEMON).then(made))
    }

    /// Restores k8sd's files before it starts. A failure is only logged, because it must not keep the datastore from
    /// starting.
    pub(super) fn mend_before_start(&self, database: Database) {
        let state = self.paths.state_directory(self.config, database);
        let mended = self
            .identity(database)
            .and_then(|me| self.mend(database, &me, &state));
        if let Err(error) = mended {
            tracing::warn!("cannot determine whether k8sd can start with its files: {error}");
        }
    }

    /// Restores the cluster's own files on the volume (certificate, key and trust store) from the spare directory. A
    /// recovery drops a member that it does not find in the trust store.
    pub(super) fn mend_cluster_files(&self, database: Database) -> Result<(), Error> {
        let spare = self.paths.spare(database);
        let volume = self.paths.on_volume(self.config, database);
        let mut names: Vec<String> = CLUSTER_FILES.map(str::to_owned).into();
        match std::fs::read_dir(volume.join("truststore")) {
            Ok(entries) => {
                let names_there = entries
                    .filter_map(Result::ok)
                    .map(|entry| entry.file_name());
                let below = |name: std::ffi::OsString| {
                    let name = name.to_str()?;
                    name.ends_with(".yaml")
                        .then(|| format!("truststore/{name}"))
                };
                names.extend(names_there.filter_map(below));
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(Error::io("reading", &volume.join("truststore"))(error)),
        }
        for name in names {
            let path = volume.join(&name);
            let why = match read(&volume, &name) {
                Ok(None) => continue,
                Ok(Some(found)) => match snap_files::check(&name, &found) {
                    Ok(()) => continue,
                    Err(why) => why,
                },
                // For example a link. It is replaced like an incomplete file.
                Err(error) => error.to_string(),
            };
            let other = read(&spare, &name)?;
            match other.filter(|other| snap_files::check(&name, other).is_ok()) {
                Some(other) => {
                    let kept = self.quarantine_torn(database, &path, &name);
                    tracing::warn!(
                        "{} was incomplete ({why}): the file from this node's spare directory takes its place{kept}",
                        path.display()
                    );
                    replace(&path, &other)?;
                }
                None => tracing::error!(
                    "{} is incomplete ({why}), and this node's spare directory has no complete one; see \
                     two-node-ha-runbook(7), \"A file of k8sd is incomplete\"",
                    path.display()
                ),
            }
        }
        Ok(())
    }

    /// Keeps a copy of a file that is about to be replaced. Only people need that copy, so a failure stops nothing.
    /// Returns where the copy is, as the end of a sentence.
    fn quarantine_torn(&self, database: Database, path: &Path, name: &str) -> String {
        let quarantine = self.paths.quarantine();
        let kept = format!("{database}-{}", name.replace('/', "-"));
        let part = quarantine.join(format!(".{kept}.part"));
        let keep = || -> Result<(), Error> {
            files::private_directory(&quarantine)?;
            let parent = path.parent().unwrap_or(Path::new("/"));
            let file = path.file_name().unwrap_or_default().to_string_lossy();
            let content = read(parent, &file)?.unwrap_or_default();
            files::private_directory(&part)?;
            let file = part.join(name.replace('/', "-"));
            atomic::replace_with_mode(&file, &content, 0o600)
                .map_err(Error::io("writing", &file))?;
            set_aside(&part, &quarantine, &kept).map_err(Error::io("keeping", path))?;
            drop_surplus(&quarantine, &kept, self.config.agent.keep_backups)
        };
        match keep() {
            Ok(()) => format!(
                ", and the previous file is kept in {}",
                quarantine.display()
            ),
            Err(error) => {
                tracing::warn!(
                    "the remains of {} could not be saved: {error}",
                    path.display()
                );
                String::new()
            }
        }
    }
}

const DAEMON: &str = "daemon.yaml";

/// The files of a node's identity, without `info.yaml`, which dqlite writes.
pub(super) fn own_files(database: Database) -> impl Iterator<Item = &'static str> {
    let all = identity_files(database).iter().copied();
    all.filter(|name| !name.ends_with(INFO_FILE))
}

/// Checks that a file is complete, and belongs to this node if it says to which.
fn check_own(name: &str, content: &[u8], me: &NodeInfo) -> Result<(), String> {
    snap_files::check(name, content)?;
    if name != DAEMON {
        return Ok(());
    }
    let daemon = snap_files::daemon(content)?;
    if daemon.address == me.address {
        Ok(())
    } else {
        Err(format!(
            "its address is {} but info.yaml has {}",
            daemon.address, me.address
        ))
    }
}

/// Replaces a file and keeps its mode.
fn replace(path: &Path, content: &[u8]) -> Result<(), Error> {
    let meta = std::fs::symlink_metadata(path).ok();
    let mode = meta
        .filter(|meta| meta.is_file())
        .map_or(0o600, |meta| meta.permissions().mode() & 0o777);
    atomic::replace_with_mode(path, content, mode).map_err(Error::io("writing", path))
}

/// Reads a small file without following links, since the directory may be on the volume.
fn read(directory: &Path, name: &str) -> Result<Option<Vec<u8>>, Error> {
    match beneath::read(directory, Path::new(name), beneath::SMALL) {
        Ok(content) => Ok(Some(content)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::io("reading", &directory.join(name))(error)),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use two_node_ha_disk as disk;

    use super::*;
    use crate::dqlite::snap_files::tests::{DAEMON as WHOLE, PEM};
    use crate::testing::{NOTHING, Node, names};

    fn me(node: &Node) -> NodeInfo {
        node.context().identity(Database::K8sd).unwrap()
    }

    fn text(node: &Node) -> String {
        WHOLE.replace("10.0.0.1:6400", &me(node).address)
    }

    #[test]
    fn a_daemon_yaml_that_was_cut_off_anywhere_is_made_again_before_it_is_carried_onto_the_volume()
    {
        for noted in [true, false] {
            let node = Node::taking_over();
            let whole = text(&node);
            let spare = node.spare(Database::K8sd).join(DAEMON);
            let volume = node.volume(Database::K8sd).join(DAEMON);
            for length in 0..=whole.len() {
                if noted {
                    fs::write(&spare, &whole).unwrap();
                    node.context()
                        .note_identity(Database::K8sd, &me(&node))
                        .unwrap();
                }
                fs::write(&spare, &whole[..length]).unwrap();
                fs::write(
                    &volume,
                    "name: hatwo\naddress: 10.0.0.2:6400\nservers: {}\n",
                )
                .unwrap();
                node.context()
                    .install_identity(Database::K8sd, &[])
                    .unwrap();
                let daemon = snap_files::daemon(&fs::read(&volume).unwrap()).unwrap();
                assert_eq!(daemon.name, "haone", "{length} bytes");
                assert_eq!(daemon.address, me(&node).address, "{length} bytes");
            }
            let kept = names(&node.paths.quarantine());
            assert!(!kept.is_empty());
            assert!(
                kept.iter()
                    .all(|name| name.starts_with("k8sd-daemon.yaml-")),
                "{kept:?}"
            );
            assert!(kept.len() <= node.config.agent.keep_backups.max(1) as usize);
        }
    }

    #[test]
    fn a_torn_certificate_of_this_node_is_taken_from_what_was_noted() {
        let node = Node::taking_over();
        let spare = node.spare(Database::K8sd).join("server.crt");
        fs::write(&spare, PEM).unwrap();
        let me = me(&node);
        node.context().note_identity(Database::K8sd, &me).unwrap();
        for length in 0..PEM.len() - 1 {
            fs::write(&spare, &PEM[..length]).unwrap();
            // An incomplete file is not noted.
            node.context().note_identity(Database::K8sd, &me).unwrap();
            node.context()
                .install_identity(Database::K8sd, &[])
                .unwrap();
            let installed = node.volume(Database::K8sd).join("server.crt");
            assert_eq!(fs::read_to_string(installed).unwrap(), PEM, "{length}");
        }
    }

    #[test]
    fn a_torn_file_of_the_cluster_on_the_volume_gives_way_to_the_spare_directorys() {
        let trusted = format!(
            "name: hatwo\naddress: 10.0.0.2:6400\ncertificate: |\n  {}\n",
            PEM.trim_end().replace('\n', "\n  ")
        );
        for (name, content) in [
            ("cluster.crt", PEM),
            ("truststore/hatwo.yaml", trusted.as_str()),
        ] {
            let node = Node::taking_over();
            let (spare, volume) = (node.spare(Database::K8sd), node.volume(Database::K8sd));
            for directory in [&spare, &volume] {
                fs::create_dir_all(directory.join("truststore")).unwrap();
            }
            fs::write(spare.join(name), content).unwrap();
            for length in 0..content.len() - 1 {
                fs::write(volume.join(name), &content[..length]).unwrap();
                node.context()
                    .install_identity(Database::K8sd, &[])
                    .unwrap();
                let now = fs::read_to_string(volume.join(name)).unwrap();
                assert_eq!(now, content, "{name}, {length} bytes");
            }
            // A newer file stays if it is complete.
            let newer = content.replace("MIIB", "MIIC");
            fs::write(volume.join(name), &newer).unwrap();
            node.context()
                .install_identity(Database::K8sd, &[])
                .unwrap();
            assert_eq!(fs::read_to_string(volume.join(name)).unwrap(), newer);
        }
    }

    #[test]
    fn a_link_or_a_pipe_on_the_volume_in_the_place_of_a_file_gives_way_as_a_torn_one_does() {
        let plant: [fn(&Path); 3] = [
            |path| std::os::unix::fs::symlink("/etc/passwd", path).unwrap(),
            |path| std::os::unix::fs::symlink("server.crt", path).unwrap(),
            |path| nix::unistd::mkfifo(path, nix::sys::stat::Mode::S_IRWXU).unwrap(),
        ];
        for plant in plant {
            let node = Node::taking_over();
            let (spare, volume) = (node.spare(Database::K8sd), node.volume(Database::K8sd));
            fs::write(spare.join("cluster.crt"), PEM).unwrap();
            fs::write(volume.join("server.crt"), PEM).unwrap();
            let path = volume.join("cluster.crt");
            disk::remove_file_if_there(&path).unwrap();
            plant(&path);
            node.context()
                .install_identity(Database::K8sd, &[])
                .unwrap();
            let meta = fs::symlink_metadata(&path).unwrap();
            assert!(meta.is_file() && meta.permissions().mode() & 0o077 == 0);
            assert_eq!(fs::read_to_string(&path).unwrap(), PEM);
        }
    }

    #[test]
    fn a_torn_file_is_carried_from_no_directory_to_another() {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("from"), dir.path().join("to"));
        for directory in [&from, &to] {
            fs::create_dir_all(directory.join("truststore")).unwrap();
        }
        fs::write(to.join(DAEMON), WHOLE).unwrap();
        fs::write(from.join(DAEMON), "name: hao").unwrap();
        fs::write(from.join("truststore/hatwo.yaml"), "name: hatwo\n").unwrap();
        fs::write(from.join("server.crt"), PEM).unwrap();
        crate::dqlite::identity::copy_identity_files(&from, &to).unwrap();
        assert_eq!(fs::read_to_string(to.join(DAEMON)).unwrap(), WHOLE);
        assert_eq!(fs::read_to_string(to.join("server.crt")).unwrap(), PEM);
        assert!(names(&to.join("truststore")).is_empty());
    }

    #[test]
    fn a_daemon_yaml_is_replaced_only_if_it_has_another_address_and_keeps_its_mode() {
        let node = Node::new(NOTHING);
        let path = node.spare(Database::K8sd).join(DAEMON);
        let made = snap_files::daemon_text("haone", &me(&node).address);
        for (found, expected) in [(text(&node), text(&node)), (WHOLE.to_owned(), made)] {
            fs::write(&path, found).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(0o640)).unwrap();
            node.context().mend_before_start(Database::K8sd);
            assert_eq!(fs::read_to_string(&path).unwrap(), expected);
            assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o640);
        }
    }

    #[test]
    fn a_trust_store_that_cannot_be_read_is_not_taken_for_a_missing_one() {
        let node = Node::taking_over();
        fs::write(node.volume(Database::K8sd).join("truststore"), "").unwrap();
        let context = node.context();
        let error = context.mend_cluster_files(Database::K8sd).unwrap_err();
        assert!(error.to_string().contains("truststore"), "{error}");
    }
}
