//! The native recovery, which changes raft's own files, and the spare that is made after it.
//!
//! The snap's own `k8sd cluster-recover` is not run: it waits for the dead peer, packs each database twice, and is gone
//! in k8s 1.36. Beyond raft's files it only handles changed addresses and packs a database for the peer. Neither is
//! needed here: a spare starts without a log, and needs only the new members and the trust store.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Instant;

use two_node_ha_config::Config;
use two_node_ha_dqlite::recovery::{Plan, apply, sole_voter};
use two_node_ha_dqlite::{NodeInfo, format_cluster, parse_cluster, prepare_spare};
use two_node_ha_node::Paths;
use two_node_ha_node::database::{TRUST_STORE, raft_directory};
use two_node_ha_planner::Database;

use super::identity::replace_cluster;
use crate::effect::{Error, Progress, StepContext, files};

/// The members, both in a raft directory and in the bundle.
const MEMBERS: &str = "cluster.yaml";
/// Prefix of the trust store's files in the bundle, whose file names cannot contain directories.
const TRUSTED: &str = "truststore.";

impl StepContext<'_> {
    /// Appends an entry to raft's log that makes this node the only voter, and writes the members to the file that is
    /// `kept` for the peer. A log that dqlite would not load completely is left unchanged.
    pub(super) fn take_over_natively(
        &self,
        database: Database,
        kept: &Path,
        progress: &mut Progress<'_>,
    ) -> Result<(), Error> {
        let began = Instant::now();
        progress(&format!("taking {database} over"));
        let volume = self.paths.on_volume(self.config, database);
        let raft = raft_directory(database, &volume);
        let plan = Plan::of(&raft)?;
        // The log decides, and not cluster.yaml: that is a cache, which is stale after a handover.
        let members = sole_voter(&plan.configuration, &self.identity(database)?)?;
        let by_raft: Vec<NodeInfo> = members.iter().map(NodeInfo::from).collect();
        self.install_identity(database, &by_raft)?;
        let applied = apply(&plan, &members)?;
        let bundle = kept.parent().unwrap_or(Path::new("/"));
        files::private_directory(bundle)?;
        files::write(kept, format_cluster(&by_raft).as_bytes())?;
        tracing::info!(
            database = database.name(),
            closed = applied.closed,
            removed = applied.removed,
            index = applied.added.map(|added| added.index),
            term = plan.term,
            ms = began.elapsed().as_millis() as u64,
            "the log of {database}, which ends at index {}, names {} as its only voter",
            applied.added.map_or(plan.last.index, |added| added.index),
            self.node.name
        );
        Ok(())
    }

    /// Makes a raft directory with the members and without a log, with which a spare waits for the voter.
    pub(super) fn create_spare_without_log(
        &self,
        database: Database,
        bundle: &Path,
        raft: &Path,
        me: &NodeInfo,
    ) -> Result<(), Error> {
        let from = bundle.join(format!("{database}.{MEMBERS}"));
        let text = std::fs::read_to_string(&from).map_err(Error::io("reading", &from))?;
        let members = parse_cluster(&text).map_err(|error| {
            Error::peer(format!(
                "the members of {database} that {} has sent are invalid: {error}",
                self.peer.name
            ))
        })?;
        let Some(mine) = members.iter().find(|member| member.id == me.id) else {
            return Err(Error::local(format!(
                "{} is not a member of {database} on {} (ID {}, {}); it must be joined to the cluster again; \
                 see two-node-ha-runbook(7), \"This node was removed while it was off\"",
                self.node.name, self.peer.name, me.id, me.address
            )));
        };
        if mine.address != me.address {
            tracing::warn!(
                database = database.name(),
                "{} listens on {} for {database}, and {} has it as {}",
                self.node.name,
                me.address,
                self.peer.name,
                mine.address
            );
        }
        replace_cluster(raft, &members)?;
        // If this node has founded the cluster, dqlite would found a new one in an empty directory.
        prepare_spare(raft).map_err(Error::io("writing raft's metadata to", raft))
    }

    /// Replaces the trust store by the voter's, if the bundle contains one.
    pub(super) fn replace_trust_store(
        &self,
        database: Database,
        bundle: &Path,
        state: &Path,
    ) -> Result<(), Error> {
        let prefix = format!("{database}.{TRUSTED}");
        let mut sent = Vec::new();
        for entry in files::entries(bundle)? {
            let name = entry.file_name().to_string_lossy().into_owned();
            if let Some(name) = name.strip_prefix(&prefix) {
                sent.push((name.to_owned(), entry.path()));
            }
        }
        if sent.is_empty() {
            return Ok(());
        }
        let store = state.join(TRUST_STORE);
        files::remove_tree(&store)?;
        files::private_directory(&store)?;
        for (name, from) in sent {
            let content = files::read(&from)?;
            let to = store.join(name);
            files::write(&to, &content)?;
        }
        Ok(())
    }
}

