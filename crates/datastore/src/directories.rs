//! Where a database's directories lead on this node, and what they hold.

use two_node_ha_config::Config;
use two_node_ha_host::links;
use two_node_ha_host::snap::join;
use two_node_ha_host::snap::membership::microk8s;
use two_node_ha_node::Paths;
use two_node_ha_planner::Database;
use two_node_ha_planner::observation::{Contents, Directories, LinkTarget, Log, LogRelation};

use crate::engine;

pub fn directories(
    paths: &Paths,
    config: &Config,
    database: Database,
    mounted: bool,
) -> Directories {
    let engine = engine(database);
    let leads = links::leads(paths, config, database);
    let state = paths.state_directory(config, database);
    let begins_alone = config.k8s.distribution.begins_alone;
    let (original, original_voter) = match leads {
        // `microk8s join` begins while the link is still there.
        LinkTarget::ToSpare if begins_alone && join::is_running(paths) => (Contents::Joining, None),
        LinkTarget::Directory if join::is_running(paths) => (Contents::Joining, None),
        LinkTarget::Directory if begins_alone && microk8s::is_alone(&state) => {
            (Contents::NoMember, None)
        }
        LinkTarget::Directory => engine.original(&state),
        _ => (Contents::Missing, None),
    };
    let spare = engine.spare(
        &paths.spare(database),
        (leads == LinkTarget::Directory).then_some(&state),
    );
    Directories {
        own_member: engine.is_own_member(&state),
        leads,
        original,
        spare,
        volume: if mounted {
            engine.contents(&paths.on_volume(config, database))
        } else {
            Contents::Missing
        },
        original_voter,
        spare_log: Log::None,
        volume_log: Log::None,
        own: LogRelation::Within,
        fetched: None,
        struck_off: false,
        original_end: None,
    }
}
