//! Moves the databases back into the directories of the snap, which were replaced by links.

use std::io;
use std::path::{Path, PathBuf};

use two_node_ha_command::Interrupt;
use two_node_ha_config::Config;
use two_node_ha_datastore::etcd::directory::Mark;
use two_node_ha_datastore::microk8s::{lease_times, revisions};
use two_node_ha_disk::{beneath, link, remove_file_if_there, rename_new, tree};
use two_node_ha_host::links;
use two_node_ha_host::links::revision::Backend;
use two_node_ha_node::Paths;
use two_node_ha_planner::Database;
use two_node_ha_planner::observation::LinkTarget;
use two_node_ha_site::setup::dated::{dated, kept, with};

/// Whether every state directory is a real directory.
pub fn are_plain(paths: &Paths, config: &Config) -> bool {
    let is = |database| links::leads(paths, config, database) == LinkTarget::Directory;
    config.k8s.databases().all(is)
}

/// Whether a state directory leads to the volume, as on a voter.
pub fn are_on_the_volume(paths: &Paths, config: &Config) -> bool {
    let is = |database| links::leads(paths, config, database) == LinkTarget::ToVolume;
    config.k8s.databases().any(is)
}

/// Lists the timestamped backups of the snap's original databases (`NAME.before-two-node-ha-TIME`). A backup gets its
/// timestamp from [`settle`], or when the node rejoins the cluster and a newer backup needs the plain name.
pub fn first_days(paths: &Paths, config: &Config) -> Result<Vec<PathBuf>, String> {
    let both = |database| {
        [
            paths.role_link(config, database),
            paths.state_directory(config, database),
        ]
    };
    let mut places: Vec<_> = config.k8s.databases().flat_map(both).collect();
    places.dedup();
    let all: Result<Vec<_>, String> = places
        .iter()
        .map(|place| kept(&link::kept_name(place)))
        .collect();
    all.map(|all| all.concat())
}

/// Replaces each state directory's symlink with a real copy of the database. A copy left by an interrupted run is made
/// again, because the cluster may have written to the database since.
pub fn settle(
    paths: &Paths,
    config: &Config,
    from: &dyn Fn(Database) -> PathBuf,
) -> Result<(), String> {
    for database in config.k8s.databases() {
        let place = paths.state_directory(config, database);
        let failed = |error: io::Error| format!("putting {} in place: {error}", place.display());
        let is_plain = links::leads(paths, config, database) == LinkTarget::Directory;
        match Backend::of(paths, config, database) {
            Some(_) if is_plain => {}
            Some(backend) => settle_revisions(paths, config, &backend, &from(database))?,
            None if is_plain => {
                link::restore_directory(&place, &copy_of(&place)).map_err(failed)?
            }
            None => put_copy(&from(database), &place)?,
        }
        let first = link::kept_name(&place);
        if first.exists() {
            // The next `init` would mistake this directory for its own backup of the database.
            rename_new(&first, &dated(&first)).map_err(failed)?;
        }
    }
    Ok(())
}

/// Gives a copy to every revision that has the link, as snapd would have at a refresh. The role link goes last: while it
/// exists, the copies count as old ones.
fn settle_revisions(
    paths: &Paths,
    config: &Config,
    current: &Backend,
    from: &Path,
) -> Result<(), String> {
    let failed =
        |error: io::Error| format!("putting {} in place: {error}", current.directory.display());
    revisions::link(current).map_err(failed)?;
    for directory in revisions::in_each(paths, config, &current.directory) {
        let backend = Backend {
            directory,
            ..current.clone()
        };
        if backend.is_linked() {
            put_copy(from, &backend.directory)?;
        }
    }
    lease_times::restore(paths, config)?;
    remove_file_if_there(&current.role_link).map_err(failed)?;
    let parent = current.role_link.parent();
    parent
        .map_or(Ok(()), two_node_ha_disk::sync_directory)
        .map_err(failed)
}

/// Replaces the link at `place` with a copy of `from`.
fn put_copy(from: &Path, place: &Path) -> Result<(), String> {
    // Do not follow a symlink: the peer could have planted one on the volume, pointing to any directory of this node.
    if beneath::is_link(from) {
        return Err(format!(
            "{} was not replaced: {} is a link, not a database",
            place.display(),
            from.display()
        ));
    }
    let failed = |error: io::Error| format!("putting {} in place: {error}", place.display());
    let copy = copy_of(place);
    outln!("copying the database to {}", place.display());
    tree::remove_if_there(&copy).map_err(failed)?;
    tree::copy(from, &copy, &Interrupt::default(), &mut |_| {})
        .map_err(|error| error.to_string())?;
    link::restore_directory(place, &copy).map_err(failed)
}

/// Deletes the marker file that says this is etcd's only member. etcd may have a second member by now, which the next
/// `init` has to remove.
pub fn unmark(paths: &Paths, config: &Config) -> Result<(), String> {
    if config.k8s.datastore() != Database::Etcd {
        return Ok(());
    }
    let state = paths.state_directory(config, Database::Etcd);
    let mark = state.join(Mark::Only.file());
    remove_file_if_there(&mark)
        .and_then(|()| two_node_ha_disk::sync_directory(&state))
        .map_err(|error| format!("removing {}: {error}", mark.display()))
}

