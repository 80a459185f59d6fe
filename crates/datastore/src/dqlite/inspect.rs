//! Reads what a directory of dqlite contains. Nothing here changes anything.

use std::path::Path;

use two_node_ha_config::{Config, Database};
use two_node_ha_disk::beneath;
use two_node_ha_dqlite as dqlite;
use two_node_ha_host::links::leads;
use two_node_ha_host::store::takeover_copy;
use two_node_ha_node::Paths;
use two_node_ha_node::database::{is_raft_file, raft_directory};
use two_node_ha_planner::observation::{Contents, Known, LinkTarget, Log};
use two_node_ha_planner::record::{Epoch, Phase};

use super::{damage, recovered};
use crate::logs::{ComparedLogs, LogReader};

/// The database on the mounted volume, and how the other logs on this node relate to its log.
pub(super) fn on_volume(
    paths: &Paths,
    config: &Config,
    database: Database,
    epoch: &Known<Epoch>,
    log_reader: &mut LogReader,
) -> (Contents, ComparedLogs) {
    let is_mine = |known: &Epoch| {
        config
            .this_node()
            .is_some_and(|node| node.name == known.owner)
    };
    // An interrupted takeover may have left anything there, so the next one begins with the copy. But a recovery
    // that this node had already finished is used.
    let copy = match epoch {
        Known::Present(known) if known.phase(database) == Phase::Pending => {
            let whole = recovered::is_whole(paths, config, known.epoch, database);
            let made = is_mine(known) && whole;
            takeover_copy::interrupted(paths, config, database, known.epoch).filter(|_| !made)
        }
        Known::Present(_) | Known::Absent | Known::Unreadable(_) => None,
    };
    let directory = copy.unwrap_or_else(|| paths.on_volume(config, database));
    let contents = to_take_over(&directory, database);
    let peer = config.peer_node();
    let fetched = peer.map(|peer| paths.peer_log(config, &peer.name, database));
    let fetched = fetched.filter(|path| path.is_dir());
    let raft = raft_directory(database, &directory);
    // While the databases belong to this node, so does the identity beside them.
    let mine = matches!(epoch, Known::Present(known)
            if known.phase(database) == Phase::Done && is_mine(known));
    let me = own_id(paths, config, database).or_else(|| {
        let info = dqlite::read_info(&raft).ok().flatten().filter(|_| mine);
        info.map(|info| info.id)
    });
    let spare = raft_directory(database, &paths.spare(database));
    let others = (spare.as_path(), fetched.as_deref());
    let mut beside = log_reader.compare_all(&raft, others, me);
    // A takeover that has read the whole log may have found damage that its end does not show.
    if let Some(found) = damage::found(&paths.found_damaged(database), &raft) {
        beside.log = Log::Unreadable(found);
    }
    if let (Known::Present(known), Some(node)) = (epoch, config.this_node()) {
        let taken = known.taken.get(&database);
        beside.own = beside.own.given(taken, &node.name);
        if let (Some(peer), Some(fetched)) = (peer, &mut beside.fetched) {
            *fetched = std::mem::take(fetched).given(taken, &peer.name);
        }
    }
    (contents, beside)
}

/// This node's id in a database, from its spare directory, from the note beside that, or, before the initial set-up,
/// from the state directory that has not become a link yet.
pub fn own_id(paths: &Paths, config: &Config, database: Database) -> Option<u64> {
    let mut directories = vec![
        raft_directory(database, &paths.spare(database)),
        paths.identity(database),
    ];
    if leads(paths, config, database) == LinkTarget::Directory {
        directories.push(raft_directory(
            database,
            &paths.state_directory(config, database),
        ));
    }
    let info = directories
        .iter()
        .find_map(|raft| dqlite::read_info(raft).ok()?);
    info.map(|info| info.id)
}

/// The content of a database's directory that is about to be taken over. If there is a log, problems beside it are left
/// to the takeover's own check, which reads the whole log, repairs what can be repaired without loss, and reports the
/// rest. The identity is replaced anyway. A database that is started there is checked again, and strictly.
fn to_take_over(state: &Path, database: Database) -> Contents {
    match contents_of(state, database) {
        Contents::Trap(why) if link_trap(state, database).is_some() => Contents::Trap(why),
        Contents::Trap(_) | Contents::IdentityOnly | Contents::Waiting
            if has_log(&raft_directory(database, state)) =>
        {
            Contents::Database
        }
        found => found,
    }
}

/// Whether there is a segment or a snapshot, complete or not.
fn has_log(raft: &Path) -> bool {
    let entries = std::fs::read_dir(raft).into_iter().flatten().flatten();
    entries
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .any(|name| {
            let other = ["metadata", "tmp-", "corrupt-", "dqlite-lock"];
            is_raft_file(&name) && !other.iter().any(|prefix| name.starts_with(prefix))
        })
}

/// Reports a directory of a database, or of its raft, that is a link. On the volume, a node that had it before may have
/// left one that leads anywhere.
fn link_trap(state: &Path, database: Database) -> Option<Contents> {
    let raft = raft_directory(database, state);
    let link = [state, &raft]
        .into_iter()
        .find(|path| beneath::is_link(path))?;
    Some(Contents::Trap(format!(
        "{} is a link; a database must be in a directory of its own",
        link.display()
    )))
}

pub(super) fn contents_of(state: &Path, database: Database) -> Contents {
    if let Some(trap) = link_trap(state, database) {
        return trap;
    }
    if !state.is_dir() {
        return Contents::Missing;
    }
    // k8sd replaces its whole database by the bundle before dqlite looks at it.
    let bundle = database == Database::K8sd && state.join("recovery_db.tar.gz").exists();
    let raft = raft_directory(database, state);
    if !raft.is_dir() {
        return Contents::Trap(format!(
            "{} is missing: k8sd was interrupted while it unpacked a bundle",
            raft.display()
        ));
    }
    let directory = match dqlite::inspect(&raft) {
        Ok(directory) => directory,
        Err(error) => return Contents::Trap(error.to_string()),
    };
    if directory.info.is_none() {
        return Contents::Trap(format!("{} has no info.yaml", raft.display()));
    }
    if bundle {
        return Contents::Database;
    }
    let empty = !directory.has_raft_state();
    match dqlite::identity_trap(&directory) {
        // Without raft's files it is never started, but made anew from a bundle.
        Some(_) if empty => Contents::IdentityOnly,
        Some(trap) => Contents::Trap(trap.to_string()),
        None if empty => Contents::Waiting,
        None => Contents::Database,
    }
}

/// Whether raft's last configuration makes this node the only voter. `None` if that is not known, as between the two
/// halves of a handover. (cluster.yaml is a cache: after a handover it still names the node that has handed over.)
pub(super) fn voter_by_raft(state: &Path, database: Database) -> Option<bool> {
    let raft = raft_directory(database, state);
    let me = dqlite::read_info(&raft).ok()??;
    match LogReader::default().log(&raft, Some(me.id)) {
        // A member that has always been a spare has no log.
        Log::None => Some(false),
        Log::Unreadable(_) => None,
        Log::Ends(end) => match (end.voters.here, end.voters.elsewhere) {
            (true, false) => Some(true),
            (false, _) => Some(false),
            (true, true) => None,
        },
    }
}

#[cfg(test)]
mod tests;
