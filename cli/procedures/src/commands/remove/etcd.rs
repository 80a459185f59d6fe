//! Restores the snap's two-member etcd cluster: a spare that is removed from two-node-ha gets its own member again.

use std::io;
use std::time::Duration;

use two_node_ha_config::Database;
use two_node_ha_datastore::PATIENCE;
use two_node_ha_datastore::etcd::client::{EtcdClient, Membership};
use two_node_ha_datastore::etcd::directory::Mark;
use two_node_ha_datastore::etcd::{members, snap};
use two_node_ha_disk::{atomic, link, private_directory, rename_new};
use two_node_ha_host::snap::arguments::Arguments;
use two_node_ha_host::{links, wait};
use two_node_ha_planner::observation::LinkTarget;
use two_node_ha_site::Site;
use two_node_ha_site::setup::dated::dated;

use super::{COMMAND, databases, systemctl};

/// How long the new member may take to receive and load the largest database.
const CATCH_UP: Duration = Duration::from_secs(600);

/// Whether this node has to join the voter's etcd, or has begun to.
pub(super) fn has_to_join(site: &Site) -> bool {
    let Site { paths, config, .. } = site;
    let state = paths.state_directory(config, Database::Etcd);
    // The placeholder exists until `remove` finishes, so it identifies a former spare even on a resumed run.
    let was_spare = paths.spare(Database::Etcd).exists()
        || links::leads(paths, config, Database::Etcd) != LinkTarget::Directory;
    config.k8s.datastore() == Database::Etcd
        && match Mark::of(&state) {
            Ok(Some(Mark::Only)) => false,
            Ok(Some(Mark::Removed)) => true,
            Ok(None) | Err(_) => was_spare,
        }
}

/// Whether a first start has made this node's member the only one, after which it is copied onto the volume.
pub(super) fn is_only_member(site: &Site) -> bool {
    let state = site.paths.state_directory(&site.config, Database::Etcd);
    site.config.k8s.datastore() == Database::Etcd
        && matches!(Mark::of(&state), Ok(Some(Mark::Only)))
}

/// Checks that the voter's etcd answers, because this node has to join it. Called before anything is stopped.
pub(super) fn require_voter(site: &Site) -> Result<(), String> {
    voter(site).status().map(drop).map_err(|why| format!(
        "nothing was done: this node gets its data from the etcd on {}, which does not answer: {why}. See \
         `two-node-ha status`", site.peer.name))
}

/// Joins the voter's etcd as `k8s join-cluster` does: first as a learner, so that writes do not wait for this node,
/// then as a full member once it has caught up.
pub(super) fn join(site: &Site) -> Result<(), String> {
    let Site { paths, config, .. } = site;
    let voter = voter(site);
    let state = paths.state_directory(config, Database::Etcd);
    let failed = |error: io::Error| format!("replacing {}: {error}", state.display());
    outln!(
        "adding a member on this node to the etcd on {}",
        site.peer.name
    );
    if matches!(Mark::of(&state), Ok(Some(Mark::Removed))) {
        rename_new(&state, &dated(&link::kept_name(&state))).map_err(failed)?;
    }
    let empty = databases::copy_of(&state);
    if links::leads(paths, config, Database::Etcd) != LinkTarget::Directory {
        let name = snap::argument(paths, config, "name")?;
        let urls = snap::peer_urls(paths, config)?;
        let initial = retry(COMMAND, || members::add_learner(&voter, &name, &urls))?;
        // Change the arguments before creating the empty directory: with the founding member's arguments, etcd would
        // bootstrap a new cluster in it (invariant I6).
        let file = snap::arguments_file(paths, config);
        let mut arguments = Arguments::read(&file)?;
        arguments.set("initial-cluster", &initial);
        arguments.set("initial-cluster-state", "existing");
        atomic::replace(&file, arguments.0.as_bytes())
            .map_err(|error| format!("writing {}: {error}", file.display()))?;
        private_directory(&empty).map_err(failed)?;
    }
    link::restore_directory(&state, &empty).map_err(failed)?;
    systemctl(site, &["start", &config.k8s.datastore_unit()])?;
    let index = retry(COMMAND, || voter.status())?.applied_index;
    let learner = EtcdClient::new(paths, config, &site.me, PATIENCE);
    retry(CATCH_UP, || members::promote(&voter, &learner, index))
}

fn voter(site: &Site) -> EtcdClient {
    EtcdClient::new(&site.paths, &site.config, &site.peer, PATIENCE)
}

fn retry<T>(within: Duration, attempt: impl Fn() -> Result<T, String>) -> Result<T, String> {
    let mut printed = wait::Printed::default();
    let look = || {
        let result = attempt().inspect_err(|why| {
            if printed.is_new(why) {
                outln!("waiting: {}", why.escape_debug());
            }
        });
        Ok::<_, String>(result.ok())
    };
    wait::until(wait::deadline(within), Duration::from_secs(1), look)?.ok_or_else(|| format!(
        "etcd was not ready within {} s; see `journalctl -u 'snap.*.etcd.service'` on both nodes, and run `two-node-ha \
         remove` again", within.as_secs()))
}

#[cfg(test)]
mod tests {
    use two_node_ha_node::Paths;
    use two_node_ha_planner::world::etcd_config;

    use super::*;

    #[test]
    fn after_an_interrupted_first_start_the_mark_decides_about_a_removal() {
        for (mark, refused, joins) in [
            (None, false, false),
            (Some(Mark::Only), true, false),
            (Some(Mark::Removed), false, true),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let site = Site::new(Paths::rooted(dir.path().into()), etcd_config()).unwrap();
            let state = site.paths.state_directory(&site.config, Database::Etcd);
            std::fs::create_dir_all(&state).unwrap();
            if let Some(mark) = mark {
                std::fs::write(state.join(mark.file()), "").unwrap();
            }
            assert_eq!(is_only_member(&site), refused, "{mark:?}");
            assert_eq!(has_to_join(&site), joins, "{mark:?}");
        }
    }
}