/// The staging path for a database. It is a sibling of the state directory, so that it can be renamed into place.
pub(super) fn copy_of(place: &Path) -> PathBuf {
    with(place, ".without-two-node-ha")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use two_node_ha_disk::power::{self, Loss};
    use two_node_ha_planner::world;

    use super::*;

    /// A voter whose links lead to its volume, and the first day's directory beside each.
    fn node() -> (tempfile::TempDir, Paths, Config) {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().join("node"));
        let config = world::config();
        for database in Database::DQLITE {
            let volume = paths.on_volume(&config, database);
            fs::create_dir_all(&volume).unwrap();
            fs::write(volume.join("metadata1"), "now").unwrap();
            let place = paths.state_directory(&config, database);
            fs::create_dir_all(&place).unwrap();
            fs::write(place.join("metadata1"), "the first day").unwrap();
            link::flip(&place, &volume).unwrap();
        }
        assert!(are_on_the_volume(&paths, &config));
        (root, paths, config)
    }

    fn settled(paths: &Paths, config: &Config) {
        assert!(are_plain(paths, config) && !are_on_the_volume(paths, config));
        assert_eq!(first_days(paths, config).unwrap().len(), 2);
        for database in Database::DQLITE {
            let place = paths.state_directory(config, database);
            assert_eq!(fs::read_to_string(place.join("metadata1")).unwrap(), "now");
            assert!(!copy_of(&place).exists() && !copy_of(&place).is_symlink());
            assert!(!link::kept_name(&place).exists());
        }
    }

    #[test]
    fn a_link_in_the_place_of_a_database_on_the_volume_is_not_followed() {
        let (root, paths, config) = node();
        let elsewhere = root.path().join("elsewhere");
        fs::create_dir(&elsewhere).unwrap();
        fs::write(elsewhere.join("shadow"), "this node's own").unwrap();
        let volume = |database| root.path().join("volume").join(format!("{database}"));
        for database in Database::DQLITE {
            fs::create_dir_all(root.path().join("volume")).unwrap();
            std::os::unix::fs::symlink(&elsewhere, volume(database)).unwrap();
        }
        let why = settle(&paths, &config, &volume).unwrap_err();
        assert!(why.contains("is a link"), "{why}");
        assert!(are_on_the_volume(&paths, &config), "nothing has changed");
    }

    #[test]
    fn each_revision_of_microk8s_gets_a_database_wherever_the_power_is_cut() {
        for nth in 1.. {
            let node = two_node_ha_datastore::testing::microk8s::Installation::set_up();
            let (paths, config) = (&node.paths, &node.config);
            let spare = |database| paths.spare(database);
            fs::write(spare(Database::K8sDqlite).join("metadata1"), "now").unwrap();
            node.write("5/var/kubernetes/backend/metadata1", "before the set-up");
            fs::create_dir_all(node.at("6/var/kubernetes")).unwrap();
            std::os::unix::fs::symlink(
                node.backend().role_link,
                node.at("6/var/kubernetes/backend"),
            )
            .unwrap();
            let attic = node.dir.path().join("attic");
            let (_, cut) = power::cut_before(nth, Loss::Unsynced, &attic, || {
                settle(paths, config, &spare)
            });
            settle(paths, config, &spare).unwrap();
            assert!(are_plain(paths, config));
            for (revision, holds) in [(5, "before the set-up"), (6, "now"), (7, "now")] {
                let backend = node.at(&format!("{revision}/var/kubernetes/backend"));
                assert!(!backend.is_symlink(), "{revision}, cut at {nth}");
                assert_eq!(
                    fs::read_to_string(backend.join("metadata1")).unwrap(),
                    holds
                );
            }
            assert!(
                fs::read_to_string(node.at("7/args/kube-scheduler"))
                    .unwrap()
                    .contains("=30s")
            );
            assert!(!first_days(paths, config).unwrap().is_empty());
            if cut.is_none() {
                assert!(nth > 10, "{nth} changes");
                break;
            }
        }
    }

    #[test]
    fn a_power_cut_anywhere_on_the_way_back_leaves_databases_that_the_next_call_settles() {
        for loss in [Loss::Nothing, Loss::Unsynced] {
            for nth in 1.. {
                let (root, paths, config) = node();
                let volume = |database| paths.on_volume(&config, database);
                let attic = root.path().join("attic");
                let (result, cut) =
                    power::cut_before(nth, loss, &attic, || settle(&paths, &config, &volume));
                if cut.is_none() {
                    result.unwrap();
                    settled(&paths, &config);
                    assert!(nth > 10, "{nth} changes");
                    break;
                }
                settle(&paths, &config, &volume).unwrap();
                settled(&paths, &config);
            }
        }
    }
}
