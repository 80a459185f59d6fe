//! A node's identity in a database: its ID, its address and its certificates. It is copied to the spare directory when
//! the node leaves the volume, and onto the volume when the node takes over.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use two_node_ha_disk::{atomic, tree};
use two_node_ha_dqlite::{
    CLUSTER_FILE, INFO_FILE, NodeInfo, Role, WriteError, cluster_text, info_text, read_info,
    write_cluster, write_info,
};
use two_node_ha_host::links;
use two_node_ha_host::store::takeover_copy;
use two_node_ha_node::database::{FAILURE_DOMAIN, is_raft_file, raft_directory};
use two_node_ha_planner::Database;
use two_node_ha_planner::observation::{Known, LinkTarget};
use two_node_ha_planner::record::Phase;

use super::snap_files;
use super::torn_files::own_files;
use crate::effect::{Error, StepContext, files};
use crate::raft_repair::is_aside;

impl StepContext<'_> {
    /// Copies every file but raft's from the current directory into this node's spare directory, so that certificates
    /// which were renewed while this node was the voter are kept.
    pub(super) fn keep_identity(&self, database: Database) -> Result<(), Error> {
        let (from, _pin) = match links::leads(self.paths, self.config, database) {
            LinkTarget::Directory => (self.paths.state_directory(self.config, database), None),
            LinkTarget::ToVolume => {
                let pin = self.pin_volume()?;
                let volume = self.paths.on_volume(self.config, database);
                // A recovery failed half-way and could not be undone, perhaps because the disk is full. No certificate
                // was renewed since, and the next attempt begins with the copy from before the takeover.
                if let Known::Present(now) = self.read_epoch() {
                    let (paths, config) = (self.paths, self.config);
                    let copy = takeover_copy::interrupted(paths, config, database, now.epoch);
                    if now.phase(database) == Phase::Pending && copy.is_some() {
                        return Ok(());
                    }
                }
                // A takeover was interrupted before it installed this node's identity: the directory on the volume
                // still has the peer's, and the spare directory has this node's.
                let raft = raft_directory(database, &volume);
                let there = read_identity(&raft);
                // Nor has a damaged directory anything better.
                let is_not_there =
                    |mine: NodeInfo| !there.as_ref().is_ok_and(|there| there.id == mine.id);
                if self.identity(database).is_ok_and(is_not_there) {
                    return Ok(());
                }
                there?;
                (volume, Some(pin))
            }
            other => {
                return Err(Error::guard(format!(
                    "the state directory of {database} has no identity to keep ({other:?})"
                )));
            }
        };
        let spare = self.paths.spare(database);
        if spare.exists() {
            copy_identity_files(&from, &spare)?;
            self.try_to_note_identity(database);
            return Ok(());
        }
        // The directory gets its name once it is complete, since half an identity would pass for a whole one.
        let part = tree::staging_name(&spare);
        files::remove_tree(&part)?;
        copy_identity_files(&from, &part)?;
        files::rename_new(&part, &spare)?;
        self.try_to_note_identity(database);
        Ok(())
    }

    /// Notes the identity, by which files that k8sd leaves incomplete are restored later. A failure only leaves fewer
    /// sources for that.
    fn try_to_note_identity(&self, database: Database) {
        let noted = self
            .identity(database)
            .and_then(|me| self.note_identity(database, &me));
        if let Err(error) = noted {
            tracing::warn!("this node's identity of {database} could not be recorded: {error}");
        }
    }

    /// This node's identity in a database, from its spare directory or else from the note. k8sd removes its database
    /// with `info.yaml` while it unpacks a bundle, and does not sync the new one, so a crash may leave no identity in
    /// the spare directory.
    pub(super) fn identity(&self, database: Database) -> Result<NodeInfo, Error> {
        let raft = raft_directory(database, &self.paths.spare(database));
        match read_info(&raft) {
            Ok(Some(info)) => Ok(info),
            Ok(None) | Err(_) => match read_info(&self.paths.identity(database)) {
                Ok(Some(noted)) => Ok(noted),
                // The error about the spare directory says more than one about the note.
                Ok(None) | Err(_) => read_identity(&raft),
            },
        }
    }

    /// Notes this node's identity and its complete files, before a step that may lose some of the spare directory.
    pub(super) fn note_identity(&self, database: Database, me: &NodeInfo) -> Result<(), Error> {
        let noted = self.paths.identity(database);
        files::private_directory(&noted)?;
        replace_info(&noted, me)?;
        self.note_files(database)
    }

    /// Replaces the identity in the directory on the volume by this node's, and the members by these, of whom this node
    /// is the only voter.
    pub(super) fn install_identity(
        &self,
        database: Database,
        members: &[NodeInfo],
    ) -> Result<(), Error> {
        let spare = self.paths.spare(database);
        let volume = self.paths.on_volume(self.config, database);
        let me = self.identity(database)?;
        let raft = raft_directory(database, &volume);
        // Files that k8sd left incomplete, in either directory, must not be recovered or started with.
        self.mend(database, &me, &spare)?;
        self.mend_cluster_files(database)?;
        let own = own_files(database).map(|name| (spare.join(name), volume.join(name), name));
        let domain = raft_directory(database, &spare).join(FAILURE_DOMAIN);
        let domain = (domain, raft.join(FAILURE_DOMAIN), FAILURE_DOMAIN);
        let mut replaced = Vec::new();
        for (from, to, name) in own.chain([domain]) {
            match std::fs::read(&from) {
                // `mend` could not restore the file, and has logged that.
                Ok(content) if snap_files::check(name, &content).is_err() => {}
                Ok(content) => replaced.push((to, content)),
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                    tracing::debug!(file = %from.display(), "no such identity file here");
                }
                Err(error) => return Err(Error::io("reading", &from)(error)),
            }
        }
        let me = NodeInfo {
            role: Role::Voter,
            ..me
        };
        replaced.push((raft.join(INFO_FILE), info_text(&me)?.into_bytes()));
        replaced.push((raft.join(CLUSTER_FILE), cluster_text(members)?.into_bytes()));
        atomic::replace_below(&volume, &replaced)
            .map_err(|(path, error)| Error::io("writing", &path)(error))?;
        // The file `join` is left from this node's own join. With it dqlite would join the cluster again.
        let join = raft.join("join");
        files::remove_file(&join)
    }
}