/// The files from which the peer makes its spare of this database, with their names in the bundle; the cluster's
/// certificate is not among them. They are read while the voter runs: go-dqlite replaces `cluster.yaml` by one rename
/// (`app/files.go`, `client/store.go`).
pub fn for_a_spare(
    paths: &Paths,
    config: &Config,
    database: Database,
) -> Result<Vec<(String, PathBuf)>, String> {
    let volume = paths.on_volume(config, database);
    let members = raft_directory(database, &volume).join(MEMBERS);
    if !members.exists() {
        return Err(format!("there is no {}", members.display()));
    }
    let mut files = vec![(MEMBERS.to_owned(), members)];
    let store = volume.join(TRUST_STORE);
    let reading = |error: io::Error| format!("reading {}: {error}", store.display());
    match std::fs::read_dir(&store) {
        Ok(entries) => {
            for entry in entries {
                let path = entry.map_err(reading)?.path();
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                if name.ends_with(".yaml") && path.is_file() {
                    files.push((format!("{TRUSTED}{name}"), path));
                }
            }
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(reading(error)),
    }
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::collections::{BTreeMap, BTreeSet};
    use std::fs;
    use std::rc::Rc;

    use two_node_ha_disk::effects::Change;
    use two_node_ha_disk::power::{self, Loss};
    use two_node_ha_dqlite::{
        EntryType, Role, Server, Verdict, assess, encode_batch, encode_configuration, read_cluster,
        read_info, scan, write_info,
    };
    use two_node_ha_host::store::takeover_copy;
    use two_node_ha_planner::record::Phase;

    use super::*;
    use crate::dqlite::recovered;
    use crate::effect::FailureKind;
    use crate::testing::{NOTHING, Node, contents, names};

    const PEER: u64 = two_node_ha_dqlite::BOOTSTRAP_ID;

    fn peer() -> NodeInfo {
        NodeInfo {
            id: PEER,
            address: "10.0.0.2:9000".into(),
            role: Role::Voter,
        }
    }

    /// Writes a log of one entry with these members, of whom the peer is the voter.
    fn log(raft: &Path, members: &[&NodeInfo]) {
        let servers: Vec<Server> = members
            .iter()
            .map(|member| Server {
                id: member.id,
                address: member.address.clone(),
                role: if member.id == PEER {
                    Role::Voter
                } else {
                    Role::Spare
                },
            })
            .collect();
        let mut segment = 1_u64.to_le_bytes().to_vec();
        segment.extend(encode_batch(&[(
            1,
            EntryType::Change,
            &encode_configuration(&servers),
        )]));
        fs::write(raft.join("0000000000000001-0000000000000001"), segment).unwrap();
        write_info(raft, &peer()).unwrap();
    }

    /// haone while it takes over hatwo's volume, its identity in the database, and the raft directory on the volume.
    fn taking_over(database: Database) -> (Node, NodeInfo, PathBuf) {
        let node = Node::taking_over();
        let me = node.context().identity(database).unwrap();
        let raft = raft_directory(database, &node.volume(database));
        // go-dqlite's cache of the members is older than the log.
        two_node_ha_dqlite::write_cluster(&raft, &[peer()]).unwrap();
        log(&raft, &[&peer(), &me]);
        (node, me, raft)
    }

    fn kept(node: &Node, database: Database) -> PathBuf {
        recovered::members(&node.paths, &node.config, 2, database)
    }

    #[test]
    fn a_native_recovery_makes_this_node_the_only_voter_by_raft_and_by_its_files_and_calls_nobody()
    {
        for database in Database::DQLITE {
            let (node, me, raft) = taking_over(database);
            node.recover(database).unwrap();
            let report = assess(&scan(&raft).unwrap());
            assert!(matches!(report.verdict, Verdict::Sound), "{report:?}");
            let roles = |id: u64, role: Role| (id, role);
            let by_raft: Vec<_> = report
                .configuration
                .iter()
                .map(|s| (s.id, s.role))
                .collect();
            let wanted = [roles(PEER, Role::Spare), roles(me.id, Role::Voter)];
            assert_eq!(by_raft, wanted);
            assert_eq!((report.last_term, report.last_index), (1, 2));
            let members = read_cluster(&raft).unwrap().unwrap();
            let by_file: Vec<_> = members.iter().map(|m| (m.id, m.role)).collect();
            assert_eq!(by_file, wanted);
            let info = read_info(&raft).unwrap().unwrap();
            assert_eq!((info.id, info.role), (me.id, Role::Voter));
            assert_eq!(node.recorded().phase(database), Phase::Done);
            assert!(kept(&node, database).exists());
            // The copy from before the takeover has the old log.
            let (paths, config) = (&node.paths, &node.config);
            let copy = takeover_copy::copy(paths, config, 2, database);
            let before = assess(&scan(&raft_directory(database, &copy)).unwrap());
            assert_eq!(before.last_index, 1);
        }
    }

    #[test]
    fn a_log_that_names_another_cluster_or_is_damaged_is_not_taken_over_and_stays_as_it_is() {
        for database in Database::DQLITE {
            for (damaged, why) in [
                (false, "is not a member of this cluster"),
                (true, "there is nothing to repair"),
            ] {
                let (node, _me, raft) = taking_over(database);
                if damaged {
                    fs::write(raft.join("0000000000000001-0000000000000001"), "no segment")
                        .unwrap();
                } else {
                    log(&raft, &[&peer()]);
                }
                let before = contents(&node.volume(database));
                let error = node.recover(database).unwrap_err();
                assert!(error.to_string().contains(why), "{error}");
                // Damage is recorded, and the planner decides anew.
                let kind = if damaged {
                    FailureKind::Guard
                } else {
                    FailureKind::Other
                };
                assert_eq!(error.kind, kind);
                assert_eq!(contents(&node.volume(database)), before);
                assert_eq!(node.recorded().phase(database), Phase::Pending);
                assert!(!kept(&node, database).exists());
            }
        }
    }

    #[test]
    fn a_recovery_that_fails_leaves_the_database_as_it_found_it() {
        for database in Database::DQLITE {
            let (node, ..) = taking_over(database);
            let before = contents(&node.volume(database));
            let attic = tempfile::tempdir().unwrap();
            let watch = Rc::new(|_, _: &Change<'_>| ());
            power::plug_in(attic.path(), Loss::Nothing, watch, BTreeSet::new());
            // The bundle's directory is made once the log has its new entry.
            let changed = Rc::new(Cell::new(false));
            let (seen, volume) = (Rc::clone(&changed), node.volume(database));
            let before_there = before.clone();
            power::before_each(Some(Rc::new(move |_, change: &Change<'_>| match change {
                Change::Make(path) if path.ends_with("bundle-2") => {
                    seen.set(contents(&volume) != before_there);
                    Err(io::ErrorKind::StorageFull.into())
                }
                _ => Ok(()),
            })));
            let failed = node.recover(database);
            power::unplug();
            let why = failed.unwrap_err().to_string();
            assert!(why.contains("bundle-2") && changed.get(), "{why}");
            assert_eq!(contents(&node.volume(database)), before);
            assert_eq!(node.recorded().phase(database), Phase::Pending);
            let (paths, config) = (&node.paths, &node.config);
            assert!(!takeover_copy::mark(paths, config, 2, database).exists());
            // The changed database is set aside.
            let aside = names(&takeover_copy::directory(paths, config, 2));
            let undone = format!("{database}-undone-");
            assert!(
                aside.iter().any(|name| name.starts_with(&undone)),
                "{aside:?}"
            );
        }
    }

    #[test]
    fn a_recovery_by_k8sd_that_was_cut_off_before_an_upgrade_begins_anew_from_the_copy() {
        for database in Database::DQLITE {
            let (node, me, raft) = taking_over(database);
            node.context().begin_attempt(database, 2).unwrap();
            // k8sd writes in place, and a power cut leaves its files empty.
            for half in [
                raft.join("cluster.yaml"),
                node.volume(database).join("recovery_db.tar.gz"),
            ] {
                fs::write(half, "").unwrap();
            }
            node.recover(database).unwrap();
            let report = assess(&scan(&raft).unwrap());
            assert!(matches!(report.verdict, Verdict::Sound), "{report:?}");
            assert_eq!(report.last_index, 2);
            let members = read_cluster(&raft).unwrap().unwrap();
            let voters = members.iter().filter(|m| m.role == Role::Voter);
            assert_eq!(voters.map(|m| m.id).collect::<Vec<_>>(), [me.id]);
            let left = names(&node.volume(database));
            assert!(!left.contains(&"recovery_db.tar.gz".to_owned()), "{left:?}");
            assert_eq!(node.recorded().phase(database), Phase::Done);
        }
    }

    /// The bundle of a peer that has taken over natively, for one database.
    fn bundle(database: Database, members: &[NodeInfo]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        let name = |of: &str| dir.path().join(format!("{database}.{of}"));
        fs::write(name("cluster.yaml"), format_cluster(members)).unwrap();
        dir
    }

    fn spare_of(node: &Node, database: Database, bundle: &Path) -> Result<PathBuf, Error> {
        let spare = node.spare(database);
        let raft = raft_directory(database, &spare);
        for (_, path) in crate::dqlite::stray_log::raft_files(&raft).unwrap() {
            fs::remove_file(path).unwrap();
        }
        let me = node.context().identity(database)?;
        node.context()
            .create_spare_without_log(database, bundle, &raft, &me)?;
        node.context()
            .replace_trust_store(database, bundle, &spare)?;
        Ok(raft)
    }

    #[test]
    fn a_spare_without_a_log_gets_the_voters_members_and_may_start() {
        for database in Database::DQLITE {
            for founder in [false, true] {
                let node = Node::new(NOTHING);
                let raft = raft_directory(database, &node.spare(database));
                let me = NodeInfo {
                    id: if founder { PEER } else { 7 },
                    role: Role::Spare,
                    ..peer()
                };
                write_info(&raft, &me).unwrap();
                let voter = NodeInfo {
                    id: 9,
                    address: "10.0.0.1:9000".into(),
                    role: Role::Voter,
                };
                let members = [voter, me];
                let sent = bundle(database, &members);
                let raft = spare_of(&node, database, sent.path()).unwrap();
                assert_eq!(read_cluster(&raft).unwrap().unwrap(), members);
                let found = two_node_ha_dqlite::inspect(&raft).unwrap();
                assert_eq!(two_node_ha_dqlite::identity_trap(&found), None);
                assert!(found.has_raft_state() && !found.has_data());
                let report = assess(&scan(&raft).unwrap());
                assert!(matches!(report.verdict, Verdict::Sound), "{report:?}");
            }
        }
    }

    #[test]
    fn no_spare_is_made_of_members_that_make_no_sense_or_of_whom_this_node_is_none() {
        let node = Node::new(NOTHING);
        let database = Database::K8sDqlite;
        let stranger = bundle(database, &[peer()]);
        let error = spare_of(&node, database, stranger.path()).unwrap_err();
        let why = error.to_string();
        assert!(why.contains("must be joined to the cluster again"), "{why}");
        fs::write(
            stranger.path().join("k8s-dqlite.cluster.yaml"),
            "- Address: [",
        )
        .unwrap();
        let error = spare_of(&node, database, stranger.path()).unwrap_err();
        assert!(error.to_string().contains("are invalid"), "{error}");
    }

    #[test]
    fn the_trust_store_becomes_the_voters_and_stays_where_the_voter_sends_none() {
        let node = Node::new(NOTHING);
        let state = node.spare(Database::K8sd);
        let store = state.join(TRUST_STORE);
        fs::create_dir(&store).unwrap();
        fs::write(store.join("gone.yaml"), "a member of before").unwrap();
        let sent = tempfile::tempdir().unwrap();
        let take = || {
            let taken = node
                .context()
                .replace_trust_store(Database::K8sd, sent.path(), &state);
            taken.unwrap();
        };
        fs::write(
            sent.path().join("k8s-dqlite.truststore.x.yaml"),
            "no business here",
        )
        .unwrap();
        take();
        assert_eq!(names(&store), ["gone.yaml"]);
        for name in ["haone", "hatwo"] {
            fs::write(
                sent.path().join(format!("k8sd.truststore.{name}.yaml")),
                name,
            )
            .unwrap();
        }
        take();
        let all: BTreeMap<_, _> = contents(&store);
        let wanted = ["haone", "hatwo"].map(|name| (format!("{name}.yaml"), name.to_owned()));
        assert_eq!(all, BTreeMap::from(wanted));
    }

    #[test]
    fn a_trust_store_that_cannot_be_read_is_not_left_out_of_the_bundle() {
        let node = Node::taking_over();
        fs::write(node.volume(Database::K8sd).join(TRUST_STORE), "").unwrap();
        let why = for_a_spare(&node.paths, &node.config, Database::K8sd).unwrap_err();
        assert!(why.contains(TRUST_STORE), "{why}");
    }
}
