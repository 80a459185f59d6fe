//! What the observer finds in directories of dqlite.

use std::fs;

use two_node_ha_dqlite::{BOOTSTRAP_ID, NodeInfo, Role, write_cluster, write_info};
use two_node_ha_planner::world::{booted, first_epoch};

use super::*;
use crate::effect::StepContext;
use crate::engine;
use crate::testing::{ID, Node, WRITABLE, write_log};

const DATABASE: Database = Database::K8sDqlite;

fn member(id: u64) -> NodeInfo {
    NodeInfo {
        id,
        address: "10.0.0.1:9000".into(),
        role: Role::Spare,
    }
}

#[test]
fn the_copy_of_an_interrupted_takeover_counts_unless_this_node_has_finished_the_recovery() {
    for (owner, done, whole, copy_counts) in [
        ("haone", false, false, true),
        ("haone", false, true, false),
        ("haone", true, false, false),
        ("hatwo", false, true, true),
    ] {
        let node = Node::new(WRITABLE);
        let StepContext { paths, config, .. } = node.context();
        let former = if owner == "haone" { "hatwo" } else { "haone" };
        let mut epoch = first_epoch(former).taken_over_by(owner);
        node.context().begin_attempt(DATABASE, 2).unwrap();
        fs::remove_dir_all(node.volume(DATABASE)).unwrap();
        if done {
            epoch.mark_recovered(DATABASE);
        }
        if whole {
            fs::create_dir_all(paths.volume_bundle(config, 2)).unwrap();
            fs::write(recovered::members(paths, config, 2, DATABASE), "").unwrap();
        }
        let epoch = Known::Present(epoch);
        let (found, _) = on_volume(paths, config, DATABASE, &epoch, &mut LogReader::default());
        assert_eq!(
            found == Contents::Database,
            copy_counts,
            "{owner}, done {done}, whole {whole}"
        );
    }
}

#[test]
fn this_nodes_id_is_never_read_through_a_link_onto_the_volume() {
    let node = Node::taking_over();
    let StepContext { paths, config, .. } = node.context();
    assert_eq!(own_id(paths, config, DATABASE), Some(ID));
    fs::remove_dir_all(node.spare(DATABASE)).unwrap();
    assert_eq!(own_id(paths, config, DATABASE), None);
    let state = paths.state_directory(config, DATABASE);
    fs::remove_file(&state).unwrap();
    fs::rename(node.volume(DATABASE), state).unwrap();
    assert_eq!(own_id(paths, config, DATABASE), Some(ID));
}

#[test]
fn a_directory_without_an_identity_is_taken_over_only_if_it_has_a_log() {
    for (file, is_log) in [
        ("open-1", true),
        ("snapshot-1-2-3", true),
        ("metadata1", false),
        ("cluster.crt", false),
    ] {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(file), "").unwrap();
        let found = to_take_over(dir.path(), DATABASE);
        assert_eq!(found == Contents::Database, is_log, "{file}: {found:?}");
    }
}

#[test]
fn an_identity_without_a_log_may_wait_unless_it_is_the_founders_and_only_k8sd_unpacks_a_bundle() {
    for database in Database::DQLITE {
        let node = Node::new(WRITABLE);
        let state = node.spare(database);
        let raft = raft_directory(database, &state);
        let found = || contents_of(&state, database);
        assert_eq!(found(), Contents::Database);
        fs::write(raft.join("join"), "").unwrap();
        assert!(matches!(found(), Contents::Trap(_)), "it would join again");
        fs::remove_file(raft.join("metadata1")).unwrap();
        assert_eq!(found(), Contents::Waiting);
        write_info(&raft, &member(BOOTSTRAP_ID)).unwrap();
        assert_eq!(found(), Contents::IdentityOnly);
        fs::write(state.join("recovery_db.tar.gz"), "").unwrap();
        assert_eq!(found() == Contents::Database, database == Database::K8sd);
    }
}

#[test]
fn any_part_of_an_identity_or_of_a_log_shows_that_a_node_is_a_member() {
    for (database, file, is_member) in [
        (DATABASE, "cluster.yaml", true),
        (DATABASE, "info.yaml", true),
        (DATABASE, "metadata1", true),
        (DATABASE, "daemon.yaml", false),
        (Database::K8sd, "daemon.yaml", true),
    ] {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(file), "").unwrap();
        let (found, _) = engine(database).original(dir.path());
        assert_eq!(found != Contents::NoMember, is_member, "{database}, {file}");
    }
}

#[test]
fn the_members_in_the_spare_directory_count_only_while_the_link_leads_there() {
    let node = Node::new(WRITABLE);
    let StepContext { paths, config, .. } = node.context();
    write_log(&node.spare(DATABASE), 1, ID);
    for (leads, listed, struck_off) in [
        (LinkTarget::ToSpare, ID, false),
        (LinkTarget::ToSpare, 2, true),
        (LinkTarget::ToVolume, 2, false),
    ] {
        write_cluster(&node.spare(DATABASE), &[member(listed)]).unwrap();
        let mut found = booted().databases[&DATABASE].clone();
        found.leads = leads;
        engine(DATABASE).read_spare_log(paths, config, &mut found, &mut LogReader::default());
        assert_eq!(found.struck_off, struck_off, "{found:?}");
        assert!(found.spare_log.end().unwrap().voters.only_here());
    }
}