pub(super) fn replace_info(raft: &Path, node: &NodeInfo) -> Result<(), Error> {
    write_info(raft, node).map_err(not_replaced)
}

pub(super) fn replace_cluster(raft: &Path, members: &[NodeInfo]) -> Result<(), Error> {
    write_cluster(raft, members).map_err(not_replaced)
}

/// A failed write is an error of the disk. By its `From` it would be one of the kind `Other`.
fn not_replaced(error: WriteError) -> Error {
    match error {
        WriteError::Io(error) => Error::io("replacing", &error.path)(error.source),
        WriteError::Address(_) => error.into(),
    }
}

pub(super) fn read_identity(raft: &Path) -> Result<NodeInfo, Error> {
    read_info(raft)?.ok_or_else(|| Error::local(format!("{} has no info.yaml", raft.display())))
}

/// Copies the identity's files from one directory over those of another, each atomically. An incomplete file is not
/// copied: the other directory's is better, even if it has none.
pub(super) fn copy_identity_files(from: &Path, to: &Path) -> Result<(), Error> {
    copy_below(from, to, "")
}

/// Copies a subdirectory; `below` is its path in the state directory, with a slash at the end.
fn copy_below(from: &Path, to: &Path, below: &str) -> Result<(), Error> {
    files::private_directory(to)?;
    for entry in files::entries(from)? {
        let source = entry.path();
        if !is_identity_file(&source) {
            continue;
        }
        let file = source.file_name().unwrap_or_default();
        let target = to.join(file);
        let name = format!("{below}{}", file.to_string_lossy());
        if source.is_dir() {
            copy_below(&source, &target, &format!("{name}/"))?;
            continue;
        }
        let content = files::read(&source)?;
        if let Err(why) = snap_files::check(&name, &content) {
            tracing::warn!(
                "{} is incomplete ({why}), and is not copied to {}",
                source.display(),
                to.display()
            );
            continue;
        }
        let mode = std::fs::metadata(&source)
            .map_err(Error::io("reading", &source))?
            .permissions()
            .mode();
        atomic::replace_with_mode(&target, &content, mode & 0o777)
            .map_err(Error::io("writing", &target))?;
    }
    Ok(())
}

