//! Whether this node is a member of the Kubernetes cluster, by its own state directories.

use std::path::Path;

use two_node_ha_dqlite as dqlite;
use two_node_ha_node::database::{is_raft_file, raft_directory};
use two_node_ha_planner::Database;

/// Whether a real state directory holds an identity, or a part of one. `k8s remove-node` leaves none.
pub(super) fn is_member(state: &Path, database: Database) -> bool {
    let raft = raft_directory(database, state);
    let own = if database == Database::K8sd {
        state.join("daemon.yaml")
    } else {
        raft.join("cluster.yaml")
    };
    let entries = std::fs::read_dir(&raft).into_iter().flatten().flatten();
    let mut names = entries.map(|entry| entry.file_name());
    own.exists()
        || raft.join("info.yaml").exists()
        || names.any(|name| is_raft_file(&name.to_string_lossy()))
}

/// Whether this node has become another member since its spare directory was made.
pub(super) fn of_another_member(spare: &Path, state: &Path, database: Database) -> bool {
    let id = |directory: &Path| {
        let info = dqlite::read_info(&raft_directory(database, directory));
        info.ok().flatten().map(|info| info.id)
    };
    match (id(spare), id(state)) {
        (Some(before), Some(now)) => before != now,
        _ => false,
    }
}

/// Whether the cluster has removed this node, by the members that dqlite writes down while it runs. A node that has
/// just begun to join knows the members by their addresses alone.
pub(super) fn is_struck_off(raft: &Path) -> bool {
    let (Ok(Some(me)), Ok(Some(members))) = (dqlite::read_info(raft), dqlite::read_cluster(raft))
    else {
        return false;
    };
    let another = |member: &dqlite::NodeInfo| member.id != 0 && member.id != me.id;
    !members.is_empty() && members.iter().all(another)
}

#[cfg(test)]
mod tests {
    use two_node_ha_dqlite::{NodeInfo, Role};

    use super::*;

    #[test]
    fn a_node_is_struck_off_where_dqlite_has_noted_other_members_only() {
        let raft = tempfile::tempdir().unwrap();
        let member = |id| NodeInfo {
            id,
            address: format!("10.0.0.{id}:9000"),
            role: Role::Spare,
        };
        dqlite::write_info(raft.path(), &member(1)).unwrap();
        assert!(!is_struck_off(raft.path()), "nothing is noted");
        for (members, struck_off) in [
            (vec![], false),
            (vec![0], false),
            (vec![1, 2], false),
            (vec![2], true),
        ] {
            let noted: Vec<_> = members.iter().copied().map(member).collect();
            dqlite::write_cluster(raft.path(), &noted).unwrap();
            assert_eq!(is_struck_off(raft.path()), struck_off, "{members:?}");
        }
    }
}