/// Whether a file belongs to the node's identity. Raft's files, tarballs, sockets, unfinished files and the originals
/// that a repair keeps do not.
fn is_identity_file(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    !is_raft_file(&name)
        && !name.ends_with(".tar.gz")
        && !name.ends_with(".part")
        && name != "recovery_db"
        && !is_aside(&name)
        && std::fs::symlink_metadata(path).is_ok_and(|meta| meta.is_file() || meta.is_dir())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use two_node_ha_dqlite::read_cluster;
    use two_node_ha_planner::Target;
    use two_node_ha_planner::record::Epoch;
    use two_node_ha_planner::world::first_epoch;

    use super::*;
    use crate::testing::{Node, WRITABLE};

    fn member(id: u64, role: Role) -> NodeInfo {
        NodeInfo {
            id,
            address: format!("10.0.0.{id}:9000"),
            role,
        }
    }

    fn write(path: &Path, text: &str) {
        fs::write(path, text).unwrap();
    }

    /// haone as the voter, with a certificate of k8sd on the volume that is missing in its spare directory.
    fn renewed(epoch: &Epoch) -> Node {
        let node = Node::new(WRITABLE);
        node.lead_all(Target::Volume);
        node.record(epoch);
        write(&node.volume(Database::K8sd).join("server.crt"), "renewed");
        node
    }

    fn interrupted(node: &Node, epoch: u64) {
        let (paths, config) = (&node.paths, &node.config);
        let copy = takeover_copy::copy(paths, config, epoch, Database::K8sd);
        fs::create_dir_all(copy).unwrap();
        let mark = takeover_copy::mark(paths, config, epoch, Database::K8sd);
        write(&mark, "");
    }

    #[test]
    fn renewed_identity_files_are_kept_unless_half_taken_over_or_the_peers() {
        let owned = first_epoch("haone");
        let taken_over = first_epoch("hatwo").taken_over_by("haone");
        for (epoch, cut_off, peers, kept) in [
            (&owned, false, false, true),
            // The takeover was recorded, and only its mark was left behind.
            (&owned, true, false, true),
            (&taken_over, false, false, true),
            (&taken_over, true, false, false),
            (&taken_over, false, true, false),
        ] {
            let node = renewed(epoch);
            if cut_off {
                interrupted(&node, epoch.epoch);
            }
            if peers {
                let raft = raft_directory(Database::K8sd, &node.volume(Database::K8sd));
                write_info(&raft, &member(2, Role::Voter)).unwrap();
            }
            node.context().keep_identity(Database::K8sd).unwrap();
            let spare = node.spare(Database::K8sd).join("server.crt");
            assert_eq!(
                spare.exists(),
                kept,
                "epoch {}, cut off {cut_off}, the peer's {peers}",
                epoch.epoch
            );
        }
    }

    #[test]
    fn a_kept_file_has_the_mode_that_it_had() {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("from"), dir.path().join("to"));
        fs::create_dir(&from).unwrap();
        for (name, mode) in [("server.key", 0o600), ("server.crt", 0o644)] {
            write(&from.join(name), "of this node");
            fs::set_permissions(from.join(name), fs::Permissions::from_mode(mode)).unwrap();
        }
        copy_identity_files(&from, &to).unwrap();
        for (name, mode) in [("server.key", 0o600), ("server.crt", 0o644)] {
            let kept = fs::metadata(to.join(name)).unwrap().permissions().mode();
            assert_eq!(kept & 0o7777, mode, "{name}");
        }
    }

    #[test]
    fn the_directory_on_the_volume_becomes_this_nodes_with_this_node_as_its_only_voter() {
        for database in Database::DQLITE {
            let node = Node::taking_over();
            let me = node.context().identity(database).unwrap();
            let raft = raft_directory(database, &node.volume(database));
            let peer = member(2, Role::Voter);
            write_info(&raft, &peer).unwrap();
            write_cluster(&raft, &[peer, me.clone()]).unwrap();
            let voter = NodeInfo {
                role: Role::Voter,
                ..me.clone()
            };
            let members = [member(2, Role::Spare), voter];
            write(&raft.join("join"), "");
            // Only one of the identity's files exists.
            if database == Database::K8sd {
                write(&node.spare(database).join("server.crt"), "this node's");
            }
            node.context().install_identity(database, &members).unwrap();
            let now = read_info(&raft).unwrap().unwrap();
            assert_eq!((now.id, now.role), (me.id, Role::Voter), "{database}");
            assert!(!raft.join("join").exists(), "{database} would join again");
            let members = read_cluster(&raft).unwrap().unwrap();
            let roles: Vec<_> = members.iter().map(|m| (m.id, m.role)).collect();
            assert_eq!(roles, [(2, Role::Spare), (me.id, Role::Voter)]);
            if database == Database::K8sd {
                let installed = node.volume(database).join("server.crt");
                assert_eq!(fs::read_to_string(installed).unwrap(), "this node's");
            }
        }
    }

    #[test]
    fn a_takeover_sets_the_new_voters_failure_domain_if_it_has_one() {
        for database in Database::DQLITE {
            let node = Node::taking_over();
            let me = node.context().identity(database).unwrap();
            let of = |directory: &Path| raft_directory(database, directory).join("failure-domain");
            let volume = of(&node.volume(database));
            write(&volume, "7");
            for (own, expected) in [(None, "7"), (Some("3"), "3")] {
                if let Some(own) = own {
                    write(&of(&node.spare(database)), own);
                }
                let members = [me.clone()];
                node.context().install_identity(database, &members).unwrap();
                let installed = fs::read_to_string(&volume).unwrap();
                assert_eq!(installed, expected, "{database}");
            }
        }
    }

    #[test]
    fn an_identity_file_that_cannot_be_read_is_not_taken_for_one_that_is_missing() {
        for name in ["server.key", "database/failure-domain"] {
            let node = Node::taking_over();
            let unreadable = node.spare(Database::K8sd).join(name);
            fs::create_dir(&unreadable).unwrap();
            let error = node
                .context()
                .install_identity(Database::K8sd, &[])
                .unwrap_err();
            let said = format!("reading {}", unreadable.display());
            assert!(error.to_string().contains(&said), "{error}");
        }
    }

    #[test]
    fn a_kept_identity_is_still_known_after_the_spare_directory_is_lost() {
        let node = renewed(&first_epoch("haone"));
        let context = node.context();
        let me = context.identity(Database::K8sd).unwrap();
        context.keep_identity(Database::K8sd).unwrap();
        fs::remove_dir_all(node.spare(Database::K8sd)).unwrap();
        assert_eq!(context.identity(Database::K8sd).unwrap(), me);
    }

    #[test]
    fn a_torn_certificate_that_cannot_be_restored_does_not_replace_the_one_on_the_volume() {
        let node = renewed(&first_epoch("haone"));
        write(&node.spare(Database::K8sd).join("server.crt"), "");
        let context = node.context();
        context.install_identity(Database::K8sd, &[]).unwrap();
        let on_volume = node.volume(Database::K8sd).join("server.crt");
        assert_eq!(fs::read_to_string(on_volume).unwrap(), "renewed");
    }
}
